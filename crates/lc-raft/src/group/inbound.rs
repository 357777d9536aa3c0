//! Frames from other members.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest};
use openraft::type_config::TypeConfigExt;
use parking_lot::Mutex;
use tokio::task::unconstrained;

use super::{Member, PAUSE, deadline};
use crate::bytes_budget::BytesBudget;
use crate::frame::{Answer, Appended, Ask, Frame, Request, Verdict};
use crate::type_config::{Ballot, Snapshot, SnapshotMeta, Types};

/// The requests of other members that are in progress.
pub(super) struct Inbound {
    budget: BytesBudget,
    /// Ids of each peer's newest proposals, so that a duplicated frame does not propose twice.
    asked: Mutex<BTreeMap<u16, VecDeque<u64>>>,
}

impl Inbound {
    pub(super) fn new(bytes_max: usize) -> Inbound {
        Inbound { budget: BytesBudget::new(bytes_max), asked: Mutex::default() }
    }

    /// Whether this id is new from that peer, as far as ids are remembered.
    fn is_new(&self, from: u16, name: u64) -> bool {
        let mut asked = self.asked.lock();
        let names = asked.entry(from).or_default();
        if names.contains(&name) {
            return false;
        }
        if names.len() == ASKED_MAX {
            names.pop_front();
        }
        names.push_back(name);
        true
    }
}

/// Takes a frame: delivers an answer to its requester, or begins a request.
pub(super) fn take(member: &Arc<Member>, from: u16, frame: Bytes) {
    let bytes = frame.len();
    match Frame::decode(frame) {
        Ok(Frame::Answer(name, answer)) => member.wire.answered(from, name, answer),
        Ok(Frame::Request(name, request)) => begin(member, from, name, request, bytes),
        Err(error) => tracing::debug!(from, %error, "frame dropped"),
    }
}

/// Begins a request. Its first step runs at once, and puts the request into openraft's queue. So requests enter the queue in the order in which they
/// came, and are answered while the next ones come.
fn begin(member: &Arc<Member>, from: u16, name: u64, request: Request, bytes: usize) {
    if !is_sound(member, from, &request) {
        tracing::debug!(from, "dropped an inconsistent request");
        return;
    }
    // A request beyond the bound is dropped as if the frame were lost; the peer asks again.
    let Some(share) = member.inbound.budget.take(bytes) else { return };
    let member = Arc::clone(member);
    let runtime = member.runtime.clone();
    let serving = async move {
        if let Some(answer) = serve(&member, from, name, request).await {
            member.wire.send(from, &Frame::Answer(name, answer));
        }
        drop(share);
    };
    // The calling thread may belong to the links, outside the runtime.
    let _entered = runtime.enter();
    // Without tokio's cooperative budget, which might end the first step before the request is queued.
    let mut serving = Box::pin(unconstrained(serving));
    if (&mut serving).now_or_never().is_none() {
        runtime.spawn(serving);
    }
}

/// Carries out a request. `None` if there is no answer; the peer then considers the request lost.
async fn serve(member: &Member, from: u16, name: u64, request: Request) -> Option<Answer> {
    let core = &member.core;
    match request {
        Request::Append { seq, append } => {
            let last = append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id);
            let outcome = match core.append_entries(append).await.ok()? {
                Ok(accepted) if accepted >= last => Appended::Success,
                Ok(accepted) => Appended::PartialSuccess(accepted),
                Err(AppendError::Conflict { .. }) => Appended::Conflict,
                Err(AppendError::HigherVote(vote)) => Appended::HigherVote(vote),
            };
            Some(Answer::Append { seq, outcome })
        }
        Request::Vote(request) => core.vote(with_former_leader(member, request)).await.ok().map(Answer::Vote),
        Request::PreVote(request) => core.pre_vote(request).await.ok().map(Answer::Vote),
        Request::Snapshot { vote, meta, data } => {
            let taken = core.install_full_snapshot(vote, Snapshot { meta, snapshot: data }).await.ok()?;
            Some(Answer::Snapshot(taken.vote))
        }
        Request::Transfer(request) => Some(Answer::Transfer(core.handle_transfer_leader(request).await.ok()?.is_ok())),
        Request::Ask { timeout_ms, ask } => serve_ask(member, from, name, timeout_ms, ask).await.map(Answer::Verdict),
    }
}

/// Names the leader that has handed over to a candidate: the only leader of the term before the candidate's.
fn with_former_leader(member: &Member, request: VoteRequest<Types>) -> VoteRequest<Types> {
    let followed = member.core.metrics().borrow_watched().vote;
    let is_next_term = request.vote.leader_id.term.checked_sub(1) == Some(followed.leader_id.term);
    let is_transfer = request.leadership_transfer_from.is_some() && is_next_term;
    VoteRequest { leadership_transfer_from: is_transfer.then_some(followed), ..request }
}

async fn serve_ask(member: &Member, from: u16, name: u64, timeout_ms: u64, ask: Ask) -> Option<Verdict> {
    if ask != Ask::Read && !member.inbound.is_new(from, name) {
        return None;
    }
    let deadline = deadline(timeout_ms);
    // A stopped member leads no group.
    let verdict = member.run_as_leader(ask, deadline).await.unwrap_or(Verdict::NotLeader(None));
    // The peer cannot ask again, and its request may have come through a relay before a path back is known.
    while !member.wire.reaches(from) && Types::now() < deadline {
        Types::sleep(PAUSE).await;
    }
    Some(verdict)
}

/// Whether a correct member could send this request in its own name. openraft trusts its peers, so it must not see any other request.
fn is_sound(member: &Member, from: u16, request: &Request) -> bool {
    match request {
        Request::Append { append, .. } => leads(&append.vote, from) && is_consecutive(append),
        Request::Vote(request) | Request::PreVote(request) => is_candidate(request, from),
        Request::Snapshot { vote, meta, .. } => leads(vote, from) && fits(member, vote, meta),
        Request::Transfer(request) => leads(request.from_leader(), from),
        Request::Ask { .. } => true,
    }
}

fn leads(vote: &Ballot, from: u16) -> bool {
    vote.committed && vote.leader_id.voted_for == from
}

fn is_candidate(request: &VoteRequest<Types>, from: u16) -> bool {
    !request.vote.committed && request.vote.leader_id.voted_for == from
}

fn is_consecutive(append: &AppendEntriesRequest<Types>) -> bool {
    let mut index = append.prev_log_id.map_or(0, |prev| prev.index + 1);
    let mut term = append.prev_log_id.map_or(0, |prev| prev.leader_id.term);
    for entry in &append.entries {
        if entry.log_id.index != index || entry.log_id.leader_id.term < term {
            return false;
        }
        (index, term) = (index + 1, entry.log_id.leader_id.term);
    }
    term <= append.vote.leader_id.term
}

/// Whether a snapshot is plausible: it ends at an entry that its leader can have written, and not before an entry that is committed here.
fn fits(member: &Member, vote: &Ballot, meta: &SnapshotMeta) -> bool {
    let Some(last) = meta.last_log_id else { return false };
    let committed = member.core.metrics().borrow_watched().local_committed;
    let behind = committed.is_some_and(|committed| last > committed && last.index <= committed.index);
    last.leader_id.term <= vote.leader_id.term && !behind
}

/// Remembered proposals of one peer. A duplicate arrives within moments, and fewer proposals than this come in between.
const ASKED_MAX: usize = 1024;
