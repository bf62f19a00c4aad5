//! Writes the Secrets for applications: the endpoints and the client certificate.

use taffrail_crds::TlsMode;

use super::manager::CertificateManager;
use super::members;
use super::published::{Published, tls_in};
use crate::cluster::safety::authority::Dependents;
use crate::error::CertificatesError;
use crate::kube::secrets::Data;
use crate::names::Surface;
use crate::problem::Problem;
use taffrail_etcd_client::ClientTls;
use taffrail_pki::RotationStep;

/// Updates the Secrets. Without a `next` certificate they keep theirs for as long as members need one.
pub(super) async fn reconcile(manager: &mut CertificateManager<'_>, published: &Published, next: Option<&ClientTls>) {
    let written = write_default(manager, published, next).await;
    let Some(data) = manager.or_report(written).flatten() else {
        return;
    };
    for secret in &manager.cluster.spec.connection_secrets {
        if manager.names.is_own_secret(&secret.name) {
            manager.result.problems.push(name_taken(&secret.name));
            continue;
        }
        let named = |(key, what): (&String, &String)| Some((key.clone(), data.get(what)?.clone()));
        let renamed = secret.keys.iter().filter_map(named).collect();
        let written = write_renamed(manager, &secret.name, renamed).await;
        manager.or_report(written);
    }
}

/// Writes `NAME-client`, and returns the values for `spec.connectionSecrets`.
async fn write_default(
    manager: &mut CertificateManager<'_>,
    published: &Published,
    next: Option<&ClientTls>,
) -> Result<Option<Data>, CertificatesError> {
    let name = manager.names.application_secret();
    let found = manager.find(&name).await?;
    let before = found.data().unwrap_or_default();
    let uses_tls = uses_tls(manager, &before);
    let kept = tls_in(&before).filter(|_| uses_tls || published.is_in_use);
    let mut data = match next.or(kept.as_ref()) {
        Some(tls) => data(tls),
        None if uses_tls => return Ok(None),
        None => Data::new(),
    };
    let scheme = if uses_tls { "https" } else { "http" };
    data.insert("endpoints".into(), endpoints(manager, scheme).into_bytes());
    let approved = manager.approve(
        &name,
        &before,
        data.clone(),
        &published.dependents(&[&published.member]),
    )?;
    if manager.write(&name, &found, &approved).await? {
        if let Some(tls) = next {
            manager.note("client", &tls.certificate, RotationStep::Steady);
        }
    } else if manager.source(Surface::Client).mode == TlsMode::Operator {
        // A certificate that is not stored would be issued again by every reconcile.
        return Ok(None);
    }
    data.insert("service".into(), service(manager, scheme).into_bytes());
    Ok(Some(data))
}

/// The values were checked for `NAME-client`. Which of them an application needs is the user's choice.
async fn write_renamed(
    manager: &mut CertificateManager<'_>,
    name: &str,
    data: Data,
) -> Result<bool, CertificatesError> {
    let found = manager.find(name).await?;
    let approved = manager.approve(name, &found.data().unwrap_or_default(), data, &Dependents::default())?;
    manager.write(name, &found, &approved).await
}

/// Returns whether applications connect with TLS. That changes once all pods have the declared scheme, and
/// one of them works.
fn uses_tls(manager: &CertificateManager<'_>, before: &Data) -> bool {
    let (observed, is_declared) = (manager.observed, manager.source(Surface::Client).is_on());
    let updated = members::mounts(observed, Surface::Client).filter(|secret| secret.is_some() == is_declared);
    let works = observed.members.iter().any(|member| member.is_ready());
    match before.get("endpoints") {
        Some(urls) if updated.count() < observed.members.len() || !works => urls.starts_with(b"https://"),
        _ => is_declared,
    }
}

/// Such a Secret would lose the certificates or the key of a CA that are in it.
fn name_taken(name: &str) -> Problem {
    let message = format!(
        "spec.connectionSecrets cannot use the name {name}, because the operator keeps other data in the Secret of that \
        name: choose another one"
    );
    Problem::new("SecretNameTaken", message)
}

/// Returns the members' URLs, or that of the Service while there are no members.
fn endpoints(manager: &CertificateManager<'_>, scheme: &str) -> String {
    let urls = manager.cluster.status.iter().flat_map(|status| &status.endpoints);
    let urls: Vec<String> = urls
        .filter_map(|url| Some(format!("{scheme}://{}", url.split_once("://")?.1)))
        .collect();
    if urls.is_empty() {
        service(manager, scheme)
    } else {
        urls.join(",")
    }
}

fn service(manager: &CertificateManager<'_>, scheme: &str) -> String {
    let host = manager.names.service_host(&manager.names.client_service());
    format!("{scheme}://{host}:{}", crate::names::CLIENT_PORT)
}

/// Returns the entries of a TLS Secret, as members, the operator and applications expect them.
pub(super) fn data(tls: &ClientTls) -> Data {
    let entries = [
        ("ca.crt", &tls.authorities),
        ("tls.crt", &tls.certificate),
        ("tls.key", &tls.key),
    ];
    entries
        .map(|(key, value)| (key.to_owned(), value.clone().into_bytes()))
        .into()
}
