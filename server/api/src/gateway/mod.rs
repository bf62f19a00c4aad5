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
mod range;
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
use futures::TryStreamExt;
use http_body::Frame;
use http_body_util::Full;
use tonic::Status;

use crate::grpc::may_wait_forever;
use crate::outgoing::{Outgoing, reserved_body};
use crate::overload::{Reservation, Sender};
use crate::status::TIMED_OUT;
use crate::{Api, ClientCertificate, ClientId, GRPC_OVERHEAD_BYTES, Grpc};
use convert::Converter;
use responses::ResponseMessages;
use routes::{Route, Routes};

/// Root path of the gateway.
pub(crate) const ROOT: &str = "/v3/";

/// JSON is larger than the binary format: base64 alone takes four characters for three bytes.
const JSON_BYTES_PER_BYTE: usize = 2;

/// While a response is converted, it exists encoded, decoded, and as text in a buffer that grows.
const COPIES_IN_CONVERSION: usize = 4;
/// The copies of smaller responses are bounded by the slots for conversions.
const LARGE_RESPONSE_BYTES: usize = 2 << 20;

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
            Ok(response) => response,
            Err(status) => error::response(&status),
        }
    }

    async fn unary(&self, route: &Route, request: Request) -> Result<Response, Status> {
        let (head, body) = request.into_parts();
        let converter = self.converter(&head);
        let (message, reservation) = self.single_message(route, &converter, body).await?;
        let reservation = (!may_wait_forever(&route.method)).then_some(reservation);
        let mut response = self.send(route, &head, message).await;
        drop(reservation);
        let mut outgoing = Outgoing::detach(response.extensions_mut());
        let answer = ResponseMessages::of(response).next().await;
        let answer = answer.unwrap_or_else(|| Err(Status::internal("no answer")))?;
        if let Some(Outgoing {
            reservation,
            range: None,
        }) = &mut outgoing
            && answer.len() > LARGE_RESPONSE_BYTES
        {
            let resized = reservation
                .resize_existing(&converter.sender, answer.len(), COPIES_IN_CONVERSION * answer.len())
                .await;
            // A refusal would tell the client that its request was not executed.
            resized.map_err(|_| TIMED_OUT)?;
        }
        let text = converter.text(&route.response, answer).await?;
        Ok(match outgoing {
            None => success(Body::from(text)),
            Some(Outgoing {
                reservation,
                range: None,
            }) => {
                let length = [(header::CONTENT_LENGTH, text.len().to_string())];
                let frames = futures::stream::iter([Ok(Frame::data(text.into()))]);
                (length, success(Body::new(reserved_body(frames, reservation)))).into_response()
            }
            Some(Outgoing {
                reservation,
                range: Some(range),
            }) => {
                let frames = range::document(&text, range.rows).map_ok(Frame::data);
                success(Body::new(reserved_body(frames, reservation)))
            }
        })
    }

    fn converter(&self, head: &Parts) -> Converter {
        Converter {
            api: self.api.clone(),
            sender: Sender::of(&head.extensions),
            budget: self.api.0.overload.budget_of(&head.extensions),
        }
    }

    /// Returns a request body with a single message.
    async fn single_message(
        &self,
        route: &Route,
        converter: &Converter,
        body: Body,
    ) -> Result<(CallBody, Reservation), Status> {
        let (text, mut reservation) = documents::whole(body, self.document_bytes_max, converter).await?;
        let message = converter.frame(&route.request, text.freeze()).await?;
        reservation.fit_request(message.len());
        Ok((CallBody::new(Full::new(message)), reservation))
    }

    async fn send(&self, route: &Route, head: &Parts, body: CallBody) -> Response<CallBody> {
        let mut request = Request::new(body);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = route.method.parse().expect("the path of a method is a valid URI");
        *request.headers_mut() = metadata::from_headers(&head.headers);
        if let Some(client) = head.extensions.get::<ClientId>() {
            request.extensions_mut().insert(client.clone());
        }
        request
            .extensions_mut()
            .insert(self.api.0.overload.budget_of(&head.extensions));
        match self.grpc.call_translated(request, &self.remote).await {
            Ok(response) => response,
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
