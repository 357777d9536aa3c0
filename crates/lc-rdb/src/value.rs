//! The value of a key, independent of its encoding.

use std::fmt;

/// The value of one key. Bitmaps and HyperLogLog values are strings, and geo indexes are sorted sets.
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    /// A string.
    String(Vec<u8>),
    /// A list, from the left.
    List(Vec<Vec<u8>>),
    /// A set, in any order.
    Set(Vec<Vec<u8>>),
    /// Members with their scores, in any order.
    Sorted(Vec<(Vec<u8>, f64)>),
    /// A hash, in any order.
    Hash(Vec<Field>),
    /// A stream.
    Stream(Stream),
    /// The text of a RedisJSON document.
    Json(Vec<u8>),
}

/// One field of a hash.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Field {
    /// The field's name.
    pub name: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
    /// When it expires, Unix ms.
    pub expires_ms: Option<u64>,
}

/// The id of a stream entry: milliseconds and sequence number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct StreamId(pub u64, pub u64);

/// A stream with its consumer groups.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Stream {
    /// The entries by ascending id, each with its alternating fields and values.
    pub entries: Vec<(StreamId, Vec<Vec<u8>>)>,
    /// The highest id that the stream has or had.
    pub last_id: StreamId,
    /// The highest id that `XDEL` has removed.
    pub deleted_max: StreamId,
    /// How many entries were ever added.
    pub entries_added: u64,
    /// The consumer groups.
    pub groups: Vec<Group>,
}

/// A consumer group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Group {
    /// The group's name.
    pub name: Vec<u8>,
    /// The last id that was delivered.
    pub last_id: StreamId,
    /// How many entries were delivered, if that is known.
    pub entries_read: Option<u64>,
    /// The consumers.
    pub consumers: Vec<Consumer>,
}

/// A consumer of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Consumer {
    /// The consumer's name.
    pub name: Vec<u8>,
    /// When it was last seen, Unix ms.
    pub seen_ms: u64,
    /// The entries that it has not acknowledged, by ascending id.
    pub pending: Vec<PendingEntry>,
}

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct PendingEntry {
    /// The entry's id.
    pub id: StreamId,
    /// When it was last delivered, Unix ms.
    pub delivered_ms: u64,
    /// How often it was delivered.
    pub deliveries: u64,
}

/// Redis and Valkey encode the expiry of hash fields differently, and neither reads the other's encoding.
/// They also differ in stream fields and values of exactly 16,378 or 2,097,146 bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dialect {
    /// Reads all RDB versions below 80, and writes for Redis up to 8.6.
    Redis,
    /// Writes for Redis 8.8: hashes as earlier versions do, and streams as Valkey does.
    Redis88,
    /// RDB versions from 80.
    Valkey,
}

impl Dialect {
    /// A new version adds types and keeps the old ones, so versions that are yet to come are accepted too.
    pub(crate) fn of(version: u16) -> Result<Dialect, crate::Error> {
        match version {
            1..80 => Ok(Dialect::Redis),
            80..1000 => Ok(Dialect::Valkey),
            _ => Err(crate::Error::Version(version)),
        }
    }

    /// The first version that has the expiry of hash fields.
    pub(crate) fn newest_version(self) -> u16 {
        match self {
            Dialect::Redis | Dialect::Redis88 => 12,
            Dialect::Valkey => 80,
        }
    }
}

impl Value {
    /// The name that `TYPE` returns.
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::String(_) => "string",
            Value::List(_) => "list",
            Value::Set(_) => "set",
            Value::Sorted(_) => "zset",
            Value::Hash(_) => "hash",
            Value::Stream(_) => "stream",
            Value::Json(_) => "ReJSON-RL",
        }
    }

    /// Whether this is a collection without elements, which no key can hold. A stream may be empty.
    pub fn is_empty_collection(&self) -> bool {
        match self {
            Value::List(elements) | Value::Set(elements) => elements.is_empty(),
            Value::Sorted(members) => members.is_empty(),
            Value::Hash(fields) => fields.is_empty(),
            Value::String(_) | Value::Stream(_) | Value::Json(_) => false,
        }
    }

    /// Whether this is a hash in which a field expires.
    pub fn has_field_expiry(&self) -> bool {
        matches!(self, Value::Hash(fields) if fields.iter().any(|field| field.expires_ms.is_some()))
    }

    /// Removes the hash fields that have expired at this time.
    pub fn remove_expired(&mut self, now_ms: u64) {
        if let Value::Hash(fields) = self {
            fields.retain(|field| field.expires_ms.is_none_or(|at_ms| at_ms > now_ms));
        }
    }

    /// Divides a collection into parts of at most `bytes_max`, or of one element. Each element counts `overhead` bytes
    /// more than its size. The last part of a stream has its groups and counters.
    pub fn split(self, bytes_max: usize, overhead: usize) -> Vec<Value> {
        let limits = (bytes_max, overhead);
        match self {
            Value::String(_) | Value::Json(_) => vec![self],
            Value::List(elements) => parts(elements, limits, Vec::len, Value::List),
            Value::Set(members) => parts(members, limits, Vec::len, Value::Set),
            Value::Sorted(members) => parts(members, limits, |(member, _)| member.len(), Value::Sorted),
            Value::Hash(fields) => parts(fields, limits, |field| field.name.len() + field.value.len(), Value::Hash),
            Value::Stream(mut stream) => {
                let size = |(_, texts): &(StreamId, Vec<Vec<u8>>)| texts.iter().map(|text| text.len() + 2).sum();
                let of_entries = |entries| Value::Stream(Stream::of_entries(entries));
                let mut parts = parts(std::mem::take(&mut stream.entries), limits, size, of_entries);
                if let Some(Value::Stream(last)) = parts.last_mut() {
                    *last = Stream { entries: std::mem::take(&mut last.entries), ..stream };
                }
                parts
            }
        }
    }

    /// Adds the next part of the same collection. False if the part has another type.
    pub fn append(&mut self, part: Value) -> bool {
        match (self, part) {
            (Value::List(all), Value::List(more)) | (Value::Set(all), Value::Set(more)) => all.extend(more),
            (Value::Sorted(all), Value::Sorted(more)) => all.extend(more),
            (Value::Hash(all), Value::Hash(more)) => all.extend(more),
            (Value::Stream(all), Value::Stream(mut more)) => {
                all.entries.append(&mut more.entries);
                *all = Stream { entries: std::mem::take(&mut all.entries), ..more };
            }
            _ => return false,
        }
        true
    }
}

/// Returns at least one part.
fn parts<T>(
    elements: Vec<T>,
    (bytes_max, overhead): (usize, usize),
    size: impl Fn(&T) -> usize,
    value: impl Fn(Vec<T>) -> Value,
) -> Vec<Value> {
    if elements.iter().map(|element| size(element) + overhead).sum::<usize>() <= bytes_max {
        return vec![value(elements)];
    }
    let (mut parts, mut part, mut bytes) = (Vec::new(), Vec::new(), 0);
    for element in elements {
        let more = size(&element) + overhead;
        if bytes + more > bytes_max && !part.is_empty() {
            parts.push(value(std::mem::take(&mut part)));
            bytes = 0;
        }
        bytes += more;
        part.push(element);
    }
    parts.push(value(part));
    parts
}

impl Stream {
    /// A stream that never had other entries than these.
    pub fn of_entries(entries: Vec<(StreamId, Vec<Vec<u8>>)>) -> Stream {
        let last_id = entries.last().map_or_else(StreamId::default, |(id, _)| *id);
        Stream { last_id, entries_added: entries.len() as u64, entries, ..Stream::default() }
    }
}

impl StreamId {
    pub(crate) fn from_bytes(bytes: [u8; 16]) -> StreamId {
        let whole = u128::from_be_bytes(bytes);
        StreamId((whole >> 64) as u64, whole as u64)
    }

    pub(crate) fn to_bytes(self) -> [u8; 16] {
        ((u128::from(self.0) << 64) | u128::from(self.1)).to_be_bytes()
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0, self.1)
    }
}
