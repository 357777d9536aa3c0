//! `/v1/sql`: databases, queries, sessions, and the statistics of statements.

use serde::{Deserialize, Serialize};

use crate::proxies::SilentNode;

/// The response of `GET /v1/sql/databases`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlDatabases {
    /// Their names.
    pub databases: Vec<String>,
    /// Those to which the caller may connect. It can include `postgres` before its first client has created it.
    pub usable: Vec<String>,
}

/// The body of `POST /v1/sql/queries`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SqlQuery {
    /// The database to connect to.
    pub database: String,
    /// Statements, separated by semicolons.
    pub sql: String,
    /// A unique name, which becomes the session's `application_name`. A node refuses the last 1,000 that it has seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

/// The response of `POST /v1/sql/queries`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlResults {
    /// One for each statement before the error.
    pub results: Vec<SqlResult>,
    /// Notices and warnings.
    pub notices: Vec<SqlMessage>,
    /// The error that has ended the query.
    pub error: Option<SqlMessage>,
    /// Whether the results after the last `COMMIT` were rolled back, by an error or by a missing `COMMIT`.
    pub rolled_back: bool,
    /// Whether the error leaves it unknown what was committed.
    pub outcome_unknown: bool,
    /// The time of the whole session.
    pub took_ms: f64,
}

/// The result of one statement.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlResult {
    /// Such as `UPDATE 3`.
    pub tag: String,
    /// The names of the columns.
    pub columns: Vec<String>,
    /// Values in PostgreSQL's text form.
    pub rows: Vec<Vec<Option<String>>>,
    /// Whether the last rows are left out.
    pub truncated: bool,
}

/// An error or a notice.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlMessage {
    /// The SQLSTATE.
    pub code: String,
    /// The problem.
    pub message: String,
    /// More about it.
    pub detail: Option<String>,
    /// The next step.
    pub hint: Option<String>,
    /// A character of the query, counted from 1.
    pub position: Option<u32>,
}

/// The response of `GET /v1/sql/databases/NAME/statements`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlStatements {
    /// The longest mean time first.
    pub statements: Vec<SqlStatement>,
    /// The number of nodes whose statements are missing.
    pub silent_nodes: usize,
}

/// The executions of one statement.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlStatement {
    /// The clients' database.
    pub database: String,
    /// Their user.
    pub user: String,
    /// The region to which they have connected.
    pub region: String,
    /// The text, with `?` for each value.
    pub query: String,
    /// All executions.
    pub calls: u64,
    /// Those that have failed.
    pub errors: u64,
    /// The time of all executions.
    pub total_ms: f64,
    /// The longest one.
    pub max_ms: f64,
    /// The round trips of all executions.
    pub round_trips: u64,
}

/// The response of `GET /v1/sql/databases/NAME/sessions`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlSessions {
    /// At most 300, the oldest transaction first.
    pub sessions: Vec<SqlSession>,
    /// Whether the last sessions are left out.
    pub truncated: bool,
    /// The nodes whose sessions are unknown.
    pub silent: Vec<SilentNode>,
}

/// The session of one client.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlSession {
    /// Its number, as in `pg_stat_activity`.
    pub pid: u32,
    /// Its user.
    pub user: String,
    /// The region of the node that serves the client.
    pub region: Option<String>,
    /// Its `application_name`.
    pub application: String,
    /// The client's address; null over HTTP, or if the caller may not see it.
    pub address: Option<String>,
    /// Such as `idle in transaction`.
    pub state: String,
    /// The age of its open transaction.
    pub transaction_ms: Option<u64>,
    /// The sessions whose locks it waits for.
    pub blocked_by: Vec<u32>,
    /// Its current or last statement.
    pub query: String,
    /// How far an index build or a `COPY` is.
    pub progress: Option<String>,
}
