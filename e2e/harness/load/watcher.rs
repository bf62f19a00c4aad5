//! Watching clients: a collector for each member that receives all events, and clients that watch random keys and move
//! between members.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::DRAIN_TIMEOUT;
use super::connection::Connection;
use super::mix::{FUTURE_REVISIONS, PAST_REVISIONS};
use super::shared::Shared;
use super::stream::{RecordedStream, WatchSpec};
use crate::history::{Key, Span};
use crate::random::Random;

const WATCHERS_PER_STREAM_MAX: u64 = 3;
/// How long a client keeps its watchers before it creates others.
const STAY_MILLIS: (u64, u64) = (500, 20_000);
/// At the end, progress is requested this often, because etcd ignores the request while a watcher lags.
const DRAIN_PROGRESS_PAUSE: Duration = Duration::from_millis(250);
const CALM_PROGRESS_PAUSE: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Receives all events of one member until the run ends.
pub async fn collect(shared: Arc<Shared>, member: usize) {
    let everything = WatchSpec {
        span: Span::all(),
        start: shared.settings.base + 1,
        prev: true,
    };
    let mut client = WatchingClient::new(&shared, vec![everything], Connection::new(member));
    client.is_collector = true;
    while !client.is_done() {
        client.watch(None).await;
    }
}

/// Watches random keys, and continues at another member when a stream breaks.
pub async fn roam(shared: Arc<Shared>, mut random: Random) {
    while shared.last().is_none() {
        let connection = Connection::new(shared.any_slot(&mut random));
        let count = 1 + random.below(WATCHERS_PER_STREAM_MAX);
        let specs = (0..count).map(|_| random_spec(&shared, &mut random)).collect();
        let mut client = WatchingClient::new(&shared, specs, connection);
        client.progress_pause = shared.scaled(Duration::from_millis(random.between(50, 3_000)));
        let stay = Duration::from_millis(random.between(STAY_MILLIS.0, STAY_MILLIS.1));
        let until = Instant::now() + shared.scaled(stay);
        while !client.is_done() && (Instant::now() < until || shared.last().is_some()) {
            client.watch(Some(until)).await;
            client.connection.switch_to(shared.any_slot(&mut random));
        }
    }
}

fn random_spec(shared: &Shared, random: &mut Random) -> WatchSpec {
    let key = random.below(16) as u32;
    let span = match random.below(6) {
        0 => Span::all(),
        1 | 2 => Span::single(Key(key)),
        _ => Span::new(key, key + 4),
    };
    let newest = shared.newest();
    let start = match random.below(4) {
        0 => 0,
        // `is_writing` is read after `newest`, so that the writes at the end of the run pass every start revision.
        1 if shared.is_writing() => newest + random.below(FUTURE_REVISIONS) as i64,
        _ => (newest - random.below(2 * PAST_REVISIONS) as i64).max(shared.settings.base + 1),
    };
    let prev = random.percent(50);
    WatchSpec { span, start, prev }
}

struct WatchingClient<'a> {
    shared: &'a Shared,
    specs: Vec<WatchSpec>,
    connection: Connection,
    is_collector: bool,
    progress_pause: Duration,
    /// When this client learnt the last revision of the run.
    draining_since: Option<Instant>,
    gave_up: bool,
}

impl<'a> WatchingClient<'a> {
    fn new(shared: &'a Shared, specs: Vec<WatchSpec>, connection: Connection) -> Self {
        Self {
            shared,
            specs,
            connection,
            is_collector: false,
            progress_pause: shared.scaled(Duration::from_secs(2)),
            draining_since: None,
            gave_up: false,
        }
    }

    /// Opens a stream and receives until it breaks, `until` has passed, or everything was received.
    async fn watch(&mut self, until: Option<Instant>) {
        let shared = self.shared;
        let Some(channel) = self.connection.channel(shared).await else {
            return;
        };
        let Ok(mut stream) = RecordedStream::open(shared, channel, self.connection.member, &self.specs).await else {
            self.connection = Connection::new(self.connection.member);
            return sleep(shared.scaled(RETRY_PAUSE)).await;
        };
        self.receive(&mut stream, until).await;
        self.specs = stream.specs();
    }

    async fn receive(&mut self, stream: &mut RecordedStream<'a>, until: Option<Instant>) {
        let mut progress_requested = Instant::now();
        while !self.is_over(stream, until) {
            let pause = match self.shared.last() {
                Some(_) => DRAIN_PROGRESS_PAUSE,
                None if self.shared.is_calm() => self.shared.scaled(CALM_PROGRESS_PAUSE),
                None => self.progress_pause,
            };
            match timeout(pause.saturating_sub(progress_requested.elapsed()), stream.receive()).await {
                Ok(Ok(())) if self.is_collector => self.shared.raise_collected(stream.position()),
                Ok(Ok(())) => {}
                Ok(Err(_)) => return,
                Err(_) => {
                    progress_requested = Instant::now();
                    if stream.request_progress().is_err() {
                        return;
                    }
                }
            }
        }
    }

    fn is_over(&mut self, stream: &RecordedStream<'_>, until: Option<Instant>) -> bool {
        let Some(last) = self.shared.last() else {
            return until.is_some_and(|until| Instant::now() >= until);
        };
        let since = *self.draining_since.get_or_insert_with(Instant::now);
        let stuck = stream.position() < last && since.elapsed() > self.shared.scaled(DRAIN_TIMEOUT);
        if stuck {
            let (member, watches) = (self.connection.member, stream.describe());
            let text = format!("m{member} does not send everything up to revision {last}: {watches}");
            self.shared.recorder.violation(text);
            self.gave_up = true;
        }
        stuck || stream.position() >= last
    }

    /// Returns whether everything was received, or never will be.
    fn is_done(&mut self) -> bool {
        let Some(last) = self.shared.last() else {
            return false;
        };
        let since = *self.draining_since.get_or_insert_with(Instant::now);
        self.gave_up |= since.elapsed() > 2 * self.shared.scaled(DRAIN_TIMEOUT);
        self.gave_up || self.specs.iter().all(|spec| spec.start > last)
    }
}
