//! The report of a drill, as the HTTP API shows it.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

/// A drill: planned, running or over.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Drill {
    /// The region that acts as lost.
    pub region: String,
    /// Where the drill stands.
    pub state: State,
    /// The present step, or why the drill was stopped.
    pub step: String,
    /// When it began, Unix ms; `None`: it is only planned.
    pub began_ms: Option<u64>,
    /// When everything was measured, and the region was back, Unix ms.
    pub ended_ms: Option<u64>,
    /// How long the region is to be away, ms.
    pub for_ms: u64,
    /// How long it was away, ms.
    pub away_ms: Option<u64>,
    /// From its going until the asked node agreed that it was lost, ms.
    pub detected_ms: Option<u64>,
    /// From the start of the outage until the route map showed the region as unreachable, ms.
    pub rerouted_ms: Option<u64>,
    /// `rerouted_ms` plus the longest DNS TTL, after which no resolver should name the region, ms.
    pub dns_moved_ms: Option<u64>,
    /// From the order to return until it answered again, ms.
    pub returned_ms: Option<u64>,
    /// The acknowledged writes that a real failure at the start would have lost, in the format of `/v1/rpo`.
    pub would_have_lost: Value,
    /// The commands of all clients on all nodes that failed during the drill, by table; `None`: unknown.
    pub failed_commands: Option<BTreeMap<String, u64>>,
    /// Tables whose writes the region executes.
    pub tables: Vec<OfTable>,
    /// Promises that were not kept; none is good.
    pub missed: Vec<String>,
}

/// The state of a drill.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    #[default]
    Planned,
    Running,
    Done,
    /// It ended early.
    Stopped,
}

/// One table in a drill.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct OfTable {
    /// The table.
    pub table: String,
    /// Whether another region takes over by itself.
    pub takes_over: bool,
    /// The region that was the primary while the first one was away.
    pub decided_by: Option<String>,
    /// From the region's going until the first write was acknowledged elsewhere, ms.
    pub first_write_ms: Option<u64>,
    /// The promise for it, ms; `None`: writes wait for the region.
    pub promised_ms: Option<u64>,
    /// The longest time between two acknowledged writes, ms.
    pub longest_pause_ms: u64,
    /// Writes that were acknowledged during the whole drill.
    pub writes: u64,
    /// Writes that were refused, with nothing done.
    pub refused: u64,
    /// Writes whose client cannot know whether they were done.
    pub unknown: u64,
    /// Acknowledged writes that are missing in the end; `None`: it could not be read.
    pub lost: Option<u64>,
    /// Reads after an acknowledged write, by the table's own dials.
    pub reads: u64,
    /// Reads among them that did not show it.
    pub stale_reads: u64,
    /// Whether the region is the primary again.
    pub is_back: bool,
}
