//! Finds objects by name, and suggests other names if there is none.

use std::fmt::Debug;

use kube::api::ListParams;
use kube::core::NamespaceResourceScope;
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use taffrail_crds::{CLUSTER, EtcdCluster, ExternalEtcd};

use crate::failure::CommandError;
use crate::session::Session;

/// Maximum edit distance of suggested names.
const DISTANCE_MAX: usize = 2;
/// Maximum number of suggested names.
const SUGGESTIONS_MAX: usize = 5;

/// Returns the EtcdCluster. The error suggests existing names.
pub async fn cluster(session: &Session, name: &str) -> Result<EtcdCluster, CommandError> {
    named(session, name).await
}

pub enum Source {
    Cluster(Box<EtcdCluster>),
    External(Box<ExternalEtcd>),
}

/// Returns the EtcdCluster, or else the ExternalEtcd of this name. `externaletcd/NAME` selects the latter.
pub async fn source(session: &Session, name: &str) -> Result<Source, CommandError> {
    let external = async |name: &str| Ok(Source::External(Box::new(named(session, name).await?)));
    if let Some(name) = name.strip_prefix("externaletcd/") {
        return external(name).await;
    }
    match cluster(session, name).await {
        Err(missing @ CommandError::Missing(_)) => external(name).await.or(Err(missing)),
        found => Ok(Source::Cluster(found?.into())),
    }
}

/// Returns an object. The error suggests existing names.
pub async fn named<K>(session: &Session, name: &str) -> Result<K, CommandError>
where
    K: Resource<Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned,
    K::DynamicType: Default,
{
    let kind = K::kind(&K::DynamicType::default()).into_owned();
    let api: Api<K> = session.api();
    let found = api.get_opt(name).await;
    match found.map_err(|error| CommandError::of(error, &format!("read the {kind} {name}")))? {
        Some(found) => Ok(found),
        None => Err(missing(session, &api, &kind, name).await),
    }
}

async fn missing<K>(session: &Session, api: &Api<K>, kind: &str, name: &str) -> CommandError
where
    K: Resource + Clone + Debug + DeserializeOwned,
{
    let existing = match api.list(&ListParams::default()).await {
        Ok(list) => list.items.iter().map(ResourceExt::name_any).collect(),
        // Without the CRD, the API server answers 404 for every name.
        Err(kube::Error::Api(status)) if status.code == 404 => {
            return CommandError::of(kube::Error::Api(status), "list");
        }
        Err(_) => Vec::new(),
    };
    let hint = hint(name, existing);
    CommandError::Missing(format!(
        "there is no {kind} {name} in the namespace {}{hint}",
        session.namespace
    ))
}

fn hint(name: &str, existing: Vec<String>) -> String {
    let similar: Vec<_> = existing
        .iter()
        .filter(|other| distance(name, other) <= DISTANCE_MAX)
        .cloned()
        .collect();
    let (word, mut names) = if similar.is_empty() {
        ("existing", existing)
    } else {
        ("did you mean", similar)
    };
    let more = if names.len() > SUGGESTIONS_MAX { ", ..." } else { "" };
    names.truncate(SUGGESTIONS_MAX);
    match names.is_empty() {
        true => String::new(),
        false => format!("; {word}: {}{more}", names.join(", ")),
    }
}

/// Levenshtein distance: the number of characters to insert, delete or replace.
fn distance(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.chars().count()).collect();
    for (above, letter) in one.chars().enumerate() {
        let mut corner = above;
        row[0] = above + 1;
        for (at, other_letter) in other.chars().enumerate() {
            let change = corner + usize::from(letter != other_letter);
            corner = row[at + 1];
            row[at + 1] = change.min(corner + 1).min(row[at] + 1);
        }
    }
    row.last().copied().unwrap_or_default()
}

/// Selects all objects with the cluster's label.
pub fn of_cluster(cluster: &str) -> ListParams {
    ListParams::default().labels(&format!("{CLUSTER}={cluster}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_are_suggested_or_else_all() {
        let existing = || vec!["demo".to_owned(), "prod".into()];
        assert_eq!(hint("dmo", existing()), "; did you mean: demo");
        assert_eq!(hint("something", existing()), "; existing: demo, prod");
        assert_eq!(hint("x", Vec::new()), "");
        let many: Vec<_> = (0..9).map(|number| format!("cluster-{number}")).collect();
        assert!(hint("cluster", many).ends_with("cluster-4, ..."));
    }

    #[test]
    fn edit_distance_counts_characters() {
        for (one, other, expected) in [
            ("", "", 0),
            ("demo", "demo", 0),
            ("dmeo", "demo", 2),
            ("", "abc", 3),
            ("über", "ober", 1),
        ] {
            assert_eq!(distance(one, other), expected, "{one} {other}");
        }
    }
}
