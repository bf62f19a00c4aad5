//! gRPC message frames: a flag, the length, the bytes.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http_body::Body;
use http_body_util::BodyExt;
use prost::Message;

pub const HEAD_BYTES: usize = 5;

/// Appends a message.
pub fn put(frames: &mut BytesMut, message: &impl Message) {
    let length = message.encoded_len();
    frames.reserve(HEAD_BYTES + length);
    frames.put_u8(0);
    frames.put_u32(length as u32);
    message.encode(frames).expect("the buffer grows as needed");
}

/// Removes and returns the first message if it is complete.
pub fn take(frames: &mut BytesMut) -> Option<Bytes> {
    let (length, rest) = head(frames)?;
    if rest.len() < length {
        return None;
    }
    frames.advance(HEAD_BYTES);
    Some(frames.split_to(length).freeze())
}

/// Reads the body of a unary call, and returns its first message with the header. Of a message that is larger than
/// `bytes_max`, only the beginning is read.
pub async fn first<B: Body<Data = Bytes> + Unpin>(mut body: B, bytes_max: usize) -> Result<Bytes, B::Error> {
    let mut received = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame?.into_data() else { continue };
        if received.is_empty() {
            // Copies only if the data is shared.
            received = data.into();
        } else {
            received.extend_from_slice(&data);
        }
        match head(&received) {
            Some((length, _)) if length > bytes_max => break,
            Some((length, _)) => received.truncate(HEAD_BYTES + length),
            None => {}
        }
    }
    Ok(received.freeze())
}

/// Counts the messages in the data. tonic sends only complete frames.
pub fn count(mut data: &[u8]) -> u64 {
    let mut messages = 0;
    while let Some((length, rest)) = head(data) {
        messages += 1;
        data = rest.get(length..).unwrap_or_default();
    }
    messages
}

/// Returns the length of the first message and the bytes after its header.
pub fn head(data: &[u8]) -> Option<(usize, &[u8])> {
    let [_, a, b, c, d, rest @ ..] = data else {
        return None;
    };
    Some((u32::from_be_bytes([*a, *b, *c, *d]) as usize, rest))
}

/// Follows the headers in a stream of messages that arrives in arbitrary pieces.
#[derive(Default)]
pub struct Lengths {
    header: [u8; HEAD_BYTES],
    header_bytes: usize,
    /// Until the next header.
    remaining_bytes: usize,
}

impl Lengths {
    /// Returns the length of the largest message whose header ends in this piece.
    pub fn largest_in(&mut self, mut data: &[u8]) -> usize {
        let mut largest = 0;
        while let Some([byte, rest @ ..]) = data.get(self.remaining_bytes..) {
            self.header[self.header_bytes] = *byte;
            self.remaining_bytes = head(&self.header[..=self.header_bytes]).map_or(0, |(length, _)| length);
            self.header_bytes = (self.header_bytes + 1) % HEAD_BYTES;
            largest = largest.max(self.remaining_bytes);
            data = rest;
        }
        self.remaining_bytes -= data.len();
        largest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_message_is_read_in_any_pieces_unless_it_is_too_large() {
        let read = async |data: &[u8], piece| {
            let pieces = data.chunks(piece).map(Bytes::copy_from_slice);
            let frames = pieces.map(|data| Ok::<_, ()>(http_body::Frame::data(data)));
            let body = http_body_util::StreamBody::new(futures::stream::iter(frames));
            first(body, 2).await.unwrap()
        };
        for piece in 1..=13 {
            let two = [0, 0, 0, 0, 2, 7, 8, 0, 0, 0, 0, 1, 9];
            assert_eq!(read(&two, piece).await, two[..7]);
            assert_eq!(read(&two[..6], piece).await, two[..6]);
        }
        assert_eq!(read(&[0, 0, 0, 0, 3, 7, 8, 9], 1).await, [0, 0, 0, 0, 3][..]);
    }

    #[test]
    fn messages_in_a_frame_are_counted() {
        assert_eq!(count(&[]), 0);
        assert_eq!(count(&[0, 0, 0, 0, 1, 9, 0, 0, 0, 0, 0]), 2);
        assert_eq!(count(&[0, 0, 0, 0, 9, 1]), 1);
    }

    #[test]
    fn lengths_are_found_in_any_pieces() {
        let data = [0, 0, 0, 0, 2, 7, 8, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 9, 9, 9, 9, 9];
        for piece in 1..=data.len() {
            let mut lengths = Lengths::default();
            assert_eq!(
                data.chunks(piece).map(|piece| lengths.largest_in(piece)).max(),
                Some(256)
            );
        }
    }
}
