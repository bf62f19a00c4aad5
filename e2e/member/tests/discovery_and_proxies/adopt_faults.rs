//! Each step of a switch is interrupted by each fault of each participant, while clients use two ports.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures::StreamExt;
use taffrail_e2e::child::Helper;
use taffrail_e2e::relay::Relay;
use taffrail_e2e::requests::{get, put};
use taffrail_e2e::{Client, assert_refusals, is_thorough, ports, wait};
use tokio::time::{sleep, timeout};

use crate::adopt::{Clusters, FENCED, LEVEL, NOT_OWNER, SWITCHED, UNCONFIRMED, adopt, clusters, disarm, only_taffrail};

/// As they are logged.
const STEPS: [&str; 5] = [
    "switch: stopping",
    "switch: copying",
    "switch: comparing",
    "switch: recording",
    SWITCHED,
];
const TAKEN_OVER: &str = "the new cluster has taken over";
/// Longer than the ownership lasts, and than a switch may take.
const OUTAGE: Duration = Duration::from_secs(7);
/// Makes each step last long enough for a fault to hit it.
const LATENCY: Duration = Duration::from_millis(20);
const CALL_MAX: Duration = Duration::from_secs(1);

/// Port 0 is the owner, and cluster 0 the old one.
#[derive(Debug, Clone, Copy)]
enum Fault {
    KillPort(usize),
    PausePort(usize),
    KillCluster(usize),
    PauseCluster(usize),
    /// Between these ports and these clusters.
    Partition(&'static [usize], &'static [usize]),
}

/// An address for clients, and the networks to both clusters.
struct Port {
    client: Client,
    networks: [Relay; 2],
}

impl Port {
    async fn new(Clusters { old, new }: &Clusters) -> Self {
        let networks = [
            Relay::on_loopback(old.address()).await,
            Relay::on_loopback(new.address()).await,
        ];
        networks.iter().for_each(|network| network.delay(LATENCY));
        let client = Client::new(format!("127.0.0.1:{}", ports::free()));
        Self { client, networks }
    }

    async fn serve(&self, flags: &[&str], logged: &str) -> Helper {
        let listen = format!("--listen-addr={}", self.client.address());
        let adopt = adopt(
            &self.networks[0].address,
            &self.networks[1].address,
            &[flags, &[&listen]].concat(),
        );
        adopt.until_logged(logged).await;
        adopt
    }
}

/// Writes at one port, and expects each acknowledged key at the other one.
async fn write_and_read(writer: &Client, reader: &Client, written: &RefCell<Vec<String>>, reads: &Cell<usize>) {
    for number in 0.. {
        let key = format!("{}/{number}", writer.address());
        if let Ok(Ok(_)) = timeout(CALL_MAX, writer.kv().put(put(key.clone(), "v"))).await {
            written.borrow_mut().push(key.clone());
            if let Ok(Ok(read)) = timeout(CALL_MAX, reader.kv().range(get(key.clone()))).await {
                assert_eq!(read.get_ref().count, 1, "the other port does not see {key}");
                reads.set(reads.get() + 1);
            }
        }
        sleep(LATENCY).await;
    }
}

async fn interrupt(step: &str, fault: Fault) {
    let mut clusters = clusters(&only_taffrail()).await;
    let ports = [Port::new(&clusters).await, Port::new(&clusters).await];
    let switch = tempfile::NamedTempFile::new().unwrap();
    let flag = format!("--switch-file={}", switch.path().display());
    let mut adopters = [
        ports[0].serve(&[&flag], LEVEL).await,
        ports[1].serve(&[&flag], NOT_OWNER).await,
    ];
    let (written, reads) = (RefCell::default(), Cell::new(0));
    let until_clients_work = async || {
        let goal = reads.get() + 4;
        wait::until("clients work", async || reads.get() >= goal).await;
    };
    let interrupted = async {
        until_clients_work().await;
        std::fs::write(&switch, "now").unwrap();
        // On a slow machine, the first attempt may give up before this step.
        wait::until_within(step, 3 * wait::TIMEOUT, async || adopters[0].log().contains(step)).await;
        let members = [&mut clusters.old, &mut clusters.new];
        match fault {
            Fault::KillPort(port) => {
                adopters[port].kill();
                sleep(OUTAGE).await;
                adopters[port] = ports[port].serve(&[&flag], "serving clients").await;
            }
            Fault::PausePort(port) => {
                adopters[port].pause();
                sleep(OUTAGE).await;
                adopters[port].resume();
            }
            Fault::KillCluster(cluster) => {
                members[cluster].kill();
                sleep(OUTAGE).await;
                members[cluster].start().await;
            }
            Fault::PauseCluster(cluster) => {
                members[cluster].signal("STOP");
                sleep(OUTAGE).await;
                members[cluster].signal("CONT");
            }
            Fault::Partition(from, to) => {
                let networks = from
                    .iter()
                    .flat_map(|port| to.iter().map(|cluster| &ports[*port].networks[*cluster]));
                networks.clone().for_each(Relay::hold);
                sleep(OUTAGE).await;
                networks.for_each(Relay::resume);
            }
        }
        // After a failure, the next attempt comes half a minute later.
        let is_switched = async || adopters.iter().all(|adopt| adopt.log().contains(TAKEN_OVER));
        wait::until_within(
            &format!("the switch after {fault:?} at {step}"),
            3 * wait::TIMEOUT,
            is_switched,
        )
        .await;
        until_clients_work().await;
    };
    tokio::select! {
        () = interrupted => {}
        () = write_and_read(&ports[0].client, &ports[1].client, &written, &reads) => unreachable!(),
        () = write_and_read(&ports[1].client, &ports[0].client, &written, &reads) => unreachable!(),
    }
    let written = written.into_inner();
    for key in &written {
        assert!(
            clusters.new.text(key).await.is_some(),
            "{key} is lost after {fault:?} at {step}"
        );
    }
    assert_refusals! { clusters.old.kv().put(put("k", "v")) => DataLoss, FENCED; }
    println!("{fault:?} at {step}: all {} writes are there", written.len());
}

#[tokio::test]
#[ignore = "slow"]
async fn no_fault_during_a_switch_divides_the_clients_or_loses_a_write() {
    let stops = [
        Fault::KillPort,
        Fault::PausePort,
        Fault::KillCluster,
        Fault::PauseCluster,
    ];
    let sides: [&[usize]; 3] = [&[0], &[1], &[0, 1]];
    let partitions = sides
        .into_iter()
        .flat_map(|from| sides.map(|to| Fault::Partition(from, to)));
    let faults = stops.into_iter().flat_map(|stop| [0, 1].map(stop)).chain(partitions);
    let cases = faults.flat_map(|fault| STEPS.map(|step| (step, fault)));
    let cases = futures::stream::iter(cases.step_by(if is_thorough() { 1 } else { 13 }));
    cases
        .for_each_concurrent(7, |(step, fault)| interrupt(step, fault))
        .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_port_that_has_missed_the_switch_does_not_follow_a_disarmed_old_cluster() {
    let clusters = clusters(&only_taffrail()).await;
    let port = Port::new(&clusters).await;
    let cut_off = port.serve(&[UNCONFIRMED, "--max-pause=100ms"], LEVEL).await;
    port.networks[1].cut();
    adopt(&clusters.old.address(), &clusters.new.address(), &["--switch"])
        .exit()
        .await
        .success();
    cut_off.until_logged("the old cluster refuses writes").await;
    // Longer than any attempt.
    sleep(Duration::from_secs(1)).await;
    disarm(&clusters.old).await;
    let healed = async {
        cut_off.until_logged("confirms that there was no switch").await;
        port.networks[1].resume();
    };
    tokio::join!(port.client.put(put("k", "after")), healed);
    assert_eq!(clusters.new.text("k").await.unwrap(), "after");
}
