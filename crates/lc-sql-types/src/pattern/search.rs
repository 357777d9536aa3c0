//! Finds matches, and divides each among the groups.
//!
//! A match begins as early as possible, and is the longest or shortest one there, as the whole pattern prefers. Then
//! each part, from left to right, takes the share that it prefers of those that let the rest match. Only a back
//! reference can make such a choice fail, so nothing else backtracks.

use std::collections::BTreeSet;
use std::ops::Range;

use super::char_set::to_lower;
use super::dfa::{Positions, Runner, SEARCH_BYTES_MAX, too_long};
use super::nfa::{Part, ScanId, Shape};
use super::syntax::Count;
use crate::Result;

type Span = Range<usize>;

/// A search for the matches of one pattern in one text. Positions are byte offsets.
pub(crate) struct Search<'a> {
    runner: Runner<'a>,
    /// The last match, and then its groups.
    spans: Vec<Option<Span>>,
    /// Where the next match can begin at the earliest.
    from: usize,
    /// Where matches can begin. It is computed when the first position has none.
    starts: Option<Positions>,
}

/// The start of a part, and the ends that have not been tried.
struct Attempt {
    start: usize,
    ends: Span,
}

impl Attempt {
    fn within(span: Span) -> Attempt {
        Attempt { start: span.start, ends: span.start..span.end + 1 }
    }
}

impl<'a> Search<'a> {
    pub(super) fn new(runner: Runner<'a>) -> Search<'a> {
        Search { runner, spans: Vec::new(), from: 0, starts: None }
    }

    /// The number of capturing groups.
    pub fn groups(&self) -> usize {
        self.runner.nfa.groups
    }

    /// Where the last match is (0), or one of its groups.
    pub fn span(&self, group: usize) -> Option<Span> {
        self.spans.get(group)?.clone()
    }

    pub fn text(&self, group: usize) -> Option<&'a str> {
        self.span(group).map(|span| &self.runner.text[span])
    }

    /// Makes the search begin after this many characters. Constraints still see them.
    pub fn skip(&mut self, characters: usize) {
        let text = self.runner.text;
        let mut offsets = text.char_indices().map(|(offset, _)| offset).chain([text.len()]);
        self.from = offsets.nth(characters).unwrap_or(text.len() + 1);
    }

    /// Counts the caller's work on a match towards the next check for an interrupt.
    pub fn spend(&mut self, steps: usize) -> Result<()> {
        self.runner.spend(steps)
    }

    pub fn is_match(&mut self) -> Result<bool> {
        if self.runner.nfa.root.has_back_references {
            return self.advance(false);
        }
        let mut is_found = false;
        self.runner.scan(self.runner.nfa.any_end, 0, self.runner.text.len(), &mut |_| {
            is_found = true;
            false
        })?;
        Ok(is_found)
    }

    /// Moves to the next match, if there is one. An empty one can directly follow another.
    pub fn advance(&mut self, needs_groups: bool) -> Result<bool> {
        let (nfa, text) = (self.runner.nfa, self.runner.text);
        self.spans.resize(nfa.groups + 1, None);
        while self.from <= text.len() {
            let start = self.from;
            self.from += text[start..].chars().next().map_or(1, char::len_utf8);
            let mut attempt = Attempt::within(start..text.len());
            while let Some(end) = self.next_end(&nfa.root, &mut attempt, &|_| true)? {
                if !(needs_groups || nfa.root.has_back_references) || self.divide(&nfa.root, start..end)? {
                    (self.spans[0], self.from) = (Some(start..end), self.from.max(end));
                    return Ok(true);
                }
            }
            if nfa.is_anchored {
                break;
            } else if self.starts.is_none() {
                self.starts = Some(self.runner.positions(nfa.any_start, start, text.len())?);
            }
            self.from = self.starts.as_ref().and_then(|starts| starts.next_from(self.from)).unwrap_or(usize::MAX);
        }
        Ok(false)
    }

    /// The end that a part prefers among those that are untried and allowed.
    fn next_end(
        &mut self,
        part: &Part,
        attempt: &mut Attempt,
        allows: &dyn Fn(usize) -> bool,
    ) -> Result<Option<usize>> {
        if attempt.ends.is_empty() {
            return Ok(None);
        }
        let (mut best, last) = (None, attempt.ends.end - 1);
        let mut visit = |end| {
            if end >= attempt.ends.start && allows(end) {
                best = Some(end);
            }
            best.is_none() || !part.prefers_shortest
        };
        match part.shape {
            Shape::BackReference(group, count) => self.copies(group, count, attempt.start..last, &mut visit)?,
            _ => self.runner.scan(part.forward, attempt.start, last, &mut visit)?,
        }
        match best {
            Some(end) if part.prefers_shortest => attempt.ends.start = end + 1,
            Some(end) => attempt.ends.end = end,
            None => {}
        }
        Ok(best)
    }

    /// Reports each position in `span` where copies of a group's text can end, until `visit` returns false.
    fn copies(&mut self, group: usize, count: Count, span: Span, visit: &mut dyn FnMut(usize) -> bool) -> Result<()> {
        let Some(wanted) = self.text(group) else { return Ok(()) };
        let options = self.runner.nfa.options;
        let has_cases = |letter: char| options.ignores_case && (letter.is_ascii() || !options.is_ascii);
        let is_same = |left: char, right: char| left == right || (has_cases(left) && to_lower(left) == to_lower(right));
        let (mut rest, mut copies) = (self.runner.text[span.start..].chars(), 0);
        let max = if wanted.is_empty() { Some(count.min) } else { count.max };
        loop {
            let end = self.runner.text.len() - rest.as_str().len();
            if end > span.end
                || (copies >= usize::from(count.min) && !visit(end))
                || max.map(usize::from) == Some(copies)
            {
                return Ok(());
            }
            for expected in wanted.chars() {
                self.runner.spend(1)?;
                if !rest.next().is_some_and(|found| is_same(found, expected)) {
                    return Ok(());
                }
            }
            copies += 1;
        }
    }

    /// Sets the groups of a part whose automaton accepts `span`. False if its back references do not match.
    fn divide(&mut self, part: &Part, span: Span) -> Result<bool> {
        self.forget(part)?;
        let is_match = match &part.shape {
            Shape::Plain => true,
            Shape::Group(number, body) => {
                self.spans[*number] = Some(span.clone());
                self.divide(body, span)?
            }
            Shape::Sequence(parts) => self.divide_sequence(parts, span)?,
            Shape::Choice(branches) => self.divide_choice(branches, span)?,
            // Of an empty span, a greedy body takes one copy if it can, and a non-greedy one takes none.
            Shape::Repeat(body, Count { min: 0, .. }, _) if span.is_empty() => {
                if !body.prefers_shortest && self.accepts(body, span.clone())? {
                    self.divide(body, span)?;
                }
                true
            }
            Shape::Repeat(body, Count { max: None, .. }, whole) if !body.has_back_references => {
                self.divide_star(body, *whole, span)?
            }
            Shape::Repeat(body, count, _) => self.divide_repeat(body, *count, span)?,
            Shape::BackReference(..) => self.accepts(part, span)?,
        };
        if !is_match {
            self.forget(part)?;
        }
        Ok(is_match)
    }

    fn forget(&mut self, part: &Part) -> Result<()> {
        self.spans[part.groups.clone()].fill(None);
        self.runner.spend(part.groups.len() + 1)
    }

    fn accepts(&mut self, part: &Part, span: Span) -> Result<bool> {
        let mut attempt = Attempt { start: span.start, ends: span.end..span.end + 1 };
        Ok(self.next_end(part, &mut attempt, &|_| true)?.is_some())
    }

    fn divide_choice(&mut self, branches: &[Part], span: Span) -> Result<bool> {
        for branch in branches {
            if self.accepts(branch, span.clone())? && self.divide(branch, span.clone())? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn divide_sequence(&mut self, parts: &[(Part, ScanId)], span: Span) -> Result<bool> {
        let mut attempts = vec![Attempt::within(span.clone())];
        while let Some(index) = attempts.len().checked_sub(1) {
            let Some((part, rest)) = parts.get(index) else { return Ok(true) };
            let start = attempts[index].start;
            let rest_starts = self.runner.positions(*rest, start, span.end)?;
            loop {
                let Some(end) = self.next_end(part, &mut attempts[index], &|end| rest_starts.contains(end))? else {
                    attempts.pop();
                    self.forget(part)?;
                    break;
                };
                if self.divide(part, start..end)? {
                    attempts.push(Attempt::within(end..span.end));
                    break;
                }
            }
        }
        Ok(false)
    }

    /// Any number of copies without back references. Whatever follows a copy is again such a repetition.
    fn divide_star(&mut self, body: &Part, whole: ScanId, span: Span) -> Result<bool> {
        let (rest_starts, mut start) = (self.runner.positions(whole, span.start, span.end)?, span.start);
        loop {
            let mut attempt = Attempt { start, ends: start + 1..span.end + 1 };
            match self.next_end(body, &mut attempt, &|end| rest_starts.contains(end))? {
                Some(end) if end < span.end => start = end,
                Some(end) => return self.divide(body, start..end),
                None => return Ok(false),
            }
        }
    }

    /// Searches depth-first for copies that fill `span`. One may be empty only if the minimum needs it.
    fn divide_repeat(&mut self, body: &Part, count: Count, span: Span) -> Result<bool> {
        let (min, max) = (usize::from(count.min), count.max.map_or(usize::MAX, usize::from));
        // The positions from which the rest cannot be filled, with the number of the copy as far as it matters.
        let mut dead_ends = BTreeSet::new();
        let key = |start: usize, number: usize| (start, if count.max.is_some() { number } else { number.min(min) });
        let mut attempts = vec![Attempt::within(span.clone())];
        while let (number, Some(attempt)) = (attempts.len(), attempts.last_mut()) {
            if (number + dead_ends.len()) * size_of::<Attempt>() > SEARCH_BYTES_MAX {
                return Err(too_long());
            }
            let start = attempt.start;
            let may_be_empty = number < min && self.runner.text[start..span.end].chars().nth(min - number).is_none();
            let allows = |end| match end == span.end {
                true => number >= min,
                false => number < max && (end > start || may_be_empty) && !dead_ends.contains(&key(end, number + 1)),
            };
            let Some(end) = self.next_end(body, attempt, &allows)? else {
                dead_ends.insert(key(start, number));
                attempts.pop();
                continue;
            };
            if end == span.end {
                if self.divide(body, start..end)? {
                    return Ok(true);
                }
            } else if !body.has_back_references || self.divide(body, start..end)? {
                attempts.push(Attempt::within(end..span.end));
            }
        }
        Ok(false)
    }
}
