//! How long writes pause when the leader goes away. Simulated time does not depend on the load of the machine.
#![cfg(target_os = "linux")]

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use taffrail_e2e::random::Random;
use taffrail_e2e::requests::put;
use taffrail_e2e::wait;
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use taffrail_simulation::cluster::{Cluster, ClusterSettings};
use taffrail_simulation::machine::{self, MachineSettings};
use taffrail_simulation::network::{Latency, Network};
use taffrail_simulation::trace;

/// A leader that is stopped transfers leadership, so nobody waits for the election timeout of one second.
const TRANSFER_MAX: Duration = Duration::from_millis(500);
const FAILOVER_MAX: Duration = Duration::from_secs(4);
const LATENCY: Latency = Latency {
    min_micros: 500,
    max_micros: 3_000,
    lost_one_in: 5_000,
};

#[test]
fn writes_resume_soon_after_the_leader_is_stopped_or_killed() -> Result<()> {
    trace::start_silently();
    let root = machine::folder_in_memory();
    let settings = MachineSettings {
        seed: 1,
        root: root.clone(),
        calls_per_preemption: 20_000,
    };
    let simulate = || {
        // Threads of killed members remain, so the runtime cannot be dropped.
        std::mem::ManuallyDrop::new(machine::runtime()?).block_on(lose_leaders())
    };
    // Simulated threads cannot wake those of the test harness.
    let outcome = std::thread::spawn(move || machine::run(&settings, simulate)).join();
    std::fs::remove_dir_all(root)?;
    outcome.ok().context("the simulator panicked")??
}

async fn lose_leaders() -> Result<()> {
    let mut cluster = Cluster::new(ClusterSettings::default(), Network::new(Random::new(1), LATENCY))?;
    for (is_graceful, pause_max) in [(true, TRANSFER_MAX), (false, FAILOVER_MAX)].repeat(3) {
        cluster.repair()?;
        cluster.wait_until_healthy(wait::TIMEOUT).await?;
        let leader = cluster.leader().context("there is no leader")?;
        let mut follower = KvClient::new(cluster.connect((leader + 1) % cluster.members()).await?);
        let before = follower
            .put(put("k", "before"))
            .await?
            .into_inner()
            .header
            .context("no header")?;
        let started = Instant::now();
        let end_leader = async {
            if is_graceful {
                cluster.stop(leader).await;
            } else {
                cluster.kill(leader, false);
            }
        };
        let write_in_next_term = wait::until("a write in the next term", async || {
            let response = tokio::time::timeout(TRANSFER_MAX / 5, follower.put(put("k", "after"))).await;
            let header = response.ok()?.ok()?.into_inner().header?;
            (header.raft_term > before.raft_term).then(|| started.elapsed())
        });
        let ((), pause) = tokio::join!(end_leader, write_in_next_term);
        ensure!(
            pause < pause_max,
            "writes paused for {pause:?}, more than {pause_max:?}"
        );
    }
    Ok(())
}
