//! Breadth first through all worlds, so that the first counterexample is a shortest one.
//!
//! A visited world is kept as its print of 64 bits and that of its parent. The way to a world is found again by walking forward from the start.

use std::collections::HashMap;
use std::time::Duration;

use foldhash::fast::FixedState;
use lc_env::{Clock, RealClock};

/// A protocol as states, steps and invariants.
pub trait Model {
    type State: Clone;

    /// Calls `found` with every state that can follow this one.
    fn steps(&self, state: &Self::State, found: &mut impl FnMut(Step, Self::State));
    /// A hash that is equal for states that behave alike.
    fn print(&self, state: &Self::State) -> u64;
    /// The invariant that the state violates, if any.
    fn violation(&self, state: &Self::State) -> Option<&'static str>;
    /// Why the protocol cannot make progress from this state, if it cannot.
    fn stuck(&self, state: &Self::State) -> Option<String>;
}

/// One event, for the reader of a counterexample.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub event: &'static str,
    pub region: usize,
    /// The other region, the entry, the request or the catalogue version that took part.
    pub with: Option<u8>,
}

/// When to stop, and how often to try progress.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub worlds: usize,
    pub time: Duration,
    /// Progress is tried from one world in so many; 0 is never.
    pub heal: u64,
}

/// The result of a search.
#[derive(Debug)]
pub struct Seen {
    pub worlds: usize,
    /// Steps from the start to the worlds that were visited last.
    pub depth: usize,
    /// Worlds from which progress was tried.
    pub healed: usize,
    /// Whether no world is left to visit.
    pub is_all: bool,
    pub flaw: Option<Flaw>,
}

/// A broken promise, with a shortest way to it.
#[derive(Debug)]
pub struct Flaw {
    pub says: String,
    pub steps: Vec<Step>,
}

/// Visits the worlds that can follow `start`, until one breaks a promise or a bound is reached.
pub fn explore<M: Model>(rules: &M, start: &M::State, bounds: Bounds) -> Seen {
    let clock = RealClock::new();
    let mut search = Search::new(rules, start, bounds.heal);
    let mut layer = vec![(rules.print(start), start.clone())];
    let mut depth = 0;
    while !layer.is_empty() {
        let mut next_layer = Vec::new();
        for (print, world) in std::mem::take(&mut layer) {
            let flaw = search.visit_next(print, &world, &mut next_layer);
            if flaw.is_some() || search.parents.len() >= bounds.worlds || clock.monotonic() > bounds.time {
                return search.seen(depth + 1, false, flaw);
            }
        }
        layer = next_layer;
        depth += 1;
    }
    search.seen(depth, true, None)
}

struct Search<'a, M: Model> {
    rules: &'a M,
    start: &'a M::State,
    heal: u64,
    healed: usize,
    /// For the print of each world that of the world before it. The start is its own parent.
    parents: HashMap<u64, u64, FixedState>,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(rules: &'a M, start: &'a M::State, heal: u64) -> Self {
        let first = rules.print(start);
        Self { rules, start, heal, healed: 0, parents: HashMap::from_iter([(first, first)]) }
    }

    /// Adds the worlds after this one that are new. Stops at the first that breaks a promise.
    fn visit_next(&mut self, from: u64, world: &M::State, layer: &mut Vec<(u64, M::State)>) -> Option<Flaw> {
        let (rules, mut found) = (self.rules, None);
        rules.steps(world, &mut |_, next| {
            let print = rules.print(&next);
            if found.is_some() || self.parents.contains_key(&print) {
                return;
            }
            self.parents.insert(print, from);
            found = self.judge(print, &next).map(|says| (says, print));
            layer.push((print, next));
        });
        found.map(|(says, print)| Flaw { says, steps: self.way_to(print) })
    }

    fn judge(&mut self, print: u64, world: &M::State) -> Option<String> {
        let is_tried = self.heal > 0 && print.is_multiple_of(self.heal);
        self.healed += usize::from(is_tried);
        if let Some(says) = self.rules.violation(world) {
            return Some(says.to_owned());
        }
        if is_tried { self.rules.stuck(world) } else { None }
    }

    fn way_to(&self, last: u64) -> Vec<Step> {
        let parent = |print: &u64| self.parents.get(print).copied().filter(|parent| parent != print);
        let prints: Vec<u64> = std::iter::successors(Some(last), parent).collect();
        let (mut world, mut steps) = (self.start.clone(), Vec::new());
        for print in prints.into_iter().rev().skip(1) {
            let mut taken = None;
            self.rules.steps(&world, &mut |step, next| {
                if taken.is_none() && self.rules.print(&next) == print {
                    taken = Some((step, next));
                }
            });
            let (step, next) = taken.expect("the world was reached from its parent");
            steps.push(step);
            world = next;
        }
        steps
    }

    fn seen(self, depth: usize, is_all: bool, flaw: Option<Flaw>) -> Seen {
        Seen { worlds: self.parents.len(), depth, healed: self.healed, is_all, flaw }
    }
}
