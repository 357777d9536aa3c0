//! Read leases of a `global` table: rules L1 to L6 of README.md.
//!
//! Three nodes hold one key, whose value is the number of its last write. Like the lock model, this model assumes the
//! results of the failover model. Time passes in ticks: a lease lasts one, and the margin for clock drift is another.

mod mistake;

use crate::explorer::{Model, Seen, Step, explore};
use crate::protocol::{Parameters, print_of};
pub use mistake::Mistake;

/// For `--help`.
pub const HELP: &str = "\
PARAMETERS of --model read-leases:
  writes=2  grants=2  failovers=1  moves=0  restarts=0  slow=0 (ticks that a holder's clock misses)
  alters=0       1: the table may stop using read leases";

const NODES: usize = 3;
const LEASE_TICKS: u8 = 1;
const REMEMBERED_TICKS: usize = LEASE_TICKS as usize + 1;

struct ReadLeases(Option<Mistake>);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct State {
    nodes: [Node; NODES],
    catalogue: Catalogue,
    /// The number of the last write that no failover has discarded.
    last: u8,
    /// The commit point that a primary has announced.
    committed: u8,
    /// The highest value that any client has received.
    shown: u8,
    budget: Budget,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Catalogue {
    version: u8,
    primary: u8,
    /// False once the table has another `ack`.
    is_leased: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Node {
    applied: u8,
    catalogue: Catalogue,
    role: Role,
    /// True while the rows contain a write that a failover discarded.
    has_discarded: bool,
    lease: Option<Lease>,
    /// For each holder and each number of ticks left: the lowest `after` of the grants that this node remembers.
    granted: [[Option<u8>; REMEMBERED_TICKS]; NODES],
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Role {
    #[default]
    Follower,
    Primary,
    /// A primary that does not know of its failover yet. It has no lease of its own.
    Replaced,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Lease {
    ticks_left: u8,
    after: u8,
    version: u8,
    /// Only with [`Mistake::LeaseFromReceipt`]: the grant is in the network, and does not age.
    is_in_flight: bool,
}

/// How often each event may still happen.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Budget {
    writes: u8,
    grants: u8,
    failovers: u8,
    moves: u8,
    restarts: u8,
    slow: u8,
    alters: u8,
}

/// A step of one node; `None` if the rules do not allow it now.
type Action = fn(&ReadLeases, State, usize) -> Option<State>;

const ACTIONS: [(&str, Action); 14] = [
    ("write", ReadLeases::write),
    ("apply", ReadLeases::apply),
    ("commit", ReadLeases::commit),
    ("read", ReadLeases::read),
    ("get a lease", |model, state, holder| model.grant(state, holder, Role::Primary, true)),
    ("lose a grant", |model, state, holder| model.grant(state, holder, Role::Primary, false)),
    ("get a lease from the replaced primary", |model, state, holder| {
        model.grant(state, holder, Role::Replaced, true).filter(|_| model.makes(Mistake::GrantWithoutLease))
    }),
    ("receive a grant", ReadLeases::receive_grant),
    ("learn the catalogue", ReadLeases::learn),
    ("become the primary", ReadLeases::take_over),
    ("restart", ReadLeases::restart),
    ("fail over to", ReadLeases::fail_over),
    ("move to", ReadLeases::begin_move),
    ("tick, which is missed by", |model, mut state, slow| {
        state.budget.slow = state.budget.slow.checked_sub(1)?;
        Some(model.tick(state, Some(slow)))
    }),
];

impl Model for ReadLeases {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        for (region, (event, action)) in (0..NODES).flat_map(|node| ACTIONS.map(|action| (node, action))) {
            action(self, *state, region).into_iter().for_each(|next| found(Step { event, region, with: None }, next));
        }
        found(Step { event: "tick", region: 0, with: None }, self.tick(*state, None));
        if let Some(alters) = state.budget.alters.checked_sub(1) {
            let catalogue = Catalogue { version: state.catalogue.version + 1, is_leased: false, ..state.catalogue };
            let next = State { catalogue, budget: Budget { alters, ..state.budget }, ..*state };
            found(Step { event: "alter the table", region: 0, with: None }, next);
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        let readers = || state.nodes.iter().filter(|node| self.may_read(node));
        if readers().any(|node| node.applied < state.shown) {
            return Some("a strong read misses a write that a client has seen");
        }
        let shows_discarded = |node: &Node| node.has_discarded && node.applied > 0 && node.applied <= state.committed;
        (state.shown > state.last || readers().any(shows_discarded))
            .then_some("a reply depends on a write that a failover discarded")
    }

    fn stuck(&self, _state: &State) -> Option<String> {
        None
    }
}

impl ReadLeases {
    fn makes(&self, mistake: Mistake) -> bool {
        self.0 == Some(mistake)
    }

    fn write(&self, mut state: State, node: usize) -> Option<State> {
        state.budget.writes = state.budget.writes.checked_sub(1)?;
        state.last += 1;
        state.nodes[node].applied = state.last;
        (state.nodes[node].role == Role::Primary).then_some(state)
    }

    fn apply(&self, mut state: State, node: usize) -> Option<State> {
        state.nodes[node].applied += 1;
        (state.nodes[node].applied <= state.last).then_some(state)
    }

    /// L3: the primary commits the next write, and answers its client.
    fn commit(&self, mut state: State, primary: usize) -> Option<State> {
        let next = state.committed + 1;
        let lacks = |node: usize| state.nodes[node].applied < next;
        let may_miss = |holder: usize| {
            lacks(holder) && state.nodes[primary].granted[holder].iter().flatten().any(|after| *after < next)
        };
        let is_committed = state.nodes[primary].role == Role::Primary
            && !lacks(primary)
            && ((0..NODES).filter(|node| !lacks(*node)).count() > NODES / 2 || self.makes(Mistake::HoldersAreEnough))
            && (!(0..NODES).any(may_miss) || self.makes(Mistake::MajorityIsEnough));
        (state.committed, state.shown) = (next, state.shown.max(next));
        is_committed.then_some(state)
    }

    /// L2: whether a node may serve a strong read from its own rows.
    fn may_read(&self, node: &Node) -> bool {
        let is_valid = |lease: Lease| {
            !lease.is_in_flight
                && (node.applied >= lease.after || self.makes(Mistake::HolderBehind))
                && (node.catalogue.version == lease.version || self.makes(Mistake::VersionIgnored))
        };
        node.role == Role::Primary || node.lease.is_some_and(is_valid)
    }

    /// L4: a read is answered once its value is known to be committed.
    fn read(&self, mut state: State, node: usize) -> Option<State> {
        let value = state.nodes[node].applied;
        let copies = state.nodes.iter().filter(|node| node.applied >= value).count();
        let copies_min = if self.makes(Mistake::HolderCountsMajority) { NODES / 2 + 1 } else { NODES };
        let is_committed = value <= state.committed || copies >= copies_min || self.makes(Mistake::ReadBeforeCommit);
        state.shown = state.shown.max(value);
        (is_committed && self.may_read(&state.nodes[node])).then_some(state)
    }

    /// L1: the request takes no time, so that the lease lasts as long as it can.
    fn grant(&self, mut state: State, holder: usize, role: Role, arrives: bool) -> Option<State> {
        state.budget.grants = state.budget.grants.checked_sub(1)?;
        let primary = (0..NODES).find(|node| *node != holder && state.nodes[*node].role == role)?;
        let Node { applied: after, catalogue, .. } = state.nodes[primary];
        let granted = &mut state.nodes[primary].granted[holder];
        if self.makes(Mistake::OnlyLastGrantKept) {
            *granted = Default::default();
        }
        granted[self.remembered_ticks() - 1].get_or_insert(after);
        if arrives {
            let is_in_flight = self.makes(Mistake::LeaseFromReceipt);
            let lease = Lease { ticks_left: LEASE_TICKS, after, version: catalogue.version, is_in_flight };
            state.nodes[holder].lease = Some(lease);
        }
        catalogue.is_leased.then_some(state)
    }

    fn receive_grant(&self, mut state: State, holder: usize) -> Option<State> {
        state.nodes[holder].lease.as_mut()?.is_in_flight = false;
        Some(state)
    }

    fn remembered_ticks(&self) -> usize {
        REMEMBERED_TICKS - usize::from(self.makes(Mistake::NoMargin))
    }

    /// L5: the node assumes that every node holds a lease.
    fn assume_leases(&self, node: &mut Node) {
        node.granted.iter_mut().for_each(|granted| granted[self.remembered_ticks() - 1] = Some(0));
    }

    fn learn(&self, mut state: State, id: usize) -> Option<State> {
        let (node, catalogue) = (&mut state.nodes[id], state.catalogue);
        if node.catalogue == catalogue {
            return None;
        }
        (node.catalogue, node.has_discarded) = (catalogue, false);
        if usize::from(catalogue.primary) != id || node.role == Role::Replaced {
            (node.role, node.granted) = (Role::Follower, Default::default());
        }
        if node.role == Role::Follower && self.makes(Mistake::WaitFromCatalogue) {
            self.assume_leases(node);
        }
        if !catalogue.is_leased && self.makes(Mistake::AlterEndsLeases) {
            node.granted = Default::default();
        }
        Some(state)
    }

    /// The new primary has every write, and its predecessor has stopped or lost its lease.
    fn take_over(&self, mut state: State, id: usize) -> Option<State> {
        let is_vacant = state.nodes.iter().all(|node| node.role != Role::Primary);
        let node = &mut state.nodes[id];
        let is_named = usize::from(state.catalogue.primary) == id && node.catalogue == state.catalogue;
        node.role = Role::Primary;
        if !self.makes(Mistake::SuccessorDoesNotWait) && !self.makes(Mistake::WaitFromCatalogue) {
            self.assume_leases(node);
        }
        (is_vacant && is_named && node.applied == state.last).then_some(state)
    }

    fn restart(&self, mut state: State, id: usize) -> Option<State> {
        state.budget.restarts = state.budget.restarts.checked_sub(1)?;
        let node = &mut state.nodes[id];
        (node.lease, node.granted) = (None, Default::default());
        if !self.makes(Mistake::RestartForgetsGrants) {
            self.assume_leases(node);
        }
        Some(state)
    }

    /// The writes that only the failed primary has are discarded. It keeps them until it learns of the failover.
    fn fail_over(&self, mut state: State, successor: usize) -> Option<State> {
        state.budget.failovers = state.budget.failovers.checked_sub(1)?;
        let failed = usize::from(state.catalogue.primary);
        if state.nodes[failed].role != Role::Primary {
            return None;
        }
        state.last = (0..NODES).filter(|node| *node != failed).map(|node| state.nodes[node].applied).max()?;
        let node = &mut state.nodes[failed];
        (node.role, node.has_discarded) = (Role::Replaced, node.applied > state.last);
        node.applied = node.applied.min(state.last);
        name_primary(state, successor)
    }

    fn begin_move(&self, mut state: State, successor: usize) -> Option<State> {
        state.budget.moves = state.budget.moves.checked_sub(1)?;
        name_primary(state, successor)
    }

    fn tick(&self, mut state: State, slow: Option<usize>) -> State {
        for (_, node) in state.nodes.iter_mut().enumerate().filter(|(id, _)| Some(*id) != slow) {
            let aged = |lease: Lease| Lease { ticks_left: lease.ticks_left - u8::from(!lease.is_in_flight), ..lease };
            node.lease = node.lease.map(aged).filter(|lease| lease.ticks_left > 0);
            for granted in &mut node.granted {
                granted[0] = None;
                granted.rotate_left(1);
            }
        }
        state
    }
}

fn name_primary(state: State, primary: usize) -> Option<State> {
    let catalogue = Catalogue { version: state.catalogue.version + 1, primary: primary as u8, ..state.catalogue };
    (catalogue.primary != state.catalogue.primary).then_some(State { catalogue, ..state })
}

fn search(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
    let mut parameters = Parameters::parse(words)?;
    let budget = Budget {
        writes: parameters.number("writes", 2)?,
        grants: parameters.number("grants", 2)?,
        failovers: parameters.number("failovers", 1)?,
        moves: parameters.number("moves", 0)?,
        restarts: parameters.number("restarts", 0)?,
        slow: parameters.number("slow", 0)?,
        alters: parameters.number("alters", 0)?,
    };
    if budget.slow > 1 {
        return Err("slow is 0 or 1: the margin for clock drift is one tick".to_owned());
    }
    let catalogue = Catalogue { is_leased: true, ..Catalogue::default() };
    let mut nodes = [Node { catalogue, ..Node::default() }; NODES];
    nodes[0].role = Role::Primary;
    let start = State { nodes, catalogue, last: 0, committed: 0, shown: 0, budget };
    let bounds = crate::explorer::Bounds { heal: 0, ..parameters.into_bounds()? };
    Ok(explore(&ReadLeases(mistake), &start, bounds))
}
