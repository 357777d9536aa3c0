//! The changes of a write, as data: small, explicit, the same on every replica.

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Dot, ReplicaId, limits};

use crate::{Note, Number, WriteName};

/// The type of a cell. If a key has several types at once, a reader sees the first one in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Kind {
    /// A string or a counter: one cell, in the head row.
    String = 0,
    /// A field of a hash.
    Hash = 1,
    /// A member of a set; its value is empty.
    Set = 2,
    /// A member of a sorted set; its value is a score.
    Sorted = 3,
    /// An element of a list. Its name is its place among the others: see `lc-db`, which chooses it.
    List = 4,
    /// An entry of a stream. Its name is its id.
    Stream = 5,
    /// A fact that the consumer groups of a stream share.
    Group = 6,
    /// A patch of a string that writes some of its bits. From [`lc_core::Level::CONSENSUS`] on, like the next two.
    Bits = 7,
    /// A patch of a string that raises some of its HyperLogLog registers.
    Registers = 8,
    /// The expiry time of a hash field, or its entry in the hash's index by time.
    FieldExpiry = 9,
    /// The definition of a bounded counter, or one replica's account of a quota. From [`lc_core::Level::CONSENSUS`] on.
    Quota = 10,
    /// A row or an index entry of a SQL database. From [`lc_core::Level::LIFECYCLE`] on.
    Map = 11,
    /// A value in a JSON [document](crate::document). From [`lc_core::Level::LIFECYCLE`] on.
    Json = 12,
}

impl Kind {
    /// The kinds whose elements have a row each.
    pub const COLLECTIONS: [Kind; 12] = [
        Kind::Hash,
        Kind::Set,
        Kind::Sorted,
        Kind::List,
        Kind::Stream,
        Kind::Group,
        Kind::Bits,
        Kind::Registers,
        Kind::FieldExpiry,
        Kind::Quota,
        Kind::Map,
        Kind::Json,
    ];

    /// Whether the rows of its elements are in the order of their names, and not of the hashes of these.
    pub fn is_ordered(self) -> bool {
        self >= Kind::List
    }

    /// Whether readers combine all concurrent values of a cell, so that timestamps choose no winner.
    pub fn combines_values(self) -> bool {
        matches!(self, Kind::Bits | Kind::Registers | Kind::FieldExpiry | Kind::Quota)
    }

    /// Whether readers take both for one type.
    pub fn is_shown_as(self, other: Kind) -> bool {
        let shown = |kind| match kind {
            Kind::Group => Kind::Stream,
            Kind::Bits | Kind::Registers => Kind::String,
            Kind::FieldExpiry => Kind::Hash,
            other => other,
        };
        shown(self) == shown(other)
    }

    /// The kind of a tag.
    pub fn from_tag(tag: u8) -> Result<Kind, Malformed> {
        match tag {
            0 => Ok(Kind::String),
            1 => Ok(Kind::Hash),
            2 => Ok(Kind::Set),
            3 => Ok(Kind::Sorted),
            4 => Ok(Kind::List),
            5 => Ok(Kind::Stream),
            6 => Ok(Kind::Group),
            7 => Ok(Kind::Bits),
            8 => Ok(Kind::Registers),
            9 => Ok(Kind::FieldExpiry),
            10 => Ok(Kind::Quota),
            11 => Ok(Kind::Map),
            12 => Ok(Kind::Json),
            _ => Err(Malformed::Unknown("kind")),
        }
    }

    /// The name in the reply of Redis' `TYPE`.
    pub fn name(self) -> &'static str {
        match self {
            Kind::String | Kind::Bits | Kind::Registers => "string",
            Kind::Hash | Kind::FieldExpiry => "hash",
            Kind::Set => "set",
            Kind::Sorted => "zset",
            Kind::List => "list",
            Kind::Stream | Kind::Group => "stream",
            Kind::Quota => "quota",
            Kind::Map => "map",
            Kind::Json => "ReJSON-RL",
        }
    }
}

/// The address of a cell. A string's field is empty.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Address {
    /// The key.
    pub key: Bytes,
    /// The type of the cell.
    pub kind: Kind,
    /// Field or member.
    pub field: Bytes,
}

impl Address {
    /// The cell of a string key.
    pub fn string(key: Bytes) -> Address {
        Address { key, kind: Kind::String, field: Bytes::new() }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, &self.key);
        out.push(self.kind as u8);
        if self.kind != Kind::String {
            put_bytes(out, &self.field);
        }
    }

    fn decode(reader: &mut Reader) -> Result<Address, Malformed> {
        let key = reader.bytes(limits::KEY_BYTES_MAX, "key")?;
        let kind = Kind::from_tag(reader.byte("kind")?)?;
        let field = match kind {
            Kind::String => Bytes::new(),
            _ => reader.bytes(limits::FIELD_BYTES_MAX, "field")?,
        };
        Ok(Address { key, kind, field })
    }
}

/// The increments of one replica that a write saw, and therefore removes.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Reset {
    /// The replica that incremented.
    pub replica: ReplicaId,
    /// The sequence number of its latest increment that the write saw.
    pub seq: u64,
    /// Its running total at that increment.
    pub total: Number,
}

impl Reset {
    fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, u64::from(self.replica.0));
        put_varint(out, self.seq);
        self.total.encode(out);
    }

    fn decode(reader: &mut Reader) -> Result<Reset, Malformed> {
        let replica = ReplicaId(reader.bounded(u64::from(u16::MAX), "replica")? as u16);
        Ok(Reset { replica, seq: reader.varint("reset")?, total: Number::decode(reader)? })
    }
}

/// A reset of one cell among many, for ops that remove a whole key or everything.
#[derive(Clone, PartialEq, Debug)]
pub struct ElementReset {
    /// The cell.
    pub at: Address,
    /// The increments that the write saw.
    pub reset: Reset,
}

/// An increment, in the writer's running total.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Added {
    /// The writer's previous increment of this counter that still stands at the writer; 0 if none.
    pub before_seq: u64,
    /// Its running total before.
    pub before: Number,
    /// Its running total after.
    pub after: Number,
}

/// One change. Ops remove the values that their entry's dependencies cover, and leave all others.
#[derive(Clone, PartialEq, Debug)]
pub enum Op {
    /// Sets a cell's value. For a string it also chooses the expiry (`None`: never).
    Put {
        /// The cell.
        at: Address,
        /// The new value; 8 bytes for a score, empty for a set member.
        value: Bytes,
        /// When the key ends, Unix ms; strings only.
        expires_ms: Option<u64>,
        /// Increments that the value replaces.
        resets: Vec<Reset>,
    },
    /// Sets a string, replacing exactly the named writes: the writer acted on the values that it was shown, which may
    /// be fewer than its replica had applied. Increments stay.
    PutOver {
        /// The cell; a string.
        at: Address,
        /// The new value.
        value: Bytes,
        /// When the key ends, Unix ms.
        expires_ms: Option<u64>,
        /// The writes that the value replaces.
        over: Vec<Dot>,
        /// See [`crate::Sibling::former`]. A moved value replaces no write.
        former: Box<[WriteName]>,
    },
    /// Replaces the concurrent values of a string by the value that readers were shown. The replaced values have lost,
    /// whatever merge rule the table has where the op is applied.
    Collapse {
        /// The cell; a string.
        at: Address,
        /// The value that stays.
        value: Bytes,
        /// When the key ends, Unix ms.
        expires_ms: Option<u64>,
        /// Increments that the value replaces.
        resets: Vec<Reset>,
    },
    /// Adds to a counter: a string, a hash field or a score.
    Add {
        /// The cell.
        at: Address,
        /// By how much, as running totals.
        added: Added,
    },
    /// Removes an element of a collection.
    Remove {
        /// The cell; never a string.
        at: Address,
        /// Increments that go with it.
        resets: Vec<Reset>,
    },
    /// Removes the elements of an ordered kind whose names are in a range.
    RemoveSpan {
        /// The key.
        key: Bytes,
        /// The kind; [`Kind::is_ordered`].
        kind: Kind,
        /// The first name that may be removed.
        from: Bytes,
        /// The name after the last one.
        to: Bytes,
    },
    /// Removes everything of a key, its expiry too.
    Delete {
        /// The key.
        key: Bytes,
        /// Increments that go with it.
        resets: Vec<ElementReset>,
    },
    /// Sets when a key ends; `None`: never. A [`crate::FieldTimer`] or an [`crate::EvictionMarker`] can replace the time.
    Expire {
        /// The key.
        key: Bytes,
        /// Unix ms.
        at_ms: Option<u64>,
    },
    /// Removes everything of every key.
    Clear {
        /// Increments that go with it.
        resets: Vec<ElementReset>,
    },
    /// Stands for ops on a table whose bytes this replica must not have. Changes nothing.
    Withheld {
        /// The table.
        table: Bytes,
        /// The catalogue's version that withheld the ops.
        version: u64,
    },
    /// The reply to the node that forwarded the write: if this replica fails, the next primary answers the same request
    /// with it. Changes nothing.
    Answered {
        /// The key of the note by which the question is known, beside the first record of the write.
        key: Bytes,
        /// The encoded reply; empty if it is too long to be kept.
        reply: Bytes,
    },
    /// The first op of a transaction over several primaries. A failover of this table keeps or discards the whole entry,
    /// and failovers of other tables do not affect it. Changes nothing.
    Anchor {
        /// The table.
        table: Bytes,
    },
    /// A fact about the whole entry. Changes nothing.
    Note(Note),
}

/// The runs of consecutive ops on one key. An op without a key is a run of its own.
pub fn key_runs(ops: &[Op]) -> impl Iterator<Item = &[Op]> {
    ops.chunk_by(Op::has_key_of)
}

impl Op {
    #[inline]
    pub(crate) fn has_key_of(&self, other: &Op) -> bool {
        self.key().is_some_and(|key| Some(key) == other.key())
    }

    /// The key that the op is about; `None`: all keys, or none.
    #[inline]
    pub fn key(&self) -> Option<&Bytes> {
        match self {
            Op::Put { at, .. }
            | Op::PutOver { at, .. }
            | Op::Collapse { at, .. }
            | Op::Add { at, .. }
            | Op::Remove { at, .. } => Some(&at.key),
            Op::Delete { key, .. } | Op::Expire { key, .. } | Op::RemoveSpan { key, .. } | Op::Answered { key, .. } => {
                Some(key)
            }
            Op::Clear { .. } | Op::Withheld { .. } | Op::Anchor { .. } | Op::Note(_) => None,
        }
    }

    /// Appends its bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Op::Put { at, value, expires_ms, resets } => {
                // The plain case, without expiry and resets, has a tag of its own, because nearly every write is plain.
                let plain = expires_ms.is_none() && resets.is_empty();
                out.push(if plain { TAG_PUT_PLAIN } else { TAG_PUT });
                at.encode(out);
                put_bytes(out, value);
                if !plain {
                    put_varint(out, expires_ms.map_or(0, |ms| ms + 1));
                    encode_resets(resets, out);
                }
            }
            Op::PutOver { at, value, expires_ms, over, former } => {
                out.push(if former.is_empty() { TAG_PUT_OVER } else { TAG_PUT_MOVED });
                put_bytes(out, &at.key);
                put_bytes(out, value);
                put_varint(out, expires_ms.map_or(0, |ms| ms + 1));
                if former.is_empty() { encode_dots(over, out) } else { WriteName::encode_all(former, out) }
            }
            Op::Collapse { at, value, expires_ms, resets } => {
                out.push(TAG_COLLAPSE);
                put_bytes(out, &at.key);
                put_bytes(out, value);
                put_varint(out, expires_ms.map_or(0, |ms| ms + 1));
                encode_resets(resets, out);
            }
            Op::Withheld { table, version } => {
                out.push(TAG_WITHHELD);
                put_bytes(out, table);
                put_varint(out, *version);
            }
            Op::Answered { key, reply } => encode_answered(key, reply, out),
            Op::Anchor { table } => encode_anchor(table, out),
            Op::Note(note) => note.encode(out),
            Op::Add { at, added } => {
                out.push(TAG_ADD);
                at.encode(out);
                put_varint(out, added.before_seq);
                added.before.encode(out);
                added.after.encode(out);
            }
            Op::Remove { at, resets } => {
                out.push(TAG_REMOVE);
                at.encode(out);
                encode_resets(resets, out);
            }
            Op::RemoveSpan { key, kind, from, to } => {
                out.push(TAG_REMOVE_SPAN);
                put_bytes(out, key);
                out.push(*kind as u8);
                put_bytes(out, from);
                put_bytes(out, to);
            }
            Op::Delete { key, resets } => {
                out.push(TAG_DELETE);
                put_bytes(out, key);
                encode_element_resets(resets, out);
            }
            Op::Expire { key, at_ms } => {
                out.push(TAG_EXPIRE);
                put_bytes(out, key);
                put_varint(out, at_ms.map_or(0, |ms| ms + 1));
            }
            Op::Clear { resets } => {
                out.push(TAG_CLEAR);
                encode_element_resets(resets, out);
            }
        }
    }

    /// Reads the output of [`Op::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Op, Malformed> {
        match reader.byte("op tag")? {
            TAG_PUT_PLAIN => Op::decode_put(reader, true),
            TAG_PUT => Op::decode_put(reader, false),
            tag @ (TAG_PUT_OVER | TAG_PUT_MOVED) => Ok(Op::PutOver {
                at: Address::string(reader.bytes(limits::KEY_BYTES_MAX, "key")?),
                value: reader.bytes(limits::VALUE_BYTES_MAX, "value")?,
                expires_ms: reader.varint("expiry")?.checked_sub(1),
                over: if tag == TAG_PUT_OVER { decode_dots(reader)? } else { Vec::new() },
                former: if tag == TAG_PUT_OVER { Box::default() } else { WriteName::decode_all(reader)? },
            }),
            TAG_COLLAPSE => Ok(Op::Collapse {
                at: Address::string(reader.bytes(limits::KEY_BYTES_MAX, "key")?),
                value: reader.bytes(limits::VALUE_BYTES_MAX, "value")?,
                expires_ms: reader.varint("expiry")?.checked_sub(1),
                resets: decode_resets(reader)?,
            }),
            TAG_WITHHELD => Ok(Op::Withheld {
                table: reader.bytes(limits::KEY_BYTES_MAX, "table")?,
                version: reader.varint("catalogue version")?,
            }),
            TAG_ANSWERED => Ok(Op::Answered {
                key: reader.bytes(limits::KEY_BYTES_MAX + limits::MARK_BYTES_MAX, "key")?,
                reply: reader.bytes(limits::VALUE_BYTES_MAX, "reply")?,
            }),
            TAG_ADD => Ok(Op::Add {
                at: Address::decode(reader)?,
                added: Added {
                    before_seq: reader.varint("increment before")?,
                    before: Number::decode(reader)?,
                    after: Number::decode(reader)?,
                },
            }),
            TAG_REMOVE => Op::decode_remove(reader),
            TAG_REMOVE_SPAN => Op::decode_remove_span(reader),
            TAG_DELETE => Ok(Op::Delete {
                key: reader.bytes(limits::KEY_BYTES_MAX, "key")?,
                resets: decode_element_resets(reader)?,
            }),
            TAG_EXPIRE => Ok(Op::Expire {
                key: reader.bytes(limits::KEY_BYTES_MAX, "key")?,
                at_ms: reader.varint("expiry")?.checked_sub(1),
            }),
            TAG_CLEAR => Ok(Op::Clear { resets: decode_element_resets(reader)? }),
            TAG_ANCHOR => Ok(Op::Anchor { table: reader.bytes(limits::KEY_BYTES_MAX, "table")? }),
            tag => Note::decode(tag, reader).map(Op::Note),
        }
    }

    fn decode_put(reader: &mut Reader, plain: bool) -> Result<Op, Malformed> {
        let at = Address::decode(reader)?;
        let value = reader.bytes(limits::ELEMENT_BYTES_MAX, "value")?;
        if at.kind == Kind::Sorted && value.len() != 8 {
            return Err(Malformed::OutOfBounds("score"));
        }
        let (expires_ms, resets) = match plain {
            true => (None, Vec::new()),
            false => (reader.varint("expiry")?.checked_sub(1), decode_resets(reader)?),
        };
        Ok(Op::Put { at, value, expires_ms, resets })
    }

    fn decode_remove_span(reader: &mut Reader) -> Result<Op, Malformed> {
        let key = reader.bytes(limits::KEY_BYTES_MAX, "key")?;
        let kind = Kind::from_tag(reader.byte("kind")?)?;
        if !kind.is_ordered() {
            return Err(Malformed::OutOfBounds("kind of a removed range"));
        }
        let from = reader.bytes(limits::FIELD_BYTES_MAX, "begin of a removed range")?;
        let to = reader.bytes(limits::FIELD_BYTES_MAX, "end of a removed range")?;
        Ok(Op::RemoveSpan { key, kind, from, to })
    }

    fn decode_remove(reader: &mut Reader) -> Result<Op, Malformed> {
        let at = Address::decode(reader)?;
        if at.kind == Kind::String {
            return Err(Malformed::OutOfBounds("kind of a removal"));
        }
        Ok(Op::Remove { at, resets: decode_resets(reader)? })
    }
}

const TAG_PUT_PLAIN: u8 = 1;
const TAG_PUT: u8 = 2;
const TAG_ADD: u8 = 3;
const TAG_REMOVE: u8 = 4;
const TAG_DELETE: u8 = 5;
const TAG_EXPIRE: u8 = 6;
const TAG_CLEAR: u8 = 7;
const TAG_PUT_OVER: u8 = 8;
const TAG_WITHHELD: u8 = 9;
const TAG_COLLAPSE: u8 = 10;
/// Read from [`lc_core::Level::LISTS`] on.
const TAG_REMOVE_SPAN: u8 = 11;
/// Read from [`lc_core::Level::ANSWERS`] on.
const TAG_ANSWERED: u8 = 12;
/// Read from [`lc_core::Level::CONSENSUS`] on.
const TAG_ANCHOR: u8 = 13;
// The tags 14 and 15 are in `note.rs`.
/// Read from [`lc_core::Level::APPLICATIONS`] on.
pub(crate) const TAG_PUT_MOVED: u8 = 16;

fn encode_anchor(table: &[u8], out: &mut Vec<u8>) {
    out.push(TAG_ANCHOR);
    put_bytes(out, table);
}

fn encode_answered(key: &[u8], reply: &[u8], out: &mut Vec<u8>) {
    out.push(TAG_ANSWERED);
    put_bytes(out, key);
    put_bytes(out, reply);
}

fn encode_dots(dots: &[Dot], out: &mut Vec<u8>) {
    put_varint(out, dots.len() as u64);
    for dot in dots {
        put_varint(out, u64::from(dot.replica.0));
        put_varint(out, dot.seq);
    }
}

fn decode_dots(reader: &mut Reader) -> Result<Vec<Dot>, Malformed> {
    let length = reader.bounded(limits::SIBLINGS_MAX as u64, "replaced writes")?;
    let mut dots = Vec::new();
    for _ in 0..length {
        let replica = ReplicaId(reader.bounded(u64::from(u16::MAX), "replica")? as u16);
        dots.push(Dot::new(replica, reader.varint("sequence")?));
    }
    Ok(dots)
}

fn encode_resets(resets: &[Reset], out: &mut Vec<u8>) {
    put_varint(out, resets.len() as u64);
    for reset in resets {
        reset.encode(out);
    }
}

fn decode_resets(reader: &mut Reader) -> Result<Vec<Reset>, Malformed> {
    let length = reader.bounded(limits::REPLICAS_MAX as u64, "resets")?;
    (0..length).map(|_| Reset::decode(reader)).collect()
}

fn encode_element_resets(resets: &[ElementReset], out: &mut Vec<u8>) {
    put_varint(out, resets.len() as u64);
    for element in resets {
        element.at.encode(out);
        element.reset.encode(out);
    }
}

fn decode_element_resets(reader: &mut Reader) -> Result<Vec<ElementReset>, Malformed> {
    // Allocate as the bytes are read: a false length runs into the end of the buffer.
    let length = reader.bounded(limits::ENTRY_BYTES_MAX as u64, "resets")?;
    let mut resets = Vec::new();
    for _ in 0..length {
        resets.push(ElementReset { at: Address::decode(reader)?, reset: Reset::decode(reader)? });
    }
    Ok(resets)
}
