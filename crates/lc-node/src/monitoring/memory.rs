//! The contents of a node's memory by purpose, and the bound for each.

use std::sync::atomic::Ordering;

use lc_member::Snapshot;
use serde::Serialize;

use crate::Node;

/// Bytes by purpose; every `_max` is a setting or follows from one.
#[derive(Clone, Debug, Default, Serialize)]
pub struct MemoryStatus {
    /// Resident memory of the process, as the operating system reports it; null: unknown.
    pub resident_bytes: Option<u64>,
    /// Memory available to this process and its neighbours: the machine's, or the container's; null: unknown.
    pub there_is_bytes: Option<u64>,
    /// The part of it from which this node derives its bounds, where none is configured.
    pub node_bytes: u64,
    /// Unchanged rows, cached from the disk.
    pub clean_rows_bytes: u64,
    /// Bound of the cache; beyond it the least recently used rows are dropped.
    pub clean_rows_bytes_max: u64,
    /// Changed rows that are not in the record store yet.
    pub dirty_rows_bytes: u64,
    /// Above this they are flushed; above twice that, writers wait.
    pub dirty_rows_bytes_max: u64,
    /// Journal that is not durable yet.
    pub journal_pending_bytes: u64,
    /// Above this, own writes wait.
    pub journal_pending_bytes_max: u64,
    /// Writes that wait for space in the journal now.
    pub writes_waiting: usize,
    /// Entries of other replicas that wait for their dependencies.
    pub inbox_bytes: u64,
    /// Above this, entries are dropped and sent again later.
    pub inbox_bytes_max: u64,
    /// Large requests and replies of Redis clients.
    pub client_buffers_bytes: u64,
    /// Above this, they wait or are refused.
    pub client_buffers_bytes_max: u64,
    /// Pub/sub messages that subscribers have not read yet.
    pub unread_messages_bytes: u64,
    /// Above this, the subscribers that are furthest behind are disconnected.
    pub unread_messages_bytes_max: u64,
    /// Frames that wait to be sent, all peers together.
    pub links_queued_bytes: u64,
    /// Bound for each peer.
    pub link_queue_bytes_max: u64,
    /// Frames received and not yet handled, all peers together.
    pub links_unread_bytes: u64,
    /// Bound for each peer.
    pub link_unread_bytes_max: u64,
}

/// Requests and clients that bounds had to stop, since start.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PressureStatus {
    /// Writes that waited for the journal's disk.
    pub writes_waited: u64,
    /// Writes that were refused after such a wait.
    pub writes_refused: u64,
    /// Connections turned away because there were too many.
    pub clients_refused: u64,
    /// Clients that were closed or got an error, by reason.
    pub clients_stopped: Vec<(&'static str, u64)>,
}

impl Node {
    pub(crate) fn memory_status(&self, snapshot: &Snapshot, links: &[lc_net::PeerStats]) -> MemoryStatus {
        let config = &self.config;
        MemoryStatus {
            resident_bytes: resident_bytes(),
            there_is_bytes: config.memory_there_is_bytes,
            node_bytes: config.memory_bytes,
            clean_rows_bytes: snapshot.cached_bytes as u64,
            clean_rows_bytes_max: config.cache_bytes as u64,
            dirty_rows_bytes: snapshot.dirty_bytes as u64,
            dirty_rows_bytes_max: config.dirty_bytes_max as u64,
            journal_pending_bytes: snapshot.journal_pending_bytes as u64,
            journal_pending_bytes_max: config.queues.journal_pending_bytes_max as u64,
            writes_waiting: self.write_queue.waiting(),
            inbox_bytes: snapshot.inbox_bytes as u64,
            inbox_bytes_max: config.queues.inbox_bytes_max as u64,
            client_buffers_bytes: self.clients.buffer_bytes.load(Ordering::Relaxed),
            client_buffers_bytes_max: config.client_buffers_bytes_max as u64,
            unread_messages_bytes: self.messages.unread.bytes() as u64,
            unread_messages_bytes_max: self.unread_messages_bytes_max() as u64,
            links_queued_bytes: links.iter().map(|link| link.queued_bytes as u64).sum(),
            link_queue_bytes_max: config.link.queue_bytes_max as u64,
            links_unread_bytes: links.iter().map(|link| link.unread_bytes as u64).sum(),
            link_unread_bytes_max: config.link.unread_bytes_max as u64,
        }
    }

    pub(crate) fn pressure_status(&self) -> PressureStatus {
        let clients = &self.clients;
        PressureStatus {
            writes_waited: self.write_queue.waited.load(Ordering::Relaxed),
            writes_refused: self.write_queue.refused.load(Ordering::Relaxed),
            clients_refused: clients.refused.load(Ordering::Relaxed),
            clients_stopped: crate::ClientExcess::ALL
                .map(|what| (what.name(), clients.exceeded[what as usize].load(Ordering::Relaxed)))
                .to_vec(),
        }
    }
}

/// The process's resident memory.
fn resident_bytes() -> Option<u64> {
    told_bytes("VmRSS:")
}

/// The highest resident memory since the process started.
pub(crate) fn peak_bytes() -> Option<u64> {
    told_bytes("VmHWM:")
}

fn told_bytes(name: &str) -> Option<u64> {
    let text = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kib| kib * 1024)
}

#[cfg(test)]
mod tests {
    #[test]
    #[cfg(target_os = "linux")]
    fn a_process_knows_how_large_it_is() {
        assert!(super::resident_bytes().is_some_and(|bytes| bytes > 1 << 20));
    }
}
