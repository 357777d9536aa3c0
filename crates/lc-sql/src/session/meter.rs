//! Reports each statement once, to the node's monitoring and to its audit log.
//!
//! A statement lasts until the next one begins or its request ends, so it includes an implicit commit.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lc_sql_syntax::ast::{Statement, Transaction};
use lc_sql_txn::Partition;
use lc_sql_types::{Error, SqlState};
use serde::{Deserialize, Serialize};

use super::{Overview, Parsed, Session, Signalled, Viewer};
use crate::access::Use;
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

/// A statement's bytes in its query, and their normalized text.
pub(super) struct Shape(Range<usize>, OnceLock<String>);

impl Shape {
    pub fn new(bytes: Range<usize>) -> Shape {
        Shape(bytes, OnceLock::new())
    }
}

#[derive(Default)]
pub(crate) struct Meter {
    /// The statement, and the time and the count of round trips at its start.
    current: Option<(Arc<Parsed>, Duration, u64)>,
    /// A statement that has neither run nor failed here is counted by the node to which it is forwarded.
    pub(super) has_run: bool,
    /// With the table's name.
    pub accesses: RefCell<BTreeMap<(Oid, Partition), (String, Use)>>,
}

impl Meter {
    /// The client's query, without its passwords.
    pub(super) fn query(&self) -> Option<&str> {
        self.current.as_ref().map(|current| &*current.0.shown)
    }
}

impl Session {
    pub(super) fn begin_statement(&mut self, parsed: &Arc<Parsed>) {
        let meter = &self.state.meter;
        if meter.has_run || !meter.current.as_ref().is_some_and(|current| Arc::ptr_eq(&current.0, parsed)) {
            self.end_statement(None);
            self.state.meter.current = Some((parsed.clone(), self.state.now(), self.txn.round_trips()));
        }
    }

    /// Reports the current statement, with the error that its client gets.
    pub fn end_statement(&mut self, error: Option<&Error>) {
        let Meter { current, has_run, accesses } = std::mem::take(&mut self.state.meter);
        if !has_run && error.is_none() {
            return;
        }
        if let Some(access) = self.state.host.access() {
            accesses.take().iter().for_each(|((_, partition), (table, how))| access.audit(table, *partition, *how));
        }
        let Some(monitor) = self.state.host.monitor() else { return };
        let error = error.map(|error| error.state);
        monitor.record(match &current {
            Some((parsed, began, round_trips)) => Finished {
                text: parsed.shape.1.get_or_init(|| lc_sql_syntax::normalize(&parsed.text[parsed.shape.0.clone()])),
                kind: parsed.statement.as_ref().and_then(kind),
                is_definition: matches!(
                    parsed.statement,
                    Some(
                        Statement::Ddl(_) | Statement::Access(_) | Statement::Do(_) | Statement::RestoreDatabase { .. }
                    )
                ),
                took: self.state.now().saturating_sub(*began),
                round_trips: self.txn.round_trips().saturating_sub(*round_trips),
                error,
            },
            None => {
                Finished { text: "", kind: None, is_definition: false, took: Duration::ZERO, round_trips: 0, error }
            }
        });
    }
}

fn kind(statement: &Statement) -> Option<&'static str> {
    Some(match statement {
        Statement::Query(_) => "SELECT",
        Statement::Insert(_) => "INSERT",
        Statement::Update(_) => "UPDATE",
        Statement::Delete(_) => "DELETE",
        Statement::Merge(_) => "MERGE",
        Statement::Call(_) | Statement::Do(_) => "CALL",
        Statement::Execute { .. } => "EXECUTE",
        Statement::Fetch { .. } => "FETCH",
        Statement::Copy(_) => "COPY",
        Statement::Ddl(_) => "DDL",
        Statement::Transaction(Transaction::Commit { .. }) => "COMMIT",
        _ => return None,
    })
}
