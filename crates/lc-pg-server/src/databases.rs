//! The cluster's databases and users, as a session sees and changes them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_acl::DEFAULT_USER;
use lc_catalogue::{Change, Database, DatabaseChange as Step, DatabaseState};
use lc_env::{Clock, Random, RealRandom};
use lc_node::admin::{Refusal, RefusalKind};
use lc_sql::{Access, Cluster, DatabaseChange, DatabaseInfo, Host, Monitor, Past, UserInfo};
use lc_sql_types::{Error, Result, SqlState, bail, error};

use crate::access::ClusterAccess;
use crate::at_primary::{self, Work};
use crate::monitor::SessionMonitor;
use crate::partitions::PartitionTables;
use crate::peers::{self, Request};
use crate::sessions::{self, Client, Identity};
use crate::{SqlServer, restore, shards};

/// The database to which tools connect in order to create others. Its first client creates it.
const POSTGRES: &str = "postgres";
/// How long `DROP DATABASE` waits for clients that are disconnecting, as in PostgreSQL.
const SESSIONS_TIMEOUT: Duration = Duration::from_secs(5);
const DELETION_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct ClusterHost {
    server: Arc<SqlServer>,
    identity: Arc<Identity>,
    access: ClusterAccess,
    monitor: SessionMonitor,
    partitions: PartitionTables,
    /// See [`Host::take_notices`].
    notices: Cell<Vec<Error>>,
}

impl ClusterHost {
    pub fn new(server: &Arc<SqlServer>, identity: &Arc<Identity>) -> ClusterHost {
        ClusterHost {
            server: server.clone(),
            identity: identity.clone(),
            access: ClusterAccess::new(server, identity),
            monitor: SessionMonitor::new(server, identity),
            partitions: PartitionTables { server: server.clone(), identity: identity.clone() },
            notices: Cell::default(),
        }
    }

    fn at_primary(&self, name: &str, work: &Work) -> Result<()> {
        let (database, oid) = (name.to_owned(), find(&self.server, name)?.oid);
        let identity = Identity { database, oid, settings: Vec::new(), ..Identity::clone(&self.identity) };
        at_primary::request(&self.server, &Arc::new(identity), work).map(|notices| self.notices.set(notices))
    }

    /// An owner whose rules cover the database gets no grant, so that it loses the database together with these rules.
    fn create(&self, name: &str, named: Option<String>, settings: BTreeMap<String, String>) -> Result<()> {
        let needs_grant = !self.access.require_creation(name)? || named.is_some();
        named.iter().try_for_each(|owner| self.access.require_membership(owner))?;
        let owner = named.unwrap_or_else(|| self.access.current_role());
        create(&self.server, [&self.identity.user, &owner], name, settings)?;
        if !needs_grant {
            return Ok(());
        }
        let granted = self.access.transfer_database((name, find(&self.server, name)?.oid), None, &owner);
        granted.map_err(|error| error.with_hint("The database was created. Run ALTER DATABASE ... OWNER TO."))
    }
}

impl Host for ClusterHost {
    fn wall_micros(&self) -> i64 {
        self.server.clock.wall_micros() as i64
    }

    fn random(&self) -> u64 {
        RealRandom.u64()
    }

    fn connections_max(&self) -> Option<usize> {
        Some(self.server.settings.connections_max)
    }

    fn start_micros(&self) -> Option<i64> {
        Some(self.server.start_micros)
    }

    fn addresses(&self) -> Option<crate::socket::Addresses> {
        self.identity.addresses
    }

    fn is_encrypted(&self) -> bool {
        self.identity.is_encrypted
    }

    fn access(&self) -> Option<&dyn Access> {
        Some(&self.access)
    }

    fn monitor(&self) -> Option<&dyn Monitor> {
        Some(&self.monitor)
    }

    fn cluster(&self) -> Option<&dyn Cluster> {
        Some(&self.partitions)
    }

    fn databases(&self) -> Vec<DatabaseInfo> {
        shards::all_databases(&self.server)
    }

    fn database(&self, name: &str) -> Result<Option<DatabaseInfo>> {
        shards::database(&self.server, name)
    }

    fn past(&self, database: &str, time_ms: u64, check: &dyn Fn() -> Result<()>) -> Result<Past> {
        restore::past(&self.server, database, time_ms, check)
    }

    fn template(&self, name: &str) -> Result<Past> {
        if shards::owner(&self.server, name)?.is_some() {
            let hint = "The name of a database determines its shard. Choose another name, or copy it with pg_dump.";
            return Err(Error::unsupported("a template in another shard").with_hint(hint));
        }
        self.access.require_owner(name)?;
        let (database, oid) = (name.to_owned(), oid_for_client(&self.server, name)?);
        let identity = Arc::new(Identity { database, oid, settings: Vec::new(), ..Identity::clone(&self.identity) });
        let session = sessions::open(&self.server, &identity, Client::Nested(self.server.sessions.of_this_thread()))?;
        session.into_template(self.database(name)?.ok_or_else(|| shards::missing(&self.server, name))?)
    }

    fn users(&self) -> Vec<UserInfo> {
        self.access.users()
    }

    fn take_notices(&self) -> Vec<Error> {
        self.notices.take()
    }

    fn change_database(&self, name: &str, change: DatabaseChange) -> Result<()> {
        let (server, user) = (&self.server, &self.identity.user);
        if let Some(shard) = shards::owner(server, name)? {
            return shards::change(server, shard, &self.identity, name, change);
        }
        if !matches!(change, DatabaseChange::Create | DatabaseChange::CreateWith { .. }) {
            self.access.require_owner(name)?;
        }
        match change {
            DatabaseChange::Create => self.create(name, None, BTreeMap::new()),
            DatabaseChange::CreateWith { owner, settings } => self.create(name, owner, settings),
            DatabaseChange::Owner(owner) => {
                let database = find(server, name)?;
                self.access.require_membership(&owner)?;
                self.access.transfer_database((name, database.oid), Some(&database.owner), &owner)?;
                propose(server, user, name, database.oid, Step::Owner(owner))
            }
            DatabaseChange::Settings(settings) => {
                propose(server, user, name, find(server, name)?.oid, Step::Settings(settings))
            }
            DatabaseChange::Regions(change) => self.at_primary(name, &Work::Regions(change)),
            DatabaseChange::Restore { source, time_ms } => self.at_primary(name, &Work::Restore { source, time_ms }),
            DatabaseChange::Drop { ends_sessions } => {
                self.access.require_drop(name)?;
                let (oid, request) = (find(server, name)?.oid, Request::IsUnused { database: name.to_owned() });
                let is_unused = || !peers::ask_all(server, &request).contains(&Some(false));
                if !ends_sessions && !server.wait_until(SESSIONS_TIMEOUT, is_unused) {
                    bail!(OBJECT_IN_USE, "database \"{name}\" is being accessed by other users");
                }
                propose(server, user, name, oid, Step::Drop)
            }
        }
    }
}

/// Whether this database still exists.
pub(crate) fn is_open(server: &SqlServer, name: &str, oid: u32) -> bool {
    find(server, name).is_ok_and(|database| database.oid == oid)
}

/// The database that a client has named.
pub(crate) fn oid_for_client(server: &Arc<SqlServer>, name: &str) -> Result<u32> {
    if [POSTGRES, lc_sql::EMPTY_TEMPLATE].contains(&name)
        && find(server, name).is_err_and(|error| error.state == SqlState::INVALID_CATALOG_NAME)
    {
        match create(server, [DEFAULT_USER; 2], name, BTreeMap::new()) {
            // Another client was faster, perhaps on another node.
            Err(error) if error.state == SqlState::DUPLICATE_DATABASE => {
                _ = server.wait_until(peers::TIMEOUT, || find(server, name).is_ok())
            }
            outcome => outcome?,
        }
    }
    let database = find(server, name)?;
    if database.settings.contains_key(lc_sql::IS_RESTORING) {
        return Err(error!(CANNOT_CONNECT_NOW, "database \"{name}\" is being restored or copied")
            .with_hint("If the statement that created it is no longer running, drop it and repeat that statement."));
    }
    Ok(database.oid)
}

fn find(server: &SqlServer, name: &str) -> Result<Database> {
    let found = server.node.catalogue().database(name).filter(|database| database.state == DatabaseState::Open);
    found.ok_or_else(|| shards::missing(server, name))
}

fn create(
    server: &Arc<SqlServer>,
    [user, owner]: [&str; 2],
    name: &str,
    settings: BTreeMap<String, String>,
) -> Result<()> {
    let is_deleted = || server.node.catalogue().database(name).is_none_or(|it| it.state != DatabaseState::Dropped);
    if !server.wait_until(DELETION_TIMEOUT, is_deleted) {
        bail!(OBJECT_IN_USE, "the rows of the dropped database \"{name}\" are not deleted yet; retry later");
    }
    let step = Step::Create { owner: owner.to_owned(), policy: Box::new(server.node.new_policy()), settings };
    propose(server, user, name, oid_from(RealRandom.u64() as u32), step)
}

/// Returns once the change is in force on every reachable node.
pub(crate) fn propose(server: &Arc<SqlServer>, user: &str, name: &str, oid: u32, change: Step) -> Result<()> {
    let proposal = server.node.propose(user, Change::Database { name: name.to_owned(), oid, change });
    let version = server.runtime.block_on(proposal).map_err(|refusal| match refusal.kind {
        RefusalKind::Exists => error!(DUPLICATE_DATABASE, "database \"{name}\" already exists"),
        _ => sql_error(refusal),
    })?;
    peers::ask_all::<bool>(server, &Request::AwaitCatalogue { version });
    Ok(())
}

pub(crate) fn sql_error(refusal: Refusal) -> Error {
    let state = match refusal.kind {
        RefusalKind::NoSuchTable => SqlState::INVALID_CATALOG_NAME,
        RefusalKind::Invalid => SqlState::INVALID_PARAMETER_VALUE,
        RefusalKind::Policy | RefusalKind::NotYet | RefusalKind::NotOffered => SqlState::FEATURE_NOT_SUPPORTED,
        RefusalKind::Unknown => SqlState::STATEMENT_COMPLETION_UNKNOWN,
        _ => SqlState::CANNOT_CONNECT_NOW,
    };
    Error::new(state, refusal.text)
}

/// An oid far above those of tables, and positive as an `int4`.
pub(crate) fn oid_from(bits: u32) -> u32 {
    bits >> 2 | 1 << 30
}
