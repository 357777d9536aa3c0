//! The coordinator's side: one attempt's locks in other shards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Fault, Hlc};
use lc_db::across::{Foreign, Grant, Reached, Step};
use lc_db::{AttemptId, Error, ForeignHolder, LockHolder, Reply};
use lc_repl::Time;

use super::calls::{self, Answer, Purpose};
use super::{decisions, owns};
use crate::member::forwarding::transactions::queue::{Keys, Position, Waiter};
use crate::member::{Member, Ticket};

/// The part of an attempt that concerns other shards.
pub(in crate::member::forwarding::transactions) struct ForeignLocks {
    holder: LockHolder,
    /// The keys that this shard did not own when the attempt began.
    pub keys: Keys,
    pub rows: Arc<Foreign>,
    pub unanswered: BTreeSet<Ticket>,
    /// Set once the attempt must end; with the client's reply if another attempt would fail too.
    pub failure: Option<Option<Error>>,
}

impl ForeignLocks {
    /// Requests the locks.
    pub fn request(member: &mut Member, now: Time, waiter: &Waiter, holder: &LockHolder) -> Self {
        let write = &waiter.request.write;
        let foreign = write.anchor.clone().map(|anchor| ForeignHolder { anchor, grant: Hlc(0) });
        let holder = LockHolder { foreign, ..holder.clone() };
        let mut keys = waiter.keys.clone();
        keys.retain(|key, _| !owns(&member.tables, key));
        let watches: BTreeMap<_, _> = write.watched_across().iter().map(|it| (&it.key, it)).collect();
        let unanswered = keys.iter().map(|(key, &mode)| {
            let (watched, id) = (watches.get(key).copied().cloned(), write.id.clone());
            let step = Step::Lock { key: key.clone(), mode, holder: holder.clone(), watched, id, wanted: Vec::new() };
            calls::start(member, now, step, Purpose::Lock(waiter.position))
        });
        ForeignLocks { unanswered: unanswered.collect(), holder, keys, rows: Arc::default(), failure: None }
    }

    pub fn lacks_rows(&self) -> bool {
        !self.rows.get().missing.is_empty()
    }

    /// Requests the rows that the last run has lacked.
    pub fn fetch(&mut self, member: &mut Member, now: Time, position: Position) {
        let missing = std::mem::take(&mut self.rows.get().missing);
        for (key, wanted) in missing {
            let (mode, holder) = (self.keys[&key], self.holder.clone());
            let step = Step::Lock { key, mode, holder, watched: None, id: None, wanted };
            self.unanswered.insert(calls::start(member, now, step, Purpose::Lock(position)));
        }
    }

    /// Releases the locks of an attempt that was not executed.
    pub fn abort(&self, member: &mut Member, now: Time) {
        self.unanswered.iter().for_each(|ticket| calls::cancel(member, *ticket));
        self.keys.keys().for_each(|key| release(member, now, (self.holder.attempt, key.clone()), Reached::default()));
    }

    /// Delivers the changes of an executed attempt, and releases its other locks.
    pub fn finish(&self, member: &mut Member, has_written: bool) {
        let Some(ForeignHolder { anchor, .. }) = &self.holder.foreign else { return };
        let ids = self.keys.keys().map(|key| (self.holder.attempt, key.clone()));
        let (changed, unchanged): (Vec<_>, Vec<_>) =
            ids.partition(|(_, key)| has_written && self.rows.get().changed.contains(key));
        changed.into_iter().for_each(|id| decisions::track(member, id, anchor, true));
        decisions::release_unchanged(member, unchanged, anchor, has_written);
    }
}

/// Unlocks a key without changing it. If this step is lost, the key's primary asks.
pub(super) fn release(member: &mut Member, now: Time, (attempt, key): (AttemptId, Bytes), reached: Reached) {
    calls::start(member, now, Step::Finish { key, attempt, changes: None, reached }, Purpose::Release);
}

/// Takes the answer to a lock request.
pub(super) fn on_answer(member: &mut Member, wall_ms: u64, (position, ticket): (Position, Ticket), answer: Answer) {
    let grant = if let Reply::Bulk(bytes) = &answer.reply { Grant::decode(bytes.clone()).ok() } else { None };
    let grant = grant.filter(|grant| follow_clock(member, wall_ms, grant.id));
    let queue = &mut member.exchange.forwarding.transactions.queue;
    let Some(locks) = queue.get_mut(position).and_then(|waiter| waiter.attempt.as_mut()?.foreign.as_mut()) else {
        return;
    };
    let mut rows = locks.rows.get();
    rows.reached.add(answer.shard, answer.version, &answer.entries);
    rows.is_outdated |= answer.reply == Reply::NilArray;
    let continues = match (grant, answer.reply) {
        (Some(grant), _) => rows.add(&answer.key, grant),
        (_, Reply::Error(error)) if error.fault() == Fault::Caller => Err(error),
        (_, reply) => Ok(reply == Reply::NilArray),
    };
    drop(rows);
    locks.unanswered.remove(&ticket);
    if continues != Ok(true) {
        locks.failure = Some(continues.err());
    }
    if locks.unanswered.is_empty() || locks.failure.is_some() {
        queue.wake(position);
    }
}

/// Makes this node's next entry later than one of another shard. False if that one is too far in the future.
pub(super) fn follow_clock(member: &mut Member, wall_ms: u64, hlc: Hlc) -> bool {
    member.write_path.clock.observe(hlc, member.clocks.latest(wall_ms), member.settings.max_offset_ms).is_ok()
}
