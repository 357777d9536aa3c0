//! What a node records of its clients' commands: statistics, the slow log, refusals and latency events.
//!
//! The node measures the times and passes them in. Start at [`Monitoring::record`].

mod acl_log;
mod call;
mod latency_events;
mod slow_log;
mod statistics;

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

pub(crate) use acl_log::{AclLog, Refusal};
pub use call::{Call, Excerpt};
pub(crate) use latency_events::LatencyEvents;
pub use slow_log::SlowEntry;
pub(crate) use slow_log::SlowLog;
pub(crate) use statistics::Statistics;

use crate::{Error, Reply};

/// The records of one node, and their settings.
pub struct Monitoring {
    pub(crate) statistics: Statistics,
    pub(crate) slow_log: SlowLog,
    pub(crate) acl_log: AclLog,
    pub(crate) latency: LatencyEvents,
    /// The values of [`SETTINGS`].
    settings: [AtomicI64; SETTINGS.len()],
}

/// Each setting's name, default, least and greatest value.
const SETTINGS: [(&str, i64, i64, i64); 3] = [
    ("slowlog-log-slower-than", 10_000, -1, i64::MAX),
    ("slowlog-max-len", 128, 0, i64::MAX),
    ("latency-monitor-threshold", 0, 0, i64::MAX),
];
const SLOW_US: usize = 0;
const SLOW_LENGTH_MAX: usize = 1;
const LATENCY_MS: usize = 2;

impl Default for Monitoring {
    fn default() -> Monitoring {
        Monitoring {
            statistics: Statistics::default(),
            slow_log: SlowLog::default(),
            acl_log: AclLog::default(),
            latency: LatencyEvents::default(),
            settings: SETTINGS.map(|(_, default, ..)| AtomicI64::new(default)),
        }
    }
}

impl Monitoring {
    /// Counts a command of the client with this id. `call` is `None` for an unknown command, and `reply` for one that
    /// another shard answers. Returns whether the command belongs in the slow log.
    pub fn record(&self, client: u64, call: Option<&Call<'_>>, took: Duration, reply: Option<&Reply>) -> bool {
        let error = if let Some(Reply::Error(error)) = reply { Some(error) } else { None };
        if let Some(error) = error {
            self.count_error(error);
        }
        let Some(call) = call else { return false };
        if let Some(Reply::Array(replies)) = reply.filter(|_| call.command().name == "exec") {
            for reply in replies {
                if let Reply::Error(error) = reply {
                    self.count_error(error);
                }
            }
        }
        self.statistics.count_call(client, call.name(), took, error);
        let slow_us = u64::try_from(self.setting(SLOW_US));
        slow_us.is_ok_and(|slow_us| took >= Duration::from_micros(slow_us)) && !error.is_some_and(Call::is_rejected_by)
    }

    /// Counts an error reply.
    #[cold]
    pub fn count_error(&self, error: &Error) {
        self.statistics.count_error(error);
    }

    /// The number of error replies.
    pub fn error_count(&self) -> u64 {
        self.statistics.error_count()
    }

    /// Adds a command to the slow log.
    pub fn log_slow(&self, entry: SlowEntry) {
        self.slow_log.push(entry, self.setting(SLOW_LENGTH_MAX) as usize);
    }

    /// Empties the logs that can have keys.
    pub fn clear_logs(&self) {
        self.acl_log.clear();
        self.slow_log.truncate(0);
    }

    /// Records an event for `LATENCY` if it has reached the threshold.
    #[inline]
    pub fn note_latency(&self, event: &'static str, took: Duration, now_ms: impl FnOnce() -> u64) {
        let threshold_ms = self.setting(LATENCY_MS) as u64;
        if threshold_ms > 0 && took >= Duration::from_millis(threshold_ms) {
            self.latency.add(event, now_ms() / 1000, took.as_millis() as u64);
        }
    }

    /// `CONFIG RESETSTAT`.
    pub fn reset_statistics(&self) {
        self.statistics.reset();
    }

    /// The settings for `CONFIG GET`.
    pub fn config(&self) -> impl Iterator<Item = (String, String)> {
        SETTINGS.into_iter().enumerate().map(|(at, (name, ..))| (name.to_owned(), self.setting(at).to_string()))
    }

    /// Changes a setting, or says why not. `None`: it is none of these.
    pub fn set_config(&self, name: &str, value: &str) -> Option<Result<(), String>> {
        let at = SETTINGS.iter().position(|(known, ..)| *known == name)?;
        let (_, _, least, most) = SETTINGS[at];
        let Ok(value) = value.parse::<i64>() else {
            return Some(Err("argument couldn't be parsed into an integer".to_owned()));
        };
        if value < least {
            return Some(Err(format!("argument must be between {least} and {most} inclusive")));
        }
        self.settings[at].store(value, Ordering::Relaxed);
        self.slow_log.truncate(self.setting(SLOW_LENGTH_MAX) as usize);
        Some(Ok(()))
    }

    fn setting(&self, at: usize) -> i64 {
        self.settings[at].load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests;
