//! The slot of a command in a cluster with shards, and the commands that have none because they concern every shard.

use lc_core::Slot;
use lc_policy::{Tables, slot_of};

use crate::across::rules::check_command;
use crate::arguments::{Args, is};
use crate::command_spec::{Command, Group, KeySpec};
use crate::{Error, View, commands};

/// The slots of a command's keys. Keys are those of tables, with the prefix of their database.
pub(crate) fn slots_of(command: &Command, args: Args<'_>) -> Vec<u16> {
    match command.name {
        // Their arguments stand for tables.
        "db:size" | "db:flush" | "db:randomkey" | "db:flushshares" => Vec::new(),
        "watch" => args.iter().copied().filter_map(slot_of).collect(),
        _ => commands::keys_of(command, args).into_iter().filter_map(slot_of).collect(),
    }
}

/// The one slot of a command; `None` if it names no key.
#[inline]
pub(crate) fn common_slot(command: &Command, args: Args<'_>) -> Result<Option<u16>, Error> {
    if command.keys == KeySpec::FIRST && matches!(command.group, Group::Strings | Group::Counters | Group::Hashes) {
        return Ok(args.first().copied().and_then(slot_of));
    }
    let slots = slots_of(command, args);
    let Some(&slot) = slots.first() else { return Ok(None) };
    let leaves_slot = |pair: &[&[u8]]| (is(pair[0], "by") || is(pair[0], "get")) && !stays_in(pair[1], slot);
    if matches!(command.name, "sort" | "sort_ro") && args[1..].windows(2).any(leaves_slot) {
        return Err(cross_slot("A pattern of SORT must have the key's hash tag before its *"));
    }
    if slots.iter().all(|other| *other == slot) { Ok(Some(slot)) } else { Err(different_slots()) }
}

/// Whether every key that a pattern of `SORT` yields is in `slot`.
fn stays_in(pattern: &[u8], slot: u16) -> bool {
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else { return true };
    // The slot stays the same under a suffix only if the fixed part has a whole tag.
    [b"a", b"b"].iter().all(|suffix| Slot::of(&[&pattern[..star], &suffix[..]].concat()).number() == slot)
}

/// Whether a command reads or deletes keys without naming them.
pub(crate) fn covers_all_keys(command: &Command) -> bool {
    let name = command.name;
    matches!(name, "dbsize" | "keys" | "scan" | "randomkey" | "flushall" | "flushdb")
        || matches!(name, "db:size" | "db:flush" | "db:randomkey")
}

/// Refuses a script's command unless its keys are declared, or in the one slot of all declared keys.
pub(crate) fn check_in_script(
    view: &View<'_>,
    command: &Command,
    args: Args<'_>,
    named: Args<'_>,
) -> Result<(), Error> {
    let Some(shard) = view.tables().and_then(Tables::shard).filter(|shard| !shard.slots.is_all()) else {
        return Ok(());
    };
    if covers_all_keys(command) {
        return Err(cross_slot("A script cannot list, count or flush the keys of all shards"));
    }
    let slots = named.iter().copied().filter_map(slot_of);
    // Only a coordinator gets a script whose keys are in several slots.
    let is_only =
        |first: &u16| view.attempt().is_none() || shard.slots.contains(*first) && slots.clone().all(|it| it == *first);
    let only = slots.clone().next().filter(is_only);
    match common_slot(command, args) {
        Ok(slot) if slot.is_none() || slot == only => Ok(()),
        _ if commands::keys_of(command, args).iter().all(|key| named.contains(key)) => check_command(command, args),
        _ => Err(cross_slot("A script may use only the keys that it declares in KEYS, and others in their one slot")),
    }
}

/// The error in Redis' words, which clients recognize.
pub(crate) fn different_slots() -> Error {
    cross_slot("Keys in request don't hash to the same slot")
}

pub(crate) fn cross_slot(text: &str) -> Error {
    Error::Raised(format!("CROSSSLOT {text}"))
}
