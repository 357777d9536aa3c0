//! Traffic between the nodes of one shard: link events, outgoing frames, and the node's own requests and messages.
//!
//! A new kind of request needs two [`Tag`]s and a handler in `dispatch.rs`. The sender calls [`PeerRequest::send`], and the
//! handler calls [`Requester::reply`].

pub(crate) mod audience;
pub(crate) mod dispatch;
pub(crate) mod fetching;
pub(crate) mod heartbeats;
pub(crate) mod links;
pub(crate) mod messages;
pub(crate) mod outbound;
pub(crate) mod peer_queries;
pub(crate) mod relayed_commands;
pub(crate) mod reports;
mod requests;
mod tag;

pub(crate) use dispatch::on_frame;
pub(crate) use requests::{HEAD_BYTES_MAX, PeerRequest, PeerRequests, Requester};
pub(crate) use tag::Tag;
