//! The writes of each table that this node has executed, with their bytes: what other regions have to be sent.

use hashbrown::HashMap;
use lc_crdt::Op;
use lc_policy::Tables;

use super::Member;

/// A table's writes since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Traffic {
    /// How many.
    pub writes: u64,
    /// Their bytes as entries, before compression.
    pub bytes: u64,
}

/// Every table's traffic, by name.
#[derive(Default)]
pub(super) struct ByTable(HashMap<String, Traffic, foldhash::fast::RandomState>);

impl ByTable {
    /// Counts an entry for the table of its first key.
    pub(super) fn note(&mut self, tables: &Tables, ops: &[Op], bytes: usize) {
        let Some(key) = ops.iter().find_map(Op::key) else { return };
        let traffic = self.0.entry_ref(tables.of_key(key).name.as_str()).or_default();
        traffic.writes += 1;
        traffic.bytes += bytes as u64;
    }
}

impl Member {
    /// The traffic of each table that this node has executed since its start, by name.
    pub fn traffic(&self) -> Vec<(String, Traffic)> {
        let mut traffic: Vec<_> = self.write_path.traffic.0.iter().map(|(name, of)| (name.clone(), *of)).collect();
        traffic.sort_by(|a, b| a.0.cmp(&b.0));
        traffic
    }
}
