//! The Secrets and volume claims that a pod needs. They are checked first, because a pod that waits for a missing
//! Secret reports nothing.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Secret};
use kube::Client;
use kube::api::Api;
use taffrail_crds::{BackupTarget, EtcdCluster, ExternalEtcd, RunningCluster};

use super::pod::credentials;
use crate::names::ObjectNames;
use crate::problem::Problem;

/// An object that the pod needs in its namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    /// It must have at least one key of each of these lists.
    Secret {
        name: String,
        keys: &'static [&'static [&'static str]],
    },
    Claim {
        name: String,
    },
}

const S3: &[&[&str]] = &[&["accessKeyId"], &["secretAccessKey"]];
const GCS: &[&[&str]] = &[&["credentials.json"]];
const AZURE: &[&[&str]] = &[&["accountKey", "sasToken", "clientSecret"]];
const IDENTITY: &[&[&str]] = &[&["identity"]];
const CLIENT: &[&[&str]] = &[&["ca.crt"], &["tls.crt"], &["tls.key"]];
const AUTHORITY: &[&[&str]] = &[&["ca.crt"]];
const ROOT: &[&[&str]] = &[&["password"]];
const USER: &[&[&str]] = &[&["username"], &["password"]];

/// What a pod needs to access a target, and to decrypt with `identity`.
pub fn of_target(target: &BackupTarget, identity: Option<&str>) -> Vec<Need> {
    // Destructured without `..`, so that a new kind of target does not compile before its keys are listed here.
    let BackupTarget { s3, gcs, azure, volume } = target;
    let kinds = [(s3.is_some(), S3), (gcs.is_some(), GCS), (azure.is_some(), AZURE)];
    let keys = kinds.into_iter().find_map(|(is_set, keys)| is_set.then_some(keys));
    let claim = volume.iter().map(|volume| Need::Claim {
        name: volume.claim_name.clone(),
    });
    let secrets = [(credentials(target), keys.unwrap_or_default()), (identity, IDENTITY)];
    claim.chain(secrets.into_iter().filter_map(of_secret)).collect()
}

/// What a client of the cluster needs.
pub fn of_client(cluster: &EtcdCluster, names: &ObjectNames) -> Vec<Need> {
    let (client, root) = (client(cluster, names), root(cluster, names));
    let secrets = [(client.as_deref(), CLIENT), (root.as_deref(), ROOT)];
    secrets.into_iter().filter_map(of_secret).collect()
}

/// What a client of a cluster outside of this operator's control needs.
pub fn of_running_cluster(cluster: &RunningCluster) -> Vec<Need> {
    let secrets = [(&cluster.client_secret_ref, CLIENT), (&cluster.root_secret_ref, USER)];
    let named = secrets.map(|(secret, keys)| (secret.as_ref().map(|one| one.name.as_str()), keys));
    named.into_iter().filter_map(of_secret).collect()
}

pub fn of_external(external: &ExternalEtcd) -> Vec<Need> {
    let secrets = [
        (&external.spec.client_secret_ref, AUTHORITY),
        (&external.spec.root_secret_ref, ROOT),
    ];
    let named = secrets.map(|(secret, keys)| (secret.as_ref().map(|secret| secret.name.as_str()), keys));
    named.into_iter().filter_map(of_secret).collect()
}

fn of_secret((name, keys): (Option<&str>, &'static [&'static [&'static str]])) -> Option<Need> {
    let name = name?.to_owned();
    Some(Need::Secret { name, keys })
}

/// The Secret with the client certificate, if the cluster requires one.
pub fn client(cluster: &EtcdCluster, names: &ObjectNames) -> Option<String> {
    cluster.spec.tls.client.is_on().then(|| names.application_secret())
}

/// The Secret with root's password: the declared one, or the operator's own while authentication is enabled but no
/// longer declared.
pub fn root(cluster: &EtcdCluster, names: &ObjectNames) -> Option<String> {
    let declared = cluster.spec.auth.as_ref().filter(|auth| auth.enabled);
    let declared = declared.and_then(|auth| auth.root_secret_ref.as_ref());
    let on = cluster.status.as_ref().is_some_and(|status| status.auth_enabled);
    match declared {
        Some(reference) => Some(reference.name.clone()),
        None => on.then(|| names.applied_password_secret()),
    }
}

/// Returns a problem for the first object that is missing.
pub async fn missing(client: &Client, namespace: &str, needs: &[Need]) -> Result<Option<Problem>, kube::Error> {
    for need in needs {
        let problem = match need {
            Need::Secret { name, keys } => {
                let secret = Api::<Secret>::namespaced(client.clone(), namespace)
                    .get_opt(name)
                    .await?;
                missing_key(name, secret.as_ref(), keys)
            }
            Need::Claim { name } => no_claim(client, namespace, name).await?,
        };
        if problem.is_some() {
            return Ok(problem);
        }
    }
    Ok(None)
}

async fn no_claim(client: &Client, namespace: &str, name: &str) -> Result<Option<Problem>, kube::Error> {
    let api = Api::<PersistentVolumeClaim>::namespaced(client.clone(), namespace);
    let found = api.get_metadata_opt(name).await?;
    let gone = found.is_none_or(|claim| claim.metadata.deletion_timestamp.is_some());
    let message = || format!("the PersistentVolumeClaim {name} of the backup target does not exist: create it");
    Ok(gone.then(|| Problem::new("VolumeClaimMissing", message())))
}

fn missing_key(name: &str, secret: Option<&Secret>, keys: &[&[&str]]) -> Option<Problem> {
    let Some(secret) = secret else {
        let message = format!("Secret {name} does not exist: create it with {}", listed(keys));
        return Some(Problem::new("SecretMissing", message));
    };
    let has = |key: &&str| {
        secret
            .data
            .as_ref()
            .is_some_and(|data| data.get(*key).is_some_and(|value| !value.0.is_empty()))
    };
    // With a CA alone, the pod uses its own identity for the store.
    if [S3, GCS, AZURE].contains(&keys) && secret.data.iter().flat_map(|data| data.keys()).eq(["ca.crt"]) {
        return None;
    }
    let lacking = keys.iter().find(|any| !any.iter().any(has))?;
    let message = format!("Secret {name} has no {}: add it", lacking.join(" nor "));
    Some(Problem::new("SecretMissing", message))
}

fn listed(keys: &[&[&str]]) -> String {
    keys.iter().map(|any| any.join(" or ")).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{ApiServer, cluster};

    fn s3() -> BackupTarget {
        serde_json::from_value(json!({"s3": {"bucket": "abc", "credentialsSecretRef": {"name": "keys"}}})).unwrap()
    }

    #[tokio::test]
    async fn missing_secret_and_key_are_named() {
        let api_server = ApiServer::default();
        let needs = of_target(&s3(), None);
        let problem = missing(&api_server.client("ns"), "ns", &needs).await.unwrap().unwrap();
        assert_eq!(problem.reason, "SecretMissing");
        assert!(
            problem.message.contains("keys") && problem.message.contains("accessKeyId"),
            "{}",
            problem.message
        );
        api_server.put_secret("keys", &[("accessKeyId", "a")]);
        let problem = missing(&api_server.client("ns"), "ns", &needs).await.unwrap().unwrap();
        assert!(problem.message.contains("secretAccessKey"), "{}", problem.message);
        api_server.put_secret("keys", &[("accessKeyId", "a"), ("secretAccessKey", "b")]);
        assert_eq!(missing(&api_server.client("ns"), "ns", &needs).await.unwrap(), None);
    }

    #[tokio::test]
    async fn azure_accepts_either_credential_key() {
        let azure = json!({"azure": {"account": "abc", "container": "abc", "credentialsSecretRef": {"name": "keys"}}});
        let api_server = ApiServer::default();
        let needs = of_target(&serde_json::from_value(azure).unwrap(), None);
        api_server.put_secret("keys", &[("sasToken", "a")]);
        assert_eq!(missing(&api_server.client("ns"), "ns", &needs).await.unwrap(), None);
        api_server.put_secret("keys", &[("other", "a")]);
        assert!(missing(&api_server.client("ns"), "ns", &needs).await.unwrap().is_some());
    }

    #[tokio::test]
    async fn missing_volume_claim_is_reported() {
        let target = serde_json::from_value(json!({"volume": {"claimName": "shelf"}})).unwrap();
        let problem = missing(&ApiServer::default().client("ns"), "ns", &of_target(&target, None))
            .await
            .unwrap();
        assert_eq!(problem.unwrap().reason, "VolumeClaimMissing");
    }

    #[test]
    fn client_credentials_match_the_cluster_spec() {
        let mut cluster = cluster();
        let names = ObjectNames::of(&cluster, "cluster.local");
        assert_eq!(
            (client(&cluster, &names), root(&cluster, &names)),
            (Some("a-client".into()), None)
        );
        cluster.spec.auth =
            serde_json::from_value(json!({"enabled": true, "rootSecretRef": {"name": "root"}})).unwrap();
        assert_eq!(root(&cluster, &names).as_deref(), Some("root"));
        cluster.spec.auth = None;
        cluster.status = serde_json::from_value(json!({"authEnabled": true})).unwrap();
        assert_eq!(root(&cluster, &names).as_deref(), Some("a-root-applied"));
        cluster.spec.tls.client.mode = taffrail_crds::TlsMode::Disabled;
        assert_eq!(client(&cluster, &names), None);
    }
}
