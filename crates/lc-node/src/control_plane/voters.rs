//! Which nodes vote in the control plane. The leader keeps that up to date.
//!
//! With three or more regions one node of each votes, so a region that is lost costs one vote, however many nodes it had. Its other nodes learn: they get the
//! catalogue, and count for no majority. One of them takes the vote over when the region's voter has been silent for a while. With one or two regions all
//! nodes vote, because that survives more. A node that the catalogue has given no vote, such as a joining one, learns.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lc_catalogue::Catalogue;
use lc_raft::Status;

use super::bootstrap::is_awaited;
use crate::Node;

/// The nodes that the leader hears.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Reach {
    /// Nodes that answer and have the log, the leader among them.
    answering: BTreeSet<u16>,
    /// Nodes that have been silent for so long that another one may take their vote over.
    lost: BTreeSet<u16>,
}

impl Reach {
    /// `led_for`: how long the leader has been one, because it has heard nobody before.
    fn of(status: &Status, led_for: Duration) -> Reach {
        let silent = |node: &u16| status.heard.get(node).copied().unwrap_or(led_for);
        let answers = |node: &&u16| status.heard.get(*node).is_some_and(|age| *age < ANSWERS_WITHIN);
        let others = || status.voters.iter().chain(&status.learners).filter(|node| **node != status.me);
        Reach {
            answering: others().filter(answers).chain([&status.me]).copied().collect(),
            lost: others().filter(|node| silent(node) >= LOST_AFTER).copied().collect(),
        }
    }
}

/// The nodes that should vote, given the present voters. They stay as they are while a majority of the new ones would not answer: the group could then commit
/// nothing in the middle of the change.
fn choose(catalogue: &Catalogue, voters: &BTreeSet<u16>, reach: &Reach, leader: u16) -> BTreeSet<u16> {
    let mut regions: BTreeMap<&str, Vec<u16>> = BTreeMap::new();
    for node in catalogue.active_nodes().filter(|node| !is_awaited(catalogue, node.id.0) && catalogue.has_vote(node.id))
    {
        // A node that never answered may never start, and must not count for a majority. Nor must one whose data
        // directory is unknown, such as a rejected restore: nothing would notice if it were emptied and forgot its votes.
        if voters.contains(&node.id.0) || reach.answering.contains(&node.id.0) && node.has_started() {
            regions.entry(&node.region).or_default().push(node.id.0);
        }
    }
    let wanted: BTreeSet<u16> = if regions.len() < REGIONS_MIN {
        regions.into_values().flatten().collect()
    } else {
        regions.into_values().filter_map(|nodes| voter_of(&nodes, voters, reach, leader)).collect()
    };
    let answering = wanted.intersection(&reach.answering).count();
    if answering > wanted.len() / 2 { wanted } else { voters.clone() }
}

/// The node of a region that votes for it: the leader, or the present voter unless that one is lost and a neighbour answers.
fn voter_of(nodes: &[u16], voters: &BTreeSet<u16>, reach: &Reach, leader: u16) -> Option<u16> {
    let first = |fits: &dyn Fn(&u16) -> bool| nodes.iter().copied().find(|node| fits(node));
    first(&|node| *node == leader)
        .or_else(|| first(&|node| voters.contains(node) && reach.answering.contains(node)))
        .or_else(|| first(&|node| voters.contains(node) && !reach.lost.contains(node)))
        .or_else(|| first(&|node| reach.answering.contains(node)))
        .or_else(|| first(&|_| true))
}

/// The leader's work on the group's members.
#[derive(Default)]
pub(super) struct Electorate {
    /// Since when this node has led the group without a pause.
    leads_since: Option<Duration>,
    /// The last choice that could not be carried out, so that it is logged once.
    failed: Option<BTreeSet<u16>>,
}

impl Electorate {
    /// Makes the members of the group match the catalogue's nodes, if this node leads. Call about every second.
    pub(super) async fn match_members(&mut self, node: &Node) {
        let (catalogue, status) = (node.control_plane.catalogue(), node.control_plane.status());
        if status.leader != Some(status.me) {
            self.leads_since = None;
            return;
        }
        let led_for = node.now().saturating_sub(*self.leads_since.get_or_insert(node.now()));
        // A node whose data is being reinitialized has forgotten its votes, so it must leave the group before it is added again.
        let seated = catalogue.active_nodes().map(|node| node.id.0).filter(|id| !is_awaited(&catalogue, *id));
        let seated: BTreeSet<u16> = seated.collect();
        if seated.is_empty() {
            return;
        }
        let members: BTreeSet<u16> = status.voters.union(&status.learners).copied().collect();
        for &newcomer in seated.difference(&members) {
            if let Err(error) = node.control_plane.group().add_learner(newcomer).await {
                tracing::info!(newcomer, %error, "cannot replicate the catalogue to this node yet");
            }
        }
        let voters = choose(&catalogue, &status.voters, &Reach::of(&status, led_for), status.me);
        if voters != status.voters || status.is_changing {
            self.elect(node, voters).await;
        }
        for &leaver in members.difference(&seated) {
            self.remove(node, leaver).await;
        }
    }

    async fn elect(&mut self, node: &Node, voters: BTreeSet<u16>) {
        match node.control_plane.group().set_voters(voters.clone()).await {
            Ok(()) => {
                tracing::info!(?voters, "the control plane's voters have changed");
                self.failed = None;
            }
            Err(error) if self.failed.as_ref() != Some(&voters) => {
                tracing::info!(?voters, %error, "cannot make these nodes voters of the control plane yet");
                self.failed = Some(voters);
            }
            Err(_) => {}
        }
    }

    /// Takes a node out of the group. A voter is left in it until the others have a majority without it.
    async fn remove(&self, node: &Node, leaver: u16) {
        let group = node.control_plane.group();
        if group.status().voters.contains(&leaver) {
            return;
        }
        match group.remove_member(leaver).await {
            Ok(()) => tracing::info!(leaver, "removed a node from the control plane"),
            Err(error) => tracing::info!(leaver, %error, "cannot remove a node from the control plane yet"),
        }
    }
}

/// With fewer regions, one vote for each would be a worse choice than one for each node.
const REGIONS_MIN: usize = 3;
/// Some heartbeats and the longest round trip.
const ANSWERS_WITHIN: Duration = Duration::from_millis(2000);
/// Longer than most restarts of a process and most cuts, because each change of voters is a decision that all nodes store.
const LOST_AFTER: Duration = Duration::from_secs(5);

#[cfg(test)]
pub(super) mod tests;
