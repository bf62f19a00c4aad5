//! The pods that record changes, so that they can be asked between two reconciles without the API server.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use taffrail_crds::EtcdBackupSchedule;

use crate::names::ClusterKey;

/// A cluster, and the name of one of its schedules.
pub type ScheduleKey = (ClusterKey, String);

#[derive(Clone, Default)]
pub struct Recorders(Arc<Mutex<BTreeMap<ScheduleKey, Arc<Pod>>>>);

pub fn schedule_key(schedule: &EtcdBackupSchedule) -> ScheduleKey {
    let cluster = schedule.spec.template.cluster_ref.qualified_name();
    ((schedule.namespace().unwrap_or_default(), cluster), schedule.name_any())
}

impl Recorders {
    pub fn note(&self, schedule: &EtcdBackupSchedule, pod: Option<&Pod>) {
        // Only the address is needed.
        let pod = pod.map(|pod| Pod {
            status: pod.status.clone(),
            ..Pod::default()
        });
        match pod {
            Some(pod) => self.lock().insert(schedule_key(schedule), Arc::new(pod)),
            None => self.lock().remove(&schedule_key(schedule)),
        };
    }

    pub fn retain(&self, keep: impl Fn(&ClusterKey, &str) -> bool) {
        self.lock().retain(|(cluster, schedule), _| keep(cluster, schedule));
    }

    pub fn all(&self) -> BTreeMap<ScheduleKey, Arc<Pod>> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ScheduleKey, Arc<Pod>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
