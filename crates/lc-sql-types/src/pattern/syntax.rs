//! The syntax tree of a regular expression, and the rules for which parts are greedy.

use std::ops::Range;
use std::rc::Rc;

use super::char_set::CharSet;

/// A parsed pattern.
pub(super) struct Syntax {
    pub root: Node,
    pub sets: Vec<CharSet>,
    /// The contents of the capturing groups, from number 1 on.
    pub groups: Vec<Rc<Node>>,
    /// Inner ones come before those that contain them.
    pub lookarounds: Vec<Lookaround>,
    pub options: super::Options,
}

pub(super) struct Lookaround {
    pub is_ahead: bool,
    pub body: Node,
}

pub(super) struct Node {
    pub kind: Kind,
    pub traits: Traits,
}

pub(super) enum Kind {
    /// One character of the set with this index.
    Set(u32),
    Constraint(Constraint),
    Sequence(Vec<Node>),
    Choice(Vec<Node>),
    Repeat(Box<Node>, Count),
    Group(usize, Rc<Node>),
    /// It has its own count, because even zero copies need a group that has matched.
    BackReference(usize, Count),
}

/// A condition on a position in the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Constraint {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordStart,
    WordEnd,
    WordBoundary,
    NoWordBoundary,
    Lookaround { index: u16, must_match: bool },
}

/// How often something repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Count {
    pub min: u8,
    pub max: Option<u8>,
}

impl Count {
    pub const ONCE: Count = Count { min: 1, max: Some(1) };
}

/// Which of several possible matches a node takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Preference {
    Longest,
    Shortest,
}

/// What a node inherits from its contents.
#[derive(Clone, Debug, Default)]
pub(super) struct Traits {
    /// The first preference in it. A node without one has a fixed length, apart from back references.
    pub preference: Option<Preference>,
    /// It contains both preferences.
    pub is_mixed: bool,
    /// The numbers of its capturing groups.
    pub groups: Range<usize>,
    pub has_back_references: bool,
}

impl Traits {
    fn preferring(preference: Option<Preference>) -> Traits {
        Traits { preference, ..Traits::default() }
    }

    /// The traits of this followed by `next`.
    pub fn then(&self, next: &Traits) -> Traits {
        let conflicts = self.preference.zip(next.preference).is_some_and(|(first, second)| first != second);
        let start = if self.groups.is_empty() { next.groups.start } else { self.groups.start };
        Traits {
            preference: self.preference.or(next.preference),
            is_mixed: self.is_mixed || next.is_mixed || conflicts,
            groups: start..self.groups.end.max(next.groups.end),
            has_back_references: self.has_back_references || next.has_back_references,
        }
    }

    /// True if it does not matter how a match is divided among the node's contents.
    pub fn is_plain(&self) -> bool {
        self.groups.is_empty() && !self.has_back_references
    }
}

impl Node {
    pub fn leaf(kind: Kind) -> Node {
        Node { kind, traits: Traits::default() }
    }

    pub fn sequence(items: Vec<Node>) -> Node {
        let traits = items.iter().fold(Traits::default(), |traits, item| traits.then(&item.traits));
        Node { kind: Kind::Sequence(items), traits }
    }

    pub fn choice(branches: Vec<Node>) -> Node {
        let greedy = Traits::preferring(Some(Preference::Longest));
        let traits = branches.iter().fold(greedy, |traits, branch| traits.then(&branch.traits));
        Node { kind: Kind::Choice(branches), traits }
    }

    pub fn repeat(body: Node, count: Count, preference: Option<Preference>) -> Node {
        let traits = Traits::preferring(preference).then(&body.traits);
        Node { kind: Kind::Repeat(Box::new(body), count), traits }
    }

    pub fn group(number: usize, body: Rc<Node>) -> Node {
        let traits = Traits { groups: number..number + 1, ..Traits::default() }.then(&body.traits);
        Node { kind: Kind::Group(number, body), traits }
    }

    pub fn back_reference(group: usize, count: Count, preference: Option<Preference>) -> Node {
        let traits = Traits { has_back_references: true, ..Traits::preferring(preference) };
        Node { kind: Kind::BackReference(group, count), traits }
    }

    /// True if a match can only begin at the start of the text.
    pub fn is_anchored(&self) -> bool {
        match &self.kind {
            Kind::Constraint(constraint) => *constraint == Constraint::TextStart,
            Kind::Sequence(items) => items.first().is_some_and(Node::is_anchored),
            Kind::Choice(branches) => branches.iter().all(Node::is_anchored),
            Kind::Group(_, body) => body.is_anchored(),
            Kind::Set(_) | Kind::Repeat(..) | Kind::BackReference(..) => false,
        }
    }

    /// Appends what every match starts with. True if that is all of the match.
    pub fn push_prefix(&self, sets: &[CharSet], prefix: &mut String) -> bool {
        match &self.kind {
            Kind::Set(set) => sets[*set as usize].only_member().map(|member| prefix.push(member)).is_some(),
            Kind::Constraint(_) => true,
            Kind::Sequence(items) => items.iter().all(|item| item.push_prefix(sets, prefix)),
            Kind::Group(_, body) => body.push_prefix(sets, prefix),
            Kind::Repeat(body, count) => count.min > 0 && body.push_prefix(sets, prefix) && *count == Count::ONCE,
            Kind::Choice(_) | Kind::BackReference(..) => false,
        }
    }
}
