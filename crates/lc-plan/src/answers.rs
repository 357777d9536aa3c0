//! The wishes for a table, each with the forecast for it.

use serde::Serialize;

use crate::failover::Failover;
use crate::figures::{ms, plain, seconds, span};
use crate::latency::Expected;
use crate::{Plan, Table};

/// A wish, and whether it is to be expected.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Answer {
    /// The wish in words.
    pub wish: String,
    /// Whether the forecast stays within it, everywhere and at worst.
    pub is_met: bool,
    /// The forecast.
    pub forecast: String,
}

/// An answer for each wish.
pub(crate) fn answers(plan: &Plan, table: &Table, latencies: &[Expected], failover: &Failover) -> Vec<Answer> {
    let wishes = &table.wishes;
    let value = |given: &Option<crate::document::Given<f64>>| given.as_ref().map(|given| given.value);
    let within =
        |what: &str, wish_ms: f64, time: &dyn Fn(&Expected) -> f64| latency(plan, latencies, what, wish_ms, time);
    let answers = [
        value(&wishes.write_ms).map(|wish_ms| within("a write", wish_ms, &|waits| waits.write_ms)),
        value(&wishes.read_ms).map(|wish_ms| within("a read", wish_ms, &|waits| waits.read_ms)),
        value(&wishes.may_lose_s).map(|wish_s| loss(wish_s, failover)),
        value(&wishes.back_within_s).map(|wish_s| return_time(wish_s, failover)),
    ];
    answers.into_iter().flatten().collect()
}

fn latency(plan: &Plan, latencies: &[Expected], what: &str, wish_ms: f64, time: &dyn Fn(&Expected) -> f64) -> Answer {
    // A region without users has nobody who waits.
    let has_users = |waits: &&Expected| plan.region(&waits.region).is_some_and(|region| region.requests_per_s > 0.0);
    let mut all: Vec<&Expected> = latencies.iter().filter(has_users).collect();
    if all.is_empty() {
        all = latencies.iter().collect();
    }
    let is_met = all.iter().all(|waits| time(waits) <= wish_ms);
    let each: Vec<String> = all.iter().map(|waits| format!("{} {}", waits.region, ms(time(waits)))).collect();
    Answer { wish: format!("{what} within {} ms", plain(wish_ms)), is_met, forecast: each.join(", ") }
}

fn loss(wish_s: f64, failover: &Failover) -> Answer {
    let wish = match wish_s {
        0.0 => "no writes lost in a region failure (RPO 0)".to_owned(),
        _ => format!("at most {} of writes lost in a region failure (RPO)", seconds(wish_s)),
    };
    let is_met = failover.lost_s.is_some_and(|lost_s| lost_s <= wish_s);
    Answer { wish, is_met, forecast: failover.lost_words.clone() }
}

fn return_time(wish_s: f64, failover: &Failover) -> Answer {
    let forecast = match failover.most_s {
        Some(most_s) => {
            let longest = failover.phases.iter().max_by(|one, other| one.most_s.total_cmp(&other.most_s));
            let mostly = longest.filter(|_| most_s > wish_s).map(|phase| format!("; longest: {}", phase.name));
            format!("{}{}", span(failover.least_s, most_s), mostly.unwrap_or_default())
        }
        None => "not until the region is back: no other region stores the table".to_owned(),
    };
    let is_met = failover.most_s.is_some_and(|most_s| most_s <= wish_s);
    Answer { wish: format!("recovery within {} of a region failure (RTO)", seconds(wish_s)), is_met, forecast }
}
