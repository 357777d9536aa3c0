//! How long commands take, by table and outcome: from the moment at which a request is executed until its reply has been sent.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use lc_db::{Outcome, Tally};
use lc_policy::{DEFAULT_TABLE, Tables};
use parking_lot::RwLock;

/// The histograms of all tables.
#[derive(Default)]
pub(crate) struct Latencies {
    by_table: RwLock<BTreeMap<String, Arc<OfTable>>>,
    /// Writes that failed without their clients' fault, since start.
    pub writes_failed: AtomicU64,
}

type OfTable = [Histogram; Outcome::ALL.len()];

/// Counts of commands by the time that they took.
#[derive(Default)]
pub(crate) struct Histogram {
    /// One for each bound, and one for what took longer.
    counts: [AtomicU64; BOUNDS_US.len() + 1],
    sum_us: AtomicU64,
}

/// A histogram at one moment, as Prometheus counts: each bound includes what was faster.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Buckets {
    /// Upper bounds in seconds, with the commands up to them; the last bound is infinite.
    pub up_to: Vec<(f64, u64)>,
    pub sum_s: f64,
}

impl Latencies {
    /// Notes the commands of a batch, which all had their replies after `took`.
    pub(crate) fn note(&self, tally: &mut Tally, took: Duration, tables: impl Fn() -> Arc<Tables>) {
        let took_us = took.as_micros() as u64;
        let failed = tally.take(|prefix, outcome, commands| {
            let tables = tables();
            let name = tables.of_prefix(prefix).name.as_str();
            self.of_table(name)[outcome as usize].add(took_us, u64::from(commands));
        });
        if failed > 0 {
            self.writes_failed.fetch_add(failed, Ordering::Relaxed);
        }
    }

    pub(super) fn note_one(&self, table: &str, outcome: Outcome, took: Duration) {
        self.of_table(table)[outcome as usize].add(took.as_micros() as u64, 1);
    }

    fn of_table(&self, name: &str) -> Arc<OfTable> {
        if let Some(known) = self.by_table.read().get(name) {
            return known.clone();
        }
        let mut by_table = self.by_table.write();
        // Tables may come and go for as long as the node runs.
        let name = if by_table.len() < TABLES_MAX { name } else { DEFAULT_TABLE };
        by_table.entry(name.to_owned()).or_default().clone()
    }

    /// Every histogram that has counted something.
    pub(crate) fn shown(&self) -> Vec<(String, Outcome, Buckets)> {
        let by_table = self.by_table.read();
        let all = by_table.iter().flat_map(|(name, of_table)| {
            Outcome::ALL.into_iter().map(|outcome| (name.clone(), outcome, of_table[outcome as usize].shown()))
        });
        all.filter(|(_, _, buckets)| buckets.count() > 0).collect()
    }
}

impl Histogram {
    fn add(&self, took_us: u64, commands: u64) {
        let place = BOUNDS_US.iter().position(|bound| took_us <= *bound).unwrap_or(BOUNDS_US.len());
        self.counts[place].fetch_add(commands, Ordering::Relaxed);
        self.sum_us.fetch_add(took_us.saturating_mul(commands), Ordering::Relaxed);
    }

    fn shown(&self) -> Buckets {
        let bounds = BOUNDS_US.iter().map(|us| *us as f64 / 1e6).chain([f64::INFINITY]);
        let mut sum = 0;
        let up_to = bounds.zip(&self.counts).map(|(bound, count)| {
            sum += count.load(Ordering::Relaxed);
            (bound, sum)
        });
        Buckets { up_to: up_to.collect(), sum_s: self.sum_us.load(Ordering::Relaxed) as f64 / 1e6 }
    }
}

impl Buckets {
    /// All commands.
    pub(crate) fn count(&self) -> u64 {
        self.up_to.last().map_or(0, |(_, count)| *count)
    }
}

/// From what memory answers to a command that waits for a far region.
const BOUNDS_US: [u64; 12] =
    [100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 100_000, 250_000, 1_000_000, 5_000_000];
/// More tables count as the default one.
const TABLES_MAX: usize = 1000;

#[cfg(test)]
mod tests {
    use super::Histogram;

    #[test]
    fn a_bound_counts_what_was_faster_too() {
        let histogram = Histogram::default();
        histogram.add(100, 3);
        histogram.add(101, 1);
        histogram.add(9_000_000, 2);
        let shown = histogram.shown();
        assert_eq!(shown.up_to[..2], [(0.0001, 3), (0.00025, 4)]);
        assert_eq!((shown.up_to[11], shown.up_to[12], shown.count()), ((5.0, 4), (f64::INFINITY, 6), 6));
        assert!((shown.sum_s - 18.000_401).abs() < 1e-9, "{}", shown.sum_s);
    }
}
