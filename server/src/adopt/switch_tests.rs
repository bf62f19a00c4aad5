//! A model of both clusters, whose messages are delayed, lost, or arrive after their sender has given up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::ensure;
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::*;

#[derive(Clone, Default)]
struct State {
    revision: i64,
    leases: BTreeMap<i64, i64>,
    fences: BTreeSet<i64>,
    is_gone: bool,
    /// 0 means no faults.
    random: u64,
}

#[derive(Clone, Default)]
struct Model(Arc<Mutex<State>>);

impl Model {
    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(&mut self.0.lock().unwrap())
    }

    fn below(&self, end: u64) -> u64 {
        self.with(|state| {
            state.random = state.random.wrapping_mul(6_364_136_223_846_793_005);
            (state.random >> 33) % end
        })
    }

    fn delay(&self) -> Duration {
        Duration::from_millis(self.below(if self.below(8) == 1 { 200 } else { 4 }))
    }

    async fn call<T: Send + 'static>(&self, call: impl FnOnce(&mut State) -> T + Send + 'static) -> Result<T> {
        ensure!(self.below(30) != 1 && !self.with(|state| state.is_gone), "lost");
        let this = self.clone();
        let answer = tokio::spawn(async move {
            sleep(this.delay()).await;
            let answer = this.with(call);
            sleep(this.delay()).await;
            answer
        });
        ensure!(self.below(15) != 1, "timed out");
        Ok(answer.await?)
    }

    fn write(&self) {
        self.with(|state| state.revision += i64::from(state.fences.is_empty()));
    }
}

impl Remote for Model {
    async fn revision(&self) -> Result<i64> {
        self.call(|state| state.revision).await
    }
    async fn grant(&self, id: i64, ttl_s: i64) -> Result<bool> {
        self.call(move |state| !state.leases.contains_key(&id) && state.leases.insert(id, ttl_s).is_none())
            .await
    }
    async fn granted_ttl_s(&self, id: i64) -> Result<Option<i64>> {
        self.call(move |state| state.leases.get(&id).copied()).await
    }
    async fn fence(&self, id: i64) -> Result<()> {
        self.call(move |state| _ = state.fences.insert(id)).await
    }
    async fn lift_fence(&self, id: i64) -> Result<()> {
        self.call(move |state| _ = state.fences.remove(&id)).await
    }
    async fn fences(&self) -> Result<Vec<i64>> {
        self.call(|state| state.fences.iter().copied().collect()).await
    }
}

/// The steps of a process that believes to be the owner. Returns the verdict if it would move its clients.
async fn try_switch(switch: &Switch<Model>, number: i64) -> Result<Verdict> {
    switch.settle().await?;
    let attempt = Attempt(ATTEMPTS + number);
    let fenced = async {
        switch.begin(attempt).await?;
        switch.old.revision().await
    };
    let verdict = match fenced.await {
        Ok(last) => switch.end(attempt, Verdict::switched_at(last)).await?,
        Err(_) => Verdict::Abandoned,
    };
    if verdict == Verdict::Abandoned {
        switch.undo(attempt).await?;
        anyhow::bail!("undone");
    }
    Ok(verdict)
}

/// Returns the final verdict.
async fn run(seed: u64) -> Option<Verdict> {
    let (old, new) = (Model::default(), Model::default());
    old.with(|state| state.random = 4 * seed + 1);
    new.with(|state| state.random = 4 * seed + 3);
    let process = || Switch::new(old.clone(), new.clone(), "model");
    let adopters = (0..6).map(async |number| {
        let switch = process();
        sleep(Duration::from_millis(old.below(300))).await;
        let killed_after = Duration::from_millis(old.below(400));
        let work = async {
            if old.below(40) != 1 {
                return try_switch(&switch, number).await;
            }
            let verdict = switch.conclude(Verdict::Abandoned).await?;
            switch.settle().await.map(|()| verdict)
        };
        timeout(killed_after, work).await.ok()?.ok()
    });
    // Lasts until the last late message has arrived.
    let client = async {
        for _ in 0..300 {
            old.write();
            sleep(Duration::from_millis(4)).await;
        }
    };
    let (seen, ()) = tokio::join!(join_all(adopters), client);

    old.with(|state| state.random = 0);
    new.with(|state| state.random = 0);
    let last = process();
    last.settle().await.unwrap();
    let verdict = last.verdict().await.unwrap();
    assert!(
        seen.iter().flatten().all(|seen| Some(*seen) == verdict),
        "seed {seed}: {seen:?}, {verdict:?}"
    );
    old.write();
    let Some(switched @ Verdict::Switched { .. }) = verdict else {
        assert!(
            old.with(|state| state.fences.is_empty()),
            "seed {seed}: the old cluster goes on"
        );
        return verdict;
    };
    assert!(
        !last.has_old_changed(switched).await.unwrap(),
        "seed {seed}: a write was lost"
    );
    old.with(|state| state.fences.clear());
    old.write();
    assert_eq!(
        process().verdict().await.unwrap(),
        verdict,
        "a disarmed alarm undoes nothing"
    );
    assert!(last.has_old_changed(switched).await.unwrap());
    verdict
}

#[tokio::test(start_paused = true)]
async fn no_order_of_messages_loses_a_write_or_divides_the_clients() {
    let mut outcomes = [0; 3];
    for seed in 0..2_000 {
        outcomes[run(seed)
            .await
            .map_or(0, |verdict| 1 + usize::from(verdict == Verdict::Abandoned))] += 1;
    }
    assert!(outcomes.iter().all(|runs| *runs > 50), "{outcomes:?}");
}

#[tokio::test(start_paused = true)]
async fn the_verdict_in_a_snapshot_does_not_count_for_the_way_back() {
    let there = Switch::new(Model::default(), Model::default(), "there");
    let switched = try_switch(&there, 1).await.unwrap();
    there.write_receipt(switched).await.unwrap();
    let restored = Model(Arc::new(Mutex::new(there.new.with(|state| state.clone()))));
    let back = || Switch::new(there.new.clone(), restored.clone(), "back");
    assert_eq!(back().verdict().await.unwrap(), None);
    there.new.with(|state| state.is_gone = true);
    assert!(back().verdict().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_switch_of_an_earlier_version_stays() {
    let table = [
        // Revisions ahead, fenced, the mark came with the snapshot, switched.
        (0, true, false, true),
        (5, false, false, true),
        (5, true, true, true),
        (0, false, false, false),
        (0, true, true, false),
        (-1, true, false, false),
    ];
    for case @ (ahead, is_fenced, is_inherited, is_switched) in table {
        let switch = Switch::new(Model::default(), Model::default(), "model");
        switch.new.grant(EARLIER, 9_000_000_000).await.unwrap();
        switch.new.with(|state| state.revision = ahead);
        switch.old.with(|state| {
            state.fences.extend(is_fenced.then_some(EARLIER));
            state.leases.extend(is_inherited.then_some((EARLIER, 9_000_000_000)));
        });
        assert_eq!(
            switch.verdict_of_any_version().await.unwrap().is_some(),
            is_switched,
            "{case:?}"
        );
    }
}
