//! Splitting a stream into JSON documents, and counting their parts before they are parsed, compared with serde_json.

#[path = "../../api/src/gateway/scan.rs"]
mod parser;

use serde_json::{Deserializer, Value, json};

use crate::Target;
use crate::allocations::unmeasured;
use parser::DocumentEnd;

pub const TARGET: Target = Target {
    seeds,
    parse,
    expansion_max: 0,
};

fn parse(input: &[u8]) -> bool {
    let end = DocumentEnd::default().find(input);
    let [objects, commas] = parser::objects_and_commas(&input[..end.unwrap_or(0)]);
    if !input.trim_ascii_start().starts_with(b"{") {
        return false;
    }
    let mut search = DocumentEnd::default();
    let mut received = (0..input.len()).step_by(1 + input.len() / 50).chain([input.len()]);
    assert_eq!(received.find_map(|bytes| search.find(&input[..bytes])), end);
    unmeasured(|| {
        let mut documents = Deserializer::from_slice(input).into_iter::<Value>();
        let Some(Ok(document)) = documents.next() else {
            return false;
        };
        assert_eq!(end, Some(documents.byte_offset()));
        let (parsed_objects, leaves) = count(&document);
        assert!(parsed_objects <= objects && leaves <= commas + 1);
        true
    })
}

/// Returns the number of objects, and of values that contain no others.
fn count(value: &Value) -> (usize, usize) {
    let fields = value.as_object().into_iter().flat_map(|fields| fields.values());
    let inner = fields.chain(value.as_array().into_iter().flatten()).map(count);
    let (objects, leaves) = inner.fold((0, 0), |sum, counts| (sum.0 + counts.0, sum.1 + counts.1));
    (objects + usize::from(value.is_object()), leaves.max(1))
}

fn seeds() -> Vec<Vec<u8>> {
    let txn = json!({"compare": [{"key": "YQ==", "version": 1}], "success": [{"request_txn": {"failure": [{}, {}]}}]});
    let watch = json!({"create_request": {"key": "\\\"}]{,", "filters": ["NOPUT", 1, null]}});
    vec![txn.to_string().into(), format!(" {watch:#}\n{watch}").into()]
}
