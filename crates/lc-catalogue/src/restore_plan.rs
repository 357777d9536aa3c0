//! The plan by which spares restore a whole cluster, or one lost shard.

use lc_policy::Shard;
use serde::{Deserialize, Serialize};

/// Each shard has one *seat* for each entry of `regions`. Seats are numbered shard by shard.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestorePlan {
    /// The cluster's folder in the archives.
    pub cluster: String,
    /// The shards. The first seat of shard 0 belongs to the node that has made the plan.
    pub shards: Vec<Shard>,
    /// The region of each node of a shard. The first one founds it.
    pub regions: Vec<String>,
    /// So many of the first nodes must restore their records. The others may copy them from those.
    pub sources: usize,
    /// The address of each seat's spare; empty or missing while it has none.
    pub spares: Vec<String>,
    /// The time and the options of `lightcone restore`, which only spares read. Null for one lost shard.
    pub details: serde_json::Value,
}

impl RestorePlan {
    /// A plan for shards with nodes in `regions`. One node in each of `sources` must restore its records.
    pub fn new(cluster: String, shards: Vec<Shard>, sources: Vec<String>, mut regions: Vec<String>) -> RestorePlan {
        for source in &sources {
            if let Some(at) = regions.iter().position(|region| region == source) {
                regions.remove(at);
            }
        }
        let (spares, details) = Default::default();
        RestorePlan { cluster, shards, sources: sources.len(), regions: [sources, regions].concat(), spares, details }
    }

    /// The address of a seat's spare.
    pub fn spare(&self, seat: usize) -> Option<&String> {
        self.spares.get(seat).filter(|address| !address.is_empty())
    }

    /// Gives a free seat to a spare that has none.
    pub fn seat(&mut self, seat: usize, address: &String) {
        self.spares.resize(self.shards.len() * self.regions.len(), String::new());
        if seat < self.spares.len() && self.spare(seat).is_none() && !self.spares.contains(address) {
            self.spares[seat].clone_from(address);
        }
    }

    /// The seats that still need a spare, with their regions.
    pub fn free_seats(&self) -> impl Iterator<Item = (usize, &String)> {
        let all = self.shards.iter().flat_map(|_| &self.regions).enumerate();
        let has_first = self.shards.first().is_some_and(|shard| shard.number == 0);
        all.skip(has_first.into()).filter(|(seat, _)| self.spare(*seat).is_none())
    }

    /// The missing spares, such as `2 in eu-west, 1 in us-east`; empty if there are none.
    pub fn missing_spares(&self) -> String {
        let mut regions = Vec::from_iter(self.free_seats().map(|(_, region)| region));
        regions.sort();
        Vec::from_iter(regions.chunk_by(|a, b| a == b).map(|same| format!("{} in {}", same.len(), same[0]))).join(", ")
    }
}
