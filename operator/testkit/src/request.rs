//! Parses and executes one request.

use std::collections::BTreeMap;

use http::{Request, Response};
use http_body_util::BodyExt;
use kube::client::Body;
use serde_json::{Value, json};

use super::path::{Target, query};
use super::store::{Deletion, Key, Store};
use super::{Refusal, select};

/// A request in the terms of an RBAC rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequiredRight {
    pub verb: &'static str,
    pub group: &'static str,
    pub resource: &'static str,
    pub subresource: Option<String>,
    pub namespace: Option<String>,
    pub name: Option<String>,
}

impl RequiredRight {
    /// Returns the resource as in a Role, for example `etcdclusters/status`.
    pub fn path(&self) -> String {
        match &self.subresource {
            Some(subresource) => format!("{}/{subresource}", self.resource),
            None => self.resource.to_owned(),
        }
    }
}

pub struct ApiRequest {
    pub target: Target,
    pub query: BTreeMap<String, String>,
    pub method: http::Method,
    pub content: String,
    accept: String,
    pub body: Value,
}

impl ApiRequest {
    /// Fails if the path names no known kind.
    pub async fn read(request: Request<Body>) -> Result<Self, Refusal> {
        let (parts, body) = request.into_parts();
        let bytes = body.collect().await.expect("in memory").to_bytes();
        let header = |name: &str| {
            let value = parts.headers.get(name).and_then(|value| value.to_str().ok());
            value.unwrap_or_default().to_owned()
        };
        let unknown = || Refusal::not_found(parts.uri.path());
        Ok(Self {
            target: Target::parse(parts.uri.path()).ok_or_else(unknown)?,
            query: query(parts.uri.query()),
            content: header("content-type"),
            accept: header("accept"),
            body: match bytes.is_empty() {
                true => Value::Null,
                false => String::from_utf8_lossy(&bytes).parse().expect("JSON"),
            },
            method: parts.method,
        })
    }

    /// Returns the right that the request itself needs.
    pub fn right(&self) -> RequiredRight {
        let named = self.target.name.is_some();
        let verb = match self.method.as_str() {
            "GET" if named => "get",
            "GET" if self.query.get("watch").is_some_and(|watch| watch == "true") => "watch",
            "GET" => "list",
            "POST" => "create",
            "PUT" => "update",
            "PATCH" => "patch",
            "DELETE" if named => "delete",
            "DELETE" => "deletecollection",
            other => panic!("method {other}"),
        };
        RequiredRight {
            verb,
            group: self.target.kind.group,
            resource: self.target.kind.plural,
            subresource: self.target.subresource.clone(),
            namespace: self.target.namespace.clone(),
            name: self.target.name.clone(),
        }
    }

    /// Executes the request.
    pub fn handle(&self, store: &mut Store) -> Result<Value, Refusal> {
        let kind = self.target.kind;
        let namespace = self.target.namespace.clone().unwrap_or_default();
        let name = self.target.name.as_ref();
        let key = name.map(|name| Key::new(kind.kind, &namespace, name));
        let status = match self.target.subresource.as_deref() {
            None => false,
            Some("status") if kind.has_status => true,
            Some(other) => return Err(Refusal::not_found(other)),
        };
        match (self.method.as_str(), key) {
            ("GET", Some(key)) => store.get(&key).map(|object| self.shown(object)),
            ("GET", None) => self.list(store),
            ("POST", None) if self.query.contains_key("dryRun") => {
                store.clone().create(kind, &namespace, self.body.clone())
            }
            ("POST", None) => store.create(kind, &namespace, self.body.clone()),
            ("PUT", Some(key)) => store.update(&key, self.body.clone(), status),
            ("PATCH", Some(key)) => self.patch(store, &key, status),
            ("DELETE", Some(key)) => self.delete(store, &key),
            ("DELETE", None) => self.delete_all(store),
            (method, _) => Err(Refusal::new(405, "MethodNotAllowed", method.to_owned())),
        }
    }

    fn patch(&self, store: &mut Store, key: &Key, status: bool) -> Result<Value, Refusal> {
        let manager = self.query.get("fieldManager").map(String::as_str);
        match self.content.as_str() {
            "application/apply-patch+yaml" => {
                let manager = manager
                    .ok_or_else(|| Refusal::new(400, "BadRequest", "fieldManager is required for apply patch"))?;
                let kind = self.target.kind;
                if self.body["apiVersion"] != kind.api_version() || self.body["kind"] != kind.kind {
                    return Err(Refusal::new(
                        400,
                        "BadRequest",
                        "apiVersion and kind must be those of the URL",
                    ));
                }
                store.apply(kind, key, self.body.clone(), manager, status)
            }
            "application/merge-patch+json" | "application/strategic-merge-patch+json" => {
                store.merge(key, &self.body, status)
            }
            other => Err(Refusal::new(415, "UnsupportedMediaType", other)),
        }
    }

    fn delete(&self, store: &mut Store, key: &Key) -> Result<Value, Refusal> {
        let text = |pointer: &str| self.body.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
        let how = Deletion {
            uid: text("/preconditions/uid"),
            resource_version: text("/preconditions/resourceVersion"),
            grace_seconds: self.body["gracePeriodSeconds"].as_i64(),
            propagation: text("/propagationPolicy"),
        };
        let (object, gone) = store.delete(key, &how)?;
        if gone && key.kind != "Pod" {
            let details = json!({"name": key.name, "uid": object["metadata"]["uid"]});
            return Ok(
                json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details}),
            );
        }
        Ok(object)
    }

    fn delete_all(&self, store: &mut Store) -> Result<Value, Refusal> {
        let list = self.list(store)?;
        for item in list["items"].as_array().expect("a list") {
            self.delete(store, &Key::of(self.target.kind, item))?;
        }
        Ok(list)
    }

    fn list(&self, store: &Store) -> Result<Value, Refusal> {
        if self.query.contains_key("watch") {
            return Err(Refusal::new(405, "MethodNotAllowed", "watches are not supported"));
        }
        let kind = self.target.kind;
        let selector = |name: &str| self.query.get(name).map(String::as_str).unwrap_or_default();
        let mut items = Vec::new();
        for (key, object) in store.of_kind(kind.kind) {
            let here = self
                .target
                .namespace
                .as_ref()
                .is_none_or(|namespace| *namespace == key.namespace);
            if here
                && select::matches_labels(object, selector("labelSelector"))?
                && select::matches_fields(object, selector("fieldSelector"))?
            {
                items.push(self.shown(object));
            }
        }
        let partial = self.is_partial();
        let api_version = if partial {
            "meta.k8s.io/v1".to_owned()
        } else {
            kind.api_version()
        };
        let name = if partial {
            "PartialObjectMetadataList".to_owned()
        } else {
            format!("{}List", kind.kind)
        };
        let meta = json!({"resourceVersion": store.revision.to_string()});
        let mut list = json!({"apiVersion": api_version, "kind": name, "metadata": meta});
        list["items"] = Value::Array(items);
        Ok(list)
    }

    fn is_partial(&self) -> bool {
        self.accept.contains("as=PartialObjectMetadata")
    }

    fn shown(&self, object: &Value) -> Value {
        if self.is_partial() {
            return json!({"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": object["metadata"]});
        }
        object.clone()
    }
}

pub fn reply(answer: Result<Value, Refusal>) -> Response<Body> {
    let (code, body) = match answer {
        Ok(object) => (200, object),
        Err(refusal) => (refusal.code, refusal.body()),
    };
    let response = Response::builder()
        .status(code)
        .header("content-type", "application/json");
    let body = Body::from(body.to_string().into_bytes());
    response.body(body).expect("a response")
}
