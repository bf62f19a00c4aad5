//! A store in a folder of its own that receives requests as from the log.

#![allow(dead_code, reason = "every test file uses its own part")]

pub mod auth;

use std::path::Path;

use bytes::Bytes;
use taffrail_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, InternalRaftRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest,
    RangeRequest, RangeResponse, TxnRequest,
};
use taffrail_store::{Applied, Applier, Entry, Options, Position, Response, Store, View};
use tempfile::TempDir;

pub fn options() -> Options {
    Options {
        cache_bytes: 4 << 20,
        memtable_bytes: 1 << 20,
        recent_records_bytes: 64 << 10,
        // About ten rows.
        unwritten_history_bytes: 1000,
        sort_bytes: 1024,
        ..Options::default()
    }
}

pub struct Fixture {
    pub dir: TempDir,
    pub store: Store,
    pub applier: Applier,
    pub index: u64,
}

impl Fixture {
    pub fn new() -> Self {
        Self::open(tempfile::tempdir().expect("a folder"), 0)
    }

    pub fn with_format(separates_values: bool) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let (store, applier) = Store::open(
            dir.path(),
            &Options {
                separates_values,
                ..options()
            },
        )
        .expect("the store opens");
        Self {
            dir,
            store,
            applier,
            index: 0,
        }
    }

    pub fn open(dir: TempDir, index: u64) -> Self {
        let (store, applier) = Store::open(dir.path(), &options()).expect("the store opens");
        Self {
            dir,
            store,
            applier,
            index,
        }
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    pub fn reopen(self) -> Self {
        let Self {
            dir,
            store,
            applier,
            index,
        } = self;
        drop((store, applier));
        Self::open(dir, index)
    }

    /// Returns the same store as a killed process would have left it.
    pub fn after_crash(&self) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        copy_folder(self.path(), dir.path());
        Self::open(dir, self.index)
    }

    pub fn entry(&mut self, request: &InternalRaftRequest) -> Entry {
        self.index += 1;
        Entry::request(Position::new(1, self.index), request.clone())
    }

    pub fn apply(&mut self, request: impl Into<InternalRaftRequest>) -> Applied {
        self.apply_all(&[request.into()]).remove(0)
    }

    pub fn apply_all(&mut self, requests: &[InternalRaftRequest]) -> Vec<Applied> {
        let entries: Vec<_> = requests.iter().map(|request| self.entry(request)).collect();
        let mut applied = self.applier.apply(&entries).expect("entries apply");
        for Applied { answer, .. } in &mut applied {
            if let Ok(Response::UnreadTxn(unread)) = answer {
                *answer = Ok(Response::Txn(
                    unread
                        .clone()
                        .read(&mut taffrail_store::Unlimited)
                        .expect("ranges are readable"),
                ));
            }
        }
        applied
    }

    pub fn put(&mut self, key: &str, value: &str) -> Applied {
        self.apply(put(key, value))
    }

    pub fn delete(&mut self, key: &str, end: &str) -> Applied {
        self.apply(delete(key, end))
    }

    pub fn compact(&mut self, revision: i64) -> Applied {
        self.apply(compact(revision))
    }

    pub fn view(&self) -> View {
        self.store.view()
    }

    pub fn range(&self, request: RangeRequest) -> RangeResponse {
        self.view().range(&request).expect("the range is readable")
    }

    /// Returns the value at a revision. 0 is the newest one.
    pub fn get(&self, key: &str, revision: i64) -> Option<String> {
        let response = self.range(RangeRequest {
            revision,
            ..range(key, "")
        });
        response
            .kvs
            .first()
            .map(|kv| String::from_utf8(kv.value.to_vec()).expect("values are text"))
    }
}

/// Copies the folder in its current state, while it is in use.
pub fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a folder");
    for entry in std::fs::read_dir(from).expect("the folder is readable") {
        let entry = entry.expect("the folder is readable");
        let target = to.join(entry.file_name());
        match entry.file_type().expect("a file has a type").is_dir() {
            true => copy_folder(&entry.path(), &target),
            // A file that was deleted in the meantime is not needed.
            false => drop(std::fs::copy(entry.path(), target)),
        }
    }
}

/// Sends the state of one store to another.
pub fn transfer(from: &View, to: &Store, applier: &mut Applier) {
    let mut incoming = to.receive().expect("there is room");
    for chunk in from.export() {
        incoming
            .write(&chunk.expect("a view is readable"))
            .expect("the chunk is whole");
    }
    let received = incoming.finish().expect("what was sent is whole");
    assert_eq!(received.position(), from.position());
    assert_eq!(received.membership(), from.consensus_membership());
    applier.install(received).expect("it takes the old one's place");
}

pub fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub fn range(key: &str, end: &str) -> RangeRequest {
    RangeRequest::new(bytes(key), bytes(end))
}

pub fn put_request(key: &str, value: &str) -> PutRequest {
    PutRequest::new(bytes(key), bytes(value))
}

pub fn put(key: &str, value: &str) -> InternalRaftRequest {
    put_request(key, value).into()
}

pub fn delete_request(key: &str, end: &str) -> DeleteRangeRequest {
    DeleteRangeRequest {
        key: bytes(key),
        range_end: bytes(end),
        prev_kv: true,
    }
}

pub fn delete(key: &str, end: &str) -> InternalRaftRequest {
    InternalRaftRequest::from(delete_request(key, end))
}

pub fn compact(revision: i64) -> InternalRaftRequest {
    InternalRaftRequest::from(CompactionRequest {
        revision,
        physical: false,
    })
}

pub fn txn(txn: TxnRequest) -> InternalRaftRequest {
    InternalRaftRequest::from(txn)
}

pub fn grant(id: i64, ttl: i64) -> InternalRaftRequest {
    InternalRaftRequest::from(LeaseGrantRequest { ttl, id })
}

pub fn revoke(id: i64) -> InternalRaftRequest {
    InternalRaftRequest::from(LeaseRevokeRequest { id })
}
