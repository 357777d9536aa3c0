//! Finds tables whose reads see every acknowledged write because W + R > N, and would no longer do so with one more region.

use lc_api::invitations::LostOverlap;
use lc_core::NodeId;
use lc_policy::{Measured, Policy, Read, Region, Topology, Writers, explain};

use crate::Node;

impl Node {
    /// The affected tables, with the dials that would restore the overlap once node `newcomer` is in the region. Empty if the region exists
    /// through other nodes already.
    pub(super) fn overlap_lost(&self, region: &str, newcomer: u16) -> Vec<LostOverlap> {
        let catalogue = self.control_plane.catalogue();
        let is_there = |node: &lc_catalogue::Node| node.region == region && node.is_active();
        if catalogue.nodes().any(|node| is_there(node) && node.id != NodeId(newcomer)) {
            return Vec::new();
        }
        let mut before = catalogue.topology();
        before.regions.retain(|known| known.name != region);
        let mut after = before.clone();
        after.regions.push(Region { name: region.to_owned(), ..Region::default() });
        let tables = self.tables();
        let lost = tables.iter().filter_map(|table| lost(&table.name, &table.policy, &before, &after));
        lost.collect()
    }
}

fn lost(name: &str, policy: &Policy, before: &Topology, after: &Topology) -> Option<LostOverlap> {
    let [before, after] = [before, after].map(|topology| explain(policy, topology, &Measured::default()));
    // A table that waits for no other region never promised to see every write.
    let promised = before.overlap && (before.write_acks > 1 || before.read_answers > 1);
    if !promised || after.sees_every_write || policy.writers != Writers::Any {
        return None;
    }
    let enough = after.regions + 1 - after.write_acks.min(after.regions);
    Some(LostOverlap {
        table: name.to_owned(),
        regions: after.regions,
        write_acks: after.write_acks,
        read_answers: after.read_answers,
        read: Read::Quorum(u8::try_from(enough).unwrap_or(u8::MAX)).to_string(),
    })
}

#[cfg(test)]
mod tests {
    use lc_policy::{Ack, Placement, Policy, Read, Region, Topology};
    use serde_json::json;

    use super::lost;

    fn topology(regions: usize) -> Topology {
        let region = |name: &&str| Region { name: (*name).to_owned(), ..Region::default() };
        let names = ["kyiv", "lima", "oslo", "rome"];
        Topology { regions: names[..regions].iter().map(region).collect(), ..Topology::default() }
    }

    #[test]
    fn a_fourth_region_parts_quorums_of_two_and_two() {
        let (before, after) = (topology(3), topology(4));
        let quorums = |ack, read| Policy { ack, read, ..Policy::default() };
        let two = quorums(Ack::Regions(2), Read::Quorum(2));
        let right = json!({ "table": "stock", "regions": 4, "write_acks": 2, "read_answers": 2, "read": "quorum(3)" });
        assert_eq!(lc_api::to_json(&lost("stock", &two, &before, &after)), right);
        let placed = Placement::regions(vec!["kyiv".to_owned(), "lima".to_owned(), "oslo".to_owned()]).expect("names");
        for (kept, policy) in [
            ("it lies elsewhere", Policy { placement: placed, ..two.clone() }),
            ("a majority of four is three", quorums(Ack::Majority, Read::Quorum(2))),
            ("it never overlapped", quorums(Ack::Local, Read::Quorum(2))),
            ("it waits for nobody", Policy::default()),
        ] {
            assert_eq!(lost("stock", &policy, &before, &after), None, "{kept}");
        }
        assert_eq!(lost("default", &Policy::default(), &topology(1), &topology(2)), None);
    }
}
