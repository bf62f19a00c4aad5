//! Replaces the key pairs that etcd has generated for `--auto-tls` and `--peer-auto-tls`, because P-521 is unsupported.

use std::fs;

use anyhow::Result;

use super::layout::set_aside;
use crate::config::{Config, KeyPair, Offer, Security};
use crate::tls::{Tls, TlsListener};

const FIXTURES: &str = "fixtures";

/// Loads all certificates as a start does, but generates temporary pairs instead of using etcd's.
pub fn trial_tls(config: &Config) -> Result<Tls> {
    let trial = Config {
        data_dir: config.data_dir.join(FIXTURES).join("trial"),
        ..config.clone()
    };
    let tls = Tls::new(&trial);
    // It exists only if a pair was generated.
    let _ = fs::remove_dir_all(&trial.data_dir);
    tls
}

/// Renames the generated pairs that cannot be loaded, so that the start generates new ones.
pub fn set_aside_unusable(config: &Config) -> Result<()> {
    for (name, security) in [("client", &config.tls.client), ("peer", &config.tls.peer)] {
        let folder = config.data_dir.join(FIXTURES).join(name);
        let generated = Security {
            own: Some(KeyPair {
                cert: folder.join("cert.pem"),
                key: folder.join("key.pem"),
            }),
            ..Security::default()
        };
        if security.auto && folder.exists() && TlsListener::for_clients(&generated, &Offer::anything()).is_err() {
            set_aside(&folder, &folder.with_extension("etcd"))?;
            tracing::warn!(
                folder = %folder.display(),
                "replacing the certificate that etcd generated, because its key type is not supported. If a client \
                 trusts a copy of it, give that client the new one"
            );
        }
    }
    Ok(())
}
