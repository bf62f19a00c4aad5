use serde_json::{Value, json};

use super::*;

fn user(status: Value) -> EtcdUser {
    let spec = json!({"clusterRef": {"name": "a"}, "passwordSecretRef": {"name": "s"}, "roles": ["app", "log"]});
    let head = "etcd.taffrail.dev/v1alpha1";
    let meta = json!({"name": "web", "namespace": "ns", "uid": "u"});
    let user = json!({"apiVersion": head, "kind": "EtcdUser", "metadata": meta, "spec": spec, "status": status});
    serde_json::from_value(user).unwrap()
}

fn set(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

fn found(roles: Option<&[&str]>, password_set: bool) -> UserState {
    let (text, digest) = ("secret".to_owned(), "d".to_owned());
    UserState {
        roles: roles.map(set),
        absent: BTreeSet::new(),
        password: Ok(Some(Password { text, digest })),
        password_set,
    }
}

fn words(plan: &AccessPlan) -> Vec<String> {
    plan.changes.iter().map(AccessChange::words).collect()
}

const MADE: [&str; 3] = [
    "created user web",
    "granted role app to user web",
    "granted role log to user web",
];

#[test]
fn user_is_created_with_password_and_roles() {
    let plan = EtcdUser::plan(&user(json!(null)), &found(None, false), true);
    assert_eq!(words(&plan), MADE);
    assert!(plan.made && plan.problem.is_none() && plan.password_hash.as_deref() == Some("d"));
}

#[test]
fn user_missing_in_etcd_is_recreated() {
    let plan = EtcdUser::plan(&user(json!({"passwordHash": "d"})), &found(None, false), false);
    assert_eq!(words(&plan), MADE);
    assert!(!plan.declared_anew, "a missing user counts as drift");
}

#[test]
fn user_of_an_earlier_era_is_recreated() {
    let plan = EtcdUser::plan(&user(json!(null)), &found(Some(&["app", "admin"]), true), true);
    assert_eq!(words(&plan)[0], "deleted user web");
    assert_eq!(words(&plan)[1..], MADE);
}

#[test]
fn excess_roles_are_revoked_first_and_a_current_password_is_kept() {
    let known_user = user(json!({"passwordHash": "d"}));
    let plan = EtcdUser::plan(&known_user, &found(Some(&["admin", "app"]), true), false);
    let expected = ["revoked role admin from user web", "granted role log to user web"];
    assert_eq!(words(&plan), expected);
    assert!(!plan.declared_anew);
    let plan = EtcdUser::plan(&known_user, &found(Some(&["app", "log"]), true), false);
    assert!(plan.changes.is_empty() && plan.made);
}

#[test]
fn new_password_is_not_reported_as_drift() {
    let plan = EtcdUser::plan(
        &user(json!({"passwordHash": "c"})),
        &found(Some(&["app", "log"]), false),
        false,
    );
    assert_eq!(words(&plan), ["changed the password of user web"]);
    assert!(plan.declared_anew);
}

#[test]
fn missing_secret_blocks_creation_but_not_revocation() {
    let known_user = user(json!({"passwordHash": "d"}));
    let mut lost = found(None, true);
    lost.password = Err(Problem::new("SecretMissing", "there is no Secret s"));
    let plan = EtcdUser::plan(&known_user, &lost, true);
    assert!(plan.changes.is_empty() && !plan.made);
    lost.roles = Some(set(&["app", "log", "admin"]));
    for fresh in [true, false] {
        let plan = EtcdUser::plan(&known_user, &lost, fresh);
        assert_eq!(words(&plan), ["revoked role admin from user web"]);
        assert_eq!((plan.made, plan.password_hash.as_deref()), (!fresh, Some("d")));
        assert_eq!(plan.problem.map(|problem| problem.reason), Some("SecretMissing"));
    }
}

#[test]
fn existing_roles_are_granted_while_a_missing_one_is_awaited() {
    let mut lacking = found(Some(&[]), true);
    lacking.absent = set(&["app"]);
    let plan = EtcdUser::plan(&user(json!({"passwordHash": "d"})), &lacking, false);
    assert_eq!(words(&plan), ["granted role log to user web"]);
    assert_eq!(plan.problem.map(|problem| problem.reason), Some("RoleMissing"));
}

fn secret(version: &str, password: &str) -> Secret {
    let data = k8s_openapi::ByteString(password.as_bytes().to_vec());
    serde_json::from_value(
        json!({"metadata": {"name": "s", "uid": "s", "resourceVersion": version},
        "data": {"password": data}}),
    )
    .unwrap()
}

fn reason(secret: Option<&Secret>) -> Option<&'static str> {
    let (user, reference) = (user(Value::Null), user(Value::Null).spec.password_secret_ref.unwrap());
    password_of(&user, &reference, secret)
        .err()
        .map(|problem| problem.reason)
}

#[test]
fn invalid_password_secrets_are_explained() {
    assert_eq!(reason(None), Some("SecretMissing"));
    assert_eq!(reason(Some(&secret("1", "\n"))), Some("PasswordMissing"));
    assert_eq!(reason(Some(&secret("1", &"x".repeat(73)))), Some("PasswordTooLong"));
    assert_eq!(reason(Some(&secret("1", &"x".repeat(72)))), None);
}

#[test]
fn digest_depends_on_the_secret_object_not_on_the_password() {
    let (user, reference) = (user(Value::Null), user(Value::Null).spec.password_secret_ref.unwrap());
    let password = |secret: &Secret| password_of(&user, &reference, Some(secret)).ok().unwrap();
    let (one, other) = (password(&secret("1", "a\n")), password(&secret("1", "b")));
    assert_eq!((one.text.as_str(), &one.digest), ("a", &other.digest));
    assert_ne!(one.digest, password(&secret("2", "a")).digest);
}
