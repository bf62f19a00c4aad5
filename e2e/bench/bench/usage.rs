//! Measures what the members of a cluster use together: CPU, memory, disk space and writes.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use taffrail_e2e::{Member, process};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A member that uses no more CPU time in a second has finished its background work.
const IDLE_CPU_US: f64 = 30_000.0;
const SETTLE_SECONDS_MAX: usize = 120;

#[derive(Clone)]
pub struct Usage {
    pids: Vec<u32>,
    dirs: Vec<PathBuf>,
}

#[derive(Default)]
pub struct Peaks {
    pub resident_mib: f64,
    pub anonymous_mib: f64,
    pub disk_mib: f64,
}

/// Cumulative counters. Those that the system does not provide are NaN.
pub struct Counters {
    pub cpu_us: f64,
    pub process_bytes: f64,
    pub device_bytes: f64,
    pub device_flushes: f64,
}

impl Usage {
    pub fn of(members: &[Member]) -> Result<Self> {
        let pids: Option<_> = members.iter().map(Member::pid).collect();
        Ok(Self {
            pids: pids.context("a member has ended")?,
            dirs: members.iter().map(|member| member.data_dir().to_owned()).collect(),
        })
    }

    fn sum(&self, read: fn(u32) -> Result<f64>) -> Result<f64> {
        self.pids.iter().copied().map(read).sum()
    }

    pub fn cpu_us(&self) -> Result<f64> {
        self.sum(process::cpu_us)
    }

    pub fn disk_mib(&self) -> Result<f64> {
        self.dirs.iter().map(|dir| process::disk_mib(dir)).sum()
    }

    /// Waits for background work and writeback first, so that they count for the phase that caused them.
    pub async fn settled_counters(&self) -> Result<Counters> {
        self.wait_until_idle().await?;
        let dir = &self.dirs[0];
        let synced = Command::new("sync").arg("-f").arg(dir).status()?;
        ensure!(synced.success(), "cannot sync the file system of {}", dir.display());
        let (device_bytes, device_flushes) = device_writes(dir).unwrap_or((f64::NAN, f64::NAN));
        Ok(Counters {
            cpu_us: self.cpu_us()?,
            process_bytes: self.sum(process::written_bytes).unwrap_or(f64::NAN),
            device_bytes,
            device_flushes,
        })
    }

    async fn wait_until_idle(&self) -> Result<()> {
        for _ in 0..SETTLE_SECONDS_MAX {
            let before = self.cpu_us()?;
            tokio::time::sleep(Duration::from_secs(1)).await;
            if self.cpu_us()? - before <= IDLE_CPU_US * self.pids.len() as f64 {
                return Ok(());
            }
        }
        eprintln!("the members are still busy after {SETTLE_SECONDS_MAX} s, so their work counts for the next phase");
        Ok(())
    }

    /// Samples memory and disk space on another thread while `work` runs.
    pub async fn peaks_during<T>(&self, work: impl Future<Output = Result<T>>) -> Result<(T, Peaks)> {
        let (running, stopped) = channel::<()>();
        let usage = self.clone();
        let sampler = tokio::task::spawn_blocking(move || {
            let mut peaks = Peaks::default();
            loop {
                peaks.resident_mib = peaks.resident_mib.max(usage.sum(process::rss_mib)?);
                peaks.anonymous_mib = peaks.anonymous_mib.max(usage.sum(process::anonymous_mib)?);
                peaks.disk_mib = peaks.disk_mib.max(usage.disk_mib()?);
                if stopped.recv_timeout(SAMPLE_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                    return anyhow::Ok(peaks);
                }
            }
        });
        let output = work.await?;
        drop(running);
        Ok((output, sampler.await??))
    }
}

/// Returns the bytes written to the block device of a directory, and its flushes.
fn device_writes(dir: &Path) -> Option<(f64, f64)> {
    const SECTORS_WRITTEN: usize = 6;
    const FLUSHES: usize = 15;
    let id = dir.metadata().ok()?.dev() as libc::dev_t;
    let mut device = PathBuf::from(format!("/sys/dev/block/{}:{}", libc::major(id), libc::minor(id)));
    // Linux counts flushes only for whole disks.
    if device.join("partition").exists() {
        device.push("..");
    }
    let stat = std::fs::read_to_string(device.join("stat")).ok()?;
    let field = |index| stat.split_whitespace().nth(index)?.parse::<f64>().ok();
    Some((field(SECTORS_WRITTEN)? * 512.0, field(FLUSHES).unwrap_or(f64::NAN)))
}
