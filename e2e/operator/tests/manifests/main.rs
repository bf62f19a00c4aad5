//! The rules of the CRDs, tried on a real API server. Needs only `kubernetes up --only-api`.

mod api_server;
mod schema;
mod specs;

use api_server::{ApiServer, object};
use taffrail_e2e_docs::{Manifest, manifests, user_pages};

#[tokio::test]
async fn specs_are_accepted_or_rejected_with_field_and_reason_and_every_rule_is_tried() {
    let server = ApiServer::with_crds().await;
    let mut tried = Vec::new();
    for row in specs::rows() {
        let refusals = server.refusals_of_row(&row).await;
        let is_expected = match row.refusal {
            None => refusals.is_empty(),
            Some((field, text)) => refusals.iter().any(|one| one.field == field && one.says(text)),
        };
        let (kind, spec, patch, expected) = (row.kind, row.spec, row.patch, row.refusal);
        assert!(
            is_expected,
            "{kind} {spec} {patch:?}\n  expected {expected:?}\n  got {refusals:#?}"
        );
        tried.extend(refusals);
    }
    let mut rules = schema::rules();
    rules.retain(|rule| !tried.iter().any(|refusal| rule.is_broken_by(refusal)));
    assert!(
        rules.is_empty(),
        "specs.txt has no spec that breaks these rules:\n{rules:#?}"
    );
}

#[tokio::test]
async fn manifests_on_pages_for_users_are_accepted() {
    let server = ApiServer::with_crds().await;
    for manifest in user_pages().iter().flat_map(manifests).filter(Manifest::is_ours) {
        let refusals = server.refusals(manifest.value).await;
        assert!(refusals.is_empty(), "{}: {refusals:#?}", manifest.location);
    }
}

#[tokio::test]
async fn names_that_are_invalid_in_dns_or_reserved_are_rejected() {
    let server = ApiServer::with_crds().await;
    for (kind, name, text) in [
        ("EtcdCluster", "9lives".to_owned(), "at most 40 letters"),
        ("EtcdCluster", "with.dot".to_owned(), "at most 40 letters"),
        ("EtcdCluster", "a".repeat(41), "at most 40 letters"),
        ("EtcdBackup", "a".repeat(64), "at most 63 characters"),
        ("EtcdBackupSchedule", "a".repeat(53), "at most 52 characters"),
        ("EtcdUser", "root".to_owned(), "root is managed by spec.auth"),
        ("EtcdRole", "root".to_owned(), "root is managed by spec.auth"),
    ] {
        let refusals = server.refusals(object(kind, &name, "{}")).await;
        assert!(refusals.iter().any(|one| one.says(text)), "{kind} {name}: {refusals:?}");
    }
}
