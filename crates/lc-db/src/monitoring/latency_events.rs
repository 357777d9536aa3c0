//! The latest latency spikes, by event.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;

use crate::Reply;
use crate::arguments::{Args, is};

#[derive(Default)]
pub(crate) struct LatencyEvents(Mutex<BTreeMap<&'static str, Series>>);

#[derive(Default)]
struct Series {
    /// Unix seconds, each with its longest spike in ms. The oldest is first.
    samples: VecDeque<(u64, u64)>,
    longest_ms: u64,
}

impl LatencyEvents {
    pub(super) fn add(&self, event: &'static str, at_s: u64, took_ms: u64) {
        let mut events = self.0.lock();
        let series = events.entry(event).or_default();
        series.longest_ms = series.longest_ms.max(took_ms);
        match series.samples.back_mut() {
            Some((last_s, last_ms)) if *last_s == at_s => *last_ms = took_ms.max(*last_ms),
            _ => series.samples.push_back((at_s, took_ms)),
        }
        if series.samples.len() > SAMPLES_MAX {
            series.samples.pop_front();
        }
    }

    /// `LATENCY LATEST`.
    pub(crate) fn latest(&self) -> Reply {
        let events = self.0.lock();
        let latest = events.iter().filter_map(|(event, series)| {
            let (at_s, took_ms) = *series.samples.back()?;
            Some(Reply::Array(vec![Reply::bulk(event), int(at_s), int(took_ms), int(series.longest_ms)]))
        });
        Reply::Array(latest.collect())
    }

    /// `LATENCY HISTORY`.
    pub(crate) fn history(&self, event: &[u8]) -> Reply {
        let events = self.0.lock();
        let samples = events.iter().filter(|(name, _)| is(event, name)).flat_map(|(_, series)| &series.samples);
        Reply::Array(samples.map(|&(at_s, took_ms)| Reply::Array(vec![int(at_s), int(took_ms)])).collect())
    }

    /// Forgets these events, or all if none is named. Returns how many there were.
    pub(crate) fn reset(&self, names: Args<'_>) -> usize {
        let mut events = self.0.lock();
        let before = events.len();
        events.retain(|event, _| !names.is_empty() && !names.iter().any(|name| is(name, event)));
        before - events.len()
    }
}

fn int(number: u64) -> Reply {
    Reply::Int(number as i64)
}

/// As in Redis.
const SAMPLES_MAX: usize = 160;
