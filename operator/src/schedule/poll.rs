//! Keeps the metric for the alert TaffrailChangesNotStored fresh between two reconciles, each of which costs ten calls of
//! the API server.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::{ObjectRef, Store};
use taffrail_crds::EtcdBackupSchedule;

use super::changes::complete_until;
use crate::names::ClusterKey;
use crate::state::context::{Context, Outlets};
use crate::state::recorders::schedule_key;
use crate::work::result::read_status;

const INTERVAL: Duration = Duration::from_secs(15);
const CONCURRENCY: usize = 64;

type Schedules = Store<DeserializeGuard<EtcdBackupSchedule>>;

/// `schedules`: those that exist, for each watched namespace.
pub async fn poll_recorders(context: Arc<Context>, schedules: Vec<Schedules>) {
    loop {
        let pause = tokio::time::sleep(INTERVAL);
        forget_deleted(&context.outlets, &schedules);
        ask_recorders(&context).await;
        pause.await;
    }
}

/// A recorder that does not answer is reported by the next reconcile, and by the metric that stands still.
async fn ask_recorders(context: &Context) {
    let recorders = futures::stream::iter(context.outlets.recorders.all());
    let asked = recorders.for_each_concurrent(CONCURRENCY, |((cluster, schedule), pod)| async move {
        let stored = read_status(context, &pod).await.ok();
        if let Some(until) = stored.as_ref().and_then(complete_until) {
            let metrics = &context.outlets.metrics;
            metrics.advance_recorded_changes(&cluster, &schedule, until);
        }
    });
    asked.await;
}

/// Otherwise the metric of a deleted schedule would raise the alert for ever.
fn forget_deleted(outlets: &Outlets, schedules: &[Schedules]) {
    let exists = |cluster: &ClusterKey, name: &str| {
        let reference = ObjectRef::new(name).within(&cluster.0);
        let mut found = schedules.iter().filter_map(|store| store.get(&reference));
        found.any(|one| one.0.as_ref().ok().is_none_or(|one| schedule_key(one).0 == *cluster))
    };
    outlets.recorders.retain(exists);
    outlets.metrics.retain_recorded_changes(exists);
}

#[cfg(test)]
mod tests {
    use kube::runtime::watcher::Event;
    use serde_json::{from_value, json};

    use super::*;
    use crate::testing::{ApiServer, FakeAuth};

    #[tokio::test]
    async fn the_metric_follows_a_recorder_that_answers_and_ends_with_its_schedule() {
        let etcd = Arc::new(FakeAuth::default());
        let context = Context {
            client: ApiServer::default().client("ns"),
            etcd: etcd.clone(),
            clock: Arc::new(jiff::Timestamp::now),
            settings: Arc::default(),
            outlets: Outlets::default(),
        };
        let template = json!({"clusterRef": {"name": "a"}, "target": {"s3": {"bucket": "b"}}});
        let spec = json!({"schedule": "@daily", "template": template});
        let schedule = from_value(json!({"metadata": {"name": "s", "namespace": "ns"}, "spec": spec})).unwrap();
        let pod = from_value(json!({"status": {"phase": "Running", "podIP": "10.0.0.1"}})).unwrap();
        let (outlets, (cluster, name)) = (&context.outlets, schedule_key(&schedule));
        outlets.recorders.note(&schedule, Some(&pod));
        let reconciled = jiff::Timestamp::from_second(5).ok();
        outlets.metrics.set_recorded_changes(cluster, &name, reconciled);

        let shown_after = async |until: Option<&str>| {
            etcd.state().status_page = until.map(|until| json!({"completeUntil": until}).to_string());
            ask_recorders(&context).await;
            let page = outlets.metrics.scrape("text/plain").1;
            let line = page.lines().find(|line| line.contains("schedule=\"s\""))?;
            line.rsplit(' ').next()?.parse::<f64>().ok()
        };
        assert_eq!(shown_after(None).await, Some(5.0));
        assert_eq!(shown_after(Some("1970-01-01T00:00:20Z")).await, Some(20.0));
        assert_eq!(shown_after(None).await, Some(20.0));
        let (store, mut writer) = kube::runtime::reflector::store();
        let (stores, object) = ([store], DeserializeGuard(Ok(schedule)));
        writer.apply_watcher_event(&Event::Apply(object.clone()));
        forget_deleted(outlets, &stores);
        assert_eq!(shown_after(Some("1970-01-01T00:00:25Z")).await, Some(25.0));
        writer.apply_watcher_event(&Event::Delete(object));
        forget_deleted(outlets, &stores);
        assert_eq!(shown_after(Some("1970-01-01T00:00:30Z")).await, None);
        assert!(outlets.recorders.all().is_empty());
    }
}
