//! Job queues: producers push, workers block in `BLPOP`, and some workers disconnect or lose their node meanwhile.
//!
//! A worker names an empty key of its own before the queue. The primary stores the reply beside that key, so an entry
//! shows for which worker an element was popped.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Entry, Op};
use lc_db::{Reply, put_back};
use lc_member::Frame;
use lc_member::wire::{self, Ask, Forwarding, Intent};

use super::checkers::Executed;
use super::control::tagged_key;
use super::workload::About;
use super::writes::{Kind, was_not_applied};
use super::{Event, FailoverScenario};
use crate::clients::words;
use crate::cluster::call::Call;
use crate::cluster::{Calls, ms};

#[derive(Default)]
pub(super) struct Queues {
    workers: Vec<Worker>,
    /// The worker whose command is being executed.
    pub executing: Option<usize>,
    /// The worker for which each pop was executed.
    pops: BTreeMap<Dot, usize>,
    /// The frame that a node is handling.
    pub delivering: Option<Bytes>,
    /// True while a long write commits. It began when its request arrived.
    pub is_long_write: bool,
}

/// A client with one blocking pop.
struct Worker {
    node: usize,
    key: String,
    /// True once it has disconnected, or its node has ended.
    is_gone: bool,
    /// The reply that its node got; `None`: the node ended first.
    reply: Option<Reply>,
}

impl FailoverScenario {
    pub(super) fn send_job(&mut self, index: usize, table: &'static str) {
        let write = self.add_write(table, queue_key(table), Kind::Push);
        self.begin(index, vec![self.writes[write].words()], About::Write(write));
    }

    pub(super) fn start_worker(&mut self, index: usize, table: &'static str) {
        let worker = self.queues.workers.len();
        let key = tagged_key(table, 0, &format!("worker{worker};"));
        let timeout_ms = if self.sim.rng.chance(30.0) { 0 } else { 200 + self.sim.rng.below(3000) };
        let pop = words(&format!("BLPOP {key} {} {}", queue_key(table), timeout_ms as f64 / 1000.0));
        self.queues.workers.push(Worker { node: index, key, is_gone: false, reply: None });
        if timeout_ms == 0 || self.sim.rng.chance(30.0) {
            self.sim.after(self.sim.rng.between(ms(1), ms(4000)), Event::HangUp { worker });
        }
        self.begin(index, vec![pop], About::Pop(worker));
    }

    /// A worker closes its connection. Like a node, this waits for a pop that another node may be executing.
    pub(super) fn hang_up(&mut self, worker: usize) {
        let index = self.queues.workers[worker].node;
        let is_blocked = |call: &Call<About>| call.about.worker() == Some(worker) && call.session.is_waiting();
        let Some(at) = self.sim.calls[index].iter().position(is_blocked) else { return };
        self.sim.note(format_args!("{index} loses worker {worker}"));
        self.queues.workers[worker].is_gone = true;
        self.report.hang_ups += 1;
        let mut call = self.sim.calls[index].remove(at);
        if call.session.waits_elsewhere() {
            self.with_client(index, &mut call, |session, client| {
                client.request.cancel(&mut client.runtime);
                session.give_up();
            });
            self.sim.calls[index].push(call);
        } else {
            self.queues.workers[worker].reply = Some(Reply::NilArray);
            self.close(index, &mut call);
        }
        self.serve(index);
    }

    /// Closes the connections of all workers of a node.
    pub(super) fn hang_up_all(&mut self, index: usize) {
        let workers: Vec<usize> = self.sim.calls[index].iter().filter_map(|call| call.about.worker()).collect();
        workers.into_iter().for_each(|worker| self.hang_up(worker));
    }

    /// A worker's pop has a reply. If the worker has hung up, its node puts the element back.
    pub(super) fn on_popped(&mut self, worker: usize, call: &mut Call<About>) {
        let ([reply], true) = (call.replies.as_slice(), self.queues.workers[worker].is_gone) else { return };
        let pop: Vec<Bytes> = call.steps[0].iter().cloned().map(Bytes::from).collect();
        let pushes = put_back(&pop, reply);
        self.report.put_back += pushes.len() as u64;
        call.steps.extend(pushes.iter().map(|words| words.iter().map(|word| word.to_vec()).collect()));
    }

    pub(super) fn on_worker_reply(&mut self, worker: usize, reply: Reply) {
        self.report.popped += u64::from(matches!(reply, Reply::Array(_)));
        self.queues.workers[worker].reply = Some(reply);
    }

    pub(super) fn on_worker_lost(&mut self, worker: usize) {
        self.queues.workers[worker].is_gone = true;
    }

    /// Notes an entry that node `index` has just written. If it pops for a client of another node that is gone, the primary
    /// must be handling a frame of that client at this moment. That frame was in flight, so nobody could have known.
    pub(super) fn note_pop(&mut self, index: usize, entry: &Entry) {
        // The transaction workload has workers and a checker of its own.
        if self.transactions.is_some() || self.sql.is_some() || removed_element(entry).is_none() {
            return;
        }
        let named = entry.ops.iter().filter_map(Op::key).find_map(|key| worker_of(key));
        let Some(number) = named.or(self.queues.executing) else {
            return self.sim.violation("pops", format!("{} pops an element for no worker", entry.dot));
        };
        self.queues.pops.insert(entry.dot, number);
        let Worker { node, key, is_gone, .. } = &self.queues.workers[number];
        let is_requested = self.queues.delivering.clone().is_some_and(|frame| asks_to_pop(frame, key));
        if *is_gone && *node != index && !is_requested && !self.queues.is_long_write {
            self.sim.violation("pops", format!("{index} pops for worker {number} of node {node}, which is gone"));
        }
    }

    /// Every pop that counts is the only one of its worker, whose node got that element or was told that the outcome is unknown.
    pub(super) fn check_pops(&mut self, all: &[Executed]) {
        let pushed = self.executed.values().flat_map(|entry| &entry.ops).filter_map(|op| match op {
            Op::Put { at, value, .. } if at.kind == lc_crdt::Kind::List => Some(((&at.key, &at.field), value)),
            _ => None,
        });
        let pushed: BTreeMap<(&Bytes, &Bytes), &Bytes> = pushed.collect();
        let (mut served, mut found) = (BTreeMap::new(), Vec::new());
        for Executed { dot, .. } in all.iter().filter(|one| !one.is_discarded) {
            let Some(&worker) = self.queues.pops.get(dot) else { continue };
            if let Some(other) = served.insert(worker, dot) {
                found.push(("twice", format!("the pop of worker {worker} counts as {other} and as {dot}")));
            }
            let job = removed_element(&self.executed[dot]).and_then(|place| pushed.get(&place));
            let reply = &self.queues.workers[worker].reply;
            let is_accounted_for = match reply {
                Some(Reply::Array(parts)) => matches!(parts.last(), Some(Reply::Bulk(got)) if Some(&got) == job),
                Some(Reply::Nil | Reply::NilArray) => false,
                Some(Reply::Error(error)) => !was_not_applied(error),
                _ => true,
            };
            if !is_accounted_for {
                found.push(("pops", format!("{dot} popped {job:?} for worker {worker}, whose reply was {reply:?}")));
            }
        }
        found.into_iter().for_each(|(checker, what)| self.sim.violation(checker, what));
    }
}

/// True if a frame requests or confirms the pop of the worker with this key.
fn asks_to_pop(frame: Bytes, key: &str) -> bool {
    match wire::decode(frame) {
        Ok(Frame::Forwarding(Forwarding::Relay { frame, .. })) => asks_to_pop(frame, key),
        Ok(Frame::Ask { ask: Ask::Write(request), .. }) => {
            request.intent != Intent::Cancel && request.write.keys().contains(&key.as_bytes())
        }
        _ => false,
    }
}

/// The list and the place of the element that an entry removes.
fn removed_element(entry: &Entry) -> Option<(&Bytes, &Bytes)> {
    entry.ops.iter().find_map(|op| match op {
        Op::Remove { at, .. } if at.kind == lc_crdt::Kind::List => Some((&at.key, &at.field)),
        _ => None,
    })
}

/// The number of the worker whose key this is, or beside whose key this reply is stored.
fn worker_of(key: &[u8]) -> Option<usize> {
    String::from_utf8_lossy(key).split_once("worker")?.1.split_once(';')?.0.parse().ok()
}

fn queue_key(table: &str) -> String {
    tagged_key(table, 0, "jobs")
}
