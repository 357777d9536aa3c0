//! Transactions across shards. They extend those over several primaries, and share their queue, locks and attempts.
//!
//! ```text
//! coordinator                               primary of a key in another shard
//!     │── Lock ─────────────────────────────────►│ appends a lock entry
//!     │◄──────────── once it is committed: rows ─│
//!     │ runs the commands; its entry has a       │
//!     │ decision record with the key's changes   │
//!     │── once that is committed: Finish ───────►│ writes the changes and unlocks, in one entry
//!     │ replies to the client                    │
//!     │◄──────────────── once it is committed ───│
//!     │ deletes the record                       │
//! ```
//!
//! `docs/internals/shard-transactions.md` has the rules, and `lc_db::across` the effect of each step.

pub(super) mod attempt;
pub(super) mod calls;
pub(super) mod decisions;
pub(in crate::member::forwarding) mod serving;

use bytes::Bytes;
use lc_db::across::stand_in;
use lc_db::{ForwardedWrite, reply_key};
use lc_policy::{Home, Primary, Table, Tables, Writers, slot_of};

use crate::member::Member;
use calls::Calls;
use decisions::Decisions;

/// This node's part.
#[derive(Default)]
pub(super) struct Across {
    calls: Calls,
    decisions: Decisions,
}

impl Across {
    pub(super) fn is_idle(&self) -> bool {
        self.calls.is_empty() && self.decisions.is_empty()
    }
}

fn state(member: &mut Member) -> &mut Across {
    &mut member.exchange.forwarding.transactions.across
}

pub(in crate::member::forwarding) fn owns(tables: &Tables, key: &[u8]) -> bool {
    tables.shard().is_none_or(|shard| shard.owns(key))
}

/// Whether a key's slot is about to move or its table to change, so that it gets no new lock and no decision record.
pub(super) fn is_draining(tables: &Tables, key: &[u8]) -> bool {
    tables.slot_moves().draining().is_some_and(|slots| slot_of(key).is_some_and(|slot| slots.contains(slot)))
        || tables.draining().is_some_and(|table| table.name == tables.of_key(key).name)
        || tables.shard().is_some() && is_home_leaving(tables, key)
}

/// Whether a key loses its home as soon as its table has arrived in the regions of a new placement.
fn is_home_leaving(tables: &Tables, key: &[u8]) -> bool {
    let table = tables.of_key(key);
    let target = table.target.as_ref().filter(|_| matches!(table.policy.writers, Writers::Home(Home::Segment(_))));
    target.is_some_and(|it| matches!(tables.primary(key), Ok(Primary::Node(_, region)) if !it.holds(region)))
}

/// Whether this node's rows have no lock and no decision record in the slots of these keys.
pub(crate) fn is_drained(member: &Member, is_moving: &dyn Fn(&[u8]) -> bool) -> bool {
    member.tables.iter().all(|table| has_none(member, table, |key, _| is_moving(key)))
}

/// False if the table that is being changed would lose track of a transaction across shards.
pub(crate) fn allows_table_change(member: &Member) -> bool {
    member.tables.draining().is_none_or(|table| has_none(member, table, |_, is_across| is_across))
}

/// Whether no locked key and no anchor of a decision record matches. The flag is true if another shard is involved.
fn has_none(member: &Member, table: &Table, matches: impl Fn(&[u8], bool) -> bool) -> bool {
    if !member.records.may_have_locks || table.policy.writers == Writers::Any {
        return true;
    }
    let view = member.lock_view();
    view.locks_of(table).is_ok_and(|locks| !locks.iter().any(|(key, lock)| matches(key, lock.is_across())))
        && view.decisions(&table.locks_key()).is_ok_and(|all| !all.iter().any(|it| matches(&it.anchor, true)))
}

/// An anchor in this shard and in the narrowest table. It has the primary of one of the keys if it can, and else the
/// nearest one. `None` if the shard has no slots.
pub(super) fn choose_anchor(member: &Member, write: &ForwardedWrite) -> Option<Bytes> {
    let (tables, keys) = (&member.tables, write.keys());
    let narrowest = reply_key(tables, &keys)?;
    let is_usable = |key: &&[u8]| owns(&member.tables, key) && reply_key(tables, &[key, narrowest]) == Some(key);
    let mut candidates: Vec<&[u8]> = keys.iter().copied().filter(is_usable).collect();
    let shares = if candidates.is_empty() { tables.share_keys(tables.of_key(narrowest)) } else { Vec::new() };
    candidates.extend(shares.iter().map(Vec::as_slice));
    let best = candidates.into_iter().min_by_key(|key| match tables.primary(key) {
        Ok(primary @ Primary::Node(node, _)) if !is_draining(&member.tables, key) => Ok((
            !shares.is_empty() && Ok(primary) != tables.primary(narrowest),
            member.replicator.rtt(node).unwrap_or_default(),
        )),
        _ => Err(()),
    });
    best.map(|key| stand_in(tables, key))
}
