//! The rules of restores: which tables, users and records come back, and which must not.
//!
//! In:    what a backup or an archive has, the latest definitions, and the operator's wishes.
//! Out:   a [`Plan`] or a refusal; a store that a [`Replay`] has filled.
//! Never: opens a file or a socket, or knows a running node.
//! Proof: tests/it, and tests/backup with real processes.
//! Start: [`plan()`], then [`Replay`].

mod databases;
mod definitions;
pub mod erasures;
mod error;
mod latest;
mod plan;
mod replay;
mod tables;

pub use databases::{is_in_shard, rewind};
pub use definitions::{Checkpoint, Continuity, Definitions, Discards, Vector, stored, vector_of};
pub use error::Error;
pub use latest::Latest;
pub use lc_member::Erased;
pub use plan::{Found, Plan, Source, Wanted, declare, is_wanted, plan};
pub use replay::Replay;
pub use tables::{ListedTable, TableList};
