//! The expected result, computed from the commands alone: a write is kept unless a later one saw it, values are ordered
//! by their stamps, increments add up, and the latest expiry of a key holds. This model has no cells, running totals or
//! resets.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Dot, Hlc, VersionVector};
use lc_crdt::Entry;
use proptest::prelude::{BoxedStrategy, Strategy, prop_oneof};

use super::history::line;

/// All committed writes.
#[derive(Default)]
pub struct Intents {
    writes: Vec<Write>,
    cells: BTreeSet<Cell>,
}

/// The command that reads a cell, and its arguments, such as `HGET` and `h x` for `HSET h x 1`.
type Cell = (&'static str, String);

struct Write {
    dot: Dot,
    hlc: Hlc,
    deps: VersionVector,
    /// The target of the write: everything (empty), a key, or an element of a key.
    about: Vec<String>,
    what: What,
    /// The expiry that the write chooses for its key, Unix ms; `None`: it chooses none.
    ends_ms: Option<u64>,
    carried_ms: Option<u64>,
}

/// The effect on the value. Numbers are counted in hundredths, so that fractions add up exactly.
#[derive(Clone, Copy)]
enum What {
    Put(i64),
    Add(i64),
    Remove,
    /// The value stays as it is: `PEXPIREAT`, `PERSIST`.
    Keep,
}

impl Intents {
    /// Records a command that became an entry.
    pub fn note(&mut self, command: &str, entry: &Entry) {
        let words: Vec<&str> = command.split(' ').collect();
        let ms = |word: &str| word.parse::<u64>().expect("a time in the template");
        let number = |word: &str| {
            let number: f64 = word.parse().expect("a number in the template");
            (number * 100.0).round() as i64
        };
        let ends_ms = match *words.as_slice() {
            ["SET", .., "PXAT", end] | ["PEXPIREAT", _, end] => Some(ms(end)),
            ["SET" | "PERSIST", ..] => Some(NEVER),
            _ => None,
        };
        let (about, what, read) = match *words.as_slice() {
            ["PEXPIREAT", key, _] | ["PERSIST", key] => (vec![key], What::Keep, "PEXPIRETIME"),
            ["SET", key, value, ..] => (vec![key], What::Put(number(value)), "GET"),
            ["INCRBY" | "INCRBYFLOAT", key, by] => (vec![key], What::Add(number(by)), "GET"),
            ["HSET", key, field, value] => (vec![key, field], What::Put(number(value)), "HGET"),
            ["HINCRBY" | "HINCRBYFLOAT", key, field, by] => (vec![key, field], What::Add(number(by)), "HGET"),
            ["SADD", key, member] => (vec![key, member], What::Put(100), "SISMEMBER"),
            ["ZADD", key, score, member] => (vec![key, member], What::Put(number(score)), "ZSCORE"),
            ["ZINCRBY", key, by, member] => (vec![key, member], What::Add(number(by)), "ZSCORE"),
            ["HDEL" | "SREM" | "ZREM", key, element] => (vec![key, element], What::Remove, ""),
            ["DEL", key] => (vec![key], What::Remove, ""),
            ["FLUSHALL"] => (Vec::new(), What::Remove, ""),
            _ => panic!("a command without a rule: {command}"),
        };
        if !read.is_empty() {
            self.cells.insert((read, about.join(" ")));
        }
        let about = about.into_iter().map(str::to_owned).collect();
        let (dot, hlc, deps) = (entry.dot, entry.hlc, entry.deps.clone());
        let write = Write { dot, hlc, deps, about, what, ends_ms, carried_ms: None };
        self.writes.push(Write { carried_ms: carried_ms(&write, &self.writes), ..write });
    }

    /// For each cell that was ever written, the command that reads it and the expected answer.
    pub fn expected(&self) -> BTreeMap<String, String> {
        self.cells.iter().map(|(read, cell)| (format!("{read} {cell}"), self.value(read, cell))).collect()
    }

    fn value(&self, read: &str, cell: &str) -> String {
        let address: Vec<&str> = cell.split(' ').collect();
        // The removal of a key, or of everything, affects every cell below it.
        let is_about = |write: &&Write| {
            write.about.len() <= address.len() && address.iter().zip(&write.about).all(|(a, b)| a == b)
        };
        let about: Vec<&Write> = self.writes.iter().filter(is_about).collect();
        let kept = values(&about);
        if read == "PEXPIRETIME" {
            return if kept.is_empty() { "-2".to_owned() } else { ends(&about) };
        }
        let put =
            |write: &Write| if let What::Put(value) = write.what { Some((write.hlc, write.dot, value)) } else { None };
        let added = |write: &Write| if let What::Add(by) = write.what { Some(by) } else { None };
        let winner = kept.iter().filter_map(|write| put(write)).max();
        let increments: Vec<i64> = kept.iter().filter_map(|write| added(write)).collect();
        match (winner, increments.as_slice()) {
            (None, []) if read == "SISMEMBER" => "0".to_owned(),
            (None, []) => "nil".to_owned(),
            (winner, increments) => {
                let sum = winner.map_or(0, |(_, _, value)| value) + increments.iter().sum::<i64>();
                (sum as f64 / 100.0).to_string()
            }
        }
    }
}

/// Values and increments that no write replaced.
fn values<'a>(writes: &[&'a Write]) -> Vec<&'a Write> {
    let replaced = |write: &Write| {
        writes.iter().any(|later| later.saw(write) && matches!(later.what, What::Put(_) | What::Remove))
    };
    writes
        .iter()
        .copied()
        .filter(|write| matches!(write.what, What::Put(_) | What::Add(_)) && !replaced(write))
        .collect()
}

fn ends(writes: &[&Write]) -> String {
    Some(end_ms(writes)).filter(|&ms| ms != NEVER).map_or("-1".to_owned(), |ms| ms.to_string())
}

/// When a key ends: the latest choice of expiry that no later choice and no removal saw. Without one, the latest that
/// a surviving increment has carried.
fn end_ms(writes: &[&Write]) -> u64 {
    let removes = |later: &Write| matches!(later.what, What::Remove | What::Put(_)) || revives(later, writes);
    let survives = |write: &Write, replaces: &dyn Fn(&Write) -> bool| {
        !writes.iter().any(|later| later.saw(write) && (removes(later) || replaces(later)))
    };
    let choices = writes.iter().filter(|write| survives(write, &|later| later.ends_ms.is_some()));
    let carriers = writes.iter().filter(|write| survives(write, &|later| later.carried_ms.is_some()));
    let carried = || carriers.filter_map(|write| write.carried_ms).max();
    choices.filter_map(|write| write.ends_ms).max().or_else(carried).unwrap_or(NEVER)
}

/// The expiry that an increment has seen. If it recreates its key, it carries that the key has none.
fn carried_ms(write: &Write, writes: &[Write]) -> Option<u64> {
    let is_seen = |other: &&Write| write.saw(other) && (other.about.is_empty() || other.about == write.about);
    let seen = Vec::from_iter(writes.iter().filter(is_seen));
    let end_ms = Some(end_ms(&seen)).filter(|ms| *ms != NEVER && matches!(write.what, What::Add(_)))?;
    Some(if revives(write, &seen) { NEVER } else { end_ms })
}

/// Whether an increment recreated its key, so that the key does not inherit an earlier expiry.
fn revives(write: &Write, writes: &[&Write]) -> bool {
    let seen: Vec<&Write> = writes.iter().copied().filter(|other| write.saw(other)).collect();
    matches!(write.what, What::Add(_)) && values(&seen).is_empty()
}

impl Write {
    fn saw(&self, other: &Write) -> bool {
        if self.dot.replica == other.dot.replica { self.dot.seq > other.dot.seq } else { self.deps.covers(other.dot) }
    }
}

const NEVER: u64 = u64::MAX;

/// Commands that the model covers: a single write each, and one type for each key.
pub fn plain_commands() -> BoxedStrategy<Vec<String>> {
    prop_oneof![5 => line(STRING), 3 => line(HASH), 2 => line(SET), 3 => line(SORTED_SET), 1 => line(&["FLUSHALL"])]
        .prop_map(|line| vec![line])
        .boxed()
}

const STRING: &[&str] = &[
    "SET n NUMBER",
    "SET n NUMBER PXAT 6000000",
    "INCRBY n NUMBER",
    "INCRBY n AMOUNT",
    "INCRBYFLOAT n FRACTION",
    "DEL n",
    "PEXPIREAT n 5000000",
    "PEXPIREAT n 7000000",
    "PERSIST n",
];
const HASH: &[&str] = &[
    "HSET h FIELD NUMBER",
    "HINCRBY h FIELD NUMBER",
    "HINCRBY h FIELD AMOUNT",
    "HINCRBYFLOAT h FIELD FRACTION",
    "HDEL h FIELD",
    "DEL h",
];
const SET: &[&str] = &["SADD s FIELD", "SREM s FIELD", "DEL s"];
const SORTED_SET: &[&str] =
    &["ZADD q NUMBER FIELD", "ZINCRBY q NUMBER FIELD", "ZINCRBY q AMOUNT FIELD", "ZREM q FIELD", "DEL q"];
