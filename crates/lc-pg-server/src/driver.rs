//! Runs a session's reads and writes with the node's driver, on the session's own thread.

use std::sync::Arc;
use std::time::Duration;

use lc_db::{Caller, Error, Host};
use lc_env::Clock;
use lc_node::{ClientInfo, Connection, OPERATOR};
use lc_sql_storage::{Driver, NodeStorage, Release, Work};

use crate::SqlServer;
use crate::sessions::Identity;
use crate::threads::uncontained;

struct NodeDriver {
    server: Arc<SqlServer>,
    connection: Connection,
    caller: Caller,
    client: Option<Arc<Identity>>,
    /// The epoch of the users from which the caller's permissions are.
    access_epoch: Option<u64>,
}

pub(crate) fn connect(server: &SqlServer) -> Connection {
    server.node.0.connect(ClientInfo { address: "sql".to_owned(), ..ClientInfo::default() })
}

/// A database's storage, for a client or else for the node itself.
pub(crate) fn storage(server: &Arc<SqlServer>, database: &str, client: Option<Arc<Identity>>) -> NodeStorage {
    let connection = connect(server);
    let mut caller = client.as_ref().map_or_else(|| Caller::system(OPERATOR), |client| Caller::user(&client.user));
    caller.omit_reads_from_audit();
    NodeStorage::new(
        Box::new(NodeDriver { server: server.clone(), connection, caller, client, access_epoch: None }),
        database,
    )
}

impl Driver for NodeDriver {
    fn perform(&mut self, release: Release, work: &mut Work<'_>) -> Result<(), Error> {
        let NodeDriver { server, connection, caller, client, access_epoch } = self;
        let epoch = server.node.0.access_epoch();
        if access_epoch.replace(epoch) != Some(epoch)
            && let Some(client) = client
        {
            caller.set_principal(server.node.principal(&client.user, &client.region));
        }
        let result = loop {
            match uncontained(|| connection.step(|connection| work(caller, connection))) {
                Some(result) => break result,
                None => server.runtime.block_on(connection.wait()),
            }
        };
        server.node.audit(caller);
        match release {
            Release::Await => server.runtime.block_on(connection.release(result))?,
            Release::Skip => result.into_buffered().0,
        }
    }

    fn pause(&mut self, duration: Duration) {
        lc_env::pause(duration);
    }

    fn wall_ms(&self) -> u64 {
        self.server.clock.wall_ms()
    }
}
