//! `taffrail adopt`: a new cluster takes over a running one.

use std::path::PathBuf;
use std::time::Duration;

use futures::StreamExt;
use taffrail_e2e::calls::revision;
use taffrail_e2e::child::Helper;
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{
    With, delete, delete_range, everything, get, grant, op_delete, op_put, put, range, txn, value_is, watch,
};
use taffrail_e2e::users::{ROOT, role};
use taffrail_e2e::{Client, Member, assert_refusals, ports, program, wait};
use taffrail_proto::codec::FittingCodec;
use taffrail_proto::etcdserverpb::{AlarmType, RangeRequest, RangeResponse};
use tokio::sync::oneshot;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Endpoint;
use tonic::{Code, Request};

/// The member that `taffrail adopt` names in its alarm.
const FENCE: u64 = u64::from_be_bytes(*b"taffrail");
pub const FENCED: &str = "corrupt cluster";
pub const SWITCHED: &str = "switched to the new cluster";
const WRITES_AFTER_SWITCH: i64 = 50;

pub struct Clusters {
    pub old: Member,
    pub new: Member,
}

/// A program for each cluster.
pub struct Programs {
    pub old: PathBuf,
    new: PathBuf,
    /// Restores snapshots for the new one.
    restore: PathBuf,
}

pub fn only_taffrail() -> Programs {
    let [old, new, restore] = [program::taffrail(); 3].map(PathBuf::from);
    Programs { old, new, restore }
}

/// Taffrail takes over from itself and from all releases of etcd that were built, and etcd takes over from Taffrail.
pub fn programs() -> Vec<Programs> {
    let taffrail = program::taffrail().to_path_buf();
    let mut etcd = program::required_releases("upstream/etcd");
    etcd.retain(|program| !program.ends_with("3.4/upstream/etcd"));
    let from = etcd.into_iter().map(|old| Programs {
        old,
        new: taffrail.clone(),
        restore: taffrail.clone(),
    });
    let back = Programs {
        old: taffrail.clone(),
        new: program::etcd(),
        restore: program::required("etcdutl"),
    };
    std::iter::once(only_taffrail()).chain(from).chain([back]).collect()
}

/// Starts an old cluster, and a new one from its snapshot.
pub async fn clusters(programs: &Programs) -> Clusters {
    let old = Member::builder().program(&programs.old).start().await;
    old.grant(grant(600, 1)).await;
    old.grant(grant(600, 2)).await;
    for number in 0..20 {
        old.put(put(format!("k{number}"), "v").with(|put| put.lease = number % 3))
            .await;
    }
    old.delete(delete("k5")).await;
    old.compact(10).await;
    let new = restored(programs, &old).await;
    Clusters { old, new }
}

async fn restored(programs: &Programs, old: &Client) -> Member {
    let folder = tempfile::tempdir().unwrap();
    let snapshot = folder.path().join("snapshot.db");
    old.save_snapshot(&snapshot).await;
    let mut new = Member::builder().program(&programs.new).build();
    new.restore(&programs.restore, &snapshot, &[]).success();
    new.start().await;
    new
}

impl Clusters {
    fn adopt(&self, flags: &[&str]) -> Helper {
        adopt(&self.old.address(), &self.new.address(), flags)
    }
}

pub fn adopt(from: &str, to: &str, flags: &[&str]) -> Helper {
    let mut args = vec!["adopt".to_owned(), format!("--from={from}"), format!("--to={to}")];
    args.extend(flags.iter().map(ToString::to_string));
    Helper::start(&args)
}

/// Serves clients at this address, and switches as soon as possible.
fn adopt_clients(from: &str, to: &str, address: &str) -> Helper {
    let flags = ["--switch", "--max-pause=1s", &format!("--listen-addr={address}")];
    adopt(from, to, &flags)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn clients_go_on_while_a_new_cluster_takes_over() {
    for programs in programs() {
        let clusters = clusters(&programs).await;
        let Clusters { old, new } = &clusters;
        // Everything that a revision can contain.
        old.revoke(2).await;
        old.grant(grant(600, 3)).await;
        old.grant(grant(600, 4)).await;
        old.put(put("new", "v").with(|put| put.lease = 3)).await;
        let several = vec![op_put("a", "1"), op_delete("k1", ""), op_put("b", "2")];
        old.txn(txn(vec![], several, vec![])).await;
        for number in 0..300 {
            old.put(put(format!("many/{number}"), "v")).await;
        }
        old.delete(delete_range("many/", "many0")).await;
        old.compact(15).await;
        let begin = revision(&old.put(put("counter", "0")).await.header);

        let address = format!("127.0.0.1:{}", ports::free());
        let adopt = clusters.adopt(&["--switch", &format!("--listen-addr={address}")]);
        adopt.until_logged("serving clients").await;
        let client = Client::new(address);
        let mut events = client.watch().await;
        events.create(watch("counter", begin + 1)).await;
        let writes = count_up(&client, &adopt).await;
        assert_eq!(
            events.revisions(writes).await,
            (begin + 1..=begin + writes as i64).collect::<Vec<_>>()
        );

        assert_refusals! { old.kv().put(put("k", "v")) => DataLoss, FENCED; }
        assert_eq!(new.text("counter").await.unwrap(), writes.to_string());
        assert_eq!(
            new.lease_ids()
                .await
                .into_iter()
                .filter(|id| *id < 100)
                .collect::<Vec<_>>(),
            [1, 3, 4]
        );
        let at = |range: taffrail_proto::etcdserverpb::RangeRequest| range.with(|range| range.revision = begin);
        assert_eq!(
            new.range(at(everything())).await.kvs,
            old.range(at(everything())).await.kvs
        );
        drop(adopt);

        // A second run finds that everything is done.
        clusters.adopt(&["--switch"]).exit().await.success();
        assert_eq!(new.text("counter").await.unwrap(), writes.to_string());
    }
}

/// Increments a counter through the switch and beyond. Each write checks that the one before was not lost.
async fn count_up(client: &Client, adopt: &Helper) -> usize {
    let (mut count, mut left) = (0, WRITES_AFTER_SWITCH);
    while left > 0 {
        let is_last = value_is("counter", count.to_string());
        count += 1;
        let write = txn(vec![is_last], vec![op_put("counter", count.to_string())], vec![]);
        assert!(
            client.txn(write).await.succeeded,
            "write {count} does not see the one before"
        );
        assert_eq!(client.text("counter").await.unwrap(), count.to_string());
        let log = adopt.log();
        assert!(!log.contains("the old cluster goes on"), "{log}");
        left -= i64::from(log.contains(SWITCHED));
    }
    count
}

/// Neither a short lease ends while many changes are copied, nor are they written one at a time.
#[tokio::test]
#[ignore = "slow"]
async fn many_changes_are_copied_together_while_leases_live() {
    const CHANGES: u64 = 8_000;
    let programs = &only_taffrail();
    let old = Member::builder().program(&programs.old).start().await;
    let new = restored(programs, &old).await;
    old.grant(grant(2, 7)).await;
    old.put(put("leased", "v").with(|put| put.lease = 7)).await;
    let puts = futures::stream::iter(0..CHANGES).map(|number| old.put(put(format!("k{}", number % 100), "v")));
    let puts = puts.buffer_unordered(256).for_each(async |_| {});
    let renewed = async {
        loop {
            old.keep_alive(7).await;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let adopted = async {
        puts.await;
        let before = new.status().await.raft_index;
        let adopt = adopt(&old.address(), &new.address(), &["--switch"]);
        for goal in (0..=CHANGES as i64).step_by(1000) {
            let has_reached = async || revision(&new.status().await.header) >= goal;
            wait::until("the copy advances", has_reached).await;
        }
        adopt.exit().await.success();
        new.status().await.raft_index - before
    };
    let entries = tokio::select! {
        entries = adopted => entries,
        () = renewed => unreachable!(),
    };
    assert!(entries < CHANGES * 3 / 2, "{entries} entries for {CHANGES} changes");
    assert_eq!(new.text("leased").await.unwrap(), "v");
}

/// A client may have renewed its lease on the old cluster just before.
#[tokio::test]
async fn leases_have_their_full_time_after_the_switch() {
    let clusters = clusters(&only_taffrail()).await;
    let folder = tempfile::tempdir().unwrap();
    let switch = folder.path().join("switch");
    std::fs::write(&switch, "").unwrap();
    let adopt = clusters.adopt(&[&format!("--switch-file={}", switch.display())]);
    adopt.until_logged("copying the changes of the old cluster").await;
    let remaining = async || clusters.new.time_to_live(1).await.ttl;
    wait::until("some of the time has passed", async || remaining().await <= 595).await;
    std::fs::write(&switch, "now").unwrap();
    adopt.until_logged(SWITCHED).await;
    let after = remaining().await;
    assert!(after > 595, "{after}");
}

/// A client has begun a call, and its network is gone.
#[tokio::test]
async fn a_call_without_end_does_not_stop_the_switch() {
    let clusters = clusters(&only_taffrail()).await;
    let folder = tempfile::tempdir().unwrap();
    let switch = folder.path().join("switch");
    std::fs::write(&switch, "").unwrap();
    let address = format!("127.0.0.1:{}", ports::free());
    let flags = [
        &format!("--switch-file={}", switch.display()),
        &format!("--listen-addr={address}"),
    ];
    let adopt = clusters.adopt(&flags.map(String::as_str));
    adopt.until_logged("the new cluster is level").await;
    let channel = Endpoint::try_from(format!("http://{address}")).unwrap().connect_lazy();
    let (opened, is_open) = oneshot::channel();
    let endless = async {
        let mut grpc = tonic::client::Grpc::new(channel);
        grpc.ready().await.unwrap();
        let path = PathAndQuery::from_static("/etcdserverpb.KV/Range");
        let codec = FittingCodec::<RangeRequest, RangeResponse>::default();
        let messages = futures::stream::once(async {
            opened.send(()).unwrap();
            std::future::pending().await
        });
        grpc.client_streaming(Request::new(messages), path, codec).await
    };
    let switched = async {
        is_open.await.unwrap();
        std::fs::write(&switch, "now").unwrap();
        adopt.until_logged(SWITCHED).await;
        Client::new(address).put(put("k", "after")).await;
    };
    let (answer, ()) = tokio::join!(endless, switched);
    assert_eq!(answer.unwrap_err().code(), Code::Unavailable);
    assert_eq!(clusters.new.text("k").await.unwrap(), "after");
}

/// Wherever it is killed, the next run finishes, and no write is lost.
#[tokio::test]
#[ignore = "slow"]
async fn an_adoption_can_be_killed_at_any_time() {
    for delay_ms in [100, 300, 500, 700] {
        let clusters = clusters(&only_taffrail()).await;
        clusters.old.put(put("counter", "0")).await;
        let address = format!("127.0.0.1:{}", ports::free());
        let flags = ["--switch", &format!("--listen-addr={address}")];
        let adopt = clusters.adopt(&flags);
        adopt.until_logged("serving clients").await;
        let client = Client::new(address.clone());
        let writes = async {
            let mut count = 0;
            while client.kv().put(put("counter", (count + 1).to_string())).await.is_ok() {
                count += 1;
            }
            count
        };
        let killed = async {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            drop(adopt);
        };
        let (count, ()) = tokio::join!(writes, killed);

        let adopt = clusters.adopt(&flags);
        adopt.until_logged("the new cluster has taken over").await;
        let found = clusters.new.text("counter").await.unwrap().parse::<i32>().unwrap();
        // The last write may have arrived without an answer.
        assert!(
            found == count || found == count + 1,
            "{found} instead of {count} after {delay_ms} ms"
        );
        Client::new(address).put(put("counter", "end")).await;
        assert_eq!(clusters.new.text("counter").await.unwrap(), "end");
    }
}

/// Writes one key after the other until the clients were moved. Each write is repeated until it succeeds. Returns their
/// number.
async fn write_until_switched(client: &Client, adopt: &Helper) -> i64 {
    let mut written = 0;
    while !adopt.log().contains(SWITCHED) {
        client.put_when_possible(&format!("written/{written}"), "v").await;
        written += 1;
    }
    written
}

/// For a while, nothing arrives between the adoption and one of the clusters.
#[tokio::test]
#[ignore = "slow"]
async fn a_lost_network_costs_no_write() {
    for (side, delay_ms) in [("old", 300), ("new", 300), ("new", 600)] {
        let Clusters { old, new } = &clusters(&only_taffrail()).await;
        let port = ports::free();
        let behind = if side == "old" { old.address() } else { new.address() };
        let args = [
            "gateway",
            "start",
            &format!("--endpoints={behind}"),
            &format!("--listen-addr=127.0.0.1:{port}"),
        ];
        let mut network = Helper::start(&args.map(str::to_owned));
        network.until_logged("ready to proxy client requests").await;
        let through = format!("127.0.0.1:{port}");
        let (from, to) = match side {
            "old" => (through, new.address()),
            _ => (old.address(), through),
        };
        let address = format!("127.0.0.1:{}", ports::free());
        let adopt = adopt_clients(&from, &to, &address);
        adopt.until_logged("serving clients").await;
        let outage = async {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            network.pause();
            tokio::time::sleep(Duration::from_secs(2)).await;
            network.resume();
        };
        let client = Client::new(address);
        let (written, ()) = tokio::join!(write_until_switched(&client, &adopt), outage);
        let found = new.range(range("written/", "written0")).await.count;
        assert_eq!(found, written, "{side} cluster, {delay_ms} ms");
    }
}

#[tokio::test]
async fn members_of_the_old_cluster_may_die_meanwhile() {
    let mut old = LocalCluster::three().await;
    old.client(0).put(put("k", "v")).await;
    let new = restored(&only_taffrail(), old.client(0)).await;
    let address = format!("127.0.0.1:{}", ports::free());
    let adopt = adopt_clients(&old.client_urls().join(","), &new.address(), &address);
    adopt.until_logged("serving clients").await;
    let (leader, _) = old.roles().await;
    old.kill(leader);
    let written = write_until_switched(&Client::new(address), &adopt).await;
    assert_eq!(new.range(range("written/", "written0")).await.count, written);
}

/// Neither a disarmed alarm, nor the end of the old cluster, nor a second program sends clients back.
#[tokio::test]
async fn a_finished_switch_stays() {
    let Clusters { mut old, new } = clusters(&only_taffrail()).await;
    let addresses = (old.address(), new.address());
    let serve = async || {
        let address = format!("127.0.0.1:{}", ports::free());
        let adopt = adopt_clients(&addresses.0, &addresses.1, &address);
        adopt.until_logged("the new cluster has taken over").await;
        (adopt, Client::new(address))
    };
    let (first, client) = serve().await;
    client.put(put("k", "first")).await;

    disarm(&old).await;
    let (second, client) = serve().await;
    client.put(put("k", "second")).await;
    assert_eq!(new.text("k").await.unwrap(), "second");
    assert_refusals! { old.kv().put(put("k", "v")) => DataLoss, FENCED; }
    drop((first, second));

    old.kill();
    let (_third, client) = serve().await;
    client.put(put("k", "third")).await;
    assert_eq!(new.text("k").await.unwrap(), "third");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_switch_that_was_interrupted_is_undone() {
    for programs in programs() {
        let clusters = clusters(&programs).await;
        clusters.old.raise(AlarmType::Corrupt, FENCE).await;
        assert_refusals! { clusters.old.kv().put(put("k", "v")) => DataLoss, FENCED; }
        let _adopt = clusters.adopt(&[]);
        clusters.old.put_when_possible("k", "v").await;
        // The change is copied, but nobody confirms the switch.
        wait::until("the change", async || clusters.new.text("k").await.is_some()).await;
        clusters.old.put(put("k", "again")).await;
    }
}

/// After a compaction of everything, the hashes of etcd and Taffrail cannot be compared.
#[tokio::test]
#[ignore = "needs etcd"]
async fn an_idle_cluster_with_users_can_be_taken_over() {
    for programs in programs() {
        let old = Member::builder().program(&programs.old).start().await;
        for number in 0..600 {
            old.put(put(format!("k{number}"), "v")).await;
        }
        old.compact(601).await;
        old.enable_auth(&[(ROOT, ROOT)]).await;
        let new = restored(&programs, &old.log_in(ROOT).await).await;
        let clusters = Clusters { old, new };
        let user = format!("{ROOT}:{ROOT}");
        let flags = ["--switch", &format!("--from-user={user}"), &format!("--to-user={user}")];
        clusters.adopt(&flags).exit().await.success();
        let root = clusters.new.log_in(ROOT).await;
        assert_eq!(root.range(everything()).await.count, 600);
    }
}

#[tokio::test]
async fn clusters_that_do_not_fit_are_refused() {
    let clusters = clusters(&only_taffrail()).await;
    let Clusters { old, new } = &clusters;
    old.put(put("k", "old")).await;
    new.put(put("k", "new")).await;
    let exit = clusters.adopt(&["--switch"]).exit().await;
    assert!(
        exit.code == Some(1) && exit.log.contains("the data of the clusters differs"),
        "{exit:?}"
    );
    new.put(put("k", "new")).await;
    let exit = clusters.adopt(&["--switch"]).exit().await;
    assert!(
        exit.code == Some(1) && exit.log.contains("create the new one again"),
        "{exit:?}"
    );
    old.put(put("k", "v")).await;
    assert_eq!(old.range(get("k")).await.count, 1);
}

#[tokio::test]
async fn clusters_with_the_same_id_are_refused() {
    let old = Member::fresh().await;
    let new = Member::builder().flags(old.bootstrap_flags()).start().await;
    let exit = adopt(&old.address(), &new.address(), &["--switch"]).exit().await;
    assert!(
        exit.code == Some(1) && exit.log.contains("--initial-cluster-token"),
        "{exit:?}"
    );
}

#[tokio::test]
async fn clusters_are_compared_again_even_if_that_takes_longer_than_the_pause() {
    let clusters = clusters(&only_taffrail()).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let adopt = clusters.adopt(&["--max-pause=1ms", &format!("--switch-file={}", file.path().display())]);
    adopt.until_logged("the new cluster is level").await;
    clusters.old.auth().role_add(role("late")).await.unwrap();
    clusters.old.put(put("late", "v")).await;
    wait::until("the copy", async || clusters.new.text("late").await).await;
    std::fs::write(&file, "switch").unwrap();
    let exit = adopt.exit().await;
    assert!(
        exit.code == Some(1) && exit.log.contains("users, roles or passwords"),
        "{exit:?}"
    );
}

/// Does what `etcdctl alarm disarm` does.
pub async fn disarm(cluster: &Client) {
    for alarm in cluster.alarms().await {
        cluster.disarm(AlarmType::Corrupt, alarm.member_id).await;
    }
}

impl Clusters {
    /// Starts an adoption with a port, and waits until it logs this text.
    async fn port(&self, flag: &str, logged: &str) -> (Helper, Client) {
        let address = format!("127.0.0.1:{}", ports::free());
        let adopt = self.adopt(&[flag, &format!("--listen-addr={address}")]);
        adopt.until_logged(logged).await;
        (adopt, Client::new(address))
    }
}

pub const LEVEL: &str = "the new cluster is level";
pub const NOT_OWNER: &str = "another `taffrail adopt` copies";
pub const UNCONFIRMED: &str = "--switch-file=/dev/null";

#[tokio::test]
#[ignore = "needs etcd"]
async fn clients_go_on_at_two_ports_and_read_what_the_other_one_wrote() {
    for programs in programs() {
        let clusters = clusters(&programs).await;
        clusters.old.put(put("counter", "0")).await;
        let switch = tempfile::NamedTempFile::new().unwrap();
        let (owner, first) = clusters
            .port(&format!("--switch-file={}", switch.path().display()), LEVEL)
            .await;
        let (_other, second) = clusters.port(UNCONFIRMED, NOT_OWNER).await;
        std::fs::write(&switch, "now").unwrap();
        let across = async {
            for number in 0.. {
                first.put(put("across", number.to_string())).await;
                assert_eq!(second.text("across").await.unwrap(), number.to_string());
            }
        };
        tokio::select! {
            writes = count_up(&second, &owner) => assert_eq!(clusters.new.text("counter").await.unwrap(), writes.to_string()),
            () = across => unreachable!(),
        }
    }
}

#[tokio::test]
async fn a_paused_owner_is_replaced_and_never_reads_the_old_cluster_again() {
    let clusters = clusters(&only_taffrail()).await;
    let (mut owner, first) = clusters.port(UNCONFIRMED, LEVEL).await;
    let (other, second) = clusters.port("--switch", NOT_OWNER).await;
    first.put(put("k", "before")).await;
    owner.pause();
    other.until_logged(SWITCHED).await;
    second.put(put("k", "after")).await;
    let (read, ()) = tokio::join!(first.text("k"), async { owner.resume() });
    assert_eq!(read.unwrap(), "after");
    owner.until_logged("the new cluster has taken over").await;
    assert_refusals! { clusters.old.kv().put(put("k", "v")) => DataLoss, FENCED; }
}

#[tokio::test]
async fn an_abandoned_adoption_leaves_no_trace_and_never_switches() {
    let clusters = clusters(&only_taffrail()).await;
    let (adopt, client) = clusters.port(UNCONFIRMED, LEVEL).await;
    clusters.old.raise(AlarmType::Corrupt, FENCE).await;
    clusters.adopt(&["--abandon"]).exit().await.success();
    adopt.until_logged("the adoption was abandoned").await;
    assert_eq!(clusters.adopt(&["--switch"]).exit().await.code, Some(1));
    client.put(put("k", "stays")).await;
    assert_eq!(clusters.old.text("k").await.unwrap(), "stays");
    assert_eq!(
        (clusters.old.alarms().await, clusters.old.lease_ids().await),
        (vec![], vec![1, 2])
    );
}

#[tokio::test]
async fn a_switch_cannot_be_abandoned_and_later_writes_to_the_old_cluster_are_reported() {
    let clusters = clusters(&only_taffrail()).await;
    clusters.adopt(&["--switch"]).exit().await.success();
    disarm(&clusters.old).await;
    for cluster in [&clusters.old, &clusters.new, &clusters.new] {
        cluster.put(put("k", "v")).await;
    }
    for (flag, text) in [
        ("--abandon", "the switch is complete"),
        ("--switch", "has accepted writes after the switch"),
    ] {
        let exit = clusters.adopt(&[flag]).exit().await;
        assert!(exit.code == Some(1) && exit.log.contains(text), "{exit:?}");
    }
    assert_refusals! { clusters.old.kv().put(put("k", "v")) => DataLoss, FENCED; }
}

/// The snapshot of an adopted cluster contains the record of its own switch.
#[tokio::test]
async fn the_way_back_waits_for_its_own_confirmation() {
    let there = clusters(&only_taffrail()).await;
    there.adopt(&["--switch"]).exit().await.success();
    let back = Clusters {
        new: restored(&only_taffrail(), &there.new).await,
        old: there.new,
    };
    let (_adopt, client) = back.port(UNCONFIRMED, LEVEL).await;
    client.put(put("k", "not yet")).await;
    assert_eq!(back.old.text("k").await.unwrap(), "not yet");
}

#[tokio::test]
async fn leases_that_are_granted_again_and_deletions_larger_than_a_request_are_copied() {
    let clusters = clusters(&only_taffrail()).await;
    let Clusters { old, new } = &clusters;
    old.revoke(1).await;
    old.grant(grant(3_000, 1)).await;
    old.put(put("again", "v").with(|put| put.lease = 1)).await;
    for part in 0..30 {
        let puts = (0..100).map(|number| op_put(format!("long/{part}/{number:01000}"), ""));
        old.txn(txn(vec![], puts.collect(), vec![])).await;
    }
    old.delete(delete_range("long/", "long0")).await;
    clusters.adopt(&["--switch"]).exit().await.success();
    assert_eq!(new.time_to_live(1).await.granted_ttl, 3_000);
    assert_eq!(new.range(everything()).await.kvs, old.range(everything()).await.kvs);
}

/// Deletions are copied one at a time, so the new cluster only gets level if the clients have to wait for it.
#[tokio::test]
#[ignore = "needs etcd"]
async fn clients_go_on_more_slowly_if_the_new_cluster_cannot_follow() {
    // etcd, if it is built: it sends each revision in a message of its own.
    let clusters = clusters(&programs()[1]).await;
    let switch = tempfile::NamedTempFile::new().unwrap();
    let address = format!("127.0.0.1:{}", ports::free());
    let adopt = clusters.adopt(&[
        &format!("--switch-file={}", switch.path().display()),
        &format!("--listen-addr={address}"),
    ]);
    adopt.until_logged("the new cluster is level").await;
    let client = &Client::new(address);
    let writers = futures::future::join_all((0..32).map(|number| async move {
        let key = format!("queue/{number}");
        loop {
            client.put(put(key.clone(), "v")).await;
            assert_eq!(client.delete(delete(key.clone())).await.deleted, 1);
        }
    }));
    let switched = async {
        let last = async |member: &Member| revision(&member.status().await.header);
        let behind = async || last(&clusters.old).await - last(&clusters.new).await;
        let is_switched = || adopt.log().contains(SWITCHED);
        wait::until("the clients write", async || last(&clusters.old).await > 500).await;
        std::fs::write(&switch, "now").unwrap();
        wait::until("the clients wait", async || {
            is_switched() || adopt.log().contains("slowing them down")
        })
        .await;
        while !is_switched() {
            let goal = behind().await - 200;
            wait::until("the distance shrinks", async || is_switched() || behind().await < goal).await;
        }
    };
    tokio::select! {
        () = switched => {}
        _ = writers => unreachable!(),
    }
}
