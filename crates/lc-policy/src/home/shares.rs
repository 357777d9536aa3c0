//! Shares: the parts of a table whose keys always have the same primary, whatever fails over.

use std::collections::BTreeSet;

use crate::tables::without_mark;
use crate::{DEFAULT_TABLE, Home, SlotRange, Table, Tables, Writers};

/// A whole table, or the keys of one of its homes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Share<'a> {
    table: &'a str,
    /// The position of the home in a `hash` rule.
    position: usize,
    /// The home that the keys name under a `segment` rule.
    segment: Option<&'a [u8]>,
}

impl Tables {
    /// The share of a key. A note about a request is in the share of its record.
    pub fn share_of<'a>(&'a self, key: &'a [u8]) -> Share<'a> {
        let (table, key) = (self.of_key(key), without_mark(key));
        let whole = Share { table: &table.name, position: 0, segment: None };
        match &table.policy.writers {
            Writers::Home(Home::Hash(names)) => Share { position: Home::position(key, names.len()), ..whole },
            Writers::Home(home @ Home::Segment(_)) => Share { segment: home.of_key(key), ..whole },
            Writers::Home(Home::Region(_) | Home::Unsaid) | Writers::Any => whole,
        }
    }

    /// One key in each share of a table that has a primary or needs none. The keys belong to this shard, and need
    /// not exist.
    pub fn share_keys(&self, table: &Table) -> Vec<Vec<u8>> {
        let name = if table.name == DEFAULT_TABLE { "" } else { &table.name };
        let keys: Vec<String> = match &table.policy.writers {
            Writers::Home(Home::Hash(names)) => {
                // Each home has a range of slots, so a shard may have only some of the homes.
                let ranges = self.shard().map_or(&[SlotRange::ALL][..], |shard| shard.slots.ranges());
                let position = |slot| Home::position_of_slot(slot, names.len());
                let own: BTreeSet<usize> =
                    ranges.iter().flat_map(|it| position(it.first())..=position(it.last())).collect();
                let mut positions = BTreeSet::new();
                let is_new = |key: &String| positions.insert(Home::position(key.as_bytes(), names.len()));
                self.own_keys_like(format!("{name}:")).filter(is_new).take(own.len()).collect()
            }
            Writers::Home(Home::Segment(number)) => {
                let heirs = self.homes().heirs.get(&table.name).into_iter().flat_map(|heirs| heirs.keys());
                let regions: BTreeSet<&String> = self.homes().nodes.keys().chain(heirs).collect();
                let naming = |region: &String| match usize::from(*number) {
                    // The first segment is also the name of the table.
                    0 | 1 if name.is_empty() => region.clone(),
                    0 | 1 => format!("{region}:"),
                    number => format!("{name}{}{region}", ":".repeat(number - 1)),
                };
                regions.into_iter().filter_map(|region| self.own_keys_like(naming(region)).next()).collect()
            }
            Writers::Home(Home::Region(_) | Home::Unsaid) | Writers::Any => {
                self.own_keys_like(format!("{name}:")).take(1).collect()
            }
        };
        let is_valid = |key: &Vec<u8>| self.of_key(key).name == table.name && self.primary(key).is_ok();
        keys.into_iter().map(String::into_bytes).filter(is_valid).collect()
    }

    /// Those that this shard owns, of `key` and of `key` with a number as a further segment.
    fn own_keys_like(&self, key: String) -> impl Iterator<Item = String> {
        let keys = std::iter::once(key.clone()).chain((0..=u32::MAX).map(move |number| format!("{key}:{number}")));
        let has_slots = self.shard().is_none_or(|shard| !shard.slots.is_empty());
        keys.take_while(move |_| has_slots).filter(|key| self.shard().is_none_or(|shard| shard.owns(key.as_bytes())))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use lc_core::NodeId;

    use crate::{Homes, Policy, Shard, SlotRange, Table, Tables, mark_of};

    #[test]
    fn every_key_with_a_home_is_in_exactly_one_listed_share_and_has_its_primary() {
        let nodes = BTreeMap::from([("oslo", 1), ("rome", 2)].map(|(region, id)| (region.to_owned(), NodeId(id))));
        let rules = [
            "any",
            "home(oslo)",
            "home(hash(oslo, rome, oslo))",
            "home(segment(1))",
            "home(segment(2))",
            "home(segment(3))",
        ];
        for (name, rule) in ["t", "oslo", "default"].into_iter().flat_map(|name| rules.map(|rule| (name, rule))) {
            let policy = Policy::from_words([("writers", rule), ("hash_tags", "on")]).expect("valid");
            let table = Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None };
            let heirs = BTreeMap::from([(name.to_owned(), BTreeMap::from([("gone".to_owned(), "rome".to_owned())]))]);
            let homes = Homes { nodes: nodes.clone(), heirs, ..Homes::default() };
            let tables = Tables::new(1, vec![table.clone()]).with_homes(homes);
            for home in ["oslo", "rome", "gone", "1", "2", "3", "4"] {
                let keys = [format!("{name}:{home}:{home}"), format!("{{{name}:{home}}}:{home}"), format!("{home}:x")];
                let keys = keys.into_iter().flat_map(|key| [mark_of(key.as_bytes(), b"a:b"), key.into_bytes()]);
                for key in keys.filter(|key| tables.of_key(key).name == name && tables.primary(key).is_ok()) {
                    let slot = crate::slot_of(&key).expect("a record");
                    let shard = |(first, last)| {
                        SlotRange::new(first, last).map(|slots| Shard { number: 1, slots: slots.into() })
                    };
                    for shard in [(0, slot), (slot, 16383), (slot, slot)].map(shard).into_iter().chain([None]) {
                        let listed = tables.clone().in_shard(shard.clone()).share_keys(&table);
                        assert!(listed.iter().all(|key| shard.as_ref().is_none_or(|shard| shard.owns(key))));
                        let same = listed.iter().filter(|other| tables.share_of(other) == tables.share_of(&key));
                        let primaries: Vec<_> = same.map(|other| tables.primary(other)).collect();
                        assert_eq!(primaries, [tables.primary(&key)], "{rule}, {shard:?}: {}", key.escape_ascii());
                    }
                }
            }
        }
    }
}
