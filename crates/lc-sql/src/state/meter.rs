//! What a session has measured of its statement, and the node's monitoring that receives it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_sql_txn::Partition;
use lc_sql_types::SqlState;
use serde::{Deserialize, Serialize};

use super::{Overview, Parsed, Signalled, Use, Viewer};
use crate::schema::Oid;

/// The node's metrics, traces and statistics, for one session.
pub trait Monitor {
    /// Counts a statement.
    fn record(&self, statement: Finished);
    /// The statistics that the user may see, from all reachable nodes.
    fn statements(&self) -> Vec<StatementTotals>;
    /// The sessions and locks of all reachable nodes.
    fn overview(&self, viewer: Viewer) -> Overview;
    /// Like [`Engine::signal`](super::Engine::signal), on all reachable nodes.
    fn signal(&self, viewer: Viewer, pid: u32, terminates: bool) -> Signalled;
}

/// A statement that has ended.
pub struct Finished<'a> {
    /// Its text without values; empty if it could not be prepared.
    pub text: &'a str,
    /// Such as `SELECT`; `None` unless it reads or changes the database.
    pub kind: Option<&'static str>,
    /// Whether it changes a definition or a privilege.
    pub is_definition: bool,
    /// Its time on this node.
    pub took: Duration,
    /// The transaction's round trips meanwhile.
    pub round_trips: u64,
    /// Why it has failed.
    pub error: Option<SqlState>,
}

/// The executions of one statement by one user, for the clients of one region: a row of `pg_stat_statements`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[allow(missing_docs, reason = "named like the view's columns")]
pub struct StatementTotals {
    pub database: String,
    pub user: String,
    pub region: String,
    pub query: String,
    pub calls: u64,
    pub errors: u64,
    pub total_ms: f64,
    pub max_ms: f64,
    pub round_trips: u64,
}

#[derive(Default)]
pub(crate) struct Meter {
    /// The statement, and the time and the count of round trips at its start.
    pub current: Option<(Arc<Parsed>, Duration, u64)>,
    /// A statement that has neither run nor failed here is counted by the node to which it is forwarded.
    pub has_run: bool,
    /// With the table's name.
    pub accesses: RefCell<BTreeMap<(Oid, Partition), (String, Use)>>,
}

impl Meter {
    /// The client's query, without its passwords.
    pub fn query(&self) -> Option<&str> {
        self.current.as_ref().map(|current| &*current.0.shown)
    }
}
