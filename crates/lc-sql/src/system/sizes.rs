//! Estimates of rows and bytes. They come from the local replica, and cover the partitions that the session may read.

use lc_sql_txn::{Direction, KeyRange, Partition, Scan, StorageId};
use lc_sql_types::Result;

use crate::context::Context;
use crate::schema::{Relation, Table};

const SAMPLED_ROWS: u64 = 100;

/// The maps of a table's rows, or of one of its indexes.
fn readable_maps(cx: &Context, table: &Table, storage: StorageId) -> impl Iterator<Item = StorageId> {
    readable_partitions(cx, table).map(move |partition| storage.in_partition(partition))
}

pub(super) fn readable_partitions(cx: &Context, table: &Table) -> impl Iterator<Item = Partition> {
    table.partitions.iter().filter(|partition| cx.txn.place(*partition).is_ok_and(|place| place.is_readable))
}

pub(super) fn row_count(cx: &Context, table: &Table) -> Result<i64> {
    readable_maps(cx, table, table.storage).map(|map| Ok(cx.txn.count(map)? as i64)).sum()
}

pub(super) fn bytes<'a>(cx: &Context, relations: impl IntoIterator<Item = Relation<'a>>) -> Result<i64> {
    let maps = relations.into_iter().filter_map(|relation| match relation {
        Relation::Table(table) => Some(readable_maps(cx, table, table.storage)),
        Relation::Index(table, index) => Some(readable_maps(cx, table, index.storage)),
        Relation::View(_) | Relation::Sequence(_) | Relation::Composite(_) => None,
    });
    maps.flatten().map(|map| map_bytes(cx, map)).sum()
}

/// Extrapolates from the first rows.
fn map_bytes(cx: &Context, map: StorageId) -> Result<i64> {
    cx.check_interrupts()?;
    let snapshot = cx.txn.current_in([map.partition()].into_iter().collect())?;
    let mut scan = Scan::new(&snapshot, map, KeyRange::all(), Direction::Forward);
    let (mut sampled, mut bytes) = (0, 0);
    while sampled < SAMPLED_ROWS
        && let Some((key, value)) = scan.next(cx.txn)?
    {
        sampled += 1;
        bytes += (key.len() + value.len()) as u64;
    }
    Ok((bytes.div_ceil(sampled.max(1)) * cx.txn.count(map)?.max(sampled)) as i64)
}
