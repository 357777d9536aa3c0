//! `pg_stat_statements`.

use lc_sql_types::{Result, Value};

use super::scan::Rows;

pub(super) fn statistics(rows: &mut Rows) -> Result<()> {
    let host = &rows.cx.session.host;
    let databases = host.databases();
    for it in host.monitor().map(|monitor| monitor.statements()).unwrap_or_default() {
        let database = databases.iter().find(|known| known.name == it.database);
        row! { rows;
            userid: rows.role(&it.user), dbid: database.map(|database| database.oid),
            query: it.query, calls: it.calls as i64, total_exec_time: Value::Float(it.total_ms),
            max_exec_time: Value::Float(it.max_ms), mean_exec_time: Value::Float(it.total_ms / it.calls as f64),
            errors: it.errors as i64, round_trips: it.round_trips as i64,
            usename: it.user, datname: it.database, region: it.region,
        }
    }
    Ok(())
}
