//! The limit that `--retry-for` sets.

use std::time::Duration;

use lc_env::{Clock, RealClock};

use crate::error::{Error, Result};

/// One series of failures.
pub(crate) struct Retries {
    limit: Duration,
    /// Begins at the first failure.
    clock: Option<RealClock>,
    last_message: String,
}

impl Retries {
    pub fn new(limit: Duration) -> Retries {
        Retries { limit, clock: None, last_message: String::new() }
    }

    /// Waits before the next attempt, or returns an error that no caller will retry.
    pub async fn after(&mut self, error: Error) -> Result<()> {
        if !error.is_temporary || self.clock.get_or_insert_with(RealClock::new).monotonic() >= self.limit {
            return Err(Error { is_temporary: false, ..error });
        }
        if self.last_message != error.message {
            eprintln!("{}; retrying", error.message);
            self.last_message = error.message;
        }
        tokio::time::sleep(PAUSE).await;
        Ok(())
    }
}

const PAUSE: Duration = Duration::from_millis(250);
