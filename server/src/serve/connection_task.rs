//! Runs a connection and all its requests in one task.
//!
//! If each request had a task of its own, its answer would have to wake the task of the connection, and often another
//! thread with it. For a small request that costs more than the request itself. Work of several milliseconds runs on
//! other threads anyway.

use std::pin::Pin;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use futures::task::AtomicWaker;
use tokio::io::AsyncWrite;

use super::buffered_stream::BufferedStream;
use super::poll_time::{PollTimer, Timed};

/// After this many rounds, other tasks get their turn.
const ROUNDS_MAX: usize = 16;

type RequestFuture = Timed<Pin<Box<dyn Future<Output = ()> + Send>>>;

/// Where the connection puts the requests that it has received.
#[derive(Clone)]
pub(super) struct NewRequests {
    requests: Arc<Mutex<Vec<RequestFuture>>>,
    timer: PollTimer,
}

impl NewRequests {
    pub fn new(timer: PollTimer) -> Self {
        NewRequests {
            requests: Arc::default(),
            timer,
        }
    }

    fn take(&self) -> Vec<RequestFuture> {
        std::mem::take(&mut self.requests.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for NewRequests {
    fn execute(&self, request: F) {
        let request: RequestFuture = self.timer.clone().time(Box::pin(request));
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        requests.push(request);
    }
}

/// Resolves when the connection ends, which also ends its requests.
pub(super) struct ConnectionTask<C, S> {
    pub connection: C,
    stream: BufferedStream<S>,
    new: NewRequests,
    running: FuturesUnordered<RequestFuture>,
    signal: Arc<WakeSignal>,
    waker: Waker,
}

impl<C, S> ConnectionTask<C, S> {
    pub fn new(connection: C, stream: BufferedStream<S>, new: NewRequests) -> Self {
        let signal = Arc::new(WakeSignal::default());
        ConnectionTask {
            connection,
            stream,
            new,
            running: FuturesUnordered::new(),
            waker: Waker::from(Arc::clone(&signal)),
            signal,
        }
    }
}

impl<C: Future + Unpin, S: AsyncWrite + Unpin> Future for ConnectionTask<C, S> {
    type Output = C::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<C::Output> {
        let this = &mut *self;
        this.signal.task.register(cx.waker());
        let mut inner = Context::from_waker(&this.waker);
        for _ in 0..ROUNDS_MAX {
            this.signal.state.store(POLLING, Ordering::SeqCst);
            if let Poll::Ready(ended) = Pin::new(&mut this.connection).poll(&mut inner) {
                this.stream.poll_send(&mut inner);
                return Poll::Ready(ended);
            }
            this.running.extend(this.new.take());
            while let Poll::Ready(Some(())) = this.running.poll_next_unpin(&mut inner) {}
            let idle = (this.signal.state).compare_exchange(POLLING, IDLE, Ordering::SeqCst, Ordering::SeqCst);
            if idle.is_ok() && this.stream.poll_send(&mut inner) {
                return Poll::Pending;
            }
        }
        this.stream.poll_send(&mut inner);
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

const IDLE: u8 = 0;
const POLLING: u8 = 1;
const WOKEN: u8 = 2;

/// Wakes the task, unless it is running: then it only starts another round. tokio would wake another thread for a task
/// that wakes itself.
#[derive(Default)]
struct WakeSignal {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wake for WakeSignal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.swap(WOKEN, Ordering::SeqCst) == IDLE {
            self.task.wake();
        }
    }
}
