//! A remote node's rows that have its late writes, which the other regions list as stranded.
//!
//! A node with a link fetches these keys, as after a failover. A node without one may have to wait for weeks, so it
//! keeps serving them until a full bundle replaces their tables.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Level, ReplicaId, Span, VersionVector, limits};
use lc_crdt::{Op, key_span};
use lc_policy::{DiscardedRange, KeyClass, RemoteCutoff, Writers, owner_key};

use crate::Error;
use crate::member::Member;
use crate::member::conflicts::belongs;
use crate::member::failover::rollback::visit_entries;
use crate::member::storage::records::Records;

/// The tables that a full bundle has to replace.
#[derive(Default)]
pub(crate) struct Outdated {
    /// The catalogue version of the last cutoff that was examined.
    examined: u64,
    /// The sequence number of this node's last late write to these tables; 0 if there is none.
    last_seq: u64,
    tables: BTreeSet<String>,
    /// While a cutoff waits to be examined: its version, and the last write from before it. Not stored.
    awaited: Option<(u64, u64)>,
    /// The position up to which the current full bundle has replaced the tables. Not stored.
    replaced_to: Bytes,
}

impl Outdated {
    pub(crate) fn open(records: &Records) -> Result<Outdated, Error> {
        let stored = records.table.get(OUTDATED_ROW)?.map(Outdated::decode).transpose();
        Ok(stored.map_err(|source| Error::Malformed { what: "list of outdated tables", source })?.unwrap_or_default())
    }

    fn decode(bytes: Bytes) -> Result<Outdated, Malformed> {
        let mut reader = Reader::new(bytes);
        reader.version(VERSION, "version of outdated tables")?;
        let (examined, last_seq) = (reader.varint("catalogue version")?, reader.varint("last late write")?);
        let mut tables = BTreeSet::new();
        while reader.remaining() > 0 {
            tables.insert(String::from_utf8_lossy(&reader.bytes(limits::KEY_BYTES_MAX, "table")?).into_owned());
        }
        Ok(Outdated { examined, last_seq, tables, ..Outdated::default() })
    }

    fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        put_varint(&mut out, self.examined);
        put_varint(&mut out, self.last_seq);
        self.tables.iter().for_each(|table| put_bytes(&mut out, table.as_bytes()));
        out.into()
    }
}

impl Member {
    /// The tables in which this node still shows its stranded writes.
    pub fn outdated_tables(&self) -> Vec<&str> {
        let is_stored = |name: &&String| {
            self.settings.is_offline(&self.tables)
                && self.tables.named_or_enclosing(name).receives(&self.settings.region)
        };
        self.outdated.tables.iter().filter(is_stored).map(String::as_str).collect()
    }

    /// Whether clients can write to an outdated table here. Only a bundle with all of their writes may replace it.
    pub fn has_writable_outdated_table(&self) -> bool {
        let is_writable = |name: &str| self.tables.named(name).is_none_or(|table| table.policy.writers == Writers::Any);
        self.outdated_tables().into_iter().any(is_writable)
    }

    /// Whether the tables are outdated by this node's late writes, and not only by a removed node's lost ones.
    pub fn has_late_writes(&self) -> bool {
        self.outdated.last_seq > 0
    }

    /// Marks all tables if records with this vector have to be merged, and their sender may have skipped writes of a
    /// removed node that are applied here. A merge does not bring back the values that those writes have replaced.
    pub(in crate::member) fn mark_lost_writes(&mut self, vector: &VersionVector) {
        let may_be_skipped = |(origin, seq): (ReplicaId, u64)| {
            let mut views = self.settings.peers.iter().filter_map(|peer| self.replicator.peer(peer.node));
            self.settings.left.contains(&origin.node())
                && vector.get(origin) > seq
                && views.all(|view| view.have.get(origin) < seq)
        };
        if self.tables.level() >= Level::LIFECYCLE
            && !vector.covers_all(&self.shown())
            && self.replicator.applied().iter().any(may_be_skipped)
        {
            self.outdated.tables.extend(self.tables.iter().map(|table| table.name.clone()));
            self.store_outdated();
        }
    }

    /// Looks for late writes after each new cutoff of this node. Returns false if some may not be durable yet.
    pub(in crate::member) fn find_own_late_writes(&mut self) -> bool {
        let (tables, me, examined) = (self.tables.clone(), self.me, self.outdated.examined);
        for cutoff in tables.homes().remote_cutoffs.iter().filter(|it| it.replica == me.0 && it.version > examined) {
            let awaited = self.outdated.awaited.filter(|(version, _)| *version == cutoff.version);
            let last_seq = awaited.map_or(self.write_path.last_seq, |(_, seq)| seq);
            self.outdated.awaited = Some((cutoff.version, last_seq));
            if self.replicator.durable().get(me) < last_seq {
                return false;
            }
            if last_seq > cutoff.seq {
                self.mark_late_writes(cutoff, last_seq);
            }
            self.outdated.examined = cutoff.version;
            self.store_outdated();
        }
        true
    }

    /// Marks more than was stranded if the table has lost its home again, which does no harm.
    fn mark_late_writes(&mut self, cutoff: &RemoteCutoff, upto: u64) {
        let (tables, is_offline) = (self.tables.clone(), self.settings.is_offline(&self.tables));
        let is_late = |key: &&Bytes| {
            let is_of_table =
                belongs(&self.tables, owner_key(key), &cutoff.table) && !KeyClass::of(key).survives_failover();
            (tables.home_table_of(key).is_some() || is_of_table) && tables.may_receive(&self.settings.region, key)
        };
        let (mut names, mut spans, mut last_seq, mut has_cleared) = (BTreeSet::new(), BTreeSet::new(), 0, false);
        let range = DiscardedRange { replica: self.me, after: cutoff.seq, upto };
        let is_complete = visit_entries(&self.state_transfer.adopted, &self.write_path.journal, range, &mut |entry| {
            has_cleared |= entry.ops.iter().any(|op| matches!(op, Op::Clear { .. }));
            for key in entry.ops.iter().filter_map(Op::key).filter(is_late) {
                names.insert(&tables.of_key(owner_key(key)).name);
                spans.extend((!is_offline).then(|| key_span(key)));
                last_seq = entry.dot.seq;
            }
        });
        if has_cleared || !is_complete {
            (names, spans, last_seq) = (tables.iter().map(|table| &table.name).collect(), [Span::all()].into(), upto);
        }
        if is_offline {
            self.outdated.tables.extend(names.into_iter().cloned());
            self.outdated.last_seq = self.outdated.last_seq.max(last_seq);
        } else if !spans.is_empty() {
            self.records.roll_back(spans);
        }
    }

    /// The outdated tables, if a range of a full bundle may replace their rows: its sender had every entry that has
    /// changed them here. A merge would take the values that late writes have overwritten for deleted. Once all ranges
    /// have replaced them, the tables are no longer outdated.
    pub(in crate::member) fn take_replaced_tables(&mut self, span: &Span, vector: &VersionVector) -> BTreeSet<String> {
        let (mut needed, own_seq) = (self.of_others(&self.shown()), self.write_path.last_seq);
        needed.raise(self.me, if self.has_writable_outdated_table() { own_seq } else { self.outdated.last_seq });
        let is_next = span.from.is_empty() || span.from == self.outdated.replaced_to;
        if self.outdated.tables.is_empty() || !is_next || !vector.covers_all(&needed) {
            return BTreeSet::new();
        }
        self.outdated.replaced_to = span.to.clone();
        let tables = self.outdated.tables.clone();
        if span.to.is_empty() {
            self.outdated.tables.clear();
            self.outdated.last_seq = 0;
            self.store_outdated();
        }
        tables
    }

    fn store_outdated(&mut self) {
        self.records.table.put(Bytes::from_static(OUTDATED_ROW), Some(self.outdated.encode()));
        self.ask_flush();
    }
}

const OUTDATED_ROW: &[u8] = b"m\0outdated";
const VERSION: u8 = 1;
