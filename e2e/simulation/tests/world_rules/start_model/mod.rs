//! Compares how simulated and real members start, for combinations of flags and contents of the volume. One script runs
//! against the simulation, Taffrail and stock etcd.

mod real;
mod simulated;

use taffrail_e2e::{program, wait};
use taffrail_etcd_client::{Etcd, EtcdError, EtcdSession};

use Expected::{Exits, Serves, Silent};
use real::Real;
use simulated::Simulated;

const OTHER_DATA: &str = "knows this member with other data";

#[derive(Clone, Copy, Debug)]
enum Expected {
    /// In a cluster of this size.
    Serves(usize),
    Exits(&'static str),
    /// It runs, but finds no leader that lets it take part.
    Silent,
}

#[derive(Clone, Copy, Debug)]
enum Volume {
    Unchanged,
    Empty,
    /// As it was at [`Members::snapshot_first_volume`].
    Older,
}

#[derive(Clone, Copy, Debug)]
enum Peers {
    Unchanged,
    /// They have a new leader, which does not know what the first member had acknowledged.
    Restarted,
    Stopped,
}

/// Three members, identified by number.
trait Members {
    fn client(&self) -> &dyn Etcd;
    fn session(&self, member: usize) -> EtcdSession;
    fn peer_url(&self, member: usize) -> String;
    /// `--initial-cluster` lists the first `listed` members.
    fn start(&mut self, member: usize, state: &str, listed: usize);
    fn kill(&mut self, member: usize);
    /// Lets time pass, and returns the output of the member if it has exited.
    fn poll(&mut self, member: usize) -> Option<String>;
    async fn write(&mut self);
    fn snapshot_first_volume(&mut self);
    fn set_first_volume(&mut self, volume: Volume);
}

/// Returns the size of the cluster in which the member serves, or the output with which it exits.
async fn outcome(members: &mut impl Members, member: usize) -> Result<usize, String> {
    wait::until("the member to serve or exit", async || {
        if let Some(output) = members.poll(member) {
            return Some(Err(output));
        }
        let list = members.client().member_list(&members.session(member)).await.ok()?;
        Some(Ok(list.members.len()))
    })
    .await
}

/// The first member accepts connections, but answers nothing. It exits only if it learns that its peers refuse it.
async fn assert_silent(members: &mut impl Members) {
    wait::until("a request to time out", async || {
        if let Some(output) = members.poll(0) {
            assert!(output.contains(OTHER_DATA), "{output}");
            return true;
        }
        matches!(
            members.client().facts(&members.session(0)).await,
            Err(EtcdError::TimedOut(_))
        )
    })
    .await;
    assert!(members.client().member_list(&members.session(0)).await.is_err());
}

/// Grows a cluster from one member, as the operator does.
async fn create_cluster(members: &mut impl Members) {
    members.start(0, "new", 1);
    assert_eq!(outcome(members, 0).await, Ok(1));
    let session = members.session(0);
    for member in 1..3 {
        let url = members.peer_url(member);
        let id = wait::until("the learner to be added", async || {
            assert_eq!(members.poll(0), None);
            // The list also shows the effect of a request that timed out.
            let _ = members.client().add_learner(&session, &url).await;
            Some(members.client().member_list(&session).await.ok()?.find(&url)?.id)
        })
        .await;
        // The new member asks one of its peers for the member list.
        assert_eq!(outcome(members, member - 1).await, Ok(member + 1));
        members.start(member, "existing", member + 1);
        wait::until("the learner to be promoted", async || {
            assert_eq!(members.poll(member), None);
            let _ = members.client().promote(&session, id).await;
            members.client().member_list(&members.session(member)).await.is_ok()
        })
        .await;
    }
}

async fn check_starts(mut members: impl Members, is_stock: bool) {
    create_cluster(&mut members).await;
    let before = members.client().facts(&members.session(0)).await.unwrap();
    members.kill(0);
    members.snapshot_first_volume();
    assert_eq!(outcome(&mut members, 1).await, Ok(3));
    let (lost, empty, empty_with_new_leader) = if is_stock {
        let lost = Exits("Was the raft log corrupted, truncated, or lost?");
        (lost, lost, Serves(3))
    } else {
        let empty = Exits("has already been bootstrapped");
        (Exits(OTHER_DATA), empty, empty)
    };
    // For stock etcd, it is a race whether running peers reach the member before it serves alone.
    let peers_of_bootstrap = if is_stock { Peers::Stopped } else { Peers::Unchanged };
    let rows = [
        (Volume::Unchanged, "new", 1, Peers::Unchanged, Serves(3)),
        (Volume::Unchanged, "existing", 1, Peers::Unchanged, Serves(3)),
        (Volume::Older, "existing", 1, Peers::Unchanged, lost),
        (Volume::Empty, "existing", 3, Peers::Unchanged, empty),
        (
            Volume::Empty,
            "existing",
            2,
            Peers::Unchanged,
            Exits("member count is unequal"),
        ),
        (
            Volume::Empty,
            "existing",
            1,
            Peers::Unchanged,
            Exits("cannot fetch cluster info"),
        ),
        (Volume::Empty, "existing", 3, Peers::Restarted, empty_with_new_leader),
        (Volume::Older, "existing", 1, Peers::Restarted, Serves(3)),
        (Volume::Empty, "new", 1, peers_of_bootstrap, Serves(1)),
        (Volume::Older, "existing", 1, Peers::Stopped, Silent),
    ];
    for row @ (volume, state, listed, peers, expected) in rows {
        if !matches!(peers, Peers::Unchanged) {
            (1..3).for_each(|peer| members.kill(peer));
        }
        if matches!(peers, Peers::Restarted) {
            (1..3).for_each(|peer| members.start(peer, "existing", 3));
            assert_eq!(outcome(&mut members, 1).await, Ok(3));
        }
        members.set_first_volume(volume);
        members.start(0, state, listed);
        match expected {
            Exits(error) => {
                let found = outcome(&mut members, 0).await;
                assert!(
                    found.as_ref().is_err_and(|output| output.contains(error)),
                    "{row:?}: {found:?}"
                );
            }
            Silent => assert_silent(&mut members).await,
            Serves(size) => {
                assert_eq!(outcome(&mut members, 0).await, Ok(size), "{row:?}");
                let after = members.client().facts(&members.session(0)).await.unwrap();
                assert_eq!(
                    (after.cluster_id, after.member_id),
                    (before.cluster_id, before.member_id),
                    "{row:?}"
                );
                assert_eq!(after.raft_index < before.raft_index, size == 1, "{row:?}");
                members.write().await;
            }
        }
        members.kill(0);
    }
}

#[tokio::test(start_paused = true)]
async fn simulated_members_follow_the_table() {
    check_starts(Simulated::new("taffrail:test"), false).await;
    check_starts(Simulated::new("etcd:3.7.4"), true).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn taffrail_follows_the_table() {
    check_starts(Real::new(program::taffrail()), !program::is_taffrail()).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn stock_etcd_follows_the_table() {
    let etcd = program::etcd();
    check_starts(Real::new(&etcd), true).await;
}
