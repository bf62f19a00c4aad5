//! The directory of a killed etcd gives the state of etcd's own restart, or is refused with advice that works.
//!
//! Needs the programs of `e2e/tools/build`. `KILLED_DIRECTORIES=100` tries that many random directories.

use std::fmt::Debug;
use std::path::Path;

use futures::StreamExt;
use taffrail_e2e::random::Random;
use taffrail_e2e::requests::{
    With, compact, delete, get, grant, op_delete, op_get, op_put, op_txn, put, txn, version_is,
};
use taffrail_e2e::users::{ROOT, change_password, grant_permission, grant_role, permission, revoke_role, role, user};
use taffrail_e2e::{Client, Member, program, wait};
use taffrail_proto::authpb::permission::Type;
use taffrail_proto::etcdserverpb as pb;

use crate::data::Data;
use crate::stopped_members::copy;
use crate::takeover::{LONG_TAIL, quick, successor};

/// May use the keys from "a" up to "d".
const ALICE: &str = "alice";
const DATABASE: &str = "member/snap/db";
const EARLY_DATABASE: &str = "early.db";
const KINDS: u64 = 24;

#[derive(Debug, PartialEq)]
enum Outcome {
    Equal,
    Refused,
}

async fn with_users(etcd: &Path, has_jwt: bool, has_long_tail: bool) -> Member {
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&secret, [b's'; 32]).unwrap();
    let jwt = has_jwt.then(|| {
        format!(
            "--auth-token=jwt,sign-method=HS256,priv-key={}",
            secret.path().display()
        )
    });
    let old = quick(etcd)
        .flags(jwt)
        .flags(has_long_tail.then_some(LONG_TAIL))
        .start()
        .await;
    // A new etcd records its version only after it has written its database once, which Hash makes it do.
    wait::until("etcd's version", async || {
        old.maintenance().hash(pb::HashRequest {}).await.unwrap();
        old.status().await.storage_version.as_str() >= "3.6"
    })
    .await;
    let mut auth = old.auth();
    auth.role_add(role("base")).await.unwrap();
    auth.role_grant_permission(grant_permission("base", Some(permission(Type::Readwrite, "a", "d"))))
        .await
        .unwrap();
    auth.user_add(user(ALICE, ALICE)).await.unwrap();
    auth.user_grant_role(grant_role(ALICE, "base")).await.unwrap();
    old.enable_auth(&[(ROOT, ROOT)]).await;
    if has_long_tail {
        std::fs::copy(
            old.data_dir().join(DATABASE),
            old.data_dir().with_file_name(EARLY_DATABASE),
        )
        .unwrap();
    }
    old
}

/// etcd writes its database right after many kinds of requests, so a kill rarely leaves those in the log alone. For a
/// long tail, the database is therefore put back to where it was before the requests.
fn kill(old: &mut Member) {
    old.kill();
    let early = old.data_dir().with_file_name(EARLY_DATABASE);
    if early.exists() {
        std::fs::rename(early, old.data_dir().join(DATABASE)).unwrap();
    }
}

/// Is anonymous while authentication is disabled.
async fn session(member: &Client, name: &str) -> Client {
    let answer = member.authenticate(name, name).await;
    answer.map_or_else(|_| member.clone(), |answer| member.with_token(&answer.get_ref().token))
}

/// Returns all that clients can see. Writes a key, because etcd's hash differs at the revision of a compaction.
async fn state(member: &Client) -> impl PartialEq + Debug + use<> {
    let root = session(member, ROOT).await;
    let mut auth = root.auth();
    let status = auth.auth_status(pb::AuthStatusRequest {}).await.unwrap().into_inner();
    let (mut users, mut roles) = (Vec::new(), Vec::new());
    for name in auth
        .user_list(pb::AuthUserListRequest {})
        .await
        .unwrap()
        .into_inner()
        .users
    {
        let found = auth
            .user_get(pb::AuthUserGetRequest { name: name.clone() })
            .await
            .unwrap();
        users.push((
            member.authenticate(&name, &name).await.is_ok(),
            name,
            found.into_inner().roles,
        ));
    }
    for role in auth
        .role_list(pb::AuthRoleListRequest {})
        .await
        .unwrap()
        .into_inner()
        .roles
    {
        let found = auth
            .role_get(pb::AuthRoleGetRequest { role: role.clone() })
            .await
            .unwrap();
        roles.push((role, found.into_inner().perm));
    }
    let alarms = root.alarms().await;
    for alarm in &alarms {
        root.disarm(alarm.alarm(), alarm.member_id).await;
    }
    let header = root.put(put("last", "")).await.header.unwrap();
    let ids = (header.cluster_id, header.member_id);
    (
        ids,
        status.enabled,
        status.auth_revision,
        users,
        roles,
        alarms,
        Data::of(&root, 0).await,
    )
}

async fn compare_with_restart(etcd: &Path, killed: &Member) -> Outcome {
    let restarted = async || {
        let (dir, _) = copy(killed.data_dir(), killed.data_dir());
        state(&*quick(etcd).data_dir(dir.path()).start().await).await
    };
    let (mut expected, mut outcome) = (restarted().await, Outcome::Equal);
    let mut new = successor(killed).build();
    if let Err(exit) = new.try_start().await {
        let advice = exit
            .log
            .lines()
            .find(|line| line.contains("write any key, stop it with SIGTERM"));
        println!("{}", advice.expect(&exit.log));
        let mut again = quick(etcd).data_dir(killed.data_dir()).start().await;
        assert_eq!(state(&again).await, expected, "etcd after the refusal");
        again.terminate().await;
        (expected, outcome) = (restarted().await, Outcome::Refused);
        new.start().await;
    }
    assert_eq!(state(&new).await, expected);
    outcome
}

/// Many of the requests fail, and tokens become outdated.
async fn send_requests(member: &Client, name: &str, kinds: &[u64], mut random: Random) {
    let mut client = session(member, name).await;
    for number in 0..random.between(20, 200) {
        let [key, other] = [(); 2].map(|()| *random.pick(&["a", "b", "c", "c/1", "d", "e"]));
        let (id, value) = (random.between(1, 6) as i64, format!("{name} {number}"));
        let (some_user, some_role) = (*random.pick(&[ALICE, "bob"]), *random.pick(&["one", "two"]));
        let (mut kv, mut lease, mut auth) = (client.kv(), client.lease(), client.auth());
        match *random.pick(kinds) {
            0 => client = session(member, name).await,
            1 => drop(kv.put(put(key, value)).await),
            2 => drop(kv.put(put(key, value).with(|put| put.lease = id)).await),
            3 => drop(
                lease
                    .lease_grant(grant(*random.pick(&[600, 700, 9_000_000_001]), id))
                    .await,
            ),
            4 => drop(lease.lease_revoke(pb::LeaseRevokeRequest { id }).await),
            5 => drop(kv.delete_range(delete(key)).await),
            6 => drop(
                kv.txn(txn(
                    vec![version_is(key, 0)],
                    vec![op_put(key, value)],
                    vec![op_delete(other, "")],
                ))
                .await,
            ),
            7 => {
                let nested = op_txn(txn(vec![], vec![op_put(key, value)], vec![]));
                drop(
                    kv.txn(txn(vec![version_is(other, 0)], vec![op_get(other)], vec![nested]))
                        .await,
                );
            }
            8 => drop(kv.compact(compact(random.between(1, number) as i64)).await),
            9 => drop(auth.role_add(role(some_role)).await),
            10 => drop(
                auth.role_delete(pb::AuthRoleDeleteRequest { role: some_role.into() })
                    .await,
            ),
            11 => drop(auth.user_grant_role(grant_role(some_user, some_role)).await),
            12 => drop(auth.user_revoke_role(revoke_role(some_user, some_role)).await),
            13 => {
                let granted = permission(*random.pick(&[Type::Read, Type::Write, Type::Readwrite]), key, "");
                drop(
                    auth.role_grant_permission(grant_permission(some_role, Some(granted)))
                        .await,
                );
            }
            14 => drop(auth.user_add(user("bob", "bob")).await),
            15 => drop(auth.user_delete(pb::AuthUserDeleteRequest { name: "bob".into() }).await),
            16 => drop(auth.user_change_password(change_password("bob", some_user)).await),
            17 => drop(auth.auth_status(pb::AuthStatusRequest {}).await),
            18 => drop(auth.user_list(pb::AuthUserListRequest {}).await),
            19 => drop(auth.role_list(pb::AuthRoleListRequest {}).await),
            20 => drop(auth.user_get(pb::AuthUserGetRequest { name: some_user.into() }).await),
            21 => drop(auth.role_get(pb::AuthRoleGetRequest { role: some_role.into() }).await),
            22 if random.percent(20) => drop(auth.auth_disable(pb::AuthDisableRequest {}).await),
            22 => drop(auth.auth_enable(pb::AuthEnableRequest {}).await),
            _ => {
                let alarm = pb::AlarmRequest {
                    action: *random.pick(&[0, 1, 2, 2]),
                    member_id: 1,
                    alarm: pb::AlarmType::Corrupt.into(),
                };
                drop(client.maintenance().alarm(alarm).await);
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn randomly_killed_directories_equal_the_restart_of_etcd() {
    let newest = program::etcd();
    let older = program::required("3.6/upstream/etcd");
    let count = std::env::var("KILLED_DIRECTORIES").map_or(6, |count| count.parse().unwrap());
    let run = async |seed| {
        let mut random = Random::new(seed);
        let etcd = if seed % 4 == 3 { &older } else { &newest };
        let mut old = with_users(etcd, random.percent(50), random.percent(75)).await;
        // Each run leaves some kinds out, because alarms and changes of roles make most other requests fail.
        let kinds: Vec<_> = (0..KINDS).filter(|_| random.percent(50)).chain(0..4).collect();
        let client = (*old).clone();
        let writers = [ROOT, ROOT, ALICE, ALICE]
            .map(|name| Box::pin(send_requests(&client, name, &kinds, Random::new(random.next_u64()))));
        let in_flight = futures::future::select_all(writers).await;
        kill(&mut old);
        drop(in_flight);
        println!("seed {seed}, {}", etcd.display());
        u64::from(compare_with_restart(etcd, &old).await == Outcome::Refused)
    };
    // A run mostly waits for etcd.
    let refused: Vec<_> = futures::stream::iter(0..count)
        .map(run)
        .buffer_unordered(6)
        .collect()
        .await;
    let refused: u64 = refused.iter().sum();
    println!("{} equal, {refused} refused with advice", count - refused);
    assert!(refused < count, "no log was replayed");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn leases_and_queries_are_replayed_by_the_rules_of_etcd() {
    let etcd = program::etcd();
    let mut old = with_users(&etcd, true, true).await;
    let outdated = old.log_in(ALICE).await;
    old.log_in(ROOT).await.auth().role_add(role("unrelated")).await.unwrap();
    let root = old.log_in(ROOT).await;
    outdated.grant(grant(600, 7)).await;
    root.put(put("lock", "").with(|put| put.lease = 7)).await;
    outdated.kv().put(put("a", "refused")).await.unwrap_err();
    root.lease().lease_grant(grant(9_000_000_001, 8)).await.unwrap_err();
    root.auth().user_list(pb::AuthUserListRequest {}).await.unwrap();
    kill(&mut old);
    assert_eq!(compare_with_restart(&etcd, &old).await, Outcome::Equal);

    let mut old = with_users(&etcd, false, true).await;
    old.log_in(ROOT).await.grant(grant(60, 1)).await;
    kill(&mut old);
    let new = successor(&old).arg("--election-timeout=50000").start().await;
    assert_eq!(
        new.log_in(ROOT).await.time_to_live(1).await.granted_ttl,
        75,
        "the minimum for this election timeout"
    );
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn entries_with_an_uncertain_result_are_refused() {
    let etcd = program::etcd();
    for case in ["nested write", "failing read", "repeated permission"] {
        let mut old = with_users(&etcd, false, true).await;
        if case == "repeated permission" {
            for kind in [Type::Write, Type::Read] {
                let request = grant_permission("base", Some(permission(kind, "a", "z")));
                old.log_in(ROOT)
                    .await
                    .auth()
                    .role_grant_permission(request)
                    .await
                    .unwrap();
            }
        } else {
            let failing = match case {
                "nested write" => op_txn(txn(vec![], vec![op_put("forbidden", "")], vec![])),
                _ => get("b").with(|range| range.revision = 100).into(),
            };
            let request = txn(vec![], vec![op_put("a", ""), failing], vec![]);
            old.log_in(ALICE).await.kv().txn(request).await.unwrap_err();
        }
        kill(&mut old);
        assert_eq!(compare_with_restart(&etcd, &old).await, Outcome::Refused, "{case}");
    }
}
