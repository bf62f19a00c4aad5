//! Clients that overload a member within the protocol, beside an ordinary client.
//!
//! Measured are the longest time the ordinary client waits for a put, whether it keeps its lease, and whether memory and
//! open files are released after the attack.

mod attacks;
mod heavy_writes;
mod hung_log;
mod ordinary;

pub use attacks::{ATTACKS, Attack, send_empty_operations};
pub use hung_log::{Reactions, hang_the_log};

use std::path::Path;
use std::time::{Duration, Instant};

use crate::certificates::{self, Authority};
use crate::disk::OwnDisk;
use crate::{Member, process};
use ordinary::OrdinaryClient;

/// How long a member may take to release what an attack has used.
const RECOVERY_MAX: Duration = Duration::from_secs(20);

/// The effects of an attack on a member.
#[derive(Debug, Clone, Copy, Default)]
pub struct Outcome {
    pub longest_put: Duration,
    pub failed_puts: usize,
    pub lost_lease: bool,
    /// Open sockets and deleted files after the attack, less those before it.
    pub files_left: i64,
    pub memory_left_mib: i64,
    /// Since the start of the member.
    pub memory_peak_mib: i64,
    /// Of the data directory, during the attack.
    pub disk_peak_mib: i64,
}

impl Outcome {
    /// Says which limits the member did not keep.
    pub fn harms(&self, put_max: Duration, memory_max_mib: Option<i64>) -> Vec<String> {
        let mut harms = Vec::new();
        if self.longest_put > put_max {
            let (took, max) = (self.longest_put.as_millis(), put_max.as_millis());
            harms.push(format!("a put took {took} ms, the limit is {max}"));
        }
        if self.failed_puts > 0 {
            harms.push(format!("{} of the puts failed", self.failed_puts));
        }
        if self.lost_lease {
            harms.push("the lease was lost".to_owned());
        }
        if let Some(max) = memory_max_mib.filter(|max| self.memory_peak_mib > *max) {
            harms.push(format!(
                "the member took {} MiB, the limit is {max}",
                self.memory_peak_mib
            ));
        }
        harms
    }
}

/// Runs an attack on a new member of `program`. Returns None if the attack needs a disk, and none can be mounted.
pub async fn run(attack: &Attack, program: &Path) -> Option<Outcome> {
    let (authority, files) = Authority::with_member_files();
    let tls = attack.tls.then(|| certificates::client(&[&authority], None));
    let mut builder = Member::builder().program(program).flags(attack.flags.iter().copied());
    if let Some(config) = &tls {
        builder = builder.secure(config.clone()).flags(files.own_flags());
    }
    let disk = match attack.disk_pause() {
        Some(_) => Some(OwnDisk::that_can_hang()?),
        None => None,
    };
    // If the raft log paused with the store, nothing could pile up.
    let logs = tempfile::tempdir().expect("the temp folder is writable");
    if let Some(disk) = &disk {
        let log = format!("--wal-dir={}", logs.path().join("log").display());
        builder = disk.mounted_by(builder).data_dir(&disk.path("data")).arg(log);
    }
    let member = builder.start().await;
    // The connection that this opens must not count as left by the attack.
    member.status().await;
    attack.prepare(&member).await;
    let before = Usage::of(&member);
    let ordinary = OrdinaryClient::start(&member, attack.needs_login(), tls).await;
    let mut disk_peak_mib = 0;
    tokio::select! {
        () = attack.run(&member, disk.as_ref()) => {}
        () = follow_disk_usage(&member, &mut disk_peak_mib) => {}
    }
    let experience = ordinary.stop();
    let deadline = Instant::now() + RECOVERY_MAX;
    let mut after = Usage::of(&member);
    while after.files > before.files && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(100)).await;
        after = Usage::of(&member);
    }
    Some(Outcome {
        longest_put: experience.longest_put,
        failed_puts: experience.failed_puts,
        lost_lease: experience.lost_lease,
        files_left: after.files - before.files,
        memory_left_mib: after.memory_mib - before.memory_mib,
        memory_peak_mib: after.memory_peak_mib,
        disk_peak_mib,
    })
}

/// Never returns.
async fn follow_disk_usage(member: &Member, peak_mib: &mut i64) {
    loop {
        let dir = member.path_from_outside(member.data_dir());
        // This may wait for a disk that hangs, and fails if a file is deleted meanwhile.
        if let Ok(Ok(mib)) = tokio::task::spawn_blocking(move || process::disk_mib(&dir)).await {
            *peak_mib = (mib as i64).max(*peak_mib);
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

#[derive(Debug, Clone, Copy)]
struct Usage {
    files: i64,
    memory_mib: i64,
    memory_peak_mib: i64,
}

impl Usage {
    fn of(member: &Member) -> Self {
        let pid = member.pid().expect("the member runs");
        let open = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten();
        let targets = open.filter_map(|file| std::fs::read_link(file.ok()?.path()).ok());
        Usage {
            // A store keeps its tables open, and writes add some.
            files: targets
                .filter(|target| !member.path_from_outside(target).exists())
                .count() as i64,
            memory_mib: process::rss_mib(pid).unwrap_or_default() as i64,
            memory_peak_mib: process::peak_rss_mib(pid).unwrap_or_default() as i64,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_exceeded_limit_is_named() {
        let ms = Duration::from_millis;
        let mut outcome = Outcome {
            longest_put: ms(200),
            memory_peak_mib: 512,
            ..Outcome::default()
        };
        assert!(outcome.harms(ms(200), Some(512)).is_empty());
        assert!(outcome.harms(ms(200), None).is_empty());
        (outcome.failed_puts, outcome.lost_lease) = (2, true);
        let expected = [
            "a put took 200 ms, the limit is 199",
            "2 of the puts failed",
            "the lease was lost",
            "the member took 512 MiB, the limit is 511",
        ];
        assert_eq!(outcome.harms(ms(199), Some(511)), expected);
    }
}
