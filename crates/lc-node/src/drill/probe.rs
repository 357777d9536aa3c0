//! A steady writer of one counter, which notices what clients of a table notice during a drill.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_db::{Error, Reply};
use parking_lot::Mutex;

use crate::{Asked, ClientInfo, Node};

/// One counter, and what became of its writes.
pub(super) struct Probe {
    key: String,
    stopped: AtomicBool,
    seen: Mutex<Seen>,
}

/// The writer's view of the drill so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Seen {
    pub writes: u64,
    pub refused: u64,
    pub unknown: u64,
    pub reads: u64,
    pub stale_reads: u64,
    pub longest_pause: Duration,
    last_write: Option<Duration>,
    /// When the region went away.
    gone: Option<Duration>,
    /// The first write after that.
    pub first_write: Option<Duration>,
}

impl Probe {
    pub(super) fn new(key: String) -> Probe {
        Probe { key, stopped: AtomicBool::new(false), seen: Mutex::default() }
    }

    /// The region is away from now on, so that whatever is acknowledged was executed elsewhere.
    pub(super) fn region_went(&self, now: Duration) {
        self.seen.lock().gone = Some(now);
    }

    pub(super) fn seen(&self) -> Seen {
        *self.seen.lock()
    }

    pub(super) fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Writes until it is stopped.
    pub(super) async fn run(self: Arc<Probe>, node: Arc<Node>) {
        while !self.stopped.load(Ordering::Relaxed) && !node.is_stopping() {
            let written = self.ask(&node, "INCR").await;
            self.note(node.now(), &written);
            if let Ok(Reply::Int(written)) = written {
                let read = number(&self.ask(&node, "GET").await);
                let mut seen = self.seen.lock();
                seen.reads += 1;
                seen.stale_reads += u64::from(read.is_none_or(|read| read < written));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn note(&self, now: Duration, written: &Result<Reply, Error>) {
        let mut seen = self.seen.lock();
        match written {
            Ok(_) => {
                seen.writes += 1;
                let pause = seen.last_write.map_or(Duration::ZERO, |last| now.saturating_sub(last));
                (seen.longest_pause, seen.last_write) = (seen.longest_pause.max(pause), Some(now));
                if let Some(gone) = seen.gone {
                    seen.first_write.get_or_insert(now.saturating_sub(gone));
                }
            }
            Err(Error::Unknown(_) | Error::NoAck { .. }) => seen.unknown += 1,
            Err(_) => seen.refused += 1,
        }
    }

    /// How many acknowledged writes the counter does not show; then removes it. `None`: it could not be read.
    pub(super) async fn lost(&self, node: &Arc<Node>) -> Option<u64> {
        let counted = number(&self.ask(node, "GET").await)?;
        // A counter that stays costs nothing but its name.
        let _ = self.ask(node, "DEL").await;
        Some(self.seen().writes.saturating_sub(counted.unsigned_abs()))
    }

    async fn ask(&self, node: &Arc<Node>, command: &'static str) -> Result<Reply, Error> {
        let mut connection = node.connect(ClientInfo { address: "drill".to_owned(), ..ClientInfo::default() });
        let words = [Bytes::from_static(command.as_bytes()), Bytes::copy_from_slice(self.key.as_bytes())];
        match connection.call(&words, Asked::default()).await?.reply {
            Reply::Error(error) => Err(error),
            reply => Ok(reply),
        }
    }
}

fn number(reply: &Result<Reply, Error>) -> Option<i64> {
    match reply {
        Ok(Reply::Bulk(text)) => std::str::from_utf8(text).ok()?.parse().ok(),
        Ok(Reply::Nil) => Some(0),
        _ => None,
    }
}

/// Short compared with a failover, and little load.
const PAUSE: Duration = Duration::from_millis(25);
