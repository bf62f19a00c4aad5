//! A semaphore that serves waiting clients in round-robin order.

use std::collections::VecDeque;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;

use super::Sender;
use super::turns::{Queue, Turns};

/// Maximum number of waiting requests per client, because each takes memory.
const WAITING_PER_CLIENT_MAX: usize = 16_384;

/// How many times `wait_max` a request may spend in a queue that moves.
const EXTENDED_WAITS_MAX: usize = 12;

pub(super) struct FairShare {
    shared: Arc<RequestSlots>,
    wait_max: Duration,
    waits_max: usize,
    refused: AtomicU64,
}

struct RequestSlots {
    capacity: usize,
    state: Mutex<SlotsState>,
}

struct SlotsState {
    free: usize,
    waiting: usize,
    /// How many requests have got a slot after waiting.
    served: u64,
    /// By name, and within each name by address.
    queues: Turns<Turns<VecDeque<WaitingRequest>>>,
}

struct WaitingRequest {
    cost: usize,
    slot: oneshot::Sender<RequestSlot>,
}

/// A slot in use. It is released when it is dropped.
#[derive(Debug)]
pub(crate) struct RequestSlot {
    cost: usize,
    shared: Arc<RequestSlots>,
}

impl std::fmt::Debug for RequestSlots {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RequestSlots")
            .field("capacity", &self.capacity)
            .finish()
    }
}

impl FairShare {
    pub fn new(capacity: usize, wait_max: Duration) -> Self {
        let state = SlotsState {
            free: capacity,
            waiting: 0,
            served: 0,
            queues: Turns::default(),
        };
        FairShare {
            shared: Arc::new(RequestSlots {
                capacity,
                state: Mutex::new(state),
            }),
            wait_max,
            waits_max: 1,
            refused: AtomicU64::new(0),
        }
    }

    /// Lets requests wait beyond `wait_max` while others are served. For a resource that admits so few at a time that a
    /// burst takes longer than that.
    pub fn extending_waits(self) -> Self {
        Self {
            waits_max: EXTENDED_WAITS_MAX,
            ..self
        }
    }

    /// Returns None if the wait times out or too many requests of the client are waiting.
    pub async fn acquire(&self, sender: &Sender, cost: usize) -> Option<RequestSlot> {
        let slot = match self.shared.acquire(sender, cost) {
            SlotResult::Free(slot) => return Some(slot),
            SlotResult::Waits(slot) => Box::pin(self.wait(slot)).await,
            SlotResult::Full => None,
        };
        if slot.is_none() {
            self.refused.fetch_add(1, Relaxed);
        }
        slot
    }

    async fn wait(&self, mut slot: oneshot::Receiver<RequestSlot>) -> Option<RequestSlot> {
        for _ in 0..self.waits_max {
            let served = self.shared.state().served;
            if let Ok(slot) = tokio::time::timeout(self.wait_max, &mut slot).await {
                return slot.ok();
            }
            if self.shared.state().served == served {
                break;
            }
        }
        drop(slot);
        // Smaller requests may have queued behind this one.
        self.shared.assign_slots(&mut self.shared.state());
        None
    }

    /// Returns None instead of waiting.
    pub fn try_acquire(&self, cost: usize) -> Option<RequestSlot> {
        let mut state = self.shared.state();
        state.free = state.free.checked_sub(cost).filter(|_| state.waiting == 0)?;
        Some(self.shared.slot(cost))
    }

    pub fn capacity(&self) -> usize {
        self.shared.capacity
    }

    pub fn used(&self) -> usize {
        self.shared.capacity - self.shared.state().free
    }

    pub fn waiting(&self) -> usize {
        self.shared.state().waiting
    }

    pub fn refused(&self) -> u64 {
        self.refused.load(Relaxed)
    }
}

enum SlotResult {
    Free(RequestSlot),
    Waits(oneshot::Receiver<RequestSlot>),
    Full,
}

impl RequestSlots {
    fn state(&self) -> MutexGuard<'_, SlotsState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn acquire(self: &Arc<Self>, sender: &Sender, cost: usize) -> SlotResult {
        // A request larger than the capacity takes all slots.
        let cost = cost.min(self.capacity);
        let mut state = self.state();
        if state.waiting == 0 && cost <= state.free {
            state.free -= cost;
            return SlotResult::Free(self.slot(cost));
        }
        let address = &sender.client.0;
        let queue = state
            .queues
            .queue(sender.name.as_ref().unwrap_or(address))
            .queue(address);
        if queue.len() >= WAITING_PER_CLIENT_MAX {
            return SlotResult::Full;
        }
        let (slot, waits) = oneshot::channel();
        queue.push_back(WaitingRequest { cost, slot });
        state.waiting += 1;
        SlotResult::Waits(waits)
    }

    fn slot(self: &Arc<Self>, cost: usize) -> RequestSlot {
        RequestSlot {
            cost,
            shared: Arc::clone(self),
        }
    }

    /// Assigns free slots to waiting requests in round-robin order.
    fn assign_slots(self: &Arc<Self>, state: &mut SlotsState) {
        while state
            .queues
            .first()
            .is_some_and(|waiter| waiter.cost <= state.free || waiter.slot.is_closed())
            && let Some(waiter) = state.queues.pop()
        {
            state.waiting -= 1;
            if waiter.cost > state.free {
                continue;
            }
            state.free -= waiter.cost;
            if let Err(mut slot) = waiter.slot.send(self.slot(waiter.cost)) {
                // The request timed out in the meantime. Clear the cost, because dropping the slot would otherwise take
                // the lock that is held here.
                state.free += std::mem::take(&mut slot.cost);
            } else {
                state.served += 1;
            }
        }
    }
}

impl RequestSlot {
    pub(super) fn cost(&self) -> usize {
        self.cost
    }

    /// Both slots must come from the same semaphore.
    pub(super) fn absorb(&mut self, mut other: RequestSlot) {
        self.cost += std::mem::take(&mut other.cost);
    }

    pub(super) fn shrink_to(&mut self, cost: usize) {
        if self.cost > cost {
            let mut state = self.shared.state();
            state.free += self.cost - cost;
            self.cost = cost;
            self.shared.assign_slots(&mut state);
        }
    }
}

impl Drop for RequestSlot {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use futures::stream::FuturesUnordered;

    use super::*;

    fn client(address: &str) -> Sender {
        Sender {
            client: crate::ClientId::at(&Arc::from(address)),
            name: None,
        }
    }

    const LONG: Duration = Duration::from_secs(3600);

    #[tokio::test(start_paused = true)]
    async fn a_client_with_one_request_does_not_wait_behind_one_with_thousands() {
        let share = FairShare::new(1, LONG);
        let running = share.acquire(&client("busy"), 1).await;
        let order = Mutex::new(Vec::new());
        let ask = async |name: &'static str| {
            let _slot = share.acquire(&client(name), 1).await.expect("a place");
            order.lock().expect("not poisoned").push(name);
        };
        let mut waiting_requests: FuturesUnordered<_> = (0..1000).map(|_| ask("busy")).collect();
        // All flood requests are queued by now.
        assert!(
            tokio::time::timeout(Duration::ZERO, waiting_requests.next())
                .await
                .is_err()
        );
        waiting_requests.push(ask("quiet"));
        assert!(
            tokio::time::timeout(Duration::ZERO, waiting_requests.next())
                .await
                .is_err()
        );
        drop(running);
        waiting_requests.collect::<Vec<_>>().await;
        let order = order.into_inner().expect("not poisoned");
        assert!(
            order.iter().position(|name| *name == "quiet") <= Some(1),
            "{:?}",
            &order[..3]
        );
        assert_eq!((order.len(), share.waiting()), (1001, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_waits_too_long_is_rejected_and_frees_its_place() {
        let share = FairShare::new(2, Duration::from_secs(5));
        let running = share.acquire(&client("a"), 2).await;
        assert!(share.acquire(&client("b"), 1).await.is_none());
        assert_eq!(share.refused(), 1);
        drop(running);
        assert_eq!(share.waiting(), 0);
        assert!(share.acquire(&client("b"), 2).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_with_a_full_queue_does_not_affect_other_clients() {
        let share = FairShare::new(1, LONG);
        let running = share.acquire(&client("busy"), 1).await;
        let busy = client("busy");
        let mut waiting_requests: FuturesUnordered<_> =
            (0..=WAITING_PER_CLIENT_MAX).map(|_| share.acquire(&busy, 1)).collect();
        assert!(
            waiting_requests
                .next()
                .await
                .expect("the last one is refused at once")
                .is_none()
        );
        let quiet = client("quiet");
        let (slot, ()) = tokio::join!(share.acquire(&quiet, 1), async {
            drop(waiting_requests);
            drop(running);
        });
        assert!(slot.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_larger_than_the_capacity_is_served() {
        let share = FairShare::new(10, LONG);
        let small = share.acquire(&client("a"), 1).await;
        let other = client("b");
        let (large, ()) = tokio::join!(share.acquire(&other, 1000), async { drop(small) });
        assert!(large.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn users_take_turns_and_so_do_the_addresses_of_each() {
        let share = FairShare::new(1, LONG);
        let running = share.acquire(&client("first"), 1).await;
        let order = Mutex::new(Vec::new());
        let ask = async |who: &'static str| {
            let (user, address) = who.split_once('@').unwrap();
            let caller = taffrail_member::Caller {
                user: user.to_owned(),
                auth_revision: 1,
            };
            let _slot = share.acquire(&client(address).logged_in_as(&caller), 1).await;
            order.lock().unwrap().push(who);
        };
        let waiting = ["busy@a", "busy@a", "busy@b", "busy@c", "quiet@a", "quiet@a"].map(ask);
        tokio::join!(biased; futures::future::join_all(waiting), async { drop(running) });
        assert_eq!(
            order.into_inner().unwrap(),
            ["busy@a", "quiet@a", "busy@b", "quiet@a", "busy@c", "busy@a"]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_is_extended_only_while_the_queue_moves_and_not_forever() {
        for (held_s, served) in [(7, 1), (4, 18)] {
            let share = FairShare::new(1, Duration::from_millis(5_900)).extending_waits();
            let run = async |_| {
                if let Some(_slot) = share.acquire(&client("a"), 1).await {
                    tokio::time::sleep(Duration::from_secs(held_s)).await;
                }
            };
            futures::future::join_all((0..25).map(run)).await;
            assert_eq!((share.refused(), share.waiting()), (25 - served, 0));
        }
    }
}
