//! Tables that arrive in a region. Every node of the region fetches the records by itself, and clients may ask any of them. So the region holds a table only once
//! each of its nodes has reported that it has the records.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::NodeId;

use super::declarations::declared;
use super::{Catalogue, Done};
use crate::{Command, Node, Refused, TableHistory};

/// For each table the nodes that have its records while their region still waits for others.
pub(super) type Arrivals = BTreeMap<String, BTreeSet<u16>>;

impl Catalogue {
    /// Whether the node has reported that a table's records are there, and its region still waits for another node.
    pub fn has_arrived(&self, table: &str, node: NodeId) -> bool {
        self.arrivals.get(table).is_some_and(|nodes| nodes.contains(&node.0))
    }

    /// A node has received all records of a table that is moving to its region; without a `node` all of the region's nodes have. An arrival for an earlier
    /// placement has no effect: the node reports again for the current one.
    pub(super) fn arrive(
        &mut self,
        command: &Command,
        name: &str,
        region: &str,
        node: Option<NodeId>,
        placement_version: u64,
    ) -> Result<Done, Refused> {
        let (table, placed) = self.declared_table(name)?;
        let is_meant = table.latest().placement_version == placement_version
            && node.is_none_or(|node| self.active_nodes().any(|other| other.id == node && other.region == region));
        let Some(after) = placed.arrived(region, &self.regions).filter(|_| is_meant) else {
            return Ok(Done::unchanged(declared(table)));
        };
        if let Some(node) = node
            && self.awaited_nodes(name, region).any(|other| other.id != node)
        {
            let outcome = declared(table);
            let changed = self.arrivals.entry(name.to_owned()).or_default().insert(node.0);
            return Ok(Done { changed, outcome });
        }
        self.record(command, name, Some(after), &format!("region {region} has arrived"))?;
        Ok(Done::changed(declared(&self.tables[name])))
    }

    /// Nodes of a region that have not reported that they have the table's records. A node that has never started does not count: it gets its first records
    /// from a neighbour, with those of all other tables.
    fn awaited_nodes<'a>(&'a self, table: &'a str, region: &'a str) -> impl Iterator<Item = &'a Node> {
        let of_region = self.active_nodes().filter(move |node| node.region == region && node.has_started());
        of_region.filter(move |node| !self.has_arrived(table, node.id))
    }

    /// Tables that arrive in a region hold there from now on if the region waited only for a node that was removed.
    pub(super) fn arrive_without(&mut self, command: &Command, region: &str) -> Result<(), Refused> {
        let is_of_region = |node: &u16| self.nodes.get(node).is_some_and(|node| node.region == region);
        let told = self.arrivals.iter().filter(|(_, nodes)| nodes.iter().any(is_of_region));
        let complete = told.filter(|(name, _)| self.awaited_nodes(name, region).next().is_none());
        let complete: Vec<String> = complete.map(|(name, _)| name.clone()).collect();
        for name in complete {
            let (_, placed) = self.declared_table(&name)?;
            if let Some(after) = placed.arrived(region, &self.regions) {
                self.record(command, &name, Some(after), &format!("region {region} has arrived"))?;
            }
        }
        Ok(())
    }

    /// Drops the reports that no region waits for any more.
    pub(super) fn forget_arrivals(&mut self) {
        let mut arrivals = std::mem::take(&mut self.arrivals);
        arrivals.retain(|table, nodes| {
            nodes.retain(|node| self.is_arriving_at(table, *node));
            !nodes.is_empty()
        });
        self.arrivals = arrivals;
    }

    /// A node is reinitialized: it no longer has the records that it reported.
    pub(super) fn forget_arrivals_at(&mut self, node: NodeId) {
        for nodes in self.arrivals.values_mut() {
            nodes.remove(&node.0);
        }
        self.forget_arrivals();
    }

    /// Whether the table arrives in the region of this node.
    fn is_arriving_at(&self, table: &str, node: u16) -> bool {
        let node = self.nodes.get(&node).filter(|node| node.is_active());
        let placed = self.history(table).and_then(TableHistory::placed);
        let (Some(node), Some(placed)) = (node, placed) else { return false };
        placed.arriving(&self.regions).any(|region| region == node.region)
    }

    /// Whether every report is one that a region waits for.
    pub(super) fn arrivals_fit(&self) -> bool {
        let fits = |(table, nodes): (&String, &BTreeSet<u16>)| {
            !nodes.is_empty() && nodes.iter().all(|node| self.is_arriving_at(table, *node))
        };
        self.arrivals.iter().all(fits)
    }
}

#[cfg(test)]
mod tests;
