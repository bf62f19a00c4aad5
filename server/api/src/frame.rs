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
}
