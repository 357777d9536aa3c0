//! Compiles a syntax tree into a nondeterministic automaton (NFA), and a tree of the parts that submatches depend on.
//!
//! Every node is built between two states, and adds no edge into the first or out of the second. So the states of
//! a part are an automaton of their own, which can run in either direction.

use std::ops::Range;

use super::char_set::CharSet;
use super::syntax::{Constraint, Count, Kind, Node, Preference, Syntax, Traits};
use super::too_complex;
use crate::Result;

/// An edge takes 24 bytes, for both directions.
const EDGES_MAX: usize = 200_000;
/// The levels of recursion. A back reference adds those of its group.
const DEPTH_MAX: usize = 1_024;

pub(super) type StateId = u32;

#[derive(Clone, Copy)]
pub(super) enum Label {
    Empty,
    /// Consumes a character of the set with this index.
    Set(u32),
    Constraint(Constraint),
}

/// One way to run the automaton: from the state `start` until it reaches `goal`.
#[derive(Clone, Copy)]
pub(super) struct Scan {
    pub start: StateId,
    pub goal: StateId,
    pub is_backward: bool,
    /// A match can begin at every position that the scan passes.
    pub is_unanchored: bool,
}

/// An index of [`Nfa::scans`].
pub(super) type ScanId = usize;

/// A piece of the pattern whose share of a match can matter.
pub(super) struct Part {
    pub shape: Shape,
    /// Finds where the part can end.
    pub forward: ScanId,
    pub prefers_shortest: bool,
    pub groups: Range<usize>,
    pub has_back_references: bool,
}

pub(super) enum Shape {
    Plain,
    Group(usize, Box<Part>),
    /// Each part, with the backward scan of all that follows it. Plain parts at the end are left out.
    Sequence(Vec<(Part, ScanId)>),
    Choice(Vec<Part>),
    /// The body, and the backward scan of the whole repetition.
    Repeat(Box<Part>, Count, ScanId),
    BackReference(usize, Count),
}

/// The edges of all states, in one direction.
pub(super) struct Edges {
    /// Where the edges of each state begin in `all`.
    offsets: Vec<u32>,
    all: Vec<(Label, StateId)>,
}

impl Edges {
    fn new(states: StateId, mut edges: Vec<(StateId, Label, StateId)>) -> Edges {
        edges.sort_by_key(|edge| edge.0);
        let offsets = (0..=states).map(|state| edges.partition_point(|edge| edge.0 < state) as u32).collect();
        Edges { offsets, all: edges.iter().map(|edge| (edge.1, edge.2)).collect() }
    }

    pub fn of(&self, state: StateId) -> &[(Label, StateId)] {
        &self.all[self.offsets[state as usize] as usize..self.offsets[state as usize + 1] as usize]
    }
}

/// A compiled pattern. For a back reference, it accepts whatever the group could match.
pub(super) struct Nfa {
    pub states: usize,
    pub forward: Edges,
    pub backward: Edges,
    pub sets: Vec<CharSet>,
    pub scans: Vec<Scan>,
    pub root: Part,
    /// Finds where matches end, wherever they begin.
    pub any_end: ScanId,
    /// Finds where matches begin, wherever they end.
    pub any_start: ScanId,
    /// For each lookaround, the scan that finds all positions where its body matches.
    pub lookarounds: Vec<ScanId>,
    pub groups: usize,
    pub is_anchored: bool,
    pub options: super::Options,
}

impl Nfa {
    pub fn new(syntax: Syntax) -> Result<Nfa> {
        let mut builder = Builder { syntax: &syntax, states: 0, edges: Vec::new(), scans: Vec::new(), depth: 0 };
        let (ends, is_anchored) = (builder.new_ends(), syntax.root.is_anchored());
        let root = builder.part(&syntax.root, ends)?;
        let (any_end, any_start) = (builder.scan(ends, false, !is_anchored), builder.scan(ends, true, true));
        let mut lookarounds = Vec::new();
        for lookaround in &syntax.lookarounds {
            let ends = builder.new_ends();
            builder.plain(&lookaround.body, ends, true)?;
            lookarounds.push(builder.scan(ends, lookaround.is_ahead, true));
        }
        let Builder { states, edges, scans, .. } = builder;
        Ok(Nfa {
            states: states as usize,
            backward: Edges::new(states, edges.iter().map(|&(from, label, to)| (to, label, from)).collect()),
            forward: Edges::new(states, edges),
            sets: syntax.sets,
            scans,
            root,
            any_end,
            any_start,
            lookarounds,
            groups: syntax.groups.len(),
            is_anchored,
            options: syntax.options,
        })
    }

    pub fn memory_bytes(&self) -> usize {
        let edges = size_of_val(&self.forward.all[..]) + size_of_val(&self.forward.offsets[..]);
        2 * edges + self.scans.len() * size_of::<Part>() + self.sets.iter().map(CharSet::memory_bytes).sum::<usize>()
    }
}

/// The states before and after a node.
type Ends = (StateId, StateId);

struct Builder<'a> {
    syntax: &'a Syntax,
    states: StateId,
    edges: Vec<(StateId, Label, StateId)>,
    scans: Vec<Scan>,
    depth: usize,
}

impl Builder<'_> {
    fn new_state(&mut self) -> StateId {
        self.states += 1;
        self.states - 1
    }

    fn new_ends(&mut self) -> Ends {
        (self.new_state(), self.new_state())
    }

    fn edge(&mut self, (from, to): Ends, label: Label) -> Result<()> {
        self.edges.push((from, label, to));
        if self.edges.len() > EDGES_MAX { Err(too_complex()) } else { Ok(()) }
    }

    /// New ends inside `outer`, which nothing else shares.
    fn inner_ends(&mut self, outer: Ends) -> Result<Ends> {
        let inner = self.new_ends();
        self.edge((outer.0, inner.0), Label::Empty)?;
        self.edge((inner.1, outer.1), Label::Empty)?;
        Ok(inner)
    }

    fn scan(&mut self, (from, to): Ends, is_backward: bool, is_unanchored: bool) -> ScanId {
        let (start, goal) = if is_backward { (to, from) } else { (from, to) };
        self.scans.push(Scan { start, goal, is_backward, is_unanchored });
        self.scans.len() - 1
    }

    /// Builds a node without recording its parts. The copy of a group for a back reference has no constraints.
    fn plain(&mut self, node: &Node, ends: Ends, has_constraints: bool) -> Result<()> {
        if self.depth == DEPTH_MAX {
            return Err(too_complex());
        }
        self.depth += 1;
        match &node.kind {
            Kind::Set(set) => self.edge(ends, Label::Set(*set)),
            Kind::Constraint(it) => {
                self.edge(ends, if has_constraints { Label::Constraint(*it) } else { Label::Empty })
            }
            Kind::Sequence(items) => self.chain(items, ends, has_constraints),
            Kind::Choice(branches) => branches.iter().try_for_each(|branch| self.plain(branch, ends, has_constraints)),
            Kind::Repeat(body, count) => self.repeat(body, *count, ends, has_constraints),
            Kind::Group(_, body) => self.plain(body, ends, has_constraints),
            Kind::BackReference(group, count) => self.repeat(&self.syntax.groups[group - 1], *count, ends, false),
        }?;
        self.depth -= 1;
        Ok(())
    }

    fn chain(&mut self, items: &[Node], (mut from, to): Ends, has_constraints: bool) -> Result<()> {
        let Some((last, others)) = items.split_last() else { return self.edge((from, to), Label::Empty) };
        for item in others {
            let next = self.new_state();
            self.plain(item, (from, next), has_constraints)?;
            from = next;
        }
        self.plain(last, (from, to), has_constraints)
    }

    fn repeat(&mut self, body: &Node, count: Count, (mut from, to): Ends, has_constraints: bool) -> Result<()> {
        for copy in 0..count.max.unwrap_or(count.min.saturating_sub(1)) {
            if copy >= count.min {
                self.edge((from, to), Label::Empty)?;
            }
            let next = self.new_state();
            self.plain(body, (from, next), has_constraints)?;
            from = next;
        }
        if count.max.is_none() {
            let inner = self.inner_ends((from, to))?;
            self.plain(body, inner, has_constraints)?;
            self.edge((inner.1, inner.0), Label::Empty)?;
        }
        if count.max.is_some() || count.min == 0 { self.edge((from, to), Label::Empty) } else { Ok(()) }
    }

    fn new_part(&mut self, shape: Shape, traits: &Traits, ends: Ends) -> Part {
        Part {
            shape,
            forward: self.scan(ends, false, false),
            prefers_shortest: traits.preference == Some(Preference::Shortest),
            groups: traits.groups.clone(),
            has_back_references: traits.has_back_references,
        }
    }

    /// Builds a node and records its parts.
    fn part(&mut self, node: &Node, ends: Ends) -> Result<Part> {
        let shape = match &node.kind {
            Kind::Sequence(items) if !node.traits.is_plain() => match &items[..] {
                [only] => return self.part(only, ends),
                _ => self.sequence(items, ends)?,
            },
            Kind::Choice(branches) if !node.traits.is_plain() => {
                let parts = branches.iter().map(|it| self.inner_ends(ends).and_then(|inner| self.part(it, inner)));
                Shape::Choice(parts.collect::<Result<_>>()?)
            }
            Kind::Repeat(body, count) if !node.traits.is_plain() => self.repetition(node, body, *count, ends)?,
            Kind::Group(number, body) => Shape::Group(*number, Box::new(self.part(body, ends)?)),
            Kind::BackReference(group, count) => {
                self.plain(node, ends, true).map(|()| Shape::BackReference(*group, *count))?
            }
            _ => self.plain(node, ends, true).map(|()| Shape::Plain)?,
        };
        Ok(self.new_part(shape, &node.traits, ends))
    }

    /// Neighbours without groups form one part, as long as their preferences agree.
    fn sequence(&mut self, mut items: &[Node], (mut from, to): Ends) -> Result<Shape> {
        let mut parts = Vec::new();
        let mut follows_run = false;
        while items.iter().any(|item| !item.traits.is_plain()) {
            let (mut traits, mut length) = (Traits::default(), 0);
            // The item that ended a run is a part by itself.
            while let Some(longer) = items.get(length).filter(|_| !follows_run).map(|it| traits.then(&it.traits))
                && longer.is_plain()
                && !longer.is_mixed
            {
                (traits, length) = (longer, length + 1);
            }
            let ends = (from, self.new_state());
            let part = match length {
                0 => self.part(&items[0], ends)?,
                _ => self.chain(&items[..length], ends, true).map(|()| self.new_part(Shape::Plain, &traits, ends))?,
            };
            parts.push((part, self.scan((ends.1, to), true, false)));
            (items, from, follows_run) = (&items[length.max(1)..], ends.1, length > 0);
        }
        self.chain(items, (from, to), true)?;
        Ok(Shape::Sequence(parts))
    }

    fn repetition(&mut self, node: &Node, body: &Node, count: Count, (from, to): Ends) -> Result<Shape> {
        if count.min == 0 || body.traits.has_back_references {
            self.plain(node, (from, to), true)?;
            let detached = self.new_ends();
            return Ok(Shape::Repeat(Box::new(self.part(body, detached)?), count, self.scan((from, to), true, false)));
        }
        // Groups report the last copy, so the earlier ones together are one plain part.
        let middle = self.new_state();
        self.repeat(body, Count { min: count.min - 1, max: count.max.map(|max| max - 1) }, (from, middle), true)?;
        let traits = Traits { preference: node.traits.preference, ..Traits::default() };
        let earlier = (self.new_part(Shape::Plain, &traits, (from, middle)), self.scan((middle, to), true, false));
        let last = (self.part(body, (middle, to))?, self.scan((to, to), true, false));
        Ok(Shape::Sequence(vec![earlier, last]))
    }
}
