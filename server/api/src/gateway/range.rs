//! Writes a large response to a range as JSON, batch by batch.

use std::fmt::Write;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures::future::ready;
use futures::{Stream, StreamExt, stream};
use taffrail_proto::mvccpb::KeyValue;
use tonic::Status;

use crate::outgoing::Rows;

/// `without_rows` is the document of the same response without `kvs`. It begins with the header, which has no nested
/// objects.
pub(super) fn document(without_rows: &str, rows: Rows) -> impl Stream<Item = Result<Bytes, Status>> + Send + use<> {
    let (header, rest) = without_rows.split_once('}').unwrap_or_default();
    let text = |text: String| stream::once(ready(Ok(Bytes::from(text))));
    let batches = rows.batches(write_batch).enumerate();
    let batches = batches.map(|(number, batch)| Ok(batch?.slice(usize::from(number == 0)..)));
    text(format!(r#"{header}}},"kvs":["#))
        .chain(batches)
        .chain(text(format!("]{rest}")))
}

/// Writes a comma before each row. Zero values are omitted, and a key is never empty.
fn write_batch(batch: Vec<KeyValue>) -> Bytes {
    const OTHER_FIELDS_BYTES: usize = 100;
    let capacity = batch
        .iter()
        .map(|kv| (kv.key.len() + kv.value.len()) / 3 * 4 + OTHER_FIELDS_BYTES)
        .sum();
    let mut text = String::with_capacity(capacity);
    for kv in batch {
        write_bytes(&mut text, r#",{"key":""#, &kv.key);
        write_number(&mut text, "create_revision", kv.create_revision);
        write_number(&mut text, "mod_revision", kv.mod_revision);
        write_number(&mut text, "version", kv.version);
        write_bytes(&mut text, r#","value":""#, &kv.value);
        write_number(&mut text, "lease", kv.lease);
        text.push('}');
    }
    text.into()
}

fn write_bytes(text: &mut String, opening: &str, bytes: &[u8]) {
    if !bytes.is_empty() {
        text.push_str(opening);
        BASE64_STANDARD.encode_string(bytes, text);
        text.push('"');
    }
}

fn write_number(text: &mut String, name: &str, number: i64) {
    if number != 0 {
        write!(text, r#","{name}":"{number}""#).expect("a String accepts all text");
    }
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;
    use prost::Message;
    use prost_reflect::DynamicMessage;
    use taffrail_proto::etcdserverpb::{RangeResponse, ResponseHeader};

    use super::*;

    #[tokio::test]
    async fn the_text_equals_that_of_a_response_in_one_piece() {
        let whole = |response: &RangeResponse| {
            let descriptor = crate::methods::CONTRACT
                .get_message_by_name("etcdserverpb.RangeResponse")
                .unwrap();
            crate::gateway::json::write(&DynamicMessage::decode(descriptor, &response.encode_to_vec()[..]).unwrap())
                .unwrap()
        };
        let row = |number: i64| KeyValue {
            key: vec![0xfb; number as usize + 1].into(),
            create_revision: 2,
            mod_revision: i64::MAX,
            version: 3,
            value: vec![0xff; number as usize * 200_000].into(),
            lease: -number,
        };
        let header = Some(ResponseHeader {
            revision: 7,
            ..ResponseHeader::default()
        });
        let mut response = RangeResponse {
            header,
            kvs: (0..4).map(row).collect(),
            more: true,
            count: 9,
        };
        let expected = whole(&response);
        let rows = Rows::InMemory(std::mem::take(&mut response.kvs).into());
        let pieces: Vec<Bytes> = document(&whole(&response), rows).try_collect().await.unwrap();
        assert!(pieces.len() > 3 && pieces.concat() == expected.as_bytes());
    }
}
