//! The requests of a transaction across shards. Each runs at one primary as a forwarded write, may be repeated, and is
//! answered once everything that it has seen is committed.

use bytes::Bytes;
use lc_core::Hlc;

use super::foreign_rows::{Page, Wanted, first_pages, read_pages};
use super::{Reached, Role, Watched, rules, wire};
use crate::portable::Piece;
use crate::{AttemptId, Error, ForwardedWrite, LockHolder, LockMode, LockRequest, Reply, Txn};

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
            Step::Query { holder, keys, .. } => {
                let mut is_open = facts.is_running;
                for key in keys {
                    is_open = is_open || txn.view().decision(&table.locks_key(), holder.attempt, key)?.is_some();
                }
                Ok(Reply::flag(is_open))
            }
            Step::Await(key) => txn.view().exists(key).map(|_| Reply::OK),
        }
    }
}

const ERASING: &str = "a key is being erased, and accepts writes again once every node has deleted it; the transaction \
    was not executed, see `lightcone erase status`";
