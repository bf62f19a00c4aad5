//! Reconciles ExternalEtcds.
//!
//! Input: the Status responses of the endpoints. Output: the object's status and metrics. Invariant: etcd gets no other
//! request from here, and the status stays the same while only etcd's data change.

mod status;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Secret;
use kube::runtime::controller::Action;
use taffrail_crds::{ExternalEtcd, SecretRef, SourceRef};
use taffrail_etcd_client::{ClientCredentials, ClientTls, EtcdSession};
use taffrail_worker::request::MemberAddress;

use crate::cluster::ownership;
use crate::cluster::status::backups;
use crate::error::Error;
use crate::kube::objects::{read, run_steps, write_status};
use crate::kube::secrets::data_of;
use crate::names::{ClusterKey, key_of};
use crate::state::context::Context;
use crate::work::needs;
use status::Observation;

const INTERVAL: Duration = Duration::from_secs(30);

/// Returns the key of its metrics.
pub fn metrics_key(external: &impl kube::Resource) -> ClusterKey {
    let (namespace, name) = key_of(external);
    (namespace, SourceRef::external(&name).qualified_name())
}

pub async fn reconcile(external: Arc<ExternalEtcd>, context: Arc<Context>) -> Result<Action, Error> {
    run_steps(1, || update(&context, &external)).await
}

async fn update(context: &Context, external: &ExternalEtcd) -> Result<Option<Action>, Error> {
    let ((namespace, name), key) = (key_of(external), metrics_key(external));
    let Some(external) = read::<ExternalEtcd>(&context.client, &namespace, &name).await? else {
        context.outlets.forget(&key);
        return Ok(Some(Action::await_change()));
    };
    let (mut status, own) = (
        external.status.clone().unwrap_or_default(),
        context.settings.namespace.as_ref(),
    );
    status.operator = own
        .and_then(|own| ownership::next(status.operator.as_ref(), own, context.now()))
        .or(status.operator);
    if own
        .zip(status.operator.as_ref())
        .is_some_and(|(own, operator)| *own != operator.namespace)
    {
        context.outlets.forget(&key);
    } else {
        status.backup = backups::observe(
            context,
            &namespace,
            &SourceRef::external(&name),
            false,
            status.backup.as_ref(),
        )
        .await?;
        status::update(
            &mut status,
            &external,
            &observe(context, &namespace, &external).await?,
            context.now(),
        );
        context.outlets.metrics.set_external(&key.0, &key.1, &status);
    }
    if external.status.as_ref() != Some(&status) {
        write_status(&context.client, &external, external.status.as_ref(), &status).await?;
    }
    Ok(Some(Action::requeue(INTERVAL)))
}

async fn observe(context: &Context, namespace: &str, external: &ExternalEtcd) -> Result<Observation, Error> {
    let missing = needs::missing(&context.client, namespace, &needs::of_external(external)).await?;
    if missing.is_some() {
        return Ok(Observation {
            missing,
            ..Observation::default()
        });
    }
    let spec = &external.spec;
    let tls = texts(
        context,
        namespace,
        spec.client_secret_ref.as_ref(),
        ["ca.crt", "tls.crt", "tls.key"],
    )
    .await?;
    let user = texts(
        context,
        namespace,
        spec.root_secret_ref.as_ref(),
        ["username", "password"],
    )
    .await?;
    let credentials = &ClientCredentials {
        tls: tls.map(|[authorities, certificate, key]| ClientTls {
            authorities,
            certificate,
            key,
        }),
        user: user.map(|[name, password]| (if name.is_empty() { "root".into() } else { name }, password)),
    };
    let answers = spec.endpoints.iter().map(|url| async move {
        let session = EtcdSession::new(credentials, &[MemberAddress::of_url(url).endpoint()]);
        (url.clone(), context.etcd.facts(&session).await)
    });
    Ok(Observation {
        missing: None,
        certificate: credentials
            .tls
            .as_ref()
            .filter(|tls| !tls.is_anonymous())
            .map(|tls| taffrail_pki::facts(&tls.certificate)),
        answers: join_all(answers).await,
    })
}

/// Returns values of a Secret, trimmed as the pods read them. Missing ones are empty.
async fn texts<const N: usize>(
    context: &Context,
    namespace: &str,
    secret: Option<&SecretRef>,
    keys: [&str; N],
) -> Result<Option<[String; N]>, Error> {
    let Some(secret) = secret else { return Ok(None) };
    let data = data_of(
        &read::<Secret>(&context.client, namespace, &secret.name)
            .await?
            .unwrap_or_default(),
    );
    Ok(Some(keys.map(|key| {
        data.get(key)
            .map(|value| String::from_utf8_lossy(value).trim().to_owned())
            .unwrap_or_default()
    })))
}
