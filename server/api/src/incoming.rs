//! Receives the message of a unary call once there is memory for it. Until then, flow control holds the client back.
//! The messages of a stream do not wait: without memory, the stream fails.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use http_body::{Body, Frame};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Incoming;
use tonic::Status;

use crate::frame::{self, HEAD_BYTES};
use crate::overload::{ConnectionBudget, Reservation, Sender, UNCOUNTED_BYTES_MAX};

/// The highest compression ratio of DEFLATE.
const GZIP_RATIO_MAX: usize = 1032;

/// The body of a small unary call. Data after the message is discarded, because nothing is reserved for it.
pub(crate) struct CallBody {
    pub message: Option<Bytes>,
    pub rest: Incoming,
}

impl Body for CallBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        if let Some(message) = self.message.take() {
            return Poll::Ready(Some(Ok(Frame::data(message))));
        }
        loop {
            match ready!(Pin::new(&mut self.rest).poll_frame(cx)) {
                Some(Ok(frame)) if frame.is_data() => {}
                end => return Poll::Ready(end),
            }
        }
    }
}

/// Reserves memory for each message of a stream before it is buffered. tonic refuses those above `bytes_max`.
pub(crate) fn counted_stream(body: tonic::body::Body, bytes_max: usize, budget: ConnectionBudget) -> tonic::body::Body {
    let (mut lengths, mut reservation) = (frame::Lengths::default(), Reservation::new(budget));
    tonic::body::Body::new(StreamBody::new(BodyStream::new(body).map(move |frame| {
        let frame = frame?;
        let length = frame.data_ref().map_or(0, |data| lengths.largest_in(data));
        reservation.hold_for_stream_message(length.min(bytes_max))?;
        Ok::<_, Status>(frame)
    })))
}

/// Returns whether the first data of a body is a whole message that needs no reservation.
pub(crate) fn is_uncounted(data: &[u8]) -> bool {
    data.len() <= UNCOUNTED_BYTES_MAX && frame::head(data).is_some_and(|(length, rest)| length == rest.len())
}

/// Reads the rest of a body, and returns its first message with the header. An incomplete or oversized message is returned
/// as far as it was read, for tonic to refuse.
pub(crate) async fn receive(
    first: Bytes,
    mut body: Incoming,
    bytes_max: usize,
    budget: &ConnectionBudget,
    sender: &Sender,
) -> Result<(Bytes, Reservation), Status> {
    let mut message = BytesMut::from(first);
    while message.len() < HEAD_BYTES
        && let Some(data) = next_data(&mut body).await?
    {
        message.extend_from_slice(&data);
    }
    let Some((length, _)) = frame::head(&message).filter(|(length, _)| *length <= bytes_max) else {
        return Ok((message.freeze(), Reservation::default()));
    };
    let is_compressed = message[0] != 0;
    let expanded = if is_compressed {
        length.saturating_mul(GZIP_RATIO_MAX).min(bytes_max)
    } else {
        length
    };
    let reservation = Reservation::for_request(budget, sender, length, expanded).await?;
    let (transfer, framed_length) = (reservation.transfer(), HEAD_BYTES + length);
    message.truncate(framed_length);
    message.reserve(framed_length - message.len());
    while let Some(mut data) = next_data(&mut body).await? {
        data.truncate(framed_length - message.len());
        transfer.iter().for_each(|transfer| transfer.advance(data.len()));
        message.extend_from_slice(&data);
    }
    Ok((message.freeze(), reservation))
}

async fn next_data(body: &mut Incoming) -> Result<Option<Bytes>, Status> {
    data_of(body.frame().await)
}

/// Returns None at the end of a body.
pub(crate) fn data_of(frame: Option<Result<Frame<Bytes>, hyper::Error>>) -> Result<Option<Bytes>, Status> {
    let frame = frame.transpose().map_err(|error| Status::from_error(error.into()))?;
    Ok(frame.and_then(|frame| frame.into_data().ok()))
}
