//! Lets one transaction change both the schema and small restricted tables, as a migration that records itself does.
//!
//! The entry with the schema belongs to the main partition, and every region must be able to keep all of it. So it cannot
//! have restricted rows. New storage is filled before that entry, which then only points the table to it.

use std::collections::BTreeSet;

use lc_sql_txn::{LockMode, LockName, Partition, Partitions, StorageId};
use lc_sql_types::Result;

use super::build::move_to_new_storage;
use super::{locked_schema, readable, row_count};
use crate::context::Context;
use crate::schema::{Oid, Table};

/// The commit copies the table while its writers wait. With a larger table, the commit is refused instead.
const ROWS_MAX: u64 = 10_000;

/// Call before the commit, with the result of `Transaction::written_beside_ddl`.
pub(crate) fn move_restricted_tables(cx: &mut Context, written: &[StorageId]) -> Result<()> {
    let schema = locked_schema(cx)?;
    let Some(regions) = schema.regions() else { return Ok(()) };
    cx.session.attempt = Default::default();
    let restricted = written.iter().filter(|map| regions.placement_of(map.partition()).is_some());
    let mut moved = BTreeSet::new();
    for partition in restricted.map(|map| map.partition()).collect::<Partitions>().iter() {
        for table in schema.tables_in(partition).filter(|it| written.contains(&it.storage.in_partition(partition))) {
            if readable(cx, table.partitions)? != table.partitions
                || row_count(cx.txn, table.storage, table.partitions)? > ROWS_MAX
            {
                return Ok(());
            }
            moved.insert(table.oid);
        }
    }
    moved.into_iter().try_for_each(|oid| move_table(cx, oid))
}

fn move_table(cx: &mut Context, oid: Oid) -> Result<()> {
    let mut locked = None;
    // A child table can gain a partition during the wait.
    loop {
        cx.schema = locked_schema(cx)?;
        let own = cx.schema.table(oid).map(|table| table.partitions).unwrap_or_default() | Partition::MAIN;
        let partitions = cx.schema.references_to(oid).fold(own, |all, (child, ..)| all | child.partitions);
        if locked.replace(partitions) == Some(partitions) {
            break;
        }
        cx.txn.lock_in_all(partitions, LockName::Object(oid), LockMode::Exclusive)?;
    }
    let Some(mut table) = cx.schema.table(oid).map(|table| Table::clone(table)) else { return Ok(()) };
    move_to_new_storage(cx, &mut table)?;
    cx.session.schemas.write(cx.txn, &mut cx.schema, oid, Some(table.into()))
}
