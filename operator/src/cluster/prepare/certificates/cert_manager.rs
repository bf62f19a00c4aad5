//! Gets certificates from an issuer of cert-manager, and validates them.

use kube::api::{Api, ApiResource, DynamicObject, Patch, PatchParams};
use kube::core::GroupVersionKind;
use serde_json::{Value, json};
use taffrail_crds::{CLUSTER, CertManager};

use super::manager::CertificateManager;
use super::provided::{ProvidedSecret, clients, peers, read};
use super::{CertificateSet, subjects};
use crate::error::CertificatesError;
use crate::kube::objects::matches_desired;
use crate::kube::secrets::name_taken;
use crate::names::{FIELD_MANAGER, Surface};
use taffrail_pki::Leaf;

pub(super) async fn reconcile(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
) -> Result<Option<CertificateSet>, CertificatesError> {
    let source = manager.source(surface);
    let Some(issuer) = source.cert_manager.clone() else {
        manager.problem(
            "CertManagerIssuerNotConfigured",
            format!("no issuer is configured: set spec.tls.{}.certManager", surface.word()),
        );
        return Ok(None);
    };
    let life = manager.leaf_life(surface);
    let member = subjects::member(&manager.names, surface, &source.extra_names, life);
    let mounted = manager.names.member_secret(surface);
    let server = issued_secret(manager, &mounted, &member, &issuer).await?;
    if surface == Surface::Peer {
        return Ok(server.and_then(|server| peers(manager, &server)));
    }
    let operator = issued_secret(
        manager,
        &manager.names.operator_secret(),
        &subjects::operator(life),
        &issuer,
    )
    .await?;
    let desired = subjects::application(&manager.names, life);
    let application = issued_secret(manager, &manager.names.application_secret(), &desired, &issuer).await?;
    let (Some(server), Some(operator), Some(application)) = (server, operator, application) else {
        return Ok(None);
    };
    Ok(clients(manager, &server, &operator, &application))
}

/// cert-manager writes to Secrets with names of their own, so that it and the operator never write the same one.
fn issued_name(name: &str) -> String {
    format!("{name}-issued")
}

async fn issued_secret(
    manager: &mut CertificateManager<'_>,
    name: &str,
    leaf: &Leaf,
    issuer: &CertManager,
) -> Result<Option<ProvidedSecret>, CertificatesError> {
    let name = issued_name(name);
    // What was issued stays usable while the Certificate cannot be updated.
    let applied = apply_certificate(manager, &name, leaf, issuer).await;
    if manager.or_report(applied) == Some(false) {
        return Ok(None);
    }
    match manager.read(&name).await? {
        Some(secret) => Ok(read(manager, &name, &secret)),
        None => {
            manager.problem("CertificatesPending", pending(&name));
            Ok(None)
        }
    }
}

fn pending(name: &str) -> String {
    format!("cert-manager has not created the Secret {name} yet: see `kubectl describe certificate {name}`")
}

/// Applies the Certificate object. Returns false if that is impossible.
async fn apply_certificate(
    manager: &mut CertificateManager<'_>,
    name: &str,
    leaf: &Leaf,
    issuer: &CertManager,
) -> Result<bool, CertificatesError> {
    let api = certificates(manager);
    let existing = match api.get(name).await {
        Ok(existing) => Some(existing),
        // A 404 may also mean that the CRD is not installed. The patch below finds that out.
        Err(kube::Error::Api(status)) if status.code == 404 => None,
        Err(error) => return Err(error.into()),
    };
    if existing
        .as_ref()
        .is_some_and(|existing| !manager.owns(&existing.metadata))
    {
        manager.result.problems.push(name_taken("Certificate", name));
        return Ok(false);
    }
    let desired: DynamicObject =
        serde_json::from_value(certificate(manager, name, leaf, issuer)).map_err(kube::Error::SerdeError)?;
    // Every write needs cert-manager's webhook, even one that changes nothing.
    if existing.is_some_and(|existing| matches_desired(&existing, &desired)) {
        return Ok(true);
    }
    let desired = Patch::Apply(desired);
    let as_manager = PatchParams::apply(FIELD_MANAGER).force();
    match api.patch(name, &as_manager, &desired).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.code == 404 => {
            not_installed(manager);
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

fn not_installed(manager: &mut CertificateManager<'_>) {
    if !manager.has_problem("CertManagerNotInstalled") {
        manager.problem(
            "CertManagerNotInstalled",
            "the CRD Certificate of cert-manager.io/v1 is not installed: install cert-manager or set another spec.tls \
            mode",
        );
    }
}

fn certificates(manager: &CertificateManager<'_>) -> Api<DynamicObject> {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate"));
    Api::namespaced_with(manager.context.client.clone(), &manager.names.namespace, &kind)
}

fn certificate(manager: &CertificateManager<'_>, name: &str, leaf: &Leaf, issuer: &CertManager) -> Value {
    let issuer = &issuer.issuer_ref;
    let hours = (leaf.life.as_secs() / 3600).max(3);
    let (addresses, hosts): (Vec<_>, Vec<_>) = leaf
        .names
        .iter()
        .partition(|name| name.parse::<std::net::IpAddr>().is_ok());
    let usages: &[&str] = match leaf.serves {
        true => &["digital signature", "server auth", "client auth"],
        false => &["digital signature", "client auth"],
    };
    json!({
        "apiVersion": "cert-manager.io/v1",
        "kind": "Certificate",
        "metadata": manager.metadata(name),
        "spec": {
            "secretName": name,
            // The label lets the operator notice a renewal at once.
            "secretTemplate": {"labels": {CLUSTER: manager.names.cluster}},
            "commonName": leaf.common_name,
            "dnsNames": hosts,
            "ipAddresses": addresses,
            "usages": usages,
            "duration": format!("{hours}h0m0s"),
            "renewBefore": format!("{}h0m0s", hours / 3),
            "privateKey": {"algorithm": "ECDSA", "size": 256, "encoding": "PKCS8", "rotationPolicy": "Always"},
            "issuerRef": {"name": issuer.name, "kind": issuer.kind, "group": issuer.group},
        },
    })
}
