//! Certificate chains on the client port, the peer port and outgoing connections, compared with etcd.
//!
//! `accepted_by_etcd.txt` lists etcd's verdicts; it has refused all other chains of the matrix. To record them again:
//!
//! ```text
//! TAFFRAIL_GENERATE=1 TAFFRAIL_BIN=$PWD/target/tools/bin/upstream/etcd cargo test --workspace --test chains same_chains -- --ignored
//! ```
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod chain;
mod matrix;
mod probe;
mod refusals;
mod validation;

use std::collections::BTreeMap;

use taffrail_e2e::program;

use chain::Chain;
use probe::{Probe, TLS12, TLS13};

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/member/tests/chains/accepted_by_etcd.txt");
const REFUSED: &str = "---";
/// The names of all trusted CAs must fit into one handshake message.
const CHAINS_PER_MEMBER: usize = 400;

/// Fails unless the verdicts are those of etcd, apart from the documented differences.
fn assert_recorded(verdicts: &[(&String, String)], of_taffrail: bool) {
    let text = std::fs::read_to_string(RECORDED).unwrap();
    let lines = text.lines().map(|line| line.split_once(' ').unwrap());
    let mut recorded: BTreeMap<_, _> = lines.map(|(verdict, description)| (description, verdict)).collect();
    if of_taffrail {
        for description in matrix::ONLY_ETCD_ACCEPTS {
            assert!(recorded.remove(description).is_some(), "etcd refuses {description} too");
        }
    }
    let differences: Vec<_> = verdicts
        .iter()
        .filter_map(|(description, verdict)| {
            let expected = recorded.get(description.as_str()).unwrap_or(&REFUSED);
            (verdict != expected).then(|| format!("{verdict} instead of {expected}: {description}"))
        })
        .collect();
    assert!(
        differences.is_empty(),
        "{} chains differ:\n{}",
        differences.len(),
        differences.join("\n")
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_member_accepts_the_same_chains_as_etcd() {
    let records = std::env::var_os("TAFFRAIL_GENERATE").is_some() && !program::is_taffrail();
    let descriptions = matrix::descriptions(records || taffrail_e2e::is_thorough());
    let mut verdicts = Vec::new();
    let batches = descriptions.len().div_ceil(CHAINS_PER_MEMBER);
    for (first, versions) in (0..batches).zip([TLS13, TLS12].into_iter().cycle()) {
        let batch = descriptions.iter().skip(first).step_by(batches);
        let chains: Vec<_> = batch
            .clone()
            .enumerate()
            .map(|(id, description)| Chain::new(id, description))
            .collect();
        verdicts.extend(batch.zip(Probe::trusting(&chains).await.verdicts(&chains, versions).await));
    }
    verdicts.sort();
    let [client, peer, outgoing] =
        ['c', 'p', 'o'].map(|letter| verdicts.iter().filter(|(_, verdict)| verdict.contains(letter)).count());
    println!(
        "{} chains, accepted: client port {client}, peer port {peer}, outgoing {outgoing}",
        verdicts.len()
    );
    if records {
        let accepted = verdicts.iter().filter(|(_, verdict)| verdict != REFUSED);
        let lines: Vec<_> = accepted
            .map(|(description, verdict)| format!("{verdict} {description}\n"))
            .collect();
        std::fs::write(RECORDED, lines.concat()).unwrap();
    }
    assert_recorded(&verdicts, program::is_taffrail());
}
