//! `ts_rank` and `ts_rank_cd`. They round where PostgreSQL does, because clients compare and page by these numbers.

use std::collections::BTreeSet;

use super::POSITION_MAX;
use super::matching::{Document, entries_of};
use super::query::{Operator, Query, Word};
use super::vector::{Entry, Position};
use crate::{Environment, Result};

/// For `D` to `A`.
pub(super) const WEIGHTS: [f32; 4] = [0.1, 0.2, 0.4, 1.0];

pub(super) struct Ranking<'a> {
    pub entries: &'a [Entry<'a>],
    pub query: &'a Query,
    pub weights: [f32; 4],
    /// The bits of the argument `normalization`.
    pub method: i64,
    pub env: &'a dyn Environment,
}

/// The words of the query at one position.
type Hit<'a> = (Position, Vec<&'a Word>);

impl Document for [Hit<'_>] {
    fn positions(&self, word: &Word) -> Option<BTreeSet<u32>> {
        Some(self.iter().filter(|hit| hit.1.contains(&word)).map(|hit| hit.0.at.into()).collect())
    }
}

impl Ranking<'_> {
    fn weight(&self, position: Option<Position>) -> f32 {
        self.weights[position.map_or(0, |it| it.weight.into())]
    }

    /// For each entry that fits a word, its positions. An entry without any has one that is `None`.
    fn occurrences(&self, word: &Word) -> Vec<Vec<Option<Position>>> {
        let positions =
            |entry: Entry| entry.positions().map(Some).chain((entry.positions().len() == 0).then_some(None)).collect();
        entries_of(self.entries, word).map(positions).collect()
    }

    pub fn by_frequency(&self) -> Result<f32> {
        let mut words = self.query.words();
        words.sort_by_key(|word| &word.lexeme);
        words.dedup_by_key(|word| &word.lexeme);
        let is_conjunction = matches!(self.query, Query::Binary(Operator::And | Operator::Phrase(_), _));
        let rank = if is_conjunction && words.len() > 1 { self.of_all(&words)? } else { self.of_any(&words) };
        let rank = self.divisors(f64::log2, None).fold(rank, |rank, divisor| (f64::from(rank) / divisor) as f32);
        Ok(if self.method & 32 != 0 { rank / (rank + 1.0) } else { rank })
    }

    /// Each further occurrence of a word counts less, by the square of its number.
    fn of_any(&self, words: &[&Word]) -> f32 {
        let mut rank = 0.0_f32;
        for positions in words.iter().flat_map(|word| self.occurrences(word)) {
            let weights = Vec::from_iter(
                positions.into_iter().zip(1_u32..).map(|(it, number)| (self.weight(it), number.pow(2) as f32)),
            );
            let sum = weights.iter().map(|(weight, square)| weight / square).sum::<f32>();
            let (highest, square) = weights.into_iter().rev().max_by(|a, b| a.0.total_cmp(&b.0)).unwrap_or((0.0, 1.0));
            rank = (f64::from(rank) + f64::from(highest + sum - highest / square) / 1.644_934_066_85) as f32;
        }
        rank / words.len() as f32
    }

    /// Each pair of occurrences of two words counts, and more if they are close.
    fn of_all(&self, words: &[&Word]) -> Result<f32> {
        let (mut rank, mut earlier) = (None::<f32>, Vec::<Vec<Option<Position>>>::new());
        for word in words {
            let mut occurrences = self.occurrences(word);
            for (own, others) in occurrences.iter().flat_map(|own| earlier.iter().map(move |others| (own, others))) {
                self.env.check_interrupt()?;
                for (a, b) in own.iter().flat_map(|a| others.iter().map(move |b| (*a, *b))) {
                    let closeness = match a
                        .map_or(POSITION_MAX, |it| it.at)
                        .abs_diff(b.map_or(POSITION_MAX, |it| it.at))
                    {
                        0 if a.and(b).is_some() => continue,
                        distance @ 1..=100 => (1.0 / (1.005 + 0.05 * (f64::from(distance) / 1.5 - 2.0).exp())) as f32,
                        _ => 1e-30,
                    };
                    let pair = f64::from(self.weight(a) * self.weight(b) * closeness).sqrt() as f32;
                    rank = Some(
                        rank.map_or(pair, |rank| (1.0 - (1.0 - f64::from(rank)) * (1.0 - f64::from(pair))) as f32),
                    );
                }
            }
            earlier.extend(occurrences.pop());
        }
        Ok(rank.unwrap_or(1e-20))
    }

    fn divisors(&self, log_of_length: fn(f64) -> f64, spread: Option<f64>) -> impl Iterator<Item = f64> {
        let (length, distinct) = (
            self.entries.iter().map(|it| it.positions().len().max(1)).sum::<usize>() as f64,
            self.entries.len() as f64,
        );
        let all =
            [Some(log_of_length(length + 1.0)), Some(length), spread, Some(distinct), Some((distinct + 1.0).log2())];
        all.into_iter()
            .zip(0..)
            .filter_map(|(divisor, bit)| divisor.filter(|it| *it > 0.0 && self.method >> bit & 1 == 1))
    }

    fn hits(&self) -> Vec<Hit<'_>> {
        let mut all = Vec::new();
        for word in self.query.words() {
            let positions =
                entries_of(self.entries, word).flat_map(|entry| entry.positions().map(move |it| (it, entry.lexeme)));
            all.extend(positions.filter(|it| word.has_weight(it.0.weight)).map(|it| (it, word)));
        }
        all.sort_by_key(|it| it.0);
        all.chunk_by(|a, b| a.0 == b.0).map(|same| (same[0].0.0, same.iter().map(|it| it.1).collect())).collect()
    }

    /// Sums over the shortest runs that satisfy the query. A run counts less for each other word in it.
    pub fn by_covers(&self) -> Result<f32> {
        let (hits, mut start, mut rank, mut middles) = (self.hits(), 0, 0.0, Vec::new());
        'covers: loop {
            let mut end = start;
            while !self.query.matches(match hits.get(start..=end) {
                Some(run) => run,
                None => break 'covers,
            }) {
                self.env.check_interrupt()?;
                end += 1;
            }
            start = (start..=end).rfind(|first| self.query.matches(&hits[*first..=end])).unwrap_or(start);
            let (first, last, inner) = (hits[start].0.at, hits[end].0.at, end - start);
            let inverses: f64 = hits[start..=end].iter().map(|hit| 1.0 / f64::from(self.weight(Some(hit.0)))).sum();
            let noise = usize::from(last - first).checked_sub(inner).unwrap_or(inner / 2);
            rank += (inner + 1) as f64 / inverses / (noise + 1) as f64;
            middles.push(f64::from(first + last) / 2.0);
            start += 1;
        }
        let nearness: f64 = middles.windows(2).filter(|it| it[1] > it[0]).map(|it| 1.0 / (it[1] - it[0])).sum();
        let spread = (nearness > 0.0).then(|| middles.len() as f64 / nearness);
        let rank = self.divisors(f64::ln, spread).fold(rank, |rank, divisor| rank / divisor);
        Ok(if self.method & 32 != 0 { rank / (rank + 1.0) } else { rank } as f32)
    }
}
