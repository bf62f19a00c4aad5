//! An API server for tests that need nothing but objects.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard};

use http::{Request, Response, Uri};
use k8s_openapi::ByteString;
use kube::client::Body;
use serde_json::{Value, json};

use super::apply::merge_patch;
use super::{ApiRequest, Key, Refusal, Store, Target, reply};

/// Folder of the Secrets that tests read and write by name.
const SECRETS: &str = "/api/v1/namespaces/ns/secrets";

/// Clones share the same objects.
#[derive(Clone, Default)]
pub struct ApiServer(Arc<Mutex<ServerState>>);

#[derive(Default)]
struct ServerState {
    store: Store,
    writes: u64,
    fails_after: Option<u64>,
    not_installed: Option<&'static str>,
    forbidden: Vec<String>,
    requests: Vec<String>,
    later: BTreeMap<Key, VecDeque<Value>>,
    logs: BTreeMap<String, String>,
}

impl ApiServer {
    /// `namespace`: the client's default.
    pub fn client(&self, namespace: &str) -> kube::Client {
        let server = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let server = server.clone();
            async move { Ok::<_, Infallible>(server.respond(request).await) }
        });
        kube::Client::new(service, namespace)
    }

    /// Number of successful writes.
    pub fn writes(&self) -> u64 {
        self.state().writes
    }

    /// Lets all writes after this many fail, as if the operator had crashed.
    pub fn fail_after(&self, writes: Option<u64>) {
        self.state().fails_after = writes;
    }

    /// Answers requests whose path contains this text as if their CRD were not installed.
    pub fn not_installed(&self, text: Option<&'static str>) {
        self.state().not_installed = text;
    }

    /// Rejects requests whose method and URI contain this text.
    pub fn forbid(&self, text: &str) {
        self.state().forbidden.push(text.into());
    }

    /// Method and URI of every request so far.
    pub fn requests(&self) -> Vec<String> {
        self.state().requests.clone()
    }

    /// The object at a path, for example `/api/v1/namespaces/ns/secrets/x`.
    pub fn object(&self, path: &str) -> Option<Value> {
        self.state().store.get(&key(path)).ok().cloned()
    }

    /// Stores an object as it is, without any checks.
    pub fn put(&self, path: &str, object: Value) {
        self.state().store.objects.insert(key(path), Arc::new(object));
    }

    /// Merges a change into the object after its next read. Several changes are merged one read after the other.
    pub fn change_later(&self, path: &str, change: Value) {
        self.state().later.entry(key(path)).or_default().push_back(change);
    }

    /// `of`: `POD/CONTAINER`, with the suffix `/previous` for previous logs.
    pub fn put_log(&self, of: &str, text: &str) {
        self.state().logs.insert(of.into(), text.into());
    }

    pub fn put_secret(&self, name: &str, data: &[(&str, &str)]) {
        let data = data
            .iter()
            .map(|(key, text)| (*key, ByteString(text.as_bytes().to_vec())));
        let data: BTreeMap<&str, ByteString> = data.collect();
        let meta = json!({"name": name, "namespace": "ns", "resourceVersion": "0"});
        self.put(
            &format!("{SECRETS}/{name}"),
            json!({"metadata": meta, "type": "Opaque", "data": data}),
        );
    }

    pub fn remove_secret(&self, name: &str) {
        self.state().store.forget(&key(&format!("{SECRETS}/{name}")));
    }

    pub fn has_secret(&self, name: &str) -> bool {
        self.object(&format!("{SECRETS}/{name}")).is_some()
    }

    /// The data of a Secret as text.
    pub fn secret(&self, name: &str) -> BTreeMap<String, String> {
        let secret = self.object(&format!("{SECRETS}/{name}")).expect("a Secret");
        let data: BTreeMap<String, ByteString> = serde_json::from_value(secret["data"].clone()).expect("data");
        let text = |value: ByteString| String::from_utf8(value.0).expect("text");
        data.into_iter().map(|(key, value)| (key, text(value))).collect()
    }

    fn state(&self) -> MutexGuard<'_, ServerState> {
        self.0.lock().expect("not poisoned")
    }

    async fn respond(&self, request: Request<Body>) -> Response<Body> {
        let (uri, line) = (request.uri().clone(), format!("{} {}", request.method(), request.uri()));
        if let Some(response) = self.state().respond_without_object(&uri, line) {
            return response;
        }
        reply(match ApiRequest::read(request).await {
            Ok(request) => self.state().handle(&request),
            Err(refusal) => Err(refusal),
        })
    }
}

impl ServerState {
    fn respond_without_object(&mut self, uri: &Uri, line: String) -> Option<Response<Body>> {
        let path = uri.path();
        let forbidden = self.forbidden.iter().any(|text| line.contains(text));
        self.requests.push(line);
        if forbidden {
            return Some(reply(Err(Refusal::new(403, "Forbidden", "forbidden by the test"))));
        }
        if self.not_installed.is_some_and(|text| path.contains(text)) {
            return Some(text(404, "404 page not found"));
        }
        if path == "/version" {
            let fields = [
                "major",
                "minor",
                "gitCommit",
                "gitTreeState",
                "buildDate",
                "goVersion",
                "compiler",
                "platform",
            ];
            let mut version: BTreeMap<&str, &str> = fields.map(|field| (field, "")).into();
            version.insert("gitVersion", "v1.36.0");
            return Some(reply(Ok(json!(version))));
        }
        path.ends_with("/log")
            .then(|| text(200, self.logs.get(&log_of(uri)).map_or("", String::as_str)))
    }

    fn handle(&mut self, request: &ApiRequest) -> Result<Value, Refusal> {
        let is_read = request.method == http::Method::GET;
        if !is_read && self.fails_after.is_some_and(|after| self.writes >= after) {
            return Err(Refusal::new(500, "InternalServerError", "failed by the test"));
        }
        self.store.now = "2026-11-22T12:00:00Z".into();
        let answer = request.handle(&mut self.store)?;
        if !is_read {
            self.writes += 1;
        } else if let Some(name) = &request.target.name {
            let namespace = request.target.namespace.as_deref().unwrap_or_default();
            let key = Key::new(request.target.kind.kind, namespace, name);
            let change = self.later.get_mut(&key).and_then(VecDeque::pop_front);
            if let (Some(object), Some(change)) = (self.store.objects.get_mut(&key), change) {
                merge_patch(Arc::make_mut(object), &change);
            }
        }
        Ok(answer)
    }
}

fn key(path: &str) -> Key {
    let Target {
        kind, namespace, name, ..
    } = Target::parse(path).expect("a known kind");
    Key::new(kind.kind, &namespace.unwrap_or_default(), &name.expect("a name"))
}

fn log_of(uri: &Uri) -> String {
    let pod = uri.path().rsplit('/').nth(1).unwrap_or_default();
    let query = super::path::query(uri.query());
    let container = query.get("container").map_or("", String::as_str);
    match query.get("previous").is_some_and(|previous| previous == "true") {
        true => format!("{pod}/{container}/previous"),
        false => format!("{pod}/{container}"),
    }
}

fn text(code: u16, text: &str) -> Response<Body> {
    let body = Body::from(text.as_bytes().to_vec());
    Response::builder().status(code).body(body).expect("a response")
}
