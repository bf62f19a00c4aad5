//! Command-line flags for a cluster, with the names that `etcdctl` uses.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use taffrail_client::{ClientUser, EtcdClient, KeepalivePings};

use super::EtcdClientConfig;
use crate::config::{KeyPair, Offer, Security, pair};

const DIAL_MAX: Duration = Duration::from_secs(5);
/// Computing the hash of a large cluster takes long.
const REQUEST_MAX: Duration = Duration::from_secs(60);
#[derive(Args)]
pub struct ClusterFlags {
    /// Members of the cluster, comma-separated
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "127.0.0.1:2379",
        value_name = "ENDPOINTS"
    )]
    endpoints: Vec<String>,
    /// CA file for the certificates of the members
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Client certificate
    #[arg(long, value_name = "FILE")]
    cert: Option<PathBuf>,
    /// Key of that certificate
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// User with the role root; by default that in the variable ETCDCTL_USER. The password may also be in ETCDCTL_PASSWORD
    #[arg(long, value_name = "NAME:PASSWORD")]
    user: Option<String>,
}

impl ClusterFlags {
    pub fn client(&self) -> Result<Arc<EtcdClient>> {
        let variable = |name| std::env::var(name).ok();
        let user = self
            .user
            .clone()
            .or_else(|| variable("ETCDCTL_USER"))
            .unwrap_or_default();
        client(
            &self.endpoints,
            &self.cacert,
            key_pair(&self.cert, &self.key)?,
            ClientUser::parse(&user, &variable("ETCDCTL_PASSWORD").unwrap_or_default()),
        )
    }
}

pub fn key_pair(cert: &Option<PathBuf>, key: &Option<PathBuf>) -> Result<Option<KeyPair>> {
    pair(
        "a certificate and its key must both be given",
        cert.clone(),
        key.clone(),
    )
}

pub fn client(
    endpoints: &[String],
    authorities: &Option<PathBuf>,
    dialling: Option<KeyPair>,
    user: Option<ClientUser>,
) -> Result<Arc<EtcdClient>> {
    let security = Security {
        dialling,
        authorities: authorities.clone(),
        ..Security::default()
    };
    let uses_tls = security.dialling.is_some() || security.authorities.is_some();
    EtcdClientConfig {
        endpoints: endpoints.to_vec(),
        security: uses_tls.then_some(security),
        offer: Offer::anything(),
        user,
        dial_max: DIAL_MAX,
        request_max: REQUEST_MAX,
        pings: Some(KeepalivePings::QUICK),
    }
    .client()
}
