//! Writes the Secrets for applications: the endpoints and the client certificate.

use super::SurfaceResult;
use super::manager::CertificateManager;
use crate::error::CertificatesError;
use crate::kube::secrets::{Data, SecretLookup};
use crate::problem::Problem;
use taffrail_etcd_client::ClientTls;

/// Updates the Secrets. If clients need TLS but there is no certificate, the old Secrets stay unchanged.
pub(super) async fn reconcile(
    manager: &mut CertificateManager<'_>,
    client: Option<&SurfaceResult>,
) -> Result<(), CertificatesError> {
    let mut data = match client.and_then(|client| client.application.as_ref()) {
        Some(tls) => data(tls),
        None if !manager.cluster.spec.tls.client.is_on() => Data::new(),
        None => return report_foreign_secret(manager).await,
    };
    data.insert("endpoints".into(), endpoints(manager).into_bytes());
    let mut all = vec![(manager.names.application_secret(), data.clone())];
    data.insert("service".into(), service(manager).into_bytes());
    for secret in &manager.cluster.spec.connection_secrets {
        if manager.names.is_own_secret(&secret.name) {
            manager.problems.push(name_taken(&secret.name));
            continue;
        }
        let named = |(key, what): (&String, &String)| Some((key.clone(), data.get(what)?.clone()));
        all.push((secret.name.clone(), secret.keys.iter().filter_map(named).collect()));
    }
    for (name, data) in all {
        match manager.secrets.find(&name).await? {
            SecretLookup::Absent => manager.secrets.ensure(&name, None, data).await?,
            SecretLookup::Owned(before) => manager.secrets.ensure(&name, Some(&before), data).await?,
            SecretLookup::Foreign(problem) => manager.problems.push(problem),
        }
    }
    Ok(())
}

/// Such a Secret would lose the certificates or the key of a CA that are in it.
fn name_taken(name: &str) -> Problem {
    let message = format!(
        "spec.connectionSecrets cannot use the name {name}, because the operator keeps other data in the Secret of that \
        name: choose another one"
    );
    Problem::new("SecretNameTaken", message)
}

async fn report_foreign_secret(manager: &mut CertificateManager<'_>) -> Result<(), CertificatesError> {
    if let SecretLookup::Foreign(problem) = manager.secrets.find(&manager.names.application_secret()).await? {
        manager.problems.push(problem);
    }
    Ok(())
}

/// Returns the members' URLs, or that of the Service while there are no members.
fn endpoints(manager: &CertificateManager<'_>) -> String {
    let status = manager.cluster.status.as_ref();
    match status
        .map(|status| status.endpoints.join(","))
        .filter(|all| !all.is_empty())
    {
        Some(all) => all,
        None => service(manager),
    }
}

fn service(manager: &CertificateManager<'_>) -> String {
    let scheme = if manager.cluster.spec.tls.client.is_on() {
        "https"
    } else {
        "http"
    };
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
