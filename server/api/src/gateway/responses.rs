//! Splits a gRPC response into its messages.

use axum::http::{HeaderMap, Response};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use tonic::body::Body;
use tonic::{Code, Status};

use crate::frame;

pub(super) struct ResponseMessages {
    body: Body,
    /// Bytes received but not yet returned: at most one message and the rest of its frame.
    buffer: BytesMut,
    /// The status of the call, once it is known.
    ended: Option<Status>,
}

impl ResponseMessages {
    pub fn of(response: Response<Body>) -> Self {
        let ended = Status::from_header_map(response.headers());
        ResponseMessages {
            body: response.into_body(),
            buffer: BytesMut::new(),
            ended,
        }
    }

    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the next message, or None once the call has ended successfully.
    pub async fn next(&mut self) -> Option<Result<Bytes, Status>> {
        loop {
            if let Some(message) = frame::take(&mut self.buffer) {
                if self.buffer.is_empty() {
                    // An idle stream must not keep the memory of its largest message.
                    self.buffer = BytesMut::new();
                }
                return Some(Ok(message));
            }
            if let Some(status) = self.ended.take() {
                return (status.code() != Code::Ok).then_some(Err(status));
            }
            match self.body.frame().await? {
                Ok(frame) => match frame.into_data() {
                    Ok(data) => self.buffer.extend_from_slice(&data),
                    Err(frame) => self.ended = frame.trailers_ref().map(ended),
                },
                Err(status) => return Some(Err(status)),
            }
        }
    }
}

fn ended(trailers: &HeaderMap) -> Status {
    Status::from_header_map(trailers).unwrap_or_else(|| Status::unknown("the call ended without a status"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use http_body::Frame;
    use http_body_util::StreamBody;

    #[tokio::test]
    async fn messages_are_complete_for_any_split_into_frames() {
        let cut: [&'static [u8]; 4] = [&[0, 0, 0, 0, 2, 7], &[8, 0, 0, 0], &[0, 0], &[0, 0, 0, 0, 1, 9]];
        let frames = cut.map(|bytes| Ok::<_, Status>(Frame::data(Bytes::from_static(bytes))));
        let body = Body::new(StreamBody::new(futures::stream::iter(frames)));
        let mut answers = ResponseMessages::of(Response::new(body));
        for expected in [&[7, 8][..], &[], &[9]] {
            assert_eq!(answers.next().await.expect("a message").expect("no error"), expected);
        }
        assert!(answers.next().await.is_none());
    }

    #[tokio::test]
    async fn an_error_in_the_headers_is_returned() {
        let mut answers = ResponseMessages::of(Status::not_found("gone").into_http());
        let status = answers.next().await.expect("an answer").expect_err("refused");
        assert_eq!((status.code(), status.message()), (Code::NotFound, "gone"));
    }
}
