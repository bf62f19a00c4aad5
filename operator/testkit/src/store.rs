//! Stores objects and implements their life cycle.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use super::{Kind, Refusal, apply, check, kind_named};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    pub kind: &'static str,
    pub namespace: String,
    pub name: String,
}

impl Key {
    pub fn new(kind: &'static str, namespace: &str, name: &str) -> Self {
        Self {
            kind,
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    pub fn of(kind: &'static Kind, object: &Value) -> Self {
        let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default().to_owned();
        Self {
            kind: kind.kind,
            namespace: text("namespace"),
            name: text("name"),
        }
    }
}

/// Options of a deletion.
#[derive(Clone, Debug, Default)]
pub struct Deletion {
    pub uid: Option<String>,
    pub resource_version: Option<String>,
    pub grace_seconds: Option<i64>,
    pub propagation: Option<String>,
}

#[derive(Clone, Default)]
pub struct Store {
    /// Shared, because tests copy whole stores.
    pub objects: BTreeMap<Key, Arc<Value>>,
    /// Objects that were finally removed since the last tick.
    pub removed: Vec<(Key, Arc<Value>)>,
    pub revision: u64,
    /// Number of UIDs that were assigned.
    pub uids: u64,
    /// What each manager applied last, separately for the object and its status.
    applied: BTreeMap<(Key, bool, String), Value>,
    /// Current time of the simulation in RFC 3339.
    pub now: String,
}

impl Store {
    pub fn get(&self, key: &Key) -> Result<&Value, Refusal> {
        self.objects.get(key).map(Arc::as_ref).ok_or_else(|| Refusal {
            name: key.name.clone(),
            ..Refusal::not_found(&format!("{} {:?}", key.kind.to_lowercase(), key.name))
        })
    }

    pub fn of_kind(&self, kind: &str) -> impl Iterator<Item = (&Key, &Arc<Value>)> {
        self.objects.iter().filter(move |(key, _)| key.kind == kind)
    }

    pub fn create(&mut self, kind: &'static Kind, namespace: &str, mut object: Value) -> Result<Value, Refusal> {
        self.name(&mut object);
        if kind.namespaced {
            object["metadata"]["namespace"] = json!(namespace);
        }
        let key = Key::of(kind, &object);
        if self.objects.contains_key(&key) {
            let message = format!("{} {:?} already exists", kind.plural, key.name);
            return Err(Refusal::new(409, "AlreadyExists", message));
        }
        self.uids += 1;
        let meta = &mut object["metadata"];
        meta["uid"] = json!(format!("00000000-0000-4000-8000-{:012}", self.uids));
        meta["creationTimestamp"] = json!(self.now);
        meta["generation"] = json!(1);
        for field in ["deletionTimestamp", "resourceVersion", "selfLink", "managedFields"] {
            meta.as_object_mut().expect("metadata").remove(field);
        }
        if kind.has_status {
            object.as_object_mut().expect("an object").remove("status");
        }
        check::born(kind, &mut object);
        self.put(kind, key, object)
    }

    /// Updates the object or, if `status` is set, only its status.
    pub fn update(&mut self, key: &Key, new: Value, status: bool) -> Result<Value, Refusal> {
        let live = self.get(key)?.clone();
        let kind = kind_named(key.kind);
        for field in ["uid", "resourceVersion"] {
            if new["metadata"][field]
                .as_str()
                .is_some_and(|expected| Some(expected) != live["metadata"][field].as_str())
            {
                let message = format!(
                    "{} {:?}: {field} differs: the object has been modified",
                    kind.plural, key.name
                );
                return Err(Refusal::conflict(message));
            }
        }
        let mut next = if status { live.clone() } else { new.clone() };
        let keep = if status { &new } else { &live };
        if kind.has_status {
            set(&mut next, "status", keep.get("status"));
        }
        for field in OWNED_BY_SERVER {
            set(&mut next["metadata"], field, live["metadata"].get(field));
        }
        next["apiVersion"] = json!(kind.api_version());
        next["kind"] = json!(kind.kind);
        if kind.kind == "Secret" {
            check::secret(&mut next);
        }
        let next = (kind.typed)(next).map_err(Refusal::invalid)?;
        check::changed(kind, &live, &next, &self.objects)?;
        if next == live {
            return Ok(live);
        }
        self.replace(kind, key.clone(), &live, next)
    }

    fn replace(&mut self, kind: &'static Kind, key: Key, live: &Value, mut next: Value) -> Result<Value, Refusal> {
        if content(&next) != content(live) {
            next["metadata"]["generation"] = json!(live["metadata"]["generation"].as_i64().unwrap_or(0) + 1);
        }
        if is_released(&next) {
            self.revision += 1;
            self.forget(&key);
            return Ok(next);
        }
        self.put(kind, key, next)
    }

    /// Field managers of an object and of its status are tracked separately.
    pub fn apply(
        &mut self,
        kind: &'static Kind,
        key: &Key,
        mut now: Value,
        manager: &str,
        status: bool,
    ) -> Result<Value, Refusal> {
        if !status && !self.objects.contains_key(key) {
            if now["metadata"]["uid"].is_string() {
                return Err(Refusal::conflict("uid: the object does not exist"));
            }
            now["metadata"]["name"] = json!(key.name);
            let made = self.create(kind, &key.namespace, now.clone())?;
            self.applied
                .insert((key.clone(), status, manager.into()), applicable(now, status));
            return Ok(made);
        }
        let mut next = self.get(key)?.clone();
        let stated = now.pointer("/metadata/resourceVersion").cloned();
        let uid = now.pointer("/metadata/uid").cloned();
        let now = applicable(now, status);
        let slot = (key.clone(), status, manager.to_owned());
        let before = self.applied.get(&slot).cloned().unwrap_or(Value::Null);
        let of_object = self
            .applied
            .iter()
            .filter(|((of, part, by), _)| of == key && *part == status && by != manager);
        let others: Vec<&Value> = of_object.map(|(_, applied)| applied).collect();
        apply::apply(&mut next, &before, &now, &others);
        set(&mut next["metadata"], "resourceVersion", stated.as_ref());
        set(&mut next["metadata"], "uid", uid.as_ref());
        let answer = self.update(key, next, status)?;
        if self.objects.contains_key(key) {
            self.applied.insert(slot, now);
        }
        Ok(answer)
    }

    pub fn merge(&mut self, key: &Key, patch: &Value, status: bool) -> Result<Value, Refusal> {
        let mut next = self.get(key)?.clone();
        // Only values in the patch itself are preconditions.
        for field in ["resourceVersion", "uid"] {
            set(&mut next["metadata"], field, None);
        }
        apply::merge_patch(&mut next, patch);
        self.update(key, next, status)
    }

    /// Returns the object and whether it was removed already.
    pub fn delete(&mut self, key: &Key, how: &Deletion) -> Result<(Value, bool), Refusal> {
        let live = self.get(key)?.clone();
        let expected = [("uid", &how.uid), ("resourceVersion", &how.resource_version)];
        for (field, value) in expected {
            if value
                .as_deref()
                .is_some_and(|value| Some(value) != live["metadata"][field].as_str())
            {
                return Err(Refusal::conflict(format!("the {field} in the precondition differs")));
            }
        }
        let mut next = live.clone();
        add_finalizer(&mut next, how.propagation.as_deref());
        let grace = grace_of(key, &live, how);
        if next["metadata"]["finalizers"].as_array().is_none_or(Vec::is_empty) && grace == 0 {
            self.revision += 1;
            self.forget(key);
            return Ok((live, true));
        }
        if next["metadata"]["deletionTimestamp"].is_null() {
            next["metadata"]["deletionTimestamp"] = json!(self.now);
            next["metadata"]["generation"] = json!(live["metadata"]["generation"].as_i64().unwrap_or(0) + 1);
        }
        next["metadata"]["deletionGracePeriodSeconds"] = json!(grace);
        if next == live {
            return Ok((live, false));
        }
        Ok((self.put(kind_named(key.kind), key.clone(), next)?, false))
    }

    /// Applies a change by Kubernetes itself, which may change every field.
    pub fn edit(&mut self, key: &Key, change: impl FnOnce(&mut Value)) {
        let Some(live) = self.objects.get(key).cloned() else {
            return;
        };
        let mut next = Value::clone(&live);
        change(&mut next);
        if next != *live {
            self.replace(kind_named(key.kind), key.clone(), &live, next)
                .expect("changes by Kubernetes are valid");
        }
    }

    pub fn forget(&mut self, key: &Key) {
        if let Some(object) = self.objects.remove(key) {
            self.removed.push((key.clone(), object));
        }
        self.applied.retain(|(of, _, _), _| of != key);
    }

    fn put(&mut self, kind: &'static Kind, key: Key, mut object: Value) -> Result<Value, Refusal> {
        self.revision += 1;
        object["apiVersion"] = json!(kind.api_version());
        object["kind"] = json!(kind.kind);
        object["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        let object = (kind.typed)(object).map_err(Refusal::invalid)?;
        self.objects.insert(key, Arc::new(object.clone()));
        Ok(object)
    }

    fn name(&mut self, object: &mut Value) {
        if object["metadata"]["name"].as_str().is_some_and(|name| !name.is_empty()) {
            return;
        }
        self.uids += 1;
        let base = object["metadata"]["generateName"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        object["metadata"]["name"] = json!(format!("{base}{:05}", self.uids));
    }
}

const OWNED_BY_SERVER: [&str; 8] = [
    "name",
    "namespace",
    "uid",
    "creationTimestamp",
    "resourceVersion",
    "generation",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
];

fn set(object: &mut Value, field: &str, value: Option<&Value>) {
    let Some(object) = object.as_object_mut() else { return };
    match value {
        Some(value) if !value.is_null() => drop(object.insert(field.into(), value.clone())),
        _ => drop(object.remove(field)),
    }
}

/// Returns everything but metadata and status: a change of it increments the generation.
fn content(object: &Value) -> BTreeMap<&String, &Value> {
    let fields = object.as_object().into_iter().flatten();
    fields
        .filter(|(name, _)| !matches!(name.as_str(), "metadata" | "status"))
        .collect()
}

/// Returns the part of an applied object that field managers own.
fn applicable(mut object: Value, status: bool) -> Value {
    if status {
        return json!({"status": object["status"].take()});
    }
    for field in OWNED_BY_SERVER.iter().chain(&["managedFields"]) {
        set(&mut object["metadata"], field, None);
    }
    for field in ["apiVersion", "kind", "status"] {
        set(&mut object, field, None);
    }
    object
}

fn is_released(object: &Value) -> bool {
    let meta = &object["metadata"];
    let waits = meta["deletionGracePeriodSeconds"].as_i64().unwrap_or(0) > 0;
    meta["deletionTimestamp"].is_string() && meta["finalizers"].as_array().is_none_or(Vec::is_empty) && !waits
}

fn add_finalizer(object: &mut Value, propagation: Option<&str>) {
    let finalizer = match propagation {
        Some("Foreground") => "foregroundDeletion",
        Some("Orphan") => "orphan",
        _ => return,
    };
    if !object["metadata"]["finalizers"].is_array() {
        object["metadata"]["finalizers"] = json!([]);
    }
    let all = object["metadata"]["finalizers"].as_array_mut().expect("made one");
    if !all.iter().any(|one| one == finalizer) {
        all.push(json!(finalizer));
    }
}

/// Returns the grace period in seconds, which only pods have.
fn grace_of(key: &Key, object: &Value, how: &Deletion) -> i64 {
    if key.kind != "Pod" || object["spec"]["nodeName"].is_null() {
        return 0;
    }
    let requested = how
        .grace_seconds
        .or_else(|| object["spec"]["terminationGracePeriodSeconds"].as_i64())
        .unwrap_or(30);
    let running = object["metadata"]["deletionGracePeriodSeconds"].as_i64();
    running.map_or(requested, |running| requested.min(running))
}
