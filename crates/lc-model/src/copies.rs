//! Which nodes count as copies: rules C1 to C6 of README.md.
//!
//! Three nodes, each in a region of its own, store two tables. Node 0 is the primary of table 0, and node 1 of table 1.
//! Node 2 does not count at first. Sets of nodes and of writes are bit masks.

mod mistake;

use crate::explorer::{Model, Seen, Step, explore};
use crate::protocol::{Parameters, print_of};
pub use mistake::Mistake;

/// For `--help`.
pub const HELP: &str = "\
PARAMETERS of --model copies:
  ack=in-sync (or majority)  writes=1  absences=1  failovers=1";

const NODES: usize = 3;
const WRITES_MAX: u8 = 8;

struct Copies {
    is_in_sync: bool,
    mistake: Option<Mistake>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct State {
    nodes: [Node; NODES],
    catalogue: Catalogue,
    acknowledged: u8,
    /// How often each event may still happen.
    writes: u8,
    absences: u8,
    failovers: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Catalogue {
    /// The nodes that are the primary of a table.
    primaries: u8,
    counted: u8,
    returning: u8,
    /// Grows whenever a return begins, or begins again.
    since: [u8; NODES],
    confirmed: [u8; NODES],
    /// The replaced primary, and those of its writes that the failover has kept.
    replaced: Option<(usize, u8)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Node {
    view: Catalogue,
    own: u8,
    has: u8,
    /// The primary that this node has fenced, and its writes that were here then.
    fence: Option<(usize, u8)>,
    /// A returning node, its `since`, and the writes that it needs for this primary's confirmation.
    goal: Option<(usize, u8, u8)>,
}

/// A step of one node that concerns another node, or itself; `None` if the rules do not allow it now.
type Action = fn(&Copies, State, usize, usize) -> Option<State>;

const ACTIONS: [(&str, Action); 10] = [
    ("learn the catalogue", |_, mut state, node, other| {
        state.nodes[node].view = state.catalogue;
        (node == other).then_some(state)
    }),
    ("execute a write", |_, state, node, other| state.execute(node).filter(|_| node == other)),
    ("acknowledge its writes", |model, state, node, other| model.acknowledge(state, node).filter(|_| node == other)),
    ("receive the writes of", Copies::receive),
    ("stop counting", |model, state, node, other| model.suspend(state, node).filter(|_| node == other)),
    ("begin to return", |model, state, node, other| model.begin_return(state, node).filter(|_| node == other)),
    ("note the writes needed by", |_, state, node, other| state.take_goal(node, other)),
    ("confirm the return of", Copies::confirm),
    ("fence", |_, state, node, other| state.fence(node, other)),
    ("take over from", Copies::take_over),
];

impl Model for Copies {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        for (region, other) in (0..NODES).flat_map(|node| (0..NODES).map(move |other| (node, other))) {
            let with = (region != other).then_some(other as u8);
            for (event, action) in ACTIONS {
                action(self, *state, region, other)
                    .into_iter()
                    .for_each(|next| found(Step { event, region, with }, next));
            }
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        let Catalogue { counted, replaced, .. } = state.catalogue;
        if replaced.is_some_and(|(primary, kept)| state.acknowledged & state.nodes[primary].own & !kept != 0) {
            return Some("a failover has discarded an acknowledged write");
        }
        let needed = if self.is_in_sync { counted.count_ones() } else { counted.count_ones() / 2 + 1 };
        let mut acknowledged = (0..WRITES_MAX).map(|write| 1 << write).filter(|write| state.acknowledged & write != 0);
        let is_short = acknowledged.any(|write| (state.holders(write) & counted).count_ones() < needed);
        is_short.then_some("too few of the nodes that count have an acknowledged write")
    }

    fn stuck(&self, _: &State) -> Option<String> {
        None
    }
}

fn contains(set: u8, node: usize) -> bool {
    set >> node & 1 == 1
}

impl State {
    fn nodes_that(&self, test: impl Fn(&Node) -> bool) -> u8 {
        (0..NODES).filter(|node| test(&self.nodes[*node])).map(|node| 1 << node).sum()
    }

    fn holders(&self, writes: u8) -> u8 {
        self.nodes_that(|node| node.has & writes == writes)
    }

    /// Whether a node takes itself for a primary, and has the writes of its predecessor.
    fn is_active_primary(&self, index: usize) -> bool {
        let node = &self.nodes[index];
        contains(node.view.primaries, index) && node.view.replaced.is_none_or(|(_, kept)| node.has & kept == kept)
    }

    fn execute(mut self, index: usize) -> Option<State> {
        self.writes = self.writes.checked_sub(1).filter(|_| self.is_active_primary(index))?;
        let node = &mut self.nodes[index];
        node.own |= 1 << self.writes;
        node.has |= 1 << self.writes;
        Some(self)
    }

    fn take_goal(mut self, index: usize, other: usize) -> Option<State> {
        let Node { view, has, goal, .. } = self.nodes[index];
        let is_new = goal.is_none_or(|(node, since, _)| (node, since) != (other, view.since[other]));
        self.nodes[index].goal = Some((other, view.since[other], has));
        (is_new && contains(view.returning, other) && self.is_active_primary(index)).then_some(self)
    }

    fn fence(mut self, index: usize, primary: usize) -> Option<State> {
        let may_fence = index != primary && contains(self.catalogue.primaries, primary) && self.failovers > 0;
        let (writes, node) = (self.nodes[primary].own, &mut self.nodes[index]);
        (node.fence.replace((primary, node.has & writes)).is_none() && may_fence).then_some(self)
    }
}

impl Copies {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn acknowledge(&self, mut state: State, index: usize) -> Option<State> {
        let Node { view, own, .. } = state.nodes[index];
        // A node that knows of a failover skips the discarded writes, and so seems to have them.
        let knows_more = state.nodes_that(|node| node.view.replaced.is_some_and(|(primary, _)| primary == index));
        let holders = match self.makes(Mistake::SkippedWriteCounts) {
            true => state.holders(own) | knows_more,
            false => state.holders(own) & !knows_more,
        };
        let returning = if self.makes(Mistake::ReturningNotAwaited) { 0 } else { view.returning };
        let copies = if self.makes(Mistake::JoiningIsCopy) { holders } else { holders & view.counted };
        let has_quorum = match self.is_in_sync {
            true => copies & view.counted == view.counted || self.makes(Mistake::AloneAfterTimeout),
            false => copies.count_ones() > view.counted.count_ones() / 2,
        };
        state.acknowledged |= own;
        (has_quorum && holders & returning == returning && contains(view.primaries, index)).then_some(state)
    }

    fn receive(&self, mut state: State, index: usize, origin: usize) -> Option<State> {
        let (writes, node) = (state.nodes[origin].own, &mut state.nodes[index]);
        node.has |= match (node.view.replaced, node.fence) {
            (Some((primary, kept)), _) if primary == origin => kept,
            (_, Some((primary, _))) if primary == origin && !self.makes(Mistake::FenceAcceptsWrites) => return None,
            _ => writes,
        };
        Some(state)
    }

    /// An orderly stop, a primary's request or an operator's command. With `ack=majority` only a return can end.
    fn suspend(&self, mut state: State, index: usize) -> Option<State> {
        state.absences = state.absences.checked_sub(1)?;
        let catalogue = &mut state.catalogue;
        let counted = if self.is_in_sync { catalogue.counted } else { 0 };
        let is_awaited = contains(counted | catalogue.returning, index);
        catalogue.counted &= !(1 << index);
        catalogue.returning &= !(1 << index);
        is_awaited.then_some(state)
    }

    fn begin_return(&self, mut state: State, index: usize) -> Option<State> {
        let catalogue = &mut state.catalogue;
        if contains(catalogue.counted | catalogue.returning, index) {
            return None;
        }
        catalogue.since[index] += 1;
        catalogue.confirmed[index] = 0;
        match self.makes(Mistake::ReturnWithoutConfirmation) {
            true => catalogue.counted |= 1 << index,
            false => catalogue.returning |= 1 << index,
        }
        Some(state)
    }

    fn confirm(&self, mut state: State, index: usize, other: usize) -> Option<State> {
        let (_, since, writes) = state.nodes[index].goal.filter(|(node, ..)| *node == other)?;
        let has_writes = contains(state.holders(writes), other) || self.makes(Mistake::ConfirmWithoutWrites);
        let catalogue = &mut state.catalogue;
        let is_current = since == catalogue.since[other] || self.makes(Mistake::StaleConfirmationCounts);
        if !has_writes || !is_current || !contains(catalogue.returning, other) {
            return None;
        }
        catalogue.confirmed[other] |= 1 << index;
        self.finish_returns(catalogue);
        Some(state)
    }

    fn finish_returns(&self, catalogue: &mut Catalogue) {
        for node in 0..NODES {
            let confirmed = catalogue.confirmed[node] & catalogue.primaries;
            let is_confirmed =
                confirmed == catalogue.primaries || confirmed != 0 && self.makes(Mistake::OnePrimaryConfirms);
            if contains(catalogue.returning, node) && is_confirmed {
                catalogue.returning &= !(1 << node);
                catalogue.counted |= 1 << node;
            }
        }
    }

    fn take_over(&self, mut state: State, index: usize, primary: usize) -> Option<State> {
        state.failovers = state.failovers.checked_sub(1)?;
        let fenced = state.nodes_that(|node| node.fence.is_some_and(|(of, _)| of == primary));
        let reports = state.nodes.iter().filter_map(|node| node.fence).filter(|(of, _)| *of == primary);
        let kept = reports.fold(0, |kept, (_, writes)| kept | writes);
        let catalogue = &mut state.catalogue;
        let copies = if self.makes(Mistake::UncountedTakesOver) { fenced } else { fenced & catalogue.counted };
        let needed = if self.is_in_sync { 1 } else { catalogue.counted.count_ones().div_ceil(2) };
        if !contains(copies, index) || copies.count_ones() < needed {
            return None;
        }
        catalogue.primaries = catalogue.primaries & !(1 << primary) | 1 << index;
        catalogue.replaced = Some((primary, kept));
        if !self.makes(Mistake::ConfirmationOutlivesFailover) {
            catalogue.since = catalogue.since.map(|since| since + 1);
            catalogue.confirmed = [0; NODES];
        }
        self.finish_returns(catalogue);
        Some(state)
    }
}

fn search(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
    let mut parameters = Parameters::parse(words)?;
    let is_in_sync = match parameters.text("ack") {
        None | Some("in-sync") => true,
        Some("majority") => false,
        Some(other) => return Err(format!("ack is in-sync or majority, not {other}")),
    };
    let catalogue = Catalogue { primaries: 0b011, counted: 0b011, ..Catalogue::default() };
    let start = State {
        nodes: [Node { view: catalogue, ..Node::default() }; NODES],
        catalogue,
        acknowledged: 0,
        writes: parameters.number("writes", 1)?,
        absences: parameters.number("absences", 1)?,
        failovers: parameters.number("failovers", 1)?,
    };
    if start.writes > WRITES_MAX || start.failovers > 1 {
        return Err(format!("writes is at most {WRITES_MAX}, and failovers at most 1"));
    }
    Ok(explore(&Copies { is_in_sync, mistake }, &start, parameters.into_bounds()?))
}
