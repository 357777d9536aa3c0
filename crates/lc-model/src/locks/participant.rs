//! The steps of the primary of the key that an attempt locks.

use super::Mistake;
use super::node::Node;
use super::state::{Attempt, Op, Phase, State, View, covers};

/// T2: a lock request arrives, possibly late or for the second time.
pub fn lock(node: &Node<'_>, id: usize) -> Option<State> {
    let (attempt, key) = addressed_here(node, id)?;
    let duplicates = u8::from(node.state.count(Op::Lock { attempt: attempt.id }) > 0);
    let duplicates = node.state.budget.duplicates.checked_sub(duplicates)?;
    let is_taken = node.conflicts(key, node.request_of(attempt).writes[key]).next().is_some();
    if node.lock_row(attempt).is_some() || is_taken || node.is_reserved(attempt) {
        return None;
    }
    let mut next = node.next();
    next.budget.duplicates = duplicates;
    node.append(&mut next, Op::Lock { attempt: attempt.id });
    Some(next)
}

/// T2: grants a lock once its entry is committed.
pub fn grant(node: &Node<'_>, id: usize) -> Option<State> {
    let (attempt, _) = addressed_here(node, id).filter(|(attempt, _)| awaits_grant(attempt))?;
    let row = node.lock_row(attempt)?;
    let mut next = if node.makes(Mistake::GrantBeforeCommit) { node.next() } else { node.next().commit(row)? };
    next.attempts[id].grant = Some(node.view.version);
    Some(next)
}

/// T7, with wait-die: aborts an attempt that would wait for an older one.
pub fn refuse(node: &Node<'_>, id: usize) -> Option<State> {
    let (attempt, key) = addressed_here(node, id).filter(|(attempt, _)| awaits_grant(attempt))?;
    (node.model.is_wait_die && node.must_abort(attempt, key)).then(|| {
        let mut next = node.next();
        next.attempts[id].phase = Phase::Ended;
        next
    })
}

/// T5: unlocks after a release.
pub fn unlock(node: &Node<'_>, id: usize) -> Option<State> {
    let (attempt, _) = addressed_here(node, id)?;
    let counts = |other: &&Attempt| {
        other.id == attempt.id || node.makes(Mistake::EarlierReleaseCounts) && other.request == attempt.request
    };
    let is_reached = |needed: View| {
        (covers(node.view.applied, needed.applied) || node.makes(Mistake::CommitEntryNotAwaited))
            && (node.view.version >= needed.version || node.makes(Mistake::ReleaseVersionIgnored))
    };
    let is_released = node.state.attempts.iter().filter(counts).filter_map(|other| other.release).any(is_reached);
    append_unlock(node, attempt, is_released)
}

/// T5: unlocks before the release, because this node knows that the attempt's entry is committed.
pub fn unlock_committed(node: &Node<'_>, id: usize) -> Option<State> {
    let (attempt, key) = addressed_here(node, id).filter(|(attempt, _)| attempt.phase == Phase::Committing)?;
    let (dot, _) = node.entries(key).find(|(_, op)| *op == Op::Commit { request: attempt.request })?;
    let next = append_unlock(node, attempt, true)?;
    if node.makes(Mistake::UnlockBeforeCommit) { Some(next) } else { next.commit(dot) }
}

/// T6: unlocks because the catalogue shows that the attempt can no longer commit.
pub fn unlock_alone(node: &Node<'_>, id: usize) -> Option<State> {
    let (attempt, _) = addressed_here(node, id)?;
    let anchor = node.home(node.request_of(attempt).anchor);
    let is_orphan = anchor.primary != attempt.coordinator
        && (node.view.version >= attempt.version || node.makes(Mistake::OlderCatalogueTrusted))
        && (covers(node.view.applied, anchor.floor) || node.makes(Mistake::FloorNotAwaited))
        && (anchor.moving_from.is_none() || node.makes(Mistake::UnlockDuringMove));
    append_unlock(node, attempt, is_orphan && !node.makes(Mistake::CoordinatorAwaited))
}

fn append_unlock(node: &Node<'_>, attempt: &Attempt, is_allowed: bool) -> Option<State> {
    (is_allowed && node.lock_row(attempt).is_some()).then(|| {
        let mut next = node.next();
        node.append(&mut next, Op::Unlock { attempt: attempt.id });
        next
    })
}

/// An attempt and the key that it locks, if this node may execute requests for that key.
fn addressed_here<'a>(node: &Node<'a>, id: usize) -> Option<(&'a Attempt, usize)> {
    let attempt = &node.state.attempts[id];
    Some((attempt, node.key_of(attempt))).filter(|(_, key)| node.may_execute(*key))
}

fn awaits_grant(attempt: &Attempt) -> bool {
    attempt.phase == Phase::Locking && attempt.grant.is_none()
}
