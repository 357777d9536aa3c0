//! Time limits for a connection between requests, and for a request's head.
//!
//! A load balancer keeps connections open, and sends the next request on one that it believes to be open. So this side waits longer than balancers do, unless
//! other connections wait for the place.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// Counts the starts and ends of one connection's requests: odd while a request is being answered.
#[derive(Clone, Default)]
pub(crate) struct Turns(Arc<AtomicU64>);

impl Turns {
    /// Called when a request has come, and when its response begins.
    pub(crate) fn next(&self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }

    fn now(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }
}

/// A stream that ends by itself when its client is silent for too long.
pub(crate) struct KeepAlive<S> {
    stream: S,
    turns: Turns,
    /// Whether all connections that the listener allows are in use.
    crowded: Arc<AtomicBool>,
    /// The turn in which `waits` began.
    turn: u64,
    waits: Waits,
    until: Option<Pin<Box<Sleep>>>,
}

/// The part of a request that the client is expected to send.
enum Waits {
    /// The next request. Nothing of it has arrived for this long.
    Idle(Duration),
    /// The rest of a request's head.
    Head,
}

impl<S> KeepAlive<S> {
    pub(crate) fn new(stream: S, turns: Turns, crowded: Arc<AtomicBool>) -> KeepAlive<S> {
        KeepAlive { stream, turns, crowded, turn: 0, waits: Waits::Idle(Duration::ZERO), until: None }
    }

    fn begin(&mut self, waits: Waits) {
        (self.waits, self.until) = (waits, None);
    }

    /// Ends the connection once the client exceeds its time limit: quietly between requests, with an error within a head.
    fn judge(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            let until = self.until.get_or_insert_with(|| Box::pin(sleep(HEAD_MAX)));
            ready!(until.as_mut().poll(context));
            self.until = None;
            match &mut self.waits {
                Waits::Head => {
                    let late = "timed out reading the request headers";
                    return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, late)));
                }
                Waits::Idle(passed) => {
                    *passed += HEAD_MAX;
                    if *passed >= IDLE_MAX || self.crowded.load(Ordering::SeqCst) {
                        return Poll::Ready(Ok(()));
                    }
                }
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for KeepAlive<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_read(context, buffer);
        let turn = self.turns.now();
        if self.turn != turn {
            self.turn = turn;
            self.begin(Waits::Idle(Duration::ZERO));
        }
        if turn % 2 == 1 {
            // Part of a body, for which the route sets the time limit.
            return outcome;
        }
        match outcome {
            Poll::Pending => self.judge(context),
            Poll::Ready(outcome) => {
                if matches!(self.waits, Waits::Idle(_)) {
                    self.begin(Waits::Head);
                }
                Poll::Ready(outcome)
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for KeepAlive<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// Time limit for a request's head, from its first byte on. Also the idle time after which a connection is closed while all connections are in use.
pub(crate) const HEAD_MAX: Duration = Duration::from_secs(15);
/// Longer than the load balancers that keep connections longest: AWS 60 s, Google Cloud 600 s. A multiple of `HEAD_MAX`.
const IDLE_MAX: Duration = Duration::from_secs(660);

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::{sleep, timeout};

    use super::{KeepAlive, Turns};

    fn kept() -> (KeepAlive<DuplexStream>, DuplexStream, Turns, Arc<AtomicBool>) {
        let (near, far) = duplex(1024);
        let (turns, crowded) = (Turns::default(), Arc::new(AtomicBool::new(false)));
        (KeepAlive::new(near, turns.clone(), crowded.clone()), far, turns, crowded)
    }

    async fn ends_within(kept: &mut KeepAlive<DuplexStream>, seconds: u64) -> bool {
        match timeout(Duration::from_secs(seconds), kept.read(&mut [0; 64])).await {
            Ok(read) => read.expect("an end, no error") == 0,
            Err(_) => false,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_is_kept_longer_than_balancers_keep_theirs() {
        let (mut kept, mut far, turns, _) = kept();
        for _ in 0..2 {
            assert!(!ends_within(&mut kept, 620).await);
            far.write_all(b"GET /").await.expect("it is open");
            assert_eq!(kept.read(&mut [0; 64]).await.expect("a head"), 5);
            turns.next();
            turns.next();
        }
        assert!(ends_within(&mut kept, 661).await);
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_makes_space_where_all_are_in_use() {
        let (mut kept, _far, _, crowded) = kept();
        crowded.store(true, Ordering::SeqCst);
        assert!(!ends_within(&mut kept, 14).await);
        assert!(ends_within(&mut kept, 2).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_head_that_comes_byte_by_byte_is_not_waited_for() {
        let (mut kept, mut far, ..) = kept();
        let drip = tokio::spawn(async move {
            while far.write_all(b"x").await.is_ok() {
                sleep(Duration::from_secs(4)).await;
            }
        });
        let error = kept.read_to_end(&mut Vec::new()).await.expect_err("too slow");
        assert_eq!(error.kind(), ErrorKind::TimedOut);
        drop(kept);
        drip.await.expect("no panic");
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_takes_as_long_as_its_route_allows() {
        let (mut kept, _far, turns, _) = kept();
        turns.next();
        assert!(!ends_within(&mut kept, 10_000).await);
    }
}
