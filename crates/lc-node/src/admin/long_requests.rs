//! Admin requests whose duration grows with the number of keys. A fixed timeout would fail them on large tables, so their
//! senders wait for as long as the node responds to probes.

use std::time::Duration;

/// The time limit of a long request.
pub const LIMIT: Duration = Duration::from_secs(3600);
/// The pause before each probe.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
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

/// Waits for the response, or returns the error of the first probe that fails.
pub async fn wait<T, E, P>(response: impl Future<Output = Result<T, E>>, mut probe: impl FnMut() -> P) -> Result<T, E>
where
    P: Future<Output = Result<(), E>>,
{
    let failure = async {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            probe().await?;
        }
    };
    tokio::select! {
        biased;
        response = response => response,
        failure = failure => failure,
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::{PROBE_INTERVAL, is_long, wait};

    async fn slow_response() -> Result<&'static str, &'static str> {
        tokio::time::sleep(PROBE_INTERVAL * 100).await;
        Ok("done")
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_failed_probe_ends_the_wait_early() {
        assert_eq!(wait(slow_response(), || ready(Ok(()))).await, Ok("done"));
        assert_eq!(wait(slow_response(), pending).await, Ok("done"));
        let mut probes = [Ok(()), Ok(()), Err("silent")].into_iter();
        assert_eq!(wait(slow_response(), || ready(probes.next().expect("three probes"))).await, Err("silent"));
    }

    #[test]
    fn requests_for_records_are_not_long() {
        assert!(is_long("POST", "/v1/tables?dry_run=true") && is_long("PATCH", "/v1/tables/{table}"));
        assert!(!is_long("GET", "/v1/tables") && !is_long("PATCH", "/v1/tables/carts/records/7/json"));
    }
}
