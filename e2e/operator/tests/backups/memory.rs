//! Measures the peak memory of programs in pods.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinSet;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Peak memory in KiB by command line.
type Peaks = Mutex<BTreeMap<String, u64>>;

/// Reads the memory of all processes on this machine until it is dropped.
pub struct PeakMemory {
    peaks: Arc<Peaks>,
    _task: JoinSet<()>,
}

impl PeakMemory {
    pub fn watch() -> Self {
        let (peaks, mut task) = (Arc::<Peaks>::default(), JoinSet::new());
        let shared = peaks.clone();
        task.spawn(async move {
            loop {
                update(&shared);
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        Self { peaks, _task: task }
    }

    /// Returns the highest peak of all processes whose command line contains this text, or 0.
    pub fn peak_kib(&self, text: &str) -> u64 {
        let peaks = self.peaks.lock().unwrap_or_else(PoisonError::into_inner);
        let matching = peaks.iter().filter(|(command_line, _)| command_line.contains(text));
        matching.map(|(_, kib)| *kib).max().unwrap_or(0)
    }
}

/// Ignores errors, because processes can end at any time.
fn update(peaks: &Peaks) {
    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        let path = entry.path();
        let command_line = std::fs::read(path.join("cmdline")).unwrap_or_default();
        let command_line = String::from_utf8_lossy(&command_line).replace('\0', " ");
        if !command_line.starts_with("/usr/local/bin/") {
            continue;
        }
        let status = std::fs::read_to_string(path.join("status")).unwrap_or_default();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let kib = peak.and_then(|text| text.split_whitespace().next()?.parse().ok());
        let mut peaks = peaks.lock().unwrap_or_else(PoisonError::into_inner);
        let known = peaks.entry(command_line).or_default();
        *known = (*known).max(kib.unwrap_or(0));
    }
}
