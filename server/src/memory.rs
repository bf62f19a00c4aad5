//! Adapts caches, buffers and the size of requests to the memory that the member may use.

use std::fs::read_to_string;
use std::path::Path;

use taffrail_consensus::BufferSizes;
use taffrail_store::Options;
use taffrail_store::backup::RestoreOptions;

/// With less, every read would go to the disk, and tables would be tiny.
const BYTES_MIN: u64 = 64 << 20;

/// A small put in a transaction takes about a fifth of this while it runs, and so does an object of JSON.
const BYTES_PER_TXN_PART: u64 = 8 << 10;

/// An idle connection, and a small call that waits, take about a quarter of this.
const BYTES_PER_CONNECTION: u64 = 128 << 10;
const BYTES_PER_CALL: u64 = 32 << 10;

/// What the member should get by with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryLimit {
    bytes: u64,
}

impl MemoryLimit {
    /// Without a value from the user, this is the limit of the container, or the memory of the machine.
    pub fn new(given_bytes: Option<u64>) -> Self {
        let bytes = given_bytes.or_else(|| limit_of_system(Path::new("/")));
        Self {
            bytes: bytes.unwrap_or(u64::MAX).max(BYTES_MIN),
        }
    }

    /// The rest is for what the restore writes. The limit of a container includes the files that it has in memory.
    pub fn restore_options(self) -> RestoreOptions {
        RestoreOptions {
            cached_bytes_max: self.bytes / 2,
            ..RestoreOptions::default()
        }
    }

    /// Returns the memory for all requests and responses.
    pub fn request_budget_bytes(self) -> usize {
        usize::try_from(self.bytes / 4).unwrap_or(usize::MAX / 4)
    }

    /// Raft's queues and buffers use about an eighth of the memory.
    pub fn raft_buffers(self) -> BufferSizes {
        BufferSizes::within(self.bytes / 8)
    }

    pub fn client_connections_max(self) -> usize {
        usize::try_from(self.bytes / BYTES_PER_CONNECTION).unwrap_or(usize::MAX)
    }

    /// Returns how many calls one connection may have open. HTTP/2 makes its client wait with further ones.
    pub fn connection_streams_max(self) -> u32 {
        u32::try_from(self.bytes / BYTES_PER_CALL).unwrap_or(u32::MAX)
    }

    /// Returns how many compares and operations one transaction may have.
    pub fn txn_parts_max(self) -> usize {
        usize::try_from(self.bytes / BYTES_PER_TXN_PART).unwrap_or(usize::MAX)
    }

    /// The store uses at most three eighths of the memory: two caches, two memtables, and two more while those are
    /// flushed. More than the defaults brings no benefit.
    pub fn store_options(self) -> Options {
        let most = Options::default();
        Options {
            cache_bytes: most.cache_bytes.min(self.bytes / 16),
            recent_records_bytes: most.recent_records_bytes.min(self.bytes / 16),
            memtable_bytes: most.memtable_bytes.min(self.bytes / 16),
            sort_bytes: (most.sort_bytes as u64).min(self.bytes / 16) as usize,
            ..most
        }
    }
}

/// Returns None on systems that do not tell. `root` is the folder that contains `proc` and `sys`.
fn limit_of_system(root: &Path) -> Option<u64> {
    let machine = read_to_string(root.join("proc/meminfo")).ok().and_then(|text| {
        let kib = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
        Some(kib.trim().trim_end_matches(" kB").parse::<u64>().ok()? << 10)
    });
    machine.into_iter().chain(limit_of_container(root)).min()
}

/// Returns the lowest limit of the process's control groups. A container often sees its own group as the root.
fn limit_of_container(root: &Path) -> Option<u64> {
    let groups = read_to_string(root.join("proc/self/cgroup")).ok()?;
    let limits = groups.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (mounted, file) = match controllers {
            "" => ("sys/fs/cgroup", "memory.max"),
            "memory" => ("sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        let mounted = root.join(mounted);
        let group = mounted.join(path.trim_start_matches('/'));
        let levels = group.ancestors().take_while(|folder| folder.starts_with(&mounted));
        let limit = |folder: &Path| read_to_string(folder.join(file)).ok()?.trim().parse::<u64>().ok();
        levels.filter_map(limit).min()
    });
    limits.min()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const MIB: u64 = 1 << 20;

    fn system(files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        limit_of_system(root.path())
    }

    #[test]
    fn the_lowest_limit_counts() {
        let machine = ("proc/meminfo", "MemTotal:        1048576 kB\nMemFree:  1 kB\n");
        assert_eq!(system(&[]), None);
        assert_eq!(system(&[machine]), Some(1024 * MIB));
        let group = ("proc/self/cgroup", "0::/pods/member\n");
        let own = ("sys/fs/cgroup/pods/member/memory.max", "max\n");
        let parent = ("sys/fs/cgroup/pods/memory.max", "268435456\n");
        assert_eq!(system(&[machine, group, own]), Some(1024 * MIB));
        assert_eq!(system(&[machine, group, own, parent]), Some(256 * MIB));
    }

    #[test]
    fn a_container_may_see_its_group_as_the_root() {
        let group = ("proc/self/cgroup", "5:cpu:/\n4:memory:/docker/1234\n");
        let own = ("sys/fs/cgroup/memory/memory.limit_in_bytes", "134217728\n");
        assert_eq!(system(&[group, own]), Some(128 * MIB));
    }

    #[test]
    fn the_store_uses_at_most_three_eighths_of_the_memory() {
        let buffers = |limit_mib: u64| {
            let options = MemoryLimit::new(Some(limit_mib * MIB)).store_options();
            (options.cache_bytes + options.recent_records_bytes + 4 * options.memtable_bytes) / MIB
        };
        assert_eq!(buffers(128), 48);
        assert_eq!(buffers(512), 192);
        assert_eq!(buffers(8192), 256);
    }
}
