//! Placement of replies that outlive their connection: a reply that is forwarded to another node, or stored so that a
//! retry gets the same answer.
//!
//! A reply may contain data of every table that its request names. It is therefore stored beside the request's most
//! restricted key, and its key listings leave out tables that are more restricted than the request.

use std::collections::BTreeSet;

use lc_core::Level;
use lc_policy::{Placement, Table, Tables, table_prefix};

/// The limits that placement puts on the reply of one write.
#[derive(Default)]
pub(crate) struct ReplyScope {
    /// True if the reply will be stored because the request is a retry after a failover.
    pub is_retry: bool,
    /// True if the reply will be stored because the request has an id.
    pub is_stored: bool,
    /// True if no key of the request is restricted enough to store the reply beside it.
    pub is_unstorable: bool,
    /// True if a script, a pattern of `SORT` or a listing may have read keys that the request does not name.
    pub has_undeclared_keys: bool,
    /// Tables whose keys `KEYS`, `SCAN` and `RANDOMKEY` leave out.
    pub unlisted: Vec<String>,
}

/// The key beside which the reply to a request for `keys` is stored: every region that receives it may receive all the
/// other keys. `None` if there is no such key; the request is then recorded beside its first key, without the reply.
pub fn reply_key<'k>(tables: &Tables, keys: &[&'k [u8]]) -> Option<&'k [u8]> {
    let mut narrowest = *keys.first()?;
    if tables.restricted().is_empty() {
        return Some(narrowest);
    }
    let is_within = |inner: &[u8], outer: &[u8]| is_within(tables.of_key(inner), tables.of_key(outer));
    // Earlier releases look for a stored reply beside the first key only.
    if tables.level() >= Level::HANDOVER {
        for key in keys {
            if !is_within(narrowest, key) {
                narrowest = key;
            }
        }
    }
    keys.iter().all(|key| is_within(narrowest, key)).then_some(narrowest)
}

/// The keys beside which an earlier attempt may have stored its reply, under any placement: the first key of each prefix.
pub fn possible_reply_keys<'k>(keys: &[&'k [u8]]) -> impl Iterator<Item = &'k [u8]> {
    let mut prefixes = BTreeSet::new();
    keys.iter().copied().filter(move |key| prefixes.insert(table_prefix(key)))
}

/// The tables that some region may not receive although it holds all of `keys`.
pub(crate) fn unlisted(tables: &Tables, keys: &[&[u8]]) -> Vec<String> {
    // A request without keys is forwarded only between regions that hold every table, and its reply is never stored.
    let is_listed = |table: &Table| keys.is_empty() || keys.iter().any(|key| is_within(tables.of_key(key), table));
    tables.restricted().iter().filter(|table| !is_listed(table)).map(|table| table.name.clone()).collect()
}

/// True if every region that receives `inner` also receives `outer`.
pub(crate) fn is_within(inner: &Table, outer: &Table) -> bool {
    let is_everywhere = placements(outer).any(|placement| *placement == Placement::Everywhere);
    is_everywhere
        || placements(inner).all(|placement| match placement {
            Placement::Everywhere => false,
            Placement::Regions(regions) => regions.iter().all(|region| outer.receives(region)),
        })
}

fn placements(table: &Table) -> impl Iterator<Item = &Placement> {
    std::iter::once(&table.policy.placement).chain(&table.target)
}

#[cfg(test)]
mod tests;
