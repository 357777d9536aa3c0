//! A TCP connection that does not lose an early response.
//!
//! A server may respond before an upload has ended, and close. Its kernel then resets the connection, and the sender
//! fails to write before it has read the response. The gateway can be on either side of that.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Clones share the connection, so that it can be examined while hyper owns it.
#[derive(Clone)]
pub(crate) struct Socket {
    stream: Arc<Mutex<TcpStream>>,
    /// Whether to discard the writes after a reset, because a response may still be unread.
    hides_reset: bool,
}

impl Socket {
    pub(crate) fn of_client(stream: TcpStream) -> Socket {
        Socket { stream: Arc::new(Mutex::new(stream)), hides_reset: false }
    }

    pub(crate) fn of_server(stream: TcpStream) -> Socket {
        Socket { stream: Arc::new(Mutex::new(stream)), hides_reset: true }
    }

    /// Whether the other side has closed the connection, or only its sending half.
    pub(crate) fn is_read_closed(&self) -> bool {
        let stream = self.stream.lock();
        let readiness = pin!(stream.ready(Interest::READABLE));
        let polled = readiness.poll(&mut Context::from_waker(Waker::noop()));
        matches!(polled, Poll::Ready(Ok(ready)) if ready.is_read_closed())
    }

    /// Closes the connection, unless a WebSocket still uses it. First discards what the client is still sending.
    pub(crate) async fn close(mut self, limit: Duration) {
        if Arc::strong_count(&self.stream) > 1 || self.shutdown().await.is_err() {
            return;
        }
        let mut discarded = vec![0; DISCARD_BYTES];
        let discard = async { while let Ok(Ok(1..)) = timeout(DISCARD_PAUSE_MAX, self.read(&mut discarded)).await {} };
        let _ = timeout(limit, discard).await;
    }

    fn written(&self, polled: Poll<io::Result<usize>>, bytes: impl FnOnce() -> usize) -> Poll<io::Result<usize>> {
        let is_reset = |error: &io::Error| matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset);
        match polled {
            Poll::Ready(Err(error)) if self.hides_reset && is_reset(&error) => Poll::Ready(Ok(bytes())),
            other => other,
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        let polled = Pin::new(&mut *self.stream.lock()).poll_read(context, into);
        if polled.is_ready() && into.filled().len() == before {
            self.hides_reset = false;
        }
        polled
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut *self.stream.lock()).poll_write(context, bytes);
        self.written(polled, || bytes.len())
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut *self.stream.lock()).poll_write_vectored(context, parts);
        self.written(polled, || parts.iter().map(|part| part.len()).sum())
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut stream = self.stream.lock();
        Pin::new(&mut *stream).poll_shutdown(context)
    }
}

const DISCARD_BYTES: usize = 8 * 1024;
const DISCARD_PAUSE_MAX: Duration = Duration::from_secs(1);
