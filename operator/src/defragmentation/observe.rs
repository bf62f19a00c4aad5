//! Observes a cluster and its members, with the credentials that the cluster's own controller found.

use std::sync::Arc;

use taffrail_crds::EtcdCluster;

use crate::cluster::observe::{self, Observed};
use crate::error::Error;
use crate::kube::objects::read;
use crate::names::ObjectNames;
use crate::state::context::Context;

/// What is known of a cluster.
pub enum ClusterView {
    Missing,
    /// The cluster's controller has not observed it yet, so the credentials are unknown.
    Unknown,
    Observed(Box<Observed>),
}

/// Reads a cluster and queries its members. Changes nothing. Members that do not answer are no error.
pub async fn observe(context: &Context, namespace: &str, name: &str) -> Result<ClusterView, Error> {
    let Some(cluster) = read::<EtcdCluster>(&context.client, namespace, name).await? else {
        return Ok(ClusterView::Missing);
    };
    let Some(watched) = context.outlets.watchlist.watched(&(namespace.into(), name.into())) else {
        return Ok(ClusterView::Unknown);
    };
    let names = ObjectNames::of(&cluster, &context.settings.cluster_domain);
    let objects = observe::objects(context, &cluster).await?;
    let mut observed = Observed::of(Arc::new(cluster), names, context.now(), objects);
    observed.credentials = watched.credentials;
    observe::query_members(context, &mut observed).await;
    Ok(ClusterView::Observed(Box::new(observed)))
}
