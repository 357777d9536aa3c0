//! The state of the lock model: the nodes' journals, the catalogue, the attempts, and the clients' history.

pub const NODES: usize = 3;
pub const KEYS: usize = 2;
pub const REQUESTS_MAX: usize = 4;

/// For each node, a number of its entries.
pub type Vector = [u8; NODES];
/// A set of requests, one bit each.
pub type Requests = u8;

#[derive(Clone, PartialEq, Eq, Hash)]
pub struct State {
    /// The entries that each node has appended.
    pub journals: [Vec<Entry>; NODES],
    /// No failover discards these entries. An entry commits only when a step needs it to, which allows the most failovers.
    pub committed: Vector,
    pub views: [View; NODES],
    /// Every version of the catalogue.
    pub catalogue: Vec<[Home; KEYS]>,
    /// For each node, the version of its last failover; 0 if there was none.
    pub replaced_in: [u8; NODES],
    pub attempts: Vec<Attempt>,
    pub clients: [Client; REQUESTS_MAX],
    pub budget: Budget,
}

/// The entries that a node has applied, and its version of the catalogue. It has rolled back what that version discards.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct View {
    pub applied: Vector,
    pub version: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Entry {
    pub op: Op,
    pub dependencies: Vector,
    /// For each key, the catalogue version that discards the entry's op on it; 0 if the op counts.
    pub discarded_in: [u8; KEYS],
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Op {
    Lock { attempt: u8 },
    Unlock { attempt: u8 },
    Commit { request: u8 },
}

/// A node and the number of one of its entries, from 1.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Dot(pub u8, pub u8);

/// The catalogue's record of one key.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Home {
    pub primary: u8,
    /// The version in which the key got this primary.
    pub term: u8,
    /// The entries of earlier primaries that count.
    pub floor: Vector,
    /// The previous primary during a planned move. Its last entry is not in the floor yet.
    pub moving_from: Option<u8>,
}

/// One attempt of a transaction with two keys. Its messages stay in the network, and can arrive at any later time.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Attempt {
    pub id: u8,
    pub request: u8,
    pub coordinator: u8,
    /// The coordinator's catalogue version at the start.
    pub version: u8,
    pub phase: Phase,
    /// The participant's catalogue version, once it has granted the lock.
    pub grant: Option<u8>,
    /// Once the coordinator has sent a release: the view that the participant needs before it unlocks.
    pub release: Option<View>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Phase {
    Locking,
    Committing,
    Ended,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Client {
    pub status: Status,
    /// The requests that were answered before this one was sent.
    pub after: Requests,
    /// For each key, the requests whose writes the execution saw.
    pub saw: [Requests; KEYS],
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Status {
    #[default]
    Unsent,
    Sent,
    /// The node has a reply, and holds it until an entry is committed.
    Executed {
        node: u8,
        waits_for: Option<Dot>,
    },
    Answered,
    /// The client does not learn the outcome.
    Unknown,
}

/// How often each fault may still happen.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Budget {
    pub failovers: u8,
    pub moves: u8,
    pub timeouts: u8,
    pub duplicates: u8,
}

impl State {
    /// Node 0 is the primary of `x`, and node 1 that of `y`.
    pub fn new(budget: Budget) -> State {
        State {
            journals: Default::default(),
            committed: [0; NODES],
            views: Default::default(),
            catalogue: vec![[0, 1].map(|primary| Home { primary, term: 0, floor: [0; NODES], moving_from: None })],
            replaced_in: [0; NODES],
            attempts: Vec::new(),
            clients: Default::default(),
            budget,
        }
    }

    pub fn homes(&self) -> [Home; KEYS] {
        self.catalogue[self.catalogue.len() - 1]
    }

    pub fn entry(&self, Dot(node, seq): Dot) -> &Entry {
        &self.journals[usize::from(node)][usize::from(seq) - 1]
    }

    /// A replaced node may be down for ever, unless it is a primary again.
    pub fn is_up(&self, node: u8) -> bool {
        let is_primary = |home: &Home| home.primary == node || home.moving_from == Some(node);
        self.replaced_in[usize::from(node)] == 0 || self.homes().iter().any(is_primary)
    }

    /// Waits until an entry is committed; `None` if it never will be.
    pub fn commit(mut self, dot: Dot) -> Option<State> {
        let committed = &mut self.committed[usize::from(dot.0)];
        *committed = dot.1.max(*committed);
        (!self.entry(dot).is_discarded()).then_some(self)
    }

    /// The number of entries with this op that no failover has discarded.
    pub fn count(&self, op: Op) -> usize {
        self.journals.iter().flatten().filter(|entry| entry.op == op && !entry.is_discarded()).count()
    }

    /// True if a node that has every entry sees a lock of this attempt.
    pub fn has_lock(&self, attempt: u8) -> bool {
        self.count(Op::Lock { attempt }) > self.count(Op::Unlock { attempt })
    }

    pub fn answered(&self) -> Requests {
        (0..REQUESTS_MAX).filter(|request| self.clients[*request].status == Status::Answered).map(bit).sum()
    }
}

impl Entry {
    pub fn is_discarded(&self) -> bool {
        self.discarded_in != [0; KEYS]
    }
}

impl View {
    pub fn covers(self, other: View) -> bool {
        self.version >= other.version && covers(self.applied, other.applied)
    }
}

pub fn covers(vector: Vector, other: Vector) -> bool {
    vector.iter().zip(other).all(|(have, needed)| *have >= needed)
}

pub fn bit(request: usize) -> Requests {
    1 << request
}
