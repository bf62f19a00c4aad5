//! `taffrail changes history`: what was stored under a key, revision by revision.

use std::io::Write;
use std::path::PathBuf;

use anyhow::{Result, bail};
use clap::Args;
use jiff::Timestamp;
use taffrail_changes::ChangeFolder;
use taffrail_proto::mvccpb::KeyValue;
use taffrail_proto::mvccpb::event::EventType;

#[derive(Args)]
pub struct History {
    key: String,
    /// The folder with the recorded changes
    #[arg(long)]
    dir: PathBuf,
    /// Print only the value that the key had at this revision, as it was stored
    #[arg(long)]
    revision: Option<i64>,
}

impl History {
    pub fn run(&self) -> Result<()> {
        let folder = ChangeFolder::open(&self.dir)?;
        let (mut found, mut reached) = (None, 0);
        for file in folder
            .files()
            .iter()
            .filter(|file| self.revision.is_none_or(|at| file.first <= at))
        {
            for changes in file.read()? {
                let changes = changes?;
                for event in changes.events {
                    let is_put = event.r#type() == EventType::Put;
                    let Some(kv) = event.kv else { continue };
                    // Files may overlap.
                    if kv.key != self.key.as_bytes() || kv.mod_revision <= reached {
                        continue;
                    }
                    reached = kv.mod_revision;
                    match self.revision {
                        None => print(&kv, is_put, changes.received_unix_ms)?,
                        Some(at) if kv.mod_revision <= at => found = is_put.then_some(kv.value),
                        Some(_) => {}
                    }
                }
            }
        }
        match (self.revision, found) {
            (None, _) if reached > 0 => Ok(()),
            (None, _) => bail!("no recorded change is about this key"),
            (Some(_), Some(value)) => Ok(std::io::stdout().write_all(&value)?),
            (Some(at), None) => bail!("the recorded changes have no value of this key at revision {at}"),
        }
    }
}

fn print(kv: &KeyValue, is_put: bool, received_unix_ms: i64) -> Result<()> {
    let at = Timestamp::from_millisecond(received_unix_ms)?;
    let KeyValue {
        mod_revision,
        version,
        value,
        ..
    } = kv;
    let mut out = std::io::stdout();
    match is_put {
        true => writeln!(out, "{mod_revision} {at} put version {version}, {} bytes", value.len())?,
        false => writeln!(out, "{mod_revision} {at} delete")?,
    }
    Ok(())
}
