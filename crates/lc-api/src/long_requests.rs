//! Admin requests whose duration grows with the number of keys. A fixed timeout would fail them on large tables, so their
//! senders wait for as long as the node responds to probes.

use std::time::Duration;

/// The time limit of a long request.
pub const LIMIT: Duration = Duration::from_secs(3600);
/// The pause before each probe.
pub const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The time limit of a probe.
pub const PROBE_LIMIT: Duration = Duration::from_secs(20);

/// Whether the HTTP request may scan all keys: creating or altering a table counts and collapses its values.
pub fn is_long(method: &str, uri: &str) -> bool {
    let path = uri.split_once('?').map_or(uri, |(path, _)| path);
    match method {
        "POST" => path == "/v1/tables",
        "PATCH" => path.strip_prefix("/v1/tables/").is_some_and(|table| !table.contains('/')),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::is_long;

    #[test]
    fn requests_for_records_are_not_long() {
        assert!(is_long("POST", "/v1/tables?dry_run=true") && is_long("PATCH", "/v1/tables/{table}"));
        assert!(!is_long("GET", "/v1/tables") && !is_long("PATCH", "/v1/tables/carts/records/7/json"));
    }
}
