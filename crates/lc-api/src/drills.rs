//! `/v1/drill`: a simulated failure of a region.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::failover::RegionRpo;

/// The body of `POST /v1/drill`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DrillOrder {
    /// The region whose failure is simulated.
    pub region: String,
    /// The duration, from 5000 to 1800000. Default: 60000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub for_ms: Option<u64>,
    /// Only checks whether the other regions can take over.
    #[serde(default)]
    pub dry_run: bool,
    /// Accepts that writes to tables with `failover=manual` or `ack=all` stop during the drill.
    #[serde(default)]
    pub accept_stop: bool,
}

/// The report of a drill.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Drill {
    /// The region whose failure is simulated.
    pub region: String,
    /// The state of the drill.
    #[cfg_attr(test, schemars(extend("enum" = ["planned", "running", "done", "stopped"])))]
    pub state: String,
    /// The current step, or the reason why the drill was stopped.
    pub step: String,
    /// Unix ms; null if the drill is only planned.
    pub began_ms: Option<u64>,
    /// When the region had returned and all measurements were complete, Unix ms; null until then.
    pub ended_ms: Option<u64>,
    /// The planned duration of the outage.
    pub for_ms: u64,
    /// The actual duration of the outage.
    pub away_ms: Option<u64>,
    /// The time until the other regions agreed that the region had failed.
    pub detected_ms: Option<u64>,
    /// The time until the route map showed the region as unreachable.
    pub rerouted_ms: Option<u64>,
    /// `rerouted_ms` plus the longest DNS TTL.
    pub dns_moved_ms: Option<u64>,
    /// The time from the request to return until the region was available again.
    pub returned_ms: Option<u64>,
    /// The acknowledged writes that a real failure would have lost.
    pub would_have_lost: Option<RegionRpo>,
    /// The commands of all clients that failed during the drill, by table; null if unknown.
    pub failed_commands: Option<BTreeMap<String, u64>>,
    /// The tables whose writes the region executes.
    pub tables: Vec<DrilledTable>,
    /// The guarantees that were not met.
    pub missed: Vec<String>,
}

/// The [`Drill::state`] in a dry run.
pub const PLANNED: &str = "planned";
/// The [`Drill::state`] until the drill has ended.
pub const RUNNING: &str = "running";
/// The [`Drill::state`] after the last step.
pub const DONE: &str = "done";
/// The [`Drill::state`] of a drill that has ended early.
pub const STOPPED: &str = "stopped";

/// One table in a drill.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DrilledTable {
    /// The table's name.
    pub table: String,
    /// Whether another region takes over by itself.
    pub takes_over: bool,
    /// The region that executed the writes during the outage.
    pub decided_by: Option<String>,
    /// The time until the first write was acknowledged there.
    pub first_write_ms: Option<u64>,
    /// The target for that time; null if writes wait for the region.
    pub promised_ms: Option<u64>,
    /// The longest time between two acknowledged writes.
    pub longest_pause_ms: u64,
    /// The acknowledged writes.
    pub writes: u64,
    /// The writes that were refused and not applied.
    pub refused: u64,
    /// The writes whose outcome is unknown.
    pub unknown: u64,
    /// The acknowledged writes that are missing in the end; null if they could not be read.
    pub lost: Option<u64>,
    /// The reads after an acknowledged write.
    pub reads: u64,
    /// Those reads that did not show the write.
    pub stale_reads: u64,
    /// Whether the region executes the writes again.
    pub is_back: bool,
}
