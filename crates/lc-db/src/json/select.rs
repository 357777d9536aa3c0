//! Evaluates a path over the cells of a document. A library's evaluator would need the whole document in memory, and
//! could not be stopped.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::rc::Rc;

use lc_crdt::document::Shape;
use regex::{Regex, RegexBuilder};
use rsonpath_syntax::ComparisonOp;

use super::path::{Filter, Operand, Query, Segment, Selector};
use super::text::Json;
use crate::Error;
use crate::view::json::{Document, Item};

type Items = Vec<Rc<Item>>;

impl Document<'_> {
    /// The values that a path selects, in the order of RFC 9535.
    pub(crate) fn select(&self, root: &Rc<Item>, segments: &[Segment]) -> Result<Items, Error> {
        Selection { document: self, root, patterns: BTreeMap::new() }.follow(root, segments)
    }
}

struct Selection<'a> {
    document: &'a Document<'a>,
    root: &'a Rc<Item>,
    /// `None` for an invalid regular expression, which matches nothing.
    patterns: BTreeMap<String, Option<Regex>>,
}

impl Selection<'_> {
    fn follow(&mut self, start: &Rc<Item>, segments: &[Segment]) -> Result<Items, Error> {
        let mut found = vec![start.clone()];
        for segment in segments {
            let mut pending: Items = found.drain(..).rev().collect();
            while let Some(item) = pending.pop() {
                for selector in segment.selectors.iter().take_while(|_| !item.is(Shape::Scalar)) {
                    self.spend(0)?;
                    found.extend(self.apply(&item, selector)?);
                    if found.len() > MATCHES_MAX {
                        return Err(Error::caller("the path matches too many values; use a more specific path"));
                    }
                }
                if segment.is_descendant {
                    pending.extend(self.document.children(&item)?.into_iter().rev());
                }
            }
            if found.is_empty() {
                break;
            }
        }
        Ok(found)
    }

    fn apply(&mut self, item: &Rc<Item>, selector: &Selector) -> Result<Items, Error> {
        let document = self.document;
        match selector {
            Selector::Name(name) => document.member(item, name.as_bytes()).map(Vec::from_iter),
            Selector::Index(index) => document.element(item, *index).map(Vec::from_iter),
            Selector::Slice { step, .. } if *step == 0 || !item.is(Shape::Array) => Ok(Vec::new()),
            Selector::Slice { start, end, step } => Ok(slice(document.children(item)?, *start, *end, *step)),
            Selector::All => document.children(item),
            Selector::Filter(filter) => {
                let accepted = |child| self.accepts(&child, filter).map(|yes| yes.then_some(child)).transpose();
                document.children(item)?.into_iter().filter_map(accepted).collect()
            }
        }
    }

    fn accepts(&mut self, item: &Rc<Item>, filter: &Filter) -> Result<bool, Error> {
        self.spend(0)?;
        match filter {
            Filter::Or(left, right) => Ok(self.accepts(item, left)? || self.accepts(item, right)?),
            Filter::And(left, right) => Ok(self.accepts(item, left)? && self.accepts(item, right)?),
            Filter::Not(inner) => Ok(!self.accepts(item, inner)?),
            Filter::Exists(query) => Ok(!self.query(item, query)?.is_empty()),
            Filter::Compare(left, operator, right) => self.compares(item, left, *operator, right),
            Filter::Matches(text, pattern) => self.matches(item, text, pattern),
        }
    }

    fn compares(&mut self, item: &Rc<Item>, left: &Operand, by: ComparisonOp, right: &Operand) -> Result<bool, Error> {
        // As in Redis, a comparison with a missing value is false, also `!=`.
        let Some((left, right)) = self.operand(item, left)?.zip(self.operand(item, right)?) else { return Ok(false) };
        let (is_equal, is) = (left.equals(&right, false), |order| left.compare(&right) == Some(order));
        Ok(match by {
            ComparisonOp::EqualTo => is_equal,
            ComparisonOp::NotEqualTo => !is_equal,
            ComparisonOp::LessThan => is(Ordering::Less),
            ComparisonOp::GreaterThan => is(Ordering::Greater),
            ComparisonOp::LesserOrEqualTo => is_equal || is(Ordering::Less),
            ComparisonOp::GreaterOrEqualTo => is_equal || is(Ordering::Greater),
        })
    }

    fn matches(&mut self, item: &Rc<Item>, text: &Operand, pattern: &Operand) -> Result<bool, Error> {
        let operands = [self.operand(item, text)?, self.operand(item, pattern)?];
        let [Some(text), Some(pattern)] = operands.map(|operand| operand?.string()) else { return Ok(false) };
        // A counted repetition makes a short pattern as slow as a long one.
        let states = if pattern.contains('{') { PATTERN_BYTES_MAX } else { pattern.len() };
        self.spend(text.len() * (1 + states / 16))?;
        if !self.patterns.contains_key(&pattern) {
            self.spend(COMPILED_BYTES_MAX)?;
        }
        let regex = self.patterns.entry(pattern).or_insert_with_key(|pattern| {
            let mut builder = RegexBuilder::new(Some(pattern).filter(|it| it.len() <= PATTERN_BYTES_MAX)?);
            builder.size_limit(COMPILED_BYTES_MAX).dfa_size_limit(COMPILED_BYTES_MAX).build().ok()
        });
        Ok(regex.as_ref().is_some_and(|regex| regex.is_match(&text)))
    }

    fn operand(&mut self, item: &Rc<Item>, operand: &Operand) -> Result<Option<Json>, Error> {
        match operand {
            Operand::Literal(value) => Ok(Some(value.clone())),
            Operand::Query(query) => self.query(item, query)?.first().map(|it| self.document.value(it)).transpose(),
        }
    }

    fn query(&mut self, item: &Rc<Item>, query: &Query) -> Result<Items, Error> {
        self.follow(if query.is_relative { item } else { self.root }, &query.segments)
    }

    /// Counts work that reads no row.
    fn spend(&self, bytes: usize) -> Result<(), Error> {
        self.document.view.charge(1 + bytes / 1024)?;
        self.document.visit(bytes)
    }
}

fn slice(mut elements: Items, mut start: i64, mut end: Option<i64>, step: i64) -> Items {
    if step < 0 {
        elements.reverse();
        (start, end) = (!start, end.map(|end| !end));
    }
    let length = elements.len() as i64;
    let [start, end] = [start, end.unwrap_or(length)].map(|at| (if at < 0 { at + length } else { at }).max(0) as usize);
    elements.into_iter().take(end).skip(start).step_by(step.unsigned_abs() as usize).collect()
}

/// They take about 200 MB.
const MATCHES_MAX: usize = 1 << 20;
const PATTERN_BYTES_MAX: usize = 4096;
const COMPILED_BYTES_MAX: usize = 1 << 20;
