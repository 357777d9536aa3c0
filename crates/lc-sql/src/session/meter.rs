//! Reports each statement once, to the node's monitoring and to its audit log.
//!
//! A statement lasts until the next one begins or its request ends, so it includes an implicit commit.

use std::sync::Arc;
use std::time::Duration;

use lc_sql_syntax::ast::{Statement, Transaction};
use lc_sql_types::Error;

use super::Session;
use crate::state::{Finished, Meter, Parsed};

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
