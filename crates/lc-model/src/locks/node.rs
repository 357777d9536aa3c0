//! One node's view of the rows and the catalogue.
//!
//! Replication has no steps of its own. Before each step, a node applies any causally closed set of further entries,
//! and learns any later version of the catalogue.

use super::state::{Attempt, Dot, Entry, Home, KEYS, NODES, Op, Phase, Requests, State, View, bit, covers};
use super::{Locks, Mistake, Request};

pub struct Node<'a> {
    pub model: &'a Locks,
    pub state: &'a State,
    pub id: u8,
    pub view: View,
}

impl<'a> Node<'a> {
    /// The node in each view that it can reach. A view comes before all views that cover it.
    pub fn in_every_view(model: &'a Locks, state: &'a State, id: usize) -> Vec<Node<'a>> {
        let now = state.views[id];
        let range = |origin: usize| now.applied[origin]..=state.journals[origin].len() as u8;
        let vectors = range(0).flat_map(|a| range(1).flat_map(move |b| range(2).map(move |c| [a, b, c])));
        let closed = vectors.filter(|applied| {
            let last = (0..NODES as u8).map(|origin| Dot(origin, applied[usize::from(origin)]));
            last.filter(|dot| dot.1 > 0).all(|dot| covers(*applied, state.entry(dot).dependencies))
        });
        let versions = now.version..state.catalogue.len() as u8;
        let views = closed.flat_map(|applied| versions.clone().map(move |version| View { applied, version }));
        views.map(|view| Node { model, state, id: id as u8, view }).collect()
    }

    pub fn makes(&self, mistake: Mistake) -> bool {
        self.model.makes(mistake)
    }

    pub fn request_of(&self, attempt: &Attempt) -> Request {
        self.model.requests[usize::from(attempt.request)]
    }

    /// The key that an attempt locks.
    pub fn key_of(&self, attempt: &Attempt) -> usize {
        1 - self.request_of(attempt).anchor
    }

    pub fn home(&self, key: usize) -> Home {
        self.state.catalogue[usize::from(self.view.version)][key]
    }

    /// False if a failover has replaced this node, and the node does not know that yet.
    pub fn has_lease(&self) -> bool {
        self.state.replaced_in[usize::from(self.id)] <= self.view.version
    }

    /// True if the node's own catalogue lets it execute requests for the key.
    pub fn is_primary(&self, key: usize) -> bool {
        let home = self.home(key);
        home.primary == self.id && home.moving_from.is_none() && covers(self.view.applied, home.floor)
    }

    pub fn may_execute(&self, key: usize) -> bool {
        self.is_primary(key) && self.has_lease()
    }

    /// The entries whose ops on this key are in the node's rows.
    pub fn entries(&self, key: usize) -> impl Iterator<Item = (Dot, Op)> {
        let applied = |origin: u8| (1..=self.view.applied[usize::from(origin)]).map(move |seq| Dot(origin, seq));
        (0..NODES as u8).flat_map(applied).filter_map(move |dot| {
            let entry = self.state.entry(dot);
            (!(1..=self.view.version).contains(&entry.discarded_in[key])).then_some((dot, entry.op))
        })
    }

    /// The entries that have written the key's value, with their requests.
    pub fn writes(&self, key: usize) -> impl Iterator<Item = (Dot, usize)> {
        self.entries(key).filter_map(move |(dot, op)| match op {
            Op::Commit { request } if self.model.requests[usize::from(request)].writes[key] => {
                Some((dot, usize::from(request)))
            }
            _ => None,
        })
    }

    pub fn value(&self, key: usize) -> Requests {
        self.writes(key).map(|(_, request)| bit(request)).sum()
    }

    /// The entry that wrote an attempt's lock row, if the node has that row.
    pub fn lock_row(&self, attempt: &Attempt) -> Option<Dot> {
        let key = self.key_of(attempt);
        let with = |wanted: Op| self.entries(key).filter(move |(_, op)| *op == wanted).map(|(dot, _)| dot);
        let is_removed = |lock: &Dot| {
            let follows = |unlock: Dot| self.state.entry(unlock).dependencies[usize::from(lock.0)] >= lock.1;
            with(Op::Unlock { attempt: attempt.id }).any(follows)
        };
        with(Op::Lock { attempt: attempt.id }).find(|lock| !is_removed(lock))
    }

    /// The attempts whose locks keep a request from reading or writing a key.
    pub fn conflicts(&self, key: usize, writes: bool) -> impl Iterator<Item = &Attempt> {
        self.state.attempts.iter().filter(move |holder| {
            let is_exclusive = self.request_of(holder).writes[key];
            self.key_of(holder) == key
                && (is_exclusive || writes && !self.makes(Mistake::SharedLockIgnored))
                && !(self.makes(Mistake::InheritedLockIgnored)
                    && self.lock_row(holder).is_some_and(|row| row.0 != self.id))
                && self.lock_row(holder).is_some()
        })
    }

    /// T7: true if an attempt must abort instead of waiting for a key. A request with a lower number is older.
    pub fn must_abort(&self, attempt: &Attempt, key: usize) -> bool {
        let mut holders = self.conflicts(key, self.request_of(attempt).writes[key]);
        let gives_way = match self.model.is_wait_die {
            true => holders.any(|holder| holder.request < attempt.request),
            false => {
                let is_wounded = self.state.has_lock(attempt.id) && self.older_rivals(attempt).next().is_some();
                is_wounded && holders.next().is_some()
            }
        };
        gives_way && !self.makes(Mistake::AlwaysWaits)
    }

    /// T7: true if an older attempt that this node coordinates has reserved the key that an attempt wants to lock.
    pub fn is_reserved(&self, attempt: &Attempt) -> bool {
        let reserves = |older: &Attempt| older.coordinator == self.id && self.key_of(older) != self.key_of(attempt);
        !self.model.is_wait_die && self.older_rivals(attempt).any(reserves)
    }

    /// The older attempts that have yet to execute, and conflict with an attempt on the key that it locks.
    fn older_rivals(&self, attempt: &Attempt) -> impl Iterator<Item = &Attempt> {
        let (key, request, writes) = (self.key_of(attempt), attempt.request, self.request_of(attempt).writes);
        self.state.attempts.iter().filter(move |other| {
            other.request < request
                && other.phase == Phase::Locking
                && (writes[key] || self.request_of(other).writes[key])
        })
    }

    /// The state in which the node has this view, for a step to change.
    pub fn next(&self) -> State {
        let mut next = self.state.clone();
        next.views[usize::from(self.id)] = self.view;
        next
    }

    pub fn append(&self, next: &mut State, op: Op) -> Dot {
        let id = usize::from(self.id);
        let discarded_in = [if self.has_lease() { 0 } else { self.state.replaced_in[id] }; KEYS];
        let view = &mut next.views[id];
        next.journals[id].push(Entry { op, dependencies: view.applied, discarded_in });
        view.applied[id] += 1;
        Dot(self.id, view.applied[id])
    }
}

/// The results of an action in each view. A result is left out if an earlier view gives the same one, because the node
/// can still catch up later.
pub fn earliest(nodes: &[Node<'_>], action: impl Fn(&Node<'_>) -> Option<State>) -> impl Iterator<Item = State> {
    let mut kept: Vec<(View, State)> = Vec::new();
    for node in nodes {
        if let Some(next) = action(node)
            && !kept.iter().any(|(view, earlier)| node.view.covers(*view) && has_same_effect(earlier, &next))
        {
            kept.push((node.view, next));
        }
    }
    kept.into_iter().map(|(_, next)| next)
}

/// Compares two results of one action, apart from the node's view and the dependencies of its new entry.
fn has_same_effect(one: &State, other: &State) -> bool {
    let effects =
        |state: &State| state.journals.each_ref().map(|all| all.last().map(|last| (last.op, last.discarded_in)));
    (one.committed, &one.attempts, one.clients, one.budget, effects(one))
        == (other.committed, &other.attempts, other.clients, other.budget, effects(other))
}
