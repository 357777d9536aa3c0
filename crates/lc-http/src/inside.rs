//! The HTTP API's interface to its node: health, status, metrics, and the link shapes of a dev cluster.

use lc_node::Sample;
use serde::{Deserialize, Serialize};

use crate::{BoxFuture, Problem, WatchRequest};

/// The node behind the HTTP API.
pub trait Inside: Send + Sync + 'static {
    /// Called when a connection was closed because its client did not read the response.
    fn left_unread(&self) {}

    /// Whether the node takes reads and writes; the error says why not.
    fn health(&self) -> Result<(), String>;

    /// Whether the node takes reads, regardless of writes; the error says why not.
    fn serves_reads(&self) -> Result<(), String>;

    /// The node's whole state, for operators.
    fn status(&self) -> serde_json::Value;

    /// All metrics.
    fn samples(&self) -> Vec<Sample> {
        Vec::new()
    }

    /// Answers what people watch.
    fn watch(&self, request: WatchRequest) -> BoxFuture<'_, Result<serde_json::Value, Problem>> {
        let _ = request;
        Box::pin(async { Err(Problem::not_found("monitoring is not available on this endpoint")) })
    }

    /// Answers a request about encryption at rest.
    fn keys(&self, request: KeysRequest) -> BoxFuture<'_, Result<serde_json::Value, Problem>> {
        let _ = request;
        Box::pin(async { Err(Problem::not_found("encryption is not available on this endpoint")) })
    }

    /// Answers a request for the SQL server.
    fn sql(&self, request: SqlRequest) -> BoxFuture<'_, Result<serde_json::Value, Problem>> {
        let _ = request;
        Box::pin(async { Err(Problem::not_found("SQL is not available on this endpoint")) })
    }

    /// Whether links may be shaped. If not, the path for that does not exist.
    fn emulation_allowed(&self) -> bool;

    /// Sets delay, loss and bandwidth of the link to one peer.
    fn emulate(&self, link: &LinkEmulation) -> Result<(), Problem>;
}

/// A request about the keys of encryption at rest.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeysRequest {
    /// The keys and their use.
    Status,
    /// Rotates the keys.
    Rotate(lc_api::keys::Rotation),
    /// A new key for a backup.
    BackupKey,
}

/// A request for the SQL server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SqlRequest {
    /// The names of the databases.
    Databases {
        /// The signed-in user; `None` for an operator.
        user: Option<String>,
    },
    /// Lists a part of one database.
    List {
        /// The signed-in user; `None` for an operator.
        user: Option<String>,
        /// The database's name.
        database: String,
        /// The part.
        part: SqlPart,
    },
    /// The slowest statements of a database.
    Statements(String),
    /// Runs statements.
    Query {
        /// The signed-in user; `None` for an operator.
        user: Option<String>,
        /// The statements and their database.
        query: lc_api::sql::SqlQuery,
    },
}

/// A part of a SQL database.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SqlPart {
    /// Its tables and views.
    Tables,
    /// The sizes of its tables and indexes.
    Sizes,
    /// Its sessions.
    Sessions,
}

/// Body of `POST /emulation`: link shapes, each replacing the previous one.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Emulation {
    /// One shape for each listed peer; other peers keep theirs.
    pub links: Vec<LinkEmulation>,
}

/// The emulated properties of the path from this node to one peer.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinkEmulation {
    /// The peer's node id.
    pub peer: u16,
    /// Delay added to each datagram, ms; at most a minute.
    #[serde(default)]
    pub one_way_ms: f64,
    /// Upper bound of an additional random delay, ms; at most a minute.
    #[serde(default)]
    pub jitter_ms: f64,
    /// Probability that a datagram is lost, 0 to 100.
    #[serde(default)]
    pub loss_percent: f64,
    /// The line's bandwidth, at least 1000; none: unlimited.
    #[serde(default)]
    pub bandwidth_bytes_per_s: Option<u64>,
    /// No datagram gets through.
    #[serde(default)]
    pub cut: bool,
}

impl LinkEmulation {
    /// Checks every bound, NaN included; the error names the number and its valid range.
    pub fn check(&self) -> Result<(), String> {
        let within = |name: &str, value: f64, max: f64| match (0.0..=max).contains(&value) {
            true => Ok(()),
            false => Err(format!("{name} = {value}: must be from 0 to {max}")),
        };
        within("one_way_ms", self.one_way_ms, DELAY_MS_MAX)?;
        within("jitter_ms", self.jitter_ms, DELAY_MS_MAX)?;
        within("loss_percent", self.loss_percent, 100.0)?;
        match self.bandwidth_bytes_per_s {
            Some(rate) if rate < BANDWIDTH_MIN => {
                Err(format!("bandwidth_bytes_per_s = {rate}: must be at least {BANDWIDTH_MIN}"))
            }
            _ => Ok(()),
        }
    }
}

/// Longer than any link on Earth, satellites included.
const DELAY_MS_MAX: f64 = 60_000.0;
/// About one datagram a second; less would be a cut.
const BANDWIDTH_MIN: u64 = 1000;
