//! A webhook that adds a container without an end to each pod, as some service meshes do.

use std::sync::Arc;

use axum::Router;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use k8s_openapi::ByteString;
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use taffrail_e2e_kubernetes::{Namespace, client_pod};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// The MutatingWebhookConfiguration has the name of the namespace.
pub async fn inject(namespace: &Namespace) {
    let host = namespace.kubernetes.address_of_this_machine().await;
    let listener = TcpListener::bind((host, 0)).await.expect("a port is free");
    let url = format!("https://{}/", listener.local_addr().expect("it is bound"));
    let own = rcgen::generate_simple_self_signed([host.to_string()]).expect("an address is a valid name");
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let config = ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key);
    let acceptor = TlsAcceptor::from(Arc::new(config.expect("the key fits")));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let Ok(stream) = acceptor.accept(stream).await else {
                continue;
            };
            let service = TowerToHyperService::new(Router::new().fallback(review));
            tokio::spawn(async {
                Builder::new(TokioExecutor::new())
                    .serve_connection(TokioIo::new(stream), service)
                    .await
            });
        }
    });
    let webhook = json!({
        "name": "sidecars.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
        "clientConfig": {"url": url, "caBundle": ByteString(own.cert.pem().into())},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace.name()}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
    });
    let object = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
                        "metadata": {"name": namespace.name()}, "webhooks": [webhook]});
    namespace.kubernetes.apply(&object.to_string()).await;
}

async fn review(body: String) -> ([(&'static str, &'static str); 1], String) {
    let mut review: Value = serde_json::from_str(&body).expect("the API server sends JSON");
    let request = review["request"].take();
    let mut sidecar = client_pod("")["spec"]["containers"][0].take();
    sidecar["name"] = json!("mesh");
    sidecar["command"] = json!(["sh", "-c", "trap exit TERM; sleep 9999 & wait"]);
    // `kubectl exec` uses the first container.
    let place = if request["object"]["spec"]["containers"][0]["name"] == "client" {
        "-"
    } else {
        "0"
    };
    let patch = json!([{"op": "add", "path": format!("/spec/containers/{place}"), "value": sidecar}]).to_string();
    review["response"] =
        json!({"uid": request["uid"], "allowed": true, "patchType": "JSONPatch", "patch": ByteString(patch.into())});
    ([("content-type", "application/json")], review.to_string())
}
