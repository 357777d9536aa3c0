//! Size limits for the writes and reads of clients, and the memory budget that a command has for the data that it gathers.

use std::cell::Cell;

use lc_core::limits;

use crate::{Error, Reply};

/// Limits for one key, value and reply. A node may set them lower than the limits of records, never higher.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bounds {
    /// Longest key that may be written, bytes. Longer keys that exist already can be read and removed.
    pub key_bytes_max: usize,
    /// Longest field or member that may be written, bytes.
    pub field_bytes_max: usize,
    /// Largest value that may be written, bytes.
    pub value_bytes_max: usize,
    /// Most keys, members or pairs in one reply.
    pub reply_elements_max: usize,
    /// Most bytes in one reply.
    pub reply_bytes_max: usize,
    /// How much of a copied collection goes into one entry.
    pub copy_entry_bytes: usize,
}

impl Default for Bounds {
    fn default() -> Bounds {
        Bounds {
            key_bytes_max: limits::KEY_BYTES_MAX,
            field_bytes_max: limits::FIELD_BYTES_MAX,
            value_bytes_max: limits::VALUE_BYTES_MAX,
            reply_elements_max: limits::REPLY_ELEMENTS_MAX,
            reply_bytes_max: limits::REPLY_BYTES_MAX,
            copy_entry_bytes: limits::COPY_ENTRY_BYTES,
        }
    }
}

/// The limits of a client's node for one reply, which also apply if another node executes the command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplyLimits {
    /// As [`Bounds::reply_elements_max`].
    pub elements_max: usize,
    /// As [`Bounds::reply_bytes_max`].
    pub bytes_max: usize,
}

impl ReplyLimits {
    /// An upper bound for the encoding of a reply within these limits.
    pub fn encoded_bytes_max(self) -> usize {
        self.bytes_max.saturating_add(self.elements_max.saturating_mul(2 * FRAMING_BYTES))
    }
}

impl Bounds {
    pub(crate) fn reply_limits(&self) -> ReplyLimits {
        ReplyLimits { elements_max: self.reply_elements_max, bytes_max: self.reply_bytes_max }
    }

    pub(crate) fn with_reply_limits(self, limits: ReplyLimits) -> Bounds {
        Bounds { reply_elements_max: limits.elements_max, reply_bytes_max: limits.bytes_max, ..self }
    }

    /// Refuses a reply that is too large.
    #[inline]
    pub fn check(&self, reply: &Reply) -> Result<(), Error> {
        match reply {
            Reply::Bulk(bytes) if bytes.len() <= self.reply_bytes_max => Ok(()),
            Reply::Word(_) | Reply::Int(_) | Reply::Nil => Ok(()),
            _ => Capacity::for_reply(*self).take_reply(reply),
        }
    }
}

/// The remaining budget for data that a command gathers. It is charged before each piece is kept, so that no oversized result
/// is built in vain.
#[derive(Clone, Debug)]
pub struct Capacity {
    elements: Cell<usize>,
    bytes: Cell<usize>,
    /// The limits, if the data is gathered for a reply; `None`: it goes into an entry, which has a limit of its own.
    reply: Option<Bounds>,
}

impl Capacity {
    /// The budget for one reply.
    pub fn for_reply(bounds: Bounds) -> Capacity {
        let (elements, bytes) = (Cell::new(bounds.reply_elements_max), Cell::new(bounds.reply_bytes_max));
        Capacity { elements, bytes, reply: Some(bounds) }
    }

    /// The budget for one entry, which will contain every gathered piece.
    pub fn for_entry() -> Capacity {
        Capacity { elements: Cell::new(usize::MAX), bytes: Cell::new(limits::ENTRY_BYTES_MAX), reply: None }
    }

    /// The limits of the reply that this budget is for.
    pub(crate) fn bounds(&self) -> Option<Bounds> {
        self.reply
    }

    /// The limits for one page of a scan, in elements and bytes. They leave space for the last element, because a full
    /// page is no error.
    pub fn page(&self) -> (usize, usize) {
        // An element of a hash takes two elements of the reply, and the cursor takes one.
        let bounds = self.reply.unwrap_or_default();
        ((bounds.reply_elements_max / 2).saturating_sub(2).max(1), bounds.reply_bytes_max / 2)
    }

    /// Charges the budget for one element of `bytes` bytes, or fails if the budget is used up.
    pub fn take(&self, bytes: usize) -> Result<(), Error> {
        self.take_all(Size { elements: 1, bytes })
    }

    /// Charges the budget for a whole reply whose parts have not been charged.
    pub fn take_reply(&self, reply: &Reply) -> Result<(), Error> {
        self.take_all(Size::of(reply))
    }

    fn take_all(&self, size: Size) -> Result<(), Error> {
        let elements = self.elements.get().checked_sub(size.elements);
        let bytes = self.bytes.get().checked_sub(size.bytes);
        if let (Some(elements), Some(bytes)) = (elements, bytes) {
            self.elements.set(elements);
            self.bytes.set(bytes);
            return Ok(());
        }
        Err(match &self.reply {
            Some(bounds) if bytes.is_none() => Error::ReplyTooLarge { unit: "bytes", max: bounds.reply_bytes_max },
            Some(bounds) => Error::ReplyTooLarge { unit: "elements", max: bounds.reply_elements_max },
            None => Error::TooLarge {
                what: "transaction",
                bytes: limits::ENTRY_BYTES_MAX - self.bytes.get() + size.bytes,
                max: limits::ENTRY_BYTES_MAX,
            },
        })
    }
}

impl Reply {
    /// Approximate size of the reply in a protocol, bytes.
    #[inline]
    pub fn bytes(&self) -> usize {
        // Nearly every reply is one of these.
        match self {
            Reply::Bulk(bytes) => bytes.len(),
            Reply::Word(_) | Reply::Int(_) | Reply::Nil => 0,
            _ => self.bytes_of_all(),
        }
    }

    /// The number of elements in the reply, including those of nested arrays.
    pub fn elements(&self) -> usize {
        Size::of(self).elements
    }

    fn bytes_of_all(&self) -> usize {
        let Size { elements, bytes } = Size::of(self);
        bytes.saturating_add(elements.saturating_mul(FRAMING_BYTES))
    }
}

/// The size of a reply, before any protocol encodes it.
#[derive(Clone, Copy, Default)]
struct Size {
    elements: usize,
    bytes: usize,
}

impl Size {
    fn of(reply: &Reply) -> Size {
        let list =
            |items: &[Reply]| items.iter().map(Size::of).fold(Size { elements: items.len(), bytes: 0 }, Size::and);
        match reply {
            Reply::Bulk(bytes) => Size { elements: 0, bytes: bytes.len() },
            Reply::ByProtocol(both) => Size::of(&both[0]),
            Reply::Text(text) => Size { elements: 0, bytes: text.len() },
            Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Several(items) => list(items),
            Reply::Map(pairs) | Reply::Named(pairs) | Reply::Pairs(pairs) => pairs
                .iter()
                .map(|(first, second)| Size::of(first).and(Size::of(second)))
                .fold(Size { elements: pairs.len(), bytes: 0 }, Size::and),
            Reply::Word(_)
            | Reply::Int(_)
            | Reply::Nil
            | Reply::NilArray
            | Reply::Bool(_)
            | Reply::Double(_)
            | Reply::Error(_) => Size::default(),
        }
    }

    fn and(self, other: Size) -> Size {
        let bytes = self.bytes.saturating_add(other.bytes);
        Size { elements: self.elements.saturating_add(other.elements), bytes }
    }
}

/// Size of the framing around one element: its type, its length and two line ends.
const FRAMING_BYTES: usize = 16;

#[cfg(test)]
mod tests {
    use super::{Bounds, Capacity};
    use crate::testing::Replica;
    use crate::{Error, Reply};

    #[test]
    fn capacity_ends_at_the_bound_that_comes_first() {
        let bounds = Bounds { reply_elements_max: 2, reply_bytes_max: 10, ..Bounds::default() };
        let capacity = Capacity::for_reply(bounds);
        assert_eq!((capacity.take(4), capacity.take(6)), (Ok(()), Ok(())));
        assert_eq!(capacity.take(0), Err(Error::ReplyTooLarge { unit: "elements", max: 2 }));
        let capacity = Capacity::for_reply(bounds);
        assert_eq!(capacity.take(11), Err(Error::ReplyTooLarge { unit: "bytes", max: 10 }));
        assert_eq!(capacity.take(10), Ok(()), "what was refused took nothing");
        let nested = Reply::Array(vec![Reply::Array(vec![Reply::Int(1)]), Reply::Int(2)]);
        assert!(Capacity::for_reply(bounds).take_reply(&nested).is_err());
    }

    /// Every command whose reply is a whole collection, run on a collection with three elements of 10 bytes.
    const WHOLE: &[&str] = &[
        "KEYS *",
        "MGET a b c d",
        "HMGET h a1 b2 c3 a1",
        "HGETALL h",
        "HKEYS h",
        "HVALS h",
        "HRANDFIELD h 9",
        "SMEMBERS s",
        "SUNION s t",
        "SINTER s s",
        "SDIFF s t",
        "SRANDMEMBER s 9",
        "ZRANGE z 0 -1",
        "ZRANGE z -inf inf BYSCORE",
        "ZRANGE z + - BYLEX REV",
        "ZREVRANGE z 0 -1",
        "ZUNION 2 z y",
        "ZINTER 1 z",
        "ZDIFF 2 z y",
        "ZRANDMEMBER z -4",
    ];

    fn filled() -> Replica {
        let mut paris = Replica::new(1);
        paris.run("MSET a 0123456789 b 0123456789 c 0123456789 d 0123456789");
        paris.run("HSET h a1 0123456789 b2 0123456789 c3 0123456789 d4 0123456789");
        paris.run("SADD s member-001 member-002 member-003 member-004");
        paris.run("ZADD z 1 member-001 2 member-002 3 member-003 4 member-004");
        paris
    }

    #[test]
    fn a_reply_with_more_elements_than_allowed_is_refused_and_says_what_to_use() {
        let mut paris = filled();
        for command in WHOLE {
            paris.bounds.reply_elements_max = 3;
            let refused = paris.run(command);
            assert!(
                refused.starts_with("TOOLARGE the reply would exceed the limit of 3 elements"),
                "{command}: {refused}"
            );
            assert!(refused.contains("SCAN"), "{command}: {refused}");
            paris.bounds.reply_elements_max = 9;
            assert!(!paris.run(command).starts_with("TOOLARGE"), "{command}");
        }
    }

    #[test]
    fn a_reply_with_more_bytes_than_allowed_is_refused() {
        let mut paris = filled();
        paris.bounds.reply_bytes_max = 39;
        for command in WHOLE.iter().filter(|command| !["KEYS *", "HKEYS h", "HRANDFIELD h 9"].contains(command)) {
            let refused = paris.run(command);
            assert!(
                refused.starts_with("TOOLARGE the reply would exceed the limit of 39 bytes"),
                "{command}: {refused}"
            );
        }
    }

    #[test]
    fn scans_make_shorter_pages_instead_of_refusing() {
        for bounds in [
            Bounds { reply_elements_max: 20, ..Bounds::default() },
            Bounds { reply_bytes_max: 200, ..Bounds::default() },
        ] {
            let mut paris = Replica::new(1);
            for number in 0..300 {
                paris.run(&format!("HSET h field-{number} 0123456789"));
                paris.run(&format!("SET key-{number} x"));
            }
            paris.bounds = bounds;
            for (scan, keys) in [("HSCAN h CURSOR COUNT 1000", 301), ("SCAN CURSOR COUNT 1000", 301)] {
                let (mut cursor, mut found, mut pages) = ("0".to_owned(), std::collections::BTreeSet::new(), 0);
                loop {
                    let reply = paris.run(&scan.replace("CURSOR", &cursor));
                    let (next, items) =
                        reply.trim_start_matches('[').trim_end_matches(']').split_once(" [").expect(&reply);
                    found.extend(items.split_whitespace().map(str::to_owned));
                    pages += 1;
                    cursor = next.to_owned();
                    if cursor == "0" {
                        break;
                    }
                }
                assert_eq!(found.len(), keys, "{scan}");
                assert!(pages > 10, "{scan}: {pages} pages");
            }
        }
    }

    #[test]
    fn the_replies_of_a_transaction_count_together_and_a_refused_one_changes_nothing() {
        let mut paris = filled();
        paris.bounds.reply_bytes_max = 35;
        for line in ["MULTI", "SET new 1", "GET a", "GET b", "GET c"] {
            paris.run(line);
        }
        assert_eq!(paris.run("EXEC").split(' ').next(), Some("[OK"));
        for line in ["MULTI", "SET newer 1", "GET a", "GET b", "GET c", "GET d"] {
            paris.run(line);
        }
        let refused = paris.run("EXEC");
        assert!(refused.starts_with("TOOLARGE the reply would exceed the limit of 35 bytes"), "{refused}");
        assert_eq!((paris.run("GET newer"), paris.run("GET new")), ("nil".to_owned(), "1".to_owned()));
    }

    #[test]
    fn what_a_write_only_looks_at_is_no_reply() {
        let mut paris = filled();
        paris.bounds = Bounds { reply_elements_max: 1, reply_bytes_max: 10, ..Bounds::default() };
        assert_eq!(paris.run("COPY h h2"), "1");
        assert_eq!(paris.run("SUNIONSTORE u s"), "4");
        assert_eq!(paris.run("SINTERCARD 2 s u"), "4");
        assert_eq!(paris.run("ZINTERCARD 1 z"), "4");
        assert_eq!(paris.run("ZREMRANGEBYRANK z 0 -1"), "4");
    }

    #[test]
    fn keys_and_values_may_be_bounded_lower_and_what_is_there_can_still_be_read_and_removed() {
        let mut paris = filled();
        paris.run("HSET a-long-key field value");
        paris.bounds = Bounds { key_bytes_max: 4, field_bytes_max: 5, value_bytes_max: 6, ..Bounds::default() };
        for (line, what) in [
            ("SET ab 1234567", "value of 7 bytes is above the limit of 6 bytes"),
            ("SET abcde 1", "key of 5 bytes is above the limit of 4 bytes"),
            ("HSET h field6 1", "field or member of 6 bytes is above the limit of 5 bytes"),
            ("HSET a-long-key f 1", "key of 10 bytes is above the limit of 4 bytes"),
            ("INCR abcde", "key of 5 bytes is above the limit of 4 bytes"),
            ("APPEND a x", "value of 11 bytes is above the limit of 6 bytes"),
        ] {
            assert_eq!(paris.run(line), format!("TOOLARGE {what}"), "{line}");
        }
        assert_eq!(paris.run("HGET a-long-key field"), "value");
        assert_eq!(paris.run("HDEL a-long-key field"), "1");
        assert_eq!(paris.run("DEL a-long-key a"), "1");
    }
}
