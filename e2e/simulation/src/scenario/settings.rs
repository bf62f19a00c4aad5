//! What the seed decides before a run begins: the cluster, its timing, its network and the load.

use std::time::Duration;

use taffrail_consensus::{BufferSizes, LogSizes, NodeSettings};
use taffrail_e2e::load;
use taffrail_e2e::random::Random;
use taffrail_member::Limits;
use taffrail_store::Options;

use crate::cluster::ClusterSettings;
use crate::network::Latency;

#[derive(Debug)]
pub struct Settings {
    pub cluster: ClusterSettings,
    pub latency: Latency,
    pub load: load::Settings,
    /// Size of the values with which the quota is filled now and then.
    pub large_value_bytes: usize,
    pub calls_per_preemption: u64,
}

const KIB: u64 = 1 << 10;

impl Settings {
    pub fn new(random: &mut Random) -> Self {
        // With 5 s, the election timeout is the longest that etcd allows. Such a run has as many faults and requests as
        // others, over a longer simulated time.
        let heartbeat_interval =
            Duration::from_millis(random.weighted(&[(1, 100), (2, 250), (4, 500), (3, 1_000), (8, 5_000)]));
        let time_factor = heartbeat_interval.as_millis().div_ceil(500) as u32;
        // Small, so that members that were away need the whole state now and then.
        let snapshot_count_max = 40 << random.below(4);
        let snapshot_count_entries = random.between(20, snapshot_count_max);
        let node = NodeSettings {
            heartbeat_interval,
            election_timeout: 10 * heartbeat_interval,
            pre_vote: random.percent(90),
            snapshot_count_entries,
            snapshot_catchup_entries: random.below(snapshot_count_entries),
            log: LogSizes {
                segment_bytes: (4 * KIB) << random.below(7),
                batch_bytes_max: random.weighted(&[(1, 1), (1, 1_000), (3, 8 << 20)]),
                cache_bytes_max: random.weighted(&[(1, 4 << 10), (2, 8 << 20)]),
                purge_above_bytes: (32 * KIB) << random.below(10),
                ..LogSizes::default()
            },
            buffers: BufferSizes::within(random.weighted(&[(1, 8 << 20), (2, u64::MAX)])),
            ..NodeSettings::default()
        };
        let store = Options {
            cache_bytes: (256 * KIB) << random.below(4),
            memtable_bytes: (32 * KIB) << random.below(8),
            recent_records_bytes: (16 * KIB) << random.below(8),
            unwritten_history_bytes: 1 << random.between(8, 20),
            open_tables_max: 10 << random.below(4),
            // With small sizes, the few versions of a run are sorted on disk. With large ones, longer values are sorted.
            sort_bytes: 128 << random.below(15),
            separates_values: random.percent(80),
        };
        // The larger ones need more than half of what may be on the way to another member.
        let (large_value_bytes, quota_bytes) = random.weighted(&[(3, (1 << 20, 8 << 20)), (1, (9 << 20, 32 << 20))]);
        let limits = Limits {
            request_bytes_max: 16 << 20,
            watch_queue_bytes_max: random.weighted(&[(1, 300), (1, 3_000), (1, 256 << 10)]),
            ..Limits::default()
        };
        Settings {
            cluster: ClusterSettings {
                members: random.weighted(&[(7, 3), (2, 5), (1, 4)]),
                node,
                store,
                lease_checkpoint_interval: random
                    .weighted(&[(2, None), (1, Some(1)), (2, Some(5))])
                    .map(|seconds| time_factor * Duration::from_secs(seconds)),
                limits,
                quota_bytes,
                slow_disks: random.weighted(&[(4, (0, 1)), (4, (1, 40)), (1, (1, 100)), (1, (5, 40))]),
                drift_ppm_max: random.weighted(&[(1, 0), (2, 100), (1, 1_000)]),
            },
            latency: latency(random),
            load: load::Settings {
                clients_per_member: random.between(1, 3) as usize,
                lease_holders_per_member: random.below(3) as usize,
                watchers_per_member: random.between(0, 2) as usize,
                operations_per_second: random.weighted(&[(8, 2), (8, 6), (4, 40), (1, 200)]),
                lease_ttl_seconds: random.weighted(&[(2, (2, 7)), (1, (10, 30))]),
                time_factor,
                ..load::Settings::default()
            },
            large_value_bytes,
            calls_per_preemption: random.weighted(&[(2, 30), (4, 500), (4, 20_000)]),
        }
    }
}

/// Within a rack, between zones, or between regions.
pub fn latency(random: &mut Random) -> Latency {
    let (min_micros, max_micros) = random.weighted(&[(4, (50, 300)), (3, (500, 3_000)), (1, (5_000, 40_000))]);
    Latency {
        min_micros,
        max_micros,
        lost_one_in: random.weighted(&[(5, 0), (2, 5_000), (1, 300)]),
    }
}
