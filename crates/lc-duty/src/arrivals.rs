//! A node's report that a table has arrived. Its region counts among the table's holders once all its nodes have reported.

use std::time::Duration;

use lc_catalogue::{Catalogue, Change};
use lc_core::{Level, NodeId};
use lc_member::Member;

use crate::{Due, Duty, Pause, Situation};

/// The catalogue ignores the arrivals of earlier placements.
pub struct Arrivals;

impl Duty for Arrivals {
    fn next(&mut self, &Situation { node, region, catalogue, .. }: &Situation<'_>, member: &mut Member) -> Due {
        // Members of earlier releases cannot read a report of a single node.
        let own = (catalogue.level() >= Level::ZONES).then_some(node);
        let report = |(table, placement_version)| Change::Arrived {
            table,
            region: region.to_owned(),
            node: own,
            placement_version,
        };
        Due::new(awaited(catalogue, node, region, member.arrived()).into_iter().map(report), Pause::WhileBusy(PAUSE))
    }

    fn at_once(&self) -> usize {
        16
    }
}

/// The arrived tables for which the newest catalogue known here still waits.
fn awaited(catalogue: &Catalogue, node: NodeId, region: &str, arrived: Vec<(String, u64)>) -> Vec<(String, u64)> {
    if arrived.is_empty() {
        return arrived;
    }
    let tables = catalogue.tables();
    let is_awaited = |(name, version): &(String, u64)| {
        let table = tables.named(name);
        let is_meant = table.is_some_and(|table| table.placement_version == *version && table.is_arriving_in(region));
        is_meant && !catalogue.has_arrived(name, node)
    };
    arrived.into_iter().filter(is_awaited).collect()
}

/// Delay before a newly arrived table is noticed.
const PAUSE: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use lc_catalogue::{Alteration, Catalogue, Change, ClusterId, Command, NodeClaim, Secret};
    use lc_core::NodeId;
    use lc_policy::{Policy, PolicyChange};

    use super::awaited;

    fn claim(node: u16, region: &str) -> NodeClaim {
        NodeClaim::new(NodeId(node), region, &format!("10.0.0.{node}:7"))
    }

    fn place(placement: &str) -> PolicyChange {
        PolicyChange::from_words([("placement", placement)]).expect("a placement")
    }

    /// The table of carts is moving from oslo to kyiv and rome as well.
    fn catalogue() -> Catalogue {
        let policy = place("oslo").apply(&Policy::default());
        let (name, note) = ("carts".to_owned(), String::new());
        let create = Change::CreateTable { name: name.clone(), policy, note: note.clone() };
        let alteration = Alteration::Change(place("everywhere"));
        let widen = Change::AlterTable { name, alteration, expect_version: None, collapse: false, note };
        let nodes = vec![claim(1, "oslo"), claim(2, "kyiv"), claim(3, "rome")];
        let (cluster, cluster_id, session_key) = ("shop".to_owned(), ClusterId([9; 16]), Secret::new([1; 32]));
        let mut catalogue = Catalogue::default();
        for (at_ms, change) in
            (0..).zip([Change::Genesis { founding: None, cluster, cluster_id, session_key, nodes }, create, widen])
        {
            catalogue.apply(&Command { at_ms, actor: "ann".to_owned(), change }).expect("right");
        }
        catalogue
    }

    fn arrive(catalogue: &mut Catalogue, node: u16) {
        let (table, region, node) = ("carts".to_owned(), "kyiv".to_owned(), Some(NodeId(node)));
        let placement_version = catalogue.tables().named(&table).expect("declared").placement_version;
        let change = Change::Arrived { table, region, node, placement_version };
        catalogue.apply(&Command { at_ms: 4, actor: "kyiv".to_owned(), change }).expect("it waits for it");
    }

    #[test]
    fn only_what_the_catalogue_waits_for_is_told_and_told_once() {
        let mut catalogue = catalogue();
        let carts = |version| vec![("carts".to_owned(), version)];
        let [oslo, kyiv, rome, other] = [(1, "oslo"), (2, "kyiv"), (3, "rome"), (4, "kyiv")];
        let awaited =
            |catalogue: &Catalogue, (node, region), arrived| awaited(catalogue, NodeId(node), region, arrived);
        assert_eq!(awaited(&catalogue, kyiv, carts(3)), carts(3));
        assert!(awaited(&catalogue, kyiv, carts(2)).is_empty(), "of an earlier placement");
        assert!(awaited(&catalogue, oslo, carts(3)).is_empty(), "it holds it");
        assert!(awaited(&catalogue, kyiv, vec![("users".to_owned(), 3)]).is_empty(), "nobody declared it");
        let newcomer = NodeClaim { instance: Some(9), ..claim(4, "kyiv") };
        let change = Change::RegisterNode(newcomer);
        catalogue.apply(&Command { at_ms: 4, actor: "kyiv".to_owned(), change }).expect("an id that is free");
        arrive(&mut catalogue, 2);
        assert!(awaited(&catalogue, kyiv, carts(3)).is_empty(), "the catalogue knows");
        assert_eq!(awaited(&catalogue, other, carts(3)), carts(3), "its neighbour spoke for itself");
        arrive(&mut catalogue, 4);
        assert!(awaited(&catalogue, other, carts(3)).is_empty(), "the region holds it");
        assert_eq!(awaited(&catalogue, rome, carts(6)), carts(6));
    }
}
