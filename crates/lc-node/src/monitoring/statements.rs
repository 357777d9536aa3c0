//! SQL statements in the metrics and traces of commands.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use lc_db::Outcome;

use super::traces::Span;
use crate::SqlNode;

impl SqlNode {
    /// Counts a statement as a command on its database's table. `details` are for its span, if it is sampled.
    pub fn count_statement(
        &self,
        table: &str,
        kind: &'static str,
        outcome: Outcome,
        took: Duration,
        details: impl FnOnce() -> Vec<(&'static str, String)>,
    ) {
        let node = &*self.0;
        node.clients.commands.fetch_add(1, Relaxed);
        node.latencies.note_one(table, outcome, took);
        let Some(traces) = node.config.traces.as_ref().filter(|it| node.random_id().is_multiple_of(it.one_in)) else {
            return;
        };
        let mut attributes = vec![
            ("db.system.name", "lightcone".to_owned()),
            ("db.operation.name", kind.to_owned()),
            ("db.collection.name", table.to_owned()),
            ("lightcone.region", node.config.region.clone()),
            ("lightcone.node", node.config.node_id.to_string()),
        ];
        attributes.extend(details());
        let end_ns = node.wall_ms() * 1_000_000;
        traces.send(Span {
            trace_id: (u128::from(node.random_id()) << 64 | u128::from(node.random_id())).to_be_bytes(),
            span_id: node.random_id().to_be_bytes(),
            parent_id: None,
            link: None,
            name: kind,
            is_request: true,
            has_failed: outcome == Outcome::Failed,
            start_ns: end_ns.saturating_sub(took.as_nanos() as u64),
            end_ns,
            attributes,
        });
    }
}
