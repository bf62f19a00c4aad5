//! Members reach their quota, waste space, or fail to defragment.

use std::time::Duration;

use kube::Api;
use taffrail_crds::{DefragmentationPhase, EtcdDefragmentation, EtcdDefragmentationStatus};
use taffrail_e2e_kubernetes::bulk::{exceed_quota, fill, remove};
use taffrail_e2e_kubernetes::{Cluster, Machine, wait};

use crate::monitor::Monitor;

const REFUSALS: usize = 100;
/// Time from the update of the status until the operator calls the member.
const CALL_DELAY: Duration = Duration::from_millis(100);
/// Defragmenting hundreds of MiB takes long enough to stop the member in the middle of it, but not every time.
const ATTEMPTS: usize = 20;

pub async fn use_up_space(monitor: &Monitor, small: &Cluster, stock: &Cluster) {
    fill(stock, 300).await;
    stop_during_defragmentation(&monitor.machine, stock).await;
    monitor
        .wait_for(
            "a member stops while it defragments",
            &["TaffrailDefragmentationFailed"],
        )
        .await;
    remove(stock, 180).await;
    monitor
        .wait_for("half of the data was deleted", &["etcdDatabaseHighFragmentationRatio"])
        .await;
    exceed_quota(small, REFUSALS).await;
    let alerts = [
        "TaffrailNoSpace",
        "TaffrailSpaceLow",
        "etcdDatabaseQuotaLowSpace",
        "etcdExcessiveDatabaseGrowth",
        "etcdHighNumberOfFailedGRPCRequests",
    ];
    monitor.wait_for("the quota is reached", &alerts).await;
}

/// Stops a member during its defragmentation for longer than the timeout of a second.
async fn stop_during_defragmentation(machine: &Machine, stock: &Cluster) {
    let defragmentations = stock.namespace.api::<EtcdDefragmentation>();
    let member = stock.leader().await;
    for number in 0..ATTEMPTS {
        let name = format!("stopped-{number}");
        let object = format!(
            "{{apiVersion: etcd.taffrail.dev/v1alpha1, kind: EtcdDefragmentation, metadata: {{name: {name}}}, \
             spec: {{clusterRef: {{name: safe}}, timeoutSeconds: 1}}}}"
        );
        stock.namespace.apply(&object).await;
        let has_begun = |status: EtcdDefragmentationStatus| status.current.is_some() || status.completed_at.is_some();
        while !status(&defragmentations, &name).await.is_some_and(has_begun) {
            tokio::time::sleep(CALL_DELAY / 10).await;
        }
        tokio::time::sleep(CALL_DELAY).await;
        machine.signal(stock, &member, "STOP").await;
        tokio::time::sleep(20 * CALL_DELAY).await;
        machine.signal(stock, &member, "CONT").await;
        let phase = wait::until("the defragmentation is finished", async || {
            let status = status(&defragmentations, &name).await?;
            status.completed_at.map(|_| status.phase)
        })
        .await;
        if phase == DefragmentationPhase::Failed {
            return;
        }
    }
    panic!("the member was never stopped during a defragmentation");
}

async fn status(api: &Api<EtcdDefragmentation>, name: &str) -> Option<EtcdDefragmentationStatus> {
    api.get(name).await.ok()?.status
}
