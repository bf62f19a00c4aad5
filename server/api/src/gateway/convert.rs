//! Converts between JSON and messages.
//!
//! That takes up to a second for the largest requests. So it runs on a thread of its own unless the text is short, and
//! each client must wait for its turn before.

use bytes::{Bytes, BytesMut};
use prost_reflect::{DynamicMessage, MessageDescriptor};
use tonic::{Code, Status};

use super::{documents, json, scan};
use crate::overload::{ConnectionBudget, Sender};
use crate::status::{TIMED_OUT, TOO_MANY_REQUESTS};
use crate::{Api, frame};

/// Shorter documents take less than a millisecond.
const SHORT_BYTES_MAX: usize = 16 << 10;

/// Converts for one client.
pub(super) struct Converter {
    pub api: Api,
    pub sender: Sender,
    pub budget: ConnectionBudget,
}

impl Converter {
    /// Parses a document and returns the message in a gRPC frame.
    pub async fn frame(&self, descriptor: &MessageDescriptor, document: Bytes) -> Result<Bytes, Status> {
        let count = |document: &Bytes| Ok(scan::objects_and_commas(document));
        let [objects, commas] = self.convert(document.clone(), count).await?;
        let slot = self.api.0.overload.decoding.json(&self.sender, objects, commas).await?;
        let descriptor = descriptor.clone();
        let parse = move |document: &Bytes| {
            let _slot = slot;
            let message = documents::parse_single(&descriptor, document)?;
            let mut frames = BytesMut::new();
            frame::put(&mut frames, &message);
            Ok(frames.freeze())
        };
        self.convert(document, parse).await
    }

    /// Returns a response message as JSON.
    pub async fn text(&self, descriptor: &MessageDescriptor, message: Bytes) -> Result<String, Status> {
        let descriptor = descriptor.clone();
        let write = move |message: &Bytes| {
            let message = DynamicMessage::decode(descriptor, message.clone());
            let message = message.map_err(|error| Status::new(Code::Internal, error.to_string()))?;
            json::write(&message).map_err(|error| Status::internal(error.to_string()))
        };
        self.convert(message, write).await.map_err(|status| {
            // This refusal would tell the client that its request was not executed.
            let is_refused = status.code() == TOO_MANY_REQUESTS.code;
            if is_refused { TIMED_OUT.into() } else { status }
        })
    }

    async fn convert<T: Send + 'static>(
        &self,
        from: Bytes,
        convert: impl FnOnce(&Bytes) -> Result<T, Status> + Send + 'static,
    ) -> Result<T, Status> {
        if from.len() <= SHORT_BYTES_MAX {
            return convert(&from);
        }
        let slot = self.api.0.overload.long_read(&self.sender).await?;
        let converted = tokio::task::spawn_blocking(move || {
            let _slot = slot;
            convert(&from)
        });
        converted.await.map_err(|lost| Status::internal(lost.to_string()))?
    }
}
