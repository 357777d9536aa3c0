//! The views of statistics about tables, indexes and databases. The counters that Lightcone lacks are NULL.

use lc_sql_types::Result;

use super::scan::Rows;
use super::sizes;
use crate::schema::Table;

pub(super) fn table(rows: &mut Rows, table: &Table) -> Result<()> {
    row! { rows;
        relid: table.oid, schemaname: rows.namespace(table.namespace), relname: &*table.name,
        n_live_tup: sizes::row_count(rows.cx, table)?, n_dead_tup: 0,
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
