//! Metrics of the operator. Every metric is declared here, with its name and help.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, prometheus_text, text};
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use taffrail_crds::{ConditionType, EtcdCluster, ExternalEtcdStatus, is_true};

/// In seconds. A reconcile takes milliseconds, a step that waits for etcd up to some seconds.
const RECONCILE_BUCKETS: [f64; 10] = [0.005, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0];

/// One label and its value.
type Label = [(&'static str, String); 1];

/// All metrics of this process.
#[derive(Clone)]
pub struct Metrics {
    registry: Arc<Registry>,
    clusters: Clusters,
    is_leader: Gauge,
    unreadable: Family<Label, Counter>,
    reconcile_duration: Family<Label, Histogram, fn() -> Histogram>,
    reconcile_failures: Family<Label, Counter>,
    steps: Family<Label, Counter>,
}

/// The backups of one cluster. Unknown values are not shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BackupFigures {
    /// Unix time in seconds.
    pub last_success: Option<i64>,
    /// Unix time in seconds.
    pub last_verified: Option<i64>,
    /// Size of the newest good backup.
    pub last_size_bytes: Option<i64>,
    /// How long the newest good backup took, in seconds.
    pub duration: Option<i64>,
}

/// Declares the metrics with one or more series per cluster, with their names and help. The exporter adds `_total` to the
/// names of counters.
macro_rules! cluster_metrics {
    ($($table:ident { $($metric:ident $name:literal $help:literal;)* })*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        enum ClusterMetric {
            $($($metric,)*)*
        }
        use ClusterMetric::*;
        $(const $table: &[(ClusterMetric, &str, &str)] = &[$(($metric, $name, $help)),*];)*
    };
}

cluster_metrics! {
    GAUGES {
        Members "taffrail_operator_cluster_members" "Members that exist";
        ReadyMembers "taffrail_operator_cluster_ready_members" "Healthy voting members";
        DesiredMembers "taffrail_operator_cluster_desired_members" "Members that the EtcdCluster declares";
        UpdatedMembers "taffrail_operator_cluster_updated_members" "Members that run the declared template";
        HasQuorum "taffrail_operator_cluster_has_quorum" "1 if the cluster has a quorum and serves clients";
        NoSpace "taffrail_cluster_nospace" "1 if a member has reached its quota, so that the cluster rejects writes";
        Leader "taffrail_operator_cluster_leader" "1 for the current leader";
        Phase "taffrail_operator_cluster_phase" "1 for the current phase";
        Condition "taffrail_operator_cluster_condition" "1 for a condition that is True, otherwise 0";
        Restore "taffrail_operator_cluster_restore"
            "1 for the current phase of the restore that the cluster is bootstrapped from";
        ExternalReady "taffrail_external_etcd_ready" "1 if backups can be taken from an ExternalEtcd";
        ExternalCertificateExpiry "taffrail_external_etcd_certificate_expiry_seconds"
            "Unix time at which the client certificate of an ExternalEtcd expires";
        CertificateExpiry "taffrail_operator_certificate_expiry_seconds" "Unix time at which a certificate expires";
        BackupLastSuccess "taffrail_backup_last_success_timestamp_seconds" "Unix time of the newest good backup";
        BackupLastVerified "taffrail_backup_last_verified_timestamp_seconds"
            "Unix time at which a backup was last verified";
        BackupLastSize "taffrail_backup_last_size_bytes" "Stored size of the newest good backup";
        BackupDuration "taffrail_backup_duration_seconds" "Duration of the newest good backup";
        ChangesCompleteUntil "taffrail_changes_complete_until_timestamp_seconds"
            "Unix time until which all changes between the backups are stored";
    }
    COUNTERS {
        BackupFailures "taffrail_backup_failures" "Failed and unusable backups, by reason";
        Defragmentations "taffrail_defragmentations" "Finished EtcdDefragmentations, by outcome";
        ReclaimedBytes "taffrail_defragmentation_reclaimed_bytes" "Disk space that defragmentations have freed";
        AccessChanges "taffrail_access_changes"
            "Users and roles changed in etcd, because the declaration changed or to revert drift";
    }
}

/// The labels beside namespace and cluster.
type Labels = Vec<(&'static str, String)>;
type Series = BTreeMap<(ClusterMetric, Labels), i64>;

/// All series of all clusters, by namespace and name, so that they disappear together with their cluster.
#[derive(Clone, Default)]
struct Clusters(Arc<Mutex<BTreeMap<(String, String), Series>>>);

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::default();
        let metrics = Self {
            clusters: Clusters::default(),
            is_leader: Gauge::default(),
            unreadable: Family::default(),
            reconcile_duration: Family::new_with_constructor(|| Histogram::new(RECONCILE_BUCKETS)),
            reconcile_failures: Family::default(),
            steps: Family::default(),
            registry: Arc::default(),
        };
        // Alerts need an increase, and a series that begins with 1 has none.
        for kind in taffrail_crds::KINDS {
            let _ = metrics.unreadable.get_or_create(&[("kind", kind.name.to_owned())]);
        }
        let build: Family<Label, Gauge> = Family::default();
        build
            .get_or_create(&[("version", env!("CARGO_PKG_VERSION").to_owned())])
            .set(1);
        registry.register("taffrail_operator_build_info", "Version of the operator", build);
        registry.register(
            "taffrail_operator_is_leader",
            "1 if this operator is the leader and acts on clusters",
            metrics.is_leader.clone(),
        );
        registry.register(
            "taffrail_operator_unreadable_objects",
            "Reconciles of objects that this version cannot decode and ignores",
            metrics.unreadable.clone(),
        );
        registry.register(
            "taffrail_operator_reconcile_duration_seconds",
            "Duration of a reconcile of an EtcdCluster",
            metrics.reconcile_duration.clone(),
        );
        registry.register(
            "taffrail_operator_reconcile_failures",
            "Failed reconciles, by error",
            metrics.reconcile_failures.clone(),
        );
        registry.register(
            "taffrail_operator_steps",
            "Steps that changed a cluster, by kind",
            metrics.steps.clone(),
        );
        registry.register_collector(Box::new(metrics.clusters.clone()));
        Self {
            registry: Arc::new(registry),
            ..metrics
        }
    }
}

impl Metrics {
    /// Records that this operator has become the leader. It stays the leader until its process ends.
    pub fn became_leader(&self) {
        self.is_leader.set(1);
    }

    pub fn unreadable_object(&self, kind: &str) {
        self.unreadable.get_or_create(&[("kind", kind.to_owned())]).inc();
    }

    /// Records the duration of a reconcile of an EtcdCluster.
    pub fn reconciled(&self, took: Duration, is_ok: bool) {
        let outcome = if is_ok { "ok" } else { "error" };
        self.reconcile_duration
            .get_or_create(&[("outcome", outcome.to_owned())])
            .observe(took.as_secs_f64());
    }

    pub fn reconcile_failed(&self, error: &str) {
        self.reconcile_failures
            .get_or_create(&[("error", error.to_owned())])
            .inc();
    }

    pub fn step_applied(&self, kind: &str) {
        self.steps.get_or_create(&[("step", kind.to_owned())]).inc();
    }

    /// Sets the gauges of a cluster from its spec and status.
    pub fn set_cluster(&self, cluster: &EtcdCluster) {
        let status = cluster.status.clone().unwrap_or_default();
        let mut series = Series::from([
            ((Members, vec![]), status.replicas.into()),
            ((ReadyMembers, vec![]), status.ready_replicas.into()),
            ((DesiredMembers, vec![]), cluster.spec.replicas.into()),
            ((UpdatedMembers, vec![]), status.updated_replicas.into()),
            ((HasQuorum, vec![]), status.has(ConditionType::Available).into()),
            ((NoSpace, vec![]), status.has(ConditionType::NoSpace).into()),
        ]);
        let expiries = status.certificates.into_iter().filter_map(|one| {
            let expiry: Timestamp = one.not_after.parse().ok()?;
            Some(((CertificateExpiry, vec![("certificate", one.name)]), expiry.as_second()))
        });
        series.extend(expiries);
        let conditions = status.conditions.into_iter();
        series.extend(conditions.map(|one| {
            let holds = i64::from(one.status == "True");
            ((Condition, vec![("condition", one.type_)]), holds)
        }));
        let restore = status.restore.map(|one| format!("{:?}", one.phase));
        series.extend(restore.map(|phase| ((Restore, vec![("phase", phase)]), 1)));
        series.extend(status.leader.map(|member| ((Leader, vec![("member", member)]), 1)));
        series.extend(status.phase.map(|phase| ((Phase, vec![("phase", phase)]), 1)));
        let namespace = cluster.namespace().unwrap_or_default();
        self.clusters
            .replace(&namespace, &cluster.name_any(), Members..=CertificateExpiry, series);
    }

    pub fn set_external(&self, namespace: &str, name: &str, status: &ExternalEtcdStatus) {
        let is_ready = is_true(&status.conditions, ConditionType::Ready.name());
        let mut series = Series::from([((ExternalReady, vec![]), is_ready.into())]);
        let expiry = status
            .certificates
            .iter()
            .filter_map(|certificate| certificate.not_after.parse::<Timestamp>().ok())
            .min();
        series.extend(expiry.map(|expiry| ((ExternalCertificateExpiry, vec![]), expiry.as_second())));
        let backup_ready = (
            Condition,
            vec![("condition", ConditionType::BackupReady.name().to_owned())],
        );
        series.extend(status.backup.as_ref().map(|backup| (backup_ready, backup.ready.into())));
        self.clusters
            .replace(namespace, name, Members..=CertificateExpiry, series);
    }

    pub fn set_backups(&self, namespace: &str, cluster: &str, figures: &BackupFigures) {
        let values = [
            (BackupLastSuccess, figures.last_success),
            (BackupLastVerified, figures.last_verified),
            (BackupLastSize, figures.last_size_bytes),
            (BackupDuration, figures.duration),
        ];
        let known = values
            .into_iter()
            .filter_map(|(metric, value)| Some(((metric, vec![]), value?)));
        self.clusters
            .replace(namespace, cluster, BackupLastSuccess..=BackupDuration, known.collect());
    }

    /// `complete_until`: None if the schedule does not record changes.
    pub fn set_recorded_changes(&self, cluster: (String, String), schedule: &str, complete_until: Option<Timestamp>) {
        let mut clusters = self.clusters.lock();
        let series = clusters.entry(cluster).or_default();
        let key = (ChangesCompleteUntil, vec![("schedule", schedule.to_owned())]);
        match complete_until {
            Some(time) => series.insert(key, time.as_second()),
            None => series.remove(&key),
        };
    }

    /// Like [`Self::set_recorded_changes`], but only moves a time forward that is still shown.
    pub fn advance_recorded_changes(&self, cluster: &(String, String), schedule: &str, complete_until: Timestamp) {
        let key = (ChangesCompleteUntil, vec![("schedule", schedule.to_owned())]);
        if let Some(shown) = self.clusters.lock().get_mut(cluster).and_then(|all| all.get_mut(&key)) {
            *shown = complete_until.as_second().max(*shown);
        }
    }

    /// Keeps that metric only for some schedules, given by cluster and name.
    pub fn retain_recorded_changes(&self, keep: impl Fn(&(String, String), &str) -> bool) {
        for (cluster, series) in self.clusters.lock().iter_mut() {
            series.retain(|(metric, labels), _| {
                *metric != ChangesCompleteUntil || labels.iter().all(|(_, schedule)| keep(cluster, schedule))
            });
        }
    }

    pub fn backup_failed(&self, namespace: &str, cluster: &str, reason: &str) {
        let labels = vec![("reason", reason.to_owned())];
        self.clusters.add(namespace, cluster, BackupFailures, labels, 1);
    }

    pub fn defragmented(&self, namespace: &str, cluster: &str, succeeded: bool) {
        let outcome = if succeeded { "succeeded" } else { "failed" };
        let labels = vec![("outcome", outcome.to_owned())];
        self.clusters.add(namespace, cluster, Defragmentations, labels, 1);
    }

    pub fn reclaimed(&self, namespace: &str, cluster: &str, bytes: i64) {
        self.clusters
            .add(namespace, cluster, ReclaimedBytes, vec![], bytes.max(0));
    }

    /// Records that a user or role in etcd was changed. `drifted`: to revert a change made outside Kubernetes.
    pub fn access_changed(&self, namespace: &str, cluster: &str, kind: &str, drifted: bool) {
        let cause = if drifted { "drift" } else { "declared" };
        let labels = vec![("kind", kind.to_owned()), ("cause", cause.to_owned())];
        self.clusters.add(namespace, cluster, AccessChanges, labels, 1);
    }

    /// Drops all series of a deleted cluster.
    pub fn forget(&self, namespace: &str, cluster: &str) {
        self.clusters.lock().remove(&(namespace.to_owned(), cluster.to_owned()));
    }

    /// Returns content type and text of a scrape. `accept`: the request's header of that name.
    pub fn scrape(&self, accept: &str) -> (&'static str, String) {
        let mut page = String::new();
        // Writing to a string cannot fail.
        if accept.contains("application/openmetrics-text") {
            let _ = text::encode(&mut page, &self.registry);
            ("application/openmetrics-text; version=1.0.0; charset=utf-8", page)
        } else {
            let _ = prometheus_text::encode(&mut page, &self.registry);
            (prometheus_text::CONTENT_TYPE, page)
        }
    }
}

impl Clusters {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, String), Series>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces all series of the metrics in `range`.
    fn replace(&self, namespace: &str, cluster: &str, range: std::ops::RangeInclusive<ClusterMetric>, series: Series) {
        let mut clusters = self.lock();
        let shown = clusters.entry((namespace.to_owned(), cluster.to_owned())).or_default();
        shown.retain(|(metric, _), _| !range.contains(metric));
        shown.extend(series);
    }

    fn add(&self, namespace: &str, cluster: &str, metric: ClusterMetric, labels: Labels, by: i64) {
        let mut clusters = self.lock();
        let shown = clusters.entry((namespace.to_owned(), cluster.to_owned())).or_default();
        *shown.entry((metric, labels)).or_default() += by;
    }
}

impl fmt::Debug for Clusters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clusters")
    }
}

impl Collector for Clusters {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        for (metric, name, help) in GAUGES {
            self.encode_metric(&mut encoder, *metric, name, help, ConstGauge::new)?;
        }
        for (metric, name, help) in COUNTERS {
            let counter = |value: i64| ConstCounter::new(value.unsigned_abs());
            self.encode_metric(&mut encoder, *metric, name, help, counter)?;
        }
        Ok(())
    }
}

impl Clusters {
    fn encode_metric<M: EncodeMetric>(
        &self,
        encoder: &mut DescriptorEncoder,
        metric: ClusterMetric,
        name: &str,
        help: &str,
        value: impl Fn(i64) -> M,
    ) -> fmt::Result {
        let clusters = self.lock();
        let mut family = encoder.encode_descriptor(name, help, None, value(0).metric_type())?;
        for ((namespace, cluster), series) in clusters.iter() {
            let of_metric = series
                .range((metric, vec![])..)
                .take_while(|((one, _), _)| *one == metric);
            for ((_, others), number) in of_metric {
                let mut labels = vec![("namespace", namespace.clone()), ("cluster", cluster.clone())];
                labels.extend(others.iter().cloned());
                value(*number).encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::cluster;

    fn page(metrics: &Metrics) -> String {
        metrics.scrape("text/plain").1
    }

    fn assert_lines(metrics: &Metrics, lines: &[&str]) {
        let text = page(metrics);
        for line in lines {
            assert!(text.lines().any(|one| one == *line), "{line} is missing in\n{text}");
        }
    }

    fn with_status(status: serde_json::Value) -> EtcdCluster {
        let mut cluster = cluster();
        cluster.status = serde_json::from_value(status).unwrap();
        cluster
    }

    #[test]
    fn a_cluster_is_shown_as_it_is_and_disappears_completely() {
        let metrics = Metrics::default();
        let condition = json!({"type": "Available", "status": "True", "reason": "x", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z"});
        let before = json!({"replicas": 3, "readyReplicas": 2, "leader": "a-0", "phase": "Running",
            "certificates": [{"name": "server", "notAfter": "1970-01-02T00:00:00Z"}], "conditions": [condition]});
        metrics.set_cluster(&with_status(before));
        let figures = BackupFigures {
            last_success: Some(1000),
            last_size_bytes: Some(7),
            ..BackupFigures::default()
        };
        metrics.set_backups("ns", "a", &figures);
        metrics.backup_failed("ns", "a", "NoSuchBucket");
        metrics.reclaimed("ns", "a", 4096);
        metrics.reclaimed("ns", "a", -1);
        metrics.defragmented("ns", "a", true);
        metrics.access_changed("ns", "a", "user", false);
        metrics.access_changed("ns", "a", "role", true);
        assert_lines(
            &metrics,
            &[
                r#"taffrail_operator_cluster_ready_members{namespace="ns",cluster="a"} 2"#,
                r#"taffrail_operator_cluster_has_quorum{namespace="ns",cluster="a"} 1"#,
                r#"taffrail_operator_cluster_leader{namespace="ns",cluster="a",member="a-0"} 1"#,
                r#"taffrail_operator_cluster_condition{namespace="ns",cluster="a",condition="Available"} 1"#,
                r#"taffrail_operator_certificate_expiry_seconds{namespace="ns",cluster="a",certificate="server"} 86400"#,
                r#"taffrail_cluster_nospace{namespace="ns",cluster="a"} 0"#,
                r#"taffrail_backup_last_success_timestamp_seconds{namespace="ns",cluster="a"} 1000"#,
                r#"taffrail_backup_last_size_bytes{namespace="ns",cluster="a"} 7"#,
                r#"taffrail_backup_failures_total{namespace="ns",cluster="a",reason="NoSuchBucket"} 1"#,
                r#"taffrail_defragmentation_reclaimed_bytes_total{namespace="ns",cluster="a"} 4096"#,
                r#"taffrail_defragmentations_total{namespace="ns",cluster="a",outcome="succeeded"} 1"#,
                r#"taffrail_access_changes_total{namespace="ns",cluster="a",kind="user",cause="declared"} 1"#,
                r#"taffrail_access_changes_total{namespace="ns",cluster="a",kind="role",cause="drift"} 1"#,
            ],
        );
        let unknown = "taffrail_backup_last_verified_timestamp_seconds{";
        assert!(!page(&metrics).contains(unknown), "unknown values are not shown");
        metrics.set_cluster(&with_status(json!({"leader": "a-1", "phase": "Running"})));
        let text = page(&metrics);
        assert!(text.contains("a-1") && !text.contains("a-0"), "one leader at a time");
        assert!(text.contains("NoSuchBucket"), "counters stay");
        metrics.forget("ns", "a");
        assert!(!page(&metrics).contains(r#"cluster="a""#));
    }

    #[test]
    fn the_work_of_the_process_is_counted() {
        let metrics = Metrics::default();
        assert_lines(
            &metrics,
            &[
                "taffrail_operator_is_leader 0",
                r#"taffrail_operator_unreadable_objects_total{kind="EtcdBackup"} 0"#,
            ],
        );
        metrics.became_leader();
        metrics.unreadable_object("EtcdBackup");
        metrics.reconciled(Duration::from_millis(30), true);
        metrics.reconciled(Duration::from_millis(30), false);
        metrics.reconcile_failed("etcd");
        metrics.step_applied("AddLearner");
        let build = concat!(
            r#"taffrail_operator_build_info{version=""#,
            env!("CARGO_PKG_VERSION"),
            r#""} 1"#
        );
        assert_lines(
            &metrics,
            &[
                build,
                "taffrail_operator_is_leader 1",
                r#"taffrail_operator_unreadable_objects_total{kind="EtcdBackup"} 1"#,
                r#"taffrail_operator_reconcile_duration_seconds_bucket{outcome="ok",le="0.05"} 1"#,
                r#"taffrail_operator_reconcile_failures_total{error="etcd"} 1"#,
                r#"taffrail_operator_steps_total{step="AddLearner"} 1"#,
            ],
        );
    }

    #[test]
    fn openmetrics_is_served_on_request() {
        let (kind, text) = Metrics::default().scrape("application/openmetrics-text;version=1.0.0,text/plain;q=0.5");
        assert!(kind.starts_with("application/openmetrics-text"));
        assert!(text.ends_with("# EOF\n"), "{text}");
    }
}
