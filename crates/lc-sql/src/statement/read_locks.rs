//! Locks the tables that a statement only reads. `session/read_locks.rs` says when that is needed.

use lc_sql_txn::{Isolation, Partition, Partitions, ReadLock, Snapshot, Transaction};
use lc_sql_types::Result;

use crate::schema::{Oid, Schema, with_sources};

/// True if the statement must be planned again.
pub(crate) fn lock_for_reading(
    txn: &Transaction,
    relations: impl Iterator<Item = Oid>,
    schema: &Schema,
    snapshot: &Snapshot,
    keeps_locks: bool,
) -> Result<bool> {
    let mut outcome = ReadLock::Unchanged;
    for oid in relations.flat_map(|oid| with_sources(schema, oid)) {
        let partitions = schema.table(oid).map_or(Partitions::NONE, |table| table.partitions);
        outcome = outcome.max(txn.lock_for_reading(oid, partitions | Partition::MAIN)?);
    }
    if !keeps_locks {
        txn.release_read_locks(0);
    }
    Ok(match outcome {
        _ if txn.isolation() != Isolation::ReadCommitted => false,
        ReadLock::Unchanged => false,
        ReadLock::Granted => txn.schema_version(snapshot)? != txn.schema_version(&txn.current_in(Partitions::NONE)?)?,
        ReadLock::Awaited => true,
    })
}
