//! The views of statistics about tables, indexes and databases. The counters that Lightcone lacks are NULL.

use lc_sql_types::{Result, Type, Value};

use super::scan::{Rows, array};
use super::sizes;
use crate::access::{Privileges, require_columns};
use crate::policy;
use crate::schema::Table;
use crate::statistics::Statistics;

pub(super) fn table(rows: &mut Rows, table: &Table) -> Result<()> {
    row! { rows;
        relid: table.oid, schemaname: rows.namespace(table.namespace), relname: &*table.name,
        n_live_tup: sizes::row_count(rows.cx, table)?, n_dead_tup: 0,
    }
    Ok(())
}

/// `pg_stats` takes a new sample, so it shows no erased value. It has only what the user could select here.
pub(super) fn columns(rows: &mut Rows, table: &Table) -> Result<()> {
    let cx = rows.cx;
    let may_read = |column: Option<_>| require_columns(cx, table.oid, Privileges::SELECT, column.into_iter()).is_ok();
    if !may_read(None) || !matches!(policy::applicable(cx, table, None), Ok(None)) {
        return Ok(());
    }
    let partitions = sizes::readable_partitions(cx, table).collect();
    let statistics = Statistics::gather(cx, table, partitions)?;
    crate::access::note(cx, table, partitions, crate::state::Use::Read);
    cx.session.reads.add_rows(partitions, None);
    for (column, it) in table.columns.iter().zip(&statistics.columns).filter(|(column, _)| may_read(Some(column.id))) {
        let text = |values: Vec<&Value>| {
            let texts = values.iter().map(|value| value.to_text(column.ty, cx)).collect::<Result<Vec<_>>>()?;
            (!texts.is_empty()).then(|| array(texts).to_text(Type::TEXT.array(), cx)).transpose()
        };
        let mut common = Vec::from_iter(&it.common);
        common.sort_by(|a, b| b.1.total_cmp(&a.1));
        let real = |number: f64| Value::Float(f64::from(number as f32));
        // A negative number is the share of the rows.
        let distinct = if it.distinct > it.rows / 10.0 { -it.distinct / it.rows } else { it.distinct.round() };
        row! { rows;
        schemaname: rows.namespace(table.namespace), tablename: &*table.name, attname: &*column.name, inherited: false,
        null_frac: real(it.nulls), avg_width: it.average_bytes as i32, n_distinct: real(if it.nulls < 1.0 { distinct } else { 0.0 }),
        most_common_vals: text(common.iter().map(|(value, _)| value).collect())?,
        most_common_freqs: (!common.is_empty()).then(|| array(common.iter().map(|(_, share)| real(*share)))),
        histogram_bounds: text(it.bounds.iter().collect())?,
        }
    }
    Ok(())
}

pub(super) fn table_io(rows: &mut Rows, table: &Table) -> Result<()> {
    row! { rows; relid: table.oid, schemaname: rows.namespace(table.namespace), relname: &*table.name }
    Ok(())
}

pub(super) fn indexes(rows: &mut Rows, table: &Table) -> Result<()> {
    for index in &table.indexes {
        row! { rows;
            relid: table.oid, indexrelid: index.oid, schemaname: rows.namespace(table.namespace),
            relname: &*table.name, indexrelname: &*index.name,
        }
    }
    Ok(())
}

pub(super) fn databases(rows: &mut Rows) -> Result<()> {
    let overview = rows.cx.session.overview();
    for database in rows.cx.session.host.databases() {
        let count = overview.sessions.values().filter(|it| it.database == database.name).count();
        row! { rows; datid: database.oid, datname: database.name, numbackends: count as i32 }
    }
    Ok(())
}
