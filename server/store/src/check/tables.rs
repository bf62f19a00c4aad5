//! Checks the engine's files: each table must match the checksum that the engine recorded when it wrote the table.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use xxhash_rust::xxh3::Xxh3Default;

use super::{CheckReport, Finding};
use crate::engine::for_each_table;
use crate::pinned::Pinned;
use crate::{StoreFailure, View};

const READ_BYTES: usize = 1 << 20;

pub(super) fn check(pinned: &Pinned, _: &View, report: &mut CheckReport) -> Result<(), StoreFailure> {
    let engine = &pinned.engine;
    let keyspaces = [
        ("current", &engine.current),
        ("log", &engine.log),
        ("history", &engine.history),
        ("system", &engine.system),
    ];
    let values = engine.values.iter().map(|values| ("values", values));
    for (name, keyspace) in keyspaces.into_iter().chain(values) {
        for_each_table(keyspace, |path, recorded| {
            report.tables += 1;
            report.table_bytes += fs::metadata(path)?.len();
            if checksum(path)? != recorded {
                report.add(Finding {
                    keyspace: name,
                    key: None,
                    file: Some(fs::canonicalize(path)?),
                    why: "the table's checksum is wrong".to_owned(),
                });
            }
            Ok(())
        })?;
    }
    Ok(())
}

fn checksum(path: &Path) -> io::Result<u128> {
    let (mut file, mut buffer) = (File::open(path)?, vec![0; READ_BYTES]);
    let mut hash = Xxh3Default::new();
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hash.digest128()),
            read => hash.update(&buffer[..read]),
        }
    }
}
