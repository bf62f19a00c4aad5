//! Names of all objects that belong to a cluster.

use kube::ResourceExt;
use sha2::{Digest, Sha256};
use taffrail_crds::{EtcdCluster, TlsMode};

/// Makes a Taffrail member behave like an etcd version. A stock etcd only logs that it does not know the variable.
pub const COMPATIBILITY_VERSION: &str = "ETCD_COMPATIBILITY_VERSION";
/// Field manager of everything that the operator applies.
pub const FIELD_MANAGER: &str = "taffrail-operator";
pub const CLIENT_PORT: i32 = 2379;
pub const PEER_PORT: i32 = 2380;
pub const METRICS_PORT: i32 = 2381;
pub const DATA: &str = "/var/lib/etcd";
pub const CLIENT_CERTIFICATES: &str = "/etc/etcd/client";
pub const PEER_CERTIFICATES: &str = "/etc/etcd/peer";
/// Pod annotation: `http` or `https`, the scheme of the pod's client port.
pub const CLIENT_SCHEME: &str = "etcd.taffrail.dev/client-scheme";
/// The container that runs the member.
pub const CONTAINER: &str = "etcd";

/// Namespace and name of a cluster.
pub type ClusterKey = (String, String);

/// Returns the namespace and the name of an object.
pub fn key_of(object: &impl ResourceExt) -> ClusterKey {
    (object.namespace().unwrap_or_default(), object.name_any())
}

/// The first 8 bytes of a SHA-256, enough to notice a change.
pub fn short_hash(text: &[u8]) -> String {
    Sha256::digest(text)[..8]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Names of the objects of one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectNames {
    pub cluster: String,
    pub namespace: String,
    pub domain: String,
}

impl ObjectNames {
    /// Both are set on every EtcdCluster from an API server.
    pub fn of(cluster: &EtcdCluster, domain: &str) -> Self {
        Self {
            cluster: cluster.metadata.name.clone().unwrap_or_default(),
            namespace: cluster.metadata.namespace.clone().unwrap_or_default(),
            domain: domain.to_owned(),
        }
    }

    /// Headless Service, with one DNS name per member.
    pub fn peer_service(&self) -> String {
        format!("{}-peers", self.cluster)
    }

    pub fn client_service(&self) -> String {
        format!("{}-client", self.cluster)
    }

    /// `SERVICE.NAMESPACE.svc.DOMAIN`
    pub fn service_host(&self, service: &str) -> String {
        format!("{service}.{}.svc.{}", self.namespace, self.domain)
    }

    /// Name of a member and of its pod.
    pub fn member(&self, serial: i64) -> String {
        format!("{}-{serial}", self.cluster)
    }

    pub fn member_host(&self, member: &str) -> String {
        format!("{member}.{}", self.service_host(&self.peer_service()))
    }

    /// Secret with a CA certificate and its key, for the operator only.
    pub fn authority_secret(&self, surface: Surface) -> String {
        format!("{}-{}-ca", self.cluster, surface.word())
    }

    /// Secret with the members' certificate: `ca.crt`, `tls.crt`, `tls.key`.
    pub fn member_secret(&self, surface: Surface) -> String {
        match surface {
            Surface::Client => format!("{}-server", self.cluster),
            Surface::Peer => format!("{}-peer", self.cluster),
        }
    }

    /// Secret that members mount. They get a copy of a provided one, so that the operator can rotate its CA in stages.
    pub fn mounted_secret(&self, surface: Surface, mode: TlsMode) -> String {
        let name = self.member_secret(surface);
        if mode == TlsMode::Secrets { copy_of(&name) } else { name }
    }

    /// Secret for applications.
    pub fn application_secret(&self) -> String {
        format!("{}-client", self.cluster)
    }

    /// Secret with the operator's client certificate, whose common name is `root`.
    pub fn operator_secret(&self) -> String {
        format!("{}-operator", self.cluster)
    }

    /// Returns whether the operator itself makes a Secret of this name for the cluster.
    pub fn is_own_secret(&self, name: &str) -> bool {
        let of_surfaces = [Surface::Client, Surface::Peer].into_iter().flat_map(|surface| {
            [
                self.authority_secret(surface),
                self.member_secret(surface),
                copy_of(&self.member_secret(surface)),
            ]
        });
        let others = [
            self.application_secret(),
            self.operator_secret(),
            copy_of(&self.operator_secret()),
            self.applied_password_secret(),
        ];
        of_surfaces.chain(others).any(|own| own == name)
    }

    /// Secret with root's password as last set in etcd.
    pub fn applied_password_secret(&self) -> String {
        format!("{}-root-applied", self.cluster)
    }
}

/// Name of the Secret that takes the place of `secret` if somebody else issues the certificate.
pub fn copy_of(secret: &str) -> String {
    format!("{secret}-copy")
}

/// Name of a member's volume claim.
pub fn volume_claim(member: &str) -> String {
    format!("data-{member}")
}

/// The two ports of a member that can use TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Surface {
    Client,
    Peer,
}

impl Surface {
    pub fn word(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Peer => "peer",
        }
    }
}
