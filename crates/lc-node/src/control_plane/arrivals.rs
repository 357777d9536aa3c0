//! Reports to the catalogue which tables have arrived here, so that this region counts among their holders once all its nodes have reported.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Catalogue, Change};
use lc_core::{Level, NodeId};
use tokio::task::JoinSet;

use crate::{Node, task};

/// Checks until the node stops. A failed proposal is repeated; until it succeeds, the table only stays with its previous holders.
pub(super) async fn tell(node: Arc<Node>) {
    let (mut telling, mut under_way) = (JoinSet::new(), BTreeSet::new());
    while !node.is_stopping() {
        while let Some(told) = telling.try_join_next() {
            // A task that panicked returned no table, so its table is not proposed again until the node restarts.
            if let Ok(table) = told {
                under_way.remove(&table);
            }
        }
        let arrived = node.member.read().arrived();
        let catalogue = node.control_plane.catalogue();
        for (table, placement_version) in awaited(&catalogue, NodeId(node.config.node_id), &node.config.region, arrived)
        {
            if under_way.len() < AT_ONCE && under_way.insert(table.clone()) {
                telling.spawn(task::boxed(propose(node.clone(), table, placement_version)));
            }
        }
        node.activity.next_poll(node.now(), PAUSE).await;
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

/// Proposes that a table has arrived, and returns the table's name so that it can be proposed again. The catalogue ignores arrivals of earlier placements.
async fn propose(node: Arc<Node>, table: String, placement_version: u64) -> String {
    let region = node.config.region.clone();
    // Members of earlier releases cannot read a report of a single node.
    let is_read = node.control_plane.catalogue().level() >= Level::ZONES;
    let own = is_read.then_some(NodeId(node.config.node_id));
    let change = Change::Arrived { table: table.clone(), region, node: own, placement_version };
    match node.change_catalogue(change).await {
        Ok(answer) => {
            if answer.changed {
                tracing::info!(
                    table,
                    "received the table's records; this region joins the placement once all its nodes have them"
                );
            }
        }
        Err(refusal) => tracing::debug!(table, %refusal, "cannot report yet that the table's records have arrived"),
    }
    table
}

/// Delay before a newly arrived table is noticed.
const PAUSE: Duration = Duration::from_millis(500);
/// Proposals in flight at once.
const AT_ONCE: usize = 16;

#[cfg(test)]
mod tests {
    use lc_catalogue::{Alteration, Catalogue, Change, Command, NodeClaim};
    use lc_core::NodeId;
    use lc_policy::{Policy, PolicyChange};

    use super::awaited;
    use crate::control_plane::voters::tests::cluster;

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
        let mut catalogue = cluster(&[(1, "oslo"), (2, "kyiv"), (3, "rome")]);
        for (at_ms, change) in (1..).zip([create, widen]) {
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
