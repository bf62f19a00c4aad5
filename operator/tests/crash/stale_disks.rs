//! A member whose disk went back is not believed.

use serde_json::json;
use taffrail_crds::{ACCEPT_DATA_LOSS, RECOVER_FROM};

use crate::bootstrap::as_created_by_an_earlier_release;
use crate::runner::creating;
use crate::session::Session;
use crate::world::{Key, run};

/// The disk was emptied before this release could replace the first pod.
#[test]
fn empty_cluster_of_the_first_member_is_not_believed() {
    run(async {
        for has_mark in [true, false] {
            let session = Session::after(creating(3)).await;
            let writes = session.acknowledged_writes("main");
            as_created_by_an_earlier_release(&session);
            if !has_mark {
                let key = Key::new("EtcdCluster", "default", "main");
                session
                    .state()
                    .api
                    .edit(&key, |cluster| cluster["status"]["highWaterMark"] = json!(null));
            }
            session.empty_volume("data-main-0");
            (0..4).for_each(|_| session.tick());
            assert_eq!(session.etcd_clusters(), 2);
            session.minutes(2).await;
            assert_eq!(
                session.names("EtcdMember"),
                ["main-1", "main-2", "main-3"],
                "{}",
                session.trace()
            );
            assert_eq!(session.lost_writes("main", &writes), 0);
        }
    });
}

#[test]
#[ignore = "slow"]
fn reverted_cluster_gets_no_clients_until_the_loss_is_accepted() {
    run(async {
        for replicas in [1, 3] {
            let session = Session::after(creating(replicas)).await;
            let claims = session.names("PersistentVolumeClaim");
            let snapshots: Vec<_> = claims.iter().map(|claim| session.snapshot_volume(claim)).collect();
            session.minutes(5).await;
            for (claim, snapshot) in claims.iter().zip(snapshots) {
                session.revert_volume(claim, snapshot);
            }
            session.minutes(2).await;
            assert!(session.complaints("main").contains("went back"), "{}", session.trace());
            assert_eq!(session.condition("QuorumLost")["reason"], "DataLost");
            assert!(session.state().serving("main").is_empty());
            session.annotate("main", json!({RECOVER_FROM: "main-0", ACCEPT_DATA_LOSS: "main"}));
            assert!(session.reaches(|_| session.is_ready()).await, "{}", session.trace());
            assert_eq!(session.state().serving("main").len(), 1);
        }
    });
}
