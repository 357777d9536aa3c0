//! Ids of stream entries, and what is stored of streams and their groups.
//!
//! ```text
//! entry            its id, 16 bytes                        -> number of texts varint, then each as bytes: fields and values in turns; then its first writer if it came from another shard
//! last id          m                                       -> id; only where the entry that had it is removed
//! removed          r                                       -> how many entries varint, the highest id that XDEL removed as two varints
//! group            g  length varint, name  0               -> the id after which it began
//! entries read     g  length varint, name  0 r             -> decimal text: by how much ENTRIESREAD differed from the entries up to that id
//! place of a node  g  length varint, name  1 node          -> the last id that it has looked at, in the order in which entries came to it; then its epoch
//! low-water mark   g  length varint, name  1 "all"         -> an id up to which every entry was delivered while the table had a home
//! given out        g  length varint, name  2 writer scope  -> the last id of that writer's entries that was given to a consumer
//! pending          g  length varint, name  3 id            -> when Unix ms varint, how often varint, consumer
//! consumer         g  length varint, name  4 consumer      -> when it was last seen, Unix ms varint
//! ```
//!
//! An entry may come from another region after later ones have been given out, so one last id is not enough. But of one writer they come in order.
//! The scope says for which regions a delivery counts; see [`position`].

pub(crate) mod position;

use std::fmt;

use bytes::Bytes;
use lc_core::ReplicaId;
use lc_core::wire::{Reader, put_bytes, put_varint, varint_of};
use lc_crdt::{Number, Sibling};

use crate::Error;

mod readable;

pub use readable::readable;

/// The id of a stream's entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Id {
    pub(crate) ms: u64,
    pub(crate) seq: u64,
}

impl Id {
    pub(crate) const MAX: Id = Id { ms: u64::MAX, seq: u64::MAX };

    pub(crate) fn bytes(self) -> [u8; 16] {
        (u128::from(self.ms) << 64 | u128::from(self.seq)).to_be_bytes()
    }

    pub(crate) fn of(bytes: &[u8]) -> Id {
        let whole = bytes.try_into().map_or(0, u128::from_be_bytes);
        Id { ms: (whole >> 64) as u64, seq: whole as u64 }
    }

    /// The id with which a place in the order of arrival begins.
    pub(crate) fn leading(place: &[u8]) -> Id {
        Id::of(place.get(..16).unwrap_or_default())
    }

    /// An id that no other replica makes. Its second part is a round (17 bits), the replica (16) and a number (20): below 2^53, which JavaScript can count to.
    pub(crate) fn own(ms: u64, round: u64, replica: ReplicaId) -> Id {
        Id { ms, seq: round << 36 | u64::from(replica.0) << 20 }
    }

    /// The first id behind this one that no other replica makes; `None`: there is none left.
    pub(crate) fn next_own(self, replica: ReplicaId) -> Option<Id> {
        let (next, round) = (self.next()?, self.seq >> 36);
        let is_own = |id: &Id| *id > self && (id.seq >> 20) as u16 == replica.0 && id.seq < 1 << 53;
        let near = [next, Id::own(self.ms, round, replica), Id::own(self.ms, round + 1, replica)];
        near.into_iter().find(is_own).or_else(|| Some(Id::own(self.ms.checked_add(1)?, 0, replica)))
    }

    pub(crate) fn next(self) -> Option<Id> {
        u128::from_be_bytes(self.bytes()).checked_add(1).map(|next| Id::of(&next.to_be_bytes()))
    }

    pub(crate) fn before(self) -> Option<Id> {
        u128::from_be_bytes(self.bytes()).checked_sub(1).map(|before| Id::of(&before.to_be_bytes()))
    }

    /// Reads `ms-seq` or `ms`, which stands for the one with this sequence number.
    pub(crate) fn parse(text: &[u8], seq: u64) -> Result<Id, Error> {
        let invalid = || Error::caller("Invalid stream ID specified as stream command argument");
        let number = |digits: &[u8]| {
            let is_plain = digits.iter().all(u8::is_ascii_digit);
            std::str::from_utf8(digits).ok().filter(|_| is_plain)?.parse().ok()
        };
        let (ms, seq) = match text.iter().position(|&byte| byte == b'-') {
            Some(at) => (number(&text[..at]), number(&text[at + 1..])),
            None => (number(text), Some(seq)),
        };
        Ok(Id { ms: ms.ok_or_else(invalid)?, seq: seq.ok_or_else(invalid)? })
    }

    /// Reads the begin of a range: `-`, an id, or one after `(` that is left out.
    pub(crate) fn parse_begin(text: &[u8]) -> Result<Id, Error> {
        match text {
            b"-" => Ok(Id::default()),
            b"+" => Ok(Id::MAX),
            [b'(', text @ ..] => Id::parse(text, 0)?.next().ok_or(Error::caller("invalid start ID for the interval")),
            text => Id::parse(text, 0),
        }
    }

    /// Reads the end of a range.
    pub(crate) fn parse_end(text: &[u8]) -> Result<Id, Error> {
        match text {
            b"-" => Ok(Id::default()),
            b"+" => Ok(Id::MAX),
            [b'(', text @ ..] => {
                Id::parse(text, u64::MAX)?.before().ok_or(Error::caller("invalid end ID for the interval"))
            }
            text => Id::parse(text, u64::MAX),
        }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.seq)
    }
}

/// The fields and values of an entry as one value.
pub(crate) fn packed(texts: &[&[u8]]) -> Bytes {
    let mut out = Vec::new();
    put_varint(&mut out, texts.len() as u64);
    texts.iter().for_each(|text| put_bytes(&mut out, text));
    out.into()
}

/// The texts that the value of an entry stands for.
pub fn unpacked(value: Bytes) -> Vec<Bytes> {
    let mut reader = Reader::new(value);
    let count = reader.bounded(reader.remaining() as u64, "fields").unwrap_or_default();
    (0..count).map_while(|_| reader.bytes(reader.remaining(), "field").ok()).collect()
}

/// The replica under which groups record the delivery of an entry: the one that has added it, in whichever shard.
///
/// A replica of this shard may have the same id. That does no harm, because its entries follow all imported ones.
pub(crate) fn writer_of(entry: &Sibling) -> u16 {
    first_writer(&entry.value).unwrap_or(entry.dot.replica.0)
}

/// The value of an entry for another shard, where it gets another dot.
pub(crate) fn with_writer(entry: &Sibling) -> Bytes {
    match first_writer(&entry.value) {
        Some(_) => entry.value.clone(),
        None => [&entry.value[..], &entry.dot.replica.0.to_be_bytes()].concat().into(),
    }
}

fn first_writer(value: &Bytes) -> Option<u16> {
    let mut reader = Reader::new(value.clone());
    for _ in 0..reader.varint("fields").ok()? {
        reader.bytes(reader.remaining(), "field").ok()?;
    }
    reader.rest().first_chunk().copied().map(u16::from_be_bytes)
}

/// Whether this is the name of a node's place, which refers to the order in which entries came to that node.
pub(crate) fn is_cursor(name: &[u8]) -> bool {
    matches!(split_name(name), Some((_, [1, _, _])))
}

/// Whether the highest of a cell's concurrent values counts, and not the newest.
pub(crate) fn is_highest_id(name: &[u8]) -> bool {
    name == lc_crdt::LAST_ID || matches!(split_name(name), Some((_, [2, ..])))
}

/// The group in a name, and the bytes after it.
fn split_name(name: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, used) = varint_of(name.strip_prefix(b"g")?, "group").ok()?;
    name[1 + used..].split_at_checked(length as usize)
}

/// The name under which [`Removed`] is kept.
pub(crate) const REMOVED: &[u8] = b"r";

/// Whether an op only stores a stream's last id or its count of removed entries, as every removal of entries does.
pub fn is_total(op: &lc_crdt::Op) -> bool {
    let lc_crdt::Op::Put { at, .. } = op else { return false };
    at.kind == lc_crdt::Kind::Group && [lc_crdt::LAST_ID, REMOVED].contains(&at.field.as_ref())
}

/// The entries that a stream has had, as `XINFO` tells of them. It is one value and no counter: regions that trim at once mostly remove the same entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Removed {
    pub(crate) count: u64,
    /// The highest id that `XDEL` has removed.
    pub(crate) deleted_max: Id,
}

impl Removed {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut out = Vec::new();
        [self.count, self.deleted_max.ms, self.deleted_max.seq].into_iter().for_each(|part| put_varint(&mut out, part));
        out
    }

    pub(crate) fn decode(value: Bytes) -> Removed {
        let mut reader = Reader::new(value);
        let [count, ms, seq] = ["count", "time", "number"].map(|what| reader.varint(what).unwrap_or_default());
        Removed { count, deleted_max: Id { ms, seq } }
    }
}

/// The names of what is stored of one consumer group.
pub(crate) struct GroupNames(Vec<u8>);

impl GroupNames {
    pub(crate) fn of(group: &[u8]) -> GroupNames {
        let mut prefix = vec![b'g'];
        put_bytes(&mut prefix, group);
        GroupNames(prefix)
    }

    fn with(&self, what: u8, rest: &[u8]) -> Vec<u8> {
        [self.0.as_slice(), &[what], rest].concat()
    }

    pub(crate) fn group(&self) -> Vec<u8> {
        self.with(0, b"")
    }

    pub(crate) fn entries_read(&self) -> Vec<u8> {
        self.with(0, b"r")
    }

    pub(crate) fn place(&self, node: u16) -> Vec<u8> {
        self.with(1, &node.to_be_bytes())
    }

    pub(crate) fn low_water_mark(&self) -> Vec<u8> {
        self.with(1, b"all")
    }

    pub(crate) fn given(&self, writer: u16, scope: &[u8]) -> Vec<u8> {
        self.with(2, &[&writer.to_be_bytes(), scope].concat())
    }

    pub(crate) fn pending(&self, id: Id) -> Vec<u8> {
        self.with(3, &id.bytes())
    }

    pub(crate) fn consumer(&self, name: &[u8]) -> Vec<u8> {
        self.with(4, name)
    }

    /// The names from one kind on up to another, left out: all of a group are 0 to 5.
    pub(crate) fn span(&self, from: u8, to: u8) -> (Vec<u8>, Vec<u8>) {
        (self.with(from, b""), self.with(to, b""))
    }

    /// The part of a name behind its kind.
    pub(crate) fn rest<'a>(&self, name: &'a [u8]) -> &'a [u8] {
        name.get(self.0.len() + 1..).unwrap_or_default()
    }
}

/// The group of a name, if it is that under which the group itself is stored.
pub(crate) fn group_of(name: &[u8]) -> Option<Bytes> {
    let (group, rest) = split_name(name)?;
    (rest == [0]).then(|| Bytes::copy_from_slice(group))
}

/// An entry that a consumer was given and has not acknowledged.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Pending {
    pub(crate) given_ms: u64,
    pub(crate) count: u64,
    pub(crate) consumer: Bytes,
}

impl Pending {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint(&mut out, self.given_ms);
        put_varint(&mut out, self.count);
        out.extend_from_slice(&self.consumer);
        out
    }

    pub(crate) fn decode(value: Bytes) -> Pending {
        let mut reader = Reader::new(value);
        let given_ms = reader.varint("time").unwrap_or_default();
        Pending { given_ms, count: reader.varint("count").unwrap_or_default(), consumer: reader.rest() }
    }
}

/// A moment as a value.
pub(crate) fn moment(ms: u64) -> Vec<u8> {
    let mut out = Vec::new();
    put_varint(&mut out, ms);
    out
}

pub(crate) fn moment_of(value: Bytes) -> u64 {
    Reader::new(value).varint("moment").unwrap_or_default()
}

/// A whole number that must not be negative.
pub(crate) fn not_negative(text: &[u8], refusal: &'static str) -> Result<u64, Error> {
    let number = Number::parse_int(text).ok_or(Error::NotInteger)?;
    u64::try_from(number).map_err(|_| Error::caller(refusal))
}

#[cfg(test)]
mod tests {
    use super::{GroupNames, Id, Pending, group_of, packed, unpacked};

    #[test]
    fn ids_are_read_and_written_as_redis_does() {
        let id = |ms, seq| Id { ms, seq };
        assert_eq!(
            [Id::parse(b"5-7", 0), Id::parse(b"5", 9), Id::parse_end(b"5")],
            [Ok(id(5, 7)), Ok(id(5, 9)), Ok(id(5, u64::MAX))]
        );
        assert_eq!([Id::parse_begin(b"(5-7"), Id::parse_end(b"(5-0")], [Ok(id(5, 8)), Ok(id(4, u64::MAX))]);
        assert_eq!((id(5, 7).to_string(), Id::of(&id(5, 7).bytes())), ("5-7".to_owned(), id(5, 7)));
        for odd in [&b""[..], b"x", b"5-", b"-5", b"5-7-1", b"+5", b"18446744073709551616"] {
            assert!(Id::parse(odd, 0).is_err(), "{odd:?}");
        }
        assert!(Id::parse_end(b"(0-0").is_err() && id(1, 0).bytes() > id(0, u64::MAX).bytes());
    }

    #[test]
    fn what_is_stored_is_read_again() {
        assert_eq!(unpacked(packed(&[b"a", b"", b"b"])), ["a", "", "b"]);
        let names = GroupNames::of(b"g\0g");
        assert_eq!(
            (group_of(&names.group()).as_deref(), group_of(&names.consumer(b"c"))),
            (Some(b"g\0g".as_slice()), None)
        );
        assert_eq!(names.rest(&names.consumer(b"me")), b"me");
        let pending = Pending { given_ms: 300, count: 2, consumer: "me".into() };
        assert_eq!(Pending::decode(pending.encode().into()), pending);
    }
}
