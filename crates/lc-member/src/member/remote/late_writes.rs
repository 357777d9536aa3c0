//! Late writes: those that a remote node made to a table before it learned that the table has a home.
//!
//! The node that receives such a write from the remote node lists it as stranded, and applies and passes on the entry
//! without it. `outdated.rs` has the remote node's side.

use std::collections::BTreeMap;

use lc_core::{Dot, Level};
use lc_crdt::{Entry, Kind, Op, Rows, element_row};
use lc_db::{View, retries_of};
use lc_policy::{DEFAULT_TABLE, KeyClass, Primary, Tables, stranded_key};

use crate::member::Member;
use crate::member::commit::CommitState;
use crate::member::failover::rollback::is_listed;
use crate::member::slices::batches::Received;
use crate::placement::encoded;

impl Member {
    /// The last entry of each remote node that may have changed the table whose primary is changing. `None` until they
    /// are durable.
    pub fn remote_entries_before_fence(&self) -> Option<Vec<Dot>> {
        let applied = self.write_path.applied_at_fence.iter().map(|(replica, seq)| Dot::new(replica, seq));
        let last: Vec<Dot> = applied.filter(|dot| dot.seq > 0 && may_be_late(&self.tables, *dot)).collect();
        last.iter().all(|dot| self.replicator.durable().covers(*dot)).then_some(last)
    }

    /// Moves the late ops of an entry that comes from its origin to the stranded writes. These precede the entry in the
    /// journal, so a crash cannot lose them. Returns false if the entry has to come again.
    pub(in crate::member) fn strand_late_ops(&mut self, wall_ms: u64, received: &mut Received) -> bool {
        let entry = &received.entry;
        if !may_be_late(&self.tables, entry.dot)
            || !self.tables.has_primaries()
            || self.replicator.applied().covers(entry.dot)
        {
            return true;
        }
        let tables = self.tables.clone();
        if entry.ops.iter().any(|op| is_primary_changing(&tables, op)) {
            return false;
        }
        if entry.ops.iter().all(|op| late_table(&tables, entry.dot, op).is_none()) {
            return true;
        }
        let (mut kept, mut late) = (Vec::new(), BTreeMap::<&str, Vec<Op>>::new());
        for op in &entry.ops {
            match late_table(&tables, entry.dot, op) {
                None => kept.push(op.clone()),
                // A replay of the record's ops updates its global copy again.
                Some(_) if op.key().is_some_and(|key| KeyClass::of(key).is_global() || self.erasing.covers(key)) => {}
                // The resets name keys of other tables.
                Some(table) if op.key().is_none() => {
                    late.entry(table).or_default().push(Op::Clear { resets: Vec::new() })
                }
                Some(table) => late.entry(table).or_default().push(op.clone()),
            }
        }
        // If the stored replies cannot be read, the write is listed, which loses nothing.
        let retries = retries_of(&View::new(&self.records, 0, 0), entry).unwrap_or_default();
        let is = |dot: Dot, state| late.keys().any(|table| self.commit_state(table, dot) == state);
        match retries.into_iter().find(|dot| !is(*dot, CommitState::Discarded)) {
            // A failover could still discard the retry. The commit point of a node that is no primary may never advance.
            Some(dot) if is(dot, CommitState::Pending) && self.last_uncommitted_writes().covers(dot) => return false,
            // The client's retry has applied these ops, so a replay would repeat them.
            Some(_) => late.clear(),
            None => place_request_id(&tables, &mut kept, &mut late),
        }
        let id = format!("{}-{}", entry.dot.replica.0, entry.dot.seq);
        let mut listed = late.iter().filter(|(_, ops)| is_listed(entry, ops));
        if listed.any(|(table, ops)| self.list_late_ops(wall_ms, (table, &id), entry, ops).is_err()) {
            return false;
        }
        received.replace(encoded(Entry { ops: kept, deps: entry.deps.clone(), ..*entry }));
        true
    }

    fn list_late_ops(
        &mut self,
        wall_ms: u64,
        (table, id): (&str, &str),
        entry: &Entry,
        ops: &[Op],
    ) -> Result<(), lc_db::Error> {
        if self.records.get(&element_row(&stranded_key(table), Kind::Hash, id.as_bytes()))?.is_some() {
            return Ok(());
        }
        // Dependencies, which must not be empty, tell a replay which values the write has seen.
        let mut deps = entry.deps.clone();
        deps.raise(entry.dot.replica, entry.dot.seq);
        let (_, bytes) = encoded(Entry { ops: ops.to_vec(), deps, ..*entry });
        match self.add_stranded(wall_ms, table, &[(id.as_bytes(), &bytes[..])]) {
            // An entry of the largest size does not fit into another one.
            Err(lc_db::Error::TooLarge { .. }) if ops.len() > 1 => {
                let (first, second) = ops.split_at(ops.len() / 2);
                self.list_late_ops(wall_ms, (table, &format!("{id}-1")), entry, first)?;
                self.list_late_ops(wall_ms, (table, &format!("{id}-2")), entry, second)
            }
            outcome => outcome.inspect(|()| self.counters.writes_stranded += 1),
        }
    }
}

/// Keeps a retry of a request from repeating a part of its write. The id is stranded only together with the whole write.
/// Otherwise it is applied, so a retry gets the stored reply, and only a replay applies the stranded parts.
///
/// The ops on a table without a home cannot be stranded too: the node's next increment would include a stranded one.
fn place_request_id(tables: &Tables, kept: &mut Vec<Op>, late: &mut BTreeMap<&str, Vec<Op>>) {
    let is_id = |op: &Op| op.key().is_some_and(|key| KeyClass::of(key) == KeyClass::RequestId);
    let Some(owner) = late.iter().find(|(_, ops)| ops.iter().any(is_id)).map(|(table, _)| *table) else { return };
    let rules = |name: &str| tables.named(name).map(|table| (&table.policy.writers, &table.policy.placement));
    if kept.iter().all(|op| op.key().is_none()) && late.keys().all(|table| rules(table) == rules(owner)) {
        let whole = std::mem::take(late).into_values().flatten().collect();
        late.insert(owner, whole);
    } else if let Some(ops) = late.get_mut(owner) {
        kept.extend(ops.extract_if(.., |op| is_id(op)));
    }
}

/// Whether an op has to wait, because the nodes are reporting the last entries that may have changed its table.
fn is_primary_changing(tables: &Tables, op: &Op) -> bool {
    tables.preparing().is_some_and(|preparing| preparing.primary_changes)
        && op.key().map_or(matches!(op, Op::Clear { .. }), |key| matches!(tables.primary(key), Ok(Primary::Changing)))
}

/// The table that lists an op as stranded; `None` if the op is not late.
fn late_table<'a>(tables: &'a Tables, dot: Dot, op: &Op) -> Option<&'a str> {
    if matches!(op, Op::Clear { .. }) {
        return tables.iter().any(|table| tables.is_late(table, dot)).then_some(DEFAULT_TABLE);
    }
    tables.home_table_of(op.key()?).filter(|table| tables.is_late(table, dot)).map(|table| table.name.as_str())
}

fn may_be_late(tables: &Tables, dot: Dot) -> bool {
    tables.remotes().contains_key(&dot.replica.node()) && tables.level() >= Level::LIFECYCLE
}
