//! Snapshot files and databases of etcd.

use taffrail_proto::etcdserverpb::{
    AuthRoleAddRequest, CompactionRequest, DeleteRangeRequest, InternalRaftRequest, LeaseGrantRequest, PutRequest,
};
use taffrail_store::backup::{Backup, BackupFacts, BackupStream, status};
use taffrail_store::{Entry, Options, Position, Store};

use crate::{Target, folder, with_checksums, write};

pub const TARGET: Target = Target {
    seeds,
    parse: |input| with_checksums(input, seal, parse),
    // Two bytes can be a permission of a role.
    expansion_max: 128,
};

fn parse(input: &[u8]) -> bool {
    let folder = folder();
    let path = write(folder.path(), "db", input);
    let Ok(backup) = Backup::open(&path) else { return false };
    for mut entries in backup.buckets().filter_map(|(_, entries)| entries.ok()) {
        let bytes: usize = entries
            .by_ref()
            .flatten()
            .map(|(key, value)| key.len() + value.len())
            .sum();
        assert!(bytes <= input.len(), "a bucket is larger than its file");
    }
    let results = [
        status(&path).is_ok(),
        backup.position().is_ok(),
        backup.compacted().is_ok(),
        backup.last_revision().is_ok(),
        backup.leases().is_ok(),
        backup.alarms().is_ok(),
        backup.auth().is_ok(),
        backup
            .records()
            .is_ok_and(|mut records| records.all(|record| record.is_ok())),
    ];
    !results.contains(&false)
}

/// Both meta pages end with an FNV-1a hash.
fn seal(file: &mut [u8]) -> Option<()> {
    for page in file.chunks_mut(4096).take(2) {
        let (meta, checksum) = page.get_mut(16..80)?.split_at_mut(56);
        let add = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        checksum.copy_from_slice(&meta.iter().fold(0xcbf2_9ce4_8422_2325, add).to_le_bytes());
    }
    Some(())
}

/// The second file has a branch page and overflow pages.
fn seeds() -> Vec<Vec<u8>> {
    vec![snapshot(1), snapshot(900)]
}

fn snapshot(value_bytes: usize) -> Vec<u8> {
    let folder = folder();
    let (store, mut applier) = Store::open(folder.path(), &Options::default()).expect("a new store opens");
    let puts = (0..6).map(|number| PutRequest::new(format!("key {number}"), vec![0; number * value_bytes]).into());
    let others: [InternalRaftRequest; 4] = [
        LeaseGrantRequest { id: 7, ttl: 60 }.into(),
        AuthRoleAddRequest { name: "role".into() }.into(),
        DeleteRangeRequest::new("key 1", "").into(),
        CompactionRequest {
            revision: 3,
            physical: false,
        }
        .into(),
    ];
    for (request, index) in puts.chain(others).zip(1..) {
        applier
            .apply(&[Entry::request(Position::new(1, index), request)])
            .expect("the entry applies");
    }
    let mut file = Vec::new();
    let stream = BackupStream::new(store.view(), BackupFacts::default()).expect("the store is readable");
    stream
        .send(|chunk| std::io::Write::write_all(&mut file, &chunk.bytes))
        .expect("the store is readable");
    file
}
