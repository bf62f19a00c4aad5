//! The volume of a member that the operator gave up is a way back for a limited time.

use serde_json::json;
use taffrail_crds::{ACCEPT_DATA_LOSS, KEPT, RECOVER_FROM};

use crate::runner::{changing, creating_with};
use crate::session::{PLAIN, Session};
use crate::world::run;

async fn after_a_repair() -> Session {
    let session = Session::after(creating_with(
        3,
        &format!("repair: {{replaceAfterSeconds: 30}}, {PLAIN}"),
    ))
    .await;
    give_up(&session, "main-1").await;
    session
}

async fn give_up(session: &Session, member: &str) {
    let node = session.lose_node_of(member);
    session
        .expect("the member is removed", || session.get("EtcdMember", member).is_none())
        .await;
    session.mend_node(&node);
    session.ticks(1).await;
    session.expect_replacement_of(member).await;
}

fn kept(session: &Session) -> Vec<String> {
    let is_kept = |name: &String| {
        session.get("PersistentVolumeClaim", name).expect("a claim")["metadata"]["annotations"][KEPT].is_string()
    };
    session
        .names("PersistentVolumeClaim")
        .into_iter()
        .filter(is_kept)
        .collect()
}

fn keep_for(session: &Session, seconds: u32) {
    changing(json!({"storage": {"retention": {"afterRepairSeconds": seconds}}}))(session);
}

#[test]
fn volume_is_kept_until_its_period_ends() {
    run(async {
        let session = after_a_repair().await;
        keep_for(&session, 300);
        session.minutes(3).await;
        assert_eq!(kept(&session), ["data-main-1"]);
        session.minutes(3).await;
        assert_eq!(kept(&session), [""; 0]);
    });
}

#[test]
#[ignore = "slow"]
fn volume_is_released_early_only_for_a_replacement_without_storage() {
    run(async {
        let repaired = after_a_repair().await;
        for lacks_storage in [false, true] {
            let session = repaired.fork();
            session.control(|controls| {
                controls.no_volumes = lacks_storage;
                controls.no_pods = !lacks_storage;
            });
            session.ruin_volume("data-main-3");
            session.minutes(6).await;
            assert_eq!(
                kept(&session).contains(&"data-main-1".to_owned()),
                !lacks_storage,
                "{}",
                session.trace()
            );
        }
    });
}

#[test]
fn only_the_newest_three_are_kept() {
    run(async {
        let session = after_a_repair().await;
        for member in ["main-3", "main-4", "main-5"] {
            session.ruin_volume(&format!("data-{member}"));
            session.expect_replacement_of(member).await;
        }
        assert_eq!(kept(&session), ["data-main-3", "data-main-4", "data-main-5"]);
    });
}

#[test]
fn quorum_is_recovered_from_a_kept_volume_and_the_others_no_longer_expire() {
    run(async {
        let session = after_a_repair().await;
        let writes = session.acknowledged_writes("main");
        give_up(&session, "main-2").await;
        for member in session.names("EtcdMember") {
            session.empty_volume(&format!("data-{member}"));
        }
        keep_for(&session, 0);
        session
            .expect("advice", || {
                session.complaints("main").contains("main-2: removed earlier")
            })
            .await;
        session.annotate("main", json!({RECOVER_FROM: "main-2", ACCEPT_DATA_LOSS: "main"}));
        session.expect("the recovery", || session.is_ready()).await;
        assert_eq!(session.lost_writes("main", &writes), 0);
        session.minutes(1).await;
        assert!(kept(&session).contains(&"data-main-1".to_owned()));
    });
}
