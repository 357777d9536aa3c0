//! The cells that hold the expiry times of hash fields, and their merge rule.
//!
//! A *choice* is the time that one write chose, with the timestamps of the field's values that the write saw. A value
//! that no choice saw was set concurrently, and `HSET` removes an expiry, so that field does not expire. Otherwise the
//! latest choice wins, where "never" is latest of all. This is the rule for keys.
//!
//! ```text
//! 0 field                    -> Unix ms (8 bytes, big-endian; all ones: never), then a timestamp for each seen value
//! 1 Unix ms (8 bytes) field  -> empty: the hash's fields by time, written and removed together with the choice
//! ```

use lc_crdt::{Cell, Kind, Op, Sibling};

/// The bytes that a cell's name has beside the field.
pub(crate) const NAME_BYTES: usize = 9;

/// The name of the cell that has a hash field's expiry.
pub fn choice_name(field: &[u8]) -> Vec<u8> {
    [&[CHOICE], field].concat()
}

/// The field, if this is the name of a choice.
pub(crate) fn field_of(name: &[u8]) -> Option<&[u8]> {
    name.strip_prefix(&[CHOICE])
}

pub(crate) fn index_name(at_ms: u64, field: &[u8]) -> Vec<u8> {
    [&[INDEX][..], &at_ms.to_be_bytes(), field].concat()
}

pub(crate) fn parse_index_name(name: &[u8]) -> Option<(u64, &[u8])> {
    let (at_ms, field) = name.strip_prefix(&[INDEX])?.split_first_chunk()?;
    Some((u64::from_be_bytes(*at_ms), field))
}

/// A choice for a field whose cell is `seen`.
pub(crate) fn choice(at_ms: Option<u64>, seen: &Cell) -> Vec<u8> {
    let stamps = seen.siblings.iter().map(|value| value.hlc.0);
    std::iter::once(at_ms.unwrap_or(NEVER)).chain(stamps).flat_map(u64::to_be_bytes).collect()
}

pub(crate) fn time_of(choice: &[u8]) -> Option<u64> {
    choice.first_chunk().map(|at_ms| u64::from_be_bytes(*at_ms)).filter(|&at_ms| at_ms != NEVER)
}

/// When a field expires, given its own cell and that of its choices.
pub(crate) fn merged(field: &Cell, choices: &Cell) -> Option<u64> {
    let saw = |choice: &Sibling, value: &Sibling| {
        let mut stamps = choice.value.as_chunks::<8>().0.iter().skip(1);
        choice.dot == value.dot || stamps.any(|stamp| u64::from_be_bytes(*stamp) == value.hlc.0)
    };
    let all_seen = field.siblings.iter().all(|value| choices.siblings.iter().any(|choice| saw(choice, value)));
    let latest = choices.siblings.iter().map(|choice| time_of(&choice.value).unwrap_or(NEVER)).max();
    latest.filter(|&at_ms| all_seen && at_ms != NEVER)
}

/// Whether two ops remove an expired field. `HDEL` removes a field after its expiry, and not before.
pub(crate) fn removes_expired(op: &Op, next: &Op) -> bool {
    let (Op::Remove { at, .. }, Op::Remove { at: next, .. }) = (op, next) else { return false };
    let field = || field_of(&next.field).or_else(|| parse_index_name(&next.field).map(|(_, field)| field));
    (at.kind, next.kind) == (Kind::Hash, Kind::FieldExpiry) && at.key == next.key && field() == Some(&at.field[..])
}

const CHOICE: u8 = 0;
const INDEX: u8 = 1;
const NEVER: u64 = u64::MAX;
