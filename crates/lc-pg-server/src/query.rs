//! SQL for the HTTP API. A query is an ordinary session, whose client is a buffer.

mod exchange;

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lc_acl::DEFAULT_USER;
use lc_api::sql::{SqlDatabases, SqlQuery, SqlResults, SqlSessions, SqlStatements};
use lc_env::{Random, RealRandom};
use lc_pg::{Credentials, Router, Startup};
use lc_sql::Session;
use lc_sql_types::{Result, bail, error};
use parking_lot::Mutex;

use crate::sessions::{Client, Identity};
use crate::threads::{self, Origin};
use crate::{SqlServer, databases, session_list, shards, sign_in};
use exchange::Exchange;

const IDS_MAX: usize = 1000;
/// The setting that keeps a [`Listing`] out of the statistics. No client can send a value with NUL.
const LISTING_MARK: (&str, &str) = ("http.listing", "\0");

/// A fixed query of the catalogs, which leaves out the tables that its caller may not use.
#[derive(Clone, Copy, Debug)]
pub enum Listing {
    /// Tables and views. It is a follower read, so it also works while the primary is down.
    Tables,
    /// The sizes of tables and indexes.
    Sizes,
}

pub(crate) fn is_listing(identity: &Identity) -> bool {
    identity.settings.iter().any(|(name, value)| (name.as_str(), value.as_str()) == LISTING_MARK)
}

/// The last queries' users and ids. A browser sends a request again by itself if a reused connection breaks.
#[derive(Default)]
pub(crate) struct RecentIds(Mutex<VecDeque<(Option<String>, String)>>);

impl RecentIds {
    /// False if the id is known.
    fn insert(&self, user: Option<&str>, id: &str) -> bool {
        let (mut recent, entry) = (self.0.lock(), (user.map(str::to_owned), id.to_owned()));
        if recent.contains(&entry) {
            return false;
        }
        recent.truncate(IDS_MAX - 1);
        recent.push_front(entry);
        true
    }
}

/// A caller whom the HTTP API has authenticated.
struct Authenticated {
    server: Arc<SqlServer>,
    is_operator: bool,
    is_listing: bool,
    is_gone: Arc<AtomicBool>,
    /// Set if another shard has the database.
    shard: Option<UnixStream>,
}

impl Authenticated {
    fn marked(&self, mut startup: Startup) -> Startup {
        startup.settings.extend(self.is_listing.then(|| (LISTING_MARK.0.to_owned(), LISTING_MARK.1.to_owned())));
        startup
    }
}

/// Ends the session when its request is dropped.
struct Hangup(Arc<AtomicBool>);

impl Drop for Hangup {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl SqlServer {
    /// Runs statements for a user, or else for an operator. Dropping the future is like closing a connection.
    pub async fn query(self: &Arc<Self>, user: Option<String>, query: SqlQuery) -> Result<SqlResults> {
        if query.id.as_ref().is_some_and(|id| !self.query_ids.insert(user.as_deref(), id)) {
            return Ok(exchange::repeated());
        }
        self.run_session(user, query, false).await
    }

    /// Lists a part of a database, with the privileges of a user or else of an operator. Safe to cancel.
    pub async fn list(self: &Arc<Self>, user: Option<String>, database: String, what: Listing) -> Result<SqlResults> {
        let sql = match what {
            Listing::Tables => include_str!("query/tables.sql"),
            Listing::Sizes => include_str!("query/sizes.sql"),
        };
        self.run_session(user, SqlQuery { database, sql: sql.to_owned(), id: None }, true).await
    }

    /// A database's sessions, as a user or else an operator may see them. Safe to cancel.
    pub async fn list_sessions(self: &Arc<Self>, user: Option<String>, database: String) -> Result<SqlSessions> {
        self.on_thread(|server| session_list::for_caller(server, user, database)).await
    }

    async fn run_session(
        self: &Arc<Self>,
        user: Option<String>,
        query: SqlQuery,
        is_listing: bool,
    ) -> Result<SqlResults> {
        let hangup = Hangup(Arc::default());
        let (is_operator, is_gone) = (user.is_none(), hangup.0.clone());
        let mut caller = Authenticated { server: self.clone(), is_operator, is_listing, is_gone, shard: None };
        self.on_thread(move |server| {
            let (mut exchange, began) = (Exchange::new(user.as_deref().unwrap_or(DEFAULT_USER), &query), server.now());
            if let Some((received, shard)) = lc_pg::serve(&mut exchange, &mut caller).zip(caller.shard) {
                relay(&received, &mut exchange, &shard, &caller.is_gone);
            }
            Ok(SqlResults { took_ms: (server.now() - began).as_secs_f64() * 1e3, ..exchange.results() })
        })
        .await
    }

    /// The names of the databases in all reachable shards, for a user or else an operator. Safe to cancel.
    pub async fn databases(self: &Arc<Self>, user: Option<String>) -> Result<SqlDatabases> {
        let all = self.on_thread(|server| Ok(shards::all_databases(server))).await?;
        let principal = user.map(|user| self.node.principal(&user, self.region()));
        let uncreated = all.iter().all(|it| it.name != "postgres").then_some(("postgres", 0));
        let mut usable: Vec<_> = all.iter().map(|it| (it.name.as_str(), it.oid)).chain(uncreated).collect();
        usable.retain(|(name, oid)| principal.as_ref().is_none_or(|it| it.sql_rights(name, *oid).may_connect()));
        let usable = usable.into_iter().map(|(name, _)| name.to_owned()).collect();
        Ok(SqlDatabases { databases: all.into_iter().map(|database| database.name).collect(), usable })
    }

    /// A database's statements with the longest mean time. Safe to cancel.
    pub async fn slowest(self: &Arc<Self>, database: String) -> Result<SqlStatements> {
        self.on_thread(|server| shards::slowest(server, database)).await
    }

    async fn on_thread<T: Send + 'static>(
        self: &Arc<Self>,
        run: impl FnOnce(&Arc<Self>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (sender, result) = tokio::sync::oneshot::channel();
        if !threads::spawn(self, Origin::Client, move |server| _ = sender.send(run(server))) {
            bail!(TOO_MANY_CONNECTIONS, "the node has too many SQL clients; nothing was executed");
        }
        result.await.map_err(|_| error!(INTERNAL_ERROR, "the SQL session has crashed; its outcome is unknown"))?
    }
}

/// Continues an exchange with another shard, until either side has ended.
fn relay(received: &[u8], exchange: &mut Exchange, mut shard: &UnixStream, is_gone: &AtomicBool) {
    // A shard that refuses the client may close the stream early. Its error can still be read.
    let _ = io::copy(&mut received.chain(&mut *exchange), &mut shard);
    while !is_gone.load(Ordering::Relaxed) {
        match io::copy(&mut shard.take(64 << 10), exchange).map_err(|error| error.kind()) {
            Ok(1..) | Err(ErrorKind::WouldBlock) => {}
            Ok(0) | Err(_) => return,
        }
    }
}

impl lc_pg::Server for Authenticated {
    fn now(&self) -> Duration {
        self.server.now()
    }

    fn random(&self) -> u64 {
        RealRandom.u64()
    }

    /// An [`Exchange`] sends no cancel request.
    fn cancel(&mut self, _: u32, _: u32) {}

    fn credentials(&mut self, _: &Startup) -> Result<Credentials> {
        self.server.runtime.block_on(self.server.node.check_offered()).map_err(databases::sql_error)?;
        Ok(Credentials::None)
    }

    fn passes_on(&mut self, startup: &Startup) -> Result<bool> {
        self.shard = shards::connect(&self.server, &self.marked(startup.clone()), self.is_operator, None)?;
        Ok(self.shard.is_some())
    }

    fn open(&mut self, startup: Startup) -> Result<(Session, Box<dyn Router>)> {
        let place = (self.server.region(), None);
        sign_in::open(&self.server, self.marked(startup), self.is_operator, place, Client::Http(self.is_gone.clone()))
    }
}
