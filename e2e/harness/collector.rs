//! An OTLP collector over gRPC that stores the traces it receives.

use std::sync::{Arc, Mutex, PoisonError};

use taffrail_proto::otlp::trace_service_server::{TraceService, TraceServiceServer};
use taffrail_proto::otlp::{ExportTraceServiceRequest, ExportTraceServiceResponse, KeyValue, Span, any_value};
use tonic::{Request, Response, Status};

use crate::wait;

#[derive(Clone, Default)]
struct Exports(Arc<Mutex<Vec<ExportTraceServiceRequest>>>);

pub struct Collector {
    exports: Exports,
    address: String,
}

#[tonic::async_trait]
impl TraceService for Exports {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let mut exports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        exports.push(request.into_inner());
        Ok(Response::new(ExportTraceServiceResponse {}))
    }
}

impl Collector {
    /// Listens until the test ends.
    pub async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await;
        let listener = listener.expect("a port is free");
        let address = listener.local_addr().expect("a listener has an address").to_string();
        let exports = Exports::default();
        let server = tonic::transport::Server::builder().add_service(TraceServiceServer::new(exports.clone()));
        let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
        tokio::spawn(server.serve_with_incoming(incoming));
        Collector { exports, address }
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    fn resource_spans(&self) -> impl Iterator<Item = taffrail_proto::otlp::ResourceSpans> {
        let exports = self.exports.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        exports.into_iter().flat_map(|export| export.resource_spans)
    }

    pub fn spans(&self) -> Vec<Span> {
        let scopes = self.resource_spans().flat_map(|spans| spans.scope_spans);
        scopes.flat_map(|scope| scope.spans).collect()
    }

    /// Waits for a span of this name.
    pub async fn span(&self, name: &str) -> Span {
        wait::until(name, async || self.spans().into_iter().find(|span| span.name == name)).await
    }

    /// Returns the attributes of the sending process.
    pub fn resource(&self) -> Vec<KeyValue> {
        let resources = self.resource_spans().filter_map(|spans| spans.resource);
        resources.flat_map(|resource| resource.attributes).collect()
    }
}

/// Returns the value of an attribute as text.
pub fn attribute(attributes: &[KeyValue], key: &str) -> Option<String> {
    let found = attributes.iter().find(|attribute| attribute.key == key)?;
    match found.value.as_ref()?.value.as_ref()? {
        any_value::Value::StringValue(text) => Some(text.clone()),
        any_value::Value::BoolValue(flag) => Some(flag.to_string()),
        any_value::Value::IntValue(number) => Some(number.to_string()),
    }
}
