//! Counts statements: in the node's metrics and traces, and by their normalized text.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use lc_acl::Right;
use lc_api::sql::{SqlStatement, SqlStatements};
use lc_db::Outcome;
use lc_policy::sql_table;
use lc_sql::{Finished, Monitor, Overview, Signalled, StatementTotals, Viewer};
use lc_sql_types::SqlState;
use parking_lot::Mutex;

use crate::SqlServer;
use crate::peers::{self, Request};
use crate::sessions::{Identity, node_of};

/// With 1,000 bytes of text each.
const STATEMENTS_MAX: usize = 1000;
const SLOWEST_SHOWN: usize = 100;

/// The statements that this node has run since its start, by the hash of their client and text.
#[derive(Default)]
pub(crate) struct Statistics(Mutex<BTreeMap<u64, StatementTotals>>);

impl Statistics {
    pub fn totals(&self) -> Vec<StatementTotals> {
        self.0.lock().values().cloned().collect()
    }

    fn add(&self, Identity { database, user, region, .. }: &Identity, statement: &Finished) {
        let key = BuildHasherDefault::<DefaultHasher>::new().hash_one((database, user, region, statement.text));
        let (mut all, ms) = (self.0.lock(), statement.took.as_secs_f64() * 1e3);
        if !all.contains_key(&key) {
            // Its names may be values in the wrong quotes.
            if statement.error.is_some_and(|state| state != SqlState::QUERY_CANCELED) {
                return;
            } else if all.len() >= STATEMENTS_MAX {
                let mut times: Vec<f64> = all.values().map(|it| it.total_ms).collect();
                let least = *times.select_nth_unstable_by(STATEMENTS_MAX / 10, f64::total_cmp).1;
                all.retain(|_, it| it.total_ms > least);
            }
        }
        let totals = all.entry(key).or_insert_with(|| {
            let [database, user, region, query] = [database, user, region, statement.text].map(str::to_owned);
            StatementTotals { database, user, region, query, ..StatementTotals::default() }
        });
        let (errors, round_trips) = (statement.error.is_some().into(), statement.round_trips);
        merge(
            totals,
            &StatementTotals { calls: 1, errors, total_ms: ms, max_ms: ms, round_trips, ..Default::default() },
        );
    }
}

fn merge(sum: &mut StatementTotals, more: &StatementTotals) {
    sum.calls += more.calls;
    sum.errors += more.errors;
    sum.total_ms += more.total_ms;
    sum.max_ms = sum.max_ms.max(more.max_ms);
    sum.round_trips += more.round_trips;
}

/// The statistics of all nodes, and the number of those that have not answered.
fn of_cluster(server: &Arc<SqlServer>) -> (Vec<StatementTotals>, usize) {
    let answers = peers::ask_all::<Vec<StatementTotals>>(server, &Request::Statements);
    let (silent, mut all) = (answers.iter().filter(|answer| answer.is_none()).count(), BTreeMap::new());
    for it in answers.into_iter().flatten().flatten() {
        let key = [&it.database, &it.user, &it.region, &it.query].map(String::clone);
        all.entry(key).and_modify(|sum| merge(sum, &it)).or_insert(it);
    }
    (all.into_values().collect(), silent)
}

/// The statements with the longest mean time, of a database in this shard.
pub(crate) fn slowest(server: &Arc<SqlServer>, database: &str) -> SqlStatements {
    let (mut all, silent_nodes) = of_cluster(server);
    let mean = |it: &StatementTotals| it.total_ms / it.calls as f64;
    all.retain(|it| it.database == database);
    all.sort_by(|one, other| mean(other).total_cmp(&mean(one)));
    let shown = |StatementTotals { database, user, region, query, calls, errors, total_ms, max_ms, round_trips }| {
        SqlStatement { database, user, region, query, calls, errors, total_ms, max_ms, round_trips }
    };
    SqlStatements { statements: all.into_iter().take(SLOWEST_SHOWN).map(shown).collect(), silent_nodes }
}

pub(crate) struct SessionMonitor {
    server: Arc<SqlServer>,
    identity: Arc<Identity>,
    table: String,
}

impl SessionMonitor {
    pub fn new(server: &Arc<SqlServer>, identity: &Arc<Identity>) -> SessionMonitor {
        SessionMonitor { server: server.clone(), identity: identity.clone(), table: sql_table(&identity.database) }
    }
}

impl Monitor for SessionMonitor {
    fn record(&self, mut statement: Finished) {
        let SessionMonitor { server, identity, table } = self;
        statement.round_trips += u64::from(node_of(identity.pid) != server.node_id());
        let Finished { text, kind, is_definition, took, round_trips, error } = statement;
        server.problems.note(server, identity, &statement);
        if is_definition && error.is_none() {
            server.node.audit_event("ddl", identity.audited_name(), table, text);
        }
        if !text.is_empty() && !crate::query::is_listing(identity) {
            server.statistics.add(identity, &statement);
        }
        if error == Some(SqlState::INSUFFICIENT_PRIVILEGE) {
            server.node.0.audit_refusal(identity.audited_name(), "SQL statement", "NOPERM");
        }
        // `BEGIN` and `SET` succeed without a primary, and would hide an outage.
        let Some(kind) = kind.or(error.map(|_| "SQL")) else { return };
        server.node.count_statement(table, kind, error.map_or(Outcome::Done, outcome), took, || {
            let detail =
                error.as_ref().map_or(("db.query.text", text), |state| ("db.response.status_code", state.code()));
            vec![(detail.0, detail.1.to_owned()), ("lightcone.round_trips", round_trips.to_string())]
        });
    }

    fn statements(&self) -> Vec<StatementTotals> {
        let sees_all = self.identity.may(&self.server, |it| it.is_superuser() || it.has_right(Right::Monitor));
        of_cluster(&self.server).0.into_iter().filter(|it| sees_all || it.user == self.identity.user).collect()
    }

    fn overview(&self, mut viewer: Viewer) -> Overview {
        viewer.regions.push(self.server.region().to_owned());
        let mut all = Overview::default();
        peers::ask_upgraded(&self.server, &Request::Overview(viewer)).into_iter().for_each(|it| all.merge(it));
        all
    }

    fn signal(&self, viewer: Viewer, pid: u32, terminates: bool) -> Signalled {
        let answers = peers::ask_upgraded(&self.server, &Request::Signal { viewer, pid, terminates });
        answers.into_iter().max().unwrap_or(Signalled::Missing)
    }
}

/// Conflicts between transactions are the application's, as they are in the other protocols.
fn outcome(state: SqlState) -> Outcome {
    let failures = ["08006", "08007", "40003", "53000", "53100", "57P03", "58", "XX"];
    if failures.iter().any(|code| state.code().starts_with(code)) { Outcome::Failed } else { Outcome::Refused }
}
