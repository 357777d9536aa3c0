//! Runs a session's reads and writes with the node's driver, on the session's own thread.

use std::sync::Arc;
use std::time::Duration;

use lc_db::{Caller, Error};
use lc_env::Clock;
use lc_node::{ClientInfo, Connection};
use lc_sql_storage::{Driver, NodeStorage, Release, Work};
use lc_sql_txn::Waiter;

use crate::SqlServer;
use crate::sessions::Entry;
use crate::threads::uncontained;

struct NodeDriver {
    server: Arc<SqlServer>,
    connection: Connection,
    caller: Caller,
    session: Option<Arc<Entry>>,
}

pub(crate) fn connect(server: &SqlServer) -> Connection {
    server.node.0.connect(ClientInfo { address: "sql".to_owned(), ..ClientInfo::default() })
}

/// A database's storage, for a session or else for the node itself. Sessions check their user's rights themselves.
pub(crate) fn storage(server: &Arc<SqlServer>, database: &str, session: Option<Arc<Entry>>) -> NodeStorage {
    let driver =
        NodeDriver { server: server.clone(), connection: connect(server), caller: Caller::unaudited(), session };
    NodeStorage::new(Box::new(driver), database)
}

impl Driver for NodeDriver {
    fn perform(&mut self, release: Release, work: &mut Work<'_>) -> Result<(), Error> {
        let NodeDriver { server, connection, caller, .. } = self;
        let result = loop {
            match uncontained(|| connection.step(|connection| work(caller, connection))) {
                Some(result) => break result,
                None => server.runtime.block_on(connection.wait()),
            }
        };
        match release {
            Release::Await => server.runtime.block_on(connection.release(result))?,
            Release::Skip => result.into_buffered().0,
        }
    }

    fn check_interrupt(&self) -> lc_sql_types::Result<()> {
        self.session.as_ref().and_then(|it| it.process()).map_or(Ok(()), |process| process.check_interrupt())
    }

    fn pause(&mut self, duration: Duration) {
        lc_env::pause(duration);
    }

    fn wall_ms(&self) -> u64 {
        self.server.clock.wall_ms()
    }
}
