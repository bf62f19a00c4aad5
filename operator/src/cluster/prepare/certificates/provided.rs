//! Uses certificates from Secrets that the EtcdCluster names. They are validated, and never written.

use k8s_openapi::api::core::v1::Secret;

use super::CertificateSet;
use super::manager::CertificateManager;
use super::operator::tls;
use crate::error::CertificatesError;
use crate::kube::secrets::{Data, data_of, text};
use crate::names::Surface;
use taffrail_etcd_client::ClientTls;
use taffrail_pki::{CertificateUse, Flaw, Pair, RotationStep, check};

pub(super) async fn reconcile(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
) -> Result<Option<CertificateSet>, CertificatesError> {
    let Some(secrets) = manager.source(surface).secrets.clone() else {
        manager.problem(
            "SecretsNotConfigured",
            format!("no Secrets are configured: set spec.tls.{}.secrets", surface.word()),
        );
        return Ok(None);
    };
    let server = provided(manager, &secrets.server).await?;
    match (surface, secrets.client) {
        (Surface::Peer, _) => Ok(server.and_then(|server| peers(manager, &server))),
        (Surface::Client, Some(name)) => {
            let application = provided(manager, &name).await?;
            let operator = match &secrets.operator {
                Some(name) => provided(manager, name).await?,
                None => application.clone(),
            };
            let (Some(server), Some(operator), Some(application)) = (server, operator, application) else {
                return Ok(None);
            };
            Ok(clients(manager, &server, &operator, &application))
        }
        (Surface::Client, None) => {
            manager.problem(
                "SecretsNotConfigured",
                "no client certificate is configured: set spec.tls.client.secrets.client, which the operator needs as \
                well",
            );
            Ok(None)
        }
    }
}

/// A Secret with all three required keys.
#[derive(Clone)]
pub(super) struct ProvidedSecret {
    pub name: String,
    pub authorities: String,
    pub pair: Pair,
    pub files: Data,
}

async fn provided(
    manager: &mut CertificateManager<'_>,
    name: &str,
) -> Result<Option<ProvidedSecret>, CertificatesError> {
    let Some(secret) = manager.read(name).await? else {
        manager.problem(
            "SecretMissing",
            format!("Secret {name} does not exist: create it with ca.crt, tls.crt and tls.key"),
        );
        return Ok(None);
    };
    Ok(read(manager, name, &secret))
}

pub(super) fn read(manager: &mut CertificateManager<'_>, name: &str, secret: &Secret) -> Option<ProvidedSecret> {
    let missing: Vec<_> = ["ca.crt", "tls.crt", "tls.key"]
        .into_iter()
        .filter(|key| text(secret, key).is_none())
        .collect();
    if !missing.is_empty() {
        let missing = missing.join(", ");
        manager.problem(
            "SecretIncomplete",
            format!("Secret {name} has no {missing}: add the missing keys in PEM format"),
        );
    }
    Some(ProvidedSecret {
        name: name.into(),
        authorities: text(secret, "ca.crt")?,
        pair: Pair {
            certificate: text(secret, "tls.crt")?,
            key: text(secret, "tls.key")?,
        },
        files: data_of(secret),
    })
}

/// Members use one certificate both as server and as client towards their peers.
pub(super) fn peers(manager: &mut CertificateManager<'_>, server: &ProvidedSecret) -> Option<CertificateSet> {
    note(manager, "peer", server);
    let both = [CertificateUse::Server(manager.member_hosts()), CertificateUse::Client];
    let good = both
        .iter()
        .all(|what| validate(manager, server, &server.authorities, what));
    good.then(|| certificate_set(server, None, None))
}

/// Members present `server` and trust the CA of `operator`. The operator and applications present their own
/// certificates and trust the CA of `server`.
pub(super) fn clients(
    manager: &mut CertificateManager<'_>,
    server: &ProvidedSecret,
    operator: &ProvidedSecret,
    application: &ProvidedSecret,
) -> Option<CertificateSet> {
    note(manager, "server", server);
    note(manager, "operator", operator);
    note(manager, "client", application);
    let serves = CertificateUse::Server(manager.member_hosts());
    let good = validate(manager, server, &operator.authorities, &serves)
        & validate(manager, operator, &server.authorities, &CertificateUse::Client)
        & (operator.name == application.name
            || validate(manager, application, &server.authorities, &CertificateUse::Client));
    let shown = |provided: &ProvidedSecret| Some(tls(&provided.authorities, provided.pair.clone()));
    good.then(|| certificate_set(server, shown(operator), shown(application)))
}

fn certificate_set(
    server: &ProvidedSecret,
    operator: Option<ClientTls>,
    application: Option<ClientTls>,
) -> CertificateSet {
    CertificateSet {
        member: tls(&server.authorities, server.pair.clone()),
        files: server.files.clone(),
        operator,
        application,
    }
}

fn note(manager: &mut CertificateManager<'_>, certificate_name: &str, provided: &ProvidedSecret) {
    manager.note(certificate_name, &provided.pair.certificate, RotationStep::Steady);
}

fn validate(
    manager: &mut CertificateManager<'_>,
    provided: &ProvidedSecret,
    authorities: &str,
    what: &CertificateUse,
) -> bool {
    match check(&provided.pair, authorities, what, manager.now) {
        Ok(_) => true,
        Err(flaw) => {
            let (reason, advice) = advice(manager, &flaw);
            let message = format!(
                "the certificate in Secret {} cannot be used: {flaw}; {advice}",
                provided.name
            );
            manager.problem(reason, message);
            false
        }
    }
}

fn advice(manager: &CertificateManager<'_>, flaw: &Flaw) -> (&'static str, String) {
    let hint = |advice: &str| advice.to_owned();
    match flaw {
        Flaw::Expired(_) => ("CertificateExpired", hint("renew it")),
        Flaw::NotYetValid(_) => ("CertificateNotYetValid", hint("wait, or check the clock of its issuer")),
        Flaw::NotForName(_) => {
            let wildcard = manager.names.service_host(&manager.names.peer_service());
            ("CertificateWrongNames", format!("issue it for *.{wildcard}"))
        }
        Flaw::NotForUse(usage) => (
            "CertificateWrongUsage",
            format!("add {usage} to its extended key usages"),
        ),
        Flaw::NotSigned => ("CertificateNotTrusted", hint("put the CA that signed it into ca.crt")),
        Flaw::KeyDoesNotFit => (
            "CertificateKeyMismatch",
            hint("put the key of this certificate into tls.key"),
        ),
        Flaw::NoCertificate | Flaw::BrokenPem(_) => (
            "CertificateUnreadable",
            hint("put a certificate in PEM format into tls.crt"),
        ),
        Flaw::BrokenKey(_) => (
            "CertificateUnreadable",
            hint("put an ECDSA, Ed25519 or RSA key in PEM format into tls.key"),
        ),
        Flaw::Authorities(_) => (
            "CertificateUnreadable",
            hint("put certificates in PEM format into ca.crt"),
        ),
        Flaw::Other(_) => ("CertificateInvalid", hint("issue a new one")),
    }
}
