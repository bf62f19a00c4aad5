//! Which objects are reconciled when another object changes.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::sync::{Mutex, PoisonError};

use k8s_openapi::api::core::v1::Secret;
use kube::api::PartialObjectMeta;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher;
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};
use taffrail_crds::{
    CLUSTER, ConditionType, EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdRole, EtcdRollback, EtcdUser,
    ExternalEtcd, MANAGED_BY, MANAGER, SCHEDULE, SourceRef,
};

use super::object_controller::Guarded;
use crate::access::AccessObject;
use crate::kube::objects::Managed;
use crate::names::{ClusterKey, key_of};

/// Selects all objects.
pub fn all() -> watcher::Config {
    watcher::Config::default()
}

/// Selects objects with a label.
pub fn labelled(label: &str) -> watcher::Config {
    all().labels(label)
}

/// Selects objects that an operator created.
pub fn managed() -> watcher::Config {
    labelled(&format!("{MANAGED_BY}={MANAGER}"))
}

/// Returns the object of kind `K` that owns `object`.
pub fn owner<K: Managed, O: Resource<DynamicType = ()>>(
    object: &PartialObjectMeta<O>,
) -> Option<ObjectRef<Guarded<K>>> {
    let mut owners = object.metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.kind == K::kind(&()))?;
    Some(ObjectRef::new(&owner.name).within(object.metadata.namespace.as_deref()?))
}

/// Returns the object that a label names.
fn named<K: Managed, O: Resource<DynamicType = ()>>(
    object: &PartialObjectMeta<O>,
    label: &str,
) -> Option<ObjectRef<Guarded<K>>> {
    let name = object.metadata.labels.as_ref()?.get(label)?;
    Some(ObjectRef::new(name).within(object.metadata.namespace.as_deref()?))
}

/// Returns the cluster that owns the object, or that its label names.
pub fn owner_or_cluster<O: Resource<DynamicType = ()>>(
    object: &PartialObjectMeta<O>,
) -> Option<ObjectRef<Guarded<EtcdCluster>>> {
    owner(object).or_else(|| named(object, CLUSTER))
}

/// Returns the schedule that created a backup.
pub fn schedule_of(backup: &PartialObjectMeta<EtcdBackup>) -> Option<ObjectRef<Guarded<EtcdBackupSchedule>>> {
    named(backup, SCHEDULE)
}

/// Hashes the schedule without how far changes are recorded, which the operator itself writes every minute.
pub fn hash_without_progress(schedule: &Guarded<EtcdBackupSchedule>) -> Option<u64> {
    let mut schedule = schedule.0.as_ref().ok()?.clone();
    schedule.metadata.resource_version = None;
    schedule.status.as_mut()?.changes = None;
    schedule.status.as_mut()?.recoverable = None;
    let mut hasher = DefaultHasher::new();
    hasher.write(&serde_json::to_vec(&schedule).ok()?);
    Some(hasher.finish())
}

/// Returns the cluster of a user or role.
pub fn cluster_of<K: AccessObject>(object: &Guarded<K>) -> Option<ObjectRef<Guarded<EtcdCluster>>> {
    let object = object.0.as_ref().ok()?;
    Some(ObjectRef::new(object.cluster_name()).within(&object.namespace()?))
}

pub fn cluster_of_rollback(request: &Guarded<EtcdRollback>) -> Option<ObjectRef<Guarded<EtcdCluster>>> {
    let request = request.0.as_ref().ok()?;
    Some(ObjectRef::new(&request.spec.cluster_ref.name).within(&request.namespace()?))
}

pub fn external_of(backup: &Guarded<EtcdBackup>) -> Option<ObjectRef<Guarded<ExternalEtcd>>> {
    let source = &backup.0.as_ref().ok()?.spec.cluster_ref;
    source
        .is_external()
        .then_some(ObjectRef::new(&source.name).within(&backup.namespace()?))
}

/// Finds the schedules of an ExternalEtcd.
pub fn of_external(
    schedules: Store<Guarded<EtcdBackupSchedule>>,
) -> impl Fn(&PartialObjectMeta<ExternalEtcd>) -> Vec<ObjectRef<Guarded<EtcdBackupSchedule>>> {
    move |external| {
        let source = SourceRef::external(&external.name_any());
        references(&schedules, |schedule| {
            schedule.namespace() == external.namespace() && schedule.spec.template.cluster_ref == source
        })
    }
}

fn references<K: Managed>(store: &Store<Guarded<K>>, so: impl Fn(&K) -> bool) -> Vec<ObjectRef<Guarded<K>>> {
    let found = store.state_filter(|one| one.0.as_ref().is_ok_and(&so));
    found.iter().map(|one| ObjectRef::from_obj(one.as_ref())).collect()
}

/// Finds the cluster that owns a Secret, and those whose specs name it.
pub fn using_secret(
    clusters: Store<Guarded<EtcdCluster>>,
) -> impl Fn(&PartialObjectMeta<Secret>) -> Vec<ObjectRef<Guarded<EtcdCluster>>> {
    move |secret| {
        let (namespace, name) = key_of(secret);
        let names = |one: &EtcdCluster| {
            one.namespace().as_ref() == Some(&namespace) && named_secrets(one).contains(&name.as_str())
        };
        owner_or_cluster(secret)
            .into_iter()
            .chain(references(&clusters, names))
            .collect()
    }
}

fn named_secrets(cluster: &EtcdCluster) -> Vec<&str> {
    let tls = &cluster.spec.tls;
    let given = [&tls.client, &tls.peer]
        .into_iter()
        .filter_map(|source| source.secrets.as_ref());
    let given = given.flat_map(|secrets| {
        std::iter::once(&secrets.server)
            .chain(&secrets.client)
            .chain(&secrets.operator)
    });
    let root = cluster
        .spec
        .auth
        .iter()
        .filter_map(|auth| auth.root_secret_ref.as_ref())
        .map(|one| &one.name);
    given.chain(root).map(String::as_str).collect()
}

/// Finds the users that take their password from a Secret.
pub fn of_secret(
    users: Store<Guarded<EtcdUser>>,
) -> impl Fn(&PartialObjectMeta<Secret>) -> Vec<ObjectRef<Guarded<EtcdUser>>> {
    move |secret| references(&users, |user| takes_password_from(user, &key_of(secret)))
}

/// Finds the users that have a role.
pub fn of_role(users: Store<Guarded<EtcdUser>>) -> impl Fn(&Guarded<EtcdRole>) -> Vec<ObjectRef<Guarded<EtcdUser>>> {
    move |role| match &role.0 {
        Ok(role) => references(&users, |user| has_role(user, role)),
        Err(_) => Vec::new(),
    }
}

/// Finds the users, roles or schedules of a cluster, if something that they depend on has changed in the cluster.
pub fn of_changed_cluster<K: Managed>(
    store: Store<Guarded<K>>,
    cluster_name: fn(&K) -> &str,
) -> impl Fn(&Guarded<EtcdCluster>) -> Vec<ObjectRef<Guarded<K>>> {
    let dependencies = ClusterDependencies::default();
    move |cluster| match &cluster.0 {
        Ok(cluster) if dependencies.is_new(&key_of(cluster), cluster) => {
            let key = key_of(cluster);
            references(&store, |one: &K| {
                one.namespace().as_ref() == Some(&key.0) && cluster_name(one) == key.1
            })
        }
        _ => Vec::new(),
    }
}

/// The fields of each cluster that users, roles and schedules depend on. Other fields of its status change much more often.
#[derive(Default)]
struct ClusterDependencies(Mutex<BTreeMap<ClusterKey, Value>>);

impl ClusterDependencies {
    fn is_new(&self, key: &ClusterKey, cluster: &EtcdCluster) -> bool {
        let current = dependencies_of(cluster);
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(key.clone(), current.clone())
            .is_none_or(|before| before != current)
    }
}

fn dependencies_of(cluster: &EtcdCluster) -> Value {
    let status = cluster.status.clone().unwrap_or_default();
    json!([
        cluster.uid(),
        cluster.spec.paused,
        cluster.spec.replicas == 0,
        status.cluster_id,
        status.recovery,
        status.roll_back,
        status.auth_enabled,
        status.has(ConditionType::Available),
    ])
}

fn takes_password_from(user: &EtcdUser, (namespace, secret): &ClusterKey) -> bool {
    let named = user.spec.password_secret_ref.as_ref().map(|reference| &reference.name);
    user.namespace().as_ref() == Some(namespace) && named == Some(secret)
}

fn has_role(user: &EtcdUser, role: &EtcdRole) -> bool {
    let same_cluster = user.namespace() == role.namespace() && user.cluster_name() == role.cluster_name();
    same_cluster && user.spec.roles.contains(&role.name_in_etcd())
}

#[cfg(test)]
#[path = "watches_tests.rs"]
mod tests;
