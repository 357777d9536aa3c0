//! Compares two values as commands show them, whatever their encodings.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use crate::{Stream, StreamId, Value};

impl Value {
    /// The first difference from another value, in words. Ignores what Redis does not replicate exactly either: the
    /// times and delivery counts of consumer groups, and consumers without pending entries.
    pub fn difference(&self, other: &Value) -> Option<&'static str> {
        let (is_same, difference) = match (self, other) {
            (Value::String(a), Value::String(b)) => {
                (a == b || registers(a).is_some_and(|a| Some(a) == registers(b)), "the strings differ")
            }
            (Value::List(a), Value::List(b)) => (a == b, "the elements differ"),
            (Value::Set(a), Value::Set(b)) => (BTreeSet::from_iter(a) == BTreeSet::from_iter(b), "the members differ"),
            (Value::Hash(a), Value::Hash(b)) => (BTreeSet::from_iter(a) == BTreeSet::from_iter(b), "the fields differ"),
            (Value::Sorted(a), Value::Sorted(b)) => {
                let scores: BTreeMap<&[u8], f64> = a.iter().map(|(member, score)| (&member[..], *score)).collect();
                let has = |(member, b): &(Vec<u8>, f64)| scores.get(&member[..]).is_some_and(|a| is_near(*a, *b));
                (a.len() == b.len() && b.iter().all(has), "the members or scores differ")
            }
            (Value::Stream(a), Value::Stream(b)) if (&a.entries, a.last_id) != (&b.entries, b.last_id) => {
                (false, "the entries differ")
            }
            (Value::Stream(a), Value::Stream(b)) => (groups(a) == groups(b), "the consumer groups differ"),
            (Value::Json(a), Value::Json(b)) => {
                let parsed = || serde_json::from_slice(a).ok().zip(serde_json::from_slice(b).ok());
                (a == b || parsed().is_some_and(|(a, b)| is_same_json(&a, &b)), "the documents differ")
            }
            _ => (false, "the types differ"),
        };
        (!is_same).then_some(difference)
    }
}

/// Fractions that were added in another order differ in their last digits. Whole scores, such as geohashes, must be equal.
fn is_near(a: f64, b: f64) -> bool {
    a == b || (a.fract() != 0.0 || b.fract() != 0.0) && (a - b).abs() <= a.abs().min(b.abs()) * 1e-13
}

/// Redis prints numbers in its own way, adds them as floats, and may reorder members when it removes one.
fn is_same_json(a: &Json, b: &Json) -> bool {
    match (a, b) {
        (Json::Array(a), Json::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same_json(a, b)),
        (Json::Object(a), Json::Object(b)) => {
            a.len() == b.len() && a.iter().all(|(name, a)| b.get(name).is_some_and(|b| is_same_json(a, b)))
        }
        _ if a.is_f64() || b.is_f64() => a.as_f64().zip(b.as_f64()).is_some_and(|(a, b)| is_near(a, b)),
        _ => a == b,
    }
}

/// A group's position, and the owner of each pending entry.
type Progress<'a> = (StreamId, BTreeMap<StreamId, &'a [u8]>);

fn groups(stream: &Stream) -> BTreeMap<&[u8], Progress<'_>> {
    let mut groups = BTreeMap::new();
    for group in &stream.groups {
        let owned = group.consumers.iter().flat_map(|it| it.pending.iter().map(|entry| (entry.id, &it.name[..])));
        groups.insert(&group.name[..], (group.last_id, owned.collect()));
    }
    groups
}

/// The registers of a HyperLogLog value, which has a dense and a sparse encoding, and a cached count in its header.
fn registers(text: &[u8]) -> Option<Vec<u8>> {
    const COUNT: usize = 1 << 14;
    let (header, mut body) = text.split_at_checked(16).filter(|_| text.starts_with(b"HYLL"))?;
    let mut registers = Vec::with_capacity(COUNT);
    if header[4] == 0 {
        let (triples, []) = body.as_chunks::<3>() else { return None };
        for &[a, b, c] in triples {
            registers.extend([0, 6, 12, 18].map(|shift| (u32::from_le_bytes([a, b, c, 0]) >> shift) as u8 & 63));
        }
        body = &[];
    }
    while let Some(&opcode) = body.split_off_first().filter(|_| registers.len() <= COUNT) {
        let (value, run) = match opcode {
            0..0x40 => (0, u16::from(opcode)),
            0x40..0x80 => (0, u16::from_be_bytes([opcode & 0x3f, *body.split_off_first()?])),
            _ => (((opcode >> 2) & 0x1f) + 1, u16::from(opcode & 3)),
        };
        registers.extend(std::iter::repeat_n(value, usize::from(run) + 1));
    }
    (registers.len() == COUNT).then_some(registers)
}
