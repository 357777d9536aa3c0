//! Finds the node that executes the writes of a key: its primary, but only while that node has its lease and its records.

use lc_core::NodeId;
use lc_crdt::Op;
use lc_db::{LockMode, check_clears, fail_over_separately, needs_coordinator, needs_read_locks, primary_of};
use lc_policy::{Primary, SqlKey, Tables, sql_database, table_of};
use lc_repl::Time;

use crate::Settings;
use crate::member::Member;
use crate::member::failover::promotion::FailoverState;
use crate::member::residency::check_slots;
use crate::member::split::{check_not_paused, is_paused};
use crate::member::storage::records::Records;

/// The node that executes a write.
pub(crate) enum Executor {
    Here,
    There(NodeId, String),
    /// No node can execute the write now: the primary is changing, or this node is the primary but is not ready or has no lease.
    Nobody,
}

impl Settings {
    /// Refuses keys whose replies the placement check would block on the way to a node. A placement can come to exclude
    /// the node's region while its write waits, and a split can give the keys to another shard.
    pub(super) fn check_receiver(&self, tables: &Tables, node: NodeId, keys: &[&[u8]]) -> Result<(), lc_db::Error> {
        check_slots(tables, keys.iter().copied())?;
        if tables.restricted().is_empty() {
            return Ok(());
        }
        let region = if node == self.node { &self.region } else { self.region_of(tables, node) };
        match keys.iter().find(|key| !tables.may_receive(region, key)) {
            None => Ok(()),
            Some(key) => Err(lc_db::Error::elsewhere(tables.of_key(key), region)),
        }
    }
}

impl Records {
    /// Whether this node is fetching records from other nodes, after a rollback or a disk repair.
    pub(crate) fn awaits_records(&self, settings: &Settings) -> bool {
        !self.missing.is_empty() && !settings.peers.is_empty()
    }

    /// Whether this node is still fetching the record of a key.
    pub(crate) fn awaits_record(&self, settings: &Settings, key: &[u8]) -> bool {
        self.awaits_records(settings) && self.missing.has(key)
    }
}

impl FailoverState {
    /// True if failover is manual or this node holds its lease, and no copy that every commit needs is missing.
    fn may_execute(&self, settings: &Settings, tables: &Tables, key: &[u8]) -> bool {
        let table = tables.of_key(key);
        (!table.policy.failover.is_auto() || self.holds_lease()) && self.missing_copy(settings, tables, table).is_none()
    }
}

impl Member {
    /// Refuses ops on keys whose writes this node may not execute.
    pub(crate) fn check_primary(&self, ops: &[Op]) -> Result<(), lc_db::Error> {
        if !self.tables.has_primaries() {
            return Ok(());
        }
        if ops.iter().any(|op| matches!(op, Op::Clear { .. })) {
            return check_clears(&self.tables);
        }
        if let Some(Op::Anchor { table }) = ops.first()
            && let Some(anchor) = str::from_utf8(table).ok().filter(|table| sql_database(table).is_some())
        {
            // The database's other partitions have prepared the transaction's locks.
            let own = bytes::Bytes::from(SqlKey::Database.in_table(anchor));
            let foreign = ops.iter().filter_map(Op::key).filter(|key| table_of(key) != table_of(&own));
            return foreign.chain([&own]).try_for_each(|key| self.check_keys(&[key], LockMode::Exclusive));
        }
        ops.iter().filter_map(Op::key).try_for_each(|key| self.check_keys(&[key], LockMode::Exclusive))
    }

    /// Fails unless this node may use these keys now: it is their primary and they are not locked, or the transaction
    /// that it is executing holds their locks.
    fn check_keys(&self, keys: &[&[u8]], mode: LockMode) -> Result<(), lc_db::Error> {
        check_slots(&self.tables, keys.iter().copied())?;
        let check_own = |keys: &[&[u8]]| match self.executor_of(keys) {
            Ok(Executor::Here) => self.check_unlocked(keys, mode),
            Err(error) if !needs_coordinator(&self.tables, keys) => Err(error),
            Err(_) => {
                Err(lc_db::Error::NoHome("the primaries have changed; the command was not executed, retry".into()))
            }
            Ok(_) => Err(self.no_home(keys)),
        };
        if !self.exchange.forwarding.is_committing() {
            return check_own(keys);
        }
        keys.iter()
            .filter(|key| !self.exchange.forwarding.is_locked_for_commit(key, mode))
            .try_for_each(|key| check_own(&[key]))
    }

    /// Whether this node may write a key now of its own accord, for example because it has expired.
    pub(crate) fn executes_writes(&self, key: &[u8]) -> bool {
        self.tables.may_hold(&self.settings.region, key)
            && !self.commits.has_unguarded_write(&self.tables, key)
            && self.check_keys(&[key], LockMode::Exclusive).is_ok()
    }

    pub(crate) fn executor_of(&self, keys: &[&[u8]]) -> Result<Executor, lc_db::Error> {
        Ok(match primary_of(&self.tables, keys)? {
            _ if is_paused(&self.tables) => Executor::Nobody,
            Primary::Anybody => Executor::Here,
            Primary::Node(node, region) if node != self.settings.node => Executor::There(node, region.to_owned()),
            Primary::Node(..)
                if keys
                    .iter()
                    .all(|key| self.is_ready(key) && self.failover.may_execute(&self.settings, &self.tables, key)) =>
            {
                Executor::Here
            }
            Primary::Node(..) | Primary::Changing => Executor::Nobody,
        })
    }

    /// Fails unless this node may execute a write of these keys, and no failover can have replaced it. A write that
    /// needs a coordinator fails outside its transaction, and its sender then chooses an anchor.
    pub fn check_is_primary(&mut self, now: Time, keys: &[&[u8]]) -> Result<(), lc_db::Error> {
        self.note_time(now);
        if !self.exchange.forwarding.is_committing() && fail_over_separately(&self.tables, keys) {
            return Err(lc_db::Error::NoHome(LACKS_ANCHOR.into()));
        }
        self.check_keys(keys, LockMode::Shared)
    }

    /// Whether this node has the current record of a key whose primary it is.
    pub(crate) fn is_ready(&self, key: &[u8]) -> bool {
        self.has_floor(key) && self.has_rolled_back() && !self.records.awaits_record(&self.settings, key)
    }

    /// Whether this node has applied all writes of earlier primaries. The last entries of a removed node may never arrive.
    pub(super) fn has_floor(&self, key: &[u8]) -> bool {
        let applied = self.replicator.applied();
        let has = |(replica, seq): (lc_core::ReplicaId, u64)| {
            applied.get(replica) >= seq || self.settings.left.contains(&replica.node())
        };
        // The successor of a removed primary must also have the removed node's writes that other nodes have.
        let lacks_of_gone = || !self.settings.left.is_empty() && self.replicator.lacks_of(&self.settings.left);
        self.tables.floor(key).is_none_or(|floor| floor.iter().all(has))
            && !lacks_of_gone()
            && self.failover.has_previous_writes(&self.settings, &self.tables, key)
    }

    /// Fails unless this node has every write of these keys that any client has seen. A read that needs locks
    /// fails outside its transaction.
    pub(crate) fn check_latest(&self, keys: &[&[u8]]) -> Result<(), lc_db::Error> {
        self.check_keys(keys, LockMode::Shared)?;
        if !self.exchange.forwarding.is_committing() && needs_read_locks(&self.tables, keys) {
            return Err(lc_db::Error::NoHome(LACKS_ANCHOR.into()));
        }
        if self.failover.holds_lease() { Ok(()) } else { Err(self.no_home(keys)) }
    }

    pub(crate) fn no_home(&self, keys: &[&[u8]]) -> lc_db::Error {
        if let Err(paused) = check_not_paused(&self.tables) {
            return paused;
        }
        if keys.iter().any(|key| self.tables.slot_moves().is_frozen(key)) {
            return lc_db::Error::NoHome(crate::slot_moves::MOVING.to_owned());
        }
        if let Some(error) = lc_db::split_home(&self.tables, keys) {
            return error;
        }
        let why_no_copy =
            |key: &&[u8]| self.failover.why_no_copy(&self.settings, &self.tables, self.tables.of_key(key));
        if let Some(why) = keys.iter().find_map(why_no_copy) {
            return lc_db::Error::NoHome(format!("the command was not executed: {why}"));
        }
        let is_primary =
            || matches!(primary_of(&self.tables, keys), Ok(Primary::Node(node, _)) if node == self.settings.node);
        lc_db::Error::NoHome(match self.executor_of(keys) {
            Ok(_) if is_primary() && self.health.writable().is_err() => {
                "this node cannot act as the primary, because it cannot write to its disk; the command was not \
                    executed, retry on another node"
                    .to_owned()
            }
            Ok(_) if is_primary() && !self.failover.holds_lease() && self.tables.needs_leases() => {
                "this node is the primary, but cannot reach a majority to renew its lease, so a failover may have \
                    replaced it; the command was not executed, retry"
                    .to_owned()
            }
            Ok(_) if is_primary() && keys.iter().any(|key| self.records.awaits_record(&self.settings, key)) => {
                "this node is the primary, but is still fetching the record from other regions; the command was not \
                    executed, retry"
                    .to_owned()
            }
            Ok(Executor::There(_, region)) => {
                format!("the primary in {region} is unreachable; the command was not executed, retry")
            }
            Ok(Executor::Here | Executor::Nobody) => {
                "the primary is changing; the command was not executed, retry shortly".to_owned()
            }
            Err(error) => return error,
        })
    }
}

const LACKS_ANCHOR: &str = "the tables have changed; the command was not executed, retry";

/// Whether a split, a move, or a change of a table's `writers`, keeps every node from executing a write of these keys.
pub(super) fn is_paused_for(tables: &Tables, write: &lc_db::ForwardedWrite) -> bool {
    let is_changing = |key: &&[u8]| tables.primary(key) == Ok(Primary::Changing);
    let may_change = tables.preparing().is_some() || tables.slot_moves().frozen().is_some();
    is_paused(tables) || may_change && write.sample_keys(tables).iter().any(is_changing)
}
