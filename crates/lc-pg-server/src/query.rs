//! SQL for the HTTP API. A query is an ordinary session, whose client is a buffer.

mod exchange;

use std::io::{self, ErrorKind, Read};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lc_acl::DEFAULT_USER;
use lc_api::sql::{SqlDatabases, SqlQuery, SqlResults, SqlStatements};
use lc_env::{Random, RealRandom};
use lc_pg::{Credentials, Router, Startup};
use lc_sql::Session;
use lc_sql_types::{Result, bail, error};

use crate::sessions::Client;
use crate::threads::{self, Origin};
use crate::{SqlServer, databases, shards, sign_in};
use exchange::Exchange;

/// A caller whom the HTTP API has authenticated.
struct Authenticated {
    server: Arc<SqlServer>,
    is_operator: bool,
    is_gone: Arc<AtomicBool>,
    /// Set if another shard has the database.
    shard: Option<UnixStream>,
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
        let hangup = Hangup(Arc::default());
        let mut caller =
            Authenticated { server: self.clone(), is_operator: user.is_none(), is_gone: hangup.0.clone(), shard: None };
        self.on_thread(move |server| {
            let (mut exchange, began) = (Exchange::new(user.as_deref().unwrap_or(DEFAULT_USER), &query), server.now());
            if let Some((received, shard)) = lc_pg::serve(&mut exchange, &mut caller).zip(caller.shard) {
                relay(&received, &mut exchange, &shard, &caller.is_gone);
            }
            Ok(SqlResults { took_ms: (server.now() - began).as_secs_f64() * 1e3, ..exchange.results() })
        })
        .await
    }

    /// The names of the databases in all reachable shards. Safe to cancel.
    pub async fn databases(self: &Arc<Self>) -> Result<SqlDatabases> {
        let all = self.on_thread(|server| Ok(shards::all_databases(server))).await?;
        Ok(SqlDatabases { databases: all.into_iter().map(|database| database.name).collect() })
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
        self.shard = shards::connect(&self.server, startup, self.is_operator, None)?;
        Ok(self.shard.is_some())
    }

    fn open(&mut self, startup: Startup) -> Result<(Session, Box<dyn Router>)> {
        let place = (self.server.region(), None);
        sign_in::open(&self.server, startup, self.is_operator, place, Client::Http(self.is_gone.clone()))
    }
}
