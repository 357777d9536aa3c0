//! The journal as replication reads it: one origin's entries after a sequence number.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Fault, NodeId, ReplicaId, VersionVector};
use lc_crdt::Entry;
use lc_journal::{Journal, Position};
use lc_policy::Tables;
use lc_repl::Log;
use parking_lot::Mutex;

use crate::outline::Outlines;
use crate::placement;
use crate::settings::Peer;

/// Remembers where the last reads ended, because the next one nearly always goes on there.
#[derive(Default)]
pub(crate) struct Cursors {
    ends: Mutex<Vec<(ReplicaId, u64, Position)>>,
    /// Why the last read failed and where it had begun, until the member has taken note.
    trouble: Mutex<Option<(String, Position)>>,
}

impl Cursors {
    /// Why a read failed and where it had begun, once.
    pub(crate) fn take_trouble(&self) -> Option<(String, Position)> {
        self.trouble.lock().take()
    }

    /// A position shortly before the origin's first entry after `after`.
    fn start(&self, journal: &Journal, origin: ReplicaId, after: u64) -> Position {
        let last_end = self.ends.lock().iter().find(|end| end.0 == origin && end.1 == after).map(|end| end.2);
        // Any number of other origins' entries may follow the end of the last read, or that part may have been dropped.
        journal.seek(origin.0, after + 1).max(last_end.unwrap_or_default())
    }

    fn keep(&self, origin: ReplicaId, last: u64, next: Position) {
        let mut ends = self.ends.lock();
        if ends.len() >= CURSORS_MAX {
            ends.remove(0);
        }
        ends.push((origin, last, next));
    }
}

/// A journal with its cursors, and the placements that determine which parts of an entry a peer may have.
pub(crate) struct JournalLog<'a> {
    pub journal: &'a Journal,
    pub cursors: &'a Cursors,
    pub outlines: &'a Outlines,
    pub tables: &'a Arc<Tables>,
    pub peers: &'a [Peer],
    /// This region.
    pub here: &'a str,
    /// Nodes that left the cluster for good.
    pub left: &'a [NodeId],
    /// Whether the only whole copy of some entries may have been lost with a node or its disk.
    pub may_have_lost_parts: bool,
    /// For each origin: entries up to this sequence number never were in the journal, because they came as records.
    pub adopted: &'a VersionVector,
}

/// For each origin: the sequence number up to which entries are not in the journal, because they were dropped or came as records.
pub(crate) fn begins_after(journal: &Journal, adopted: &VersionVector) -> VersionVector {
    let mut begins_after = adopted.clone();
    journal.truncated().iter().for_each(|(&replica, &seq)| begins_after.raise(ReplicaId(replica), seq));
    begins_after
}

/// Like [`begins_after`], for other nodes. They do not get sealed entries either.
pub(crate) fn sends_after(
    journal: &Journal,
    adopted: &VersionVector,
    tables: &Tables,
    applied: &VersionVector,
) -> VersionVector {
    let mut after = begins_after(journal, adopted);
    tables.sealed().iter().for_each(|(origin, seq)| after.raise(origin, seq.min(applied.get(origin))));
    after
}

/// For each origin: the sequence number up to which entries may lie in the unreadable part of the journal that begins at `from`. That part goes to the
/// end of its segment; the next segment counts as whole. `applied` covers the whole journal.
pub(crate) fn unreadable_upto(journal: &Journal, from: Position, applied: &VersionVector) -> VersionVector {
    // A failed read may have gone on into the next segment, so each segment's end is tried by itself.
    let segment = journal.spans().find(|span| span.end > from && is_unreadable(journal, from, span.end));
    segment.map_or_else(
        || applied.clone(),
        |span| span.upto.iter().map(|(&replica, &seq)| (ReplicaId(replica), seq)).collect(),
    )
}

/// Whether reading from a place to another, where a segment ends, fails.
fn is_unreadable(journal: &Journal, from: Position, end: Position) -> bool {
    let mut at = from;
    while at < end {
        let start = at;
        let outcome = journal.read(at, READ_BYTES, |record| {
            at = record.next;
            if record.next < end { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        if outcome.is_err_and(|error| is_damage(&error)) {
            return at < end;
        }
        if at == start {
            break;
        }
    }
    false
}

/// Whether an error means that bytes are not what was written. A segment that is just being dropped, or cannot be opened at this moment, is another matter.
fn is_damage(error: &lc_journal::Error) -> bool {
    error.fault() == Fault::Stop
}

impl JournalLog<'_> {
    /// The sequence number up to which entries of `origin` are sealed, or not all in the journal. A peer that lacks one of them cannot
    /// get it from here.
    pub(crate) fn missing_before(&self, origin: ReplicaId) -> u64 {
        let truncated = self.journal.truncated().get(&origin.0).copied().unwrap_or(0);
        truncated.max(self.adopted.get(origin)).max(self.tables.sealed().get(origin))
    }

    fn region_of(&self, node: NodeId) -> &str {
        // An unknown node is in no region, so it gets only data that every region may have.
        self.peers.iter().find(|peer| peer.node == node).map_or("", |peer| peer.region.as_str())
    }

    /// Entries as a peer may have them. They end before the first entry of which the peer should have more than is here. Once a node has left the cluster or was reinitialized, such
    /// an entry is sent, too: perhaps no node has more of it, whichever replica wrote it, and the peer finds out.
    fn stripped(&self, to: NodeId, found: Vec<(u64, Bytes)>) -> Vec<(u64, Bytes)> {
        let region = self.region_of(to);
        let strip = |(seq, bytes): (u64, Bytes)| {
            // An entry that does not decode here is refused there as well; residency comes first.
            let outline = self.outlines.if_ready(bytes.clone(), self.tables).ok()??;
            if !placement::lacks_for(&outline.entry, self.tables, region) {
                return Some((seq, self.outlines.stripped(&outline, self.tables, region).unwrap_or(bytes)));
            }
            if !self.may_have_lost_parts {
                return None;
            }
            let entry = placement::all_there_is(Entry::decode(bytes).ok()?, self.tables, self.here, region);
            let (_, bytes) = placement::encoded(placement::entry_for(&entry, self.tables, region).into_owned());
            Some((seq, bytes))
        };
        found.into_iter().map_while(strip).collect()
    }
}

impl Log for JournalLog<'_> {
    fn read(&self, to: NodeId, origin: ReplicaId, after: u64, max_bytes: usize) -> Vec<(u64, Bytes)> {
        if self.outlines.is_requested_after(origin, after) {
            return Vec::new();
        }
        let mut after = after;
        if after < self.missing_before(origin) {
            // Later entries would leave a hole. But of a departed node's entries peers may have only parts, and they ask every node for the rest.
            let is_in_parts = self.left.contains(&origin.node()) && self.tables.placement_version() > 0;
            if !is_in_parts {
                return Vec::new();
            }
            after = self.missing_before(origin);
        }
        let mut from = self.cursors.start(self.journal, origin, after);
        let (mut found, mut bytes) = (Vec::new(), 0);
        // A part of the journal may hold only other origins' entries: go on until something is found or it ends.
        while found.is_empty() && from < self.journal.durable() {
            let start = from;
            let outcome = self.journal.read(from, READ_BYTES, |record| {
                if record.replica == origin.0 && record.seq > after {
                    bytes += record.payload.len();
                    found.push((record.seq, record.payload));
                }
                if bytes >= max_bytes { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
            // No entry after an unreadable one can be sent; if the journal is damaged, the member alarms its operator.
            from = outcome.unwrap_or_else(|error| {
                if is_damage(&error) {
                    *self.cursors.trouble.lock() = Some((error.to_string(), start));
                }
                start
            });
            if from == start {
                break;
            }
        }
        if let Some(&(last, _)) = found.last() {
            self.cursors.keep(origin, last, from);
        }
        // Tables that are everywhere by now may have been withheld from entries that departed nodes had whole.
        let never_placed = self.tables.placement_version() == 0;
        let whole = self.tables.restricted().is_empty() && (self.left.is_empty() || never_placed);
        if whole && !self.tables.filters_entries_for(self.region_of(to)) { found } else { self.stripped(to, found) }
    }

    fn audience(&self, to: NodeId) -> u32 {
        // A peer that may not have everything is its own audience: regions that leave out the same tables are rare.
        let region = self.region_of(to);
        let restricted = self.tables.withheld_from(region).next().is_some() || self.tables.filters_entries_for(region);
        if restricted { u32::from(to.0) + 1 } else { 0 }
    }
}

/// A few peers times a few origins.
const CURSORS_MAX: usize = 32;
/// Bytes of the journal in one read.
const READ_BYTES: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_core::ReplicaId;
    use lc_env::MemoryDisk;
    use lc_journal::Journal;

    use super::Cursors;

    #[test]
    fn a_read_skips_the_entries_that_other_origins_have_written_since_the_last_one() {
        let (mut journal, _) = Journal::open(Arc::new(MemoryDisk::new()), lc_journal::Options::default()).unwrap();
        let (cursors, origin) = (Cursors::default(), ReplicaId(1));
        let mut append = |replica, seq| journal.append(replica, seq, &[0; 1000]).map(|_| journal.appended()).unwrap();
        let after_first = append(1, 1);
        let after_second = append(1, 2);
        let after_others = (1..1000).map(|seq| append(2, seq)).max();
        append(1, 3);
        cursors.keep(origin, 1, after_first);
        cursors.keep(origin, 2, after_second);
        assert_eq!(cursors.start(&journal, origin, 1), after_first);
        assert_eq!(Some(cursors.start(&journal, origin, 2)), after_others);
    }
}
