//! The requests of a transaction across shards. Each runs at one primary as a forwarded write, may be repeated, and is
//! answered once everything that it has seen is committed.

use bytes::Bytes;
use lc_core::Hlc;
use lc_policy::{Primary, Shard, Tables};

use super::foreign_rows::{Page, Wanted, first_pages, read_pages};
use super::{Reached, Role, Watched, rules, wire};
use crate::portable::Piece;
use crate::{AttemptId, Error, ForwardedWrite, LockHolder, LockMode, LockRequest, Reply, Txn, View};

/// A request for the primary of [`Step::key`].
#[derive(Clone, PartialEq, Debug)]
#[allow(clippy::large_enum_variant, reason = "it is boxed wherever it is kept")]
pub enum Step {
    /// Locks a key. The reply is a [`Grant`], nil if the attempt must end, or a nil array if `watched` has changed.
    Lock {
        /// The key.
        key: Bytes,
        /// The mode of its lock.
        mode: LockMode,
        /// The attempt.
        holder: LockHolder,
        /// Set if the transaction watches the key.
        watched: Option<Watched>,
        /// The client's request id, whose stored reply may be beside the key.
        id: Option<Bytes>,
        /// The rows to return. The first request names none, and gets those that most commands need.
        wanted: Vec<Wanted>,
    },
    /// Unlocks a key, and writes its changes in the same entry.
    Finish {
        /// The key.
        key: Bytes,
        /// The attempt, which has ended.
        attempt: AttemptId,
        /// `None` if the attempt has not changed the key.
        changes: Option<Changes>,
        /// The state of the coordinator's shard that proves this outcome.
        reached: Reached,
    },
    /// Asks the anchor's primary about an attempt. The reply is 0 if these keys may be unlocked, and else 1.
    Query {
        /// The attempt.
        holder: LockHolder,
        /// The keys that it has locked at the sender.
        keys: Vec<Bytes>,
        /// True if an older request waits for one of them.
        is_wounded: bool,
    },
    /// Waits until a key has no write lock. The sender then waits for the key's last entry, as after any write.
    Await(Bytes),
}

/// The effect of a transaction on one key, and on the stored reply beside it.
#[derive(Clone, PartialEq, Debug)]
pub struct Changes {
    /// They apply only under this grant. A duplicate request can lock the key again after they were written.
    pub grant: Hlc,
    /// The timestamp of the coordinator's entry. The participant's must be later.
    pub hlc: Hlc,
    /// The shards that have granted the attempt's locks, each with its catalogue version at that time.
    pub versions: Vec<(u16, u64)>,
    /// The ops.
    pub piece: Piece,
}

/// A committed lock.
#[derive(Clone, PartialEq, Debug)]
pub struct Grant {
    /// The timestamp of its entry, which is later than those of all rows.
    pub id: Hlc,
    /// Rows of the key.
    pub pages: Vec<Page>,
}

/// What a step depends on beside the records.
#[derive(Clone, Copy, Default)]
pub struct Facts {
    /// True if this node may still execute the attempt of a query.
    pub is_running: bool,
    /// True if the key is being erased.
    pub is_erasing: bool,
}

impl Step {
    /// The key whose primary executes it.
    pub fn key(&self) -> &[u8] {
        match self {
            Step::Lock { key, .. } | Step::Finish { key, .. } | Step::Await(key) => key,
            Step::Query { holder, .. } => holder.foreign.as_ref().map_or(&[], |foreign| &foreign.anchor),
        }
    }

    /// The write that carries it to that primary.
    pub fn into_write(self) -> ForwardedWrite {
        let mut write = ForwardedWrite::default();
        if let Step::Lock { key, mode, holder, .. } = &self {
            let keys = vec![(key.clone(), *mode)];
            write.lock = Some(Box::new(LockRequest { holder: holder.clone(), keys, is_sole: false }));
        }
        ForwardedWrite { across: Some(Box::new(Role::Step(self))), ..write }
    }

    /// The reply if the key has no home, so that no primary can execute the step. A key loses its home only when it has
    /// no lock and no decision record, except in a restore. `rows` are this node's, if it stores the key's table.
    /// `None` also if these tables may be older than the attempt.
    pub fn reply_without_home(&self, tables: &Tables, rows: Option<&View<'_>>) -> Option<Reply> {
        let own = tables.shard().filter(|shard| shard.owns(self.key()))?.number;
        let may_be_outdated = match tables.primary(self.key()) {
            // Every node takes part in the preparation that gives a table its homes.
            Ok(Primary::Anybody) => false,
            // A node can miss the arrival of the region that a key names.
            Err(why) if why.awaited.is_none() => true,
            _ => return None,
        };
        // If the key was in another shard, every node of this one has taken part in a move or split since.
        let is_missed = |&(shard, version): &(u16, u64)| may_be_outdated && shard == own && tables.version < version;
        // The restore may have left out the key's region, and versions from before it mean nothing.
        let is_restored = |at_ms: u64| may_be_outdated && at_ms < tables.homes().restored_ms;
        match self {
            Step::Lock { .. } => Some(Reply::Nil),
            Step::Finish { key, attempt, changes: Some(changes), .. } if is_restored(changes.grant.ms()) => {
                rows?.lock_on(key).ok()?.is_none_or(|lock| !lock.is_held_by(*attempt)).then_some(Reply::OK)
            }
            Step::Query { holder, keys, .. } if is_restored(holder.arrival.ms) => {
                has_decision(rows?, &tables.of_key(self.key()).locks_key(), holder.attempt, keys).ok().map(Reply::flag)
            }
            Step::Finish { changes, .. } => {
                (!changes.iter().flat_map(|it| &it.versions).any(is_missed)).then_some(Reply::OK)
            }
            Step::Query { holder, .. } => {
                let shard = (holder.arrival.serial % u64::from(Shard::COUNT_MAX)) as u16;
                (!is_missed(&(shard, holder.version))).then_some(Reply::flag(false))
            }
            Step::Await(_) => None,
        }
    }

    /// Executes it. The caller has checked the watched key.
    pub fn run(&self, txn: &mut Txn<'_>, facts: Facts) -> Result<Reply, Error> {
        let tables = txn.catalogue.ok_or(Error::Syntax)?;
        let table = tables.of_key(self.key());
        match self {
            Step::Lock { key, mode, holder, id, wanted, .. } => {
                rules::check_key(tables, key)?;
                if facts.is_erasing && *mode == LockMode::Exclusive {
                    return Err(Error::caller(ERASING));
                }
                let grant = txn.lock(key, *mode, holder)?.unwrap_or_default();
                let pages = match wanted.is_empty() {
                    true => first_pages(&txn.view(), key, id.as_deref())?,
                    false => read_pages(&txn.view(), key, wanted)?,
                };
                Ok(Reply::Bulk(wire::encoded(&Grant { id: grant, pages })))
            }
            Step::Finish { key, attempt, changes, reached } => {
                let Some(holder) = txn.unlock(&table.locks_key(), key, *attempt)? else { return Ok(Reply::OK) };
                // An erasure waits for this lock, and then deletes the key whatever it holds.
                let changes = changes.as_ref().filter(|it| Some(it.grant) == holder.grant() && !facts.is_erasing);
                changes.map_or(Ok(()), |changes| txn.write_portable(&changes.piece))?;
                txn.rely_on(reached);
                Ok(Reply::OK)
            }
            Step::Query { holder, keys, .. } => Ok(Reply::flag(
                facts.is_running || has_decision(&txn.view(), &table.locks_key(), holder.attempt, keys)?,
            )),
            Step::Await(key) => txn.view().exists(key).map(|_| Reply::OK),
        }
    }
}

fn has_decision(view: &View<'_>, locks_key: &[u8], attempt: AttemptId, keys: &[Bytes]) -> Result<bool, Error> {
    for key in keys {
        if view.decision(locks_key, attempt, key)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

const ERASING: &str = "a key is being erased, and accepts writes again once every node has deleted it; the transaction \
    was not executed, see `lightcone erase status`";

#[cfg(test)]
mod tests {
    use lc_core::{Hlc, NodeId};
    use lc_policy::{Policy, Shard, Table, Tables};

    use super::{AttemptId, Changes, Piece, Reached, Step};

    #[test]
    fn a_node_that_may_have_missed_a_new_region_confirms_no_delivery() {
        let is_confirmed = |writers: &str, granted: (u16, u64)| {
            let policy = Policy::from_words([("writers", writers)]).expect("valid");
            let table = Table { name: "t".to_owned(), version: 1, policy, placement_version: 0, target: None };
            let attempt = AttemptId { node: NodeId(1), process: 1, number: 1 };
            let changes =
                Some(Changes { grant: Hlc(1), hlc: Hlc(2), versions: vec![granted], piece: Piece::default() });
            let step = Step::Finish { key: "t:oslo:1".into(), attempt, changes, reached: Reached::default() };
            step.reply_without_home(&Tables::new(5, vec![table]).in_shard(Some(Shard::whole())), None).is_some()
        };
        assert!(!is_confirmed("home(segment(2))", (0, 6)));
        assert!(is_confirmed("home(segment(2))", (0, 4)));
        assert!(is_confirmed("home(segment(2))", (1, 6)), "each shard counts its own versions");
        assert!(is_confirmed("any", (0, 6)), "a restored shard counts from the start");
    }
}
