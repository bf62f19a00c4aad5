//! Writes a snapshot with very many keys that were created in no order, to measure restores, backups and members.
//!
//! `cargo run --release -p taffrail-store --example many_keys FILE KEYS [VALUE_BYTES]`. Each key has 32 bytes. Values have
//! 256 bytes by default, of which half can be compressed. Everything is compacted.

use std::fs::File;
use std::io::Write;

use prost::Message;
use taffrail_proto::etcdserverpb::AlarmMember;
use taffrail_proto::mvccpb::KeyValue;
use taffrail_store::backup::{AuthRecords, BackupFacts, BackupSource, BackupStream};
use taffrail_store::{Extent, IsWanted, Lease, RangeError, Revision, StoreFailure, StoredRevision};

/// Larger than any number of keys, so that its multiples reach each key once.
const PRIME: i64 = 2_654_435_761;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let mut file = File::create_new(args.next().ok_or("no file")?)?;
    let source = ManyKeys {
        keys: args.next().ok_or("no number")?.parse()?,
        value_bytes: args.next().map_or(Ok(256), |bytes| bytes.parse())?,
    };
    let facts = BackupFacts {
        storage_version: "3.7.0".into(),
        ..BackupFacts::default()
    };
    Ok(BackupStream::new(source, facts)?.send(|chunk| file.write_all(&chunk.bytes))?)
}

struct ManyKeys {
    keys: i64,
    value_bytes: usize,
}

impl ManyKeys {
    fn stored(&self, number: i64) -> StoredRevision {
        let mut value = vec![0; self.value_bytes];
        let mut random = number as u64;
        for word in value[..self.value_bytes / 2].chunks_exact_mut(8) {
            random = random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            word.copy_from_slice(&random.to_be_bytes());
        }
        StoredRevision {
            revision: Revision { main: number, sub: 0 },
            tombstone: false,
            kv: KeyValue {
                key: format!("{:032}", number * PRIME % self.keys).into(),
                create_revision: number,
                mod_revision: number,
                version: 1,
                value: value.into(),
                lease: 0,
            },
        }
    }

    fn all(&self) -> impl Iterator<Item = StoredRevision> {
        (2..=self.revision()).map(|number| self.stored(number))
    }
}

impl BackupSource for ManyKeys {
    fn revision(&self) -> i64 {
        self.keys + 1
    }
    fn compacted(&self) -> i64 {
        self.revision()
    }
    fn records<'a>(
        &'a self,
        _: IsWanted<'a>,
    ) -> Result<impl Iterator<Item = Result<StoredRevision, StoreFailure>>, RangeError> {
        Ok(self.all().map(Ok))
    }
    fn extents<'a>(
        &'a self,
        _: IsWanted<'a>,
    ) -> Result<impl Iterator<Item = Result<Extent, StoreFailure>>, RangeError> {
        Ok(self.all().map(|stored| {
            Ok(Extent {
                revision: stored.revision,
                tombstone: false,
                kv_bytes: stored.kv.encoded_len(),
            })
        }))
    }
    fn leases(&self) -> Result<Vec<Lease>, StoreFailure> {
        Ok(Vec::new())
    }
    fn alarms(&self) -> Vec<AlarmMember> {
        Vec::new()
    }
    fn auth(&self) -> AuthRecords {
        AuthRecords::default()
    }
}
