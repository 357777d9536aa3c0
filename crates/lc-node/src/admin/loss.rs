//! A region or a node was lost, and with it most of the nodes that vote: founds the control plane again without it.

use std::time::Duration;

use lc_api::regions::LostRegion;
use lc_catalogue::{Catalogue, Change, Refused};
use lc_core::NodeId;
use serde_json::Value;

use super::Refusal;
use crate::Node;
use crate::control_plane::{Kinship, LINK_VERSION, is_reachable};
use crate::monitoring::status::PeerStatus;

/// The part of the cluster that is lost.
#[derive(Clone, Copy)]
struct Lost<'a> {
    region: &'a str,
    /// Only this node of the region is lost. `None`: the whole region.
    node: Option<u16>,
    /// The region in which tables that the lost region alone held are recreated.
    anew_in: Option<&'a str>,
}

impl Lost<'_> {
    fn has(&self, peer: &PeerStatus) -> bool {
        peer.region == self.region && self.node.is_none_or(|node| node == peer.node_id)
    }

    fn name(&self) -> String {
        self.node.map_or_else(|| self.region.to_owned(), |node| format!("node {node} in {}", self.region))
    }

    fn removal(&self) -> Change {
        let region = self.region.to_owned();
        match (self.node, self.anew_in) {
            (Some(node), _) => Change::RemoveNode { node: NodeId(node) },
            (None, None) => Change::RemoveRegion { region },
            (None, Some(anew_in)) => Change::LoseRegion { region, anew_in: anew_in.to_owned() },
        }
    }
}

impl Node {
    /// Removes a lost region, or only a lost node of it, although the control plane has no majority. `wish` must name the cluster; otherwise nothing is done, and
    /// the answer says which writes may be lost.
    pub async fn lose_region(&self, region: &str, wish: &Value) -> Result<LostRegion, Refusal> {
        let Wish { cluster, anew_in, node } = Wish::of(wish)?;
        // A removed region is in the catalogue no more, but its nodes may still vote.
        let is_removed = self.control_plane.catalogue().region(region).is_none();
        let node = node.or(self.removed_voters_in(region).first().copied().filter(|_| is_removed));
        let lost = Lost { region, node, anew_in };
        let peers = self.status().peers;
        self.check_lost(&lost, &peers)?;
        self.check_newest(&peers).await?;
        let name = self.control_plane.catalogue().cluster().map(|cluster| cluster.name.clone()).unwrap_or_default();
        let mut answer = LostRegion {
            region: region.to_owned(),
            cluster: name.clone(),
            may_be_lost: self.may_be_lost(&lost, &peers),
            removed: false,
            in_the_way: self.preview(&lost.removal()).err().map(|refusal| refusal.text),
            nodes: None,
        };
        let Some(cluster) = cluster else { return Ok(answer) };
        if cluster != name {
            return Err(Refusal::invalid(format!("this cluster is not named {cluster:?}; nothing was changed")));
        }
        tracing::warn!(region, "reinitializing the control plane, because a majority of its nodes has failed");
        self.reinitialize_control_plane().await?;
        let catalogue = self.control_plane.catalogue();
        let of_region = catalogue.storing_nodes().filter(|it| it.region == region).map(|it| it.id.0);
        let nodes: Vec<u16> = node.map_or_else(|| of_region.collect(), |node| vec![node]);
        match self.remove(lost.removal(), &nodes).await {
            Ok(_) => (answer.removed, answer.nodes) = (true, Some(nodes)),
            Err(refusal) => answer.in_the_way = Some(refusal.text),
        }
        Ok(answer)
    }

    fn removed_voters_in(&self, region: &str) -> Vec<u16> {
        let known = self.known();
        known.removed_voters.iter().filter(|voter| voter.region == region).map(|voter| voter.node_id).collect()
    }

    /// Refuses if the region or node is not lost, or if it can be removed in the ordinary way.
    fn check_lost(&self, lost: &Lost<'_>, peers: &[PeerStatus]) -> Result<(), Refusal> {
        let region = lost.region;
        let conflict = |why: String| Err(Refusal::conflict(why));
        let catalogue = self.control_plane.catalogue();
        if let Some(why) = self.control_plane.removal.why() {
            return conflict(format!("this node cannot act for the cluster: {why}"));
        }
        if catalogue.cluster().is_none() {
            return Err(Refusal::of_catalogue(Refused::NotFounded));
        }
        let removed_voter = lost.node.filter(|node| self.removed_voters_in(region).contains(node));
        if catalogue.region(region).is_none() && removed_voter.is_none() {
            let known = catalogue.regions().map(|region| region.name.clone()).collect();
            return Err(Refusal::of_catalogue(Refused::NoSuchRegion { region: region.to_owned(), known }));
        }
        if let Some(id) = lost.node.filter(|_| removed_voter.is_none())
            && !catalogue.active_nodes().any(|node| node.id.0 == id && node.region == region)
        {
            return Err(Refusal::of_catalogue(Refused::NoSuchNode { node: id }));
        }
        match lost.node {
            None if region == self.config.region => {
                return conflict(format!(
                    "this node is in region {region}; send the request to a node in a surviving region"
                ));
            }
            Some(node) if node == self.config.node_id => {
                return conflict(format!("this node is node {node}; send the request to a surviving node"));
            }
            _ => {}
        }
        let voters = self.control_plane.status().voters;
        let reached = voters.iter().filter(|voter| is_reachable(self, **voter)).count();
        if reached > voters.len() / 2 {
            return conflict(format!(
                "{reached} of the {} voting nodes are reachable, which is a majority; remove the {} without \
                 --without-majority",
                voters.len(),
                if lost.node.is_some() { "node" } else { "region" }
            ));
        }
        let mut nodes = peers.iter().filter(|peer| lost.has(peer)).map(|peer| peer.node_id).chain(removed_voter);
        match nodes.find(|node| is_reachable(self, *node)) {
            Some(node) if lost.node.is_some() => conflict(format!("node {node} is still reachable; stop it first")),
            Some(node) => {
                conflict(format!("region {region} has not failed: its node {node} is still reachable; stop it first"))
            }
            None => Ok(()),
        }
    }

    /// Refuses if another remaining node should be asked instead, or a remaining node could not follow.
    pub(super) async fn check_newest(&self, peers: &[PeerStatus]) -> Result<(), Refusal> {
        let up: Vec<&PeerStatus> = peers.iter().filter(|peer| peer.up).collect();
        if let Some(old) = up.iter().find(|peer| peer.link_version < LINK_VERSION) {
            let why = format!(
                "node {} in {} runs an earlier release, which cannot follow a reinitialized control plane; \
                 upgrade it first",
                old.node_id, old.region
            );
            return Err(Refusal::unavailable(why));
        }
        let asked: Vec<u16> = up.iter().map(|peer| peer.node_id).collect();
        let group = self.control_plane.group();
        let own = group.last_entry().await.unwrap_or_default();
        for (node, word) in self.control_plane.ask_kin(self, &asked).await {
            let at = format!("node {node} in {}", self.region_of(node));
            let word = word.ok_or_else(|| {
                Refusal::unavailable(format!("{at} did not report its catalogue state in time; retry"))
            })?;
            let why = match word.kinship(&group) {
                Kinship::Same if word.last > own => {
                    format!("{at} has a newer catalogue than this node; send the request there with --at")
                }
                Kinship::Same | Kinship::Earlier => continue,
                Kinship::Later => {
                    format!("the control plane was already reinitialized at {at}; this node will follow it shortly")
                }
                Kinship::Apart => {
                    format!("{at} belongs to another control plane, which was reinitialized without this node")
                }
            };
            return Err(Refusal::conflict(why));
        }
        Ok(())
    }

    /// Describes the possible loss in words, for the operator who has to accept it.
    fn may_be_lost(&self, part: &Lost<'_>, peers: &[PeerStatus]) -> Vec<String> {
        let nodes = || peers.iter().filter(|peer| part.has(peer));
        let heard = match nodes().filter_map(|peer| peer.silent_ms).min() {
            Some(ms) => format!("its last message arrived {} s ago", ms / 1000),
            None => "no message has arrived from it since this node started".to_owned(),
        };
        let (name, others) = (part.name(), if part.node.is_some() { "node" } else { "region" });
        let mut lost = vec![format!("writes that {name} has acknowledged and no other {others} has; {heard}")];
        let uncounted = super::alone::uncounted_nodes(&self.control_plane.catalogue());
        let remains = |node: u16| nodes().all(|peer| peer.node_id != node);
        lost.extend(
            uncounted.iter().filter(|it| remains(it.node)).map(|it| format!("committed writes, as {}", it.text)),
        );
        let has_neighbour = part.node.is_some() && self.has_node_beside(part);
        let alone = if has_neighbour { Vec::new() } else { self.held_alone(part.region) };
        if !alone.is_empty() {
            lost.push(format!("all records of tables that are stored only in {}: {}", part.region, alone.join(", ")));
        }
        let status = self.control_plane.status();
        // Each of two voters takes part in every decision. A node that does not vote takes part in none.
        if status.voters.len() > 2 || !status.is_voter {
            lost.push(
                "changes to tables, regions and nodes that were committed but have not reached this node".to_owned(),
            );
        }
        let is_there =
            |region: &str| region == self.config.region || peers.iter().any(|peer| peer.up && peer.region == region);
        let silent = peers.iter().filter(|peer| !part.has(peer) && !is_there(&peer.region));
        let mut away: Vec<&str> = silent.map(|peer| peer.region.as_str()).collect();
        away.dedup();
        if !away.is_empty() {
            lost.push(format!(
                "nothing from {}, which is also unreachable: it stays in the cluster, and can be removed \
                 normally afterwards if it has failed too",
                away.join(", ")
            ));
        }
        let off = if part.node.is_some() { "it is" } else { "its nodes are" };
        lost.push(format!("any further writes to {name}, if it is only partitioned; make sure that {off} stopped"));
        lost
    }

    /// Whether the region of a lost node has another node.
    fn has_node_beside(&self, lost: &Lost<'_>) -> bool {
        let catalogue = self.control_plane.catalogue();
        catalogue.active_nodes().any(|node| node.region == lost.region && Some(node.id.0) != lost.node)
    }

    fn held_alone(&self, region: &str) -> Vec<String> {
        let (tables, catalogue) = (self.tables(), self.control_plane.catalogue());
        let others = || catalogue.regions().filter(|other| other.name != region);
        let alone = tables
            .restricted()
            .iter()
            .filter(|table| table.is_held_in(region) && !others().any(|other| table.is_held_in(&other.name)));
        alone.map(|table| table.name.clone()).collect()
    }

    /// Founds the group again with this node alone, and returns once this node leads it.
    pub(super) async fn reinitialize_control_plane(&self) -> Result<(), Refusal> {
        let begun = self.control_plane.reinitialize().await;
        begun.map_err(|error| Refusal::unavailable(format!("cannot reinitialize the control plane: {error}")))?;
        let until = self.now() + LEAD_MAX;
        while self.control_plane.status().leader != Some(self.config.node_id) {
            if self.now() > until {
                return Err(Refusal::unavailable(
                    "the control plane was reinitialized, but this node is not its leader yet; repeat the command \
                     shortly",
                ));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        // The restored catalogue has to be in force here before it is changed.
        let version = |catalogue: &Catalogue| catalogue.version();
        self.control_plane.wait_for(version(&self.control_plane.catalogue())).await;
        Ok(())
    }
}

/// The operator's wish: without the cluster's name nothing is done.
struct Wish<'a> {
    cluster: Option<&'a str>,
    anew_in: Option<&'a str>,
    node: Option<u16>,
}

impl Wish<'_> {
    fn of(wish: &Value) -> Result<Wish<'_>, Refusal> {
        let wish = wish
            .as_object()
            .ok_or_else(|| Refusal::invalid("the body must be an object: {\"cluster\"?, \"anew_in\"?, \"node\"?}"))?;
        if let Some(name) = wish.keys().find(|name| !["cluster", "anew_in", "node"].contains(&name.as_str())) {
            return Err(Refusal::invalid(format!("{name}: unknown field; the fields are cluster, anew_in and node")));
        }
        let text = |name: &str| match wish.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.as_str())),
            Some(_) => Err(Refusal::invalid(format!("{name}: must be a string"))),
        };
        let node = match wish.get("node") {
            None | Some(Value::Null) => None,
            Some(id) => {
                let id = id.as_u64().and_then(|id| u16::try_from(id).ok());
                Some(id.ok_or_else(|| Refusal::invalid("node: must be a node id, as a number"))?)
            }
        };
        Ok(Wish { cluster: text("cluster")?, anew_in: text("anew_in")?, node })
    }
}

/// An election with a single voter takes two seconds at most.
const LEAD_MAX: Duration = Duration::from_secs(15);
