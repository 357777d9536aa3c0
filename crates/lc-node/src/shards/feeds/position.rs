//! The cursor of a merged feed. `docs/formats/change-cursor.md` has its text.

use std::collections::BTreeMap;

use lc_core::Slot;
use lc_policy::SlotSet;

use super::part::Page;
use crate::Node;
use crate::changes::{FeedError, FeedRequest, UNSIGNED};

pub(super) struct Position {
    has_records: bool,
    /// A shard without slots stays until it is removed, because it may get some again.
    shards: BTreeMap<u16, Place>,
}

#[derive(Default)]
struct Place {
    /// The slots whose next changes are in this shard. Its own cursor may not have reached them all.
    slots: SlotSet,
    /// Empty before the first page of a new shard.
    cursor: String,
}

/// The version, whether the feed has records, and each shard's slots.
type Head = (u8, bool, Vec<(u16, SlotSet)>);

impl Position {
    /// The position in a request's cursor; without a cursor, one for [`Position::begin`].
    pub(super) fn open(node: &Node, request: &FeedRequest) -> Result<Position, FeedError> {
        let (wants_records, bad) = (request.records || request.snapshot, |why: &str| FeedError::BadCursor(why.into()));
        let Some(text) = &request.cursor else {
            return Ok(Position { has_records: wants_records, shards: BTreeMap::new() });
        };
        let (head, cursors) = text.split_once(SEPARATOR).ok_or_else(|| bad("its feed did not cover all shards"))?;
        let known = node.known();
        known.session_keys.first().ok_or_else(crate::node::no_session_key)?;
        let head = known.session_keys.iter().find_map(|key| key.open_cursor(head));
        let Some((VERSION, has_records, slots)) = head.and_then(|it| serde_json::from_slice::<Head>(&it).ok()) else {
            return Err(bad(UNSIGNED));
        };
        let cursors: Vec<&str> = cursors.split(SEPARATOR).collect();
        if cursors.len() != slots.len() || cursors.contains(&"") {
            return Err(bad(UNSIGNED));
        }
        if wants_records && !has_records {
            return Err(bad("its feed was started without records"));
        }
        let cursors = cursors.into_iter().map(|it| if it == NO_CURSOR { String::new() } else { it.to_owned() });
        let shards = slots.into_iter().zip(cursors).map(|((shard, slots), cursor)| (shard, Place { slots, cursor }));
        Ok(Position { has_records, shards: shards.collect() })
    }

    /// Takes each shard's first page, which has no events. False unless they have every slot exactly once.
    pub(super) fn begin<'a>(&mut self, pages: impl Iterator<Item = (u16, &'a Page)>) -> bool {
        let place = |page: &Page| Place { slots: page.slots.clone(), cursor: page.cursor.clone() };
        self.shards = pages.map(|(shard, page)| (shard, place(page))).collect();
        let ranges = || self.shards.values().flat_map(|place| place.slots.ranges()).copied();
        let count: usize = ranges().map(|range| usize::from(range.count())).sum();
        count == usize::from(Slot::COUNT) && SlotSet::from_iter(ranges()).is_all()
    }

    pub(super) fn has_records(&self) -> bool {
        self.has_records
    }

    pub(super) fn slots_of(&self, shard: u16) -> SlotSet {
        self.shards.get(&shard).map(|place| place.slots.clone()).unwrap_or_default()
    }

    /// The shards that have slots, each with its own cursor.
    pub(super) fn cursors_with_slots(&self) -> impl Iterator<Item = (u16, Option<&str>)> {
        let places = self.shards.iter().filter(|(_, place)| !place.slots.is_empty());
        places.map(|(shard, place)| (*shard, Some(place.cursor.as_str()).filter(|it| !it.is_empty())))
    }

    pub(super) fn pass(&mut self, shard: u16, page: &Page) {
        let place = self.shards.entry(shard).or_default();
        place.cursor.clone_from(&page.cursor);
        if let Some((slots, to)) = &page.moved {
            place.slots = place.slots.without(slots);
            let target = self.shards.entry(*to).or_default();
            target.slots = target.slots.union(slots);
        }
    }

    /// Drops the removed shards that the consumer has read to their ends.
    pub(super) fn forget(&mut self, is_removed: impl Fn(u16) -> bool) {
        self.shards.retain(|shard, place| !place.slots.is_empty() || !is_removed(*shard));
    }

    /// The signed head of the text. Each shard signs its own cursor.
    pub(super) fn seal(&self, node: &Node) -> Result<String, FeedError> {
        let slots = self.shards.iter().map(|(shard, place)| (*shard, place.slots.clone())).collect();
        let (head, known): (Head, _) = ((VERSION, self.has_records, slots), node.known());
        let key = known.session_keys.first().ok_or_else(crate::node::no_session_key)?;
        Ok(key.seal_cursor(&serde_json::to_vec(&head).unwrap_or_default()))
    }

    /// The whole text, perhaps with an earlier cursor of one shard.
    pub(super) fn text(&self, head: &str, earlier: Option<(u16, &str)>) -> String {
        let cursors = self.shards.iter().map(|(shard, place)| match earlier {
            Some((of, cursor)) if of == *shard => cursor,
            _ if place.cursor.is_empty() => NO_CURSOR,
            _ => place.cursor.as_str(),
        });
        [head].into_iter().chain(cursors).collect::<Vec<_>>().join(SEPARATOR)
    }
}

pub(super) const SEPARATOR: &str = ".";
const NO_CURSOR: &str = "-";
const VERSION: u8 = 1;
