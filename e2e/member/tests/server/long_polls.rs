//! No request may block an async worker. The member counts long polls, in CPU time, as `taffrail_long_polls_total`.

use futures::future::join_all;
use taffrail_e2e::Member;
use taffrail_e2e::requests::{With, delete_range, everything, op_put, put, txn, watch};
use taffrail_e2e::users::ROOT;

const KEYS: usize = 10_000;
const PUTS_PER_TXN: usize = 100;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn large_requests_do_not_block_workers() {
    let member = Member::fresh().await;
    for first in (0..KEYS).step_by(PUTS_PER_TXN) {
        let puts = (first..first + PUTS_PER_TXN).map(|key| op_put(format!("k{key:05}"), vec![b'v'; 1000]));
        member.txn(txn(vec![], puts.collect(), vec![])).await;
    }
    member.put(put("large", vec![b'v'; 1_400_000])).await;
    let filtered = everything().with(|range| range.min_mod_revision = i64::MAX);
    join_all([everything(), filtered].map(|range| member.range(range))).await;
    let mut history = member.watch().await;
    history.create(watch("k00000", 2)).await;
    assert_eq!(history.events(1).await.len(), 1);
    member.snapshot().await;
    member.hash_kv(0).await;
    member.delete(delete_range("k", "l")).await;
    member.enable_auth(&[(ROOT, ROOT)]).await;
    member.authenticate(ROOT, ROOT).await.unwrap();
    assert_eq!(member.metric("taffrail_long_polls_total").await, 0, "{}", member.log());
}
