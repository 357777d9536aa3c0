//! Carries the events of commands to other nodes. Ops do not tell `LPOP` from `LREM`, so the entry of a table with a home
//! names its events wherever they differ from those of its ops.
//!
//! The names travel like a stored reply: in an [`Op::Answered`] beside their key. Placement, erasure and failover therefore
//! treat them as they treat that key, and listings and change feeds leave them out.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::Hlc;
use lc_crdt::Op;
use lc_policy::{KeyClass, Tables, Writers, mark_of, record_key};

use super::{Event, events_of_ops};

/// The ops that an entry needs in addition, so that other nodes announce these events. `exists` tells whether a key exists
/// after the entry.
pub(crate) fn ops_of_events(
    events: &[Event],
    (ops, hlc): (&[Op], Hlc),
    tables: &Tables,
    exists: &dyn Fn(&[u8]) -> bool,
) -> Vec<Op> {
    let is_notified = |key: &Bytes| KeyClass::of(key).is_notified();
    let keys: BTreeSet<&Bytes> = ops.iter().filter_map(Op::key).filter(|key| is_notified(key)).collect();
    let Some(first) = keys.iter().find(|key| tables.of_key(key).policy.writers != Writers::Any) else {
        return Vec::new();
    };
    // The keys of another shard are not in this entry.
    let events: Vec<&Event> = events.iter().filter(|event| keys.contains(&event.key)).collect();
    if events.is_empty() {
        return vec![op_of(first, &[])];
    }
    let size: usize = events.iter().map(|event| event.key.len() + event.name.len()).sum();
    let of_ops = || events_of_ops(ops, hlc, exists);
    if size > BYTES_MAX || of_ops().iter().filter(|event| is_notified(&event.key)).eq(events.iter().copied()) {
        return Vec::new();
    }
    events.chunk_by(|one, next| one.key == next.key).map(|run| op_of(&run[0].key, run)).collect()
}

fn op_of(key: &[u8], events: &[&Event]) -> Op {
    let names: Vec<&[u8]> = events.iter().map(|event| event.name.as_ref()).collect();
    Op::Answered { key: mark_of(key, EVENTS_ID).into(), reply: names.join(&b' ').into() }
}

/// The events that an entry names; `None` if its ops show them.
pub(super) fn events_in(ops: &[Op]) -> Option<Vec<Event>> {
    let mut events = None;
    for (key, names) in ops.iter().filter_map(names_in) {
        let key = Bytes::copy_from_slice(key);
        let names = names.split(|byte| *byte == b' ').filter(|name| !name.is_empty());
        let of_key = names.map(|name| Event { key: key.clone(), name: Bytes::copy_from_slice(name) });
        events.get_or_insert_with(Vec::new).extend(of_key);
    }
    events
}

/// Whether an op stores the reply to a forwarded request.
pub fn is_reply(op: &Op) -> bool {
    matches!(op, Op::Answered { .. }) && names_in(op).is_none()
}

/// The key and the names, if the op stores events.
fn names_in(op: &Op) -> Option<(&[u8], &[u8])> {
    let Op::Answered { key: mark, reply } = op else { return None };
    let key = mark.ends_with(EVENTS_ID).then(|| record_key(mark))?;
    (mark_of(key, EVENTS_ID) == *mark).then_some((key, reply.as_ref()))
}

/// The ids of forwarded requests begin with 1.
const EVENTS_ID: &[u8] = b"\x02";
/// Keeps the names from making a large transaction exceed the limit of an entry.
const BYTES_MAX: usize = 1 << 20;
