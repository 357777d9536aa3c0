//! The events of a feed. docs/reference/change-feed.md describes them for consumers.

use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Dot, ReplicaId};
use lc_crdt::{Address, Entry, Kind, Op, score_of_value};
use lc_db::erasure::KeyHash;
use lc_policy::SlotSet;

use super::{SqlEvent, SqlTable};

/// One message to a consumer.
#[derive(Clone, PartialEq, Debug)]
pub enum Event {
    /// A write as it was made. It is the same on every node.
    Change(Box<Change>),
    /// The merged state of a key, or of a part of it.
    Record(Record),
    /// The key with this hash was erased. Stands in for its changes.
    Erased(KeyHash),
    /// The records up to [`Event::SnapshotEnds`] replace all earlier ones.
    SnapshotBegins,
    /// The snapshot is complete.
    SnapshotEnds,
    /// Writes that the consumer may have received do not count.
    Discarded {
        /// The replica that made them.
        replica: ReplicaId,
        /// Its last write that counts.
        after: u64,
        /// The last write that does not.
        upto: u64,
    },
    /// Other keys belong to the table now, or its values merge by another rule.
    Redefined,
    /// In a part of a feed over all shards: all changes of these slots in this shard have been delivered.
    Moved {
        /// The slots.
        slots: SlotSet,
        /// The shard that has their next changes.
        to: u16,
    },
    /// An event of a table in a SQL database.
    Sql(Arc<SqlTable>, SqlEvent),
    /// The feed lacks these partitions of a SQL database, because this region does not store them.
    Partial(Vec<String>),
}

/// One op of a write.
#[derive(Clone, PartialEq, Debug)]
pub struct Change {
    /// The write.
    pub dot: Dot,
    /// The op's number among those on this table. Together with the dot it identifies the change.
    pub index: u32,
    /// The write's timestamp, Unix ms.
    pub time_ms: u64,
    /// The region that executed the write.
    pub region: String,
    /// `set`, `append`, `increment`, `remove`, `remove_range`, `delete`, `expire`, `command`, `update` or `flush`.
    pub op: &'static str,
    /// `None` for a flush.
    pub key: Option<Bytes>,
    /// `None` if the op applies to keys of any type.
    pub kind: Option<Kind>,
    /// The name of the changed element, or its path in a JSON document.
    pub element: Option<Bytes>,
    /// The written value, the increment, or the command.
    pub value: Option<Value>,
    /// The expiry time that the op sets, Unix ms.
    pub expires_ms: Option<u64>,
    /// The names of removed elements, from the first to before the second.
    pub range: Option<(Bytes, Bytes)>,
}

/// The state of a key or of some of its elements.
#[derive(Clone, PartialEq, Debug)]
pub struct Record {
    /// The key.
    pub key: Bytes,
    /// The key's type; `None` if the key does not exist.
    pub kind: Option<Kind>,
    /// When the key expires, Unix ms. The time may have passed.
    pub expires_ms: Option<u64>,
    /// Whether the record replaces all earlier elements of the key.
    pub replaces: bool,
    /// The names whose earlier elements it replaces, from the first to before the second.
    pub range: Option<(Bytes, Bytes)>,
    /// The value of a string, or the text of a JSON document.
    pub value: Option<Bytes>,
    /// Elements of a collection.
    pub elements: Vec<Element>,
}

/// A field, a member, or an element of a list or a stream.
#[derive(Clone, PartialEq, Debug)]
pub struct Element {
    /// The field or the member. In lists and streams, a position: elements are in the order of these bytes.
    pub name: Bytes,
    /// `None` if the element does not exist.
    pub value: Option<Value>,
    /// When a hash field expires, Unix ms.
    pub expires_ms: Option<u64>,
}

/// A value in an event.
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    /// A string, the value of a field, or an element of a list.
    Text(Bytes),
    /// An increment in decimal digits.
    Number(String),
    /// A member of a set has no value.
    Member,
    /// The score of a member of a sorted set.
    Score(f64),
    /// The fields and values of a stream's entry, or the words of a command.
    Words(Vec<Bytes>),
}

impl Value {
    /// The value that the bytes of a cell stand for.
    pub(super) fn of(kind: Kind, bytes: Bytes) -> Value {
        match kind {
            Kind::Set => Value::Member,
            Kind::Sorted => Value::Score(score_of_value(&bytes)),
            Kind::Stream => Value::Words(lc_db::texts_of_entry(bytes)),
            _ => Value::Text(bytes),
        }
    }
}

impl Change {
    /// The change of an op, without its region. `None` for bookkeeping and for the state of consumer groups.
    pub(super) fn of(entry: &Entry, index: u32, op: &Op) -> Option<Box<Change>> {
        let plain = |name| Change {
            dot: entry.dot,
            index,
            time_ms: entry.hlc.ms(),
            region: String::new(),
            op: name,
            key: op.key().cloned(),
            kind: None,
            element: None,
            value: None,
            expires_ms: None,
            range: None,
        };
        let of_cell = |name, at: &Address| Change {
            kind: Some(at.kind),
            element: (at.kind != Kind::String).then(|| at.field.clone()),
            ..plain(name)
        };
        if let Some(change) = lc_db::json::Change::of(op) {
            let (element, value) = (Some(change.path().into()), change.value.map(Value::Text));
            return Some(Box::new(Change { kind: Some(Kind::Json), element, value, ..plain(change.action.name()) }));
        }
        let change = match op {
            // A quota's account has totals, and not the units of this write.
            Op::Put { at, .. } if at.kind == Kind::Quota => Change { kind: Some(at.kind), ..plain("update") },
            _ if lc_db::is_bookkeeping(op) => return None,
            // A patch has the registers of a HyperLogLog, and not the added elements.
            Op::Put { at, .. } if at.kind == Kind::Registers => Change { kind: Some(at.kind), ..plain("update") },
            Op::Put { at, .. } if at.kind.combines_values() => {
                Change { kind: Some(at.kind), value: lc_db::command_of_patch(op).map(Value::Words), ..plain("command") }
            }
            Op::Put { at, value, expires_ms, .. }
            | Op::PutOver { at, value, expires_ms, .. }
            | Op::Collapse { at, value, expires_ms, .. } => {
                Change { value: Some(Value::of(at.kind, value.clone())), expires_ms: *expires_ms, ..of_cell("set", at) }
            }
            Op::Add { at, added } => {
                let by = added.after.minus(added.before).to_string();
                Change { value: Some(Value::Number(by)), ..of_cell("increment", at) }
            }
            Op::Remove { at, .. } => of_cell("remove", at),
            Op::RemoveSpan { kind, from, to, .. } => {
                Change { kind: Some(*kind), range: Some((from.clone(), to.clone())), ..plain("remove_range") }
            }
            Op::Delete { .. } => plain("delete"),
            Op::Expire { at_ms, .. } => Change { expires_ms: *at_ms, ..plain("expire") },
            Op::Clear { .. } => plain("flush"),
            _ => plain("update"),
        };
        (change.kind != Some(Kind::Group)).then(|| Box::new(change))
    }

    pub(super) fn made_in(mut self: Box<Change>, region: &str) -> Event {
        region.clone_into(&mut self.region);
        Event::Change(self)
    }
}
