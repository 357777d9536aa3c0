//! Rollback of discarded writes: writes that a primary executed, but that the failover did not keep.
//!
//! A region that knows of the failover skips these writes when they arrive. A region that has already applied them,
//! above all the old primary's, rolls them back: it lists the writes as stranded, and fetches the records of their keys
//! from another region. Of a SQL map it fetches only the written elements. Writes to a consensus table are not listed,
//! because none of them was acknowledged.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Dot, Level, NodeId, ReplicaId, Span, VersionVector, limits};
use lc_crdt::{Entry, Kind, Op, key_span};
use lc_db::{Bounds, CopyMarker, Reply};
use lc_journal::Journal;
use lc_policy::{DiscardedRange, KeyClass, Tables, stranded_key};
use lc_repl::{PeerView, Replicator};

use crate::Write;
use crate::log::begins_after;
use crate::member::Member;
use crate::member::conflicts::belongs;
use crate::member::slices::batches::Received;
use crate::member::storage::missing::{Missing, element_span};
use crate::placement::encoded;

/// Identifies a range of discarded writes by table, replica and last sequence number. Two ranges can start at the same
/// number, if no other node received the writes between them. A replica's later ranges end at higher numbers.
type Name = (String, u16, u64);

/// The progress of rolling back the discarded writes that this node had applied.
#[derive(Default)]
pub(crate) struct Rollback {
    /// Ranges whose effects are no longer in the rows.
    done: BTreeSet<Name>,
    /// Ranges that have been rolled back, and whose writes are being listed as stranded.
    noting: BTreeSet<Name>,
    /// Writes to list as stranded: the table, the write's id, and its ops on the table.
    notes: Vec<(String, Bytes, Bytes)>,
    /// The version of the tables at the last check; `None` if a range is still waiting.
    looked_at: Option<u64>,
    /// Why this node could not record that it skips its discarded sequence numbers. It writes nothing until a retry succeeds.
    skip_error: Option<lc_db::Error>,
}

impl Rollback {
    /// The row for restored records, which lack the discarded writes of each replica's ranges up to these numbers.
    pub(crate) fn restored_row(left_out: &VersionVector) -> Bytes {
        let done = left_out.iter().map(|(replica, upto)| (ALL_TABLES.to_owned(), replica.0, upto)).collect();
        Rollback { done, ..Rollback::default() }.encode()
    }

    /// Whether the effects of a range are out of the rows.
    fn has_handled(&self, name: &Name) -> bool {
        let restored = (ALL_TABLES.to_owned(), name.1, name.2)..=(ALL_TABLES.to_owned(), name.1, u64::MAX);
        self.done.contains(name) || self.noting.contains(name) || self.done.range(restored).next().is_some()
    }

    /// Refuses a write that would get a discarded sequence number.
    pub(crate) fn check_skipped(&self) -> Result<(), lc_db::Error> {
        self.skip_error.clone().map_or(Ok(()), Err)
    }

    /// Whether rolled-back writes have yet to be listed as stranded.
    pub(crate) fn is_noting(&self) -> bool {
        !self.noting.is_empty()
    }

    pub(crate) fn decode(bytes: Option<Bytes>) -> Result<Rollback, Malformed> {
        let mut discards = Rollback::default();
        let Some(bytes) = bytes else { return Ok(discards) };
        let mut reader = Reader::new(bytes);
        reader.version(VERSION, "version of discarded writes")?;
        for _ in 0..reader.varint("count of discarded writes")? {
            let table =
                String::from_utf8_lossy(&reader.bytes(NAME_BYTES_MAX, "table of discarded writes")?).into_owned();
            let replica = u16::try_from(reader.varint("replica of discarded writes")?);
            let replica = replica.map_err(|_| Malformed::OutOfBounds("replica of discarded writes"))?;
            discards.done.insert((table, replica, reader.varint("last discarded write")?));
        }
        reader.end("discarded writes")?;
        Ok(discards)
    }

    fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        put_varint(&mut out, self.done.len() as u64);
        for (table, replica, upto) in &self.done {
            put_bytes(&mut out, table.as_bytes());
            put_varint(&mut out, u64::from(*replica));
            put_varint(&mut out, *upto);
        }
        out.into()
    }
}

impl Member {
    /// Skips this node's discarded sequence numbers, so that every node can tell new writes from discarded ones, no
    /// matter when it learns of the failover.
    pub(crate) fn skip_discarded_seqs(&mut self) {
        self.upkeep.rollback.skip_error = None;
        let own = self.tables.homes().discards.values().flatten().filter(|discard| discard.replica == self.me);
        let (last, next) = (self.write_path.last_seq, self.write_path.next_seq);
        let Some(upto) = own.map(|discard| discard.upto).max().filter(|upto| next <= *upto) else { return };
        match self.identity.pass_over(self.disk.as_ref(), last, upto) {
            Ok(()) => self.write_path.next_seq = self.identity.first_seq,
            // A full disk may be the very reason for the failover, and the node must resume once there is free space.
            Err(crate::Error::Disk { source, .. }) if source.is_worth_waiting() => {
                let kind = if source.is_full() { lc_db::Error::DiskFull } else { lc_db::Error::Unavailable };
                let why = format!("this node cannot record a failover ({source}); the write was not applied, retry");
                self.upkeep.rollback.skip_error = Some(kind(why));
            }
            Err(error) => self.health.fail(format!("skip the sequence numbers of discarded writes: {error}")),
        }
    }

    /// Rolls back the discarded writes that are applied here.
    pub(crate) fn roll_back_discarded(&mut self) {
        if self.upkeep.rollback.skip_error.is_some() {
            self.skip_discarded_seqs();
        }
        if self.upkeep.rollback.looked_at == Some(self.tables.version) {
            return;
        }
        let (tables, mut waits) = (self.tables.clone(), !self.find_own_late_writes());
        for (table, discard) in tables
            .homes()
            .discards
            .iter()
            .flat_map(|(table, discards)| discards.iter().map(move |discard| (table, discard)))
        {
            let name = (table.clone(), discard.replica.0, discard.upto);
            if self.upkeep.rollback.has_handled(&name) {
                continue;
            }
            match self.roll_back(table, *discard) {
                Some(()) => drop(self.upkeep.rollback.noting.insert(name)),
                None => waits = true,
            }
        }
        self.upkeep.rollback.looked_at = (!waits).then_some(self.tables.version);
    }

    /// Whether every discarded write that was applied here is out of the rows, or its keys are marked as missing.
    pub fn has_rolled_back(&self) -> bool {
        self.tables.homes().discards.is_empty() || self.upkeep.rollback.looked_at == Some(self.tables.version)
    }

    /// Rolls back one range. `None` if some of its writes are not in the journal yet.
    fn roll_back(&mut self, table: &str, discard: DiscardedRange) -> Option<()> {
        let last = self.replicator.applied().get(discard.replica).min(discard.upto);
        if self.shown().get(discard.replica).min(discard.upto) > last.max(discard.after) {
            // An unfinished state transfer has brought rows without their entries.
            self.records.roll_back([Span::all()]);
            return Some(());
        }
        if last <= discard.after {
            return Some(());
        }
        if self.replicator.durable().get(discard.replica) < last {
            return None;
        }
        let (mut missing, mut spans, mut notes) = (Missing::default(), Vec::new(), Vec::new());
        let is_complete =
            visit_entries(&self.state_transfer.adopted, &self.write_path.journal, discard, &mut |entry| {
                let dot = entry.dot;
                let of_table = |op: &&Op| {
                    op.key().is_some_and(|key| match entry.anchor() {
                        Some(anchor) => anchor == table,
                        None => {
                            belongs(&self.tables, lc_policy::owner_key(key), table)
                                && self.tables.is_discarded(key, dot)
                        }
                    })
                };
                let mut ops: Vec<Op> = entry.ops.iter().filter(of_table).cloned().collect();
                spans.extend(ops.iter().filter_map(|op| element_span(op).or_else(|| Some(key_span(op.key()?)))));
                if spans.len() >= SPANS_AT_ONCE {
                    missing.add(spans.drain(..));
                }
                // A replay of the record's ops updates its global copy again.
                ops.retain(|op| !op.key().is_some_and(|key| KeyClass::of(key).is_global()));
                if is_listed(&entry, &ops) && self.tables.lists_as_stranded(table, dot) {
                    let (_, bytes) = encoded(Entry { ops, deps: VersionVector::new(), ..entry });
                    notes.push((table.to_owned(), format!("{}-{}", dot.replica.0, dot.seq).into(), bytes));
                }
            });
        if !is_complete {
            // The keys that these writes touched are unknown.
            spans.push(Span::all());
        }
        self.counters.writes_stranded += notes.len() as u64;
        self.upkeep.rollback.notes.extend(notes);
        spans.extend_from_slice(missing.spans());
        if !spans.is_empty() {
            self.records.roll_back(spans);
        }
        Some(())
    }

    /// Adds encoded entries to a table's stranded writes, each under its id.
    pub(crate) fn add_stranded(
        &mut self,
        wall_ms: u64,
        table: &str,
        writes: &[(&[u8], &[u8])],
    ) -> Result<(), lc_db::Error> {
        let key = stranded_key(table);
        let added = self.run_write(Write::immediate(wall_ms, 0), &mut |txn| {
            txn.bound(Bounds { value_bytes_max: limits::ENTRY_BYTES_MAX, ..Bounds::default() });
            for (id, entry) in writes {
                txn.put_element(&key, Kind::Hash, id, entry)?;
            }
            Ok(Reply::OK)
        });
        added.result().map(drop)
    }

    /// Stores the stranded writes as records of their tables, which replicate to every region. Stores one batch per tick.
    pub(crate) fn note_stranded(&mut self, wall_ms: u64) {
        if self.upkeep.rollback.noting.is_empty() {
            return;
        }
        while let Some((table, ..)) = self.upkeep.rollback.notes.last().cloned() {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            while let Some(note) = self
                .upkeep
                .rollback
                .notes
                .pop_if(|(other, _, entry)| *other == table && (bytes == 0 || bytes + entry.len() < BATCH_BYTES))
            {
                bytes += note.2.len();
                batch.push(note);
            }
            let writes: Vec<(&[u8], &[u8])> = batch.iter().map(|(_, id, entry)| (&id[..], &entry[..])).collect();
            if self.add_stranded(wall_ms, &table, &writes).is_err() {
                // This node cannot execute writes now, so retry later.
                self.upkeep.rollback.notes.extend(batch);
                return;
            }
        }
        let noted = std::mem::take(&mut self.upkeep.rollback.noting);
        self.upkeep.rollback.done.extend(noted);
        self.records.table.put(Bytes::from_static(ROLLBACK_ROW), Some(self.upkeep.rollback.encode()));
    }
}

/// Whether the ops of a discarded entry on one table are listed as a stranded write.
pub(crate) fn is_listed(entry: &Entry, ops: &[Op]) -> bool {
    // An entry that only stores a reply again is not a write of its own.
    let is_write =
        ops.iter().any(|op| op.key().map_or(matches!(op, Op::Clear { .. }), |key| KeyClass::of(key).is_user_data()));
    // A copy of several entries is listed once, in the table of its destination, if it was completed.
    let marker_in = |ops: &[Op]| ops.iter().find_map(CopyMarker::of);
    let is_part = marker_in(&entry.ops).is_some() && marker_in(ops) != Some(CopyMarker::Last);
    // A discarded transaction over several primaries was never acknowledged.
    is_write && !is_part && entry.anchor().is_none()
}

/// The row that lists the ranges that were rolled back.
pub(crate) const ROLLBACK_ROW: &[u8] = b"m\0voids";
/// In place of a table's name: every range of the replica that ends up to this number.
const ALL_TABLES: &str = "";
const VERSION: u8 = 1;
const NAME_BYTES_MAX: usize = 1024;
/// The ranges that are collected before they are joined: about 40 MB.
const SPANS_AT_ONCE: usize = 250_000;
const CHUNK_BYTES: usize = 1 << 20;
const BATCH_BYTES: usize = 1 << 20;

/// An entry without its discarded ops; `None` if no op is discarded.
pub(crate) fn as_it_counts(tables: &Tables, entry: &Entry) -> Option<(Entry, Bytes)> {
    let is_discarded = |op: &Op| op.key().is_some_and(|key| tables.is_op_discarded(entry.anchor(), key, entry.dot));
    if tables.homes().discards.is_empty() || !entry.ops.iter().any(is_discarded) {
        return None;
    }
    let ops = entry.ops.iter().filter(|op| !is_discarded(op)).cloned().collect();
    Some(encoded(Entry { ops, ..entry.clone() }))
}

/// The placement version that a peer must report before it gets entries; 0 if no failover has discarded writes.
/// Otherwise its rows, and so its backups, could have both a discarded payment and the one that replaced it.
pub(crate) fn version_with_failovers(tables: &Tables) -> u64 {
    // Below this level, one cut link can keep the catalogue from a node for as long as it lasts.
    let is_required = !tables.homes().discards.is_empty() && tables.level() >= Level::LIFECYCLE;
    if is_required { tables.placement_version() } else { 0 }
}

/// The given nodes that know which writes are discarded, and have passed all of those that are applied here. The
/// records of any other node may still contain discarded writes, or may not show that they must be removed.
pub(crate) fn past_discarded(tables: &Tables, replicator: &Replicator<Received>, nodes: Vec<NodeId>) -> Vec<NodeId> {
    if tables.homes().discards.is_empty() {
        return nodes;
    }
    let (applied, mut passed) = (replicator.applied(), VersionVector::new());
    for discard in tables.homes().discards.values().flatten() {
        passed.raise(discard.replica, applied.get(discard.replica).min(discard.upto));
    }
    let is_past = |view: &PeerView| view.placement >= tables.placement_version() && view.have.covers_all(&passed);
    let past: BTreeSet<NodeId> = replicator.peers().filter(|(_, view)| is_past(view)).map(|(node, _)| node).collect();
    nodes.into_iter().filter(|node| past.contains(node)).collect()
}

/// Visits the durable entries of a range. Returns false if the journal has dropped some, or cannot be read.
pub(crate) fn visit_entries(
    adopted: &VersionVector,
    journal: &Journal,
    range: DiscardedRange,
    visit: &mut dyn FnMut(Entry),
) -> bool {
    if begins_after(journal, adopted).get(range.replica) > range.after {
        return false;
    }
    let mut from = journal.seek(range.replica.0, range.after + 1);
    while from < journal.durable() {
        let read = journal.read(from, CHUNK_BYTES, |record| {
            if range.has(Dot::new(ReplicaId(record.replica), record.seq))
                && let Ok(entry) = Entry::decode(record.payload)
            {
                visit(entry);
            }
            ControlFlow::Continue(())
        });
        match read {
            Ok(next) if next > from => from = next,
            outcome => return outcome.is_ok(),
        }
    }
    true
}
