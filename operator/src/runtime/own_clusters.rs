//! Keeps controllers away from the backups, schedules, users and roles of clusters that another operator manages.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{Either, Ready, ready};
use kube::ResourceExt;
use kube::runtime::controller::Action;
use kube::runtime::reflector::{ObjectRef, Store};
use taffrail_crds::EtcdCluster;

use super::object_controller::Guarded;
use crate::cluster::ownership::{FOREIGN_INTERVAL, other_operator};
use crate::error::Error;
use crate::kube::objects::Managed;
use crate::state::context::Context;

const UNSYNCED_INTERVAL: Duration = Duration::from_secs(1);

type Skipped = Ready<Result<Action, Error>>;

#[derive(Clone)]
pub struct OwnClusters {
    pub store: Store<Guarded<EtcdCluster>>,
    /// Whether the store has all clusters.
    pub is_synced: Arc<AtomicBool>,
}

impl OwnClusters {
    /// Returns a reconcile function that skips the objects of other operators.
    pub fn only<K: Managed, F>(
        &self,
        cluster_of: fn(&K) -> &str,
        reconcile: fn(Arc<K>, Arc<Context>) -> F,
    ) -> impl Fn(Arc<K>, Arc<Context>) -> Either<F, Skipped> + use<K, F> {
        let Self { store, is_synced } = self.clone();
        move |object, context| {
            let skip = |interval| Either::Right(ready(Ok(Action::requeue(interval))));
            if !is_synced.load(Ordering::Acquire) {
                return skip(UNSYNCED_INTERVAL);
            }
            let cluster =
                store.get(&ObjectRef::new(cluster_of(&object)).within(&object.namespace().unwrap_or_default()));
            match cluster
                .as_ref()
                .and_then(|cluster| other_operator(&context.settings, cluster.0.as_ref().ok()?))
            {
                Some(_) => skip(FOREIGN_INTERVAL),
                None => Either::Left(reconcile(object, context)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use kube::core::DeserializeGuard;
    use kube::runtime::{reflector, watcher};
    use serde_json::json;

    use super::*;
    use crate::state::context::{OperatorSettings, Outlets};
    use crate::testing::{ApiServer, FakeAuth, cluster};

    #[tokio::test]
    async fn objects_wait_until_their_cluster_is_known_to_be_ours() {
        let context = Arc::new(Context {
            client: ApiServer::default().client("ns"),
            etcd: Arc::new(FakeAuth::default()),
            clock: Arc::new(jiff::Timestamp::now),
            settings: Arc::new(OperatorSettings {
                namespace: Some("own".into()),
                ..OperatorSettings::default()
            }),
            outlets: Outlets::default(),
        });
        for (is_synced, managing, is_reconciled) in [(false, "own", false), (true, "other", false), (true, "own", true)]
        {
            let (mut cluster, (store, mut writer)) = (cluster(), reflector::store());
            cluster.status = serde_json::from_value(json!({"operator": {"namespace": managing}})).unwrap();
            writer.apply_watcher_event(&watcher::Event::Apply(DeserializeGuard(Ok(cluster.clone()))));
            let own = OwnClusters {
                store,
                is_synced: Arc::new(is_synced.into()),
            };
            let reconcile = own.only(|one: &EtcdCluster| one.metadata.name.as_deref().unwrap(), |_, _| ());
            assert_eq!(
                matches!(reconcile(Arc::new(cluster), context.clone()), Either::Left(())),
                is_reconciled
            );
        }
    }
}
