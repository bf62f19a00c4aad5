//! Collects what a connection writes, so that one system call sends it all.
//!
//! HTTP/2 writes every answer to a ping and every response by itself. Go's clients send a ping with most requests.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Semaphore, SemaphorePermit};

const BUFFER_BYTES_MAX: usize = 16 << 10;
/// Holds several full HTTP/2 frames, each of which would otherwise take a system call and two TLS records. rustls
/// accepts this much at once.
const LARGE_BUFFER_BYTES: usize = 64 << 10;
/// Only so many connections have a large buffer at a time, because one whose client does not read keeps it.
static LARGE_BUFFERS: Semaphore = Semaphore::const_new(64);
/// A larger buffer is freed when it is empty, because there may be thousands of idle connections.
const BUFFER_KEPT_BYTES: usize = 1 << 10;

/// A stream that sends nothing until [`poll_send`](BufferedStream::poll_send) is called or the buffer is full. All
/// clones are the same stream.
pub(super) struct BufferedStream<S>(Arc<Mutex<Buffered<S>>>);

struct Buffered<S> {
    stream: S,
    unsent: Vec<u8>,
    large: Option<SemaphorePermit<'static>>,
    /// Reported by the next write or flush.
    failure: Option<io::Error>,
}

impl<S> Clone for BufferedStream<S> {
    fn clone(&self) -> Self {
        BufferedStream(Arc::clone(&self.0))
    }
}

impl<S: AsyncWrite + Unpin> BufferedStream<S> {
    pub fn new(stream: S) -> Self {
        BufferedStream(Arc::new(Mutex::new(Buffered {
            stream,
            unsent: Vec::new(),
            large: None,
            failure: None,
        })))
    }

    /// Sends what was written. Returns false if that fails, which the next write or flush reports.
    pub fn poll_send(&self, cx: &mut Context<'_>) -> bool {
        let mut stream = self.lock();
        match stream.poll_send(cx) {
            Poll::Ready(Err(error)) => {
                stream.failure = Some(error);
                false
            }
            Poll::Ready(Ok(())) => {
                stream.unsent.shrink_to(BUFFER_KEPT_BYTES);
                stream.large = None;
                true
            }
            Poll::Pending => true,
        }
    }
}

impl<S> BufferedStream<S> {
    fn lock(&self) -> MutexGuard<'_, Buffered<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: AsyncWrite + Unpin> Buffered<S> {
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut sent = 0;
        while sent < self.unsent.len() {
            match Pin::new(&mut self.stream).poll_write(cx, &self.unsent[sent..]) {
                Poll::Ready(Ok(0)) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Poll::Ready(Ok(bytes)) => sent += bytes,
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => {
                    self.unsent.drain(..sent);
                    return Poll::Pending;
                }
            }
        }
        self.unsent.clear();
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    /// Larger writes are sent at once.
    fn bytes_max(&self) -> usize {
        if self.large.is_some() {
            LARGE_BUFFER_BYTES
        } else {
            BUFFER_BYTES_MAX
        }
    }

    /// Succeeds if `bytes` more fit into the buffer, or it is empty.
    fn poll_room(&mut self, bytes: usize, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(error) = self.failure.take() {
            return Poll::Ready(Err(error));
        }
        if self.large.is_none()
            && self.unsent.len() + bytes > BUFFER_BYTES_MAX
            && let Ok(permit) = LARGE_BUFFERS.try_acquire()
        {
            self.large = Some(permit);
            self.unsent.reserve_exact(LARGE_BUFFER_BYTES - self.unsent.len());
        }
        if self.unsent.len() + bytes <= self.bytes_max() {
            return Poll::Ready(Ok(()));
        }
        self.poll_send(cx)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for BufferedStream<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for BufferedStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut stream = self.lock();
        let bytes = slices.iter().map(|slice| slice.len()).sum();
        ready!(stream.poll_room(bytes, cx))?;
        if bytes > stream.bytes_max() {
            return Pin::new(&mut stream.stream).poll_write_vectored(cx, slices);
        }
        slices.iter().for_each(|slice| stream.unsent.extend_from_slice(slice));
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    /// Only reports an error. The owner of the connection calls [`BufferedStream::poll_send`].
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.lock().failure.take().map_or(Ok(()), Err))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut stream = self.lock();
        ready!(stream.poll_send(cx))?;
        Pin::new(&mut stream.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn what_is_written_arrives_in_order_and_at_once() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let mut stream = BufferedStream::new(near);
        stream.write_all(b"ping ").await.unwrap();
        stream.write_all(b"response ").await.unwrap();
        stream.flush().await.unwrap();
        let mut received = vec![0; 14];
        let early = tokio::time::timeout(std::time::Duration::from_millis(10), far.read(&mut received)).await;
        assert!(early.is_err(), "nothing is sent before poll_send");
        assert!(std::future::poll_fn(|cx| Poll::Ready(stream.poll_send(cx))).await);
        assert_eq!(far.read(&mut received).await.unwrap(), 14);
        assert_eq!(received, b"ping response ");
    }

    #[tokio::test]
    async fn large_writes_follow_what_was_written_before() {
        let (near, mut far) = tokio::io::duplex(100);
        let large = vec![b'x'; 3 * LARGE_BUFFER_BYTES];
        let writing = async {
            let mut stream = BufferedStream::new(near);
            stream.write_all(b"small").await.unwrap();
            stream.write_all(&large).await.unwrap();
            stream.write_all(b"small").await.unwrap();
            stream.shutdown().await.unwrap();
        };
        let mut received = Vec::new();
        let (_, read) = tokio::join!(writing, far.read_to_end(&mut received));
        read.unwrap();
        assert!(received == [b"small", large.as_slice(), b"small"].concat());
    }
}
