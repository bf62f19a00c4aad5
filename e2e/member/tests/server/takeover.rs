//! A start on etcd's directory is invisible to clients, or leaves a directory on which etcd starts.
//!
//! Needs the programs of `e2e/tools/build`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use taffrail_e2e::certificates::{TlsClientOptions, Trust};
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::put;
use taffrail_e2e::restore::run;
use taffrail_e2e::{Member, MemberBuilder, ports, program, wait};
use taffrail_proto::etcdserverpb::{MemberAddRequest, MemberUpdateRequest};

use crate::stopped_members::{files, flip_bit};

/// With this flag, etcd's last writes are only in its log.
pub const LONG_TAIL: &str = "--backend-batch-interval=60s";

/// Short timeouts let etcd start quickly.
pub fn quick(etcd: &Path) -> MemberBuilder {
    Member::builder()
        .program(etcd)
        .flags(["--heartbeat-interval=20", "--election-timeout=100", "--bcrypt-cost=4"])
}

pub fn successor(old: &Member) -> MemberBuilder {
    Member::builder().data_dir(old.data_dir())
}

async fn killed_with_a_key(builder: MemberBuilder) -> Member {
    let mut member = builder.start().await;
    member.put(put("k", "v")).await;
    member.kill();
    member
}

async fn assert_refused(builder: MemberBuilder, advice: &str) {
    let exit = builder.start_refused().await;
    assert!(exit.code == Some(1) && exit.log.contains(advice), "{advice}: {exit:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn term_and_index_do_not_go_back_under_the_same_cluster_id() {
    let etcd = program::etcd();
    let mut old = killed_with_a_key(quick(&etcd)).await;
    old.start().await;
    let before = old.status().await;
    let cluster_id = before.header.unwrap().cluster_id;
    old.kill();
    let migrate = |direction: &str, etcd_dir: &Path, dir: &Path| {
        let mut args = vec![
            "migrate",
            direction,
            etcd_dir.to_str().unwrap(),
            "--data-dir",
            dir.to_str().unwrap(),
        ];
        let flags = old.bootstrap_flags();
        args.extend(flags.iter().map(String::as_str));
        run(program::taffrail(), &args).success()
    };
    let migrated = Member::builder().build();
    migrate("--from-etcd-dir", old.data_dir(), migrated.data_dir());
    for mut new in [migrated, successor(&old).build()] {
        for starts in 1..=2 {
            new.start().await;
            let after = new.status().await;
            assert_eq!(after.header.unwrap().cluster_id, cluster_id);
            assert!(
                after.raft_term >= before.raft_term + starts && after.raft_applied_index > before.raft_index,
                "{after:?}"
            );
            new.kill();
        }
    }
    let mut back = quick(&etcd).build();
    let printed = migrate("--to-etcd-dir", back.data_dir(), old.data_dir());
    let command = printed
        .lines()
        .find_map(|line| line.strip_prefix("now run: etcdutl "))
        .unwrap();
    run(
        &program::tool("etcdutl").unwrap(),
        &command.split(' ').collect::<Vec<_>>(),
    )
    .success();
    back.start().await;
    assert_ne!(back.status().await.header.unwrap().cluster_id, cluster_id);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_forced_takeover_keeps_the_peer_url_and_the_cluster_can_grow() {
    let etcd = program::etcd();
    let [own, other] = [(); 2].map(|()| format!("http://127.0.0.1:{}", ports::free()));
    let mut old = quick(&etcd).arg(LONG_TAIL).start().await;
    let update = MemberUpdateRequest {
        id: old.member_id().await,
        peer_ur_ls: vec![own.clone()],
    };
    old.cluster().member_update(update).await.unwrap();
    old.put(put("k", "v")).await;
    old.kill();
    let without_initial_flags =
        r#"for arg; do shift; case $arg in --initial-*) ;; *) set -- "$@" "$arg";; esac; done; exec "$@""#;
    let forced = successor(&old).started_by(["sh", "-c", without_initial_flags, "sh"]);
    let new = forced
        .flags(["--force-new-cluster", &format!("--listen-peer-urls={own}")])
        .start()
        .await;
    assert_eq!(new.members().await[0].peer_ur_ls, [own.as_str()]);
    let add = MemberAddRequest {
        peer_ur_ls: vec![other.clone()],
        is_learner: false,
    };
    wait::until("the member to be added", async || {
        new.cluster().member_add(add.clone()).await.is_ok()
    })
    .await;
    let joining = Member::builder().flags([
        "--name=m2",
        "--initial-cluster-state=existing",
        &format!("--listen-peer-urls={other}"),
        &format!("--initial-advertise-peer-urls={other}"),
        &format!("--initial-cluster=m1={own},m2={other}"),
    ]);
    assert_eq!(joining.start().await.text("k").await.unwrap(), "v");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn unusable_flags_leave_the_directory_to_etcd_and_generated_keys_are_replaced() {
    let etcd = program::etcd();
    let secure = |builder: MemberBuilder| {
        let client = TlsClientOptions::new(Trust::AnyServer, None).config();
        builder
            .secure(client)
            .plain()
            .secure_peer()
            .flags(["--auto-tls", "--peer-auto-tls"])
    };
    let mut old = secure(quick(&etcd)).start().await;
    taffrail_e2e::Client::new(old.address()).put(put("k", "v")).await;
    old.kill();
    let before = files(old.data_dir());
    let occupied = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = occupied.local_addr().unwrap();
    let p521 = old.data_dir().join("fixtures/client").display().to_string();
    for (flags, cause) in [
        (format!("--listen-client-urls=http://{address}"), "in use"),
        (format!("--listen-peer-urls=https://{address}"), "in use"),
        (format!("--listen-metrics-urls=http://{address}"), "in use"),
        (
            format!("--cert-file={p521}/cert.pem --key-file={p521}/key.pem"),
            "key.pem",
        ),
        (
            format!("--peer-cert-file={p521}/cert.pem --peer-key-file={p521}/key.pem"),
            "key.pem",
        ),
        (format!("--trusted-ca-file={p521}/missing"), "missing"),
        (
            format!("--auth-token=jwt,sign-method=ES512,priv-key={p521}/key.pem"),
            "ES512",
        ),
        (format!("--wal-dir={p521}/missing"), "--wal-dir"),
    ] {
        let exit = secure(successor(&old)).flags(flags.split(' ')).start_refused().await;
        assert!(exit.log.contains(cause), "{flags}: {exit:?}");
        assert_eq!(files(old.data_dir()), before, "{flags}");
    }
    old.start().await;
    old.kill();
    assert_eq!(secure(successor(&old)).start().await.text("k").await.unwrap(), "v");
    assert!(old.data_dir().join("fixtures/client.etcd/key.pem").exists());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn linked_data_stays_on_its_disk() {
    let etcd = program::etcd();
    for (linked, is_converted) in [("member", true), ("member/wal", true), ("member/snap", false)] {
        let mut old = killed_with_a_key(quick(&etcd)).await;
        let (link, target) = (old.data_dir().join(linked), old.data_dir().with_file_name("disk"));
        fs::rename(&link, &target).unwrap();
        symlink("../".repeat(linked.split('/').count()) + "disk/", &link).unwrap();
        if !is_converted {
            assert_refused(successor(&old), "--data-dir").await;
            old.start().await;
            continue;
        }
        let mut new = successor(&old).start().await;
        new.restart().await;
        assert_eq!(new.text("k").await.unwrap(), "v");
        assert_eq!(link.canonicalize().unwrap(), target.canonicalize().unwrap());
        assert!(
            files(&target)
                .iter()
                .any(|file| file.extension() == Some("log".as_ref())),
            "{linked}"
        );
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_takeover_that_was_interrupted_after_the_exchange_is_finished() {
    let etcd = program::etcd();
    let old = killed_with_a_key(quick(&etcd)).await;
    let (mut new, dir) = (successor(&old).start().await, old.data_dir());
    new.kill();
    fs::create_dir(dir.join("converted")).unwrap();
    fs::rename(dir.join("member.etcd"), dir.join("converted/member")).unwrap();
    fs::write(dir.join("member/takeover-unfinished"), "").unwrap();
    new.start().await;
    assert_eq!(new.text("k").await.unwrap(), "v");
    assert!(dir.join("member.etcd/snap/db").exists() && !dir.join("converted").exists());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_database_without_a_log_is_served_if_it_is_a_snapshot_or_the_start_is_forced() {
    let etcd = program::etcd();
    let mut old = quick(&etcd).start().await;
    let term = old.put(put("k", "v")).await.header.unwrap().raft_term;
    let mut new = Member::builder().build();
    let db = new.data_dir().join("member/snap/db");
    fs::create_dir_all(db.parent().unwrap()).unwrap();
    old.save_snapshot(&db).await;
    assert_refused(
        successor(&new).arg("--initial-cluster-state=existing"),
        "snapshot restore",
    )
    .await;
    let last_byte = db.metadata().unwrap().len() - 1;
    flip_bit(&db, last_byte);
    assert_refused(successor(&new), "damaged").await;
    flip_bit(&db, last_byte);
    new.start().await;
    assert_eq!(new.text("k").await.unwrap(), "v");
    assert!(new.status().await.raft_term > term);

    old.terminate().await;
    fs::remove_dir_all(old.data_dir().join("member/wal")).unwrap();
    assert_refused(successor(&old), "--force-new-cluster").await;
    let forced = successor(&old).arg("--force-new-cluster").start().await;
    assert_eq!(forced.text("k").await.unwrap(), "v");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn stock_members_exit_when_they_return_after_a_forced_takeover() {
    let etcd = program::etcd();
    let mut cluster = LocalCluster::of(3).program(&etcd).start().await;
    (0..3).for_each(|member| cluster.kill(member));
    let flags = [
        "--force-new-cluster".to_owned(),
        format!("--listen-peer-urls={}", cluster.peer_url(0)),
    ];
    let _survivor = Member::builder()
        .data_dir(&cluster.data_dir(0))
        .flags(flags)
        .start()
        .await;
    for member in 1..3 {
        let exit = cluster.run_refused(member).await;
        assert!(exit.log.contains("permanently removed"), "{}", exit.log);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_member_joins_on_the_directory_of_a_stock_etcd_that_could_not() {
    let etcd = program::etcd();
    let first = Member::fresh().await;
    first.put(put("k", "v")).await;
    let url = format!("http://127.0.0.1:{}", ports::free());
    let flags = [
        "--name=second".to_owned(),
        "--initial-cluster-state=existing".to_owned(),
        format!("--listen-peer-urls={url}"),
        format!("--initial-advertise-peer-urls={url}"),
        format!(
            "--initial-cluster=first={},second={url}",
            first.members().await[0].peer_ur_ls[0]
        ),
    ];
    let add = MemberAddRequest {
        peer_ur_ls: vec![url],
        is_learner: false,
    };
    first.cluster().member_add(add).await.unwrap();
    let mut stock = quick(&etcd).flags(flags.clone()).build();
    assert!(
        stock
            .try_start()
            .await
            .unwrap_err()
            .log
            .contains("stock etcd cannot join")
    );
    let second = successor(&stock).flags(flags).start().await;
    assert_eq!(second.text("k").await.as_deref(), Some("v"));
}
