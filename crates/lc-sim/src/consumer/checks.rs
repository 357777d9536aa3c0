//! Compares a consumer that has caught up with the executed writes, and with a node's rows.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Dot, VersionVector};
use lc_crdt::{Entry, Kind, Op, Visible};
use lc_db::{Error, View};
use lc_member::Member;
use lc_member::changes::Value;
use lc_policy::{Ack, KeyClass, Tables};

use super::{Consumer, Copied};
use crate::cluster::Machine;
use crate::plain_rows::PlainRows;

type Finding = (&'static str, String);

/// The first finding of each check.
pub(super) fn all(consumer: &Consumer, machine: &Machine, executed: &BTreeMap<Dot, Entry>) -> Vec<Finding> {
    let Some(member) = &machine.member else { return Vec::new() };
    let (tables, applied) = (&machine.tables, member.snapshot().applied);
    let found = [
        missed(consumer, tables, &applied, executed),
        out_of_order(consumer, executed),
        invalid(consumer, tables, &applied),
        consumer.has_records.then(|| wrong_copy(consumer, member, tables)).flatten(),
    ];
    found.into_iter().flatten().collect()
}

fn is_of_table(consumer: &Consumer, tables: &Tables, key: &[u8]) -> bool {
    tables.of_key(key).name == consumer.table && KeyClass::of(key) == KeyClass::Record
}

/// Every op that counts has been delivered.
fn missed(
    consumer: &Consumer,
    tables: &Tables,
    applied: &VersionVector,
    executed: &BTreeMap<Dot, Entry>,
) -> Option<Finding> {
    // A crash loses entries that were not durable, and the next entry names the last one that was.
    let mut last = applied.clone().iter().collect::<BTreeMap<_, _>>();
    for entry in executed.values().rev() {
        if last.get(&entry.dot.replica) != Some(&entry.dot.seq) || consumer.start.covers(entry.dot) {
            continue;
        }
        last.insert(entry.dot.replica, entry.prev_seq);
        let is_ours =
            |op: &&Op| op.key().map_or(matches!(op, Op::Clear { .. }), |it| is_of_table(consumer, tables, it));
        for (index, op) in entry.ops.iter().filter(is_ours).enumerate() {
            let is_discarded = op.key().is_some_and(|key| tables.is_op_discarded(entry.anchor(), key, entry.dot));
            let is_hidden = lc_db::is_bookkeeping(op) || kind_of(op) == Some(Kind::Group);
            let delivered = consumer.changes.get(&(entry.dot, index as u32));
            if !is_discarded && !is_hidden && delivered.is_none_or(|change| change.key.as_ref() != op.key()) {
                return Some(("feed gap", format!("{op:?} of {} was not delivered", entry.dot)));
            }
        }
    }
    None
}

fn kind_of(op: &Op) -> Option<Kind> {
    match op {
        Op::Put { at, .. } | Op::Add { at, .. } | Op::Remove { at, .. } => Some(at.kind),
        Op::RemoveSpan { kind, .. } => Some(*kind),
        _ => None,
    }
}

/// No write comes first after a write that had seen it.
fn out_of_order(consumer: &Consumer, executed: &BTreeMap<Dot, Entry>) -> Option<Finding> {
    let (mut seen, mut delivered) = (VersionVector::new(), BTreeSet::new());
    for dot in consumer.order.iter().filter(|dot| !consumer.start.covers(**dot) && delivered.insert(**dot)) {
        if seen.covers(*dot) && !consumer.discarded.iter().any(|range| range.has(*dot)) {
            return Some(("feed order", format!("{dot} came after a write that depends on it")));
        }
        executed.get(dot).into_iter().for_each(|entry| seen.merge(&entry.deps));
        seen.raise(dot.replica, dot.seq);
    }
    None
}

/// A delivered write counts, unless its table has `ack=local` or its node was lost, and the consumer was told.
fn invalid(consumer: &Consumer, tables: &Tables, applied: &VersionVector) -> Option<Finding> {
    let may_discard = tables.named(&consumer.table).is_some_and(|table| table.policy.ack == Ack::Local);
    consumer.changes.values().find_map(|change| {
        let is_discarded = change.key.as_ref().is_some_and(|key| tables.is_discarded(key, change.dot));
        let was_told = consumer.discarded.iter().any(|range| range.has(change.dot));
        match (is_discarded || !applied.covers(change.dot), was_told) {
            _ if is_discarded && !may_discard => Some(("feed commit", format!("{} was discarded later", change.dot))),
            (true, false) => Some(("feed discards", format!("{} does not count, without a notice", change.dot))),
            (false, true) => Some(("feed discards", format!("{} counts, in spite of a notice", change.dot))),
            _ => None,
        }
    })
}

/// The copy has what commands would read.
fn wrong_copy(consumer: &Consumer, member: &Member, tables: &Tables) -> Option<Finding> {
    let mut rows = PlainRows::default();
    if let Err(error) = member.each_row(&mut |row, value| drop(rows.0.insert(row.to_vec(), value.clone()))) {
        return Some(("feed copy", error.to_string()));
    }
    // Records include expired keys, and at time 0 no key has expired. `Member::read` cannot go back to that time.
    let stored = match read_table(&View::new(&rows, 0, 0).under(tables), consumer, tables) {
        Ok(stored) => stored,
        Err(error) => return Some(("feed copy", error.to_string())),
    };
    let key = stored.keys().chain(consumer.copy.keys()).find(|key| stored.get(*key) != consumer.copy.get(*key))?;
    Some(("feed copy", format!("{key:?} is {:?}, and its copy {:?}", stored.get(key), consumer.copy.get(key))))
}

fn read_table(view: &View<'_>, consumer: &Consumer, tables: &Tables) -> Result<BTreeMap<Bytes, Copied>, Error> {
    let mut keys = Vec::new();
    view.each_key(0, &mut |_, key, _| {
        keys.extend(is_of_table(consumer, tables, key).then(|| Bytes::copy_from_slice(key)));
        true
    })?;
    keys.into_iter().map(|key| read_key(view, &key).map(|copied| (key, copied))).collect()
}

fn read_key(view: &View<'_>, key: &[u8]) -> Result<Copied, Error> {
    let head = view.head(key)?.unwrap_or_default();
    let kind = head.kind().map(|kind| if kind == Kind::Group { Kind::Stream } else { kind });
    let mut copied = Copied { kind, expires_ms: head.expires_ms(), ..Copied::default() };
    let Some(kind) = kind.filter(|kind| *kind != Kind::String) else {
        return Ok(Copied { value: view.string(key)?, ..copied });
    };
    let mut cells = Vec::new();
    view.each_element(key, kind, 0, &mut |_, name, cell| {
        cells.push((Bytes::copy_from_slice(name), cell));
        true
    })?;
    for (name, cell) in cells {
        let value = match (kind, cell.visible()) {
            (Kind::Set, _) => Value::Member,
            (Kind::Sorted, _) => Value::Score(cell.score().unwrap_or_default()),
            (Kind::Stream, Some(Visible::Text(bytes))) => Value::Words(lc_db::texts_of_entry(bytes)),
            _ => Value::Text(view.element_text(key, kind, &name)?.unwrap_or_default()),
        };
        let expires_ms = if kind == Kind::Hash { view.field_expiry(key, &name)? } else { None };
        copied.elements.insert(name, (value, expires_ms));
    }
    Ok(copied)
}
