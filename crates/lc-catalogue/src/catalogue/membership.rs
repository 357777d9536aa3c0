//! Nodes and regions: founding, registration, removal.

use std::collections::BTreeMap;

use lc_core::{Level, NodeId, Numbering};
use lc_policy::{Absence, DEFAULT_TABLE, Policy, Topology, Writers};

use super::{Catalogue, Cluster, Done};
use crate::placements::{Placed, Regions, refuse_last};
use crate::{
    ClusterId, Command, Coordinates, Founding, Node, NodeClaim, NodeState, Outcome, Refused, Region, Secret,
    SessionKeys, dials, limits, names,
};

impl Catalogue {
    /// This copy as the beginning of a new control plane, after most nodes were lost. The lost nodes may have committed more versions, and remaining nodes may
    /// know them, so all version numbers that any node can know are skipped.
    pub fn reinitialized(mut self) -> Catalogue {
        if self.cluster.is_some() {
            self.version += VERSIONS_SKIPPED;
            self.doubt_move();
            self.preparation = None;
            // The group's first snapshot is kept for good, so no erasure could remove these from it.
            self.reports.values_mut().for_each(|report| report.results.clear());
        }
        self
    }

    pub(super) fn begin(
        &mut self,
        command: &Command,
        name: &str,
        id: ClusterId,
        session_key: &Secret,
        (claims, founding): (&[NodeClaim], Option<Founding>),
    ) -> Result<Done, Refused> {
        if let Some(cluster) = &self.cluster {
            let same = cluster.id == id && cluster.name == name;
            return if same {
                Ok(Done::unchanged(Outcome::Founded { cluster_id: id }))
            } else {
                Err(Refused::Founded { cluster: cluster.name.clone(), cluster_id: cluster.id })
            };
        }
        names::check_place("cluster", name)?;
        if claims.is_empty() {
            return Err(Refused::bounds("first nodes", 0, "a cluster needs at least one"));
        }
        let mut begun = Catalogue::default();
        if founding.is_some() {
            begun.level = Level::SAFE_DEFAULTS.0;
        } else if claims.iter().any(|claim| claim.node.0 > NodeId::SHORT_MAX) {
            // Releases below this level refuse a configuration with such an id, so none of them is among the founders.
            begun.level = Level::CONSENSUS.0;
        }
        for claim in claims {
            check_claim(claim, begun.numbering_max())?;
            if begun.nodes.contains_key(&claim.node.0) {
                return Err(Refused::NodeTaken { node: claim.node.0 });
            }
            begun.check_capacity_for(claim.node)?;
            begun.admit(command.at_ms, claim);
        }
        let session_keys = SessionKeys::first(session_key.clone(), command.at_ms);
        let keys = founding.unwrap_or_default().keys;
        begun.cluster = Some(Cluster { name: name.to_owned(), id, founded_ms: command.at_ms, session_keys, keys });
        let default = Placed { policy: begun.first_default(founding), target: None };
        let version = begun.next_version(command, DEFAULT_TABLE, Some(default), "the cluster's beginning");
        begun.push_version(DEFAULT_TABLE, version);
        *self = begun;
        Ok(Done::changed(Outcome::Founded { cluster_id: id }))
    }

    pub(super) fn register(&mut self, command: &Command, claim: &NodeClaim) -> Result<Done, Refused> {
        check_claim(claim, self.numbering_max())?;
        let outcome = Outcome::Registered { node: claim.node };
        let Some(known) = self.nodes.get(&claim.node.0) else {
            self.check_not_reserved(claim.node, command.at_ms)?;
            self.check_capacity_for(claim.node)?;
            self.check_address_free(claim)?;
            self.check_new_node(claim)?;
            self.check_remote_region(&claim.region, None)?;
            self.admit(command.at_ms, claim);
            self.stop_counting(claim.node.0, Absence::Joining);
            return Ok(Done::changed(outcome));
        };
        check_same_node(known, claim)?;
        self.check_address_free(claim)?;
        if known.remote.is_some() {
            return Ok(self.register_remote(claim));
        }
        // A founding node lists its peers without their jurisdictions.
        if !known.has_started() {
            self.check_new_node(claim)?;
        }
        let mut node = known.clone();
        node.address = claim.address.clone();
        node.instance = claim.instance.or(known.instance);
        node.zone = claim.zone.clone().or(node.zone);
        node.incarnation = known.incarnation.max(claim.incarnation);
        if known.instance.is_none() {
            node.incarnation = node.incarnation.max(self.incarnation_of(claim));
        }
        let mut region = self.regions.get(&known.region).cloned().expect("an active node's region is there");
        refresh(&mut region, claim, self.accepts_claimed_jurisdictions(claim));
        let changed = node != *known || self.regions.get(&region.name) != Some(&region);
        if node.incarnation != known.incarnation {
            self.end_fences_of_old_replica(node.id);
        }
        self.nodes.insert(node.id.0, node);
        self.regions.insert(region.name.clone(), region);
        Ok(Done { changed, outcome })
    }

    pub(super) fn remove_node(&mut self, command: &Command, id: NodeId) -> Result<Done, Refused> {
        let node = self.node(id).ok_or(Refused::NoSuchNode { node: id.0 })?;
        let outcome = Outcome::Removed { nodes: vec![id] };
        if !node.is_active() {
            return Ok(Done::unchanged(outcome));
        }
        if node.remote.is_some() {
            return Ok(self.remove_remote(command, id));
        }
        if self.peers_of(id).next().is_none() {
            return Err(Refused::Last { what: format!("node {}", id.0) });
        }
        let region = node.region.clone();
        if self.peers_of(id).all(|peer| peer.region != region) {
            self.leave(command, &region, None)?;
            self.retire(id, command.at_ms);
            return Ok(Done::changed(outcome));
        }
        self.check_zones_without(id)?;
        // The catalogue may have no space for an arrival, so the changes are made on a copy.
        let mut after = self.clone();
        after.retire(id, command.at_ms);
        after.arrive_without(command, &region)?;
        after.limit_failover(command, id)?;
        *self = after;
        Ok(Done::changed(outcome))
    }

    /// Makes failover manual if too few nodes are left for a majority without the primary, and lowers the dials that follow
    /// the cluster.
    fn limit_failover(&mut self, command: &Command, gone: NodeId) -> Result<(), Refused> {
        let topology = self.placeless();
        let limited = |table: &crate::TableHistory| {
            let placed = table.placed()?;
            Some((table.name().to_owned(), placed.clone().within(&topology))).filter(|(_, after)| *after != placed)
        };
        let note = format!("node {} left the cluster, and too few are left for automatic failover", gone.0);
        for (table, placed) in self.declared().filter_map(limited).collect::<Vec<_>>() {
            self.record(command, &table, Some(placed), &note)?;
        }
        Ok(())
    }

    /// Checks that every table finds as many zones as it asks for once the node is gone: somewhere, and in the node's region if it found them there.
    fn check_zones_without(&self, id: NodeId) -> Result<(), Refused> {
        let mut after = self.nodes.clone();
        after.remove(&id.0);
        let (before, after) = (self.placeless(), dials::placeless_topology_of(&self.regions, &after, self.level()));
        for table in self.declared() {
            let policy = &table.placed().expect("declared() gives tables with a policy").within(&after).policy;
            let nowhere = || policy.check(&after).err().map(|refusal| refusal.to_string());
            let why = policy.check(&before).ok().and_then(|()| nowhere().or_else(|| self.too_few(policy, id, &after)));
            if let Some(why) = why {
                return Err(Refused::ZoneInTheWay { node: id.0, table: table.name().to_owned(), why });
            }
        }
        Ok(())
    }

    /// Why the node's region would refuse a table's writes once the node is gone, if it takes them now. Members of releases before that level do not look at
    /// single regions, and all members must reach the same result.
    fn too_few(&self, policy: &Policy, id: NodeId, after: &Topology) -> Option<String> {
        let (region, wanted) = (&self.node(id)?.region, usize::from(policy.ack.zones()));
        let takes_writes = match &policy.writers {
            Writers::Home(home) => home.named().is_empty() || home.named().contains(region),
            Writers::Any => true,
        };
        if self.level() < Level::FAILOVER || !takes_writes || !policy.placement.holds(region) {
            return None;
        }
        let (has, left) = (self.placeless().region(region)?.zone_count(), after.region(region)?.zone_count());
        let why = || format!("ack={}: {region} has {has} zones, and would have {left}", policy.ack);
        (has >= wanted && left < wanted).then(why)
    }

    /// The numbering of this cluster's replica ids.
    pub fn numbering(&self) -> Numbering {
        let needed = self.nodes.values().map(|node| Numbering::needed_for(node.id, node.incarnation));
        needed.chain(self.restored.as_ref().map(|restored| restored.numbering())).max().unwrap_or_default()
    }

    /// The greatest numbering that this cluster can change to. An id above 63 rules out the legacy numbering.
    pub(super) fn numbering_max(&self) -> Numbering {
        let mut ids = self.nodes.keys().copied().chain(self.invitations().map(|invitation| invitation.node.0));
        if ids.any(|id| id > NodeId::SHORT_MAX) { Numbering::Standard } else { Numbering::Legacy }
    }

    /// Checks that a node has another incarnation left in this numbering, and that version vectors can hold it.
    pub fn check_renewal(&self, id: NodeId, numbering: Numbering) -> Result<(), Refused> {
        let max = numbering.incarnation_max(id);
        if self.node(id).is_some_and(|node| node.incarnation >= max) {
            let right = format!("this node can be reinitialized at most {max} times; remove it and add a new node");
            return Err(Refused::Full { what: format!("node {}", id.0), right });
        }
        self.check_replica_count()
    }

    /// Makes the catalogue forget which data directory has the id. A repeated request changes nothing.
    pub(super) fn renew_node(&mut self, id: NodeId, replaces: u16) -> Result<Done, Refused> {
        // Releases c1fe62a and 9eb22f9 accept incarnations up to 1023, and their logs must give the same catalogue here.
        let numbering = if self.level() < Level::HANDOVER { Numbering::Legacy } else { self.numbering() };
        let fits = self.check_renewal(id, numbering);
        let node = self.nodes.get_mut(&id.0).ok_or(Refused::NoSuchNode { node: id.0 })?;
        if !node.is_active() {
            return Err(Refused::Left { node: id.0 });
        }
        if node.remote.is_some() {
            return Err(super::remotes::refused(
                "a remote node cannot be reinitialized; remove it and invite a new one",
            ));
        }
        if node.incarnation > replaces {
            return Ok(Done::unchanged(Outcome::Renewed { node: id, incarnation: node.incarnation }));
        }
        fits?;
        (node.instance, node.incarnation) = (None, node.incarnation + 1);
        let incarnation = node.incarnation;
        // The node was ready with its old data, so the preparation ends.
        self.preparation = None;
        self.forget_arrivals_at(id);
        self.stop_counting(id.0, Absence::Reinitialized);
        Ok(Done::changed(Outcome::Renewed { node: id, incarnation }))
    }

    /// `anew_in`: the region in which tables that only this one held are reinitialized; `None`: such tables prevent the removal until another
    /// region has their records.
    pub(super) fn remove_region(
        &mut self,
        command: &Command,
        name: &str,
        anew_in: Option<&str>,
    ) -> Result<Done, Refused> {
        if let Some(id) = self.remote_region(name).map(|(node, _)| node.id) {
            return Ok(self.remove_remote(command, id));
        }
        for region in [Some(name), anew_in].into_iter().flatten() {
            if !self.regions.contains_key(region) && (region != name || !self.awaits_region(name)) {
                let known = self.regions.keys().cloned().collect();
                return Err(Refused::NoSuchRegion { region: names::shown(region), known });
            }
        }
        if anew_in == Some(name) {
            return Err(Refused::Malformed {
                why: format!("tables cannot be reinitialized in region {name:?}, which is being removed"),
            });
        }
        if self.regions.keys().all(|region| region == name) {
            return Err(Refused::Last { what: format!("region {name:?}") });
        }
        let nodes: Vec<NodeId> = self.active_nodes().filter(|node| node.region == name).map(|node| node.id).collect();
        self.leave(command, name, anew_in)?;
        for node in &nodes {
            self.retire(*node, command.at_ms);
        }
        Ok(Done::changed(Outcome::Removed { nodes }))
    }

    /// Checks that no other node has the claimed address. Otherwise peers would dial one node in place of the other.
    pub(super) fn check_address_free(&self, claim: &NodeClaim) -> Result<(), Refused> {
        // A node that listens on all addresses and advertises none is found by the addresses in other nodes' configurations.
        let Some(address) = names::reachable(&claim.address) else { return Ok(()) };
        match self.peers_of(claim.node).find(|peer| names::reachable(&peer.address).as_ref() == Some(&address)) {
            None => Ok(()),
            Some(peer) => Err(Refused::AddressTaken {
                address: claim.address.clone(),
                node: peer.id.0,
                region: peer.region.clone(),
            }),
        }
    }

    /// Adds a node whose claim was checked.
    pub(super) fn admit(&mut self, at_ms: u64, claim: &NodeClaim) {
        let node = Node {
            id: claim.node,
            region: claim.region.clone(),
            address: claim.address.clone(),
            instance: claim.instance,
            incarnation: self.incarnation_of(claim),
            zone: claim.zone.clone(),
            joined_ms: at_ms,
            state: NodeState::Active,
            remote: None,
        };
        self.nodes.insert(claim.node.0, node);
        let accepts_jurisdictions = self.accepts_claimed_jurisdictions(claim);
        let region = self.regions.entry(claim.region.clone()).or_insert_with(|| new_region(&claim.region, at_ms));
        refresh(region, claim, accepts_jurisdictions);
    }

    /// Removes a region that has no nodes any more. Tables that name it get a new version without it.
    fn leave(&mut self, command: &Command, region: &str, anew_in: Option<&str>) -> Result<(), Refused> {
        let narrowed = self.tables_without(region, anew_in)?;
        // The catalogue may have space for the first of several tables and none for the last, so all changes are made on a copy.
        let mut after = self.clone();
        for (table, placed, note) in narrowed {
            after.record(command, &table, Some(placed), &note)?;
        }
        after.forget_region(region, command.at_ms);
        *self = after;
        Ok(())
    }

    /// The tables that name `region`, with their dials after the removal and the note for their history. Refused if a table's dials could not be kept then.
    fn tables_without(&self, region: &str, anew_in: Option<&str>) -> Result<Vec<(String, Placed, String)>, Refused> {
        let leaving = Leaving::of(&self.regions, &self.nodes, self.level(), region);
        let (heirs, mut narrowed) = (self.heirs_of(region), Vec::new());
        for table in self.declared() {
            let placed = table.placed().expect("declared() gives tables with a policy");
            let (after, note) = match (placed.without(region, &leaving.regions, &heirs).within(&leaving.after), anew_in)
            {
                (after, _) if after.lies_somewhere() => (after, format!("region {region} left the cluster")),
                (after, Some(anew_in)) => {
                    let note = format!("region {region} was lost with all records; the table starts over in {anew_in}");
                    // Only now is there a region that can take over the table's home.
                    (after.anew_in(anew_in, &leaving.regions).without(region, &leaving.regions, &heirs), note)
                }
                (_, None) => return Err(refuse_last(table.name(), &placed, region, &self.regions)),
            };
            self.check_within(table.name(), &after)?;
            leaving.check(table.name(), &placed.policy, &after.policy)?;
            leaving.check(table.name(), &placed.wanted(), &after.wanted())?;
            if after != placed {
                narrowed.push((table.name().to_owned(), after, note));
            }
        }
        Ok(narrowed)
    }

    pub(super) fn retire(&mut self, id: NodeId, at_ms: u64) {
        let node = self.nodes.get_mut(&id.0).expect("only known nodes are retired");
        node.state = NodeState::Left(at_ms);
        self.primaries.forget(id.0);
        self.forget_returned();
        self.forget_arrivals();
    }

    /// Removes the region, and the unused invitations to it: whoever removed the region did not want it back.
    fn forget_region(&mut self, name: &str, at_ms: u64) {
        self.regions.remove(name);
        self.inherit(name);
        self.traffic.forget(name);
        self.stop_awaiting(name);
        self.preparation = None;
        self.invitations.retain(|_, invitation| invitation.region != name || !invitation.is_open(at_ms));
    }
}

/// More changes than can be made before the remaining nodes hear of them.
const VERSIONS_SKIPPED: u64 = 1 << 20;

/// The cluster before and after a region leaves it.
struct Leaving<'a> {
    region: &'a str,
    regions: Regions,
    before: Topology,
    after: Topology,
}

impl Leaving<'_> {
    fn of<'a>(all: &Regions, nodes: &BTreeMap<u16, Node>, level: lc_core::Level, region: &'a str) -> Leaving<'a> {
        let mut regions = all.clone();
        regions.remove(region);
        let (before, after) =
            (dials::placeless_topology_of(all, nodes, level), dials::placeless_topology_of(&regions, nodes, level));
        Leaving { region, regions, before, after }
    }

    /// Checks that a table's dials can be kept without the region. Dials that cannot be kept with it either do not prevent the removal, which may even
    /// fix them.
    fn check(&self, table: &str, before: &Policy, after: &Policy) -> Result<(), Refused> {
        if before.check(&self.before).is_ok()
            && let Err(refusal) = after.check(&self.after)
        {
            let (region, table, why) = (self.region.to_owned(), table.to_owned(), refusal.to_string());
            return Err(Refused::TableInTheWay { region, event: "gone".to_owned(), table, why });
        }
        Ok(())
    }
}

/// Checks the parts of a claim that depend only on the numbering of replica ids.
pub(super) fn check_claim(claim: &NodeClaim, numbering: Numbering) -> Result<(), Refused> {
    Refused::check_node_id(claim.node)?;
    names::check_place("region", &claim.region)?;
    names::check_address(&claim.address)?;
    if claim.incarnation > numbering.incarnation_max(claim.node) {
        let right = format!("at most {}", numbering.incarnation_max(claim.node));
        return Err(Refused::bounds("incarnation", claim.incarnation, right));
    }
    if claim.coordinates.is_some_and(|coordinates: Coordinates| !coordinates.is_on_earth()) {
        let right = "latitudes go from -90 to 90 degrees, longitudes from -180 to 180";
        return Err(Refused::bounds("coordinates", "out of range", right));
    }
    if claim.jurisdictions.len() > limits::JURISDICTIONS_MAX {
        let right = format!("a region is in at most {}", limits::JURISDICTIONS_MAX);
        return Err(Refused::bounds("jurisdictions", claim.jurisdictions.len(), right));
    }
    claim.zone.iter().filter(|zone| !zone.is_empty()).try_for_each(|name| names::check_place("zone", name))?;
    claim.jurisdictions.iter().try_for_each(|name| names::check_place("jurisdiction", name))
}

fn check_same_node(known: &Node, claim: &NodeClaim) -> Result<(), Refused> {
    let node = claim.node.0;
    if !known.is_active() {
        return Err(Refused::Left { node });
    }
    if let (Some(known), Some(claimed)) = (known.instance, claim.instance)
        && known != claimed
    {
        return Err(Refused::TwoDirectories { node, known, claimed });
    }
    if known.region != claim.region {
        return Err(Refused::WrongRegion { node, known: known.region.clone(), claimed: claim.region.clone() });
    }
    Ok(())
}

fn new_region(name: &str, at_ms: u64) -> Region {
    Region {
        name: name.to_owned(),
        coordinates: None,
        jurisdictions: Default::default(),
        is_pinned: false,
        joined_ms: at_ms,
    }
}

/// Keeps the known details of a region that the claim leaves out.
fn refresh(region: &mut Region, claim: &NodeClaim, accepts_jurisdictions: bool) {
    region.coordinates = claim.coordinates.or(region.coordinates);
    if accepts_jurisdictions && !claim.jurisdictions.is_empty() {
        region.jurisdictions = claim.jurisdictions.clone();
    }
}

#[cfg(test)]
mod tests;
