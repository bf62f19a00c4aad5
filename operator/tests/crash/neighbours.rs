//! A second operator, and an API server that refuses what the spec asks for.

use serde_json::json;

use crate::runner::{changing, creating};
use crate::session::Session;
use crate::world::run;

#[test]
#[ignore = "slow"]
fn second_operator_restarts_nothing_until_the_first_is_gone() {
    run(async {
        let world = Session::after(creating(1)).await;
        let install = |namespace: &str, ipv6: bool| {
            world.state().settings.namespace = Some(namespace.into());
            world.state().settings.ipv6 = ipv6;
            Session::begin((*world).clone())
        };
        let (first, second) = (install("first", false), install("second", true));
        let state = || {
            (
                world.status("main")["operator"]["namespace"].clone(),
                world.pods_deleted(),
            )
        };
        // Writes of clients would advance the high-water mark in the status.
        world.control(|rules| rules.no_writes = true);
        world.minutes(5).await;
        let writes = world.state().writes;
        let deleted = world.pods_deleted();
        for _ in 0..12 * 12 {
            first.reconcile().await;
            second.ticks(1).await;
        }
        assert_eq!(state(), (json!("first"), deleted));
        let writes = world.state().writes - writes;
        assert_eq!(writes, 7, "the claim, three questions, three answers");
        second.minutes(11).await;
        first.minutes(1).await;
        assert_eq!(state(), (json!("second"), deleted + 1));
    });
}

#[test]
fn status_shows_that_claims_are_smaller_than_the_spec() {
    run(async {
        let session = Session::after(creating(1)).await;
        let size = session.get("EtcdCluster", "main").unwrap()["spec"]["storage"]["size"].clone();
        changing(json!({"paused": true, "storage": {"size": "1Ti"}}))(&session);
        session.ticks(2).await;
        let status = session.status("main");
        let mut conditions = status["conditions"].as_array().unwrap().iter();
        assert_eq!(
            conditions.find(|one| one["type"] == "StorageResizing").unwrap()["status"],
            "True"
        );
        assert_eq!(status["volumeSize"], size.as_str().unwrap_or("8Gi"));
    });
}

#[test]
fn status_says_why_a_step_is_refused() {
    run(async {
        let session = Session::after(creating(1)).await;
        session.control(|rules| rules.no_priority_classes = true);
        changing(json!({"podTemplate": {"priorityClassName": "database"}}))(&session);
        session.minutes(1).await;
        let doing = session.status("main")["doing"].to_string();
        assert!(doing.contains("PriorityClass"), "{doing}");
    });
}
