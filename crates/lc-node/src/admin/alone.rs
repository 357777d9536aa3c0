//! The nodes that do not count as copies, as operators see them, and the command that continues without unreachable nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use lc_api::regions::ContinuedAlone;
use lc_catalogue::{Catalogue, Change};
use lc_core::{Level, NodeId};
use lc_policy::{Absence, Ack, CountStep, Explanation, Measured, Policy, PrimaryStep, Table, Writers, explain};

use super::Refusal;
use crate::Node;
use crate::control_plane::is_cut_off;

/// A node that is no copy of some table that its region stores.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UncountedNode {
    /// Its id.
    pub node: u16,
    /// True if it has never had the data.
    pub is_joining: bool,
    /// A sentence that names the node and the reason.
    pub text: String,
}

/// The nodes that are no copies of a table with these dials, although their regions store it.
fn uncounted_for(catalogue: &Catalogue, policy: &Policy) -> Vec<UncountedNode> {
    let described = |node: &lc_catalogue::Node| {
        let reason = catalogue.uncounted(node.id)?.reason;
        let is_joining = reason == Absence::Joining;
        let text = || format!("node {} in {} is not a copy: it {}", node.id.0, node.region, reason.words());
        (is_joining || policy.ack == Ack::InSync).then(|| UncountedNode { node: node.id.0, is_joining, text: text() })
    };
    let stores = |node: &&lc_catalogue::Node| policy.writers != Writers::Any && policy.placement.holds(&node.region);
    catalogue.active_nodes().filter(stores).filter_map(described).collect()
}

/// The nodes that are no copies of some table, by id.
pub(super) fn uncounted_nodes(catalogue: &Catalogue) -> Vec<UncountedNode> {
    let policies = catalogue.declared().filter_map(lc_catalogue::TableHistory::policy);
    let mut nodes: Vec<_> = policies.flat_map(|policy| uncounted_for(catalogue, policy)).collect();
    nodes.sort_by_key(|it| it.node);
    nodes.dedup();
    nodes
}

/// Limits the promises of an explanation to the nodes that count now, and names the others.
pub(super) fn discount(explanation: &mut Explanation, catalogue: &Catalogue, policy: &Policy, measured: &Measured) {
    let uncounted = uncounted_for(catalogue, policy);
    if uncounted.is_empty() {
        return;
    }
    let topology = catalogue.topology_for(policy.ack);
    let regions = policy.regions(&topology).into_iter().map(|region| region.name.clone()).collect();
    let now =
        explain(&Policy { placement: lc_policy::Placement::Regions(regions), ..policy.clone() }, &topology, measured);
    (explanation.write_acks, explanation.write_waits) = (now.write_acks, now.write_waits);
    (explanation.failures_write, explanation.failures_read) = (now.failures_write, now.failures_read);
    (explanation.rpo_writes, explanation.rpo_ms) = (now.rpo_writes, now.rpo_ms);
    (explanation.rpo, explanation.rpo_machine) = (now.rpo, now.rpo_machine);
    if now.regions < 2 && explanation.regions > 1 {
        "any write that only the home region has: no other region is a copy now".clone_into(&mut explanation.rpo);
    }
    explanation.warnings.extend(uncounted.into_iter().map(|it| it.text));
}

/// Refuses if the reachable nodes must not continue without the `silent` ones. This node has seen the `outlived` ones fail.
fn check_alone(
    catalogue: &Catalogue,
    me: NodeId,
    silent: &BTreeSet<u16>,
    outlived: &BTreeSet<u16>,
) -> Result<(), String> {
    let (votes, is_silent) = (catalogue.votes(), |node: NodeId| silent.contains(&node.0));
    let way_out = "start the other nodes; if they are lost for good, `lightcone region remove REGION --without-majority` \
        accepts the loss";
    if catalogue.level() < Level::SAFE_DEFAULTS {
        return Err(format!("the cluster has not finished its upgrade; {way_out}"));
    }
    if silent.is_empty() {
        return Err("every node is reachable; if a node cannot write, stop it first".to_owned());
    }
    if let Some(why) = catalogue.why_not_without(silent, me) {
        return Err(format!("{why}; {way_out}"));
    }
    if votes.is_majority(is_silent) {
        return Err(format!(
            "the unreachable nodes are a majority, and may have committed writes without this node; {way_out}"
        ));
    }
    if votes.is_majority(|node| !is_silent(node)) && silent.iter().any(|node| catalogue.has_vote(NodeId(*node))) {
        return Err("the reachable nodes are a majority, so they continue by themselves".to_owned());
    }
    if let Some(node) = silent.difference(outlived).find(|node| catalogue.has_vote(NodeId(**node))) {
        return Err(format!(
            "this node may lack commits: node {node} may have continued alone while this node was down; {way_out}"
        ));
    }
    Ok(())
}

impl Node {
    /// Lets the reachable nodes commit without the others, which stay in the cluster. The reachable nodes take over the
    /// tables with `ack=in-sync`. If the future is dropped, the command must be repeated.
    pub async fn continue_alone(&self) -> Result<ContinuedAlone, Refusal> {
        let me = NodeId(self.config.node_id);
        if let Some(why) = self.control_plane.removal.why().or_else(|| crate::control_plane::why_wait(self)) {
            return Err(Refusal::conflict(format!("this node cannot act for the cluster: {why}")));
        }
        // A node that has just started has not heard its peers yet.
        tokio::time::sleep(HEARD_WITHIN.saturating_sub(self.now())).await;
        let catalogue = self.control_plane.catalogue();
        let silent = catalogue.peers_of(me).filter(|peer| !self.is_linked(peer.id));
        let nodes: BTreeSet<u16> = silent.map(|peer| peer.id.0).collect();
        check_alone(&catalogue, me, &nodes, &self.outlived_peers())
            .map_err(|why| Refusal::conflict(format!("{why}; nothing was changed")))?;
        let voters = self.control_plane.status().voters;
        if is_cut_off(self) || voters.intersection(&nodes).count() * 2 >= voters.len() {
            let mut peers = self.status().peers;
            peers.retain(|peer| !nodes.contains(&peer.node_id));
            self.check_newest(&peers).await?;
            tracing::warn!(?nodes, "an operator lets this node continue without these nodes");
            self.reinitialize_control_plane().await?;
        }
        let step = CountStep::LeaveBehind { nodes: nodes.clone(), by: me.0 };
        self.change_catalogue(Change::Primary(PrimaryStep::Count(step))).await?;
        let until = self.now() + TAKE_OVER_WITHIN;
        loop {
            let (tables, catalogue) = (self.tables(), self.control_plane.catalogue());
            let is_primary = |table: &Table, node: &lc_catalogue::Node| {
                nodes.contains(&node.id.0)
                    && tables.homes().is_primary(&table.name, &table.policy, &node.region, node.id)
            };
            let stuck = || tables.iter().filter(|table| catalogue.active_nodes().any(|node| is_primary(table, node)));
            let is_due = stuck().any(|table| table.policy.ack == Ack::InSync && table.is_held_in(&self.config.region));
            if !is_due || self.now() >= until {
                let without_primary = stuck().map(|table| table.name.clone()).collect();
                return Ok(ContinuedAlone {
                    cluster: self.config.cluster.clone(),
                    left_behind: nodes.into_iter().collect(),
                    without_primary,
                });
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// The nodes that are no copies of some table, by id.
    pub fn uncounted_nodes(&self) -> Vec<UncountedNode> {
        uncounted_nodes(&self.control_plane.catalogue())
    }

    /// A warning that another node continues with a control plane of its own, if it has lately said so.
    pub fn two_clusters(&self) -> Option<String> {
        self.control_plane.removal.apart(self.now())
    }

    /// Why a table with `ack=in-sync` takes no writes until an unreachable node returns or an operator acts.
    pub fn why_no_copy(&self, table: &str) -> Option<String> {
        self.member.read().why_no_copy(table)
    }
}

/// Running nodes are linked within this time after a start.
const HEARD_WITHIN: Duration = Duration::from_secs(3);
/// A promise runs out, and two changes of the catalogue follow.
const TAKE_OVER_WITHIN: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);
