//! A session in Lightcone that reconnects, and that sends no rows to a region which may not have them.

mod state;
mod tables;
mod temporary_objects;

use std::rc::Rc;
use std::time::Duration;

use crate::connection::Connection;
use crate::endpoint::Endpoint;
use crate::error::{Error, Result};
use crate::retry::Retries;
use crate::source::configure;
pub(crate) use state::State;
pub(crate) use tables::{Destination, Survey, TargetColumn};

pub(crate) struct Target {
    pub endpoint: Endpoint,
    retry_for: Duration,
    /// The tables whose rows this session carries, if the database has regions.
    guarded: Rc<[String]>,
    /// Runs on each new connection.
    preamble: Rc<str>,
    connection: Option<Connection>,
}

impl Target {
    pub fn new(endpoint: &Endpoint, retry_for: Duration) -> Target {
        let (guarded, preamble) = (Rc::default(), WRITER.into());
        Target { endpoint: endpoint.clone(), retry_for, guarded, preamble, connection: None }
    }

    /// Makes the sessions that write evaluate constraints with these settings of the source.
    pub fn adopt(&mut self, settings: &str) {
        (self.preamble, self.connection) = (format!("{WRITER}; {settings}").into(), None);
    }

    /// Another session for the same tables.
    pub fn writer(&self) -> Target {
        let (guarded, preamble) = (self.guarded.clone(), self.preamble.clone());
        Target { guarded, preamble, ..Target::new(&self.endpoint, self.retry_for) }
    }

    /// A session that reads one snapshot until it reconnects.
    pub fn reader(&self) -> Target {
        Target { preamble: READER.into(), ..self.writer() }
    }

    /// A session in the database `postgres`.
    pub fn of_cluster(&self) -> Target {
        let endpoint = Endpoint { database: "postgres".to_owned(), ..self.endpoint.clone() };
        Target { preamble: "".into(), ..Target::new(&endpoint, self.retry_for) }
    }

    /// A connection that the caller owns, and must replace after an error.
    pub async fn open(&self) -> Result<Connection> {
        let prepare = async |connection: &mut Connection| {
            let region = self.region_of(connection).await?;
            configure(connection, &[("lightcone.read", "strong"), ("lightcone.stay", "off")]).await?;
            connection.execute(&self.preamble).await?;
            require_placement(connection, &self.guarded, &region).await
        };
        self.endpoint.connect(&[], prepare).await
    }

    /// The query needs the database's primary. A node that is cut off would wait for one, while another host has it.
    async fn region_of(&self, connection: &mut Connection) -> Result<String> {
        let limit = if self.endpoint.hosts.len() > 1 { PRIMARY_TIMEOUT } else { Duration::MAX };
        match tokio::time::timeout(limit, connection.value("SELECT gateway_region()")).await {
            Err(_) => Err(Error::temporary("the node does not reach the database's primary").about(&connection.name)),
            Ok(Err(error)) if error.code == "42883" => {
                Err(Error::fatal("this server is not Lightcone").about(&connection.name))
            }
            Ok(region) => region,
        }
    }

    /// Runs work that may be repeated, on a new connection after each failure.
    pub async fn retrying<T>(&mut self, mut work: impl AsyncFnMut(&mut Connection) -> Result<T>) -> Result<T> {
        let mut retries = Retries::new(self.retry_for);
        loop {
            let attempt = async {
                let mut connection = match self.connection.take() {
                    Some(connection) => connection,
                    None => self.open().await?,
                };
                let result = work(&mut connection).await?;
                self.connection = Some(connection);
                Ok(result)
            };
            match attempt.await {
                Err(error) => retries.after(error).await?,
                done => return done,
            }
        }
    }

    /// Runs statements that may be repeated.
    pub async fn execute(&mut self, sql: &str) -> Result<()> {
        self.retrying(async |connection| connection.execute(sql).await).await
    }

    fn guard(&mut self, tables: Rc<[String]>) {
        (self.guarded, self.connection) = (tables, None);
    }
}

/// A node would refuse restricted rows, but only after they have reached its region. It may write what it may read.
async fn require_placement(connection: &mut Connection, tables: &[String], region: &str) -> Result<()> {
    for table in tables {
        let explain = |error: Error| match error.lacks_right() {
            true => error
                .about(format_args!("rows of {table} must not pass through {region}"))
                .with_remedy(PLACEMENT_REMEDY),
            false => error,
        };
        connection.execute(&format!("SELECT FROM {table} LIMIT 1")).await.map_err(explain)?;
    }
    Ok(())
}

const PLACEMENT_REMEDY: &str = "run the import in a region that may store all rows, and name its nodes in --to. Tables \
    with different placements need an import each, with --match";
const PRIMARY_TIMEOUT: Duration = Duration::from_secs(5);
/// Triggers and foreign keys have done their work at the source. The timeout frees the locks of an importer that has vanished.
const WRITER: &str = "SET session_replication_role = replica; SET search_path = public; \
    SET idle_in_transaction_session_timeout = '5min'";
const READER: &str =
    "SET search_path = ''; BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT FROM lightcone_import.state";
