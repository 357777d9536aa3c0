//! What a session needs from the program that runs it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use lc_sql_txn::{Partitions, StoredMaps};
use lc_sql_types::{Error, Result};
use serde::{Deserialize, Serialize};

use super::{Access, Monitor};
use crate::schema::{Cluster, RegionChange, Restrictions};

/// The stack of a session's thread. It holds the deepest statement that is accepted inside the deepest stored code,
/// also in an unoptimised build.
pub const STACK_BYTES: usize = (64 << 20) + super::NESTING_BYTES_MAX;

/// The cluster, as one session's user sees it.
pub trait Host {
    /// Microseconds since 1970.
    fn wall_micros(&self) -> i64;
    /// 64 unpredictable bits.
    fn random(&self) -> u64;
    /// All databases.
    fn databases(&self) -> Vec<DatabaseInfo>;
    /// The database of this name.
    fn database(&self, name: &str) -> Result<Option<DatabaseInfo>> {
        Ok(self.databases().into_iter().find(|it| it.name == name))
    }
    /// The users that the session's user may know of.
    fn users(&self) -> Vec<UserInfo>;
    /// The client's and the server's end of the connection, if it is one over TCP in PostgreSQL's protocol.
    fn addresses(&self) -> Option<[SocketAddr; 2]> {
        None
    }
    /// Whether the client uses TLS.
    fn is_encrypted(&self) -> bool {
        false
    }

    /// The most client sessions on this node, if there is a limit.
    fn connections_max(&self) -> Option<usize> {
        None
    }
    /// When the node started, in microseconds since 1970.
    fn start_micros(&self) -> Option<i64> {
        None
    }
    /// The user's privileges. Without them, everything is allowed.
    fn access(&self) -> Option<&dyn Access> {
        None
    }
    /// The receiver of finished statements.
    fn monitor(&self) -> Option<&dyn Monitor> {
        None
    }
    /// Makes a change if the user has the right to. It cannot be rolled back.
    fn change_database(&self, name: &str, change: DatabaseChange) -> Result<()>;
    /// The notices that the last change of another database's regions has caused in that database.
    fn take_notices(&self) -> Vec<Error> {
        Vec::new()
    }
    /// Reads a database from the node's archive. `check` fails once the statement is interrupted.
    fn past(&self, _database: &str, _time_ms: u64, _check: &dyn Fn() -> Result<()>) -> Result<Past> {
        Err(Error::unsupported("RESTORE on this server"))
    }
    /// Reads a database of which the user is an owner, as it is now.
    fn template(&self, _database: &str) -> Result<Past> {
        Err(Error::unsupported("a template database on this server"))
    }

    /// `None` if the server has no regions.
    fn cluster(&self) -> Option<&dyn Cluster> {
        None
    }
}

/// The thread of a session.
pub trait Thread: Send + Sync {
    /// Monotonic time.
    fn now(&self) -> Duration;
    /// Blocks until `limit` has passed, or until [`Thread::unpark`] is or was called.
    fn park(&self, limit: Duration);
    /// Wakes the thread. Any thread may call it.
    fn unpark(&self);
    /// Whether the client has disconnected. A running statement asks ten times a second.
    fn is_client_gone(&self) -> bool;
}

/// A change of the cluster's list of databases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DatabaseChange {
    /// Fails with 42P04 if the database exists.
    Create,
    /// Fails with 55006 while the database has sessions, unless they are to be ended.
    Drop {
        /// `WITH (FORCE)`.
        ends_sessions: bool,
    },
    /// Replaces [`DatabaseInfo::settings`].
    Settings(BTreeMap<String, String>),
    /// Calls [`Session::change_regions`](crate::Session::change_regions) in a new session of that database.
    Regions(RegionChange),
    /// Like `Create`. This and the following need format level 15.
    CreateWith {
        /// It gets all rights in the database.
        owner: Option<String>,
        /// See [`DatabaseInfo::settings`].
        settings: BTreeMap<String, String>,
    },
    /// Moves these rights to another user or role.
    Owner(String),
    /// Calls [`Session::restore_objects`](crate::Session::restore_objects) in a new session of that database.
    Restore {
        /// The database in the archive.
        source: String,
        /// Unix ms. `None` copies the running database, which is a template.
        time_ms: Option<u64>,
    },
}

/// A database at an earlier time, without the rows that have been erased since.
pub struct Past {
    /// Its description then.
    pub database: DatabaseInfo,
    /// Writes from this time on are left out, Unix ms.
    pub time_ms: u64,
    /// Its descriptors and rows.
    pub maps: Box<dyn StoredMaps>,
    /// The partitions that `maps` has.
    pub stored: Partitions,
    /// The regions that were allowed to store a partition then, and still are.
    pub restrictions: Restrictions,
    /// Why a table may have been restricted in a way that `restrictions` does not show. The argument is the time of
    /// its creation; `None` stands for any table.
    pub later_restriction: Box<dyn Fn(Option<u64>) -> Option<String>>,
    /// Whether the archive is known to have the writes of all nodes.
    pub is_complete: bool,
}

/// Among the settings of a database while `RESTORE DATABASE` fills it. No client may connect then, because a failed
/// restore drops the database. No statement can set it.
pub const IS_RESTORING: &str = "lightcone.is_restoring";

/// Some tools connect to it in order to create databases. New databases do not copy it, so it stays empty.
pub const EMPTY_TEMPLATE: &str = "template1";

/// A row of `pg_database`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DatabaseInfo {
    /// The same on every node.
    pub oid: u32,
    /// The name that clients connect to.
    pub name: String,
    /// The user who created it.
    pub owner: String,
    /// The defaults of new sessions, from `ALTER DATABASE … SET`, and the locale.
    pub settings: BTreeMap<String, String>,
}

/// A row of `pg_roles`.
#[derive(Clone, Debug)]
pub struct UserInfo {
    /// The same on every node.
    pub oid: u32,
    /// The name in the cluster's ACL.
    pub name: String,
    /// Whether the user may see and end other users' sessions.
    pub is_superuser: bool,
    /// `CREATEDB`.
    pub may_create_databases: bool,
    /// Whether the user is enabled.
    pub can_login: bool,
}

/// An authenticated client.
#[derive(Clone, Debug)]
pub struct Login {
    /// The user's name.
    pub user: String,
    /// The session's number: unique in the cluster, and below 2^31. A forwarded session has that of its client.
    pub pid: u32,
    /// The region to which the client has connected.
    pub region: String,
    /// The settings in the client's first message.
    pub settings: Vec<(String, String)>,
}
