//! Certificate files that are replaced, broken or missing.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use rustls::ClientConfig;
use taffrail_e2e::certificates::{Authority, client, connect};
use taffrail_e2e::requests::{get, put};
use taffrail_e2e::{Client, Exit, Member, wait};

/// Clients that connect, write and read again and again, with the current configuration.
struct Load {
    config: Arc<Mutex<Arc<ClientConfig>>>,
    rounds: Arc<Vec<AtomicU64>>,
    stop: Arc<AtomicBool>,
    tasks: Vec<tokio::task::JoinHandle<Result<(), tonic::Status>>>,
}

impl Load {
    fn start(address: &str, config: Arc<ClientConfig>) -> Self {
        let mut load = Load {
            config: Arc::new(Mutex::new(config)),
            rounds: Arc::new((0..3).map(|_| AtomicU64::new(0)).collect()),
            stop: Arc::default(),
            tasks: Vec::new(),
        };
        for number in 0..3 {
            let (address, stop) = (address.to_owned(), load.stop.clone());
            let (config, rounds) = (load.config.clone(), load.rounds.clone());
            load.tasks.push(tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    let client = Client::secure(address.clone(), config.lock().unwrap().clone());
                    client.kv().put(put(format!("k{number}"), "v")).await?;
                    client.kv().range(get(format!("k{number}"))).await?;
                    rounds[number].fetch_add(1, Ordering::Relaxed);
                }
                Ok(())
            }));
        }
        load
    }

    fn counts(&self) -> Vec<u64> {
        self.rounds
            .iter()
            .map(|rounds| rounds.load(Ordering::Relaxed))
            .collect()
    }

    /// Waits until each client has started and finished another round, or has failed.
    async fn until_next_round(&self) {
        let before = self.counts();
        wait::until("another round of all clients", async || {
            let counts = self.counts();
            let finished = counts.iter().zip(&before).all(|(now, before)| *now >= before + 2);
            finished || self.tasks.iter().any(tokio::task::JoinHandle::is_finished)
        })
        .await;
    }

    async fn finish(self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.unwrap().expect("no request fails while certificates change");
        }
    }
}

async fn is_accepted(address: &str, config: &Arc<ClientConfig>) -> bool {
    let client = Client::secure(address.to_owned(), config.clone());
    client.kv().range(get("k")).await.is_ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_and_authorities_can_be_rotated_without_a_failed_request() {
    let (old, files) = Authority::with_member_files();
    let new = Authority::new("new");
    let (old_client, new_client) = (old.issue_local("client"), new.issue_local("client"));
    let member = Member::builder().secure(client(&[&old], Some(&old_client)));
    let member = member.flags(files.flags("")).arg("--client-cert-auth").start().await;
    let address = &member.address();
    let load = Load::start(address, client(&[&old, &new], Some(&old_client)));
    let long_lived = Client::secure(address.clone(), client(&[&old], Some(&old_client)));
    long_lived.put(put("k", "before")).await;

    files.write_trusted(&[&old, &new]);
    let with_new = client(&[&old, &new], Some(&new_client));
    wait::until("the new authority to be trusted", async || {
        is_accepted(address, &with_new).await
    })
    .await;
    *load.config.lock().unwrap() = with_new.clone();
    files.write_own(&new.issue_local("member"));
    let only_new = client(&[&new], Some(&new_client));
    wait::until("the new certificate to be used", async || {
        is_accepted(address, &only_new).await
    })
    .await;
    load.until_next_round().await;
    files.write_trusted(&[&new]);
    let with_old = client(&[&new], Some(&old_client));
    wait::until("the old authority to be rejected", async || {
        !is_accepted(address, &with_old).await
    })
    .await;
    load.until_next_round().await;
    load.finish().await;
    let found = long_lived.text("k").await;
    assert_eq!(found.as_deref(), Some("before"), "open connections stay open");
}

#[tokio::test]
async fn a_new_revocation_list_applies_without_a_restart() {
    let (authority, files) = Authority::with_member_files();
    files.write("crl", &authority.revoke(&[]));
    let (good, stolen) = (authority.issue_local("client"), authority.issue_local("client"));
    let member = Member::builder().secure(client(&[&authority], Some(&good)));
    let member = member.flags(files.flags("")).arg(files.flag("client-crl-file", "crl"));
    let member = member.start().await;
    let (address, with_stolen) = (&member.address(), client(&[&authority], Some(&stolen)));
    assert!(is_accepted(address, &with_stolen).await);
    files.write("crl", &authority.revoke(&[&stolen]));
    wait::until("the revoked certificate to be rejected", async || {
        !is_accepted(address, &with_stolen).await
    })
    .await;
    member.put(put("k", "v")).await;
}

#[tokio::test]
async fn broken_files_are_ignored_and_logged_once() {
    const IGNORED: &str = "the previous certificates stay in use";
    let (authority, files) = Authority::with_member_files();
    let config = client(&[&authority], Some(&authority.issue_local("client")));
    let member = Member::builder()
        .secure(config.clone())
        .flags(files.flags(""))
        .start()
        .await;
    let assert_served = async || {
        let connected = connect(member.address(), config.clone()).await;
        connected.expect("one of the certificates is served");
    };
    files.write("key.pem", b"-----BEGIN");
    wait::until("the broken key to be noticed", async || {
        assert_served().await;
        member.log().contains(IGNORED)
    })
    .await;
    for _ in 0..20 {
        assert_served().await;
    }
    assert_eq!(member.log().matches(IGNORED).count(), 1);
    files.write_own(&authority.issue_local("member"));
    wait::until("the new certificate to be used", async || {
        assert_served().await;
        member.log().contains("have changed and were reloaded")
    })
    .await;
}

fn assert_refused(Exit { code, log }: Exit, text: &str) {
    assert_eq!(code, Some(1), "{text}: {log}");
    assert!(log.contains(text), "{text}: {log}");
}

#[tokio::test]
async fn members_refuse_to_start_with_wrong_files() {
    let (authority, files) = Authority::with_member_files();
    files.write("other.pem", authority.issue_local("other").key.as_bytes());
    files.write("broken.pem", b"no key");
    for (flag, name, text) in [
        ("key-file", "broken.pem", "failed to find any PEM data of a key"),
        ("key-file", "missing.pem", "missing.pem"),
        ("key-file", "other.pem", "cannot be used together"),
        ("trusted-ca-file", "broken.pem", "cannot use the trusted CA file"),
        ("client-crl-file", "broken.pem", "cannot use the CRL file"),
    ] {
        let member = Member::builder().secure(client(&[&authority], None));
        let member = member.flags(files.flags("")).arg(files.flag(flag, name));
        assert_refused(member.start_refused().await, text);
    }
}

#[tokio::test]
async fn contradictory_tls_flags_are_refused_with_etcds_texts() {
    for (flags, text) in [
        (
            "--listen-client-urls=https://127.0.0.1:1",
            "TLS key/cert (--cert-file, --key-file) must be provided for client url https://127.0.0.1:1",
        ),
        (
            "--listen-metrics-urls=https://127.0.0.1:1",
            "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url",
        ),
        (
            "--listen-client-urls=https://127.0.0.1:1 --auto-tls --cipher-suites=no_such",
            "unexpected TLS cipher suite",
        ),
        (
            "--tls-min-version=TLS1.3 --tls-max-version=TLS1.2",
            "min version (TLS1.3) is greater than max version (TLS1.2)",
        ),
    ] {
        let member = Member::builder().flags(flags.split(' '));
        assert_refused(member.start_refused().await, text);
    }
}
