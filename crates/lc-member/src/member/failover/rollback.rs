//! Rollback of discarded writes: writes that a primary executed, but that the failover did not keep.
//!
//! A region that knows of the failover skips these writes when they arrive. A region that has already applied them,
//! above all the old primary's, rolls them back: it lists the writes as stranded, and fetches the records of their keys
//! from another region.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Dot, NodeId, Span, VersionVector, limits};
use lc_crdt::{Entry, Kind, Op, key_span};
use lc_db::{Bounds, Reply};
use lc_policy::{Void, is_mark, stranded_key};
use lc_repl::PeerView;

use crate::log::begins_after;
use crate::member::Member;
use crate::placement::encoded;

/// Identifies a range of discarded writes by table, replica and last sequence number. Two ranges can start at the same
/// number, if no other node received the writes between them.
type Name = (String, u16, u64);

/// The progress of rolling back the discarded writes that this node had applied.
#[derive(Default)]
pub(crate) struct Voids {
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

impl Voids {
    /// Refuses a write that would get a discarded sequence number.
    pub(crate) fn check_skipped(&self) -> Result<(), lc_db::Error> {
        self.skip_error.clone().map_or(Ok(()), Err)
    }

    pub(crate) fn decode(bytes: Option<Bytes>) -> Result<Voids, Malformed> {
        let mut voids = Voids::default();
        let Some(bytes) = bytes else { return Ok(voids) };
        let mut reader = Reader::new(bytes);
        reader.version(VERSION, "version of discarded writes")?;
        for _ in 0..reader.varint("count of discarded writes")? {
            let table =
                String::from_utf8_lossy(&reader.bytes(NAME_BYTES_MAX, "table of discarded writes")?).into_owned();
            let replica = u16::try_from(reader.varint("replica of discarded writes")?);
            let replica = replica.map_err(|_| Malformed::OutOfBounds("replica of discarded writes"))?;
            voids.done.insert((table, replica, reader.varint("last discarded write")?));
        }
        reader.end("discarded writes")?;
        Ok(voids)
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
    /// An entry without its discarded ops; `None` if no op is discarded.
    pub(crate) fn as_it_counts(&self, entry: &Entry) -> Option<(Entry, Bytes)> {
        let is_void = |op: &Op| op.key().is_some_and(|key| self.tables.is_void(key, entry.dot));
        if self.tables.homes().voids.is_empty() || !entry.ops.iter().any(is_void) {
            return None;
        }
        let ops = entry.ops.iter().filter(|op| !is_void(op)).cloned().collect();
        Some(encoded(Entry { ops, ..entry.clone() }))
    }

    /// Skips this node's discarded sequence numbers, so that every node can tell new writes from discarded ones, no
    /// matter when it learns of the failover.
    pub(crate) fn begin_behind_void(&mut self) {
        self.upkeep.voids.skip_error = None;
        let own = self.tables.homes().voids.values().flatten().filter(|void| void.replica == self.me);
        let (last, next) = (self.write_path.last_seq, self.write_path.next_seq);
        let Some(upto) = own.map(|void| void.upto).max().filter(|upto| next <= *upto) else { return };
        match self.identity.pass_over(self.disk.as_ref(), last, upto) {
            Ok(()) => self.write_path.next_seq = self.identity.first_seq,
            // A full disk may be the very reason for the failover, and the node must resume once there is free space.
            Err(crate::Error::Disk { source, .. }) if source.is_worth_waiting() => {
                let kind = if source.is_full() { lc_db::Error::DiskFull } else { lc_db::Error::Unavailable };
                let why = format!("this node cannot record a failover ({source}); the write was not applied, retry");
                self.upkeep.voids.skip_error = Some(kind(why));
            }
            Err(error) => self.health.fail(format!("skip the sequence numbers of discarded writes: {error}")),
        }
    }

    /// Rolls back the discarded writes that are applied here.
    pub(crate) fn give_back_void(&mut self) {
        if self.upkeep.voids.skip_error.is_some() {
            self.begin_behind_void();
        }
        if self.upkeep.voids.looked_at == Some(self.tables.version) {
            return;
        }
        let (tables, mut waits) = (self.tables.clone(), false);
        for (table, void) in
            tables.homes().voids.iter().flat_map(|(table, voids)| voids.iter().map(move |void| (table, void)))
        {
            let name = (table.clone(), void.replica.0, void.upto);
            if self.upkeep.voids.done.contains(&name) || self.upkeep.voids.noting.contains(&name) {
                continue;
            }
            match self.give_back(table, *void) {
                Some(()) => drop(self.upkeep.voids.noting.insert(name)),
                None => waits = true,
            }
        }
        self.upkeep.voids.looked_at = Some(self.tables.version).filter(|_| !waits);
    }

    /// Whether every discarded write that was applied here is out of the rows, or its keys are marked as missing.
    pub(crate) fn has_rolled_back(&self) -> bool {
        self.tables.homes().voids.is_empty() || self.upkeep.voids.looked_at == Some(self.tables.version)
    }

    /// The given nodes that know which writes are discarded, and have passed all of those that are applied here. The
    /// records of any other node may still contain discarded writes, or may not show that they must be removed.
    pub(crate) fn past_void(&self, nodes: Vec<NodeId>) -> Vec<NodeId> {
        if self.tables.homes().voids.is_empty() {
            return nodes;
        }
        let (applied, mut passed) = (self.replicator.applied(), VersionVector::new());
        for void in self.tables.homes().voids.values().flatten() {
            passed.raise(void.replica, applied.get(void.replica).min(void.upto));
        }
        let is_past =
            |view: &PeerView| view.placement >= self.tables.placement_version() && view.have.covers_all(&passed);
        let past: BTreeSet<NodeId> =
            self.replicator.peers().filter(|(_, view)| is_past(view)).map(|(node, _)| node).collect();
        nodes.into_iter().filter(|node| past.contains(node)).collect()
    }

    /// Rolls back one range. `None` if some of its writes are not in the journal yet.
    fn give_back(&mut self, table: &str, void: Void) -> Option<()> {
        let last = self.replicator.applied().get(void.replica).min(void.upto);
        if last <= void.after {
            return Some(());
        }
        if self.replicator.durable().get(void.replica) < last {
            return None;
        }
        let journal = &self.write_path.journal;
        if begins_after(journal, &self.state_transfer.adopted).get(void.replica) > void.after {
            // The keys that these writes touched are unknown.
            self.records.give_back([Span::all()]);
            return Some(());
        }
        let (mut spans, mut notes) = (Vec::new(), Vec::new());
        let mut from = journal.seek(void.replica.0, void.after + 1);
        while from < journal.durable() {
            let start = from;
            let read = journal.read(from, STRETCH_BYTES, |record| {
                let dot = Dot::new(void.replica, record.seq);
                if record.replica == void.replica.0
                    && void.has(dot)
                    && let Ok(entry) = Entry::decode(record.payload)
                {
                    let of_table = |op: &&Op| {
                        op.key().is_some_and(|key| self.belongs(key, table) && self.tables.is_void(key, dot))
                    };
                    let ops: Vec<Op> = entry.ops.iter().filter(of_table).cloned().collect();
                    spans.extend(ops.iter().filter_map(|op| op.key()).map(|key| key_span(key)));
                    // An entry that only stores a reply again is not a write of its own.
                    if ops.iter().any(|op| op.key().is_some_and(|key| !is_mark(key))) {
                        let (_, bytes) = encoded(Entry { ops, deps: VersionVector::new(), ..entry });
                        notes.push((table.to_owned(), format!("{}-{}", dot.replica.0, dot.seq).into(), bytes));
                    }
                }
                ControlFlow::Continue(())
            });
            match read {
                Ok(next) if next > start => from = next,
                Ok(_) => break,
                Err(_) => {
                    spans.push(Span::all());
                    break;
                }
            }
        }
        self.counters.writes_stranded += notes.len() as u64;
        self.upkeep.voids.notes.extend(notes);
        if !spans.is_empty() {
            self.records.give_back(spans);
        }
        Some(())
    }

    /// Stores the stranded writes as records of their tables, which replicate to every region. Stores one batch per tick.
    pub(crate) fn note_stranded(&mut self, wall_ms: u64) {
        if self.upkeep.voids.noting.is_empty() {
            return;
        }
        while let Some((table, ..)) = self.upkeep.voids.notes.last().cloned() {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            while let Some(note) = self
                .upkeep
                .voids
                .notes
                .pop_if(|(other, _, entry)| *other == table && (bytes == 0 || bytes + entry.len() < BATCH_BYTES))
            {
                bytes += note.2.len();
                batch.push(note);
            }
            let key = stranded_key(&table);
            let bounds = Bounds { value_bytes_max: limits::ENTRY_BYTES_MAX, ..Bounds::default() };
            let noted = self.decide(wall_ms, 0, &mut |txn| {
                txn.bound(bounds);
                for (_, name, entry) in &batch {
                    txn.put_element(&key, Kind::Hash, name, entry)?;
                }
                Ok(Reply::OK)
            });
            if noted.is_err() {
                // This node cannot execute writes now, so retry later.
                self.upkeep.voids.notes.extend(batch);
                return;
            }
        }
        let noted = std::mem::take(&mut self.upkeep.voids.noting);
        self.upkeep.voids.done.extend(noted);
        self.records.table.put(Bytes::from_static(VOIDS_ROW), Some(self.upkeep.voids.encode()));
    }
}

/// The row that lists the ranges that were rolled back.
pub(crate) const VOIDS_ROW: &[u8] = b"m\0voids";
const VERSION: u8 = 1;
const NAME_BYTES_MAX: usize = 1024;
const STRETCH_BYTES: usize = 1 << 20;
const BATCH_BYTES: usize = 1 << 20;
