//! The anchor's primary delivers each decision record once it is committed, and deletes it once the other shard has
//! committed its changes. The rows are the truth: after any failure, the next search finds the record again.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use lc_db::across::{Reached, Step};
use lc_db::{AttemptId, Reply, Txn};
use lc_journal::Position;
use lc_policy::{Ack, Table, Tables};
use lc_repl::Time;

use super::attempt::release;
use super::calls::{self, Answer, Purpose};
use super::{owns, state};
use crate::member::commit::dependency_on_locks;
use crate::member::forwarding::primary_lookup::Executor;
use crate::member::{Member, Ticket};
use crate::{CommitState, Dependency, Write};

/// An attempt, and a key that it has changed.
type Id = (AttemptId, Bytes);

#[derive(Default)]
pub(super) struct Decisions {
    /// Each record's anchor, and its call once it is sent.
    open: BTreeMap<Id, (Bytes, Option<Ticket>)>,
    /// By the hash that stores them, oldest first.
    uncommitted: BTreeMap<Vec<u8>, VecDeque<(Id, Dependency, Position)>>,
    /// The keys that executed attempts have not changed, and the writes that their locks wait for.
    unchanged: Vec<(Vec<Id>, Dependency)>,
    /// The records to delete, and the entries that have made them needless.
    delivered: Vec<Id>,
    reached: Reached,
}

impl Decisions {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.unchanged.is_empty()
    }
}

/// Takes charge of a record that is in the rows now. It `is_new` if this node's last entry has written it.
pub(super) fn track(member: &mut Member, id: Id, anchor: &Bytes, is_new: bool) {
    if state(member).decisions.open.contains_key(&id) {
        return;
    }
    let locks_key = member.tables.of_key(anchor).locks_key();
    let waiting = (id.clone(), dependency_on_locks(member, anchor, is_new), member.appended());
    let decisions = &mut state(member).decisions;
    decisions.open.insert(id, (anchor.clone(), None));
    decisions.uncommitted.entry(locks_key).or_default().push_back(waiting);
}

/// Unlocks the keys that an executed attempt has not changed. Under read leases this waits for the commit: until then a
/// holder serves older values of the coordinator's keys, and could do so after the next write of an unlocked key.
pub(super) fn release_unchanged(member: &mut Member, keys: Vec<Id>, anchor: &[u8], has_written: bool) {
    let dependency = match member.tables.of_key(anchor).policy.ack {
        Ack::Leases => dependency_on_locks(member, anchor, has_written),
        _ => Dependency::default(),
    };
    state(member).decisions.unchanged.push((keys, dependency));
}

/// Finds the records of earlier primaries and processes. If a restore has left an anchor without a home, all primaries
/// of its table deliver the record. Returns the number of the table's records.
pub(in crate::member::forwarding::transactions) fn search(member: &mut Member, table: &Table) -> usize {
    let decisions = member.lock_view().decisions(&table.locks_key()).unwrap_or_default();
    let count = decisions.len();
    for decision in decisions {
        let is_restored = decision.changes.hlc.ms() < member.tables.homes().restored_ms;
        if is_primary(member, &decision.anchor) || is_restored && lacks_home(&member.tables, &decision.anchor) {
            track(member, (decision.attempt, decision.key), &decision.anchor, false);
        }
    }
    count
}

fn is_primary(member: &Member, anchor: &[u8]) -> bool {
    matches!(member.executor_of(&[anchor]), Ok(Executor::Here))
}

fn lacks_home(tables: &Tables, anchor: &[u8]) -> bool {
    tables.primary(anchor).is_err_and(|why| why.awaited.is_none())
}

/// Sends the releases and the records whose writes have been committed.
pub(in crate::member::forwarding::transactions) fn advance(member: &mut Member, now: Time) {
    let mut unchanged = std::mem::take(&mut state(member).decisions.unchanged);
    let due = unchanged.extract_if(.., |(keys, it)| keys.is_empty() || member.state_of(it) != CommitState::Pending);
    for id in due.flat_map(|(keys, _)| keys).collect::<Vec<_>>() {
        release(member, now, id, Reached::default());
    }
    state(member).decisions.unchanged = unchanged;
    let mut uncommitted = std::mem::take(&mut state(member).decisions.uncommitted);
    uncommitted.retain(|locks_key, waiting| {
        while let Some((id, dependency, position)) = waiting.front() {
            let is_sent = match member.state_of(dependency) {
                CommitState::Committed if *position <= member.durable() => deliver(member, now, (locks_key, id)),
                CommitState::Committed | CommitState::Pending => return true,
                CommitState::Discarded => None,
            };
            if is_sent.is_none() {
                state(member).decisions.open.remove(id);
            }
            waiting.pop_front();
        }
        false
    });
    state(member).decisions.uncommitted = uncommitted;
}

fn deliver(member: &mut Member, now: Time, (locks_key, id): (&[u8], &Id)) -> Option<()> {
    let (decision, dot) = member.lock_view().decision(locks_key, id.0, &id.1).ok()??;
    if !owns(&member.tables, &decision.anchor) {
        // A split has left the record in both halves.
        state(member).decisions.delivered.push(id.clone());
        return Some(());
    }
    let mut reached = Reached::default();
    reached.add(member.tables.shard()?.number, member.tables.version, &[(dot.replica, dot.seq)].into_iter().collect());
    let step = Step::Finish { key: decision.key, attempt: id.0, changes: Some(decision.changes), reached };
    let ticket = calls::start(member, now, step, Purpose::Deliver(id.0));
    state(member).decisions.open.insert(id.clone(), (decision.anchor, Some(ticket)));
    Some(())
}

pub(super) fn on_answer(member: &mut Member, attempt: AttemptId, answer: Answer) {
    let (decisions, id) = (&mut state(member).decisions, (attempt, answer.key));
    if answer.reply == Reply::OK {
        decisions.reached.add(answer.shard, answer.version, &answer.entries);
        decisions.delivered.push(id);
    } else {
        decisions.open.remove(&id);
    }
}

/// Deletes delivered records with one entry, and leaves those of another primary to it.
pub(in crate::member::forwarding::transactions) fn tick(member: &mut Member, wall_ms: u64) {
    let mut decisions = std::mem::take(&mut state(member).decisions);
    decisions.open.retain(|_, (anchor, call)| {
        call.filter(|_| !is_primary(member, anchor) && !lacks_home(&member.tables, anchor))
            .map(|ticket| calls::cancel(member, ticket))
            .is_none()
    });
    let batch = decisions.delivered.drain(..decisions.delivered.len().min(FORGOTTEN_PER_ENTRY));
    let batch = batch.filter_map(|id| Some((member.tables.of_key(&decisions.open.remove(&id)?.0).locks_key(), id)));
    let batch: Vec<(Vec<u8>, Id)> = batch.collect();
    let forget = &mut |txn: &mut Txn<'_>| {
        batch.iter().try_for_each(|(locks_key, (attempt, key))| txn.forget_decision(locks_key, *attempt, key))?;
        txn.rely_on(&decisions.reached);
        Ok(Reply::OK)
    };
    if !batch.is_empty() {
        // A record that stays is delivered again.
        let _ = member.run_write(Write::immediate(wall_ms, 0), forget);
    }
    if decisions.delivered.is_empty() {
        decisions.reached = Reached::default();
    }
    state(member).decisions = decisions;
}

/// An entry can hold this many of the longest keys.
const FORGOTTEN_PER_ENTRY: usize = 512;
