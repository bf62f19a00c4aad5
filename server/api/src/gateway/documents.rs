//! Parses the JSON documents of a request body into messages.

use std::sync::Arc;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use http_body::Frame;
use http_body_util::BodyExt;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use tokio::sync::oneshot;
use tonic::Status;

use super::convert::Converter;
use super::json;
use super::scan::DocumentEnd;
use crate::overload::{Reservation, UNCOUNTED_BYTES_MAX};

/// Up to this many bytes of an oversized body are read and discarded, so that the client can read the error response.
const DISCARDED_BYTES_MAX: usize = 64 << 20;

fn too_large(bytes_max: usize) -> Status {
    Status::resource_exhausted(format!(
        "grpc: received message larger than max ({bytes_max} bytes of JSON)"
    ))
}

fn unreadable(error: axum::Error) -> Status {
    Status::invalid_argument(error.to_string())
}

/// Returns the whole body unless it is larger than `bytes_max`. Waits for memory once it turns out to be large.
pub(super) async fn whole(
    mut body: Body,
    bytes_max: usize,
    client: &Converter,
) -> Result<(BytesMut, Reservation), Status> {
    let announced = http_body::Body::size_hint(&body).exact();
    let length = announced.map_or(bytes_max, |length| length.min(bytes_max as u64) as usize);
    let (mut reservation, mut transfer) = (Reservation::default(), None);
    let mut text = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(unreadable)?.into_data() else {
            continue;
        };
        if text.len() + data.len() > bytes_max {
            drop((text, reservation, transfer));
            discard(body).await;
            return Err(too_large(bytes_max));
        }
        if reservation.is_empty() && text.len() + data.len() > UNCOUNTED_BYTES_MAX {
            reservation = Reservation::for_request(&client.budget, &client.sender, length, length).await?;
            transfer = reservation.transfer();
        }
        transfer.iter().for_each(|transfer| transfer.advance(data.len()));
        text.extend_from_slice(&data);
    }
    Ok((text, reservation))
}

async fn discard(mut body: Body) {
    let mut bytes = 0;
    while let Some(Ok(frame)) = body.frame().await
        && bytes < DISCARDED_BYTES_MAX
    {
        bytes += frame.data_ref().map_or(0, Bytes::len);
    }
}

/// Parses the first document of a body. An empty body means an empty message.
pub(super) fn parse_single(descriptor: &MessageDescriptor, text: &[u8]) -> Result<DynamicMessage, Status> {
    if text.iter().all(u8::is_ascii_whitespace) {
        return Ok(DynamicMessage::new(descriptor.clone()));
    }
    json::read(descriptor, text).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// A stream of documents, parsed as they arrive.
pub(super) struct Documents {
    pub body: Body,
    pub converter: Arc<Converter>,
    pub descriptor: MessageDescriptor,
    pub document_bytes_max: usize,
    /// Sends the error that ended the stream to the response side.
    pub refuse: Option<oneshot::Sender<Status>>,
    pub buffer: BytesMut,
    pub end: DocumentEnd,
    pub reservation: Reservation,
}

impl Documents {
    /// Returns the next message in a gRPC frame.
    pub async fn next(mut self) -> Option<(Result<Frame<Bytes>, Status>, Self)> {
        self.refuse.as_ref()?;
        let next = self.message().await.transpose()?;
        let next = next.map(Frame::data);
        if let Err(status) = &next
            && let Some(refuse) = self.refuse.take()
        {
            // If the receiver is gone, there is no response to send the error with.
            let _ = refuse.send(status.clone());
        }
        Some((next, self))
    }

    async fn message(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            self.reservation.hold_for_stream_message(self.buffer.len())?;
            if let Some(end) = self.end.find(&self.buffer) {
                let document = self.buffer.split_to(end);
                self.end = DocumentEnd::default();
                return self
                    .converter
                    .frame(&self.descriptor, document.freeze())
                    .await
                    .map(Some);
            }
            if self.buffer.len() > self.document_bytes_max {
                return Err(too_large(self.document_bytes_max));
            }
            match self.body.frame().await {
                Some(frame) => self.take(&frame.map_err(unreadable)?),
                None if !self.buffer.trim_ascii().is_empty() => return Err(Status::invalid_argument("unexpected EOF")),
                None => return Ok(None),
            }
        }
    }

    /// Appends received data. Whitespace between documents is dropped.
    fn take(&mut self, frame: &Frame<Bytes>) {
        let Some(data) = frame.data_ref() else { return };
        if self.buffer.is_empty() {
            self.buffer.extend_from_slice(data.trim_ascii_start());
        } else {
            self.buffer.extend_from_slice(data);
        }
    }
}
