//! Reads and writes objects of the API server. Every write is idempotent, or refused if the object has changed since it
//! was read.

use std::fmt::Debug;
use std::time::Duration;

use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::NamespaceResourceScope;
use kube::runtime::controller::Action;
use kube::{Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::error::Error;
use crate::names::{FIELD_MANAGER, short_hash};

/// A kind that a controller reconciles.
pub trait Managed:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug + Send + Sync + 'static
{
}

impl<K> Managed for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + DeserializeOwned
        + Debug
        + Send
        + Sync
        + 'static
{
}

/// Repeats a step until it returns when to reconcile again. After `steps_max` steps other objects get their turn.
pub async fn run_steps<F>(steps_max: usize, mut step: impl FnMut() -> F) -> Result<Action, Error>
where
    F: Future<Output = Result<Option<Action>, Error>>,
{
    for _ in 0..steps_max {
        match step().await {
            Ok(Some(again)) => return Ok(again),
            Ok(None) => {}
            // Somebody else has changed the object: start again from its new state.
            Err(error) if error.is_conflict() => return Ok(Action::requeue(Duration::from_millis(200))),
            Err(error) => return Err(error),
        }
    }
    Ok(Action::requeue(Duration::ZERO))
}

/// Reads the current state of an object. Returns None if it is deleted or being deleted.
pub async fn read<K>(client: &Client, namespace: &str, name: &str) -> Result<Option<K>, kube::Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let found = Api::<K>::namespaced(client.clone(), namespace).get_opt(name).await?;
    Ok(found.filter(|one| one.meta().deletion_timestamp.is_none()))
}

pub fn post() -> PostParams {
    PostParams {
        field_manager: Some(FIELD_MANAGER.into()),
        ..PostParams::default()
    }
}

/// Creates an object. Returns false if there is one of this name.
pub async fn create<K>(api: &Api<K>, object: &K) -> Result<bool, kube::Error>
where
    K: Clone + DeserializeOwned + Serialize + Debug,
{
    match api.create(&post(), object).await {
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
        other => other.map(|_| true),
    }
}

/// Creates an object unless it exists. If the name is taken by an object of another owner, leaves that alone and
/// returns an error for the user.
pub async fn create_owned<K>(api: &Api<K>, kind: &'static str, object: &K) -> Result<(), Error>
where
    K: Resource + Clone + DeserializeOwned + Serialize + Debug,
{
    if create(api, object).await? {
        return Ok(());
    }
    let name = object.name_any();
    let owner = |object: &K| object.owner_references().first().map(|owner| owner.uid.clone());
    match api.get_opt(&name).await? {
        Some(found) if owner(&found) != owner(object) => Err(Error::Foreign { kind, name }),
        _ => Ok(()),
    }
}

/// Applies a merge patch.
pub async fn merge<K: Clone + DeserializeOwned + Debug>(api: &Api<K>, name: &str, patch: Value) -> Result<(), Error> {
    api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await?;
    Ok(())
}

/// Annotation: hash of the object as it was applied.
const APPLIED_HASH: &str = "etcd.taffrail.dev/applied-hash";

/// Returns the object with an annotation that shows later whether it must be applied again.
pub fn hashed<K: Resource + Clone + Serialize>(desired: &K) -> K {
    let text = serde_json::to_vec(desired).unwrap_or_default();
    let mut hashed = desired.clone();
    hashed.annotations_mut().insert(APPLIED_HASH.into(), short_hash(&text));
    hashed
}

/// Returns whether an object was applied as it is now desired. Both must be [`hashed`].
pub fn has_hash_of<K: Resource>(found: &K, desired: &K) -> bool {
    found.annotations().get(APPLIED_HASH) == desired.annotations().get(APPLIED_HASH)
}

/// Returns whether every desired field has its value. An empty list may be left out.
pub fn matches_desired<K: Serialize>(found: &K, desired: &K) -> bool {
    let (found, desired) = (serde_json::to_value(found), serde_json::to_value(desired));
    matches!((found, desired), (Ok(found), Ok(desired)) if contains(&found, &desired))
}

fn contains(found: &Value, desired: &Value) -> bool {
    use Value::{Array, Object};
    match (found, desired) {
        (Object(found), Object(desired)) => desired.iter().all(|(key, value)| {
            found
                .get(key)
                .map_or(*value == json!([]), |current| contains(current, value))
        }),
        (Array(found), Array(desired)) => {
            found.len() == desired.len()
                && found
                    .iter()
                    .zip(desired)
                    .all(|(current, value)| contains(current, value))
        }
        (found, desired) => found == desired,
    }
}

/// Deletes the object and its dependents, but not a new object with the same name. With a resource version also not if
/// the object has changed.
pub async fn delete<K>(api: &Api<K>, name: &str, uid: &str, version: Option<String>) -> Result<(), Error>
where
    K: Clone + DeserializeOwned + Debug,
{
    let only = Preconditions {
        uid: Some(uid.to_owned()),
        resource_version: version,
    };
    match api.delete(name, &DeleteParams::background().preconditions(only)).await {
        Err(kube::Error::Api(status)) if [404, 409].contains(&status.code) => Ok(()),
        other => Ok(other.map(drop)?),
    }
}

/// Writes the difference to the status that `object` was read with, and returns the updated object. Fails with code 409
/// if the object has changed since it was read.
pub async fn write_status<K, S>(client: &Client, object: &K, before: Option<&S>, after: &S) -> Result<K, kube::Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
    S: Serialize,
{
    let value = |status: Option<&S>| serde_json::to_value(status).map_err(kube::Error::SerdeError);
    let patch = json!({
        "metadata": {"resourceVersion": object.resource_version(), "uid": object.uid()},
        "status": merge_patch(&value(before)?, &value(Some(after))?),
    });
    let api = Api::<K>::namespaced(client.clone(), &object.namespace().unwrap_or_default());
    api.patch_status(&object.name_any(), &PatchParams::default(), &Patch::Merge(patch))
        .await
}

/// Returns the merge patch (RFC 7396) from `before` to `after`. A merge patch leaves absent fields unchanged, so
/// removed fields are set to null.
fn merge_patch(before: &Value, after: &Value) -> Value {
    let (Value::Object(before), Value::Object(after)) = (before, after) else {
        return after.clone();
    };
    let gone = before.keys().filter(|field| !after.contains_key(*field));
    let gone = gone.map(|field| (field.clone(), Value::Null));
    let changed = after.iter().filter_map(|(field, value)| {
        let known = before.get(field).unwrap_or(&Value::Null);
        (known != value).then(|| (field.clone(), merge_patch(known, value)))
    });
    gone.chain(changed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_removes_nested_fields() {
        let before =
            json!({"phase": "Updating", "upgrade": {"to": "3.7.4", "blockedBy": "a backup"}, "members": [1, 2]});
        let after = json!({"phase": "Updating", "upgrade": {"to": "3.7.4", "current": "demo-1"}});
        assert_eq!(
            merge_patch(&before, &after),
            json!({"upgrade": {"blockedBy": null, "current": "demo-1"}, "members": null})
        );
        assert_eq!(merge_patch(&Value::Null, &after), after);
        assert_eq!(merge_patch(&after, &after), json!({}));
    }
}
