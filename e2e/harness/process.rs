//! Resource usage of processes, from the kernel's counters.

use std::path::Path;

use anyhow::{Context, Result};

/// The kernel reports CPU time in hundredths of a second on all architectures.
const TICK_US: f64 = 10_000.0;

/// Returns user and system time in microseconds.
pub fn cpu_us(pid: u32) -> Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The name in brackets may contain spaces, so fields are counted after it.
    let (_, fields) = stat.rsplit_once(')').context("a stat line has a name")?;
    let ticks = |index: usize| {
        fields
            .split_whitespace()
            .nth(index)
            .and_then(|ticks| ticks.parse::<f64>().ok())
    };
    Ok((ticks(11).context("user time")? + ticks(12).context("system time")?) * TICK_US)
}

/// Returns whether the main thread has ended, and the parent has not noticed yet.
pub fn is_zombie(pid: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|status| status.contains("State:\tZ"))
}

/// Returns resident memory in MiB.
pub fn rss_mib(pid: u32) -> Result<f64> {
    memory_mib(pid, "VmRSS:")
}

/// Returns the peak of resident memory in MiB.
pub fn peak_rss_mib(pid: u32) -> Result<f64> {
    memory_mib(pid, "VmHWM:")
}

/// Returns resident memory without mapped files, in MiB.
pub fn anonymous_mib(pid: u32) -> Result<f64> {
    memory_mib(pid, "RssAnon:")
}

/// Returns the bytes that the process has dirtied in the page cache or written directly.
pub fn written_bytes(pid: u32) -> Result<f64> {
    let io = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
    let bytes = io.lines().find_map(|line| line.strip_prefix("write_bytes: "));
    Ok(bytes.context("the I/O counters have write_bytes")?.parse()?)
}

fn memory_mib(pid: u32, field: &str) -> Result<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(field));
    let kib = value.and_then(|value| value.split_whitespace().next());
    let kib: f64 = kib.with_context(|| format!("a status has {field}"))?.parse()?;
    Ok(kib / 1024.0)
}

/// Returns the disk usage of a folder in MiB. It counts blocks, so that sparse parts of files do not count.
pub fn disk_mib(dir: &Path) -> Result<f64> {
    Ok(blocks(dir)? as f64 * 512.0 / f64::from(1 << 20))
}

fn blocks(dir: &Path) -> std::io::Result<u64> {
    use std::os::unix::fs::MetadataExt;
    let mut sum = 0;
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let found = if entry.file_type()?.is_dir() {
            blocks(&entry.path())
        } else {
            entry.metadata().map(|metadata| metadata.blocks())
        };
        sum += match found {
            // A running member has deleted it meanwhile.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => 0,
            found => found?,
        };
    }
    Ok(sum)
}
