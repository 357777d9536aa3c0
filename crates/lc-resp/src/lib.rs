//! The RESP server: bytes of RESP2 and RESP3 in, commands to an engine, replies out.
//!
//! In:    TCP (or TLS) connections; for each a [`Client`]: an `lc_db::Engine` and a wait for durability.
//! Out:   replies, in order, none before what it claims is durable.
//! Never: the meaning of a command (lc-db), its execution on a node (lc-node), certificates (lc-net), another client protocol.
//! Proof: request/tests.rs (garbage, split anywhere), encode/tests.rs (golden bytes), tests/listener.rs (real TCP).
//! Start: `Conversation::run` in conversation.rs; request.rs for the bytes of requests.

mod buffers;
mod conversation;
mod encode;
mod errors;
mod listener;
mod request;

pub use conversation::{Client, Excess, Executed};
pub use encode::{Protocol, encode};
pub use errors::{Error, Malformed};
pub use listener::{Connect, Ends, Listener, Plain, Secure, Settings};
pub use request::{Limits, Parser};
