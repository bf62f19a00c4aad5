//! KV.RangeStream, available since etcd 3.7: one range in chunks, all of one revision.
//!
//! A chunk is an ordinary range request, made when the client has read the previous chunk. So nothing is buffered for a
//! slow client, and a compaction of the revision ends the stream.

use futures::Stream;
use prost::Message;
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use tonic::Status;

use super::in_process_client::InProcessClient;
use crate::overload::{Reservation, Transfer};
use crate::status::{NO_CUSTOM_ORDER, NO_REVISION_FILTERS, WireError};

/// The same initial size as in etcd (v3_server.go).
const FIRST_CHUNK_KEYS: i64 = 10;
/// Upper limit, even if keys and values are small.
const CHUNK_KEYS_MAX: i64 = 10_000;

/// The first etcd version with this method.
pub(crate) const SINCE: &str = "3.7";

/// Only results in key order can be streamed.
pub(crate) fn check(request: &pb::RangeRequest) -> Result<(), WireError> {
    let by_key = request.sort_target() == SortTarget::Key && request.sort_order() == SortOrder::Ascend;
    if request.sort_order() != SortOrder::None && !by_key {
        return Err(NO_CUSTOM_ORDER);
    }
    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if bounds.iter().any(|bound| *bound != 0) {
        return Err(NO_REVISION_FILTERS);
    }
    Ok(())
}

/// Streams a validated request in chunks of about `chunk_bytes`.
pub(crate) fn chunks(
    client: InProcessClient,
    request: pb::RangeRequest,
    chunk_bytes: usize,
) -> impl Stream<Item = Result<pb::RangeStreamResponse, Status>> {
    let chunks = RangeChunks {
        client,
        limit: request.limit,
        request,
        chunk_bytes,
        chunk_keys: FIRST_CHUNK_KEYS,
        sent_keys: 0,
        header: None,
        sending: None,
        is_finished: false,
    };
    futures::stream::unfold(Some(chunks), |chunks| async {
        let mut chunks = chunks.filter(|chunks| !chunks.is_finished)?;
        match chunks.next().await {
            Ok(RangeChunk::Last(response)) => Some((
                Ok(wrap(response)),
                Some(RangeChunks {
                    is_finished: true,
                    ..chunks
                }),
            )),
            Ok(RangeChunk::More(response)) => Some((Ok(wrap(response)), Some(chunks))),
            Err(status) => Some((Err(status), None)),
        }
    })
}

fn wrap(response: pb::RangeResponse) -> pb::RangeStreamResponse {
    pb::RangeStreamResponse {
        range_response: Some(response),
    }
}

struct RangeChunks {
    client: InProcessClient,
    /// The range that has not been read yet.
    request: pb::RangeRequest,
    /// Maximum number of keys for the client; 0 means no limit.
    limit: i64,
    chunk_bytes: usize,
    chunk_keys: i64,
    sent_keys: i64,
    /// The header of the first chunk, which has the revision at which the stream started.
    header: Option<pb::ResponseHeader>,
    /// Held until the transport asks for the next chunk.
    sending: Option<(Option<Transfer>, Reservation)>,
    is_finished: bool,
}

enum RangeChunk {
    More(pb::RangeResponse),
    Last(pb::RangeResponse),
}

impl RangeChunks {
    async fn next(&mut self) -> Result<RangeChunk, Status> {
        self.request.limit = self.next_limit();
        if let Some((Some(transfer), reservation)) = self.sending.take() {
            transfer.advance(reservation.used_bytes());
        }
        let (found, reservation) = self.client.first_rows(self.request.clone()).await?;
        self.sending = Some((reservation.transfer(), reservation));
        self.chunk_keys = self.chunk_keys.min(found.kvs.len().max(1) as i64);
        let count = self.sent_keys + found.count;
        self.sent_keys += found.kvs.len() as i64;
        let header = *self.header.get_or_insert(found.header.unwrap_or_default());
        let end = found.kvs.last().filter(|_| found.more && !self.limit_reached());
        let Some(last) = end.map(|kv| kv.key.clone()) else {
            return Ok(RangeChunk::Last(pb::RangeResponse {
                header: Some(header),
                count,
                ..found
            }));
        };
        self.continue_after(&last, header.revision);
        self.adjust_chunk_size(found.encoded_len());
        Ok(RangeChunk::More(pb::RangeResponse {
            kvs: found.kvs,
            ..Default::default()
        }))
    }

    fn next_limit(&self) -> i64 {
        if self.limit > 0 {
            self.chunk_keys.min(self.limit - self.sent_keys)
        } else {
            self.chunk_keys
        }
    }

    fn limit_reached(&self) -> bool {
        self.limit > 0 && self.sent_keys >= self.limit
    }

    /// Continues after key `last`. The revision is fixed and was confirmed by the first chunk, so further chunks need
    /// no read barrier.
    fn continue_after(&mut self, last: &[u8], newest: i64) {
        self.request.key = [last, b"\0"].concat().into();
        self.request.serializable = true;
        if self.request.revision <= 0 {
            self.request.revision = newest;
        }
    }

    fn adjust_chunk_size(&mut self, bytes: usize) {
        if bytes < self.chunk_bytes / 2 {
            self.chunk_keys = (self.chunk_keys * 2).min(CHUNK_KEYS_MAX);
        } else if bytes > self.chunk_bytes * 2 {
            self.chunk_keys = (self.chunk_keys / 2).max(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_order_of_keys_can_be_streamed() {
        let sorted = |order: SortOrder, target: SortTarget| {
            check(&pb::RangeRequest {
                sort_order: order.into(),
                sort_target: target.into(),
                ..Default::default()
            })
        };
        assert!(sorted(SortOrder::None, SortTarget::Mod).is_ok());
        assert!(sorted(SortOrder::Ascend, SortTarget::Key).is_ok());
        assert_eq!(sorted(SortOrder::Descend, SortTarget::Key), Err(NO_CUSTOM_ORDER));
        assert_eq!(sorted(SortOrder::Ascend, SortTarget::Mod), Err(NO_CUSTOM_ORDER));
        let filtered = pb::RangeRequest {
            min_mod_revision: 1,
            ..Default::default()
        };
        assert_eq!(check(&filtered), Err(NO_REVISION_FILTERS));
    }
}
