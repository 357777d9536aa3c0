//! SQL with PostgreSQL's semantics: sessions, the planner and executor, DDL, constraints and `pg_catalog`.
//!
//! A session runs on a thread of its own, and blocks when it waits. It reaches the outside only through [`Host`],
//! [`Thread`] and `lc_sql_txn::Storage`, so the simulator runs the same code.
//!
//! The main layers are, from the bottom: `schema`, `table`, `plan`, `bind`, `system`, `exec`, `statement`, `ddl`, `code` and
//! `session`. `xtask/src/house/layers.rs` lists the modules that may import higher ones. To follow one statement
//! through the layers, begin in `bind.rs`.
//!
//! In:    statements and their parameters.
//! Out:   rows, command tags and errors; reads, locks and commits of a transaction.
//! Never: reads a socket or a clock, or knows how rows are replicated.
//! Proof: tests/sql compares every outcome with that of a real PostgreSQL.
//! Start: [`Session`], then `statement.rs`.

mod access;
mod bind;
mod callable;
mod code;
mod context;
mod copy;
mod ddl;
mod domain;
mod exec;
mod memory;
mod parse;
mod plan;
mod policy;
mod routine;
mod schema;
mod sequence;
mod session;
mod statement;
mod statistics;
mod system;
mod table;

pub use access::{Access, Hashes, Use, roles_of};
pub use schema::{Cluster, FeedTable, PartitionPlan, PlanPart, RegionChange, RegionInfo, Restrictions, Survival};
pub use session::{
    Activity, Ages, Border, Checkpoint, Database, DatabaseChange, DatabaseInfo, EMPTY_TEMPLATE, Engine, Finished,
    Formats, Host, IS_RESTORING, LockRow, Locked, Login, Monitor, Notification, Outcome, Output, Overview, Parsed,
    Past, Process, Role, STACK_BYTES, Session, Severity, Signalled, StatementTotals, Status, Thread, UserInfo, Viewer,
};
pub use statement::ResultColumn;
pub use table::{MapEdit, RowErasure};
