//! A member's part in an erasure: it refuses writes to the keys, deletes their records, ledger rows and stranded
//! writes, and ends the journal segment that has their old values. docs/internals/erasure.md has the protocol.

mod sql;

use bytes::Bytes;
use lc_core::{Dot, Level, NodeId, ReplicaId};
use lc_crdt::{Entry, EvictionMarker, Kind, Op};
use lc_db::erasure::{ErasedKeys, KeyHash, KeyHashes, keep_request_id, list_names, may_show_erased, oldest_write_ms};
use lc_db::{Bounds, Error, Expiry, Reply, View};
use lc_journal::Position;
use lc_policy::{KeyClass, Tables, erasure_list_key};

use super::Member;
use super::forwarding::primary_lookup::Executor;
use crate::Write;
use crate::placement::encoded;

pub use sql::SqlRemains;

/// What became of a stored reply that must be emptied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Redaction {
    /// It is empty.
    Done,
    /// Another node is its primary.
    ByAnotherNode,
    /// Its primary is changing, or is this node and cannot write it at the moment.
    NotYet,
}

impl Member {
    /// Refuses all writes to these keys except deletions, until other keys are set.
    pub fn fence_erased(&mut self, keys: KeyHashes) {
        self.erasing = keys;
    }

    /// One erasure in a table's list. Also works while the node refuses clients.
    pub fn erased_keys(&self, table: &str, id: u64) -> Result<Option<ErasedKeys>, Error> {
        ErasedKeys::find(&View::new(&self.records, 0, 0), table, id)
    }

    /// The tables that have a list of erased keys here, each with the number of fields in that list. Below level 14,
    /// a dropped table is found only among `former`.
    pub fn erasure_lists<'a>(&self, former: impl Iterator<Item = &'a str>) -> Result<Vec<(String, u64)>, Error> {
        let (view, mut lists) = (View::new(&self.records, 0, 0), Vec::new());
        let mut names = list_names(&view, &self.tables)?;
        names.extend(former.map(str::to_owned));
        for table in names {
            let length = view.length(&erasure_list_key(&table), Kind::Hash)?;
            lists.extend((length > 0).then_some((table, length)));
        }
        Ok(lists)
    }

    /// The tables among `tables` whose lists of erased keys would not be found here after the table is dropped.
    pub fn unindexed_lists(&self, tables: &[&str]) -> Result<Vec<String>, Error> {
        let (view, mut unindexed) = (View::new(&self.records, 0, 0), Vec::new());
        let found = list_names(&view, &Tables::default())?;
        for &table in tables.iter().filter(|table| !found.contains(**table)) {
            if view.length(&erasure_list_key(table), Kind::Hash)? > 0 {
                unindexed.push(table.to_owned());
            }
        }
        Ok(unindexed)
    }

    /// When the oldest known value of a record was written, Unix ms; `None` if there is no record.
    pub fn oldest_write_ms(&self, wall_ms: u64, key: &[u8]) -> Result<Option<u64>, Error> {
        oldest_write_ms(&View::new(&self.records, self.clocks.right(wall_ms), 0), key)
    }

    /// Fails with the reason unless the records have these writes durably and completely, and no rollback or state
    /// transfer can still bring an older value. A replica that is not `live` may never send its last writes, so only
    /// those count that a peer has.
    pub fn check_settled(&self, writes: &[(u16, u64)], live: &[ReplicaId]) -> Result<(), String> {
        let durable = self.replicator.durable();
        let of_live = writes.iter().map(|&(replica, seq)| (ReplicaId(replica), seq)).filter(|it| live.contains(&it.0));
        let mut needed: Vec<(ReplicaId, u64)> = of_live.collect();
        for (_, peer) in self.replicator.peers() {
            needed.extend(peer.have.iter().filter(|(replica, _)| !live.contains(replica)));
        }
        if let Some((replica, _)) = needed.into_iter().find(|&(replica, seq)| durable.get(replica) < seq) {
            return Err(format!("waiting for writes from {}", self.region_of(replica.node())));
        }
        let is_exact = self.is_fit_for_snapshot().map_err(|error| error.to_string())?;
        match is_exact && !self.upkeep.rollback.is_noting() && !self.has_backlog() {
            true => Ok(()),
            false => Err("waiting for a state transfer, a repair, a rollback or a large write".to_owned()),
        }
    }

    /// Whether a key has no rows, not even expired ones.
    pub fn is_gone(&self, key: &[u8]) -> Result<bool, Error> {
        Ok(View::new(&self.records, 0, 0).stored_head(key)?.is_none())
    }

    /// The write of a stored reply, if the reply may show a key that `is_erased` selects. Below level 14 none can be
    /// emptied.
    pub fn reply_to_redact(&self, key: &[u8], is_erased: &dyn Fn(&KeyHash) -> bool) -> Result<Option<Dot>, Error> {
        if self.tables.level() < Level::LIFECYCLE {
            return Ok(None);
        }
        let replies = View::new(&self.records, 0, 0).stored_head(key)?.into_iter().flat_map(|it| it.string.siblings);
        Ok(replies.filter(|reply| may_show_erased(reply.value.clone(), is_erased)).map(|reply| reply.dot).next())
    }

    /// Empties a stored reply, if this node executes its writes. A retry then gets an error, and is not executed again.
    pub fn redact_reply(&mut self, wall_ms: u64, key: &[u8]) -> Result<Redaction, Error> {
        if !self.executes_writes(key) {
            let is_elsewhere = matches!(self.executor_of(&[key])?, Executor::There(..));
            return Ok(if is_elsewhere { Redaction::ByAnotherNode } else { Redaction::NotYet });
        }
        let written = self.run_write(Write::bounded(wall_ms, 0), &mut |txn| match txn.view().exists(key)? {
            true => txn.set_string(key, b"", Expiry::Keep).map(|()| Reply::OK),
            // It has expired.
            false => txn.delete(key).map(|_| Reply::OK),
        });
        written.result().map(|_| Redaction::Done)
    }

    /// Removes the ops on erased keys from a page of the stranded writes under `key`. Returns the cursor of the next page;
    /// the first is 0.
    pub fn redact_stranded(
        &mut self,
        wall_ms: u64,
        key: &[u8],
        cursor: u32,
        erased: &KeyHashes,
    ) -> Result<Option<u32>, Error> {
        let (mut redacted, mut bytes, mut next) = (Vec::new(), 0, None);
        View::new(&self.records, 0, 0).each_element(key, Kind::Hash, cursor, &mut |place, id, cell| {
            next = (bytes > PAGE_BYTES && place > cursor).then_some(place);
            if next.is_none() {
                bytes += cell.siblings.iter().map(|sibling| sibling.value.len()).sum::<usize>();
                redacted.extend(cell.siblings.iter().find_map(|sibling| {
                    let whole = Entry::decode(sibling.value.clone()).ok()?;
                    let rest = encoded(erased.redact(&whole)?);
                    Some((Bytes::copy_from_slice(id), whole, rest))
                }));
            }
            next.is_none()
        })?;
        for (id, whole, (rest, bytes)) in redacted {
            // A stored reply that is named after an erased key cannot tell later whether the write was retried.
            let is_done =
                rest.ops.is_empty() || self.counts_after_all(&whole)? || self.was_retried_by_client(&whole)?;
            let is_erased = |key: &&Bytes| erased.covers(key) && self.tables.may_hold(&self.settings.region, key);
            let erased_keys: Vec<&Bytes> = whole.ops.iter().filter_map(Op::key).filter(is_erased).collect();
            self.run_write(Write::immediate(wall_ms, 0), &mut |txn| {
                erased_keys.iter().try_for_each(|key| keep_request_id(txn, key))?;
                txn.bound(Bounds { value_bytes_max: lc_core::limits::ENTRY_BYTES_MAX, ..Bounds::default() });
                match is_done {
                    true => txn.remove_element(key, Kind::Hash, &id)?,
                    false => txn.put_element(key, Kind::Hash, &id, &bytes)?,
                };
                Ok(Reply::OK)
            })
            .result()?;
        }
        Ok(next)
    }

    /// Removes the conflicts of erased keys from the ledger. Several nodes may have listed the same stranded write,
    /// which is a conflict with that write as its value, so those conflicts go too.
    pub fn forget_erased_conflicts(&mut self, erased: &KeyHashes) -> Result<(), crate::Error> {
        let is_list = |key: &[u8]| matches!(KeyClass::of(key), KeyClass::StrandedWrites | KeyClass::ErasureList);
        self.ledger.forget_keys(&mut self.records.table, &|key| is_list(key) || erased.covers(key)).map(drop)
    }

    /// Stops keeping the journal before `end` for change feeds, and for these absent nodes if they can get records instead.
    pub fn release_journal(&mut self, end: Position, absent: Vec<NodeId>) {
        self.passes.retention.released = (end, absent);
    }

    /// Starts a new journal segment with an empty entry, so that retention can drop everything that is durable now.
    /// Returns the end of that part.
    pub fn end_journal_segment(&mut self, wall_ms: u64) -> Result<Position, Error> {
        self.check_may_write()?;
        let end = self.write_path.journal.end_segment();
        let entry = Entry {
            dot: Dot::new(self.me, self.write_path.next_seq),
            prev_seq: self.write_path.last_seq,
            hlc: self.write_path.clock.next(self.clocks.right(wall_ms)),
            deps: self.of_others(self.replicator.applied()),
            ops: Vec::new(),
        };
        self.records.begin();
        self.append_entry(&entry).map(|_| end)
    }
}

/// A page holds the member for a few milliseconds.
const PAGE_BYTES: usize = 256 << 10;

pub(super) fn check_not_erasing(erasing: &KeyHashes, ops: &[Op]) -> Result<(), Error> {
    if erasing.is_empty() {
        return Ok(());
    }
    let is_allowed =
        |op: &Op| matches!(op, Op::Delete { .. } | Op::Answered { .. }) || EvictionMarker::is_changed_by(op);
    let writes = ops.iter().filter(|op| !is_allowed(op));
    let mut previous = None;
    match writes.filter_map(Op::key).any(|key| previous.replace(key) != Some(key) && erasing.covers(key)) {
        true => Err(Error::caller(
            "the key is being erased, and accepts writes again once every node has deleted it; the write was not \
             applied, see `lightcone erase status`",
        )),
        false => Ok(()),
    }
}
