//! Sources of certificates.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The names that Kubernetes allows for Secrets. Unlike a CEL rule, a pattern in the spec is not checked when the status
/// is written, so stored objects with other names are still managed. It must not be used for immutable fields, or for
/// those that are copied into a status.
pub(crate) const SECRET_NAME: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";

/// TLS for clients and between members.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    /// TLS for clients.
    #[serde(default)]
    pub client: TlsSource,
    /// TLS between members. If you enable or disable it, members are replaced one at a time.
    #[serde(default)]
    pub peer: TlsSource,
}

/// Where certificates come from.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("(self.mode == 'CertManager') == has(self.certManager)").message("the field certManager is required for mode CertManager and not allowed for other modes"),
    validation = Rule::new("(self.mode == 'Secrets') == has(self.secrets)").message("the field secrets is required for mode Secrets and not allowed for other modes")
)]
pub struct TlsSource {
    /// `Operator`: the operator runs a certificate authority for this cluster and rotates it. `CertManager`:
    /// cert-manager issues the certificates. `Secrets`: you provide them. `Disabled`: plain HTTP.
    #[serde(default)]
    pub mode: TlsMode,
    /// Validity of the operator's certificates in days. They are renewed after two thirds of that time. Default: 90.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 3650))]
    pub validity_days: Option<i32>,
    /// Validity of the operator's CA in days. It is rotated after two thirds of that time. Default: 3650.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 2, max = 36500))]
    pub ca_validity_days: Option<i32>,
    /// Change this to any new value to rotate the operator's CA now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub ca_rotation: Option<String>,
    /// Also accept clients without TLS on the same port, while you migrate them to TLS. Only for clients.
    #[serde(default, skip_serializing_if = "is_false")]
    pub accept_plaintext: bool,
    /// Additional DNS names and IP addresses for the members' certificates, for clients outside of Kubernetes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 253)))]
    pub extra_names: Vec<String>,
    /// The issuer, for mode CertManager.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cert_manager: Option<CertManager>,
    /// Your Secrets, for mode Secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets: Option<TlsSecrets>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum TlsMode {
    #[default]
    Operator,
    CertManager,
    Secrets,
    Disabled,
}

/// An issuer of cert-manager. Use an issuer for this cluster alone: everybody with a certificate from it can connect to
/// etcd.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct CertManager {
    /// The issuer.
    pub issuer_ref: IssuerRef,
}

#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct IssuerRef {
    /// Name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Issuer or ClusterIssuer.
    #[serde(default = "issuer")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// API group of the issuer.
    #[serde(default = "cert_manager_group")]
    #[schemars(length(min = 1, max = 253))]
    pub group: String,
}

fn issuer() -> String {
    "Issuer".into()
}

fn cert_manager_group() -> String {
    "cert-manager.io".into()
}

/// Secrets with `ca.crt`, `tls.crt` and `tls.key`, which you create and renew.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TlsSecrets {
    /// Certificate of the members.
    #[schemars(length(min = 1, max = 253), pattern(SECRET_NAME))]
    pub server: String,
    /// Certificate for applications. Required for `tls.client`, not used for `tls.peer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), pattern(SECRET_NAME))]
    pub client: Option<String>,
    /// The operator's client certificate. Default: the same as `client`. If authentication is enabled, put a
    /// certificate for the user root here and not into `client`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), pattern(SECRET_NAME))]
    pub operator: Option<String>,
}

impl TlsSource {
    pub fn is_on(&self) -> bool {
        self.mode != TlsMode::Disabled
    }
}

pub(crate) fn is_false(value: &bool) -> bool {
    !value
}
