//! The write-behind queue: `SET`s that the edge has acknowledged, and that no node has yet.
//!
//! The journal has two kinds of records, described in docs/formats/edge-queue.md. After a crash, writes that were
//! replayed just before it are replayed again.

use std::collections::{HashMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_env::{Disk, EncryptedDisk, RealDisk};
use lc_journal::{Journal, Options};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::{Error, WriteBehindSettings};

mod replay;
mod write;

pub(crate) use write::Origin;
use write::Write;

pub(crate) struct WriteBehind {
    queue: Mutex<Queue>,
    bytes_max: usize,
    wants_sync: Notify,
    /// The number of the last write that is on the edge's disk.
    durable: watch::Sender<u64>,
    /// The number of the last write that a node has answered.
    replayed: watch::Sender<u64>,
}

struct Queue {
    journal: Journal,
    writes: VecDeque<Write>,
    /// The last queued write of each key.
    latest: HashMap<Bytes, Write>,
    /// For each key, the last write that a node has taken, while earlier writes of other keys are still queued.
    finished: HashMap<Bytes, u64>,
    last_number: u64,
    bytes: usize,
    /// Why the journal cannot be synced at the moment.
    trouble: Option<String>,
    refused: u64,
    dropped: u64,
    erased: u64,
}

impl Queue {
    fn open(disk: Arc<dyn Disk>, bytes_max: usize) -> Result<Queue, String> {
        let options = Options { segment_bytes: SEGMENT_BYTES, tail_bytes: 0, pending_bytes_max: bytes_max + (1 << 20) };
        let (journal, _) = Journal::open(disk, options).map_err(|error| error.to_string())?;
        let (replayed, last_number) = (journal.last_seq(REPLAYED).unwrap_or(0), journal.last_seq(WRITE).unwrap_or(0));
        let (mut records, mut from) = (Vec::new(), journal.first());
        while from < journal.durable() {
            let read = journal.read(from, 1 << 20, |record| {
                if record.replica == WRITE && record.seq > replayed {
                    records.push(Write::decode(record.seq, record.position, Bytes::copy_from_slice(&record.payload)));
                }
                ControlFlow::Continue(())
            });
            from = read.map_err(|error| error.to_string())?;
        }
        let (writes, latest, finished, bytes, refused, dropped, erased) = Default::default();
        let mut queue =
            Queue { journal, writes, latest, finished, last_number, bytes, trouble: None, refused, dropped, erased };
        for write in records {
            queue.add(write.ok_or("a record is malformed")?);
        }
        Ok(queue)
    }

    fn add(&mut self, write: Write) {
        self.bytes += write.bytes();
        self.latest.insert(write.key.clone(), write.clone());
        self.writes.push_back(write);
    }

    fn append(&mut self, key: &[u8], value: &[u8], origin: &Origin, bytes_max: usize) -> Result<u64, String> {
        if let Some(trouble) = &self.trouble {
            return Err(format!("the write-behind queue cannot be written ({trouble})"));
        }
        if self.bytes + Write::bytes_of(key, value) > bytes_max {
            return Err(format!("the write-behind queue is full ({bytes_max} bytes)"));
        }
        let payload = Write::encode(key, value, origin);
        let (number, position) = (self.last_number + 1, self.journal.appended());
        self.journal.append(WRITE, number, &payload).map_err(|error| error.to_string())?;
        self.last_number = number;
        let write = Write::decode(number, position, payload).expect("encoded above");
        self.add(Write { time_ms: origin.time_ms, ..write });
        Ok(number)
    }

    /// Whether a node has taken this write, or a later one of its key. It must not be sent again.
    fn is_finished(&self, write: &Write) -> bool {
        self.finished.get(&write.key).is_some_and(|number| *number >= write.number)
    }

    /// Notes that a node has taken a write. Returns the number up to which writes have left the queue, if any have.
    fn finish(&mut self, write: &Write) -> Option<u64> {
        self.finished.insert(write.key.clone(), write.number);
        if self.latest.get(&write.key).is_some_and(|latest| latest.number == write.number) {
            self.latest.remove(&write.key);
        }
        let mut removed = None;
        while self.writes.front().is_some_and(|first| self.is_finished(first))
            && let Some(first) = self.writes.pop_front()
        {
            self.bytes -= first.bytes();
            if self.finished.get(&first.key) == Some(&first.number) {
                self.finished.remove(&first.key);
            }
            removed = Some(first.number);
        }
        // Without this record, a restart only replays more than it must.
        let _ = self.journal.append(REPLAYED, removed?, &[0]);
        removed
    }

    /// Begins a new segment, so that the present ones are removed once their writes have left the queue.
    fn end_segment(&mut self) {
        if self.last_number > 0 {
            self.journal.end_segment();
            // Only a sync begins a segment, and it needs a record.
            let replayed = self.journal.last_seq(REPLAYED).unwrap_or(0);
            let _ = self.journal.append(REPLAYED, replayed, &[0]);
        }
    }

    /// The next writes to send, among those up to the number `durable`.
    fn unfinished(&self, durable: u64) -> Vec<Write> {
        let durable = self.writes.iter().take_while(|write| write.number <= durable);
        durable.filter(|write| !self.is_finished(write)).take(BATCH_WRITES).cloned().collect()
    }
}

impl WriteBehind {
    pub(crate) fn open(settings: &WriteBehindSettings) -> Result<WriteBehind, Error> {
        let failed = |why: String| Error::Queue { directory: settings.directory.clone(), why };
        let disk = RealDisk::open(&settings.directory).map_err(|error| failed(error.to_string()))?;
        disk.lock().map_err(|error| failed(error.to_string()))?;
        let disk: Arc<dyn Disk> = match settings.keys.clone() {
            Some(keys) => Arc::new(EncryptedDisk::new(disk, keys, |_| false)),
            None => Arc::new(disk),
        };
        let queue = Queue::open(disk, settings.bytes_max).map_err(failed)?;
        Ok(WriteBehind {
            bytes_max: settings.bytes_max,
            wants_sync: Notify::new(),
            durable: watch::Sender::new(queue.last_number),
            replayed: watch::Sender::new(queue.writes.front().map_or(queue.last_number, |write| write.number - 1)),
            queue: Mutex::new(queue),
        })
    }

    /// Queues a write. Returns its number for [`WriteBehind::wait_until_durable`].
    pub(crate) fn push(&self, key: &[u8], value: &[u8], origin: &Origin) -> Result<u64, String> {
        let mut queue = self.queue.lock();
        let appended = queue.append(key, value, origin, self.bytes_max);
        queue.refused += u64::from(appended.is_err());
        self.wants_sync.notify_one();
        appended
    }

    /// Removes the writes so far from the disk as soon as they have left the queue, because a key may have been erased.
    pub(crate) fn end_segment(&self) {
        self.queue.lock().end_segment();
        self.wants_sync.notify_one();
    }

    /// The last queued write of a key.
    pub(crate) fn latest(&self, key: &[u8]) -> Option<Write> {
        self.queue.lock().latest.get(key).cloned()
    }

    pub(crate) fn last_number(&self) -> u64 {
        self.queue.lock().last_number
    }

    pub(crate) fn is_replayed(&self, number: u64) -> bool {
        *self.replayed.borrow() >= number
    }

    /// False after a timeout.
    pub(crate) async fn wait_until_durable(&self, number: u64) -> bool {
        reaches(&self.durable, number).await
    }

    /// False after a timeout.
    pub(crate) async fn wait_until_replayed(&self, number: u64) -> bool {
        reaches(&self.replayed, number).await
    }

    pub(crate) fn counts(&self) -> [(&'static str, u64); 5] {
        let queue = self.queue.lock();
        [
            ("write_behind_writes", queue.writes.len() as u64),
            ("write_behind_bytes", queue.bytes as u64),
            ("write_behind_refused", queue.refused),
            ("write_behind_dropped", queue.dropped),
            ("write_behind_erased", queue.erased),
        ]
    }

    /// Syncs the journal for ever. All waiting writes share one sync.
    pub(crate) async fn sync(&self) {
        loop {
            let (job, number) = {
                let mut queue = self.queue.lock();
                // A job that is run again lacks the writes that came after its first attempt.
                let number = if queue.trouble.is_none() { queue.last_number } else { *self.durable.borrow() };
                (queue.journal.begin_sync(), number)
            };
            let Some(job) = job else {
                self.durable.send_replace(number);
                self.truncate().await;
                self.wants_sync.notified().await;
                continue;
            };
            let Ok(done) = tokio::task::spawn_blocking(move || job.run()).await else { return };
            let trouble = {
                let mut queue = self.queue.lock();
                queue.trouble = queue.journal.finish_sync(done).err().map(|error| error.to_string());
                queue.trouble.clone()
            };
            match trouble {
                None => {
                    self.durable.send_replace(number);
                    self.truncate().await;
                }
                Some(error) => {
                    tracing::error!(error, "cannot sync the write-behind queue");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }

    async fn truncate(&self) {
        let job = {
            let mut queue = self.queue.lock();
            let needed = queue.writes.front().map_or(queue.journal.durable(), |write| write.position);
            queue.journal.begin_truncate(needed)
        };
        let Some(job) = job else { return };
        let Ok(done) = tokio::task::spawn_blocking(move || job.run()).await else { return };
        if let Err(error) = self.queue.lock().journal.finish_truncate(done) {
            tracing::warn!(%error, "cannot remove replayed writes from the disk");
        }
    }
}

async fn reaches(progress: &watch::Sender<u64>, number: u64) -> bool {
    let mut progress = progress.subscribe();
    tokio::time::timeout(WAIT_MAX, progress.wait_for(|reached| *reached >= number)).await.is_ok()
}

/// The kinds of records, in the journal's field for the replica.
const WRITE: u16 = 1;
const REPLAYED: u16 = 2;
const SEGMENT_BYTES: u64 = 4 << 20;
const WAIT_MAX: Duration = Duration::from_secs(5);
/// The replies to a batch fit into the socket's buffer, so the node never waits for the edge to read them.
const BATCH_WRITES: usize = 1024;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_env::MemoryDisk;

    use super::{Origin, Queue};

    fn origin(user: &'static str, is_stored: bool) -> Origin {
        Origin { user: user.into(), time_ms: 7, is_stored }
    }

    #[test]
    fn an_ended_segment_is_removed_once_its_writes_have_left_the_queue() {
        let (disk, ann) = (Arc::new(MemoryDisk::new()), origin("ann", true));
        let mut queue = Queue::open(disk.clone(), 1000).expect("empty");
        queue.append(b"erased", b"1", &ann, 1000).expect("there is space");
        queue.finish(&queue.writes[0].clone());
        queue.journal.close_clean().expect("synced");
        let end = queue.journal.durable();
        queue.end_segment();
        queue.journal.close_clean().expect("synced");
        assert_eq!(queue.journal.truncate_before(queue.journal.durable()).expect("truncated"), end);
        drop(queue);
        let mut queue = Queue::open(disk, 1000).expect("readable");
        assert_eq!((queue.writes.len(), queue.append(b"a", b"2", &ann, 1000)), (0, Ok(2)));
    }

    #[test]
    fn writes_behind_a_refused_one_are_sent_only_once() {
        let mut queue = Queue::open(Arc::new(MemoryDisk::new()), 10_000).expect("empty");
        for key in ["refused", "a", "b", "a"] {
            queue.append(key.as_bytes(), b"1", &origin("ann", true), 10_000).expect("there is space");
        }
        let (writes, numbers) =
            (queue.unfinished(4), |queue: &Queue| queue.unfinished(4).iter().map(|it| it.number).collect::<Vec<_>>());
        assert_eq!((queue.finish(&writes[2]), queue.finish(&writes[3])), (None, None));
        assert_eq!(numbers(&queue), [1], "the earlier write of `a` would overwrite the later one");
        assert_eq!(queue.finish(&writes[0]), Some(4));
        assert!(queue.finished.is_empty() && queue.latest.is_empty() && queue.bytes == 0);
    }

    #[test]
    fn a_restart_keeps_exactly_the_writes_that_were_not_replayed() {
        let disk = Arc::new(MemoryDisk::new());
        let mut queue = Queue::open(disk.clone(), 1000).expect("empty");
        let (ann, default) = (origin("ann", true), origin("default", false));
        for (key, value, origin) in [("a", "1", &ann), ("b", "", &default), ("a", "3", &ann)] {
            queue.append(key.as_bytes(), value.as_bytes(), origin, 1000).expect("there is space");
        }
        assert!(queue.append(b"c", b"4", &ann, 1000).is_err_and(|why| why.contains("full")));
        assert_eq!(queue.finish(&queue.writes[0].clone()), Some(1));
        queue.journal.close_clean().expect("synced");
        drop(queue);
        let mut queue = Queue::open(disk, 1000).expect("readable");
        assert_eq!(queue.writes.iter().map(|write| write.number).collect::<Vec<_>>(), [2, 3]);
        assert_eq!(queue.latest[b"a".as_slice()].value, "3");
        assert!(queue.writes.iter().map(|write| (&write.user, write.time_ms)).eq([(&default.user, 0), (&ann.user, 7)]));
        assert_eq!(queue.append(b"c", b"4", &ann, 1000), Ok(4));
    }
}
