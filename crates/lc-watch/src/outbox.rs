//! The notifications that one receiver has yet to get. Each alarm has its own queue and its own retry delay, so a
//! notification that is rejected, or that hangs, does not hold up other alarms.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::alarm::{Alarm, News};

/// The state of one receiver. It is saved, so that a restart neither repeats nor loses a notification.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Outbox {
    alarms: BTreeMap<String, Slot>,
    /// Counts since the process started.
    #[serde(skip)]
    counts: Deliveries,
}

/// Counts of an outbox.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Deliveries {
    /// Notifications that the receiver took.
    pub delivered: u64,
    /// Failed attempts.
    pub failed: u64,
    /// Notifications that were given up.
    pub dropped: u64,
}

/// A failed attempt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    /// The cause.
    pub why: String,
    /// The delay that the receiver asked for, ms.
    pub retry_after_ms: Option<u64>,
}

/// The notifications of one alarm.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Slot {
    /// The alarm as the receiver knows it once the queue is empty; `None`: resolved.
    active: Option<Alarm>,
    /// Notifications with the time at which they were queued, Unix ms. At most three.
    queue: VecDeque<(News, u64)>,
    #[serde(skip)]
    attempt: Attempt,
}

/// The progress of the first notification in a queue.
#[derive(Debug, Default)]
struct Attempt {
    is_running: bool,
    failures: u32,
    last_error: Option<String>,
    /// When the previous attempt ended, Unix ms.
    ended_ms: u64,
    delay_ms: u64,
}

impl Outbox {
    /// Queues a notification for each alarm that began, changed its severity or state, or ended. A silenced alarm is
    /// not announced, but its end is if the receiver knows of it. With `repeat_ms`, active alarms are sent again at
    /// that interval. Returns whether the saved state has changed.
    pub fn update(&mut self, now_ms: u64, alarms: &[&Alarm], repeat_ms: Option<u64>) -> bool {
        let mut has_changed = false;
        for alarm in alarms.iter().filter(|alarm| alarm.silenced_until_ms.is_none()) {
            let slot = self.alarms.entry(alarm.id.clone()).or_default();
            let key = |alarm: &Alarm| (alarm.severity, alarm.state, alarm.since_ms);
            let is_new = slot.active.as_ref().map(key) != Some(key(alarm));
            let is_due = repeat_ms.is_some_and(|ms| slot.attempt.has_waited(now_ms, ms)) && slot.queue.is_empty();
            if is_new || is_due {
                // This notification makes the waiting ones obsolete.
                slot.queue.truncate(usize::from(slot.attempt.is_running));
                slot.queue.push_back((News::Begins((*alarm).clone()), now_ms));
            }
            slot.active = Some((*alarm).clone());
            has_changed |= is_new;
        }
        for (id, slot) in &mut self.alarms {
            if let Some(ended) = slot.active.take_if(|_| alarms.iter().all(|alarm| alarm.id != *id)) {
                slot.queue.push_back((News::Ends(ended), now_ms));
                has_changed = true;
            }
            // The beginning of an active alarm is retried for as long as the alarm lasts.
            let is_old = |(_, queued_ms): &(News, u64)| now_ms.saturating_sub(*queued_ms) > RETRIED_FOR_MS;
            if slot.active.is_none() && !slot.attempt.is_running && slot.queue.back().is_some_and(is_old) {
                self.counts.dropped += std::mem::take(&mut slot.queue).len() as u64;
                has_changed = true;
            }
        }
        self.alarms.retain(|_, slot| slot.active.is_some() || !slot.queue.is_empty());
        has_changed
    }

    /// Starts the attempts that are due. The caller reports the result of each to [`Outbox::finish`].
    pub fn start_due(&mut self, now_ms: u64) -> Vec<News> {
        let running = self.alarms.values().filter(|slot| slot.attempt.is_running).count();
        let is_due = |slot: &&mut Slot| {
            !slot.queue.is_empty() && !slot.attempt.is_running && slot.attempt.has_waited(now_ms, slot.attempt.delay_ms)
        };
        let mut due: Vec<&mut Slot> = self.alarms.values_mut().filter(is_due).collect();
        due.sort_by_key(|slot| (slot.attempt.failures, std::cmp::Reverse(slot.queue[0].0.alarm().severity)));
        due.truncate(RUNNING_MAX.saturating_sub(running));
        let start = |slot: &mut Slot| {
            slot.attempt.is_running = true;
            slot.queue[0].0.clone()
        };
        due.into_iter().map(start).collect()
    }

    /// Records the result of an attempt. After a failure, returns the delay until the next attempt, ms.
    pub fn finish(&mut self, now_ms: u64, id: &str, result: Result<(), Failure>) -> Option<u64> {
        let slot = self.alarms.get_mut(id)?;
        let Err(Failure { why, retry_after_ms }) = result else {
            slot.queue.pop_front();
            slot.attempt = Attempt { ended_ms: now_ms, ..Attempt::default() };
            self.counts.delivered += 1;
            return None;
        };
        let backoff_ms = DELAY_MS_MIN << slot.attempt.failures.min(16);
        let delay_ms = backoff_ms.max(retry_after_ms.unwrap_or(0)).min(DELAY_MS_MAX);
        let failures = slot.attempt.failures.saturating_add(1);
        slot.attempt = Attempt { is_running: false, failures, last_error: Some(why), ended_ms: now_ms, delay_ms };
        self.counts.failed += 1;
        Some(delay_ms)
    }

    /// The last error of a notification that is still being retried.
    pub fn failure(&self) -> Option<&str> {
        self.alarms.values().find_map(|slot| slot.attempt.last_error.as_deref())
    }

    /// The number of notifications that are not delivered yet.
    pub fn pending(&self) -> usize {
        self.alarms.values().map(|slot| slot.queue.len()).sum()
    }

    /// The counts since the process started.
    pub fn counts(&self) -> Deliveries {
        self.counts
    }
}

impl Attempt {
    /// A clock that was set back ends the wait.
    fn has_waited(&self, now_ms: u64, delay_ms: u64) -> bool {
        now_ms.checked_sub(self.ended_ms).is_none_or(|waited_ms| waited_ms >= delay_ms)
    }
}

/// Concurrent requests to one receiver.
const RUNNING_MAX: usize = 8;
const DELAY_MS_MIN: u64 = 1000;
const DELAY_MS_MAX: u64 = 5 * 60 * 1000;
/// How long after an alarm's end its notifications are given up.
const RETRIED_FOR_MS: u64 = 24 * 60 * 60 * 1000;

#[cfg(test)]
mod tests;
