//! Sends a response within its reservation, which is held until the transport has written the last byte.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::http::{Extensions, HeaderMap, HeaderValue, Response};
use bytes::{BufMut, Bytes};
use futures::future::ready;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use prost::Message;
use prost::encoding::message::{encode_repeated, encoded_len_repeated};
use taffrail_member::{DeferredRows, RowSizes};
use taffrail_proto::etcdserverpb::RangeResponse;
use taffrail_proto::mvccpb::KeyValue;
use tonic::Status;
use tonic::body::Body;

use crate::overload::{Reservation, Transfer};
use crate::status::{self, RESPONSE_TOO_LARGE};

/// The unit in which a client's progress is observed.
pub(crate) const PIECE_BYTES_MAX: usize = 64 << 10;
/// The number of the field `kvs` in `RangeResponse`.
const KVS_FIELD: u32 = 2;

/// Travels from a service to the transport in the extensions of a response.
#[derive(Default)]
pub(crate) struct Outgoing {
    pub reservation: Reservation,
    /// Replaces the message of the response.
    pub range: Option<StreamedRange>,
}

/// A large response to a range, which is encoded batch by batch.
pub(crate) struct StreamedRange {
    /// Has no rows.
    pub response: RangeResponse,
    pub rows: Rows,
    pub encoded_bytes: usize,
}

pub(crate) enum Rows {
    InMemory(VecDeque<KeyValue>),
    Deferred(Box<DeferredRows>),
}

impl Outgoing {
    pub fn attach<T>(self, mut response: tonic::Response<T>) -> tonic::Response<T> {
        if !self.reservation.is_empty() || self.range.is_some() {
            response.extensions_mut().insert(Arc::new(self));
        }
        response
    }

    pub fn detach(extensions: &mut Extensions) -> Option<Self> {
        extensions
            .remove::<Arc<Self>>()
            .map(|outgoing| Arc::into_inner(outgoing).expect("responses are not cloned"))
    }
}

impl StreamedRange {
    /// Takes the rows out of a response, unless they are deferred.
    pub fn take_from(response: &mut RangeResponse, deferred: Option<Box<DeferredRows>>) -> Self {
        let kvs = std::mem::take(&mut response.kvs);
        let (encoded_bytes, rows) = match deferred {
            Some(rows) => (rows.sizes().encoded_bytes, Rows::Deferred(rows)),
            None => (encoded_len_repeated(KVS_FIELD, &kvs), Rows::InMemory(kvs.into())),
        };
        Self {
            response: response.clone(),
            rows,
            encoded_bytes,
        }
    }
}

impl Rows {
    /// Reads and converts the next batch on a blocking thread whenever the stream is polled. No batch is empty.
    pub fn batches<T: Send + 'static>(
        self,
        convert: fn(Vec<KeyValue>) -> T,
    ) -> impl Stream<Item = Result<T, Status>> + Send {
        stream::try_unfold(self, move |mut rows| async move {
            if rows.is_finished() {
                return Ok(None);
            }
            let read = tokio::task::spawn_blocking(move || Ok(Some((convert(rows.next_batch()?), rows))));
            read.await.map_err(|lost| Status::internal(lost.to_string()))?
        })
    }

    fn is_finished(&self) -> bool {
        match self {
            Rows::InMemory(rows) => rows.is_empty(),
            Rows::Deferred(rows) => rows.is_finished(),
        }
    }

    fn next_batch(&mut self) -> Result<Vec<KeyValue>, Status> {
        match self {
            Rows::InMemory(rows) => {
                let mut sizes = RowSizes::default();
                while let Some(kv) = rows
                    .get(sizes.rows)
                    .filter(|_| sizes.encoded_bytes < RowSizes::BATCH_BYTES)
                {
                    sizes.add(kv);
                }
                Ok(rows.drain(..sizes.rows).collect())
            }
            Rows::Deferred(rows) => rows
                .next_batch(RowSizes::BATCH_BYTES)
                .map_err(|error| status::read(error.into())),
        }
    }
}

/// Completes a gRPC response that may carry an [`Outgoing`].
pub(crate) fn into_grpc(mut response: Response<Body>) -> Response<Body> {
    let Some(Outgoing { reservation, range }) = Outgoing::detach(response.extensions_mut()) else {
        return response;
    };
    let Some(StreamedRange {
        response: message,
        rows,
        encoded_bytes,
    }) = range
    else {
        return response.map(|body| reserved_body(BodyStream::new(body), reservation));
    };
    // Neither protobuf nor etcd allows more.
    let Ok(length) = i32::try_from(message.encoded_len() + encoded_bytes) else {
        return Status::from(RESPONSE_TOO_LARGE).into_http();
    };
    let mut before = vec![0];
    before.put_i32(length);
    before.extend(
        RangeResponse {
            header: message.header,
            ..RangeResponse::default()
        }
        .encode_to_vec(),
    );
    let after = RangeResponse {
        header: None,
        ..message
    }
    .encode_to_vec();
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    // An error resets the stream, so a client cannot mistake a part of the message for all of it.
    let frames = stream::once(ready(Ok(Frame::data(before.into()))))
        .chain(rows.batches(encode).map_ok(Frame::data))
        .chain(stream::iter([
            Ok(Frame::data(after.into())),
            Ok(Frame::trailers(trailers)),
        ]));
    response.map(|_| reserved_body(frames, reservation))
}

fn encode(batch: Vec<KeyValue>) -> Bytes {
    let mut encoded = Vec::with_capacity(encoded_len_repeated(KVS_FIELD, &batch));
    encode_repeated(KVS_FIELD, &batch, &mut encoded);
    encoded.into()
}

/// Returns a body that holds the reservation until the transport has dropped all of its data.
pub(crate) fn reserved_body(
    frames: impl Stream<Item = Result<Frame<Bytes>, Status>> + Send + 'static,
    reservation: Reservation,
) -> Body {
    let reservation = Arc::new(reservation);
    let piece = move |data: Bytes| {
        let piece = Piece {
            data,
            transfer: reservation.transfer(),
            _reservation: reservation.clone(),
        };
        Ok(Frame::data(Bytes::from_owner(piece)))
    };
    Body::new(StreamBody::new(frames.flat_map(move |frame| {
        stream::iter(match frame.as_ref().ok().and_then(Frame::data_ref) {
            Some(data) => data
                .chunks(PIECE_BYTES_MAX)
                .map(|chunk| piece(data.slice_ref(chunk)))
                .collect(),
            None => vec![frame],
        })
    })))
}

struct Piece {
    data: Bytes,
    transfer: Option<Transfer>,
    _reservation: Arc<Reservation>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        if let Some(transfer) = &self.transfer {
            transfer.advance(self.data.len());
        }
    }
}
