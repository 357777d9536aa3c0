//! The cluster's databases and users, as a session sees and changes them.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use lc_acl::{DEFAULT_USER, Right};
use lc_catalogue::{Change, Database, DatabaseChange as Step, DatabaseState};
use lc_db::Host as _;
use lc_env::{Clock, Random, RealRandom};
use lc_node::admin::{Refusal, RefusalKind};
use lc_sql::{DatabaseChange, DatabaseInfo, Host, UserInfo};
use lc_sql_types::{Error, Result, SqlState, bail, error};
use sha2::{Digest, Sha256};

use crate::SqlServer;
use crate::peers::{self, Request};
use crate::sessions::Identity;

/// The database to which tools connect in order to create others. Its first client creates it.
const POSTGRES: &str = "postgres";
/// The oid of the user that owns PostgreSQL's catalog.
const DEFAULT_USER_OID: u32 = 10;
/// How long `DROP DATABASE` waits for clients that are disconnecting, as in PostgreSQL.
const SESSIONS_TIMEOUT: Duration = Duration::from_secs(5);
const DELETION_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct ClusterHost {
    server: Arc<SqlServer>,
    identity: Arc<Identity>,
    /// The last epoch of the users in which this one could write.
    writable_in: Cell<Option<u64>>,
}

impl ClusterHost {
    pub fn new(server: &Arc<SqlServer>, identity: &Arc<Identity>) -> ClusterHost {
        ClusterHost { server: server.clone(), identity: identity.clone(), writable_in: Cell::new(None) }
    }

    fn is_superuser(&self, user: &str) -> bool {
        let principal = self.server.node.principal(user, &self.identity.region);
        principal.is_superuser() || principal.has_right(Right::Admin)
    }
}

impl Host for ClusterHost {
    fn wall_micros(&self) -> i64 {
        self.server.clock.wall_micros() as i64
    }

    fn random(&self) -> u64 {
        RealRandom.u64()
    }

    fn check_writable(&self) -> Result<()> {
        if self.may_write() {
            Ok(())
        } else {
            self.identity.require(&self.server, "sql", &self.identity.database, true)
        }
    }

    fn may_write(&self) -> bool {
        let epoch = Some(self.server.node.0.access_epoch());
        if self.writable_in.get() != epoch && self.identity.check(&self.server, &self.identity.database, true).is_ok() {
            self.writable_in.set(epoch);
        }
        self.writable_in.get() == epoch
    }

    fn databases(&self) -> Vec<DatabaseInfo> {
        let catalogue = self.server.node.catalogue();
        let open = catalogue.databases().filter(|(_, database)| database.state == DatabaseState::Open);
        open.map(|(name, Database { oid, owner, settings, .. })| DatabaseInfo {
            oid,
            name: name.to_owned(),
            owner,
            settings,
        })
        .collect()
    }

    fn users(&self) -> Vec<UserInfo> {
        let (access, own) = (self.server.node.0.access(), self.identity.user.as_str());
        let sees_all = self.is_superuser(own);
        let users =
            access.directory().users().into_iter().filter(|(name, _)| sees_all || [own, DEFAULT_USER].contains(name));
        let info = |(name, user): (&str, &lc_acl::User)| {
            let hash = Sha256::digest(name);
            let oid = if name == DEFAULT_USER {
                DEFAULT_USER_OID
            } else {
                oid_from(u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]))
            };
            UserInfo { oid, name: name.to_owned(), is_superuser: self.is_superuser(name), can_login: user.on }
        };
        users.map(info).collect()
    }

    fn change_database(&self, name: &str, change: DatabaseChange) -> Result<()> {
        let (server, user) = (&self.server, &self.identity.user);
        self.identity.require(server, "change of a SQL database", name, true)?;
        match change {
            DatabaseChange::Create => create(server, user, name),
            DatabaseChange::Settings(settings) => {
                propose(server, user, name, find(server, name)?.oid, Step::Settings(settings))
            }
            DatabaseChange::Drop { ends_sessions } => {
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
    if name == POSTGRES && find(server, name).is_err() {
        match create(server, DEFAULT_USER, name) {
            // Another client was faster, perhaps on another node.
            Err(error) if error.state == SqlState::DUPLICATE_DATABASE => {
                _ = server.wait_until(peers::TIMEOUT, || find(server, name).is_ok())
            }
            outcome => outcome?,
        }
    }
    Ok(find(server, name)?.oid)
}

fn find(server: &SqlServer, name: &str) -> Result<Database> {
    let found = server.node.catalogue().database(name).filter(|database| database.state == DatabaseState::Open);
    found.ok_or_else(|| error!(INVALID_CATALOG_NAME, "database \"{name}\" does not exist"))
}

fn create(server: &Arc<SqlServer>, user: &str, name: &str) -> Result<()> {
    let is_deleted = || server.node.catalogue().database(name).is_none_or(|it| it.state != DatabaseState::Dropped);
    if !server.wait_until(DELETION_TIMEOUT, is_deleted) {
        bail!(
            OBJECT_IN_USE,
            "the primary of the dropped database \"{name}\" has not deleted its rows yet; retry later"
        );
    }
    let step = Step::Create { owner: user.to_owned(), policy: Box::new(server.node.new_policy()) };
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
fn oid_from(bits: u32) -> u32 {
    bits >> 2 | 1 << 30
}
