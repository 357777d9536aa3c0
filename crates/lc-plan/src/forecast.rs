//! Everything that follows from a plan.

use serde::Serialize;

use crate::Plan;
use crate::advice::{Advice, advice};
use crate::capacity::{Capacity, capacities};
use crate::comparison::{Comparison, comparisons};
use crate::distances::{Distances, RoundTrip};
use crate::lag::{Lag, lags};
use crate::latency::{Budget, Fit, Setting, budget, fits, settings};
use crate::outage::{Outage, outage};
use crate::pattern::{Pattern, patterns};
use crate::quorum::{Quorum, choices};
use crate::scale::{Scale, scale};

/// The forecast for a plan, the most important part first.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Forecast {
    /// The recommendation for each table.
    pub tables: Vec<Advice>,
    /// Measured values of the running cluster beside their forecast; empty without one.
    pub comparisons: Vec<Comparison>,
    /// The time that one request of a user has for the database.
    pub budget: Budget,
    /// The distances between all regions.
    pub round_trips: Vec<RoundTrip>,
    /// The time that each setting of `ack` and `read` adds.
    pub settings: Vec<Setting>,
    /// The settings that fit each budget.
    pub fits: Vec<Fit>,
    /// Every choice of W and R for a table in all regions.
    pub quorums: Vec<Quorum>,
    /// The time until a write shows elsewhere.
    pub lags: Vec<Lag>,
    /// The load of each region while another one is lost.
    pub capacities: Vec<Capacity>,
    /// Estimates for a cluster that needs shards or has more than ten regions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scale: Option<Scale>,
    /// The cost of the load under each pattern.
    pub patterns: Vec<Pattern>,
    /// Whether the patterns' prices include machines: false if the plan has no `machine_per_month`.
    pub prices_include_machines: bool,
    /// Whether more than one region pays for itself; `None`: nobody said the price of an outage.
    pub outage: Option<Outage>,
    /// Figures that were reckoned with.
    pub figures: Vec<Figure>,
}

/// A figure that was reckoned with, and its source.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Figure {
    /// Its name in the plan, with the unit.
    pub setting: &'static str,
    /// Its value.
    pub value: String,
    /// `the plan`, `the cluster` or `reference`.
    pub source: &'static str,
}

/// Reckons. The same plan makes the same forecast.
pub fn forecast(plan: &Plan) -> Forecast {
    let distances = Distances::of(plan);
    let tables: Vec<Advice> = plan.tables.iter().map(|table| advice(plan, table, &distances)).collect();
    let capacities = capacities(plan, &distances, &tables);
    let patterns = patterns(plan, &distances, &tables, &capacities);
    let budget = budget(plan.figures.request_ms, plan.figures.steps);
    let settings = settings(&distances);
    Forecast {
        comparisons: comparisons(plan, &tables),
        fits: fits(plan, budget.step_ms, &settings),
        budget,
        settings,
        quorums: choices(plan.regions.len()),
        lags: lags(plan, &distances),
        prices_include_machines: plan.prices.machine_per_month.is_some(),
        outage: outage(plan, &patterns),
        figures: crate::reckoned::figures(plan),
        scale: scale(plan, &capacities),
        round_trips: distances.round_trips,
        tables,
        capacities,
        patterns,
    }
}
