//! A session's user: its privileges in the region of its client, its changes of other users, and its audit records.

use std::cell::{Ref, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;

use lc_acl::{DEFAULT_USER, Directory, Edit, EditKind, Grants, PUBLIC_ROLE, Privileges, Right, Securable, UserChange};
use lc_db::{Host, Principal, SqlRights};
use lc_node::OPERATOR;
use lc_policy::{sql_partition_table, sql_table};
use lc_sql::{Access, Hashes, Use, UserInfo};
use lc_sql_txn::Partition;
use lc_sql_types::{Error, Result, error};
use sha2::{Digest, Sha256};

use crate::databases::{oid_from, sql_error};
use crate::peers::{self, Request};
use crate::sessions::Identity;
use crate::{SqlServer, hashes};

/// The oid of the user that owns PostgreSQL's catalog.
const DEFAULT_USER_OID: u32 = 10;

pub(crate) struct ClusterAccess {
    server: Arc<SqlServer>,
    identity: Arc<Identity>,
    /// From `SET ROLE`.
    role: RefCell<Option<String>>,
    /// Whether `role` is the owner of a `SECURITY DEFINER` function.
    is_definer: std::cell::Cell<bool>,
    uncommitted: RefCell<Uncommitted>,
    cached: RefCell<Cached>,
}

/// The transaction's edits of users.
#[derive(Default)]
struct Uncommitted {
    edits: Vec<Edit>,
    /// The users after them, and the epoch of the node's users to which they were applied.
    after: Option<(u64, Arc<Directory>)>,
}

/// Valid during one epoch of the node's users.
#[derive(Default)]
struct Cached {
    epoch: Option<u64>,
    rights: SqlRights,
    is_audited: bool,
    /// The roles whose objects the session owns.
    roles: BTreeSet<String>,
}

impl Identity {
    /// The name in the audit log.
    pub fn audited_name(&self) -> &str {
        if self.is_operator { OPERATOR } else { &self.user }
    }

    /// Whether the user's permissions pass a test. No rule limits an operator.
    pub fn may(&self, server: &SqlServer, test: impl FnOnce(&Principal) -> bool) -> bool {
        self.is_operator || test(&server.node.principal(&self.user, &self.region))
    }

    /// The error for a user who may not read, or else change, a database.
    pub fn refusal(&self, server: &SqlServer, database: &str, writes: bool) -> Error {
        let (verb, rules) = if writes { ("change", "+@read +@write") } else { ("read", "+@read") };
        let why = match server.node.principal(&self.user, &self.region).check_enabled() {
            Ok(()) => format!("No rule lets user {} {verb} it in {}", self.user, self.region),
            Err(barred) => barred.to_string(),
        };
        error!(INSUFFICIENT_PRIVILEGE, "permission denied for database \"{database}\"")
            .with_detail(format!("{why}."))
            .with_hint(format!("The user needs a GRANT, or the rules {rules} ~{}:*", sql_table(database)))
    }
}

/// Only key patterns apply to a database that does not exist.
fn rights_in(server: &SqlServer, principal: &Principal, database: &str) -> SqlRights {
    let open = server.node.catalogue().database(database).filter(|it| it.state == lc_catalogue::DatabaseState::Open);
    principal.sql_rights(database, open.map_or(0, |database| database.oid))
}

pub(crate) fn may_connect(server: &SqlServer, identity: &Identity) -> bool {
    identity.may(server, |user| rights_in(server, user, &identity.database).may_connect())
}

pub(crate) fn is_superuser(principal: &Principal) -> bool {
    principal.is_superuser() || principal.has_right(Right::Admin)
}

impl ClusterAccess {
    pub fn new(server: &Arc<SqlServer>, identity: &Arc<Identity>) -> ClusterAccess {
        ClusterAccess {
            server: server.clone(),
            identity: identity.clone(),
            role: RefCell::default(),
            is_definer: Default::default(),
            uncommitted: RefCell::default(),
            cached: RefCell::default(),
        }
    }

    /// The permissions of a user, or of a member that has nothing but this role.
    fn principal_of(&self, role: &str) -> Arc<Principal> {
        let (directory, region) = (self.directory(), &self.identity.region);
        let is_user = directory.user(role).is_some();
        if is_user && self.uncommitted.borrow().edits.is_empty() {
            return self.server.node.principal(role, region);
        }
        let directory = if is_user { directory } else { Arc::new(directory.with_only_role(role)) };
        let jurisdictions = self.server.node.catalogue().region(region).map(|it| it.jurisdictions.clone());
        Arc::new(Principal::new(&directory, role, region, &jurisdictions.unwrap_or_default()))
    }

    /// The permissions of the session's user. A dropped user has none, even if a role has taken its name.
    fn user(&self) -> Arc<Principal> {
        let Identity { user, region, .. } = &*self.identity;
        if self.directory().user(user).is_some() {
            self.principal_of(user)
        } else {
            self.server.node.principal(user, region)
        }
    }

    fn user_is_superuser(&self) -> bool {
        self.identity.is_operator || is_superuser(&self.user())
    }

    fn can_act_as(&self, role: &str) -> bool {
        self.is_definer.get() || self.may_assume(role)
    }

    /// Whether the session's permissions pass a test. A role that its user may not assume, or no longer, has none.
    fn may(&self, test: impl Fn(&Principal) -> bool) -> bool {
        match &*self.role.borrow() {
            None => self.identity.is_operator || test(&self.user()),
            Some(role) => self.can_act_as(role) && test(&self.principal_of(role)),
        }
    }

    fn rights(&self, database: &str) -> SqlRights {
        match &*self.role.borrow() {
            None if self.identity.is_operator => SqlRights::owner(),
            None => rights_in(&self.server, &self.user(), database),
            Some(role) if self.can_act_as(role) => rights_in(&self.server, &self.principal_of(role), database),
            Some(_) => SqlRights::default(),
        }
    }

    /// The role of `SET ROLE`, or else the user.
    pub fn current_role(&self) -> String {
        self.role.borrow().clone().unwrap_or_else(|| self.identity.user.clone())
    }

    /// Fails unless the session may create this database. True if its rules already give it all rights there.
    pub fn require_creation(&self, database: &str) -> Result<bool> {
        let is_owner = self.require_owner(database);
        if self.may(Principal::may_create_databases) { Ok(is_owner.is_ok()) } else { is_owner.map(|()| true) }
    }

    /// Fails unless the session may give a database to this role.
    pub fn require_membership(&self, role: &str) -> Result<()> {
        if self.directory().rules(role).is_none() || role == PUBLIC_ROLE {
            return Err(error!(UNDEFINED_OBJECT, "role \"{role}\" does not exist"));
        }
        let is_member = self.is_superuser() || self.is_member(role);
        if is_member { Ok(()) } else { Err(error!(INSUFFICIENT_PRIVILEGE, "must be member of role \"{role}\"")) }
    }

    /// Gives a role all rights in a database, and takes them from its previous owner.
    pub fn transfer_database(&self, (name, oid): (&str, u32), from: Option<&str>, to: &str) -> Result<()> {
        let mut all = Grants::default();
        all.add(&Grants::database(name, oid), Securable::DATABASE.id, Privileges::OWNER);
        let from = from.filter(|from| self.directory().rules(from).is_some());
        let edit = |(name, grants): (&str, bool)| Edit {
            kind: EditKind::Alter,
            name: name.to_owned(),
            rules: all.rules(grants),
        };
        self.change_users(from.map(|from| (from, false)).into_iter().chain([(to, true)]).map(edit).collect())
    }

    /// Fails unless the user may create, alter and drop a database.
    pub fn require_owner(&self, database: &str) -> Result<()> {
        let is_owner = self.rights(database).everywhere().intersects(Privileges::OWNER);
        if is_owner { Ok(()) } else { Err(self.identity.refusal(&self.server, database, true)) }
    }

    pub fn require_drop(&self, database: &str) -> Result<()> {
        if self.rights(database).may_drop() {
            return Ok(());
        }
        let error = error!(INSUFFICIENT_PRIVILEGE, "permission denied to drop database \"{database}\"");
        Err(error.with_hint("Like FLUSHDB, it is @dangerous. The database's owner may drop it too."))
    }

    /// The users and roles that the user may know of.
    pub fn users(&self) -> Vec<UserInfo> {
        let (directory, own, sees_all) = (self.directory(), self.identity.user.as_str(), self.user_is_superuser());
        let roles = directory
            .roles()
            .keys()
            .map(String::as_str)
            .filter(|name| directory.user(name).is_none() && *name != PUBLIC_ROLE);
        let database = Grants::database(&self.identity.database, self.identity.oid);
        let owns_database = self.everywhere().intersects(Privileges::OWNER);
        let has_grant =
            |name: &str| directory.rules(name).is_some_and(|it| it.grants.iter().any(|it| it.0 == database));
        let is_visible = |name: &&str| {
            sees_all
                || owns_database && has_grant(name)
                || [own, DEFAULT_USER].contains(name)
                || directory.user(own).is_some_and(|it| it.roles.contains(*name))
        };
        let info = |name: &str| {
            let hash = Sha256::digest(name);
            let oid = oid_from(u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]));
            UserInfo {
                oid: if name == DEFAULT_USER { DEFAULT_USER_OID } else { oid },
                name: name.to_owned(),
                is_superuser: name == own && sees_all
                    || directory.user(name).is_some() && is_superuser(&self.principal_of(name)),
                may_create_databases: directory.rules(name).is_some_and(|it| {
                    it.grants.on(Grants::CLUSTER, Securable::DATABASE.id).intersects(Privileges::CREATE)
                }),
                can_login: directory.user(name).is_some_and(|user| user.on),
            }
        };
        directory.users().into_keys().chain(roles).filter(is_visible).map(info).collect()
    }

    fn current(&self) -> Ref<'_, Cached> {
        let epoch = Some(self.server.node.0.access_epoch());
        if self.cached.borrow().epoch != epoch {
            let (rights, own) = (self.rights(&self.identity.database), self.current_role());
            let roles = if self.can_act_as(&own) { lc_sql::roles_of(&self.directory(), &own) } else { BTreeSet::new() };
            let is_audited =
                self.server.node.0.access().audited.as_ref().is_some_and(|it| !it.tables.restricted().is_empty());
            self.cached.replace(Cached { epoch, rights, is_audited, roles });
        }
        self.cached.borrow()
    }

    fn has_admin_right(&self) -> bool {
        // A superuser can assume any role or grant it to itself, but must not gain this right by it.
        let test = |it: &Principal| it.has_right(Right::Admin);
        self.identity.may(&self.server, test) && self.may(test)
    }
}

impl Access for ClusterAccess {
    fn act_as(&self, role: Option<&str>, is_definer: bool) {
        if self.is_definer.replace(is_definer) != is_definer || self.role.borrow().as_deref() != role {
            self.role.replace(role.map(str::to_owned));
            self.cached.take();
        }
    }

    fn preview(&self, edits: Vec<Edit>) {
        self.uncommitted.replace(Uncommitted { edits, after: None });
        self.cached.take();
    }

    fn may_assume(&self, role: &str) -> bool {
        let directory = self.directory();
        lc_sql::roles_of(&directory, &self.identity.user).contains(role)
            || directory.rules(role).is_some() && self.user_is_superuser()
    }

    fn is_member(&self, role: &str) -> bool {
        self.current().roles.contains(role)
    }

    fn everywhere(&self) -> Privileges {
        self.current().rights.everywhere()
    }

    fn privileges(&self, object: Securable) -> Privileges {
        self.current().rights.privileges(object)
    }

    fn privileges_of(&self, role: &str, (database, oid): (&str, u32), object: Securable) -> Privileges {
        if (role, database) == (&self.current_role(), &self.identity.database) {
            return self.privileges(object);
        }
        self.principal_of(role).sql_rights(database, oid).privileges(object)
    }

    fn is_admin(&self) -> bool {
        // Without a token, the admin API is open too.
        self.has_admin_right() || !self.server.settings.has_admin_token && self.is_superuser()
    }

    fn is_superuser(&self) -> bool {
        self.may(is_superuser)
    }

    fn directory(&self) -> Arc<Directory> {
        let epoch = self.server.node.0.access_epoch();
        let committed = self.server.node.0.access().shared_directory();
        let Uncommitted { edits, after } = &mut *self.uncommitted.borrow_mut();
        if edits.is_empty() {
            return committed;
        }
        after.take_if(|(applied_at, _)| *applied_at != epoch);
        // If another session has made the edits invalid, the commit fails.
        let apply = || committed.apply(&UserChange::Edit(edits.clone()), true).map_or(committed.clone(), Arc::new);
        after.get_or_insert_with(|| (epoch, apply())).1.clone()
    }

    fn is_dropped(&self, database: &str) -> bool {
        let (catalogue, name) = (self.server.node.catalogue(), database.split('/').next().unwrap_or_default());
        // Another shard may have it.
        catalogue.database(name).map_or(catalogue.shard().is_none(), |it| Grants::database(name, it.oid) != database)
    }

    fn change_users(&self, edits: Vec<Edit>) -> Result<()> {
        let (node, change) = (&self.server.node, UserChange::Edit(edits));
        let change = node.change_users(self.identity.audited_name(), change, self.has_admin_right());
        self.server.runtime.block_on(change).map_err(sql_error)?;
        peers::ask_all::<bool>(&self.server, &Request::AwaitCatalogue { version: node.catalogue().version() });
        Ok(())
    }

    fn is_audited(&self) -> bool {
        self.current().is_audited
    }

    fn audit(&self, table: &str, partition: Partition, how: Use) {
        let counts = [Use::Read, Use::Write, Use::Refused].map(|it| u64::from(it == how));
        let partition = sql_partition_table(&self.identity.database, partition.0);
        self.server.node.audit_statement(self.identity.audited_name(), &partition, table, counts);
    }

    fn regions_of_keys(&self, table: &str) -> Option<Vec<String>> {
        hashes::regions(&self.server.node.tables(), table)
    }

    fn hashes(&self, table: &str, progress: &mut dyn FnMut(usize) -> Result<()>) -> Result<Hashes> {
        if self.role.borrow().is_some() {
            return Err(Error::unsupported("redis_hashes after SET ROLE"));
        }
        hashes::read(&self.server, &self.identity, table, progress)
    }
}
