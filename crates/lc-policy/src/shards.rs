//! Shards: the slots that a shard owns, and the slot of a stored key.

mod slot_set;

use std::fmt;
use std::str::FromStr;

use lc_core::Slot;
use serde::{Deserialize, Serialize};

pub use slot_set::SlotSet;

use crate::{KeyClass, client_key, record_key, sql_database, table_of};

/// The hidden key of the function libraries. Every shard has its own copy.
pub const FUNCTIONS_KEY: &[u8] = b"lightcone:functions";

/// A shard's number and its slots.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Shard {
    /// The shard's number. Shard 0 holds the definitions that the others copy.
    pub number: u16,
    /// The slots whose keys the shard stores.
    pub slots: SlotSet,
}

/// Consecutive slots, both ends included. Its text is `0-8191`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SlotRange {
    first: u16,
    last: u16,
}

impl Shard {
    /// The most shards that a cluster can have; numbers are below it.
    pub const COUNT_MAX: u16 = 256;

    /// The only shard of a cluster that has just enabled shards.
    pub fn whole() -> Shard {
        Shard { number: 0, slots: SlotSet::all() }
    }

    /// Whether a stored key belongs to this shard.
    pub fn owns(&self, key: &[u8]) -> bool {
        slot_of(key).is_none_or(|slot| self.slots.contains(slot))
    }
}

/// The slot of a stored key; `None` if every shard has [its own](KeyClass::has_slot). Only one shard has a SQL
/// database's tables, so their stranded writes have its slot.
#[inline]
pub fn slot_of(key: &[u8]) -> Option<u16> {
    if !key.contains(&0) {
        return KeyClass::of_text(key).has_slot().then(|| Slot::of(key).number());
    }
    let is_of_database = || str::from_utf8(table_of(key)).ok().and_then(sql_database).is_some();
    let record = match KeyClass::of(key) {
        KeyClass::Sql => table_of(key),
        KeyClass::StrandedWrites if is_of_database() => table_of(key),
        class if class.has_slot() => record_key(key),
        _ => return None,
    };
    (record != FUNCTIONS_KEY).then(|| Slot::of(&client_key(record)).number())
}

impl SlotRange {
    /// All slots.
    pub const ALL: SlotRange = SlotRange { first: 0, last: Slot::COUNT - 1 };

    /// `None` if the range is empty or exceeds the last slot.
    pub fn new(first: u16, last: u16) -> Option<SlotRange> {
        (first <= last && last < Slot::COUNT).then_some(SlotRange { first, last })
    }

    /// Part `index` of all slots divided into `count` equal parts.
    pub fn part(index: u16, count: u16) -> Option<SlotRange> {
        let start = |index: u16| (u32::from(index) * u32::from(Slot::COUNT) / u32::from(count)) as u16;
        if index < count { SlotRange::new(start(index), start(index + 1).checked_sub(1)?) } else { None }
    }

    /// The first slot.
    pub fn first(self) -> u16 {
        self.first
    }

    /// The last slot.
    pub fn last(self) -> u16 {
        self.last
    }

    /// The number of slots.
    pub fn count(self) -> u16 {
        self.last - self.first + 1
    }

    /// Whether the range includes this slot.
    pub fn contains(self, slot: u16) -> bool {
        (self.first..=self.last).contains(&slot)
    }
}

impl fmt::Display for SlotRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

impl FromStr for SlotRange {
    type Err = String;

    fn from_str(text: &str) -> Result<SlotRange, String> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        let range = first.parse().ok().zip(last.parse().ok()).and_then(|(first, last)| SlotRange::new(first, last));
        range.ok_or_else(|| "expected a range of slots within 0-16383, such as 8192-16383".to_owned())
    }
}

impl TryFrom<String> for SlotRange {
    type Error = String;

    fn try_from(text: String) -> Result<SlotRange, String> {
        text.parse()
    }
}

impl From<SlotRange> for String {
    fn from(range: SlotRange) -> String {
        range.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::{FUNCTIONS_KEY, SlotRange, slot_of};
    use crate::{GLOBAL_ERASURE_LIST, erasure_list_key, global_copy_key, mark_of, stranded_key};

    #[test]
    fn hidden_keys_follow_their_record_or_exist_in_every_shard() {
        for key in [b"foo".to_vec(), mark_of(b"foo", b"{id}"), global_copy_key(b"foo")] {
            assert_eq!(slot_of(&key), Some(12_182), "{key:?}");
        }
        for table in ["sql@shop", "sql@shop:2"] {
            assert_eq!(slot_of(&stranded_key(table)), slot_of(b"sql@shop"), "{table}");
        }
        let lists = ["users", GLOBAL_ERASURE_LIST].map(erasure_list_key);
        for key in lists.into_iter().chain([stranded_key("users"), FUNCTIONS_KEY.to_vec()]) {
            assert_eq!(slot_of(&key), None, "{key:?}");
        }
    }

    #[test]
    fn equal_parts_cover_every_slot_once() {
        for count in [1, 2, 3, 7, 256] {
            let parts: Vec<SlotRange> = (0..=count).filter_map(|index| SlotRange::part(index, count)).collect();
            assert!(parts.windows(2).all(|pair| pair[0].last() + 1 == pair[1].first()));
            assert_eq!(parts.iter().map(|part| part.count()).sum::<u16>(), 16_384);
        }
    }

    #[test]
    fn a_single_slot_is_a_range() {
        assert_eq!("5".parse::<SlotRange>().ok(), SlotRange::new(5, 5));
    }

    #[test]
    fn an_empty_or_excessive_range_is_refused() {
        for text in ["", "5-", "16384", "9-8", "0-16384", "-1-4", "a-b"] {
            assert!(text.parse::<SlotRange>().is_err(), "{text}");
        }
    }
}
