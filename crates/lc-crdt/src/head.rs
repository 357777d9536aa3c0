//! The head row of a key: its string cell, its expiry, and its number of elements of each kind.

use bytes::{Buf, Bytes};
use lc_core::wire::{Malformed, Reader, put_varint, varint_of};
use lc_core::{Dot, Hlc, ReplicaId, limits};

use crate::cell::{GENERAL, PLAIN, decode_plain, encode_plain, plain_at};
use crate::row::{expiry_row, head_row};
use crate::{CarriedExpiry, Cell, EvictionMarker, FieldTimer, Kind, LastUse, Rows, Stamp};

/// One choice of when the key ends, made by `EXPIRE` or `PERSIST`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ExpirySibling {
    /// The write.
    pub dot: Dot,
    /// When it was committed.
    pub hlc: Hlc,
    /// When the key ends, Unix ms; `None`: never.
    pub at_ms: Option<u64>,
}

impl ExpirySibling {
    pub(crate) fn class(&self) -> ExpiryClass {
        match EvictionMarker::decode(self.at_ms) {
            Some(EvictionMarker::Base) => ExpiryClass::Base,
            Some(EvictionMarker::Partial) => ExpiryClass::Partial,
            _ if self.is_field_timer() => ExpiryClass::FieldTimer,
            _ if self.carried().is_some() => ExpiryClass::Carried,
            _ if LastUse::decode(self.at_ms).is_some() => ExpiryClass::LastUse,
            _ => ExpiryClass::Key,
        }
    }

    /// The expiry that this write has only carried along, if it is one.
    pub fn carried(&self) -> Option<CarriedExpiry> {
        CarriedExpiry::decode(self.at_ms)
    }

    /// Whether this is a [`FieldTimer`], and not the key's own expiry.
    pub fn is_field_timer(&self) -> bool {
        FieldTimer::decode(self.at_ms).is_some()
    }
}

/// An [`ExpirySibling`] replaces only those of its own class.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ExpiryClass {
    Key,
    FieldTimer,
    Base,
    Partial,
    Carried,
    LastUse,
}

impl ExpiryClass {
    pub(crate) const ALL: [ExpiryClass; 6] =
        [Self::Key, Self::FieldTimer, Self::Base, Self::Partial, Self::Carried, Self::LastUse];
}

/// The state of a key as a whole. An empty head has no row.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Head {
    /// The string or counter.
    pub string: Cell,
    /// Concurrent choices of expiry, [`FieldTimer`]s, [`EvictionMarker`]s, [`CarriedExpiry`]s and [`LastUse`]s, sorted
    /// by dot. One write can leave one of each class, its later op first.
    pub expiry: Vec<ExpirySibling>,
    /// Elements of each of [`Kind::COLLECTIONS`].
    pub lengths: Lengths,
}

/// The number of elements of each of [`Kind::COLLECTIONS`].
pub type Lengths = [u64; Kind::COLLECTIONS.len()];

impl Head {
    /// Whether the row holds nothing at all.
    pub fn is_empty(&self) -> bool {
        self.string.is_empty() && !self.has_elements() && self.expiry.is_empty()
    }

    /// Whether the key has a value, expired or not.
    #[inline]
    pub fn exists(&self) -> bool {
        // The expiry of a field can outlive a hash that was deleted concurrently.
        !self.string.is_empty()
            || self.lengths[..Kind::FieldExpiry as usize - 1].iter().any(|&length| length > 0)
            || self.length(Kind::Quota) > 0
            || self.length(Kind::Map) > 0
            || self.length(Kind::Json) > 0
    }

    /// Whether bit or HyperLogLog commands have changed the string since it was last set.
    pub fn has_patches(&self) -> bool {
        self.length(Kind::Bits) > 0 || self.length(Kind::Registers) > 0
    }

    /// Whether the key has elements of any kind.
    #[inline]
    pub fn has_elements(&self) -> bool {
        self.lengths.iter().any(|length| *length > 0)
    }

    /// The type that a reader sees when the key has several types at once: the first in the order of [`Kind`].
    pub fn kind(&self) -> Option<Kind> {
        if !self.string.is_empty() || self.has_patches() {
            return Some(Kind::String);
        }
        Kind::COLLECTIONS.into_iter().find(|&kind| self.length(kind) > 0 && kind != Kind::FieldExpiry)
    }

    /// Elements of a collection kind; 0 or 1 for a string.
    #[inline]
    pub fn length(&self, kind: Kind) -> u64 {
        match kind {
            Kind::String => u64::from(!self.string.is_empty()),
            _ => self.lengths[kind as usize - 1],
        }
    }

    /// When the key ends, Unix ms: the latest of the concurrent choices, where "never" is latest of all.
    /// An eviction overrides them.
    pub fn expires_ms(&self) -> Option<u64> {
        if self.expiry.is_empty() && self.string.siblings.is_empty() {
            return None;
        }
        let latest = self.expiry_times().map(|(at_ms, _)| at_ms.unwrap_or(u64::MAX)).max();
        self.evicted_ms().or(latest.filter(|&ms| ms < u64::MAX))
    }

    /// The concurrent expiry times, each with the dot of its write; `None` means no expiry. The times that writes have
    /// carried along count only if there is no other.
    pub fn expiry_times(&self) -> impl Iterator<Item = (Option<u64>, Dot)> {
        let of_values = self.string.siblings.iter().filter(|sibling| !sibling.expiry_replaced);
        let of_values = of_values.map(|sibling| (sibling.expires_ms, sibling.dot));
        let mut chosen = of_values.chain(self.key_expiry().map(|choice| (choice.at_ms, choice.dot))).peekable();
        let others = if chosen.peek().is_none() { self.expiry.as_slice() } else { &[] };
        chosen.chain(others.iter().filter_map(|choice| Some((choice.carried()?.0, choice.dot))))
    }

    /// The concurrent choices of `EXPIRE` and `PERSIST`, and tombstones.
    pub fn key_expiry(&self) -> impl Iterator<Item = &ExpirySibling> {
        self.choices(ExpiryClass::Key)
    }

    pub(crate) fn choices(&self, class: ExpiryClass) -> impl Iterator<Item = &ExpirySibling> {
        self.expiry.iter().filter(move |choice| choice.class() == class)
    }

    /// Whether the key has ended at `now_ms`. An eviction counts even if the local clock is behind it, except at
    /// time 0, at which the node reads whatever is stored.
    pub fn expired(&self, now_ms: u64) -> bool {
        self.expires_ms().is_some_and(|ms| ms <= now_ms || now_ms > 0 && self.is_evicted())
    }

    /// Whether the key is being written in several entries and is to be shown by the last one. It has an end in the past until
    /// then, which no command sets otherwise.
    pub fn is_hidden(&self) -> bool {
        let hides = |choice: &ExpirySibling| choice.at_ms == choice.hlc.ms().checked_sub(HIDDEN_FOR_MS);
        // A copy replaces the whole value, so an eviction of the old one must not interrupt it.
        let mut choices = self.key_expiry().filter(|choice| !choice.is_tombstone());
        choices.next().is_some_and(hides) && choices.all(hides)
    }

    /// When the expiry job should check this row for removal: at the key's expiry. A choice of expiry can outlive a key
    /// that was deleted concurrently; it is due a while after it was made, because it would never end otherwise.
    /// A hash is due earlier if one of its fields may expire first.
    pub fn due_ms(&self) -> Option<u64> {
        if self.expiry.is_empty() || self.is_evicted() {
            return self.expires_ms();
        }
        let leftover = || self.expiry.iter().map(|choice| choice.hlc.ms() + LEFTOVER_MS).max();
        if !self.exists() {
            return self.expires_ms().or_else(leftover);
        }
        self.expires_ms().into_iter().chain(self.field_timer().map(|(at_ms, _)| at_ms)).min()
    }

    pub(crate) fn expire(&mut self, stamp: &Stamp<'_>, at_ms: Option<u64>) {
        if at_ms == EvictionMarker::Clear.encode() {
            return self.forget_expiry(stamp);
        }
        let new = ExpirySibling { dot: stamp.dot, hlc: stamp.hlc, at_ms };
        let is_of_key = new.class() == ExpiryClass::Key;
        self.expiry.retain(|choice| !stamp.saw(choice.dot) || choice.class() != new.class());
        for sibling in self.string.siblings.iter_mut().filter(|sibling| is_of_key && stamp.saw(sibling.dot)) {
            sibling.expiry_replaced = true;
            sibling.expires_ms = None;
        }
        let at = self.expiry.partition_point(|choice| choice.dot < stamp.dot);
        self.expiry.insert(at, new);
    }

    pub(crate) fn forget_expiry(&mut self, stamp: &Stamp<'_>) {
        self.expiry.retain(|choice| !stamp.saw(choice.dot));
    }

    pub(crate) fn count(&mut self, kind: Kind, before: bool, after: bool) {
        let length = &mut self.lengths[kind as usize - 1];
        match (before, after) {
            (false, true) => *length += 1,
            // Rows and lengths change together. A disk that kept only one of the two must not stop the process: digests
            // reveal the error, and records that a state transfer installs are counted again.
            (true, false) => *length = length.saturating_sub(1),
            _ => {}
        }
    }

    /// Appends its bytes; a plain string takes 15 to 20 bytes beside key and value.
    pub fn encode(&self, out: &mut Vec<u8>) {
        if let (Some(plain), [], false) = (self.string.plain(), self.expiry.as_slice(), self.has_elements()) {
            return encode_plain(plain.dot, plain.hlc, &plain.value, out);
        }
        let (first, later) = self.lengths.split_at(FIRST_KINDS);
        let has_later = later.iter().any(|&length| length > 0);
        out.push(if has_later { LATER_KINDS } else { GENERAL });
        self.string.encode_general(out);
        put_varint(out, self.expiry.len() as u64);
        for choice in &self.expiry {
            put_varint(out, u64::from(choice.dot.replica.0));
            put_varint(out, choice.dot.seq);
            out.extend_from_slice(&choice.hlc.0.to_le_bytes());
            put_varint(out, choice.at_ms.map_or(0, |ms| ms + 1));
        }
        for length in first {
            put_varint(out, *length);
        }
        if has_later {
            let kinds = Kind::COLLECTIONS[FIRST_KINDS..].iter().zip(later).filter(|(_, length)| **length > 0);
            put_varint(out, kinds.clone().count() as u64);
            for (kind, length) in kinds {
                out.push(*kind as u8);
                put_varint(out, *length);
            }
        }
    }

    /// The value of a row that holds one plain string and nothing else, without decoding the rest. Such a key exists
    /// and never expires.
    pub fn plain_string(mut row: Bytes) -> Option<Bytes> {
        let (_, value_at) = Head::plain(&row).ok()??;
        row.advance(value_at);
        Some(row)
    }

    /// The sequence number of a plain string's write, and the offset of its value, if the row holds one plain string
    /// and nothing else. An error if the row is marked as plain and is malformed.
    pub(crate) fn plain(row: &[u8]) -> Result<Option<(u64, usize)>, Malformed> {
        Ok(plain_at(row)?.map(|(dot, value_at)| (dot.seq, value_at)))
    }

    /// Whether the key of this row has a value, expired or not.
    pub fn row_exists(row: &Bytes) -> bool {
        row.first() == Some(&PLAIN) || Head::decode(row.clone()).is_ok_and(|head| head.exists())
    }

    /// Reads the output of [`Head::encode`].
    pub fn decode(bytes: Bytes) -> Result<Head, Malformed> {
        Head::decode_collection(&bytes).unwrap_or_else(|| Head::decode_any(bytes))
    }

    /// Like [`Head::decode`], without taking the bytes.
    pub fn decode_shared(bytes: &Bytes) -> Result<Head, Malformed> {
        Head::decode_collection(bytes).unwrap_or_else(|| Head::decode_any(bytes.clone()))
    }

    /// Decodes a head that has no value, increment or expiry. Each change of an element decodes its head several times.
    #[inline]
    fn decode_collection(row: &[u8]) -> Option<Result<Head, Malformed>> {
        let [layout @ (GENERAL | LATER_KINDS), 0, 0, 0, rest @ ..] = row else { return None };
        Some(decode_lengths(rest, *layout == LATER_KINDS).map(|lengths| Head { lengths, ..Head::default() }))
    }

    fn decode_any(bytes: Bytes) -> Result<Head, Malformed> {
        let mut reader = Reader::new(bytes);
        match reader.byte("head layout")? {
            PLAIN => {
                let string = Cell { siblings: vec![decode_plain(reader)?], counts: Vec::new() };
                Ok(Head { string, ..Head::default() })
            }
            GENERAL => Head::decode_general(reader, false),
            LATER_KINDS => Head::decode_general(reader, true),
            found => Err(Malformed::Version { what: "head layout", found, known: LATER_KINDS }),
        }
    }

    fn decode_general(mut reader: Reader, has_later: bool) -> Result<Head, Malformed> {
        let string = Cell::decode_general(&mut reader)?;
        let choices = reader.bounded(limits::REPLICAS_MAX as u64, "expiry")?;
        let mut expiry = Vec::with_capacity(choices as usize);
        for _ in 0..choices {
            let replica = ReplicaId(reader.bounded(u64::from(u16::MAX), "replica")? as u16);
            let dot = Dot::new(replica, reader.varint("sequence")?);
            let hlc = Hlc(reader.fixed_u64("hlc")?);
            expiry.push(ExpirySibling { dot, hlc, at_ms: reader.varint("expiry")?.checked_sub(1) });
        }
        Ok(Head { string, expiry, lengths: decode_lengths(&reader.rest(), has_later)? })
    }
}

/// Reads the lengths, which end a head.
#[inline]
fn decode_lengths(mut rest: &[u8], has_later: bool) -> Result<Lengths, Malformed> {
    let mut lengths = Lengths::default();
    for length in &mut lengths[..FIRST_KINDS] {
        *length = take_varint(&mut rest, "length")?;
    }
    if has_later {
        decode_later(&mut rest, &mut lengths)?;
    }
    if rest.is_empty() { Ok(lengths) } else { Err(Malformed::LeftOver("head")) }
}

/// Reads the lengths of later kinds: ascending, none of them 0, so that equal heads are equal bytes.
#[inline]
fn decode_later(rest: &mut &[u8], lengths: &mut Lengths) -> Result<(), Malformed> {
    let (kinds, mut last) = (take_varint(rest, "kinds")?, FIRST_KINDS);
    if kinds == 0 || kinds > (lengths.len() - FIRST_KINDS) as u64 {
        return Err(Malformed::OutOfBounds("kinds"));
    }
    for _ in 0..kinds {
        let tag = rest.split_off_first().ok_or(Malformed::Truncated("kind"))?;
        let (kind, length) = (Kind::from_tag(*tag)? as usize, take_varint(rest, "length")?);
        if kind <= last || length == 0 {
            return Err(Malformed::OutOfBounds("lengths of a head"));
        }
        (lengths[kind - 1], last) = (length, kind);
    }
    Ok(())
}

#[inline]
fn take_varint(rest: &mut &[u8], what: &'static str) -> Result<u64, Malformed> {
    let (value, used) = varint_of(rest, what)?;
    *rest = &rest[used..];
    Ok(value)
}

/// The kinds whose lengths every general head has: hashes, sets, sorted sets.
const FIRST_KINDS: usize = 3;
/// The layout of a head with elements of later kinds. Written from [`lc_core::Level::LISTS`] on.
const LATER_KINDS: u8 = 2;

/// How far before its own moment a write in parts sets the end of its key. Clocks that are further apart than this
/// are refused by the regions, so every replica hides the key.
pub const HIDDEN_FOR_MS: u64 = 60_000;

/// How long a choice of expiry without a key is kept: a minute is far beyond a round trip, and the row costs 20 bytes.
const LEFTOVER_MS: u64 = 60_000;

/// Replaces the head row `old`, and the key's index row by due time, which stood at `due_before`. Returns whether the
/// head changed.
pub(crate) fn write_head(
    rows: &mut dyn Rows,
    key: &[u8],
    old: Option<&Bytes>,
    due_before: Option<u64>,
    head: &Head,
) -> bool {
    let due = head.due_ms();
    if due != due_before {
        due_before.into_iter().for_each(|due| rows.replace(expiry_row(due, key), Some(&Bytes::new()), None));
        due.into_iter().for_each(|due| rows.replace(expiry_row(due, key), None, Some(Bytes::new())));
    }
    let mut bytes = Vec::new();
    head.encode(&mut bytes);
    let new = if head.is_empty() { None } else { Some(Bytes::from(bytes)) };
    let changed = old != new.as_ref();
    if changed {
        rows.replace(head_row(key), old, new);
    }
    changed
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};

    use super::Head;
    use crate::{Stamp, head_row};

    fn plain(seq: u64) -> Head {
        let deps = VersionVector::new();
        let stamp = Stamp { dot: Dot::new(ReplicaId(63), seq), hlc: Hlc::from_ms(1_800_000_000_000), deps: &deps };
        let mut head = Head::default();
        head.string.put(&stamp, Bytes::from_static(b"value"), None, &[]);
        head
    }

    #[test]
    fn a_plain_string_has_at_most_twenty_bytes_of_metadata_after_a_thousand_million_writes() {
        let mut row = Vec::new();
        plain(1 << 34).encode(&mut row);
        let metadata = row.len() - b"value".len() + head_row(b"key").len() - b"key".len();
        assert!(metadata <= 20, "{metadata}");
    }

    #[test]
    fn a_plain_string_is_read_without_decoding_the_rest() {
        for seq in [1, 127, 128, 1 << 34] {
            let mut row = Vec::new();
            plain(seq).encode(&mut row);
            let row = Bytes::from(row);
            assert_eq!(Head::plain_string(row.clone()).as_deref(), Some(b"value".as_slice()));
            assert_eq!(Head::decode(row.clone()).unwrap(), plain(seq));
            // A truncated row is refused, never read beyond its end.
            (1..10).for_each(|length| assert_eq!(Head::plain_string(row.slice(..length)), None));
        }
    }
}
