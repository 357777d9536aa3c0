//! What a primary does before and after it executes a step, and how it resolves an old lock.

use bytes::Bytes;
use lc_core::VersionVector;
use lc_db::across::{Facts, Reached, Step};
use lc_db::{AttemptId, Error, Reply};
use lc_policy::Primary;
use lc_repl::Time;

use super::attempt::{follow_clock, release};
use super::calls::Answer;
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
    let (coordinator, erasing) = (&member.exchange.forwarding.transactions.coordinator, &member.erasing);
    let is_running = matches!(step, Step::Query { holder, .. } if coordinator.is_running(holder.attempt));
    Facts { is_running, is_erasing: !erasing.is_empty() && erasing.covers(step.key()) }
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
    let mut entries = member.last_writes_of(&member.commits.new_touched().with(&member.tables, &[step.key()]));
    entries.raise(member.me, member.last_dot().seq);
    entries
}

/// See [`Step::reply_without_home`]. A node that is new, restored, remote or started from an old data directory may lack
/// any table.
pub(super) fn reply_without_home(member: &Member, step: &Step) -> Option<Reply> {
    let rows = member.tables.of_key(step.key()).is_held_in(&member.settings.region).then(|| member.lock_view());
    step.reply_without_home(&member.tables, rows.as_ref()).filter(|_| {
        member.health.executes_writes().is_ok()
            && member.readable().is_ok()
            && member.settings.as_remote(&member.tables).is_none()
    })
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
