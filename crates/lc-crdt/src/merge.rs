//! Merges the concurrent values of one string: the rule belongs to the table, and is evaluated when the string is read
//! or replaced.
//!
//! Whatever the rule, replicas keep every value until a write that saw it replaces it. A rule never changes rows by
//! itself, so replicas that learn of a new rule at different times stay equal.
//!
//! Every rule looks at the whole list at once and chooses by its contents, never by its order, so all rules commute and
//! can be repeated. `max`, `min` and `union` also associate: merging a merged value again changes nothing. Choices by
//! time, as in `lww` and in document fields without another rule, associate as far as stamps do: a merged value that is
//! written back carries the stamp of that write.
//!
//! Numbers in JSON: whole numbers of 64 bits, and fractions with up to fifteen digits and no exponent, stay as they
//! are. Other floats may change in the last digit during a merge, the same in every region. If such a float is an
//! element of a union and is written back, it may stand beside the original one.

pub(crate) mod exact;
mod function;

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::Value;

use crate::json_rules::{JsonRules, order};
use crate::{Number, Sibling};

pub use function::{FunctionFailures, MergeFunction};

/// A table's `merge` dial.
#[derive(Clone, PartialEq, Debug, Default)]
pub enum Merge {
    /// Counters add up, sets and maps keep what was added, strings are last-writer-wins.
    #[default]
    Typed,
    /// The highest (hybrid logical clock, dot) wins; increments are plain writes.
    Lww,
    /// All concurrent values are shown, until a write names those that it replaces.
    Siblings,
    /// The highest value wins, written later or not. Numbers compare as numbers, and are lower than all else, which
    /// compares byte by byte.
    Max,
    /// The lowest value wins, in the same order.
    Min,
    /// Values are JSON arrays; the result is the union of their elements.
    Union,
    /// Values are JSON documents, merged field by field.
    Json(Arc<JsonRules>),
    /// A Lua function computes the value from all concurrent values.
    Function(Arc<MergeFunction>),
}

/// Concurrent values merged into one.
#[derive(Clone, PartialEq, Debug)]
pub struct Merged {
    /// The value that a reader sees. If there is only one distinct value, it is that value as written. A value combined
    /// from several is compact JSON with sorted keys, and may exceed the size limit for writes.
    pub value: Bytes,
    /// The sibling whose value this is; for a combined value, the latest sibling.
    pub winner: usize,
    /// Siblings of which some part is missing in the value.
    pub losers: Vec<usize>,
}

impl Merge {
    /// Merges the siblings of a cell; `None` if there are none.
    ///
    /// A function is not run here, but by [`MergeFunction::merge`]. Its result may lack a part of any sibling, so all of
    /// them count as losers, and the value is the newest one.
    pub fn of(&self, siblings: &[Sibling]) -> Option<Merged> {
        let latest = (0..siblings.len()).max_by_key(|&at| by_time(&siblings[at]))?;
        if siblings.iter().all(|sibling| sibling.value == siblings[latest].value) {
            return Some(one_of(siblings, latest));
        }
        Some(match self {
            Merge::Typed | Merge::Lww | Merge::Siblings => one_of(siblings, latest),
            Merge::Max | Merge::Min => one_of(siblings, self.best(siblings)?),
            Merge::Union => union(siblings, latest),
            Merge::Json(rules) => documents(rules, siblings, latest),
            Merge::Function(_) => Merged { losers: (0..siblings.len()).collect(), ..one_of(siblings, latest) },
        })
    }

    /// The winner and the losers of [`Merge::of`], in a time that a node's lock may be held for. Large documents are not
    /// parsed, so each of them counts as a loser: it may have lost a field.
    pub fn winner_and_losers(&self, siblings: &[Sibling]) -> Option<(usize, Vec<usize>)> {
        let is_small = siblings.iter().map(|sibling| sibling.value.len()).sum::<usize>() <= PARSED_BYTES_MAX;
        if is_small || !self.parses_values() {
            return self.of(siblings).map(|merged| (merged.winner, merged.losers));
        }
        let Merged { winner, losers, .. } = Merge::Lww.of(siblings)?;
        let may_lose = |&at: &usize| *self != Merge::Union || std::str::from_utf8(&siblings[at].value).is_err();
        Some((winner, if losers.is_empty() { losers } else { (0..siblings.len()).filter(may_lose).collect() }))
    }

    /// Whether checking or merging a value parses it as JSON, which is far slower than copying it.
    pub fn parses_values(&self) -> bool {
        matches!(self, Merge::Union | Merge::Json(_))
    }

    /// Whether increments, fields and members are kept as such (`typed`, and element by element `lww`).
    pub fn keeps_types(&self) -> bool {
        matches!(self, Merge::Typed | Merge::Lww)
    }

    /// Checks whether a value fits the rule. The error says why not, and which value would fit.
    pub fn check_value(&self, value: &[u8]) -> Result<(), String> {
        match self {
            Merge::Typed | Merge::Lww | Merge::Siblings | Merge::Max | Merge::Min | Merge::Function(_) => Ok(()),
            Merge::Union => match parsed(value)? {
                Value::Array(_) => Ok(()),
                other => Err(format!(
                    "merge=union needs a JSON array, such as [\"a\"]; the value is {}",
                    order::what(&other)
                )),
            },
            Merge::Json(rules) => rules.check(&parsed(value)?),
        }
    }

    /// The rule's name, as in the `merge` dial.
    pub fn name(&self) -> &'static str {
        match self {
            Merge::Typed => "typed",
            Merge::Lww => "lww",
            Merge::Siblings => "siblings",
            Merge::Max => "max",
            Merge::Min => "min",
            Merge::Union => "union",
            Merge::Json(_) => "json",
            Merge::Function(_) => "lua",
        }
    }

    /// Whether a new value replaces the current one. Only under `max` and `min` can a later value lose. If both are
    /// equal as numbers, the later one wins, as it does among siblings.
    pub fn beats(&self, new: &[u8], standing: &[u8]) -> bool {
        match self {
            Merge::Max => compare(new, standing) != Ordering::Less,
            Merge::Min => compare(new, standing) != Ordering::Greater,
            _ => true,
        }
    }

    /// The sibling with the highest or lowest value; of equal ones the latest.
    fn best(&self, siblings: &[Sibling]) -> Option<usize> {
        (0..siblings.len()).max_by(|&one, &other| {
            let (one, other) = (&siblings[one], &siblings[other]);
            let upward = compare(&one.value, &other.value);
            let order = if *self == Merge::Min { upward.reverse() } else { upward };
            order.then_with(|| by_time(one).cmp(&by_time(other)))
        })
    }
}

fn by_time(sibling: &Sibling) -> impl Ord + use<> {
    (sibling.hlc, sibling.dot)
}

fn one_of(siblings: &[Sibling], winner: usize) -> Merged {
    let losers = (0..siblings.len()).filter(|&at| siblings[at].value != siblings[winner].value).collect();
    Merged { value: siblings[winner].value.clone(), winner, losers }
}

/// Orders numbers by value, then all other values byte by byte.
fn compare(one: &[u8], other: &[u8]) -> Ordering {
    match (Number::parse_exact(one), Number::parse_exact(other)) {
        (Some(one), Some(other)) => one.compare(other),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (None, None) => one.cmp(other),
    }
}

fn parsed(value: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(value).map_err(|error| format!("the value is not valid JSON: {error}"))
}

fn union(siblings: &[Sibling], winner: usize) -> Merged {
    let mut elements = Vec::new();
    let mut losers = Vec::new();
    for (at, sibling) in siblings.iter().enumerate() {
        match serde_json::from_slice(&sibling.value) {
            Ok(Value::Array(of_sibling)) => elements.extend(of_sibling),
            Ok(other) => elements.push(other),
            // The value was written before the table had this rule. Text becomes a string element; other bytes cannot
            // be kept unchanged.
            Err(_) => {
                if std::str::from_utf8(&sibling.value).is_err() {
                    losers.push(at);
                }
                elements.push(Value::String(String::from_utf8_lossy(&sibling.value).into_owned()));
            }
        }
    }
    order::sort_distinct(&mut elements);
    Merged { value: Value::Array(elements).to_string().into(), winner, losers }
}

fn documents(rules: &JsonRules, siblings: &[Sibling], latest: usize) -> Merged {
    let mut at_by_time: Vec<usize> = (0..siblings.len()).collect();
    at_by_time.sort_by_key(|&at| by_time(&siblings[at]));
    let read = |&at: &usize| serde_json::from_slice::<Value>(&siblings[at].value).ok().filter(Value::is_object);
    let Some(oldest_first) = at_by_time.iter().map(read).collect::<Option<Vec<Value>>>() else {
        // Only documents have fields to merge, so if one value is no document, the latest value wins as a whole.
        return one_of(siblings, latest);
    };
    let (document, lost) = rules.merge(&oldest_first);
    let mut losers: Vec<usize> = lost.into_iter().map(|rank| at_by_time[rank]).collect();
    losers.sort_unstable();
    Merged { value: document.to_string().into(), winner: latest, losers }
}

/// Merging so much JSON takes up to about 20 ms.
const PARSED_BYTES_MAX: usize = 256 << 10;

#[cfg(test)]
mod tests;
