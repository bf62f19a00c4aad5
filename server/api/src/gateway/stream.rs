//! Methods with a streaming response: one line of JSON per message. Client-streaming methods are half-duplex.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use http_body::Frame;
use http_body_util::StreamBody;
use prost_reflect::MessageDescriptor;
use taffrail_member::watch::{Unsent, WatchAccount};
use tokio::sync::oneshot;
use tonic::Status;

use super::convert::Converter;
use super::documents::Documents;
use super::responses::ResponseMessages;
use super::routes::Route;
use super::scan::DocumentEnd;
use super::{CallBody, Gateway, error, success};
use crate::overload::Reservation;
use crate::unsent::{OBSERVE, WATCH, charged_body};

impl Gateway {
    /// Sends the response head with the first message, because the status of the call is unknown before.
    pub(super) async fn stream(&self, route: &Route, request: Request) -> Response {
        let (head, body) = request.into_parts();
        let (refuse, refused) = oneshot::channel();
        let converter = Arc::new(self.converter(&head));
        let outgoing = if route.client_streams {
            self.message_stream(route, &converter, body, refuse)
        } else {
            match self.single_message(route, &converter, body).await {
                Ok((outgoing, _)) => outgoing,
                Err(status) => return error::response(&status),
            }
        };
        let mut lines = JsonLines {
            answers: ResponseMessages::of(self.send(route, &head, outgoing).await),
            watches: matches!(&*route.method, WATCH | OBSERVE).then(|| converter.budget.watches().clone()),
            unconverted: None,
            converter,
            descriptor: route.response.clone(),
            refused: Some(refused),
        };
        match lines.next().await {
            None => success(Body::empty()),
            Some(Err(status)) => error::stream_response(&status),
            Some(Ok(first)) => success(lines.body(first)),
        }
    }

    fn message_stream(
        &self,
        route: &Route,
        converter: &Arc<Converter>,
        body: Body,
        refuse: oneshot::Sender<Status>,
    ) -> CallBody {
        let documents = Documents {
            body,
            converter: Arc::clone(converter),
            descriptor: route.request.clone(),
            document_bytes_max: self.document_bytes_max,
            refuse: Some(refuse),
            buffer: BytesMut::new(),
            end: DocumentEnd::default(),
            reservation: Reservation::new(converter.budget.clone()),
        };
        CallBody::new(StreamBody::new(futures::stream::unfold(documents, Documents::next)))
    }
}

struct JsonLines {
    answers: ResponseMessages,
    /// Set for streams of events.
    watches: Option<Arc<WatchAccount>>,
    unconverted: Option<Unsent>,
    converter: Arc<Converter>,
    descriptor: MessageDescriptor,
    /// Receives the error if the request stream fails. None once it has ended.
    refused: Option<oneshot::Receiver<Status>>,
}

impl JsonLines {
    async fn next(&mut self) -> Option<Result<String, Status>> {
        let answer = tokio::select! {
            biased;
            status = refusal(&mut self.refused) => Err(status),
            answer = self.answers.next() => answer?,
        };
        let line = match answer {
            Ok(message) => {
                self.charge_unconverted(message.len());
                self.converter.text(&self.descriptor, message).await
            }
            Err(status) => Err(status),
        };
        self.charge_unconverted(0);
        Some(line.map(|text| format!("{{\"result\":{text}}}\n")))
    }

    fn charge_unconverted(&mut self, message_bytes: usize) {
        let bytes = message_bytes + self.answers.buffered_bytes();
        self.unconverted = self.watches.as_ref().map(|account| account.charge(bytes));
    }

    /// Returns the response body, beginning with `first`. An error becomes the last line.
    fn body(self, first: String) -> Body {
        let watches = self.watches.clone();
        let rest = futures::stream::unfold(Some(self), |lines| async {
            let mut lines = lines?;
            match lines.next().await? {
                Ok(line) => Some((line, Some(lines))),
                Err(status) => Some((error::line(&status), None)),
            }
        });
        let lines = futures::stream::once(std::future::ready(first)).chain(rest);
        let frames = lines.map(|line| Ok(Frame::data(Bytes::from(line))));
        match watches {
            Some(account) => Body::new(charged_body(frames, account)),
            None => Body::new(StreamBody::new(frames)),
        }
    }
}

/// Resolves only if the request stream fails.
async fn refusal(refused: &mut Option<oneshot::Receiver<Status>>) -> Status {
    if let Some(receiver) = refused {
        if let Ok(status) = receiver.await {
            *refused = None;
            return status;
        }
        *refused = None;
    }
    std::future::pending().await
}
