//! Metrics of the raft log, raft snapshots and connections to peers, with etcd's names and buckets.

use std::fmt::{self, Write};
use std::time::Duration;

use prometheus_client::encoding::{EncodeLabelValue, LabelValueEncoder};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

/// Declares a struct of metrics. Each line has the help text, the field with its type, the initial value unless it is
/// the default, and the name. The exporter adds `_total` to the names of counters.
#[macro_export]
macro_rules! metrics {
    ($(#[$doc:meta])* $vis:vis struct $struct:ident {
        $(#[doc = $help:literal] $field:ident: $type:ty $(= $new:expr)? => $name:literal,)*
    }) => {
        $(#[$doc])*
        #[derive(Debug)]
        $vis struct $struct { $(#[doc = $help] pub $field: $type,)* }

        impl Default for $struct {
            fn default() -> Self {
                Self { $($field: $crate::metrics!(@new $($new)?),)* }
            }
        }

        impl $struct {
            /// Adds the metrics to a registry for one scrape.
            pub fn register(&self, registry: &mut prometheus_client::registry::Registry) {
                $(registry.register($name, $help.trim_start(), self.$field.clone());)*
            }
        }
    };
    (@new) => { Default::default() };
    (@new $new:expr) => { $new };
}

/// Returns a histogram whose buckets start at `first_bound` and double.
pub fn histogram(first_bound: f64, bounds: u16) -> Histogram {
    Histogram::new(exponential_buckets(first_bound, 2.0, bounds))
}

/// A member id, which etcd writes in hexadecimal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct MemberId(pub u64);

impl EncodeLabelValue for MemberId {
    fn encode(&self, encoder: &mut LabelValueEncoder) -> fmt::Result {
        write!(encoder, "{:x}", self.0)
    }
}

type PeerLabel = [(&'static str, MemberId); 1];
type PeerCounter = Family<PeerLabel, Counter>;
type PeerHistogram = Family<PeerLabel, Histogram, fn() -> Histogram>;

fn to(id: u64) -> PeerLabel {
    [("To", MemberId(id))]
}

fn from(id: u64) -> PeerLabel {
    [("From", MemberId(id))]
}

fn transfer_times() -> PeerHistogram {
    Family::new_with_constructor(|| histogram(0.1, 10))
}

metrics! {
    /// Recorded by the threads that do the work. All methods are quick.
    pub struct NodeMetrics {
        /// Latency of fsync of the raft log
        wal_fsync: Histogram = histogram(0.001, 14) => "etcd_disk_wal_fsync_duration_seconds",
        /// Latency of writes to the raft log
        wal_write: Histogram = histogram(0.001, 14) => "etcd_disk_wal_write_duration_seconds",
        /// Bytes written to the raft log
        wal_write_bytes: Gauge => "etcd_disk_wal_write_bytes_total",
        /// Latency of applying a batch of entries to the store
        backend_commit: Histogram = histogram(0.001, 14) => "etcd_disk_backend_commit_duration_seconds",
        /// Latency of making the store durable for a raft snapshot
        backend_snapshot: Histogram = histogram(0.01, 17) => "etcd_disk_backend_snapshot_duration_seconds",
        /// Latency of fsync of a raft snapshot
        snapshot_fsync: Histogram = histogram(0.001, 14) => "etcd_snap_fsync_duration_seconds",
        /// Latency of saving a raft snapshot
        snapshot_save: Histogram = histogram(0.001, 14) => "etcd_debugging_snap_save_total_duration_seconds",
        /// Latency of fsync of a received snapshot
        received_fsync: Histogram = histogram(0.001, 14) => "etcd_snap_db_fsync_duration_seconds",
        /// Latency of saving a received snapshot
        received_save: Histogram = histogram(0.1, 10) => "etcd_snap_db_save_total_duration_seconds",
        /// 1 while a received snapshot replaces the store
        installing: Gauge => "etcd_server_snapshot_apply_in_progress_total",
        /// 1 while this member has a leader although a peer reports its removal
        split_brain: Gauge => "taffrail_split_brain",
        /// Requests of removed members that were refused
        removed_peer_requests: Counter => "taffrail_removed_peer_requests",
        /// Bytes sent to peers
        sent_bytes: PeerCounter => "etcd_network_peer_sent_bytes",
        /// Bytes received from peers
        received_bytes: PeerCounter => "etcd_network_peer_received_bytes",
        /// Failed sends to peers
        send_failures: PeerCounter => "etcd_network_peer_sent_failures",
        /// Failed receives from peers
        receive_failures: PeerCounter => "etcd_network_peer_received_failures",
        /// Round-trip times to peers
        round_trip: PeerHistogram = Family::new_with_constructor(|| histogram(0.0001, 16))
            => "etcd_network_peer_round_trip_time_seconds",
        /// Connections to peers that were lost
        disconnected: Family<[(&'static str, MemberId); 2], Counter> => "etcd_network_disconnected_peers",
        /// Raft snapshots sent
        snapshots_sent: PeerCounter => "etcd_network_snapshot_send_success",
        /// Raft snapshots that could not be sent
        snapshot_send_failures: PeerCounter => "etcd_network_snapshot_send_failures",
        /// Raft snapshots being sent
        snapshots_sending: Family<PeerLabel, Gauge> => "etcd_network_snapshot_send_inflights_total",
        /// Duration of sending a raft snapshot
        snapshot_send_time: PeerHistogram = transfer_times() => "etcd_network_snapshot_send_total_duration_seconds",
        /// Raft snapshots received
        snapshots_received: PeerCounter => "etcd_network_snapshot_receive_success",
        /// Raft snapshots that could not be received
        snapshot_receive_failures: PeerCounter => "etcd_network_snapshot_receive_failures",
        /// Raft snapshots being received
        snapshots_receiving: Family<PeerLabel, Gauge> => "etcd_network_snapshot_receive_inflights_total",
        /// Duration of receiving a raft snapshot
        snapshot_receive_time: PeerHistogram = transfer_times()
            => "etcd_network_snapshot_receive_total_duration_seconds",
    }
}

impl NodeMetrics {
    /// Creates all series of a peer, so that their rate is defined before anything happens.
    pub fn add_peer(&self, own: u64, peer: u64) {
        for counter in [
            &self.sent_bytes,
            &self.send_failures,
            &self.snapshots_sent,
            &self.snapshot_send_failures,
        ] {
            drop(counter.get_or_create(&to(peer)));
        }
        for counter in [
            &self.received_bytes,
            &self.receive_failures,
            &self.snapshots_received,
            &self.snapshot_receive_failures,
        ] {
            drop(counter.get_or_create(&from(peer)));
        }
        drop(self.round_trip.get_or_create(&to(peer)));
        drop(self.snapshots_sending.get_or_create(&to(peer)));
        drop(self.snapshot_send_time.get_or_create(&to(peer)));
        drop(self.snapshots_receiving.get_or_create(&from(peer)));
        drop(self.snapshot_receive_time.get_or_create(&from(peer)));
        drop(self.disconnected.get_or_create(&connection(own, peer)));
    }

    pub(crate) fn log_written(&self, took: Duration, bytes: u64) {
        self.wal_write.observe(took.as_secs_f64());
        self.wal_write_bytes.inc_by(bytes.cast_signed());
    }

    /// Records that the store was made durable for a raft snapshot.
    pub(crate) fn snapshot_persisted(&self, took: Duration) {
        for histogram in [&self.backend_snapshot, &self.snapshot_fsync, &self.snapshot_save] {
            histogram.observe(took.as_secs_f64());
        }
    }

    pub(crate) fn peer_sent(&self, peer: u64, bytes: u64) {
        self.sent_bytes.get_or_create(&to(peer)).inc_by(bytes);
    }

    pub(crate) fn peer_received(&self, peer: u64, bytes: u64) {
        self.received_bytes.get_or_create(&from(peer)).inc_by(bytes);
    }

    pub(crate) fn peer_send_failed(&self, peer: u64) {
        self.send_failures.get_or_create(&to(peer)).inc();
    }

    pub(crate) fn peer_receive_failed(&self, peer: u64) {
        self.receive_failures.get_or_create(&from(peer)).inc();
    }

    pub(crate) fn peer_round_trip(&self, peer: u64, took: Duration) {
        self.round_trip.get_or_create(&to(peer)).observe(took.as_secs_f64());
    }

    pub(crate) fn peer_disconnected(&self, own: u64, peer: u64) {
        self.disconnected.get_or_create(&connection(own, peer)).inc();
    }

    pub(crate) fn snapshot_send_started(&self, peer: u64) {
        self.snapshots_sending.get_or_create(&to(peer)).inc();
    }

    pub(crate) fn snapshot_send_finished(&self, peer: u64, success: bool, took: Duration) {
        self.snapshots_sending.get_or_create(&to(peer)).dec();
        if success {
            self.snapshots_sent.get_or_create(&to(peer)).inc();
            self.snapshot_send_time
                .get_or_create(&to(peer))
                .observe(took.as_secs_f64());
        } else {
            self.snapshot_send_failures.get_or_create(&to(peer)).inc();
        }
    }

    pub(crate) fn snapshot_receive_started(&self, peer: u64) {
        self.snapshots_receiving.get_or_create(&from(peer)).inc();
    }

    pub(crate) fn snapshot_receive_finished(&self, peer: u64, success: bool, took: Duration) {
        self.received_save.observe(took.as_secs_f64());
        self.snapshots_receiving.get_or_create(&from(peer)).dec();
        if success {
            self.snapshots_received.get_or_create(&from(peer)).inc();
            self.snapshot_receive_time
                .get_or_create(&from(peer))
                .observe(took.as_secs_f64());
        } else {
            self.snapshot_receive_failures.get_or_create(&from(peer)).inc();
        }
    }
}

/// The labels of a connection between two members.
fn connection(own: u64, peer: u64) -> [(&'static str, MemberId); 2] {
    [("Local", MemberId(own)), ("Remote", MemberId(peer))]
}
