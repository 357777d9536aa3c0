//! Which commands and keys a transaction across shards may have, and the name of its anchor.

use std::sync::LazyLock;

use bytes::Bytes;
use lc_core::Slot;
use lc_policy::{DEFAULT_TABLE, Home, KeyClass, Tables, Writers, slot_of};

use crate::arguments::{Args, is};
use crate::shard_route::combine_of;
use crate::slots::{covers_all_keys, cross_slot};
use crate::{Command, Conditional, Error, Group, supports_locks};

/// The most keys of a transaction over several primaries or shards.
pub const KEYS_MAX: usize = 4096;

/// Refuses a key whose lock could be lost in a failover.
pub(crate) fn check_key(tables: &Tables, key: &[u8]) -> Result<(), Error> {
    let table = tables.of_key(key);
    if table.policy.writers != Writers::Any && supports_locks(tables, table) && KeyClass::of(key) == KeyClass::Record {
        return Ok(());
    }
    Err(refusal(&format!(
        "table {} does not support transactions across shards, as writers=consensus does",
        table.name
    )))
}

/// Refuses a command that uses keys without naming them, or whose result depends on the node that executes it.
pub(crate) fn check_command(command: &Command, args: Args<'_>) -> Result<(), Error> {
    let is_pattern = |pair: &[&[u8]]| (is(pair[0], "by") || is(pair[0], "get")) && pair[1].contains(&b'*');
    let is_refused = match command.name {
        "db:if" => return Conditional::each_command(args, &mut check_command),
        "sort" | "sort_ro" => args.windows(2).skip(1).any(is_pattern),
        "xreadgroup" | "xgroup" | "xinfo" | "siblings" | "resolve" => true,
        _ => command.group == Group::Quotas || covers_all_keys(command) || combine_of(command, args).is_some(),
    };
    if is_refused {
        Err(refusal(&format!("this {} cannot run across shards", command.name.to_uppercase())))
    } else {
        Ok(())
    }
}

/// It begins with Redis' words, which clients recognize.
pub(crate) fn refusal(why: &str) -> Error {
    cross_slot(&format!("Keys in request don't hash to the same slot, and {why}; give the keys one hash tag"))
}

/// A key with the table, the home and the slot of `key`, and nothing else of it. Any region may store it in a lock.
pub fn stand_in(tables: &Tables, key: &[u8]) -> Bytes {
    let table = tables.of_key(key);
    let name = if table.name == DEFAULT_TABLE { "" } else { &table.name };
    let mut segments: Vec<&[u8]> = name.split(':').map(str::as_bytes).collect();
    if let Writers::Home(home @ Home::Segment(number)) = &table.policy.writers
        && let Some(region) = home.of_key(key)
    {
        segments.resize(segments.len().max(usize::from(*number)), b"");
        segments[usize::from(*number) - 1] = region;
    }
    let tag = format!(":{{{}}}\u{1}", TAGS[usize::from(slot_of(key).unwrap_or_default())]);
    [segments.join(&b':'), tag.into_bytes()].concat().into()
}

/// A hash tag for each slot.
static TAGS: LazyLock<Vec<u32>> = LazyLock::new(|| {
    let mut tags = vec![0; Slot::COUNT.into()];
    (0..TAGS_TRIED).for_each(|tag| tags[usize::from(Slot::of(tag.to_string().as_bytes()).number())] = tag);
    tags
});
/// The decimal numbers below this reach every slot.
const TAGS_TRIED: u32 = 109_758;

#[cfg(test)]
mod tests {
    use super::{Slot, TAGS};

    #[test]
    fn every_slot_has_a_tag() {
        assert!(TAGS.iter().map(|tag| Slot::of(tag.to_string().as_bytes()).number()).eq(0..Slot::COUNT));
    }
}
