//! Takes over a data directory that etcd or `etcdutl snapshot restore` has written.
//!
//! Invariants: etcd's files are not touched before the flags, certificates and ports have been tried and all data is
//! converted, so etcd still starts after a refusal. A cluster that keeps its ID continues etcd's raft term and index.

mod generated_keys;
mod layout;
mod source;

use std::fs::File;

use anyhow::{Context, Result};

use crate::config::Config;
use crate::tls::Tls;
use layout::Layout;
use source::Source;

/// Does nothing to other directories. Blocks until all data is converted. `rehearse` runs the steps of a start that
/// need no data, such as opening ports. Its result is held during the conversion.
pub fn take_over<T>(config: &Config, rehearse: impl FnOnce(&Tls) -> Result<T>) -> Result<()> {
    let dir = &config.data_dir;
    let layout = Layout::new(dir, config.wal_dir.as_deref());
    if !layout.is_of_etcd() && !layout.is_unfinished() {
        return Ok(());
    }
    let steps = || {
        let lock = File::open(dir)?;
        lock.try_lock()
            .context("another process is converting it: wait for that one")?;
        if layout.is_of_etcd() {
            convert(config, &layout, rehearse)?;
        }
        if layout.is_unfinished() {
            finish(config, &layout).context("the data is converted, and the next start continues from there")?;
        }
        anyhow::Ok(())
    };
    steps().with_context(|| {
        format!(
            "cannot take over the data of etcd in {}; nothing is lost",
            dir.display()
        )
    })
}

fn convert<T>(config: &Config, layout: &Layout, rehearse: impl FnOnce(&Tls) -> Result<T>) -> Result<()> {
    layout.check()?;
    // Keeps etcd from starting until its directory is replaced.
    let Some(source) = Source::open(config)? else {
        tracing::info!("found an empty database of etcd, setting it aside");
        let snap = config.data_dir.join("member/snap");
        return layout::set_aside(&snap, &snap.with_extension("etcd"));
    };
    let assignment = source.assignment(config)?;
    let _rehearsed = rehearse(&generated_keys::trial_tls(config)?)?;
    let members = assignment.initial_members.len();
    tracing::info!(dir = %config.data_dir.display(), members, "found data of etcd, converting it");
    layout.replace(&assignment, |store| source.convert(config, &assignment, store))
}

fn finish(config: &Config, layout: &Layout) -> Result<()> {
    generated_keys::set_aside_unusable(config)?;
    layout.finish()?;
    tracing::warn!(
        kept = %layout.kept().display(),
        "took over the data of etcd and kept its files, which you may delete. To go back to etcd with all later writes, \
         stop this member and run `taffrail migrate --to-etcd-dir`"
    );
    Ok(())
}
