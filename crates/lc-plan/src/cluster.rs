//! Measurements of a running cluster, out of a node's answers.

mod written;

use std::collections::BTreeMap;

use lc_core::{NodeId, Numbering, ReplicaId};
use lc_policy::Policy;
use serde::Deserialize;

use crate::Error;

/// A running cluster as one of its nodes sees it.
#[derive(Clone, PartialEq, Debug)]
pub struct Cluster {
    /// The region of the node that was asked.
    pub asked: String,
    /// The regions with their coordinates and jurisdictions.
    pub regions: Vec<lc_policy::Region>,
    /// The tables with their dials.
    pub tables: Vec<(String, Policy)>,
    /// Round trips from the asked region, ms.
    pub round_trips: BTreeMap<String, f64>,
    /// Upper bounds for the age of writes that the asked region lacks, ms.
    pub staleness_ms: BTreeMap<String, f64>,
    /// Writes of each region during the sample, per second.
    pub writes_per_s: BTreeMap<String, f64>,
    /// A write as it travels, before compression; `None`: the node has committed none.
    pub entry_bytes: Option<f64>,
    /// The share of bytes that compression saves; `None`: too little was sent.
    pub compression_percent: Option<f64>,
    /// The number of records and their bytes, for each table that the node has measured.
    pub sizes: BTreeMap<String, (u64, u64)>,
    /// The longest TTL of the cluster's name servers; `None` if it has none.
    pub dns_ttl_s: Option<u32>,
}

/// A node's answers: `GET /status` twice, `GET /v1/regions` and `GET /v1/tables`, as JSON.
#[derive(Clone, Copy, Debug)]
pub struct Answers<'a> {
    /// The status before the sample.
    pub before: &'a str,
    /// The status after it.
    pub after: &'a str,
    /// The time between both, s.
    pub between_s: f64,
    /// The regions.
    pub regions: &'a str,
    /// The tables.
    pub tables: &'a str,
}

#[derive(Deserialize)]
struct Status {
    region: String,
    node_id: u16,
    applied: BTreeMap<String, u64>,
    counters: Counters,
    peers: Vec<Peer>,
}

#[derive(Deserialize)]
struct Counters {
    entries_decided: u64,
    entry_bytes_decided: u64,
}

#[derive(Deserialize)]
struct Peer {
    node_id: u16,
    region: String,
    up: bool,
    rtt_ms: Option<f64>,
    staleness_ms: Option<f64>,
    sent_raw_bytes: u64,
    sent_compressed_bytes: u64,
}

#[derive(Deserialize)]
struct Regions {
    regions: Vec<lc_policy::Region>,
}

#[derive(Deserialize)]
struct Tables {
    tables: Vec<DeclaredTable>,
}

#[derive(Deserialize)]
struct DeclaredTable {
    name: String,
    policy: Policy,
}

impl Cluster {
    /// Reads a node's answers.
    pub fn of(answers: Answers<'_>) -> Result<Cluster, Error> {
        let (before, after): (Status, Status) = (read(answers.before)?, read(answers.after)?);
        let regions: Regions = read(&without_nodes(answers.regions)?)?;
        let tables: Tables = read(answers.tables)?;
        let nearest = |value: fn(&Peer) -> Option<f64>| {
            let mut least: BTreeMap<String, f64> = BTreeMap::new();
            for peer in after.peers.iter().filter(|peer| peer.region != after.region) {
                if let Some(value) = value(peer) {
                    least.entry(peer.region.clone()).and_modify(|known| *known = known.min(value)).or_insert(value);
                }
            }
            least
        };
        let sum = |bytes: fn(&Peer) -> u64| after.peers.iter().map(bytes).sum::<u64>() as f64;
        let (raw, compressed) = (sum(|peer| peer.sent_raw_bytes), sum(|peer| peer.sent_compressed_bytes));
        let counters = &after.counters;
        Ok(Cluster {
            round_trips: nearest(|peer| peer.rtt_ms),
            staleness_ms: nearest(|peer| peer.staleness_ms),
            writes_per_s: writes(&before, &after, answers.between_s),
            entry_bytes: (counters.entries_decided >= FEW)
                .then(|| (counters.entry_bytes_decided as f64 / counters.entries_decided as f64).round()),
            compression_percent: (counters.entries_decided >= FEW && raw > 0.0)
                .then(|| ((1.0 - compressed / raw) * 100.0).clamp(0.0, 100.0).round()),
            sizes: BTreeMap::new(),
            dns_ttl_s: None,
            asked: after.region,
            regions: regions.regions,
            tables: tables.tables.into_iter().map(|table| (table.name, table.policy)).collect(),
        })
    }

    /// The measured round trip between two regions; only those of the asked one are known.
    pub fn rtt_ms(&self, from: &str, to: &str) -> Option<f64> {
        let other = if self.asked == from { to } else { from };
        self.round_trips.get(other).filter(|_| self.asked == from || self.asked == to).copied()
    }
}

fn read<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, Error> {
    serde_json::from_str(text).map_err(|error| {
        Error::Whole(format!("unexpected response from the node ({error}); check that it runs a compatible version"))
    })
}

/// The regions without those that every node has left.
fn without_nodes(text: &str) -> Result<String, Error> {
    let mut answer: serde_json::Value = read(text)?;
    if let Some(regions) = answer["regions"].as_array_mut() {
        let is_there = |region: &serde_json::Value| {
            region["nodes"].as_array().is_none_or(|nodes| nodes.iter().any(|node| node["state"] != "left"))
        };
        regions.retain(is_there);
    }
    Ok(answer.to_string())
}

/// The writes of every region between two moments, by the sequence numbers that arrived from its nodes. Those of a region out of reach are unknown.
fn writes(before: &Status, after: &Status, between_s: f64) -> BTreeMap<String, f64> {
    let reached = after.peers.iter().filter(|peer| peer.up).map(|peer| (peer.node_id, peer.region.as_str()));
    let nodes: BTreeMap<u16, &str> = reached.chain([(after.node_id, after.region.as_str())]).collect();
    let mut writes: BTreeMap<String, f64> = nodes.values().map(|region| ((*region).to_owned(), 0.0)).collect();
    // This process has not opened the cluster's data. Without high node ids, only the legacy numbering uses high replica ids.
    let has_high_ids = after.peers.iter().map(|peer| peer.node_id).fold(after.node_id, u16::max) > NodeId::SHORT_MAX;
    let numbering = if has_high_ids { Numbering::Standard } else { Numbering::Legacy };
    for (replica, sequence) in &after.applied {
        let id = replica.strip_prefix('r').and_then(|number| number.parse().ok());
        let node = id.map(|id| numbering.decode(ReplicaId(id)).0.0);
        if let Some(sum) = node.and_then(|node| nodes.get(&node)).and_then(|region| writes.get_mut(*region)) {
            let count = sequence.saturating_sub(before.applied.get(replica).copied().unwrap_or(0));
            *sum += count as f64 / between_s;
        }
    }
    writes
}

/// Fewer writes than these say little about their size.
const FEW: u64 = 100;

#[cfg(test)]
mod tests;
