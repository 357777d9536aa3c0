//! PostgreSQL's protocol, version 3.0, over any blocking stream; and the forwarding of sessions to a primary.
//!
//! In:    the bytes of a client, or the messages of a node that forwards one.
//! Out:   calls of an `lc_sql::Session`, and the replies.
//! Never: opens a socket, starts a thread, or reads a clock.
//! Proof: tests/it, and the real drivers in tests/sql.
//! Start: [`serve`], then `backend.rs`.

mod backend;
mod client;
mod forwarding;
mod memory;
mod replies;
mod scram;
mod startup;

pub use client::{Stream, Wakeup};
pub use forwarding::{Channel, Disconnected, Router, serve_forwarded};
pub use memory::MemoryServer;
pub use scram::Verifier;
pub use startup::{Credentials, Server, Startup, serve, serve_authenticated};
