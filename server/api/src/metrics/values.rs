//! Metrics whose values are read when the page is scraped.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{
    DescriptorEncoder, EncodeCounterValue, EncodeGaugeValue, EncodeLabelSet, EncodeMetric,
};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use taffrail_member::{MemberId, histogram};

use super::Process;
use crate::Api;
use crate::status::member_refusal;

/// Writes metrics to a page.
pub(crate) struct Page<'a>(DescriptorEncoder<'a>);

impl Page<'_> {
    fn gauge<V: EncodeGaugeValue + Clone>(&mut self, name: &str, help: &str, value: V) -> fmt::Result {
        let gauge = ConstGauge::new(value);
        gauge.encode(self.0.encode_descriptor(name, help, None, MetricType::Gauge)?)
    }

    /// Writes a counter. `name` has no `_total`.
    fn counter<V: EncodeCounterValue + Clone>(&mut self, name: &str, help: &str, value: V) -> fmt::Result {
        let counter = ConstCounter::new(value);
        counter.encode(self.0.encode_descriptor(name, help, None, MetricType::Counter)?)
    }

    pub fn gauges<L: EncodeLabelSet>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (L, i64)>,
    ) -> fmt::Result {
        self.series(
            name,
            help,
            MetricType::Gauge,
            series
                .into_iter()
                .map(|(labels, value)| (labels, ConstGauge::new(value))),
        )
    }

    pub fn counters<L: EncodeLabelSet>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (L, u64)>,
    ) -> fmt::Result {
        self.series(
            name,
            help,
            MetricType::Counter,
            series
                .into_iter()
                .map(|(labels, value)| (labels, ConstCounter::new(value))),
        )
    }

    /// Writes a family, or nothing if it is empty.
    fn series<L: EncodeLabelSet, M: EncodeMetric>(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        series: impl Iterator<Item = (L, M)>,
    ) -> fmt::Result {
        let mut series = series.peekable();
        if series.peek().is_none() {
            return Ok(());
        }
        let mut family = self.0.encode_descriptor(name, help, None, kind)?;
        for (labels, metric) in series {
            metric.encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

pub(super) struct Values(pub Api);

impl fmt::Debug for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Values")
    }
}

impl Collector for Values {
    fn encode(&self, encoder: DescriptorEncoder) -> fmt::Result {
        let mut page = Page(encoder);
        self.member(&mut page)?;
        self.store(&mut page)?;
        self.constants(&mut page)?;
        self.labelled(&mut page)?;
        self.overload(&mut page)?;
        process(&mut page)?;
        unused(&mut page)
    }
}

/// Writes one metric per line: kind, name, help text and value.
macro_rules! write_values {
    ($page:ident, $($kind:ident $name:literal, $help:literal => $value:expr;)*) => {
        $($page.$kind($name, $help, $value)?;)*
    };
}

impl Values {
    fn member(&self, page: &mut Page) -> fmt::Result {
        let member = self.0.member();
        let (progress, proposals) = (member.progress(), member.proposals());
        write_values! { page,
            gauge "etcd_server_has_leader", "1 if a leader exists" => i64::from(member.leader().is_some());
            gauge "etcd_server_is_leader", "1 if this member is the leader" => i64::from(member.is_leader());
            gauge "etcd_server_is_learner", "1 if this member is a learner" => i64::from(member.is_learner());
            gauge "etcd_server_proposals_committed_total", "Index of the last committed entry" => progress.committed_index;
            gauge "etcd_server_proposals_applied_total", "Index of the last applied entry" => progress.applied_index;
            gauge "etcd_server_proposals_pending", "Proposals waiting to be applied" => proposals.pending;
            counter "etcd_server_proposals_failed", "Failed proposals" => proposals.failed;
            gauge "etcd_server_quota_backend_bytes", "Storage quota in bytes, -1 without a quota"
                => member.config().quota_bytes.map_or(-1, u64::cast_signed);
        }
        Ok(())
    }

    fn store(&self, page: &mut Page) -> fmt::Result {
        let member = self.0.member();
        let status = member.status();
        write_values! { page,
            gauge "etcd_mvcc_db_total_size_in_bytes", "Size of the store" => status.sizes.total_bytes;
            gauge "etcd_mvcc_db_total_size_in_use_in_bytes", "Size of the store in use" => status.sizes.in_use_bytes;
            gauge "taffrail_store_disk_size_in_bytes", "Disk space used by the store" => status.sizes.disk_bytes;
            gauge "etcd_debugging_mvcc_keys_total", "Number of keys" => status.sizes.keys;
            gauge "etcd_debugging_mvcc_current_revision", "Current revision" => status.revision;
            gauge "etcd_debugging_mvcc_compact_revision", "Revision of the last compaction" => status.compact_revision;
            gauge "etcd_debugging_auth_revision", "Revision of users and roles" => member.view().auth().revision();
        }
        Ok(())
    }

    /// Facts that Prometheus expects as labels of the constant 1.
    fn constants(&self, page: &mut Page) -> fmt::Result {
        let member = self.0.member();
        let cluster = member.view().cluster_version().unwrap_or_default();
        let cluster = cluster.rsplit_once('.').map_or("", |(minor, _)| minor);
        let id = format!("{:x}", member.id());
        let version = member.config().version.as_str();
        write_values! { page,
            gauges "etcd_server_version", "Version of etcd that this member implements"
                => [([("server_version", version)], 1)];
            gauges "etcd_cluster_version", "Version of etcd that the cluster has agreed on"
                => [([("cluster_version", cluster)], 1)];
            gauges "etcd_server_id", "ID of this member" => [([("server_id", id)], 1)];
            gauges "etcd_server_go_version", "Always none, because this is not a Go program"
                => [([("server_go_version", "none")], 1)];
            gauges "taffrail_build_info", "Version of Taffrail" => [([("version", env!("CARGO_PKG_VERSION"))], 1)];
        }
        Ok(())
    }

    fn labelled(&self, page: &mut Page) -> fmt::Result {
        let member = self.0.member();
        let own = member.id();
        let active = member.active_peers();
        let ids: Vec<u64> = member.members().into_iter().map(|member| member.id).collect();
        let pair = |id: u64| [("Local", MemberId(own)), ("Remote", MemberId(id))];
        let known = ids.iter().map(|id| (pair(*id), 1));
        let peers = ids.iter().filter(|id| **id != own);
        let connected = peers.map(|id| (pair(*id), i64::from(active.contains_key(id))));
        page.gauges("etcd_network_known_peers", "1 for each member of the cluster", known)?;
        page.gauges(
            "etcd_network_active_peers",
            "1 for each peer that is connected",
            connected,
        )?;

        let alarms = member.view().alarms();
        let alarms = alarms.iter().map(|alarm| {
            let id = format!("{:x}", alarm.member_id);
            (
                [
                    ("alarm_type", alarm.alarm().as_str_name().to_owned()),
                    ("server_id", id),
                ],
                1,
            )
        });
        page.gauges("etcd_debugging_server_alarms", "1 for each active alarm", alarms)?;

        let features = self.0.0.config.features.iter();
        let features = features.map(|gate| ([("name", gate.name), ("stage", gate.stage)], i64::from(gate.enabled)));
        page.gauges(
            "etcd_server_feature_enabled",
            "1 for each enabled feature gate",
            features,
        )?;

        let refused = member.promotions_refused().get().into_iter().map(|(error, count)| {
            let reason = member_refusal(&error).map_or("etcdserver: refused", |refusal| refusal.text);
            ([("Reason", reason)], count)
        });
        let help = "Learners that were not promoted, by the error returned to the client";
        page.counters("etcd_server_learner_promote_failures", help, refused)
    }

    fn overload(&self, page: &mut Page) -> fmt::Result {
        let api = &self.0.0;
        write_values! { page,
            gauge "taffrail_requests_waiting", "Requests waiting for a slot" => api.overload.waiting() as u64;
            counter "taffrail_requests_refused", "Requests rejected because of overload" => api.overload.refused();
            gauge "taffrail_request_memory_bytes", "Memory reserved for requests and responses" => api.overload.memory.used_bytes() as u64;
            gauge "taffrail_request_memory_bytes_max", "Budget for requests and responses" => api.config.overload.budget_bytes as u64;
            gauge "taffrail_watch_memory_bytes", "Memory of events that wait for their clients" => api.member.watch_memory().used_bytes() as u64;
            counter "taffrail_stalled_connections_closed", "Connections closed because they held memory that others waited for" => api.overload.memory.closed_connections();
        }
        api.usage.encode(page)?;
        api.watchers.encode(page)
    }
}

fn process(page: &mut Page) -> fmt::Result {
    let process = Process::read();
    write_values! { page,
        counter "process_cpu_seconds", "User and system CPU time in seconds" => process.cpu_s;
        counter "process_network_receive_bytes", "Bytes received by the process over the network"
            => process.received_bytes;
        counter "process_network_transmit_bytes", "Bytes sent by the process over the network" => process.sent_bytes;
        gauge "process_resident_memory_bytes", "Resident memory in bytes" => process.resident_bytes;
        gauge "process_virtual_memory_bytes", "Virtual memory in bytes" => process.virtual_bytes;
        gauge "process_virtual_memory_max_bytes", "Maximum virtual memory in bytes" => process.virtual_max_bytes;
        gauge "go_threads", "Threads of the process" => process.threads;
        gauge "process_open_fds", "Open file descriptors" => process.open_fds;
        gauge "process_max_fds", "Maximum number of open file descriptors" => process.max_fds;
        gauge "os_fd_used", "Open file descriptors" => process.open_fds;
        gauge "os_fd_limit", "Maximum number of open file descriptors" => process.max_fds;
    }
    Ok(())
}

/// Metrics of parts of etcd that do not exist here: the v2 store, the proxy, and pauses of bbolt and the index.
fn unused(page: &mut Page) -> fmt::Result {
    const HELP: &str = "Always 0, because this part of etcd does not exist here";
    for name in [
        "etcd_debugging_store_expires",
        "etcd_debugging_store_watch_requests",
        "etcd_grpc_proxy_events_coalescing",
    ] {
        page.counter(name, HELP, 0_u64)?;
    }
    for name in [
        "etcd_debugging_store_watchers",
        "etcd_grpc_proxy_cache_hits_total",
        "etcd_grpc_proxy_cache_keys_total",
        "etcd_grpc_proxy_cache_misses_total",
        "etcd_grpc_proxy_watchers_coalescing_total",
    ] {
        page.gauge(name, HELP, 0_i64)?;
    }
    for (name, first_bound, bounds) in [
        (
            "etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
            0.001,
            14,
        ),
        ("etcd_debugging_disk_backend_commit_spill_duration_seconds", 0.001, 14),
        ("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", 1.0, 13),
        (
            "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
            0.5,
            14,
        ),
        ("etcd_debugging_snap_save_marshalling_duration_seconds", 0.001, 14),
    ] {
        let histogram = histogram(first_bound, bounds);
        histogram.encode(page.0.encode_descriptor(name, HELP, None, MetricType::Histogram)?)?;
    }
    Ok(())
}

/// Returns in the text format what `write` adds to a page.
#[cfg(test)]
pub(crate) fn text_of(write: impl Fn(&mut Page) -> fmt::Result + Send + Sync + 'static) -> String {
    struct Written<F>(F);

    impl<F> fmt::Debug for Written<F> {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("Written")
        }
    }

    impl<F: Fn(&mut Page) -> fmt::Result + Send + Sync + 'static> Collector for Written<F> {
        fn encode(&self, encoder: DescriptorEncoder) -> fmt::Result {
            (self.0)(&mut Page(encoder))
        }
    }

    let mut registry = prometheus_client::registry::Registry::default();
    registry.register_collector(Box::new(Written(write)));
    super::encode(&registry, &Default::default()).1
}
