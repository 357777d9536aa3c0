//! What a primary does before and after it executes a step, and how it resolves an old lock.

use bytes::Bytes;
use lc_core::VersionVector;
use lc_db::across::{Facts, Reached, Step};
use lc_db::{AttemptId, Error, Reply};
use lc_policy::{Primary, Shard};
use lc_repl::Time;

use super::attempt::{follow_clock, release};
use super::calls::Answer;
use super::{has_home, owns};
use crate::member::Member;

/// Fails unless the step may be executed now.
pub(in crate::member::forwarding) fn begin(member: &mut Member, wall_ms: u64, step: &Step) -> Result<(), Error> {
    let queue = &mut member.exchange.forwarding.transactions.queue;
    let is_ready = match step {
        Step::Finish { attempt, changes, .. } => {
            queue.cancel_lock_requests(*attempt);
            changes.as_ref().is_none_or(|changes| follow_clock(member, wall_ms, changes.hlc))
        }
        Step::Query { holder, is_wounded, .. } => {
            if *is_wounded {
                queue.wound(holder.attempt);
            }
            member.check_latest(&[step.key()])?;
            true
        }
        Step::Await(key) => return member.check_latest(&[key]),
        Step::Lock { .. } => true,
    };
    // A node that does not know the table yet takes its keys for keys without a home.
    match is_ready && member.tables.primary(step.key()) != Ok(Primary::Anybody) {
        true => Ok(()),
        false => Err(Error::NoHome("this node's clock or catalogue is behind that of another shard".to_owned())),
    }
}

pub(in crate::member::forwarding) fn facts(member: &Member, step: &Step) -> Facts {
    let coordinator = &member.exchange.forwarding.transactions.coordinator;
    let is_running = matches!(step, Step::Query { holder, .. } if coordinator.is_running(holder.attempt));
    Facts { is_running, is_erasing: !member.erasing.is_empty() && member.erasing.covers(step.key()) }
}

/// Wakes the waiters of a key that the step has unlocked.
pub(in crate::member::forwarding) fn end(member: &mut Member, now: Time, step: &Step, reply: &Reply) {
    if let (Step::Finish { key, attempt, .. }, Reply::Word(_)) = (step, reply) {
        let transactions = &mut member.exchange.forwarding.transactions;
        transactions.participant.untrack(*attempt, (key, member.tables.of_key(key)));
        transactions.queue.on_unlock(now, key);
    }
}

/// The entries that include the effect of an earlier copy of a step.
pub(in crate::member::forwarding) fn last_entries(member: &Member, step: &Step) -> VersionVector {
    let mut entries = member.last_writes_of(&member.new_touched().with(&member.tables, &[step.key()]));
    entries.raise(member.me, member.last_dot().seq);
    entries
}

/// Whether a step is a query or a delivery for a key that has lost its home. That change has waited for all locks and
/// decision records.
pub(super) fn is_about_former_table(member: &Member, step: &Step) -> bool {
    let is_current = match step {
        Step::Query { holder, .. } => {
            // The serial names the coordinator's shard. Another owner of the anchor has got it since the attempt began,
            // and counts its own versions.
            let shard = holder.arrival.serial % u64::from(Shard::COUNT_MAX);
            member.tables.shard().is_some_and(|own| u64::from(own.number) != shard)
                || holder.version < member.tables.version
        }
        Step::Finish { changes, .. } => changes.is_some() && member.readable().is_ok(),
        Step::Lock { .. } | Step::Await(_) => false,
    };
    is_current && owns(member, step.key()) && !has_home(member, step.key())
}

/// Takes the answer to a query.
pub(super) fn on_answer(member: &mut Member, now: Time, (attempt, keys): (AttemptId, Vec<Bytes>), answer: &Answer) {
    member.exchange.forwarding.transactions.participant.query_again(now, attempt);
    if answer.reply == Reply::flag(false) {
        let mut reached = Reached::default();
        reached.add(answer.shard, answer.version, &VersionVector::new());
        member.counts().orphans_released += 1;
        keys.into_iter().for_each(|key| release(member, now, (attempt, key), reached.clone()));
    }
}
