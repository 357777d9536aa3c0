//! Whether a document satisfies a query.

use std::collections::BTreeSet;

use super::query::{Operator, Query, Word};
use super::vector::Entry;

/// Where the words of a query occur.
pub(super) trait Document {
    /// `None` if the word occurs in a vector without positions.
    fn positions(&self, word: &Word) -> Option<BTreeSet<u32>>;

    fn has(&self, word: &Word) -> bool {
        self.positions(word).is_none_or(|it| !it.is_empty())
    }
}

/// The entries whose lexemes fit a word.
pub(super) fn entries_of<'a>(entries: &[Entry<'a>], word: &Word) -> impl Iterator<Item = Entry<'a>> {
    let first = entries.partition_point(|entry| entry.lexeme < word.lexeme.as_bytes());
    entries[first..].iter().copied().take_while(|entry| word.fits(entry.lexeme))
}

impl Document for [Entry<'_>] {
    fn positions(&self, word: &Word) -> Option<BTreeSet<u32>> {
        let all = entries_of(self, word).flat_map(Entry::positions).filter(|it| word.has_weight(it.weight));
        entries_of(self, word).all(|entry| entry.positions().len() > 0).then(|| all.map(|it| it.at.into()).collect())
    }

    fn has(&self, word: &Word) -> bool {
        entries_of(self, word)
            .any(|entry| entry.positions().len() == 0 || entry.positions().any(|it| word.has_weight(it.weight)))
    }
}

/// The positions at which the matches of a part of a phrase end.
#[derive(Default)]
struct Ends {
    positions: BTreeSet<u32>,
    /// It matches at all other positions instead.
    is_inverted: bool,
    /// The distance from the first word of a match to its last.
    width: u32,
}

impl Ends {
    fn is_match(&self) -> bool {
        self.is_inverted || !self.positions.is_empty()
    }
}

impl Query {
    pub(super) fn matches(&self, document: &(impl Document + ?Sized)) -> bool {
        match self {
            Query::Word(word) => document.has(word),
            Query::Not(operand) => !operand.matches(document),
            Query::Binary(Operator::And, operands) => operands.iter().all(|it| it.matches(document)),
            Query::Binary(Operator::Or, operands) => operands.iter().any(|it| it.matches(document)),
            Query::Binary(Operator::Phrase(_), _) => self.ends(document).is_some_and(|ends| ends.is_match()),
        }
    }

    /// `None` if that depends on positions that the document lacks.
    fn ends(&self, document: &(impl Document + ?Sized)) -> Option<Ends> {
        let (operator, left, right) = match self {
            Query::Word(word) => return Some(Ends { positions: document.positions(word)?, ..Ends::default() }),
            Query::Not(operand) => return operand.ends(document).map(|it| Ends { is_inverted: !it.is_inverted, ..it }),
            Query::Binary(operator, operands) => (*operator, operands[0].ends(document), operands[1].ends(document)),
        };
        let failures = [&left, &right].into_iter().flatten().filter(|it| !it.is_match()).count();
        if failures > usize::from(operator == Operator::Or) {
            return Some(Ends::default());
        }
        let sides = [left?, right?].map(|it| if it.is_match() { it } else { Ends::default() });
        let (width, shifts) = match (operator, sides[0].width, sides[1].width) {
            (Operator::Phrase(distance), left, right) => {
                (left + u32::from(distance) + right, [u32::from(distance) + right, 0])
            }
            (_, left, right) => (left.max(right), [left.max(right) - left, left.max(right) - right]),
        };
        let combine = |[a, b]: [bool; 2]| if operator == Operator::Or { a || b } else { a && b };
        let is_listed =
            |side: usize, at: u32| at.checked_sub(shifts[side]).is_some_and(|it| sides[side].positions.contains(&it));
        let is_inverted = combine([0, 1].map(|side| sides[side].is_inverted));
        let candidates =
            [0, 1].into_iter().flat_map(|side| sides[side].positions.iter().map(move |at| at + shifts[side]));
        let differs =
            |at: &u32| combine([0, 1].map(|side| is_listed(side, *at) != sides[side].is_inverted)) != is_inverted;
        Some(Ends { positions: candidates.filter(differs).collect(), is_inverted, width })
    }
}
