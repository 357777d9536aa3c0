//! `/v1/sql`: databases, queries, and the statistics of statements.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/sql/databases`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlDatabases {
    /// Their names.
    pub databases: Vec<String>,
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
    /// Whether a `BEGIN` was left without its `COMMIT`.
    pub rolled_back: bool,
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
