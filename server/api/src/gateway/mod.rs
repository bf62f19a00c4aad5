//! The API in JSON over HTTP, as grpc-gateway v2 provides it for etcd (embed/serve.go).
//!
//! Input: HTTP requests below `/v3/`. Output: JSON documents, one per line for streaming methods. Invariant: every call
//! goes through [`Grpc`], so permissions are the same as over gRPC. A client certificate does not identify a caller
//! here; only a token does.

mod convert;
mod documents;
mod error;
mod json;
mod metadata;
mod responses;
mod routes;
mod scan;
mod stream;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use http_body_util::Full;
use tonic::Status;

use crate::overload::Sender;
use crate::{Api, ClientCertificate, ClientId, GRPC_OVERHEAD_BYTES, Grpc};
use convert::Converter;
use responses::ResponseMessages;
use routes::{Route, Routes};

/// Root path of the gateway.
pub(crate) const ROOT: &str = "/v3/";

/// JSON is larger than the binary format: base64 alone takes four characters for three bytes.
const JSON_BYTES_PER_BYTE: usize = 2;

/// etcd's error text (embed/serve.go).
const NAME_IGNORED: &str =
    "CommonName of client sending a request against gateway will be ignored and not used as expected\n";

pub(crate) struct Gateway {
    api: Api,
    grpc: Grpc,
    routes: Routes,
    /// The remote address shown in logs.
    remote: Arc<str>,
    /// Maximum size of a request body, or of one document in a stream.
    document_bytes_max: usize,
}

/// The request body for a call through [`Grpc`].
type CallBody = tonic::body::Body;

impl Gateway {
    pub fn new(api: Api) -> Self {
        Gateway {
            grpc: Grpc::new(api.clone()),
            routes: Routes::new(),
            remote: Arc::from("gateway"),
            document_bytes_max: JSON_BYTES_PER_BYTE * (api.request_bytes_max() + GRPC_OVERHEAD_BYTES),
            api,
        }
    }

    /// Handles a request for `path` below [`ROOT`].
    pub async fn handle(&self, path: &str, request: Request) -> Response {
        if self.relies_on_certificate(&request) {
            return (StatusCode::BAD_REQUEST, NAME_IGNORED).into_response();
        }
        let Some(route) = self.routes.find(path) else {
            return error::response(&Status::not_found("Not Found"));
        };
        if request.method() != Method::POST {
            return error::response(&Status::unimplemented("Method Not Allowed"));
        }
        match metadata::timeout(request.headers()) {
            Ok(None) => self.call(route, request).await,
            Ok(Some(timeout)) => {
                let answer = tokio::time::timeout(timeout, self.call(route, request)).await;
                answer.unwrap_or_else(|_| error::response(&Status::deadline_exceeded("context deadline exceeded")))
            }
            Err(status) => error::response(&status),
        }
    }

    /// Returns true if the client seems to rely on its certificate for authentication. It gets an error, because the
    /// certificate is ignored here.
    fn relies_on_certificate(&self, request: &Request) -> bool {
        let certificate = request.extensions().get::<ClientCertificate>();
        let named = certificate.is_some_and(|certificate| !certificate.common_name.is_empty());
        named && self.api.auth_is_enabled()
    }

    async fn call(&self, route: &Route, request: Request) -> Response {
        if route.server_streams {
            return self.stream(route, request).await;
        }
        match self.unary(route, request).await {
            Ok(text) => success(Body::from(text)),
            Err(status) => error::response(&status),
        }
    }

    async fn unary(&self, route: &Route, request: Request) -> Result<String, Status> {
        let (head, body) = request.into_parts();
        let converter = self.converter(&head);
        let outgoing = self.single_message(route, &converter, body).await?;
        let mut answers = self.send(route, &head, outgoing).await;
        let answer = answers
            .next()
            .await
            .unwrap_or_else(|| Err(Status::internal("no answer")))?;
        converter.text(&route.response, answer).await
    }

    fn converter(&self, head: &Parts) -> Converter {
        Converter {
            api: self.api.clone(),
            sender: Sender::of(&head.extensions),
        }
    }

    /// Returns a request body with a single message.
    async fn single_message(&self, route: &Route, converter: &Converter, body: Body) -> Result<CallBody, Status> {
        let text = documents::whole(body, self.document_bytes_max).await?;
        let message = converter.frame(&route.request, text.freeze()).await?;
        Ok(CallBody::new(Full::new(message)))
    }

    async fn send(&self, route: &Route, head: &Parts, body: CallBody) -> ResponseMessages {
        let mut request = Request::new(body);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = route.method.parse().expect("the path of a method is a valid URI");
        *request.headers_mut() = metadata::from_headers(&head.headers);
        if let Some(client) = head.extensions.get::<ClientId>() {
            request.extensions_mut().insert(client.clone());
        }
        match self.grpc.call_translated(request, &self.remote).await {
            Ok(response) => ResponseMessages::of(response),
            Err(never) => match never {},
        }
    }
}

fn success(body: Body) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        // grpc-gateway returns the call's metadata as headers, and some clients check this one.
        (
            header::HeaderName::from_static("grpc-metadata-content-type"),
            "application/grpc",
        ),
    ];
    (headers, body).into_response()
}
