//! Runs the controller of one kind: decodes its objects, calls the reconcile function, and retries with a backoff.

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use kube::core::{DeserializeGuard, NamespaceResourceScope};
use kube::runtime::controller::{Action, Config, Controller};
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Resource, ResourceExt};
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;

use super::turns::Turns;
use crate::error::Error;
use crate::kube::backoff::{Backoff, chance};
use crate::kube::kinds::scoped;
use crate::kube::objects::Managed;
use crate::names::{ClusterKey, key_of};
use crate::state::context::Context;

/// Changes within this time lead to one reconcile.
const DEBOUNCE: Duration = Duration::from_millis(100);
/// Requeue interval of an object that cannot be decoded, which renews its event. A change of the object triggers a
/// reconcile at once.
const INVALID_OBJECT_INTERVAL: Duration = Duration::from_secs(300);

/// An object that cannot be decoded must not stop the watch of the others.
pub type Guarded<K> = DeserializeGuard<K>;

/// What the controllers of one namespace share.
#[derive(Clone)]
pub struct Scope {
    pub context: Arc<Context>,
    /// None: all namespaces.
    pub namespace: Option<String>,
    /// Reconciles per controller at the same time.
    pub concurrency: u16,
    pub stop: watch::Receiver<bool>,
}

impl Scope {
    /// Returns a controller for all objects of a kind. It also calls `on_event` for each event of them.
    pub fn controller<K: Managed>(
        &self,
        on_event: impl FnMut(&watcher::Event<Guarded<K>>) + Send + 'static,
    ) -> ObjectController<K> {
        self.filtered_controller(on_event, |_| None)
    }

    /// Like [`Self::controller`], but a change that leaves the object's `hash` as it was starts no reconcile.
    pub fn filtered_controller<K: Managed>(
        &self,
        mut on_event: impl FnMut(&watcher::Event<Guarded<K>>) + Send + 'static,
        hash: fn(&Guarded<K>) -> Option<u64>,
    ) -> ObjectController<K> {
        let (store, writer) = reflector::store();
        let (backoff, mut stop) = (Backoff::default(), self.stop.clone());
        let of_deleted = backoff.clone();
        let objects = scoped::<Guarded<K>>(&self.context.client, self.namespace.as_deref());
        let objects = watcher::watcher(objects, watcher::Config::default())
            // They take several times the memory of the object itself and are not used.
            .modify(|object| object.managed_fields_mut().clear())
            .reflect(writer)
            .inspect_ok(move |event| {
                if let watcher::Event::Delete(object) = event {
                    of_deleted.succeeded(&key_of(object));
                }
                on_event(event);
            })
            .applied_objects()
            .predicate_filter(hash, Default::default());
        let controller = Controller::for_stream(objects, store.clone())
            .with_config(Config::default().debounce(DEBOUNCE))
            .graceful_shutdown_on(async move {
                let _ = stop.wait_for(|stopped| *stopped).await;
            });
        ObjectController {
            scope: self.clone(),
            store,
            is_second: false,
            controller,
            backoff,
        }
    }
}

pub struct ObjectController<K: Managed> {
    scope: Scope,
    pub store: Store<Guarded<K>>,
    /// Another controller of the same kind reports objects that cannot be decoded.
    pub is_second: bool,
    controller: Controller<Guarded<K>>,
    backoff: Backoff,
}

impl<K: Managed> ObjectController<K> {
    /// Also reconciles the objects that `dependents` returns for a changed object of another kind.
    pub fn watches<O, I>(
        mut self,
        config: watcher::Config,
        dependents: impl Fn(&O) -> I + Send + Sync + 'static,
    ) -> Self
    where
        O: Resource<Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug + Send + 'static,
        O::DynamicType: Default + Debug + Clone + Eq + Hash,
        I: IntoIterator<Item = ObjectRef<Guarded<K>>> + 'static,
        I::IntoIter: Send,
    {
        let api = scoped(&self.scope.context.client, self.scope.namespace.as_deref());
        self.controller = self.controller.watches(api, config, move |object| dependents(&object));
        self
    }

    /// Also reconciles the objects that the channel names.
    pub fn triggered_by(mut self, keys: mpsc::Receiver<ClusterKey>) -> Self {
        let references = ReceiverStream::new(keys).map(|(namespace, name)| ObjectRef::new(&name).within(&namespace));
        self.controller = self.controller.reconcile_on(references);
        self
    }

    /// Runs until the scope's `stop` is true and the running reconciles are finished.
    pub async fn run<F>(self, reconcile: impl Fn(Arc<K>, Arc<Context>) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<Action, Error>> + Send + 'static,
    {
        let Self {
            scope,
            store,
            is_second,
            controller,
            backoff,
        } = self;
        let (context, succeeded) = (scope.context, backoff.clone());
        let (turns, reconcile) = (Turns::new(scope.concurrency, scope.stop), Arc::new(reconcile));
        let attempt = |guarded: Arc<Guarded<K>>, context: Arc<Context>| {
            let (turns, reconcile, backoff, store) =
                (turns.clone(), reconcile.clone(), succeeded.clone(), store.clone());
            async move {
                let turn = turns.wait().await;
                // The object may have changed or gone in the meantime.
                let newest = store.get(&ObjectRef::from_obj(guarded.as_ref()));
                let (Some(_turn), Some(guarded)) = (turn, newest) else {
                    return Ok(Action::await_change());
                };
                // Boxed, so that an object takes little memory while it waits.
                let result = guarded.0.as_ref().ok();
                let result = result.map(|object| Box::pin(reconcile(Arc::new(object.clone()), context.clone())));
                let Some(result) = result else {
                    if !is_second {
                        report_invalid(&context, &guarded).await;
                    }
                    return Ok(Action::requeue(INVALID_OBJECT_INTERVAL));
                };
                result.await.inspect(|_| backoff.succeeded(&key_of(guarded.as_ref())))
            }
        };
        let error_policy = |guarded: Arc<Guarded<K>>, error: &Error, context: Arc<Context>| {
            let key = key_of(guarded.as_ref());
            let pause = backoff.failed(&key, chance());
            backoff.retain(|(namespace, name)| store.get(&ObjectRef::new(name).within(namespace)).is_some());
            context.outlets.metrics.reconcile_failed(error.label());
            tracing::warn!(kind = %K::kind(&()), namespace = key.0, name = key.1, %error, ?pause, "reconcile failed");
            Action::requeue(pause)
        };
        let results = controller.run(attempt, error_policy, context);
        results
            .for_each(|result| async {
                if let Err(error) = result {
                    tracing::debug!(%error, "reconcile");
                }
            })
            .await;
    }
}

async fn report_invalid<K: Managed>(context: &Context, guarded: &Guarded<K>) {
    let Err(invalid) = &guarded.0 else { return };
    context.outlets.metrics.unreadable_object(&K::kind(&()));
    let note = format!(
        "this operator version cannot decode the object and ignores it: {}",
        invalid.error
    );
    context.outlets.events.warn(guarded, "Unreadable", &note).await;
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use taffrail_crds::EtcdCluster;

    use super::*;

    #[test]
    fn invalid_object_does_not_hide_others() {
        let raw = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "z", "namespace": "ns"}, "spec": {"replicas": "many"}});
        let guarded: Guarded<EtcdCluster> = serde_json::from_value(raw).unwrap();
        assert!(guarded.0.is_err());
        assert_eq!(key_of(&guarded), ("ns".to_owned(), "z".to_owned()));
    }
}
