//! Runs an [`Nfa`] over a text in linear time, as a deterministic automaton (DFA) whose states are built on demand.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use super::char_set::Class;
use super::nfa::{Label, Nfa, ScanId, StateId};
use super::syntax::Constraint;
use crate::{Environment, Error, Result};

/// A DFA that grows beyond this size starts again from nothing.
const DFA_BYTES_MAX: usize = 1 << 20;
/// The most that one search keeps about its text, for lookarounds or for backtracking.
pub(super) const SEARCH_BYTES_MAX: usize = 64 << 20;
/// A step reads one character or follows one edge, and takes a few nanoseconds.
const STEPS_MAX: u64 = 1 << 33;
const STEPS_PER_INTERRUPT_CHECK: u64 = 1 << 14;

/// What constraints need to know of the character on one side of a position.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Side {
    Edge,
    Newline,
    Word,
    Other,
}

impl Side {
    fn of(character: Option<char>, nfa: &Nfa) -> Side {
        match character {
            None => Side::Edge,
            Some('\n') => Side::Newline,
            Some(other) if Class::Word.contains(other) && (other.is_ascii() || !nfa.options.is_ascii) => Side::Word,
            Some(_) => Side::Other,
        }
    }
}

/// A state of the DFA: where a scan can be in the NFA, before it follows the edges that consume nothing.
#[derive(PartialEq, Eq, Hash)]
struct State {
    scan: ScanId,
    consumed: Side,
    members: Vec<StateId>,
}

/// What happens at a position, given the character that is read next.
#[derive(Clone, Copy)]
struct Transition {
    /// A match ends at the position.
    accepts: bool,
    /// `None` if no match can end later.
    next: Option<u32>,
}

/// The states and transitions that searches have needed so far.
#[derive(Default)]
pub(super) struct Dfa {
    /// The symbol of each known character, in pages of 256. Characters that the pattern cannot tell apart share one.
    /// 0 is an unknown character, and 1 the edge of the text.
    pages: Vec<Vec<u32>>,
    symbols: HashMap<(Side, Vec<bool>), u32>,
    /// Each state with its transitions, by symbol.
    states: Vec<(Rc<State>, Vec<Option<Transition>>)>,
    ids: HashMap<Rc<State>, u32>,
    /// The first state of each scan, by the side behind it.
    starts: Vec<[Option<u32>; 4]>,
    /// For each state of the NFA, the last `round` that reached it.
    reached: Vec<u64>,
    round: u64,
    bytes: usize,
}

impl Dfa {
    pub fn memory_bytes(&self) -> usize {
        self.bytes + size_of_val(&self.reached[..]) + size_of_val(&self.starts[..])
    }

    #[inline]
    fn symbol(&self, character: Option<char>) -> usize {
        let Some(code) = character.map(|it| it as usize) else { return 1 };
        self.pages.get(code >> 8).and_then(|page| page.get(code & 255)).map_or(0, |symbol| *symbol as usize)
    }

    #[inline]
    fn known(&self, state: u32, character: Option<char>) -> Option<Transition> {
        *self.states[state as usize].1.get(self.symbol(character))?
    }

    fn learn_symbol(&mut self, nfa: &Nfa, character: char) {
        let (code, next) = (character as usize, self.symbols.len() as u32 + 2);
        let key = (Side::of(Some(character), nfa), nfa.sets.iter().map(|set| set.contains(character)).collect());
        let symbol = *self.symbols.entry(key).or_insert_with(|| {
            self.bytes += nfa.sets.len() + 64;
            next
        });
        self.bytes += size_of::<Vec<u32>>() * grow(&mut self.pages, (code >> 8) + 1);
        self.bytes += size_of::<u32>() * grow(&mut self.pages[code >> 8], 256);
        self.pages[code >> 8][code & 255] = symbol;
    }

    fn intern(&mut self, state: Rc<State>) -> u32 {
        *self.ids.entry(state).or_insert_with_key(|state| {
            self.bytes += size_of_val(&state.members[..]) + 128;
            self.states.push((state.clone(), Vec::new()));
            self.states.len() as u32 - 1
        })
    }

    fn start(&mut self, nfa: &Nfa, scan: ScanId, consumed: Side) -> u32 {
        grow(&mut self.starts, nfa.scans.len());
        self.starts[scan][consumed as usize].unwrap_or_else(|| {
            let id = self.intern(Rc::new(State { scan, consumed, members: vec![nfa.scans[scan].start] }));
            *self.starts[scan][consumed as usize].insert(id)
        })
    }
}

/// Extends `items` to at least `length`, and returns how many were added.
fn grow<T: Clone + Default>(items: &mut Vec<T>, length: usize) -> usize {
    let added = length.saturating_sub(items.len());
    items.resize(items.len() + added, T::default());
    added
}

/// A set of byte offsets from `first` on.
pub(super) struct Positions {
    first: usize,
    bits: Vec<u64>,
}

impl Positions {
    pub fn contains(&self, position: usize) -> bool {
        let index = position - self.first;
        self.bits[index / 64] >> (index % 64) & 1 == 1
    }

    /// The lowest member that is at least `position`.
    pub fn next_from(&self, position: usize) -> Option<usize> {
        (position..self.first + 64 * self.bits.len()).find(|position| self.contains(*position))
    }
}

pub(super) fn too_long() -> Error {
    error!(PROGRAM_LIMIT_EXCEEDED, "the string is too long for this regular expression")
        .with_hint("Simplify the pattern, above all its back references and lookarounds.")
}

/// Scans one text. Positions are byte offsets.
pub(super) struct Runner<'a> {
    pub nfa: &'a Nfa,
    pub text: &'a str,
    dfa: &'a RefCell<Dfa>,
    env: &'a dyn Environment,
    /// Where the body of each lookaround matches.
    lookarounds: Vec<Positions>,
    steps: u64,
    next_check: u64,
}

impl<'a> Runner<'a> {
    pub fn new(nfa: &'a Nfa, dfa: &'a RefCell<Dfa>, text: &'a str, env: &'a dyn Environment) -> Result<Runner<'a>> {
        if nfa.lookarounds.len() * (text.len() / 8) > SEARCH_BYTES_MAX {
            return Err(too_long());
        }
        let next_check = STEPS_PER_INTERRUPT_CHECK;
        let mut runner = Runner { nfa, text, dfa, env, lookarounds: Vec::new(), steps: 0, next_check };
        for scan in &nfa.lookarounds {
            let positions = runner.positions(*scan, 0, text.len())?;
            runner.lookarounds.push(positions);
        }
        Ok(runner)
    }

    /// Counts work, and fails if the statement was cancelled or the search takes too long.
    #[inline]
    pub fn spend(&mut self, steps: usize) -> Result<()> {
        self.steps += steps as u64;
        if self.steps < self.next_check {
            return Ok(());
        }
        self.next_check = self.steps + STEPS_PER_INTERRUPT_CHECK;
        if self.steps > STEPS_MAX { Err(too_long()) } else { self.env.check_interrupt() }
    }

    /// All positions at which a scan over `first..last`, in its direction, accepts.
    pub fn positions(&mut self, scan: ScanId, first: usize, last: usize) -> Result<Positions> {
        let mut bits = vec![0; (last - first) / 64 + 1];
        self.spend(bits.len())?;
        let (from, to) = if self.nfa.scans[scan].is_backward { (last, first) } else { (first, last) };
        self.scan(scan, from, to, &mut |position| {
            bits[(position - first) / 64] |= 1 << ((position - first) % 64);
            true
        })?;
        Ok(Positions { first, bits })
    }

    /// Reads from `from` towards `to`, and reports each position at which it accepts, until `visit` returns false.
    pub fn scan(&mut self, scan: ScanId, from: usize, to: usize, visit: &mut dyn FnMut(usize) -> bool) -> Result<()> {
        let (dfa, is_backward) = (&mut *self.dfa.borrow_mut(), self.nfa.scans[scan].is_backward);
        let (before, after) = self.text.split_at(from);
        let behind = if is_backward { after.chars().next() } else { before.chars().next_back() };
        let mut characters = if is_backward { before.chars() } else { after.chars() };
        let (mut state, mut position) = (dfa.start(self.nfa, scan, Side::of(behind, self.nfa)), from);
        loop {
            self.spend(1)?;
            let character = if is_backward { characters.next_back() } else { characters.next() };
            let transition = match dfa.known(state, character) {
                Some(transition) => transition,
                None => self.learn(dfa, state, character, position)?,
            };
            let goes_on = !transition.accepts || visit(position);
            let (true, Some(next), Some(character)) = (goes_on, transition.next, character) else { return Ok(()) };
            position = if is_backward { position - character.len_utf8() } else { position + character.len_utf8() };
            if if is_backward { position < to } else { position > to } {
                return Ok(());
            }
            state = next;
        }
    }

    #[cold]
    fn learn(&mut self, dfa: &mut Dfa, mut id: u32, character: Option<char>, position: usize) -> Result<Transition> {
        let state = dfa.states[id as usize].0.clone();
        if dfa.bytes > DFA_BYTES_MAX {
            *dfa = Dfa::default();
            id = dfa.intern(state.clone());
        }
        if let Some(unknown) = character.filter(|_| dfa.symbol(character) == 0) {
            self.spend(self.nfa.sets.len())?;
            dfa.learn_symbol(self.nfa, unknown);
        }
        if let Some(transition) = dfa.known(id, character) {
            return Ok(transition);
        }
        let (transition, depends_on_position) = self.advance(dfa, &state, character, position)?;
        if !depends_on_position {
            let symbol = dfa.symbol(character);
            let transitions = &mut dfa.states[id as usize].1;
            dfa.bytes += size_of::<Transition>() * grow(transitions, symbol + 1);
            transitions[symbol] = Some(transition);
        }
        Ok(transition)
    }

    /// Computes a transition from the NFA. Also returns whether a lookaround was involved.
    fn advance(&mut self, dfa: &mut Dfa, state: &State, next: Option<char>, at: usize) -> Result<(Transition, bool)> {
        let (nfa, scan, ahead) = (self.nfa, self.nfa.scans[state.scan], Side::of(next, self.nfa));
        let (edges, sides) = match scan.is_backward {
            true => (&nfa.backward, (ahead, state.consumed)),
            false => (&nfa.forward, (state.consumed, ahead)),
        };
        grow(&mut dfa.reached, nfa.states);
        dfa.round += 1;
        let (mut pending, mut members) =
            (state.members.clone(), Vec::from_iter(scan.is_unanchored.then_some(scan.start)));
        let (mut accepts, mut has_lookaround) = (false, false);
        while let Some(member) = pending.pop() {
            accepts |= member == scan.goal;
            if member == scan.goal || std::mem::replace(&mut dfa.reached[member as usize], dfa.round) == dfa.round {
                continue;
            }
            self.spend(edges.of(member).len())?;
            for &(label, target) in edges.of(member) {
                match label {
                    Label::Empty => pending.push(target),
                    Label::Set(set) => {
                        members.extend(next.filter(|it| nfa.sets[set as usize].contains(*it)).map(|_| target))
                    }
                    Label::Constraint(constraint) => {
                        has_lookaround |= matches!(constraint, Constraint::Lookaround { .. });
                        pending.extend(self.holds(constraint, sides, at).then_some(target));
                    }
                }
            }
        }
        members.sort_unstable();
        members.dedup();
        let next =
            (!members.is_empty()).then(|| dfa.intern(Rc::new(State { scan: state.scan, consumed: ahead, members })));
        Ok((Transition { accepts, next }, has_lookaround))
    }

    fn holds(&self, constraint: Constraint, (before, after): (Side, Side), position: usize) -> bool {
        let words = (before == Side::Word, after == Side::Word);
        match constraint {
            Constraint::TextStart => before == Side::Edge,
            Constraint::TextEnd => after == Side::Edge,
            Constraint::LineStart => matches!(before, Side::Edge | Side::Newline),
            Constraint::LineEnd => matches!(after, Side::Edge | Side::Newline),
            Constraint::WordStart => words == (false, true),
            Constraint::WordEnd => words == (true, false),
            Constraint::WordBoundary => words.0 != words.1,
            Constraint::NoWordBoundary => words.0 == words.1,
            Constraint::Lookaround { index, must_match } => {
                self.lookarounds[usize::from(index)].contains(position) == must_match
            }
        }
    }
}
