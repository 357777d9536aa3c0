//! This node's place in the consensus group: founding the group, and registering in the catalogue.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use lc_catalogue::{
    Catalogue, Change, ClusterId, Command, Coordinates, Founding, NodeClaim, Secret, decode_command, encode_command,
};
use lc_core::{Level, NodeId};
use lc_env::{Random, RealRandom};

use super::AMENDS;
use super::frames::{directory_in, is_outdated_refusal, refusal_frame};
use super::voters::Electorate;
use super::{newcomer, relay, restored_tables, whereabouts};
use crate::peers::Tag;
use crate::{Node, Peer, task};

/// Ensures that the group exists and that the catalogue has this node's current details. The leader also matches the group's members with the
/// catalogue's nodes. Every step is idempotent.
pub(super) async fn take_part(node: Arc<Node>) {
    let control_plane = &node.control_plane;
    // The number of this data directory is not settled before the doubt is.
    while control_plane.is_doubtful() && !node.is_stopping() {
        tokio::time::sleep(PAUSE_MIN).await;
    }
    let mut told = None;
    enter_group(&node, &mut told).await;
    whereabouts::settled(&node).await;
    // The claim that the catalogue has taken.
    let mut registered: Option<NodeClaim> = None;
    let (mut pause, mut electorate) = (PAUSE_MIN, Electorate::default());
    while !node.is_stopping() {
        let known = control_plane.catalogue().node(NodeId(node.config.node_id)).and_then(|node| node.instance);
        // Renewing this node's data made the catalogue forget the number of its data directory. The claim changes with the own address, and once every node
        // can read host names or zones.
        let claim = own_claim(&node);
        if control_plane.catalogue().cluster().is_none() {
            newcomer::tell_why(&node, &mut told);
        }
        if known.is_none() || registered.as_ref() != Some(&claim) {
            registered = register(&node).await.then_some(claim);
        }
        let voters = |catalogue: &Catalogue| catalogue.active_nodes().filter(|it| catalogue.has_vote(it.id)).count();
        let before = voters(&control_plane.catalogue());
        if registered.is_some() {
            if control_plane.has_place(&control_plane.catalogue())
                && let Err(error) = control_plane.settle_in().await
            {
                tracing::error!(%error, "this node cannot lead the control plane yet");
            }
            electorate.match_members(&node).await;
        }
        pause = if registered.is_some() { PAUSE_MAX } else { (pause * 2).min(PAUSE_MAX) };
        // The operator who has removed a node waits for the change of voters, and so does a stopping node.
        control_plane.wait_until(pause, |catalogue| voters(catalogue) != before).await;
    }
}

/// Returns once this node is in a group. A node that begins a cluster founds the group with the configured nodes, once most of them report that they know of no
/// cluster. In an existing cluster a node with an empty data directory may have voted before: it waits until the others have removed it from the group
/// and added it again.
async fn enter_group(node: &Node, told: &mut Option<String>) {
    let control_plane = &node.control_plane;
    let members: BTreeSet<u16> =
        node.config.peers.iter().map(|peer| peer.node_id).chain([node.config.node_id]).collect();
    let mut pause = PAUSE_MIN;
    while !node.is_stopping() {
        let unfounded = control_plane.unfounded.lock().intersection(&members).count() + 1;
        match control_plane.group().is_begun().await {
            Ok(true) => return,
            Ok(false) if control_plane.newcomer.founds && unfounded > members.len() / 2 => {
                if let Err(error) = control_plane.group().bootstrap(&members).await {
                    tracing::error!(%error, "cannot bootstrap the control plane's Raft group");
                }
                return;
            }
            Ok(false) => {
                newcomer::tell_why(node, told);
                ask_to_register(node);
            }
            Err(error) => {
                tracing::error!(%error, "cannot bootstrap the control plane's Raft group");
                return;
            }
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Registers this node in the catalogue, and founds the catalogue if there is none. Returns whether registration is settled.
async fn register(node: &Node) -> bool {
    let control_plane = &node.control_plane;
    if control_plane.catalogue().cluster().is_none() {
        // A node that heard a leader before its removal knows of a group, but its proposals are ignored.
        ask_to_register(node);
        if control_plane.newcomer.founds && !found(node).await {
            return false;
        }
    }
    if !restored_tables::declare(node).await {
        ask_to_register(node);
        return false;
    }
    let change = Change::RegisterNode(own_claim(node));
    match control_plane.propose(node.wall_ms(), node.actor(), change).await {
        Ok(answer) => {
            // This node's entry in the catalogue must be in force before its first write.
            control_plane.wait_for(answer.version).await;
            node.member.write().wait_with_writes(None);
            true
        }
        Err(refusal) if refusal.is_final() => {
            tracing::error!(%refusal, "the catalogue rejected this node");
            let is_copy = is_anothers(&control_plane.catalogue(), node.config.node_id, control_plane.instance());
            let amends = if is_copy { format!("; {AMENDS}") } else { String::new() };
            node.member.write().refuse_writes(format!("{refusal}{amends}"));
            true
        }
        Err(refusal) => {
            tracing::debug!(%refusal, "not registered in the catalogue yet");
            ask_to_register(node);
            false
        }
    }
}

/// Asks the members to propose this node's registration. A node that is out of the group, because its data is being reinitialized, hears no leader.
fn ask_to_register(node: &Node) {
    let change = Change::RegisterNode(own_claim(node));
    let mut frame = vec![Tag::Register as u8];
    frame.extend_from_slice(&encode_command(&Command { at_ms: node.wall_ms(), actor: node.actor(), change }));
    let frame = Bytes::from(frame);
    node.known().peers.iter().for_each(|peer| relay::send(node, peer.node_id, frame.clone()));
}

/// A node asks for its registration. Only a node whose data is being reinitialized needs help with that, and it may only register itself. It must be out of the
/// group before it is added again, which the leader knows best.
pub(crate) fn on_register(node: &Arc<Node>, from: u16, frame: &Bytes) {
    let Ok(Command { change: Change::RegisterNode(claim), .. }) = decode_command(&frame[1..]) else { return };
    if claim.node != NodeId(from) {
        return;
    }
    let answer = |frame| relay::send(node, from, frame);
    let catalogue = node.control_plane.catalogue();
    if catalogue.cluster().is_none() {
        return answer(Bytes::from_static(&[Tag::NoCluster as u8]));
    }
    if let Some(instance) = claim.instance.filter(|&instance| is_anothers(&catalogue, from, instance)) {
        return answer(refusal_frame(&catalogue, from, instance));
    }
    let group = node.control_plane.status();
    let seated = group.voters.contains(&from) || group.learners.contains(&from);
    let leads = group.leader == Some(node.config.node_id);
    let node = node.clone();
    if !is_awaited(&catalogue, from) || seated || !leads {
        return;
    }
    task::spawn(async move {
        let change = Change::RegisterNode(claim);
        if let Err(refusal) = node.control_plane.propose(node.wall_ms(), node.actor(), change).await {
            tracing::info!(from, %refusal, "a reinitialized node is not registered yet");
        }
    });
}

/// A peer reports that it knows of no cluster either.
pub(crate) fn on_no_cluster(node: &Node, from: u16) {
    node.control_plane.unfounded.lock().insert(from);
}

/// A peer reports that this node's id belongs to another data directory. Writes from here could be mistaken for that directory's, so none are taken.
pub(crate) fn on_refusal(node: &Node, from: u16, frame: &Bytes) {
    if directory_in(frame) != Some(node.control_plane.instance()) || is_outdated_refusal(node, frame) {
        return;
    }
    let is_restored = node.control_plane.restored.is_pending();
    let remedy = if is_restored { restored_tables::RESTORED_TWICE } else { AMENDS };
    let why = format!(
        "{} reports that node id {} belongs to a different data directory than this one ({:016x}); start the \
         node on that directory; {remedy}",
        node.region_of(from),
        node.config.node_id,
        node.control_plane.instance()
    );
    if is_restored {
        restored_tables::refuse_clients(node, why.clone());
    }
    // An empty directory has committed no write, and waits for the catalogue anyway, so it need not be started again once its data may be reinitialized.
    let control_plane = &node.control_plane;
    let waits = control_plane.catalogue().cluster().is_none() && !control_plane.founds_alone(&node.config);
    if waits && node.member.read().last_dot().seq == 0 {
        if control_plane.newcomer.object(why.clone()) {
            tracing::warn!(why, "this node does not accept writes yet");
        }
        return;
    }
    // The refusal answers every frame that this node sends; handling it once is enough.
    if !node.refused.swap(true, Ordering::Relaxed) {
        tracing::error!(why, "this node rejects writes");
        node.member.write().refuse_writes(why);
    }
}

/// Whether a node's id belongs to another data directory than this one.
pub(super) fn is_anothers(catalogue: &Catalogue, node: u16, instance: u64) -> bool {
    catalogue.node(NodeId(node)).and_then(|node| node.instance).is_some_and(|known| known != instance)
}

/// Whether this node's data is being reinitialized and the catalogue does not know the new data directory yet.
pub(super) fn is_awaited(catalogue: &Catalogue, node: u16) -> bool {
    catalogue.node(NodeId(node)).is_some_and(|node| node.incarnation > 0 && node.instance.is_none())
}

/// Proposes the founding of the cluster. The first proposal wins, whoever makes it.
async fn found(node: &Node) -> bool {
    let mut bytes = [0; 48];
    RealRandom.fill(&mut bytes);
    let (mut id, mut key) = ([0; 16], [0; 32]);
    id.copy_from_slice(&bytes[..16]);
    key.copy_from_slice(&bytes[16..]);
    let claim = |peer: &Peer| NodeClaim::new(NodeId(peer.node_id), &peer.region, &peer.address(None));
    let peers = node.config.peers.iter().map(claim);
    let change = Change::Genesis {
        cluster: node.config.cluster.clone(),
        cluster_id: ClusterId(id),
        session_key: Secret::new(key),
        nodes: std::iter::once(own_claim(node)).chain(peers).collect(),
        founding: Some(Founding {
            keys: node.config.key_tables,
            is_restored: node.control_plane.restored.is_pending(),
        }),
    };
    match node.control_plane.propose(node.wall_ms(), node.actor(), change).await {
        Ok(_) => true,
        // Another node founded the cluster first, which is as good.
        Err(refusal) => refusal.is_final(),
    }
}

pub(super) fn own_claim(node: &Node) -> NodeClaim {
    let config = &node.config;
    let coordinates = config
        .latitude
        .zip(config.longitude)
        .and_then(|(latitude, longitude)| Coordinates::of_degrees(latitude, longitude));
    NodeClaim {
        node: NodeId(config.node_id),
        region: config.region.clone(),
        address: whereabouts::own(node),
        incarnation: node.member.read().incarnation(),
        instance: Some(node.control_plane.instance()),
        coordinates,
        jurisdictions: config.jurisdictions.iter().cloned().collect(),
        // Members of earlier releases cannot read a zone.
        zone: (node.control_plane.catalogue().level() >= Level::ZONES).then(|| config.zone.clone()),
    }
}

const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_millis(1000);
