//! Charges events to their connection from when they are encoded until the transport has written them.

use std::sync::Arc;
use std::task::{Context, Poll};

use axum::http::HeaderMap;
use bytes::{Bytes, BytesMut};
use futures::future::Either;
use futures::{Stream, StreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use prost::Message;
use taffrail_member::watch::{Unsent, WatchAccount};
use taffrail_proto::codec::run_encoding;
use taffrail_proto::etcdserverpb::WatchResponse;
use tonic::Status;
use tonic::body::Body;

use crate::frame;
use crate::outgoing::PIECE_BYTES_MAX;

pub(crate) const WATCH: &str = "/etcdserverpb.Watch/Watch";
pub(crate) const OBSERVE: &str = "/v3electionpb.Election/Observe";

/// Messages that are ready at the same time are sent together up to this size.
const BATCH_BYTES: usize = 32 << 10;
/// What the transport needs to queue a frame.
const FRAME_BYTES: usize = 256;

/// Encodes the responses of a watch stream. tonic would keep the buffer of the largest one until the stream ends.
pub(crate) fn watch_body(
    mut responses: impl Stream<Item = Result<WatchResponse, Status>> + Send + Unpin + 'static,
    account: Arc<WatchAccount>,
) -> Body {
    let (mut status, mut has_ended) = (None, false);
    Body::new(StreamBody::new(stream::poll_fn(move |cx: &mut Context<'_>| {
        if has_ended {
            return Poll::Ready(None);
        }
        let (mut batch, mut is_fragment, mut encoding) = (BytesMut::new(), false, Vec::new());
        // The remaining fragments of a response have left the queue, so they must be charged with the first.
        while status.is_none()
            && (batch.len() < BATCH_BYTES || is_fragment)
            && let Poll::Ready(next) = responses.poll_next_unpin(cx)
        {
            match next.unwrap_or_else(|| Err(Status::ok(""))) {
                Ok(response) => {
                    is_fragment = response.fragment;
                    let bytes = response.encoded_len();
                    // Other streams run while a large response is encoded, and must see that its memory is taken.
                    encoding.extend((bytes > BATCH_BYTES).then(|| account.reserve(bytes)));
                    run_encoding(bytes, || frame::put(&mut batch, &response));
                }
                Err(end) => status = Some(end),
            }
        }
        if !batch.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(batch.freeze()))));
        }
        let Some(status) = &status else { return Poll::Pending };
        has_ended = true;
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers)),
        ))
    })))
}

/// Returns a body whose data is charged to the account until the transport has dropped it.
pub(crate) fn charged_body(
    frames: impl Stream<Item = Result<Frame<Bytes>, Status>> + Send + 'static,
    account: Arc<WatchAccount>,
) -> Body {
    Body::new(StreamBody::new(frames.flat_map(move |frame| {
        let one = |frame| Either::Left(stream::iter(Some(frame)));
        let data = match frame.map(Frame::into_data) {
            Ok(Ok(data)) => data,
            Ok(Err(trailers)) => return one(Ok(trailers)),
            Err(status) => return one(Err(status)),
        };
        let unsent = account.charge(data.len() + FRAME_BYTES);
        if data.len() <= PIECE_BYTES_MAX {
            return one(Ok(held_frame(data, unsent)));
        }
        let unsent = Arc::new(unsent);
        let piece = |chunk| Ok(held_frame(data.slice_ref(chunk), Progress(unsent.clone())));
        Either::Right(stream::iter(
            data.chunks(PIECE_BYTES_MAX).map(piece).collect::<Vec<_>>(),
        ))
    })))
}

/// Returns a frame that drops `guard` with its data.
fn held_frame(data: Bytes, guard: impl Send + 'static) -> Frame<Bytes> {
    struct Held<G>(Bytes, G);

    impl<G> AsRef<[u8]> for Held<G> {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }

    Frame::data(Bytes::from_owner(Held(data, guard)))
}

/// Records that one piece of a large message was sent.
struct Progress(Arc<Unsent>);

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.advance(PIECE_BYTES_MAX);
    }
}
