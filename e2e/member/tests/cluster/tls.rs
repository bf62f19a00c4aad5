//! TLS between members.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use taffrail_e2e::certificates::{Authority, CertificateFiles};
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{get, put};
use taffrail_e2e::wait;

/// Returns files with one certificate for all members, and the flags to use it.
fn shared(authority: &Authority) -> (CertificateFiles, Vec<String>) {
    let files = CertificateFiles::new(&authority.issue_local("member"), &[authority]);
    let mut flags = files.flags("peer-");
    flags.push("--peer-client-cert-auth".to_owned());
    (files, flags)
}

async fn until_replicated(cluster: &LocalCluster, value: &str) {
    for member in 0..3 {
        let client = cluster.client(member);
        wait::until("the write", async || client.text("k").await.as_deref() == Some(value)).await;
    }
}

#[tokio::test]
async fn three_members_replicate_with_verified_certificates() {
    let (_files, flags) = shared(&Authority::new("authority"));
    let cluster = LocalCluster::of(3).secure_peers(3, flags).start().await;
    assert!(cluster.peer_url(0).starts_with("https://"));
    cluster.client(1).put(put("k", "v")).await;
    until_replicated(&cluster, "v").await;
}

#[tokio::test]
async fn three_members_replicate_with_certificates_that_they_generated() {
    let flags = ["--peer-auto-tls".to_owned()];
    let mut cluster = LocalCluster::of(3).secure_peers(3, flags).start().await;
    cluster.client(0).put(put("k", "v")).await;
    assert!(cluster.data_dir(0).join("fixtures/peer/cert.pem").is_file());
    let (_, followers) = cluster.roles().await;
    cluster.kill(followers[0]);
    cluster.run_until_up(followers[0]).await;
    cluster.client(0).put(put("k", "again")).await;
    until_replicated(&cluster, "again").await;
}

#[tokio::test]
async fn members_with_and_without_tls_replicate_together() {
    let (_files, flags) = shared(&Authority::new("authority"));
    let cluster = LocalCluster::of(3).secure_peers(2, flags).start().await;
    assert!(cluster.peer_url(2).starts_with("http://"));
    cluster.client(2).put(put("k", "v")).await;
    until_replicated(&cluster, "v").await;
}

#[tokio::test]
async fn a_peer_whose_name_is_not_allowed_is_rejected_and_both_sides_log_it() {
    let authority = Authority::new("authority");
    let (_files, mut flags) = shared(&authority);
    flags.push("--peer-cert-allowed-cn=member".to_owned());
    let mut cluster = LocalCluster::of(3).secure_peers(3, flags).build();
    cluster.run(0);
    cluster.run(1);
    let other = CertificateFiles::new(&authority.issue_local("other"), &[&authority]);
    let own = other.flags("peer-");
    let own = own
        .iter()
        .map(String::as_str)
        .chain(["--peer-cert-allowed-cn=member,other"]);
    cluster.start_with(2, &own.collect::<Vec<_>>()).unwrap();
    cluster.until_up(0).await;
    let rejected = "remote error: tls: bad certificate";
    wait::until("the rejected member to log it", async || {
        cluster.log(2).contains(rejected)
    })
    .await;
    wait::until("the other members to log it", async || {
        let log = cluster.log(0) + &cluster.log(1);
        let texts = [
            "rejected connection on peer endpoint",
            "client certificate authentication failed",
        ];
        log.lines().any(|line| texts.iter().all(|text| line.contains(text)))
    })
    .await;
}

#[tokio::test]
async fn the_address_of_a_peer_must_match_its_certificate() {
    let authority = Authority::new("authority");
    let (files, mut flags) = shared(&authority);
    let elsewhere = authority.issue("member", &["192.0.2.1"]);
    files.write("elsewhere.pem", elsewhere.cert.as_bytes());
    files.write("elsewhere-key.pem", elsewhere.key.as_bytes());
    flags.push(files.flag("peer-client-cert-file", "elsewhere.pem"));
    flags.push(files.flag("peer-client-key-file", "elsewhere-key.pem"));
    let mut cluster = LocalCluster::of(3).secure_peers(3, flags.clone()).build();
    (0..3).for_each(|member| cluster.run(member));
    let rejected = "x509: certificate is valid for 192.0.2.1, not 127.0.0.1";
    wait::until("peers to be rejected", async || cluster.log(0).contains(rejected)).await;
    drop(cluster);
    flags.push("--peer-skip-client-san-verification".to_owned());
    let cluster = LocalCluster::of(3).secure_peers(3, flags).start().await;
    cluster.client(0).put(put("k", "v")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn certificates_and_authorities_of_peers_can_be_rotated_without_a_failed_request() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let (files, flags) = shared(&old);
    let mut cluster = LocalCluster::of(3).secure_peers(3, flags).start().await;
    let (leader, followers) = cluster.roles().await;
    let (stop, writes) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let (client, stopped, count) = (cluster.client(leader).clone(), stop.clone(), writes.clone());
    let load = tokio::spawn(async move {
        while !stopped.load(Ordering::Relaxed) {
            client.kv().put(put("k", "v")).await?;
            count.fetch_add(1, Ordering::Relaxed);
        }
        Ok::<_, tonic::Status>(())
    });
    files.write_trusted(&[&old, &new]);
    restart(&mut cluster, followers[0]).await;
    files.write_own(&new.issue_local("member"));
    restart(&mut cluster, followers[1]).await;
    files.write_trusted(&[&new]);
    restart(&mut cluster, followers[0]).await;
    restart(&mut cluster, followers[1]).await;
    let before = writes.load(Ordering::Relaxed);
    wait::until("more writes", async || {
        load.is_finished() || writes.load(Ordering::Relaxed) > before + 20
    })
    .await;
    stop.store(true, Ordering::Relaxed);
    load.await.unwrap().expect("no write fails while certificates change");
}

/// Makes a member read its files again and reconnect to its peers. Returns once it has caught up.
async fn restart(cluster: &mut LocalCluster, member: usize) {
    cluster.kill(member);
    cluster.run_until_up(member).await;
    let client = cluster.client(member);
    wait::until("a member to be back", async || {
        client.kv().range(get("k")).await.is_ok()
    })
    .await;
}
