//! Replication lag: the time until another region shows a write.

use serde::Serialize;

use crate::distances::Distances;
use crate::figures::{ms, seconds, tenths};
use crate::{Plan, money};

/// The lag between two regions, either way.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Lag {
    /// A region.
    pub from: String,
    /// The other one.
    pub to: String,
    /// The time until a write shows there.
    pub ms: f64,
    /// Whether somebody has to look after it.
    pub level: Level,
    /// The sum in words.
    pub arithmetic: String,
}

/// How bad a lag is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// As it should be.
    Fine,
    /// Above 30 s.
    Warning,
    /// Above 5 minutes.
    Alarm,
}

impl Level {
    fn of(ms: f64) -> Level {
        match ms {
            ms if ms > ALARM_MS => Level::Alarm,
            ms if ms > WARNING_MS => Level::Warning,
            _ => Level::Fine,
        }
    }
}

/// One way, the work at both ends, and the wait before the line.
pub(crate) fn visible_after_ms(round_trip_ms: f64, work_ms: f64, queue_ms: f64) -> f64 {
    round_trip_ms / 2.0 + work_ms + queue_ms
}

/// The lag without a queue.
pub(crate) fn usual_ms(round_trip_ms: f64) -> f64 {
    visible_after_ms(round_trip_ms, WORK_MS, 0.0)
}

/// The time until another region has a region's writes, s.
pub(crate) fn lag_s(plan: &Plan, distances: &Distances, from: &str, to: &str) -> f64 {
    visible_after_ms(distances.ms(from, to), WORK_MS, queue_of(plan, from)) / 1000.0
}

/// The queue before a region's lines after a busy hour, ms.
fn queue_of(plan: &Plan, region: &str) -> f64 {
    let written_mbit = plan.region(region).map_or(0.0, |region| money::sent_mbit(plan, region));
    plan.figures.line_mbit.map_or(0.0, |line_mbit| queue_ms(written_mbit, line_mbit))
}

/// The queue after an hour in which more is written than the line carries; 0 where it carries everything.
pub(crate) fn queue_ms(written_mbit: f64, line_mbit: f64) -> f64 {
    (written_mbit / line_mbit - 1.0).max(0.0) * HOUR_MS
}

/// The lag between all regions of the plan.
pub(crate) fn lags(plan: &Plan, distances: &Distances) -> Vec<Lag> {
    let mbit = |region: &str| plan.region(region).map_or(0.0, |region| money::sent_mbit(plan, region));
    let each = distances.round_trips.iter().map(|trip| {
        // The busier end has the longer queue.
        let written_mbit = mbit(&trip.from).max(mbit(&trip.to));
        let queue_ms = queue_of(plan, &trip.from).max(queue_of(plan, &trip.to));
        let lag_ms = visible_after_ms(trip.ms, WORK_MS, queue_ms);
        let queue = match plan.figures.line_mbit.filter(|_| queue_ms > 0.0) {
            Some(line_mbit) => format!(
                " + {} of queueing after a peak hour, as the link carries {} of {} Mbit/s",
                seconds(queue_ms / 1000.0),
                tenths(line_mbit),
                tenths(written_mbit)
            ),
            None => String::new(),
        };
        Lag {
            from: trip.from.clone(),
            to: trip.to.clone(),
            ms: tenths(lag_ms),
            level: Level::of(lag_ms),
            arithmetic: format!("{} / 2 + {WORK_MS} ms work{queue}", ms(trip.ms)),
        }
    });
    each.collect()
}

/// The median replication lag beyond the one-way delay, rounded; see docs/reference/benchmarks.md.
const WORK_MS: f64 = 2.0;
const HOUR_MS: f64 = 3_600_000.0;
const WARNING_MS: f64 = 30_000.0;
const ALARM_MS: f64 = 300_000.0;

#[cfg(test)]
mod tests {
    use super::{Level, queue_ms, visible_after_ms};

    #[test]
    fn a_write_shows_after_one_way_the_work_and_the_queue() {
        // 80 / 2 + 20 + 50 = 110 ms.
        assert_eq!(visible_after_ms(80.0, 20.0, 50.0), 110.0);
        // A congested line: 200 / 2 + 20 + 5,000 = 5,120 ms.
        assert_eq!(visible_after_ms(200.0, 20.0, 5000.0), 5120.0);
    }

    #[test]
    fn a_line_that_is_too_narrow_falls_behind_by_the_excess() {
        // 110 Mbit/s on a line of 100: each second 0.1 s is left over, which makes 360 s in an hour.
        assert!((queue_ms(110.0, 100.0) - 360_000.0).abs() < 1.0);
        assert_eq!(queue_ms(90.0, 100.0), 0.0);
    }

    #[test]
    fn thirty_seconds_are_a_warning_and_five_minutes_an_alarm() {
        assert_eq!([30_000.0, 30_001.0, 300_001.0].map(Level::of), [Level::Fine, Level::Warning, Level::Alarm]);
    }
}
