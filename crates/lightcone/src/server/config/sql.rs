//! The section `[sql]`. The listener has the certificate and the password of the Redis listener.

use super::reading::Reading;
use super::{Error, HttpConfig, Memory, RespConfig, guard_clients, time_out};

pub(super) fn sql(
    sql: &Reading<'_>,
    resp: &RespConfig,
    http: &HttpConfig,
    memory: Memory,
) -> Result<lc_pg_server::Settings, Error> {
    let listen = sql.text_if_any("listen")?.map(|_| sql.address("listen")).transpose()?;
    listen.map_or(Ok(()), |listen| guard_clients(sql, listen, resp))?;
    Ok(lc_pg_server::Settings {
        listen,
        connections_max: sql.whole("connections_max")? as usize,
        memory_bytes_max: sql.whole_if_any("memory_bytes_max")?.unwrap_or(memory.sql_bytes_max()) as usize,
        temporary_bytes_max: sql.whole("temporary_bytes_max")?,
        has_admin_token: http.token.is_some(),
        slow_statement: time_out(sql, "slow_statement_ms")?,
        keepalive: time_out(sql, "keepalive_ms")?,
    })
}
