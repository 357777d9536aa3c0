//! Frames and requests between the nodes of one shard, other than the member's own.
//!
//! A new kind of request needs two [`Tag`]s and a handler in `dispatch.rs`. The sender calls [`PeerRequest::send`], and the
//! handler calls [`Requester::reply`].

mod dispatch;
mod requests;
mod tag;

pub(crate) use dispatch::on_frame;
pub(crate) use requests::{HEAD_BYTES_MAX, PeerRequest, PeerRequests, Requester};
pub(crate) use tag::Tag;
