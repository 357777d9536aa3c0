//! Finds the ranges in which two replicas differ, by comparing digest sums of ever smaller ranges.

use lc_core::{Span, VersionVector};

use super::catch_up::Subject;
use super::message::{SUMS_MAX, Sums, SumsAsk};
use super::tree::{MerkleTree, SUM_BYTES};
use crate::Time;

/// A comparison in progress.
#[derive(Debug)]
pub(super) struct Compare {
    subject: Subject,
    salt: u64,
    tree: MerkleTree,
    depth: u8,
    fan: u8,
    /// Hash prefixes of the current depth that have not been compared yet, in descending order.
    left: Vec<u32>,
    asked: Option<(SumsAsk, Time)>,
    /// Differing ranges, as hash prefixes one level further down.
    differ: Vec<u32>,
}

/// The result of one answer.
#[derive(Default)]
pub(super) struct Found {
    /// Ranges in which both sides have the same records.
    pub equal: Vec<Span>,
    /// The comparison is complete: these ranges differ.
    pub differ: Option<Vec<Span>>,
}

impl Compare {
    pub(super) fn new(subject: Subject, salt: u64, tree: MerkleTree) -> Compare {
        Compare { subject, salt, tree, depth: 0, fan: 0, left: vec![0], asked: None, differ: Vec::new() }
    }

    /// Starts the comparison over, for another peer or a newer scan.
    pub(super) fn reset(&mut self) {
        (self.depth, self.fan, self.left, self.asked) = (0, 0, vec![0], None);
        self.differ.clear();
    }

    /// The next request, or the last one again if it stayed unanswered for `timeout`.
    pub(super) fn ask(&mut self, now: Time, timeout: Time) -> Option<SumsAsk> {
        if let Some((ask, at)) = &mut self.asked {
            if now.saturating_sub(*at) < timeout {
                return None;
            }
            *at = now;
            return Some(ask.clone());
        }
        let at_once = (SUMS_MAX >> self.fan).max(1).min(self.left.len());
        let prefixes: Vec<u32> = self.left.split_off(self.left.len() - at_once).into_iter().rev().collect();
        let (depth, fan, bits) = (self.depth, self.fan, self.tree.bits());
        let Subject { table, placement, at_least } = self.subject.clone();
        let ask = SumsAsk { table, salt: self.salt, bits, depth, fan, prefixes, placement, at_least };
        self.asked = Some((ask.clone(), now));
        Some(ask)
    }

    /// Takes the answer to the outstanding request. `None`: the answer belongs to another request, or contains no sums.
    pub(super) fn take(&mut self, sums: &Sums) -> Option<(Found, VersionVector)> {
        let (ask, _) = self.asked.as_ref()?;
        let vector = sums.vector.clone()?;
        let fits = (sums.salt, sums.depth, sums.fan) == (ask.salt, ask.depth, ask.fan)
            && ask.prefixes.first() == Some(&sums.first)
            && sums.sums.len() == (ask.prefixes.len() << ask.fan) * SUM_BYTES;
        if !fits {
            return None;
        }
        let (ask, _) = self.asked.take()?;
        let mut found = Found::default();
        let parts = ask.prefixes.iter().flat_map(|prefix| (0..1u32 << ask.fan).map(move |at| (prefix << ask.fan) + at));
        for (part, theirs) in parts.zip(sums.sums.as_chunks::<SUM_BYTES>().0) {
            let depth = ask.depth + ask.fan;
            match self.tree.sum(depth, part) == *theirs {
                true => append(&mut found.equal, MerkleTree::span(depth, part)),
                false => self.differ.push(part),
            }
        }
        if self.left.is_empty() {
            found.differ = self.descend();
        }
        Some((found, vector))
    }

    /// Goes one level further down. Returns the differing ranges if a finer comparison would gain nothing.
    fn descend(&mut self) -> Option<Vec<Span>> {
        self.depth += self.fan;
        let differ = std::mem::take(&mut self.differ);
        let most = self.depth > FAN_FIRST && differ.len() * 2 > 1 << self.depth;
        if self.depth == self.tree.bits() && self.fan + self.depth > 0 || differ.is_empty() || most {
            let mut spans = Vec::new();
            differ.iter().for_each(|&part| append(&mut spans, MerkleTree::span(self.depth, part)));
            return Some(spans);
        }
        if self.depth == self.tree.bits() {
            return Some(vec![Span::all()]);
        }
        self.fan = if self.depth == 0 { FAN_FIRST } else { FAN }.min(self.tree.bits() - self.depth);
        self.left = differ.into_iter().rev().collect();
        None
    }
}

/// Appends a range, merging it with an adjacent last one.
fn append(spans: &mut Vec<Span>, span: Span) {
    match spans.last_mut() {
        Some(last) if last.to == span.from && !span.from.is_empty() => last.to = span.to,
        _ => spans.push(span),
    }
}

/// The first sum covers all records; the second request compares 1024 parts, which cost 6 KB.
const FAN_FIRST: u8 = 10;
/// After that each differing range is cut into four parts: this fan-out costs the fewest bytes for the precision that
/// it gains.
const FAN: u8 = 2;
