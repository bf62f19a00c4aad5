//! Whether an only member can be observed and stopped while the disk of its raft log hangs.

use std::path::Path;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use crate::disk::OwnDisk;
use crate::{Member, http, process, requests};

const ANSWER_MAX: Duration = Duration::from_secs(3);
/// Kubernetes waits this long before it kills a container.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// How long the member took. None if it did not react in time.
#[derive(Debug, Clone, Copy)]
pub struct Reactions {
    pub metrics: Option<Duration>,
    pub liveness_probe: Option<Duration>,
    /// From SIGTERM until the program ends. Its process remains until the disk answers.
    pub exit: Option<Duration>,
}

/// Returns None if no disk can be mounted.
pub async fn hang_the_log(program: &Path) -> Option<Reactions> {
    let disk = OwnDisk::that_can_hang()?;
    let log = format!("--wal-dir={}", disk.path("log").display());
    let member = Member::builder().program(program).metrics().arg(log);
    let member = disk.mounted_by(member).start().await;
    member.put(requests::put("key", "before")).await;
    let _hanging = disk.hang(&member);
    let put = timeout(ANSWER_MAX, member.kv().put(requests::put("key", "after"))).await;
    assert!(!matches!(put, Ok(Ok(_))), "a put succeeded without the disk");
    let address = member.metrics_address().expect("the member has a port for metrics");
    let metrics = time_within(ANSWER_MAX, http::get(&address, "/metrics")).await;
    let liveness_probe = time_within(ANSWER_MAX, http::get(&address, "/livez")).await;
    let pid = member.pid().expect("the member runs");
    member.signal("TERM");
    let exit = time_within(GRACE_PERIOD, async {
        while !process::is_zombie(pid) {
            sleep(Duration::from_millis(10)).await;
        }
    });
    Some(Reactions {
        metrics,
        liveness_probe,
        exit: exit.await,
    })
}

async fn time_within(limit: Duration, work: impl Future) -> Option<Duration> {
    let started = Instant::now();
    timeout(limit, work).await.ok().map(|_| started.elapsed())
}
