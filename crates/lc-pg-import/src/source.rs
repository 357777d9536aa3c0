//! Connections to the source.

mod block;
mod locks;
mod slot;

use lc_migration::TransferOptions;
use serde::Deserialize;

use crate::connection::Connection;
use crate::endpoint::Endpoint;
use crate::error::{Error, Result};
use crate::schema::Schema;
use crate::{identifier, joined};
pub(crate) use block::Block;
pub(crate) use locks::{giving_way, is_lock_conflict, reading, try_reading};
pub(crate) use slot::{Lsn, Slot};

/// The row of `database.sql`.
#[derive(Deserialize)]
pub(crate) struct Database {
    pub version: u32,
    /// Quoted, like `ident`.
    pub user: String,
    pub ident: String,
    /// The user whose settings the session has, without quotes.
    pub login: String,
    /// The options of `CREATE DATABASE`.
    locale: String,
    pub collation: String,
    /// What Lightcone would do otherwise than the locale.
    pub locale_difference: Option<String>,
    /// Whether transactions are read-only by default.
    pub is_read_only: bool,
    pub wal_level: String,
    pub is_standby: bool,
    pub may_publish: bool,
    pub may_use_plpgsql: bool,
    /// Whether commits may wait for any receiver of the log, and so for the import.
    pub awaits_any_standby: bool,
    pub limits_slots: bool,
    pub free_slots: i64,
}

impl Database {
    pub async fn read(source: &mut Connection) -> Result<Database> {
        let found = source.records(include_str!("source/database.sql")).await?.pop();
        found.ok_or_else(|| Error::temporary("the source database has been dropped"))
    }

    /// Creates one that sorts text like this one.
    pub fn definition(&self, name: &str) -> String {
        format!("CREATE DATABASE {} TEMPLATE template0 {}", identifier(name), self.locale)
    }
}

/// With several hosts, it finds the primary.
pub(crate) async fn connect(endpoint: &Endpoint) -> Result<Connection> {
    open(endpoint, &[DIRECT]).await
}

/// Like [`connect`]. The connection also takes the commands of logical replication.
pub(crate) async fn connect_to_replicate(endpoint: &Endpoint) -> Result<Connection> {
    open(endpoint, &[DIRECT, ("replication", "database")]).await
}

async fn open(endpoint: &Endpoint, parameters: &[(&str, &str)]) -> Result<Connection> {
    let prepare = async |connection: &mut Connection| {
        let refusal = match &connection.query(SERVER).await?.rows.concat()[..] {
            [_, is_lightcone, ..] if is_lightcone == "t" => Error::fatal("this is Lightcone; --from names PostgreSQL"),
            [is_old, ..] if is_old == "t" => Error::fatal("the import needs PostgreSQL 13 or later; use pg_dump"),
            [_, _, is_direct, _] if is_direct != "t" => Error::fatal("this is a connection pooler").with_remedy(UNPOOL),
            [.., is_standby] if is_standby == "t" && endpoint.hosts.len() > 1 => Error::temporary("this is a standby"),
            _ => return configure(connection, &SOURCE_SETTINGS).await,
        };
        Err(refusal.about(&connection.name))
    };
    let is_of_pooler = |error: &Error| error.message.contains("startup parameter");
    let connected = endpoint.connect(parameters, prepare).await;
    connected.map_err(|error| if is_of_pooler(&error) { error.with_remedy(UNPOOL) } else { error })
}

/// Makes both servers read and print values alike, and lifts the limits that a database or a user may have.
pub(crate) async fn configure(connection: &mut Connection, own: &[(&str, &str)]) -> Result<()> {
    let pairs = joined(SETTINGS.iter().chain(own).map(|(name, value)| format!("('{name}', '{value}')")), ", ");
    let known = "pg_catalog.current_setting(name, true) IS NOT NULL";
    let set =
        format!("SELECT pg_catalog.set_config(name, value, false) FROM (VALUES {pairs}) s (name, value) WHERE {known}");
    connection.execute(&set).await
}

/// Reads the schema in a transaction of its own.
pub(crate) async fn read_schema(source: &mut Connection, selection: &TransferOptions) -> Result<Schema> {
    reading(source, async |source| Schema::read(source, selection).await).await
}

/// Keeps the tables as the connection's snapshot sees them: `TRUNCATE` and rewrites would change even that.
pub(crate) async fn lock_tables(source: &mut Connection, schema: &Schema) -> Result<()> {
    let locks = schema.leaves().map(|table| format!("LOCK TABLE ONLY {} IN ACCESS SHARE MODE;", table.ident));
    source.execute(&locks.collect::<String>()).await?;
    let oids = joined(schema.leaves().map(|table| table.oid.to_string()), ",");
    let rewritten = format!(
        "SELECT oid::regclass FROM pg_class WHERE oid = ANY ('{{{oids}}}') AND relfilenode <> pg_relation_filenode(oid)"
    );
    match source.value(&rewritten).await? {
        none if none.is_empty() => Ok(()),
        table => Err(Error::temporary(format!("{table} was truncated or rewritten before the import could lock it"))),
    }
}

pub(crate) const BEGIN_SNAPSHOT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

/// A pooler would hand the import's settings and locks to the sessions of applications. It refuses or drops this
/// parameter, or repeats it with `SET`. In each case the server does not report the client as its source.
const DIRECT: (&str, &str) = ("options", "-c jit=off");
const UNPOOL: &str =
    "name PostgreSQL's own host and port in --from, because the import would change a pooler's sessions";

const SERVER: &str = "SELECT pg_catalog.current_setting('server_version_num')::int < 130000, \
    pg_catalog.to_regclass('pg_catalog.lightcone_tables') IS NOT NULL, \
    (SELECT source = 'client' FROM pg_catalog.pg_settings WHERE name = 'jit'), pg_catalog.pg_is_in_recovery()";

const SOURCE_SETTINGS: [(&str, &str); 6] = [
    ("search_path", ""),
    ("synchronous_commit", "local"),
    // Well above the time between two reports of the import's position.
    ("wal_sender_timeout", "2min"),
    // These end the sessions of an importer that has vanished, and so free its locks.
    ("tcp_keepalives_idle", "10"),
    ("tcp_keepalives_interval", "10"),
    ("tcp_keepalives_count", "6"),
];

const SETTINGS: [(&str, &str); 17] = [
    ("DateStyle", "ISO, MDY"),
    ("IntervalStyle", "postgres"),
    ("TimeZone", "UTC"),
    ("extra_float_digits", "3"),
    ("bytea_output", "hex"),
    ("lc_monetary", "C"),
    ("standard_conforming_strings", "on"),
    ("quote_all_identifiers", "off"),
    ("check_function_bodies", "off"),
    // A policy that would hide rows causes an error instead.
    ("row_security", "off"),
    ("default_transaction_isolation", "read committed"),
    ("default_transaction_read_only", "off"),
    ("statement_timeout", "0"),
    ("lock_timeout", "0"),
    ("transaction_timeout", "0"),
    ("idle_session_timeout", "0"),
    ("idle_in_transaction_session_timeout", "0"),
];
