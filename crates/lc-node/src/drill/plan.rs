//! Checks before a drill: the others must be able to take over.

use std::sync::Arc;

use lc_api::drills::{Drill, DrilledTable, PLANNED};
use lc_core::{Level, Slot};
use lc_policy::{DEFAULT_TABLE, Home, Policy, Primary, REGIONS_FOR_FAILOVER, Shard, Table, Tables, Topology, Writers};

use crate::Node;
use crate::admin::Refusal;

/// A drill that can be begun.
pub(super) struct Plan {
    pub drill: Drill,
    /// The nodes of the region.
    pub nodes: Vec<u16>,
    pub probes: Vec<Planned>,
}

/// A table whose writes are tried during the drill.
pub(super) struct Planned {
    pub table: String,
    /// The key of the counter that the drill writes.
    pub key: String,
    /// The dial that gives the region its place back.
    pub writers: String,
}

/// Finds everything that stands against a drill before anything is done.
pub(super) fn plan(node: &Arc<Node>, region: &str, for_ms: u64, accept_stop: bool) -> Result<Plan, Refusal> {
    let conflict = |why: String| Refusal::conflict(why);
    let catalogue = node.control_plane.catalogue();
    let tables = node.tables();
    let names: Vec<&str> = catalogue.regions().map(|region| region.name.as_str()).collect();
    if !names.contains(&region) {
        let why = format!("there is no region {region:?}; the regions are {}", names.join(", "));
        return Err(Refusal::not_found(why));
    }
    if region == node.config.region {
        let why = format!("the drill would isolate {region}; send the request to a node in another region");
        return Err(Refusal::invalid(why));
    }
    if names.len() < REGIONS_FOR_FAILOVER {
        let why = format!("a drill needs three regions so that a majority remains; the cluster has {}", names.len());
        return Err(conflict(why));
    }
    if tables.level() < Level::FAILOVER {
        return Err(conflict("some nodes run a release that does not support drills".to_owned()));
    }
    let away = catalogue.active_nodes().filter(|other| !node.is_linked(other.id));
    let away: Vec<String> = away.map(|other| format!("{} (node {})", other.region, other.id.0)).collect();
    if !away.is_empty() {
        return Err(conflict(format!("a drill requires every node to be reachable; unreachable: {}", away.join(", "))));
    }
    let mut with_primary: Vec<(&Arc<Table>, String)> = tables
        .iter()
        // A partitioned table has keys only in its partitions.
        .filter(|table| !table.policy.residency.is_partitioned)
        .filter_map(|table| Some((table, key_executed_in(&tables, table, region)?)))
        .collect();
    let topology = node.topology();
    let goes_on = |table: &Table| table.policy.failover.is_auto() && !needs_every_region(&table.policy, &topology);
    let stops = with_primary.iter().filter(|(table, _)| !goes_on(table)).map(|(table, _)| why_it_stops(table));
    let stops = stops.collect::<Vec<_>>().join(", ");
    if !accept_stop && !stops.is_empty() {
        let remedy = "change these dials, or accept the outage (accept_stop)";
        return Err(conflict(format!("writes would stop during the drill: {stops}; {remedy}")));
    }
    // This node can try writes only on the tables that its region stores.
    with_primary.retain(|(table, _)| table.is_held_in(&node.config.region));
    let of_table = |(table, _): &(&Arc<Table>, String)| DrilledTable {
        table: table.name.clone(),
        takes_over: goes_on(table),
        promised_ms: goes_on(table).then_some(PROMISED_MS),
        ..DrilledTable::default()
    };
    let drill = Drill {
        region: region.to_owned(),
        state: PLANNED.to_owned(),
        step: format!("a drill of {region} can run: its tables can fail over to other regions"),
        for_ms,
        tables: with_primary.iter().map(of_table).collect(),
        ..Drill::default()
    };
    let planned = |(table, key): (&Arc<Table>, String)| Planned {
        table: table.name.clone(),
        key,
        writers: table.policy.writers.to_string(),
    };
    Ok(Plan {
        drill,
        nodes: catalogue.active_nodes().filter(|node| node.region == region).map(|node| node.id.0).collect(),
        probes: with_primary.into_iter().map(planned).collect(),
    })
}

/// Whether a write is acknowledged only once every region of the table holds it, so that none is while one of them is away.
fn needs_every_region(policy: &Policy, topology: &Topology) -> bool {
    let regions = policy.region_count(topology);
    policy.ack.needed(regions) >= regions
}

/// The table with the dial that keeps its writes from going on elsewhere.
fn why_it_stops(table: &Table) -> String {
    let Table { name, policy, .. } = table;
    match policy.failover.is_auto() {
        true => format!("{name} because of ack={}", policy.ack),
        false => format!("{name} because of failover=manual"),
    }
}

/// A key of the table and of this shard whose primary is in this region; `None`: there is no such key.
fn key_executed_in(tables: &Tables, table: &Table, region: &str) -> Option<String> {
    let Writers::Home(home) = &table.policy.writers else { return None };
    let first = if table.name == DEFAULT_TABLE { NAME } else { &table.name };
    let shard = tables.shard().cloned().unwrap_or_else(Shard::whole);
    let tried = KEYS_TRIED * u32::from(Slot::COUNT.checked_div(shard.slots.count())?.min(Shard::COUNT_MAX));
    let is_executed = |key: &String| shard.owns(key.as_bytes()) && is_executed_in(tables, key, region);
    match home {
        Home::Segment(number) => {
            let mut parts = vec![NAME; usize::from(*number).max(2) + 1];
            parts[0] = first;
            parts[usize::from(*number) - 1] = region;
            let key = parts.join(":");
            (0..tried).map(|number| format!("{key}-{number}")).find(is_executed)
        }
        _ => (0..tried).map(|number| format!("{first}:{NAME}-{number}")).find(is_executed),
    }
}

/// Whether a node of this region is the key's primary.
pub(super) fn is_executed_in(tables: &Tables, key: &str, region: &str) -> bool {
    matches!(tables.primary(key.as_bytes()), Ok(Primary::Node(_, at)) if at == region)
}

const NAME: &str = "lightcone-drill";
/// With keys spread over regions one of these is sure to be the region's.
const KEYS_TRIED: u32 = 1000;
/// A lost home is replaced within this time.
const PROMISED_MS: u64 = 3000;
