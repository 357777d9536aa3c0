//! What the planner knows about the values in a table.
//!
//! Each node samples the rows that it stores, when a plan needs them, and keeps the result only in memory. So the values
//! of restricted rows reach no other node, and those of erased rows no disk, backup or feed.

mod distribution;
mod sample;

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_sql_txn::{Partition, Partitions, StorageId};
use lc_sql_types::{Result, Type};
use parking_lot::Mutex;

pub(crate) use distribution::Distribution;

use crate::context::Context;
use crate::schema::{ColumnId, Table};
use crate::table::row_count;

/// Updates change no row count, so statistics also expire.
const AGE_MICROS_MAX: u64 = 300_000_000;
/// A table is sampled again when its row count has changed by this share.
const DRIFT_MAX: f64 = 0.2;
const CACHE_BYTES_MAX: usize = 32 << 20;

pub(crate) struct Statistics {
    /// By position. Empty if the table is.
    pub columns: Vec<Arc<Distribution>>,
    layout: Vec<(ColumnId, Type)>,
    rows: f64,
    /// When the sample was taken.
    micros: i64,
    bytes: usize,
}

/// Clients in different regions can read different partitions of a table.
type Key = (StorageId, Vec<Partition>);

/// The statistics of one database on one node.
#[derive(Default)]
struct StatisticsCache(Mutex<BTreeMap<Key, Arc<Statistics>>>);

fn cache<'a>(cx: &'a Context) -> &'a StatisticsCache {
    cx.session.database.statistics.get()
}

fn layout(table: &Table) -> impl Iterator<Item = (ColumnId, Type)> {
    table.columns.iter().map(|column| (column.id, column.ty))
}

impl Statistics {
    /// Samples a table, whatever is cached.
    pub fn gather(cx: &Context, table: &Table, partitions: Partitions) -> Result<Statistics> {
        let rows = row_count(cx.txn, table.storage, partitions)? as f64;
        let sampled = sample::columns(cx, table, partitions)?.into_iter().filter(|column| column.rows > 0);
        let columns: Vec<_> = sampled.map(|column| Arc::new(Distribution::new(column, rows))).collect();
        let bytes = size_of::<Statistics>() + columns.iter().map(|column| column.memory_bytes()).sum::<usize>();
        Ok(Statistics { columns, layout: layout(table).collect(), rows, micros: cx.session.host.wall_micros(), bytes })
    }

    /// The cached statistics if they still hold, and otherwise new ones.
    pub fn of(cx: &Context, table: &Table, partitions: Partitions) -> Result<Arc<Statistics>> {
        let (cache, key) = (&cache(cx).0, (table.storage, partitions.iter().collect()));
        let rows = row_count(cx.txn, table.storage, partitions)? as f64;
        let holds = |known: &&Arc<Statistics>| {
            known.is_recent(cx)
                && (rows - known.rows).abs() <= DRIFT_MAX * known.rows
                && layout(table).eq(known.layout.iter().copied())
        };
        if let Some(known) = cache.lock().get(&key).filter(holds) {
            return Ok(known.clone());
        }
        let (statistics, mut cache) = (Arc::new(Statistics::gather(cx, table, partitions)?), cache.lock());
        let mut bytes = statistics.bytes;
        cache.retain(|_, other| {
            bytes += other.bytes;
            other.is_recent(cx) && bytes <= CACHE_BYTES_MAX
        });
        cache.insert(key, statistics.clone());
        Ok(statistics)
    }

    pub fn is_recent(&self, cx: &Context) -> bool {
        self.micros.abs_diff(cx.session.host.wall_micros()) < AGE_MICROS_MAX
    }
}

/// Makes the next plan sample a table again, or all of them. That also outdates the cached plans.
pub(crate) fn forget(cx: &Context, table: Option<&Table>) {
    cache(cx).0.lock().retain(|(storage, _), _| table.is_some_and(|table| table.storage != *storage));
}
