//! How a node waits for a [long request](lc_api::long_requests) that it has sent to another shard.

pub use lc_api::long_requests::{LIMIT, PROBE_INTERVAL, PROBE_LIMIT, is_long};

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

    use super::{PROBE_INTERVAL, wait};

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
}
