//! Settings for finding the initial members without naming them in the flags.

use anyhow::{Result, bail, ensure};
use taffrail_client::{ClientUser, KeepalivePings};

use super::tls::{Security, offer, pair};
use super::{bool_flag, duration_flag, interval_flag};
use crate::args::Settings;
use crate::etcd_client::EtcdClientConfig;

/// Another etcd cluster in which the initial members register themselves.
#[derive(Debug, Clone)]
pub struct Discovery {
    pub token: String,
    pub registry: EtcdClientConfig,
}

/// A domain whose SRV records name the members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SrvDomain {
    pub domain: String,
    /// Suffix of the service's name; may be empty.
    pub suffix: String,
}

/// How the initial members are determined.
#[derive(Debug, Clone)]
pub enum InitialMembersSource {
    /// They are named in the flags.
    Named,
    Discovered(Box<Discovery>),
    Resolved(SrvDomain),
}

impl InitialMembersSource {
    /// Contradicting flags fail with etcd's error texts (embed/config.go, Validate).
    pub fn new(settings: &Settings) -> Result<Self> {
        let given = |name: &str| !settings.get(name).trim().is_empty();
        let (endpoints, domain) = (given("discovery-endpoints"), given("discovery-srv"));
        let ways = [given("initial-cluster"), domain, endpoints];
        ensure!(
            ways.iter().filter(|way| **way).count() <= 1,
            "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \"discovery\", \
             \"discovery-endpoints\" or \"discovery-srv\""
        );
        ensure!(
            given("discovery-token") == endpoints,
            "both --discovery-token and --discovery-endpoints must be set"
        );
        Ok(match (endpoints, domain) {
            (true, _) => InitialMembersSource::Discovered(Box::new(discovery(settings)?)),
            (_, true) => InitialMembersSource::Resolved(SrvDomain {
                domain: settings.get("discovery-srv").to_owned(),
                suffix: settings.get("discovery-srv-name").to_owned(),
            }),
            _ => InitialMembersSource::Named,
        })
    }
}

fn discovery(settings: &Settings) -> Result<Discovery> {
    let mut endpoints: Vec<String> = Vec::new();
    for endpoint in settings.get("discovery-endpoints").split(',').map(str::trim) {
        ensure!(
            !endpoint.is_empty(),
            "--discovery-endpoints must not contain empty endpoints"
        );
        if !endpoints.iter().any(|known| known == endpoint) {
            endpoints.push(endpoint.to_owned());
        }
    }
    let pings = interval_flag(settings, "discovery-keepalive-time")?;
    let timeout = duration_flag(settings, "discovery-keepalive-timeout")?;
    Ok(Discovery {
        token: settings.get("discovery-token").trim().to_owned(),
        registry: EtcdClientConfig {
            endpoints,
            security: security(settings)?,
            offer: offer(settings)?,
            user: ClientUser::parse(settings.get("discovery-user"), settings.get("discovery-password")),
            dial_max: duration_flag(settings, "discovery-dial-timeout")?,
            request_max: duration_flag(settings, "discovery-request-timeout")?,
            pings: pings.map(|interval| KeepalivePings {
                interval,
                timeout,
                while_idle: false,
            }),
        },
    })
}

/// Uses TLS if there are certificate files, with `--discovery-insecure-transport=false`, or if verification is skipped,
/// as in etcd.
fn security(settings: &Settings) -> Result<Option<Security>> {
    let (cert, key) = (settings.path("discovery-cert"), settings.path("discovery-key"));
    let security = Security {
        dialling: pair("KeyFile and CertFile must both be present", cert, key)?,
        authorities: settings.path("discovery-cacert"),
        auto: bool_flag(settings, "discovery-insecure-skip-tls-verify")?,
        ..Security::default()
    };
    let plain = bool_flag(settings, "discovery-insecure-transport")?;
    let uses_tls = security.dialling.is_some() || security.authorities.is_some() || security.auto || !plain;
    Ok(uses_tls.then_some(security))
}

/// v2 discovery is not supported.
pub fn refuse_v2(settings: &Settings) -> Result<()> {
    if !settings.get("discovery-proxy").is_empty() {
        bail!("--discovery-proxy belongs to v2 discovery, which is not supported; use --discovery-endpoints");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn founding(words: &[&str]) -> Result<InitialMembersSource> {
        let settings = Settings::of(words)?;
        refuse_v2(&settings)?;
        InitialMembersSource::new(&settings)
    }

    fn registry(words: &[&str]) -> EtcdClientConfig {
        let both = ["--discovery-token=t", "--discovery-endpoints=a:1,b:1,a:1"];
        match founding(&[&both, words].concat()).expect("valid") {
            InitialMembersSource::Discovered(discovery) => discovery.registry,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_one_source_of_initial_members_is_allowed() {
        for (words, text) in [
            (
                &["--initial-cluster=a=http://a:1", "--discovery-srv=example.com"][..],
                "multiple discovery or bootstrap flags are set. Choose one of",
            ),
            (
                &["--discovery-token=t"],
                "both --discovery-token and --discovery-endpoints must be set",
            ),
            (&["--discovery-endpoints=a:1"], "both --discovery-token and"),
            (
                &["--discovery-token=t", "--discovery-endpoints=a:1,,b:1"],
                "--discovery-endpoints must not contain empty endpoints",
            ),
            (&["--discovery-proxy=http://a:1"], "v2 discovery"),
        ] {
            let error = founding(words).expect_err(text).to_string();
            assert!(error.contains(text), "{error}");
        }
    }

    #[test]
    fn certificate_files_and_two_flags_enable_tls() {
        assert!(registry(&[]).security.is_none());
        assert_eq!(registry(&[]).endpoints, ["a:1", "b:1"]);
        let secure = |word| registry(&[word]).security.expect(word);
        assert!(!secure("--discovery-insecure-transport=false").auto);
        assert!(secure("--discovery-insecure-skip-tls-verify").auto);
        assert!(secure("--discovery-cacert=ca.pem").authorities.is_some());
    }
}
