//! `status`: shows EtcdClusters.
//!
//! The output is what the operator last wrote to the status. With `--live`, the members are queried as well.

mod live;
mod summary;
mod text;

use kube::api::ListParams;
use kube::{Api, ResourceExt};
use taffrail_crds::{EtcdBackupSchedule, EtcdCluster, ExternalEtcd, SourceRef};

use crate::args::{OutputFormat, StatusFlags};
use crate::failure::CommandError;
use crate::find;
use crate::session::Session;
use summary::ClusterSummary;

pub async fn run(session: &Session, flags: StatusFlags) -> Result<(), CommandError> {
    match &flags.cluster {
        Some(name) => one(session, name, &flags).await,
        None => all(session, &flags).await,
    }
}

async fn one(session: &Session, name: &str, flags: &StatusFlags) -> Result<(), CommandError> {
    let summary = match find::source(session, name).await? {
        find::Source::Cluster(cluster) => {
            let mut summary = ClusterSummary::of(&cluster, schedules(session, name).await);
            if flags.live {
                live::query_members(session, &cluster, &mut summary, flags.secret.as_deref()).await?;
            }
            summary
        }
        find::Source::External(_) if flags.live => {
            return Err(CommandError::Wrong(
                "--live needs an EtcdCluster: use etcdctl for an ExternalEtcd".into(),
            ));
        }
        find::Source::External(external) => {
            let name = SourceRef::external(&external.name_any()).qualified_name();
            ClusterSummary::of_external(&external, &schedules(session, &name).await)
        }
    };
    match flags.output {
        OutputFormat::Text => text::one(&summary, (session.now)())
            .iter()
            .for_each(|line| session.out.line(line)),
        OutputFormat::Json => print_json(session, &summary)?,
    }
    Ok(())
}

async fn all(session: &Session, flags: &StatusFlags) -> Result<(), CommandError> {
    let api: Api<EtcdCluster> = match flags.all_namespaces {
        true => Api::all(session.client.clone()),
        false => session.api(),
    };
    let list = api.list(&ListParams::default()).await;
    let list = list.map_err(|error| CommandError::of(error, "list EtcdClusters"))?;
    let mut summaries: Vec<_> = list
        .items
        .iter()
        .map(|cluster| ClusterSummary::of(cluster, Vec::new()))
        .collect();
    let externals: Api<ExternalEtcd> = if flags.all_namespaces {
        Api::all(session.client.clone())
    } else {
        session.api()
    };
    // The operator or the user's role may be older than the kind.
    let externals = externals.list(&ListParams::default()).await.into_iter().flatten();
    summaries.extend(externals.map(|external| ClusterSummary::of_external(&external, &[])));
    summaries.sort_by(|one, other| (&one.namespace, &one.name).cmp(&(&other.namespace, &other.name)));
    if flags.output == OutputFormat::Json {
        return print_json(session, &summaries);
    }
    if summaries.is_empty() {
        let place = if flags.all_namespaces {
            "any namespace".into()
        } else {
            format!("the namespace {}", session.namespace)
        };
        session.notes.line(&format!("there is no EtcdCluster in {place}"));
        return Ok(());
    }
    let lines = text::all(&summaries, flags.all_namespaces, (session.now)());
    lines.iter().for_each(|line| session.out.line(line));
    Ok(())
}

/// Returns the cluster's schedules, or none if the user may not list them.
pub(crate) async fn schedules(session: &Session, cluster: &str) -> Vec<EtcdBackupSchedule> {
    let list = session.api::<EtcdBackupSchedule>().list(&ListParams::default()).await;
    let mut found = list.map(|list| list.items).unwrap_or_default();
    found.retain(|one| one.spec.template.cluster_ref.qualified_name() == cluster);
    found.sort_by_key(ResourceExt::name_any);
    found
}

fn print_json(session: &Session, what: &impl serde::Serialize) -> Result<(), CommandError> {
    let text = serde_json::to_string_pretty(what);
    session
        .out
        .line(&text.map_err(|error| CommandError::Failed(error.to_string()))?);
    Ok(())
}
