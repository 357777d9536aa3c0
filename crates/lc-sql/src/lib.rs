//! SQL with PostgreSQL's semantics: sessions, the planner and executor, DDL, constraints and `pg_catalog`.
//!
//! A session runs on a thread of its own, and blocks when it waits. It reaches the outside only through [`Host`],
//! [`Thread`] and `lc_sql_txn::Storage`, so the simulator runs the same code.
//!
//! To follow one statement, begin in `bind.rs`. Each module imports only those before it:
//!
//! | modules | have |
//! |---|---|
//! | `opaque`, `memory`, `schema`, `rows` | descriptors, and rows in memory or files |
//! | `state`, `context` | what a running statement can reach |
//! | `parse`, `access`, `grants`, `policy`, `routine`, `catalog`, `lookup`, `stored`, `expr` | names, privileges and expressions |
//! | `table`, `sequence`, `statistics` | the reading and writing of rows, with their indexes and constraints |
//! | `plan`, `callable`, `bind`, `system`, `exec` | the planner, the binder, system tables and the executor |
//! | `statement`, `ddl`, `users`, `copy`, `code`, `session` | whole statements, stored code and transactions |
//!
//! SQL itself is recursive: a write fires a trigger, which runs a statement, which writes. Where a lower layer needs a
//! higher one, it declares a trait, and the higher one implements it. These calls are static, and so cost nothing:
//!
//! | trait | implemented in | for |
//! |---|---|---|
//! | `context::ObjectNames` | `system` | casts to and from `regclass` |
//! | `routine::Registry`, `catalog::RowSource` | `system` | the built-in functions; the keys and sizes of system tables |
//! | `expr::StoredBinder`, `expr::Evaluator` | `bind`, `exec` | defaults, checks, index keys and constants |
//! | `stored::Interpreter`, `ddl::BodyChecker` | `code` | functions and triggers; `CREATE FUNCTION` |
//!
//! In:    statements and their parameters.
//! Out:   rows, command tags and errors; reads, locks and commits of a transaction.
//! Never: reads a socket or a clock, or knows how rows are replicated.
//! Proof: tests/sql compares every outcome with that of a real PostgreSQL.
//! Start: [`Session`], then `statement.rs`.

mod access;
mod bind;
mod callable;
mod catalog;
mod code;
mod context;
mod copy;
mod ddl;
mod exec;
mod expr;
mod grants;
mod lookup;
mod memory;
mod opaque;
mod parse;
mod plan;
mod policy;
mod routine;
mod rows;
mod schema;
mod sequence;
mod session;
mod state;
mod statement;
mod statistics;
mod stored;
mod system;
mod table;
mod users;

pub use access::roles_of;
pub use schema::{Cluster, FeedTable, PartitionPlan, PlanPart, RegionChange, RegionInfo, Restrictions, Survival};
pub use session::{Border, Checkpoint, Formats, Notification, Outcome, Output, Role, Session, Status};
pub use state::{
    Access, Activity, Ages, Database, DatabaseChange, DatabaseInfo, EMPTY_TEMPLATE, Engine, Finished, Hashes, Host,
    IS_RESTORING, LockRow, Locked, Login, Monitor, Overview, Parsed, Past, Process, ResultColumn, STACK_BYTES,
    Severity, Signalled, StatementTotals, Thread, Use, UserInfo, Viewer,
};
pub use table::{MapEdit, RowErasure};
