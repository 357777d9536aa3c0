//! `XDELEX`, `XACKDEL`: remove entries with regard to the groups that refer to them.

use lc_crdt::Kind;

use super::xinfo::names_of_groups;
use crate::arguments::{Args, is};
use crate::commands::counted_keys;
use crate::streams::{GroupNames, Id};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static XDELEX: Command = Command {
    name: "xdelex",
    arity: Arity::AtLeast(4),
    group: Group::Streams,
    keys: KeySpec::FIRST,
    syntax: "key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]",
    summary: "Removes entries. DELREF also removes them from all pending lists, and ACKED keeps those that a group has not \
        acknowledged. Returns for each id 1 (removed), -1 (not found) or 2 (kept).",
    concurrent: "The entries are removed in every region. Without a home, ACKED judges by the deliveries of this region.",
    run: Run::Write(|txn, args| run(txn, args[0], None, &args[1..])),
};

pub(crate) static XACKDEL: Command = Command {
    name: "xackdel",
    arity: Arity::AtLeast(5),
    syntax: "key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]",
    summary: "Acknowledges entries, and removes them as XDELEX does. Returns -1 for an id that is not pending.",
    run: Run::Write(|txn, args| run(txn, args[0], Some(&GroupNames::of(args[1])), &args[2..])),
    ..XDELEX
};

/// What happens if a group refers to an entry.
#[derive(Clone, Copy, PartialEq)]
enum Mode {
    KeepReference,
    DeleteReference,
    KeepEntry,
}

fn run(txn: &mut Txn<'_>, key: &[u8], acknowledger: Option<&GroupNames>, words: Args<'_>) -> Result<Reply, Error> {
    let is_missing = txn.view().head_of_kind(key, Kind::Stream)?.is_none();
    let (mode, ids) = parse(words)?;
    // As in Redis, the ids are validated only if the stream and the group exist.
    let group = acknowledger.map(|it| txn.view().of_group(key, &it.group())).transpose()?;
    if is_missing || group == Some(None) {
        return Ok(Reply::Array(vec![Reply::Int(NOT_FOUND); ids.len()]));
    }
    let ids: Vec<Id> = ids.iter().map(|id| Id::parse(id, 0)).collect::<Result<_, _>>()?;
    let groups = if mode == Mode::KeepReference { Vec::new() } else { names_of_groups(&txn.view(), key)? };
    let groups: Vec<_> = groups.iter().map(|(name, began)| (GroupNames::of(name), Id::of(began))).collect();
    let mut remove = |id: Id| -> Result<i64, Error> {
        let was_pending = acknowledger.map(|it| txn.remove_element(key, Kind::Group, &it.pending(id))).transpose()?;
        if was_pending == Some(false) {
            return Ok(NOT_FOUND);
        }
        for (names, began) in &groups {
            if mode == Mode::DeleteReference {
                txn.remove_element(key, Kind::Group, &names.pending(id))?;
            } else if txn.is_unacknowledged((key, names), *began, id)? {
                return Ok(KEPT);
            }
        }
        Ok(if txn.remove_entry(key, id)? || was_pending.is_some() { REMOVED } else { NOT_FOUND })
    };
    ids.into_iter().map(|id| remove(id).map(Reply::Int)).collect::<Result<_, _>>().map(Reply::Array)
}

fn parse(mut words: Args<'_>) -> Result<(Mode, Args<'_>), Error> {
    let modes = [("keepref", Mode::KeepReference), ("delref", Mode::DeleteReference), ("acked", Mode::KeepEntry)];
    let (mut mode, mut ids) = (None, &words[..0]);
    while let Some((word, rest)) = words.split_first() {
        if is(word, "ids") {
            let short = Error::caller("The `numids` parameter must match the number of arguments");
            (ids, words) = counted_keys::split(rest, Error::caller("Number of IDs must be a positive integer"), short)?;
        } else {
            let named = modes.iter().find(|(name, _)| is(word, name) && mode.is_none()).ok_or(Error::Syntax)?;
            (mode, words) = (Some(named.1), rest);
        }
    }
    Ok((mode.unwrap_or(Mode::KeepReference), ids))
}

const NOT_FOUND: i64 = -1;
const REMOVED: i64 = 1;
const KEPT: i64 = 2;
