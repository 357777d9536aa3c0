//! The forecast beside the measurements of a running cluster.

use lc_policy::Dial;
use serde::Serialize;

use crate::advice::Advice;
use crate::distances::Distances;
use crate::figures::{count, ms, plain};
use crate::lag::usual_ms;
use crate::{Cluster, Plan, money};

/// A quantity as it was forecast, and as it came.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Comparison {
    /// The quantity.
    pub about: String,
    /// By the plan and reference figures.
    pub forecast: String,
    /// In the running cluster.
    pub measured: String,
}

/// Everything that the cluster told; empty without one.
pub(crate) fn comparisons(plan: &Plan, advice: &[Advice]) -> Vec<Comparison> {
    let Some(cluster) = &plan.cluster else { return Vec::new() };
    // The forecast as it was before anything was measured.
    let before = Plan { cluster: None, ..plan.clone() };
    let distances = Distances::of(&before);
    let mut rows = Vec::new();
    for region in plan.regions.iter().map(|region| &region.name).filter(|name| **name != cluster.asked) {
        let round_trip_ms = distances.ms(&cluster.asked, region);
        let known = |value: Option<&f64>| value.map_or("unknown".to_owned(), |value| ms(*value));
        let of_pair = |what: &str| format!("{what} {} - {region}", cluster.asked);
        let is_planned = plan.region(&cluster.asked).is_some();
        if is_planned {
            rows.push(row(of_pair("round trip"), ms(round_trip_ms), known(cluster.round_trips.get(region))));
            let staleness = cluster.staleness_ms.get(region);
            rows.push(row(
                of_pair("lag"),
                ms(usual_ms(round_trip_ms)),
                staleness.map_or("unknown".to_owned(), |age| format!("at most {}", ms(*age))),
            ));
        }
    }
    rows.extend(loads(plan, cluster));
    rows.extend(sizes(&before, cluster));
    rows.extend(advice.iter().map(|advice| dials(advice, cluster)));
    rows
}

fn row(about: String, forecast: String, measured: String) -> Comparison {
    Comparison { about, forecast, measured }
}

fn loads<'a>(plan: &'a Plan, cluster: &'a Cluster) -> impl Iterator<Item = Comparison> + 'a {
    plan.regions.iter().map(|region| {
        let planned: f64 = plan.tables.iter().map(|table| table.writes_per_s(region)).sum();
        let measured = cluster.writes_per_s.get(&region.name);
        let measured = measured.map_or("unknown".to_owned(), |writes| count(*writes));
        row(format!("writes/s in {}", region.name), count(planned), measured)
    })
}

fn sizes(before: &Plan, cluster: &Cluster) -> Vec<Comparison> {
    let entries: Vec<f64> = before.tables.iter().map(|table| money::entry_bytes(before, table)).collect();
    let mean = entries.iter().sum::<f64>() / entries.len().max(1) as f64;
    let known = |value: Option<f64>, unit: &str| {
        value.map_or("unknown: too few writes yet".to_owned(), |value| format!("{}{unit}", plain(value)))
    };
    vec![
        row("cross-region bytes per write".to_owned(), count(mean), known(cluster.entry_bytes, "")),
        row(
            "saved by compression".to_owned(),
            format!("{} %", plain(before.figures.compression_percent)),
            known(cluster.compression_percent, " %"),
        ),
    ]
}

/// The recommended dials that the declared table has otherwise.
fn dials(advice: &Advice, cluster: &Cluster) -> Comparison {
    let about = format!("dials of {}", advice.table);
    let Some((_, declared)) = cluster.tables.iter().find(|(name, _)| *name == advice.table) else {
        return row(about, format!("preset {}", advice.preset), "the table does not exist".to_owned());
    };
    let recommended = &advice.policy;
    let differing = recommended.differences(declared).into_iter().filter(|dial| {
        // Counts that mean the same: a majority of three regions is regions(2).
        let needed = |policy: &lc_policy::Policy| policy.ack.copies(advice.explanation.regions);
        *dial != Dial::Ack || needed(recommended) != needed(declared)
    });
    let differing: Vec<Dial> = differing.collect();
    let of = |policy: &lc_policy::Policy| {
        differing.iter().map(|dial| format!("{dial}={}", policy.setting(*dial))).collect::<Vec<_>>().join(", ")
    };
    match differing.is_empty() {
        true => row(about, format!("preset {}", advice.preset), "the same".to_owned()),
        false => row(about, of(recommended), of(declared)),
    }
}
