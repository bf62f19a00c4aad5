//! The flags of `taffrail adopt`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use taffrail_client::{ClientUser, EtcdClient};

use super::confirmation::Confirmation;
use crate::config::duration::parse as duration;
use crate::config::{Offer, Security};
use crate::etcd_client::{client, key_pair};
use crate::tls::{self, TlsListener};

#[derive(Args)]
pub struct AdoptArgs {
    /// Members of the old cluster, comma-separated
    #[arg(long, value_delimiter = ',', required = true, value_name = "ENDPOINTS")]
    from: Vec<String>,
    /// Members of the new cluster, comma-separated
    #[arg(long, value_delimiter = ',', required = true, value_name = "ENDPOINTS")]
    to: Vec<String>,
    /// Address for clients: they use the old cluster until the switch and the new one afterwards, without an error
    #[arg(long, value_name = "HOST:PORT")]
    pub listen_addr: Option<String>,
    /// Certificate of that address; without one, clients connect in plain text
    #[arg(long, value_name = "FILE")]
    cert_file: Option<PathBuf>,
    /// Key of that certificate
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// CA file for the certificates of clients, which are then required
    #[arg(long, value_name = "FILE")]
    trusted_ca_file: Option<PathBuf>,
    /// Switch as soon as the new cluster is level, instead of waiting for Enter
    #[arg(long)]
    pub switch: bool,
    /// Switch as soon as this file has any content, instead of waiting for Enter
    #[arg(long, value_name = "FILE", conflicts_with = "switch")]
    pub switch_file: Option<PathBuf>,
    /// Give the adoption up, unless the switch is complete: the old cluster accepts writes, and no `taffrail adopt`
    /// switches to this new cluster any more
    #[arg(long, conflicts_with_all = ["switch", "switch_file", "listen_addr"])]
    pub abandon: bool,
    /// Address for HTTP requests without TLS: /status reports the progress as JSON, /health and /metrics are those of the
    /// cluster that clients use
    #[arg(long, value_name = "HOST:PORT", requires = "listen_addr")]
    pub status_addr: Option<String>,
    /// If the switch takes longer than this, the old cluster goes on
    #[arg(long, default_value = "5s", value_parser = duration, value_name = "DURATION")]
    pub max_pause: Duration,
    /// CA file for the certificates of the old cluster
    #[arg(long, value_name = "FILE")]
    from_cacert: Option<PathBuf>,
    /// Client certificate for the old cluster
    #[arg(long, value_name = "FILE")]
    from_cert: Option<PathBuf>,
    /// Key of that certificate
    #[arg(long, value_name = "FILE")]
    from_key: Option<PathBuf>,
    /// User with the role root on the old cluster
    #[arg(long, value_name = "NAME:PASSWORD", default_value = "")]
    from_user: String,
    /// CA file for the certificates of the new cluster
    #[arg(long, value_name = "FILE")]
    to_cacert: Option<PathBuf>,
    /// Client certificate for the new cluster
    #[arg(long, value_name = "FILE")]
    to_cert: Option<PathBuf>,
    /// Key of that certificate
    #[arg(long, value_name = "FILE")]
    to_key: Option<PathBuf>,
    /// User with the role root on the new cluster
    #[arg(long, value_name = "NAME:PASSWORD", default_value = "")]
    to_user: String,
}

impl AdoptArgs {
    /// Returns a text that is the same each time this command is started again.
    pub fn name(&self) -> String {
        [&self.from, &self.to]
            .map(|endpoints| endpoints.iter().min().map_or("", String::as_str))
            .join(" ")
    }

    pub fn old_cluster(&self) -> Result<Arc<EtcdClient>> {
        let pair = key_pair(&self.from_cert, &self.from_key)?;
        client(
            &self.from,
            &self.from_cacert,
            pair,
            ClientUser::parse(&self.from_user, ""),
        )
    }

    /// Returns the TLS settings of the address for clients. None means plain text.
    pub fn listener_tls(&self) -> Result<Option<TlsListener>> {
        let own = key_pair(&self.cert_file, &self.key_file)?;
        let security = Security {
            authorities: self.trusted_ca_file.clone(),
            skip_names: true,
            own,
            ..Security::default()
        };
        let uses_tls = security.own.is_some() || security.authorities.is_some();
        uses_tls
            .then(|| TlsListener::for_clients(&security, &Offer::anything()))
            .transpose()
    }

    pub fn confirmation(&self) -> Confirmation {
        match &self.switch_file {
            _ if self.switch => Confirmation::not_needed(),
            Some(file) => Confirmation::by_file(file.clone()),
            None => Confirmation::by_enter(),
        }
    }

    /// With authentication, the common name of a certificate is a user. All clients would have that user's permissions.
    pub fn check_certificates_name_nobody(&self) -> Result<()> {
        let certificates = [&self.from_cert, &self.to_cert].into_iter().flatten();
        certificates
            .into_iter()
            .try_for_each(|cert| tls::check_no_common_name(cert))
    }

    pub fn new_cluster(&self) -> Result<Arc<EtcdClient>> {
        let pair = key_pair(&self.to_cert, &self.to_key)?;
        client(&self.to, &self.to_cacert, pair, ClientUser::parse(&self.to_user, ""))
    }
}
