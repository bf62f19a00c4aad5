//! Timed tasks for the store: detects that the storage engine has stopped, and releases old states.

use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use taffrail_store::{DiskCheck, DiskRoom, WeakStore};
use tokio::sync::watch;

use crate::Member;
use crate::watch::Hub;

/// Short enough that fast writes cannot use up the reserved disk space between two checks.
const DISK_CHECK_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Each check of the engine may cost an fsync. The disk is checked at least as often.
const ENGINE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Longer than the ten seconds after which Kubernetes renews the lease of a node, so that these keys count as in use.
const IDLE_MEMORY_CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// Cached pages are released after this time. A client that lists keys page by page asks for the next page sooner;
/// otherwise the page is read from history.
const PAGES_UNUSED_MAX: Duration = Duration::from_secs(60);
/// If the store is still open so long after it has failed, a thread waits for it in vain, and the process cannot end
/// in the usual way.
const STOP_MAX: Duration = Duration::from_secs(30);

pub(super) fn spawn(member: &Member) {
    if let Some(cut) = member.0.store.cut_journal() {
        tracing::warn!(
            file = %cut.file.display(),
            offset = cut.offset,
            lost_bytes = cut.lost_bytes,
            "the storage engine's journal was damaged after its last fsync, for example by a power failure; the \
            missing entries are applied again from the raft log"
        );
    }
    tokio::spawn(release_pages(member.clone()));
    let (store, watched) = (member.0.store.downgrade(), member.0.maintenance.failure.clone());
    let disk_room = member.0.maintenance.disk_room.clone();
    let hub = Arc::downgrade(&member.0.listener.hub);
    let spawned = thread::Builder::new().name("store-watch".into()).spawn(move || {
        monitor_store(&store, &hub, &disk_room, |cause| {
            drop(watched.send_replace(Some(cause)))
        });
        abort_if_open(&store);
    });
    if let Err(error) = spawned {
        member.0.maintenance.fail(format!("cannot watch the store: {error}"));
    }
}

/// Ends the process if the store is not closed in time. Nothing can be saved any more, and another start reads the log.
fn abort_if_open(store: &WeakStore) {
    let failed = Instant::now();
    while store.upgrade().is_some() {
        if failed.elapsed() > STOP_MAX {
            tracing::error!("the storage engine has failed and its threads do not end; aborting the process");
            std::process::abort();
        }
        thread::sleep(ENGINE_CHECK_INTERVAL);
    }
}

/// Checks the disk and the storage engine. If the engine's workers have failed, threads that wait for them get no
/// error. One of them may be the apply thread: the member would remain leader and answer no requests. The check has its
/// own thread, because it may take as long as an fsync and all threads of tokio may be blocked.
fn monitor_store(store: &WeakStore, hub: &Weak<Hub>, disk_room: &watch::Sender<DiskRoom>, fail: impl FnOnce(String)) {
    let mut pause = DISK_CHECK_INTERVAL_MIN;
    let (mut since_engine_check, mut since_memory_check) = (Duration::ZERO, Duration::ZERO);
    loop {
        thread::sleep(pause);
        since_engine_check += pause;
        since_memory_check += pause;
        let Some(store) = store.upgrade() else { return };
        if let Ok(DiskCheck { room: now, lasts }) = store.check_disk() {
            disk_room.send_if_modified(|room| std::mem::replace(room, now) != now);
            pause = lasts.clamp(DISK_CHECK_INTERVAL_MIN, ENGINE_CHECK_INTERVAL);
        }
        if since_memory_check >= IDLE_MEMORY_CHECK_INTERVAL {
            since_memory_check = Duration::ZERO;
            match (store.release_idle_memory(), hub.upgrade()) {
                // Events share their values with the store's memory.
                (Ok(true), Some(hub)) => hub.release_recent(),
                (Ok(_), _) => {}
                (Err(failure), _) => return fail(failure.to_string()),
            }
        }
        if since_engine_check >= ENGINE_CHECK_INTERVAL {
            since_engine_check = Duration::ZERO;
            if let Err(failure) = store.limit_old_states().and_then(|()| store.check_alive()) {
                return fail(failure.to_string());
            }
        }
    }
}

async fn release_pages(member: Member) {
    loop {
        tokio::time::sleep(PAGES_UNUSED_MAX).await;
        member.0.store.release_unused_pages();
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::mpsc;

    use taffrail_proto::etcdserverpb::{CompactionRequest, InternalRaftRequest, PutRequest};
    use taffrail_store::{Entry, Options, Position, Store};

    use super::*;

    fn entry(index: u64, request: &InternalRaftRequest) -> Entry {
        Entry::request(Position { term: 1, index }, request.clone())
    }

    #[test]
    fn a_stopped_engine_is_detected_and_a_dropped_store_ends_the_check() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
        let put = InternalRaftRequest::from(PutRequest::new("k", ""));
        let compaction = InternalRaftRequest::from(CompactionRequest {
            revision: 2,
            physical: false,
        });
        applier.apply(&[entry(1, &put), entry(2, &compaction)]).unwrap();
        // No table can be written any more. The engine notices when the next one is due.
        for keyspace in fs::read_dir(dir.path().join("engine/keyspaces")).unwrap() {
            let tables = keyspace.unwrap().path().join("tables");
            fs::remove_dir_all(&tables).unwrap();
            fs::write(&tables, "").unwrap();
        }
        let (failures, cause) = mpsc::channel();
        let (watched, again) = (store.downgrade(), store.downgrade());
        let disk_room = watch::Sender::new(DiskRoom::Enough);
        let room = disk_room.clone();
        let watching =
            thread::spawn(move || monitor_store(&watched, &Weak::new(), &room, |cause| failures.send(cause).unwrap()));
        assert!(store.clean().is_err());
        let cause = cause.recv_timeout(Duration::from_secs(60)).unwrap();
        assert!(cause.contains("has stopped writing"), "{cause}");
        watching.join().unwrap();
        drop((store, applier));
        monitor_store(&again, &Weak::new(), &disk_room, |cause| panic!("{cause}"));
    }
}
