//! `xmin`: a number that changes with each update of a row, for optimistic locking. It is not the id of a transaction.

use lc_sql_txn::{Format, Partition, Snapshot, StorageId, Transaction};
use lc_sql_types::{Result, Value, decode_row, encode_row};

use super::RowId;
use crate::context::Context;
use crate::schema::Table;

/// Only an updated row stores a version, as if it were a column with this id.
const COLUMN: u32 = 0;
/// PostgreSQL reserves the lower numbers.
const FIRST: u64 = 3;

pub(super) fn encode_updated<'a>(
    cx: &Context,
    table: &Table,
    row: &[Value],
    buffer: &'a mut Vec<u8>,
) -> Result<&'a [u8]> {
    let version = mixed(cx.session.transaction_micros.cast_unsigned(), cx.session.pid.into());
    let version = (cx.txn.format()? >= Format::Level15).then_some((COLUMN, &version));
    buffer.clear();
    encode_row(version.into_iter().chain(table.columns.iter().map(|column| u32::from(column.id)).zip(row)), buffer);
    Ok(buffer)
}

/// With `is_latest`, the snapshot is read only for a row that has been deleted since.
pub(crate) fn row_version(
    txn: &Transaction,
    snapshot: &Snapshot,
    (table, id): (StorageId, RowId),
    is_latest: bool,
) -> Result<Value> {
    let read = |snapshot| txn.get(snapshot, table.in_partition(Partition::of_row(id)), &id.to_be_bytes());
    let newest = Snapshot::latest();
    let latest = if is_latest { read(&newest)? } else { None };
    let mut version = [mixed(id, table.0)];
    if let Some(row) = latest.map_or_else(|| read(snapshot), |row| Ok(Some(row)))? {
        decode_row(&row, &[(COLUMN, 0)], &mut version, &|_| mixed(id, table.0))?;
    }
    Ok(std::mem::take(&mut version[0]))
}

/// Close arguments give different numbers. They are below 2^31, because some drivers read `xid` with a sign.
fn mixed(counter: u64, owner: u64) -> Value {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    Value::Int((FIRST + counter.wrapping_add(owner.wrapping_mul(GOLDEN_RATIO)) % ((1 << 31) - FIRST)).cast_signed())
}
