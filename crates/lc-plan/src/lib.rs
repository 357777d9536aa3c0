//! The planner: where users are and what they wish for, into dials, latencies, capacity and prices.
//!
//! In:    a plan as text; measurements of a running cluster as its node answers them.
//! Out:   a forecast, as JSON and as a page for people; or the line of the plan that contradicts another one.
//! Never: a clock, a socket, a file; a quorum, a floor or a refusal of its own (lc-policy has them).
//! Proof: unit tests beside each file, with the arithmetic of each worked example; lightcone's tests/it/plan.rs beside a real cluster.
//! Start: [`Plan::parse`] in plan.rs, then [`forecast()`] in forecast.rs.

mod advice;
mod answers;
mod capacity;
mod center;
mod choice;
mod cluster;
mod comparison;
mod distances;
mod document;
mod error;
mod failover;
mod figures;
mod forecast;
mod lag;
mod latency;
mod money;
mod outage;
mod page;
mod pattern;
mod places;
mod plan;
mod quorum;
mod reckoned;
mod running;
mod scale;
mod sizing;
mod wishes;

pub use advice::{Advice, NotYet};
pub use answers::Answer;
pub use capacity::Capacity;
pub use cluster::{Answers, Cluster};
pub use comparison::Comparison;
pub use distances::{RoundTrip, Source};
pub use error::Error;
pub use failover::{Failover, Phase};
pub use forecast::{Figure, Forecast, forecast};
pub use lag::{Lag, Level};
pub use latency::{Added, Budget, Expected, Fit, Setting};
pub use outage::Outage;
pub use page::Section;
pub use pattern::Pattern;
pub use places::{Place, region_names};
pub use plan::{Figures, Plan, Prices, Region, Table, Wishes, WrittenFrom};
pub use quorum::Quorum;
pub use scale::Scale;
pub use sizing::Storage;

/// A plan to begin with, explained line by line.
pub const EXAMPLE: &str = include_str!("example.toml");
