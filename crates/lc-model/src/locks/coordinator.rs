//! The steps of the primary of a request's anchor key.

use super::Mistake;
use super::node::Node;
use super::state::{Attempt, Dot, KEYS, NODES, Op, Phase, State, Status, View};

/// Executes a request with one key, or starts an attempt of a request with two.
pub fn start(node: &Node<'_>, number: usize) -> Option<State> {
    let (request, status) = (node.model.requests[number], node.state.clients[number].status);
    let attempts = || node.state.attempts.iter().filter(|attempt| usize::from(attempt.request) == number);
    let is_due = matches!(status, Status::Unsent | Status::Sent)
        && attempts().all(|attempt| attempt.phase == Phase::Ended)
        && attempts().count() < node.model.attempts_max;
    if !is_due || !node.may_execute(request.anchor) {
        return None;
    }
    let writes = request.writes[request.anchor];
    let ignores_locks = node.makes(if writes { Mistake::WriteIgnoresLock } else { Mistake::ReadIgnoresLock });
    if request.locked_key().is_none() && !ignores_locks && node.conflicts(request.anchor, writes).next().is_some() {
        return None;
    }
    let mut next = node.next();
    if status == Status::Unsent {
        (next.clients[number].status, next.clients[number].after) = (Status::Sent, node.state.answered());
    }
    if request.locked_key().is_none() {
        run_commands(node, &mut next, number);
        return Some(next);
    }
    next.attempts.push(Attempt {
        id: next.attempts.len() as u8,
        request: number as u8,
        coordinator: node.id,
        version: node.view.version,
        phase: Phase::Locking,
        grant: None,
        release: None,
    });
    Some(next)
}

/// T3: runs the commands of an attempt that has its lock.
pub fn execute(node: &Node<'_>, id: usize) -> Option<State> {
    let attempt = locking_here(node, id)?;
    let request = node.request_of(attempt);
    let counts = |other: &&Attempt| {
        other.id == attempt.id || node.makes(Mistake::EarlierGrantCounts) && other.request == attempt.request
    };
    let has_lock = node.state.attempts.iter().filter(counts).any(|granted| {
        granted.grant.is_some_and(|version| version <= node.view.version || node.makes(Mistake::GrantVersionIgnored))
            && (node.lock_row(granted).is_some() || node.makes(Mistake::LockRowNotAwaited))
    });
    let may_execute = has_lock
        && node.is_primary(request.anchor)
        && (node.has_lease() || node.makes(Mistake::CoordinatorWithoutLease))
        && (is_same_term(node, attempt) || node.makes(Mistake::TermIgnored))
        && (node.conflicts(request.anchor, request.writes[request.anchor]).next().is_none()
            || node.makes(Mistake::AnchorLockIgnored));
    if !may_execute {
        return None;
    }
    let mut next = node.next();
    let written = run_commands(node, &mut next, usize::from(attempt.request));
    next.attempts[id].phase = Phase::Committing;
    if written.is_none() || node.makes(Mistake::ReleaseBeforeCommit) {
        release(node, &mut next, id, written);
    }
    Some(next)
}

/// T3 and T7: ends an attempt that has lost its term or its lock, or that must not wait for its anchor key.
pub fn abort(node: &Node<'_>, id: usize) -> Option<State> {
    let attempt = locking_here(node, id)?;
    let anchor = node.request_of(attempt).anchor;
    let is_unlocked = node.state.count(Op::Unlock { attempt: attempt.id }) > 0;
    if is_same_term(node, attempt) && !is_unlocked && !(attempt.grant.is_some() && node.must_abort(attempt, anchor)) {
        return None;
    }
    let mut next = node.next();
    release(node, &mut next, id, None);
    Some(next)
}

/// T1 and T5: sends a reply once its entry is committed, and releases the lock.
pub fn answer(node: &Node<'_>, number: usize) -> Option<State> {
    let Status::Executed { node: executor, waits_for } = node.state.clients[number].status else { return None };
    if executor != node.id {
        return None;
    }
    let is_committing =
        |attempt: &Attempt| usize::from(attempt.request) == number && attempt.phase == Phase::Committing;
    let attempt = node.state.attempts.iter().position(is_committing);
    let mut next = node.next();
    if waits_for.is_some_and(|dot| is_known_discarded(node, dot)) {
        next.clients[number].status = Status::Unknown;
        attempt.into_iter().for_each(|id| next.attempts[id].phase = Phase::Ended);
        return Some(next);
    }
    if let Some(dot) = waits_for {
        next = next.commit(dot)?;
    }
    next.clients[number].status = Status::Answered;
    attempt.into_iter().for_each(|id| release(node, &mut next, id, waits_for));
    Some(next)
}

/// T6: answers a participant's query about a lock whose attempt is not running.
pub fn release_orphan(node: &Node<'_>, id: usize) -> Option<State> {
    let attempt = &node.state.attempts[id];
    let is_over = attempt.phase == Phase::Ended || node.makes(Mistake::LockExpires);
    let is_asked = attempt.coordinator == node.id && attempt.release.is_none() && node.state.has_lock(attempt.id);
    if !is_asked || !is_over || node.makes(Mistake::OrphanKept) {
        return None;
    }
    let last = Some(Dot(node.id, node.view.applied[usize::from(node.id)])).filter(|dot| dot.1 > 0);
    let is_awaited = |dot: &Dot| !is_known_discarded(node, *dot) || node.makes(Mistake::DiscardedEntryAwaited);
    let mut next = node.next();
    if let Some(dot) = last.filter(|dot| is_awaited(dot) && !node.makes(Mistake::OrphanReleasedBeforeCommit)) {
        next = next.commit(dot)?;
    }
    next.attempts[id].release = Some(release_message(node, last));
    Some(next)
}

/// Reads the request's keys, and appends its commit entry if it writes. Returns that entry.
fn run_commands(node: &Node<'_>, next: &mut State, number: usize) -> Option<Dot> {
    let request = node.model.requests[number];
    for key in (0..KEYS).filter(|key| request.reads[*key]) {
        next.clients[number].saw[key] = node.value(key);
    }
    let written = request.writes.contains(&true).then(|| node.append(next, Op::Commit { request: number as u8 }));
    let last_own_write = node.writes(request.anchor).map(|(dot, _)| dot).filter(|dot| dot.0 == node.id).last();
    let waits_for = match written {
        Some(_) => written.filter(|_| !node.makes(Mistake::WriteAnsweredEarly)),
        None => last_own_write.filter(|_| !node.makes(Mistake::ReadAnsweredEarly)),
    };
    next.clients[number].status = Status::Executed { node: node.id, waits_for };
    written
}

fn release(node: &Node<'_>, next: &mut State, id: usize, covers: Option<Dot>) {
    next.attempts[id].phase = Phase::Ended;
    next.attempts[id].release = Some(release_message(node, covers));
}

fn release_message(node: &Node<'_>, covers: Option<Dot>) -> View {
    let mut applied = [0; NODES];
    covers.into_iter().for_each(|Dot(origin, seq)| applied[usize::from(origin)] = seq);
    View { applied, version: node.view.version }
}

fn locking_here<'a>(node: &Node<'a>, id: usize) -> Option<&'a Attempt> {
    Some(&node.state.attempts[id]).filter(|attempt| attempt.coordinator == node.id && attempt.phase == Phase::Locking)
}

fn is_same_term(node: &Node<'_>, attempt: &Attempt) -> bool {
    node.home(node.request_of(attempt).anchor).term <= attempt.version
}

fn is_known_discarded(node: &Node<'_>, dot: Dot) -> bool {
    node.state.entry(dot).discarded_in.iter().any(|version| (1..=node.view.version).contains(version))
}
