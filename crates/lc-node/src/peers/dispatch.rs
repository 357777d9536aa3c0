//! Passes each frame from a peer to its handler. Handlers run on the task that receives all frames, so they must not wait.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::NodeId;
use lc_member::{EntryBatch, wire};

use super::{Requester, Tag};
use crate::admin::stranded::after_failover::at_primary;
use crate::blocking::run_blocking_if;
use crate::control_plane::{self, bootstrap, quorum_recovery, relay, split};
use crate::peers::{audience, fetching, messages, peer_queries, relayed_commands, reports};
use crate::{Node, drill, remote, routing};

pub(crate) fn on_frame(node: &Arc<Node>, peer: u16, frame: &Bytes) {
    let tag = Tag::of(frame);
    if !accepts(node, peer, tag) {
        return;
    }
    // Entries and Raft snapshots take time in proportion to their size.
    let is_long = frame.len() >= LONG_FRAME_BYTES && tag.is_none_or(|tag| tag.concerns_group() || tag == Tag::Relay);
    let handled = run_blocking_if(is_long, || match tag {
        Some(tag) => dispatch(node, peer, tag, frame),
        None => pass_to_member(node, NodeId(peer), frame),
    });
    if let Err(error) = handled {
        tracing::warn!(peer, tag = frame.first(), %error, "ignored a malformed frame from a peer");
    }
}

/// A distant node only replicates, and a node that a drill has taken offline drops almost everything.
fn accepts(node: &Node, peer: u16, tag: Option<Tag>) -> bool {
    match tag {
        Some(Tag::Remote) => true,
        Some(_) if node.known.read().is_distant(peer) => false,
        Some(Tag::Drill) => true,
        _ if node.drills.away.is_away() => false,
        // After a split the sender may be in another shard, and its link is about to close.
        Some(tag) if tag.concerns_group() => node.control_plane.catalogue().split_away(NodeId(peer)).is_none(),
        _ => true,
    }
}

fn dispatch(node: &Arc<Node>, peer: u16, tag: Tag, frame: &Bytes) -> Result<(), Box<dyn Error>> {
    let request = |reply_tag| Requester::read(peer, frame, reply_tag);
    match tag {
        Tag::Raft | Tag::ReinitializedRaft => control_plane::on_raft_frame(node, peer, frame),
        Tag::IdRefused => bootstrap::on_refusal(node, peer, frame),
        Tag::Register => bootstrap::on_register(node, peer, frame),
        Tag::NoCluster => bootstrap::on_no_cluster(node, peer),
        Tag::Group => quorum_recovery::on_description(node, peer, frame),
        Tag::GroupSnapshot => quorum_recovery::on_beginning(node, peer, frame),
        Tag::Split => split::on_frame(node, peer, frame),
        Tag::Relay => {
            if let Some((origin, frame)) = relay::on_frame(node, peer, frame)
                && Tag::of(&frame).is_some_and(|tag| tag.concerns_group() || matches!(tag, Tag::Split | Tag::Sql))
            {
                on_frame(node, origin, &frame);
            }
        }
        Tag::Sql => node.sql_receiver.get().into_iter().for_each(|receive| receive(peer, frame.slice(1..))),
        Tag::Drill => drill::on_frame(node, peer, frame),
        Tag::Remote => remote::on_frame(node, peer, frame),
        Tag::Message => messages::on_message(node, peer, frame)?,
        Tag::MessageCount => messages::on_tally(node, peer, frame)?,
        Tag::Subscriptions => audience::on_frame(node, peer, frame)?,
        Tag::ReportRequest => reports::on_request(node, peer),
        Tag::Report => node.reports.receive(peer, node.now(), serde_json::from_slice(&frame[1..])?),
        Tag::Health => routing::on_report(node, peer, serde_json::from_slice(&frame[1..])?),
        Tag::Command => relayed_commands::on_request(node, request(Tag::CommandReply)?)?,
        Tag::Query => peer_queries::on_request(node, request(Tag::QueryReply)?),
        Tag::Fetch => fetching::on_request(node, request(Tag::FetchReply)?)?,
        Tag::Stranded => at_primary::on_request(node, request(Tag::StrandedReply)?)?,
        Tag::CommandReply | Tag::QueryReply | Tag::FetchReply | Tag::StrandedReply => {
            node.peer_requests.on_reply(peer, frame)?
        }
    }
    Ok(())
}

fn pass_to_member(node: &Arc<Node>, peer: NodeId, frame: &Bytes) -> Result<(), Box<dyn Error>> {
    if frame.len() >= LONG_FRAME_BYTES
        && let Some(batches) = EntryBatch::split(frame)
    {
        node.receive_entries(peer, batches);
        return Ok(());
    }
    // A forwarded request or a reply can have a million elements, so it is decoded before the lock is taken.
    let decoded = wire::decode(frame.clone())?;
    if let wire::Frame::Ask { id, ask: wire::Ask::Unreplicated { keys_max } } = &decoded {
        node.respond_with_unreplicated(peer, *id, *keys_max);
        return Ok(());
    }
    node.with_member(|member, out| {
        member.decoded_frame((node.now(), node.wall_ms()), peer, (decoded, frame.len()), out)
    })?;
    Ok(())
}

/// Hands the member a frame that has arrived over a link between shards.
pub(crate) fn frame_of_other_shard(node: &Node, frame: Bytes) -> std::io::Result<()> {
    let from = lc_member::shard_messages::NEIGHBOUR;
    let handled = node.with_member(|member, out| member.frame(node.now(), node.wall_ms(), from, frame, out));
    handled.map_err(std::io::Error::other)
}

/// A frame of this size can have a thousand ops, which take milliseconds to apply.
const LONG_FRAME_BYTES: usize = 16 * 1024;
