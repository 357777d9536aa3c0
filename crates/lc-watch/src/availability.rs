//! The numbers of successful and failed commands of each table, for the last 31 days.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Commands that a node has answered. Commands that were refused because of a client's error are not counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Outcomes {
    /// Commands that succeeded.
    pub succeeded: u64,
    /// Commands that failed through no fault of the client.
    pub failed: u64,
}

/// One node's history. It is saved, so that it outlives a restart.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Availability {
    /// When the history began, Unix ms.
    began_ms: Option<u64>,
    /// The buckets of each table, in each resolution.
    tables: BTreeMap<String, [Buckets; RESOLUTIONS.len()]>,
    /// The process's counters as of the last call of [`Availability::record`].
    #[serde(skip)]
    counted: BTreeMap<String, Outcomes>,
}

/// Succeeded and failed commands, by the number of their minute, hour or day.
type Buckets = BTreeMap<u64, (u64, u64)>;

/// The commands within a window.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Window {
    /// The start of the window, or of the node's history if that is later, Unix ms.
    pub since_ms: u64,
    /// Every current table, and removed tables that had commands.
    pub tables: BTreeMap<String, Outcomes>,
}

/// The longest window.
pub const WINDOW_MS_MAX: u64 = 31 * DAY_MS;

impl Availability {
    /// Adds the increase of the process's counters since the last call.
    pub fn record(&mut self, now_ms: u64, counters: BTreeMap<String, Outcomes>) {
        self.began_ms.get_or_insert(now_ms);
        for (table, now) in &counters {
            let before = self.counted.get(table).copied().unwrap_or_default();
            if *now == before {
                continue;
            }
            for (buckets, (step_ms, _)) in self.tables.entry(table.clone()).or_default().iter_mut().zip(RESOLUTIONS) {
                let (succeeded, failed) = buckets.entry(now_ms / step_ms).or_default();
                *succeeded += now.succeeded.saturating_sub(before.succeeded);
                *failed += now.failed.saturating_sub(before.failed);
            }
        }
        self.counted = counters;
        self.tables.retain(|_, history| {
            for (buckets, (step_ms, kept_ms)) in history.iter_mut().zip(RESOLUTIONS) {
                let oldest = now_ms.saturating_sub(kept_ms) / step_ms;
                while buckets.first_key_value().is_some_and(|(number, _)| *number < oldest) {
                    buckets.pop_first();
                }
            }
            history.iter().any(|buckets| !buckets.is_empty())
        });
    }

    /// The commands of the last `window_ms`. The window's start is rounded down to the finest resolution that is kept
    /// for so long.
    pub fn within(&self, now_ms: u64, window_ms: u64) -> Window {
        let window_ms = window_ms.min(WINDOW_MS_MAX);
        let resolution = RESOLUTIONS.iter().take_while(|(_, kept_ms)| *kept_ms < window_ms).count();
        let step_ms = RESOLUTIONS[resolution].0;
        let first = now_ms.saturating_sub(window_ms) / step_ms;
        let mut tables: BTreeMap<_, _> =
            self.counted.keys().map(|table| (table.clone(), Outcomes::default())).collect();
        for (table, history) in &self.tables {
            for (_, (succeeded, failed)) in history[resolution].range(first..) {
                let sum = tables.entry(table.clone()).or_default();
                (sum.succeeded, sum.failed) = (sum.succeeded + succeeded, sum.failed + failed);
            }
        }
        Window { since_ms: (first * step_ms).max(self.began_ms.unwrap_or(now_ms)), tables }
    }
}

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
/// The length of a bucket, and how long it is kept. A table has at most 230 buckets.
const RESOLUTIONS: [(u64, u64); 3] = [(MINUTE_MS, 2 * HOUR_MS), (HOUR_MS, 3 * DAY_MS), (DAY_MS, WINDOW_MS_MAX)];

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{Availability, DAY_MS, HOUR_MS, MINUTE_MS, Outcomes};

    fn orders(succeeded: u64, failed: u64) -> BTreeMap<String, Outcomes> {
        [("orders".to_owned(), Outcomes { succeeded, failed })].into()
    }

    #[test]
    fn a_window_has_only_its_own_commands() {
        let (mut history, now_ms) = (Availability::default(), 40 * DAY_MS);
        // Ten commands succeed in each minute, and one fails at the end of each day.
        for minute in 0..=now_ms / MINUTE_MS {
            history.record(minute * MINUTE_MS, orders(minute * 10, minute / 1440));
        }
        assert_eq!(history.within(now_ms, HOUR_MS).tables, orders(610, 1));
        assert_eq!(history.within(now_ms, 2 * DAY_MS).tables, orders(28_810, 3));
        let month = history.within(now_ms + HOUR_MS, 30 * DAY_MS);
        assert_eq!((month.since_ms, month.tables), (10 * DAY_MS, orders(432_010, 31)));
        assert!(history.tables["orders"].iter().map(BTreeMap::len).sum::<usize>() <= 230);
    }

    #[test]
    fn a_new_history_says_when_it_began_and_a_removed_table_is_forgotten_after_a_month() {
        let mut history = Availability::default();
        history.record(100 * DAY_MS, orders(5, 1));
        history.record(101 * DAY_MS, BTreeMap::new());
        let month = history.within(101 * DAY_MS, 30 * DAY_MS);
        assert_eq!((month.since_ms, month.tables), (100 * DAY_MS, orders(5, 1)));
        history.record(133 * DAY_MS, BTreeMap::new());
        assert!(history.tables.is_empty());
    }
}
