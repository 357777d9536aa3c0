//! The role as which a session acts, and what the node says about its privileges.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_acl::{Directory, Edit, Privileges, Securable};
use lc_sql_syntax::ast::RoleName;
use lc_sql_syntax::quote_ident;
use lc_sql_txn::Partition;
use lc_sql_types::{Result, error};

use super::{COPY_RESTRICTED, State};
use crate::schema::Header;

/// The role whose members may do everything in the current database.
pub(crate) const OWNER_ROLE: &str = "pg_database_owner";

/// Redis hashes by key.
pub type Hashes = BTreeMap<String, BTreeMap<String, String>>;

/// The cluster's users and audit log, for one session. Without them, a session may do everything.
pub trait Access {
    /// From now on, the privileges are those of this role, or else those of the user. With `is_definer`, the role owns
    /// a `SECURITY DEFINER` function, and the user need not be its member.
    fn act_as(&self, role: Option<&str>, is_definer: bool);
    /// From now on, the session sees the users as if these uncommitted edits were made.
    fn preview(&self, edits: Vec<Edit>);
    /// Whether the user may run `SET ROLE` for this role.
    fn may_assume(&self, role: &str) -> bool;
    /// Whether the session acts as this role, or as a member of it.
    fn is_member(&self, role: &str) -> bool;
    /// The user's privileges on every object of the session's database.
    fn everywhere(&self) -> Privileges;
    /// The user's privileges on one of them.
    fn privileges(&self, object: Securable) -> Privileges;
    /// The privileges of any user or role, in the database with this name and oid.
    fn privileges_of(&self, role: &str, database: (&str, u32), object: Securable) -> Privileges;
    /// Whether the user may change the dials of tables.
    fn is_admin(&self) -> bool;
    /// Whether the user may see and change other users.
    fn is_superuser(&self) -> bool;
    /// All users and roles.
    fn directory(&self) -> Arc<Directory>;
    /// Whether a database that a grant names is known to be dropped.
    fn is_dropped(&self, database: &str) -> bool;
    /// Returns once the edits are in force on every reachable node.
    fn change_users(&self, edits: Vec<Edit>) -> Result<()>;
    /// Whether the audit log is on, and some table is restricted.
    fn is_audited(&self) -> bool;
    /// Counts a statement in the audit log, if the partition is restricted.
    fn audit(&self, table: &str, partition: Partition, how: Use);
    /// The hashes of a table of the Redis protocol. `progress` gets the bytes of each step, and may end the read.
    fn hashes(&self, table: &str, progress: &mut dyn FnMut(usize) -> Result<()>) -> Result<Hashes>;
    /// The regions that may store all keys of such a table and of its partitions. `None` if none is restricted.
    fn regions_of_keys(&self, table: &str) -> Option<Vec<String>>;
}

/// What a statement has done with a table. Of several, the last variant counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    /// It has read rows.
    Read,
    /// It has changed rows or the definition, even if it is rolled back.
    Write,
    /// It lacked a privilege, or the placement forbade it.
    Refused,
}

impl State {
    /// The privileges of the current role.
    pub fn access(&self) -> Option<&dyn Access> {
        let definer = self.code.definer.as_deref();
        self.host.access().inspect(|access| access.act_as(definer.or(self.settings.role.as_deref()), definer.is_some()))
    }

    /// `current_user`.
    pub fn role(&self) -> &str {
        self.code.definer.as_deref().or(self.settings.role.as_deref()).unwrap_or(&self.user)
    }

    pub fn role_named(&self, name: &RoleName) -> String {
        match name {
            RoleName::CurrentUser => self.role().to_owned(),
            RoleName::SessionUser => self.user.clone(),
            RoleName::Named(name) => name.clone(),
        }
    }

    /// Whether the session has every privilege in its database.
    pub fn owns_database(&self) -> bool {
        self.access().is_none_or(|access| access.everywhere().intersects(Privileges::OWNER))
    }

    /// Whether the session may change an object, and grant privileges on it.
    pub fn owns(&self, object: &Header) -> bool {
        self.owns_database()
            || self.has_living_owner(object) && self.access().is_some_and(|it| it.is_member(&object.owner))
    }

    /// The owner that the catalogs show.
    pub fn owner_of<'a>(&self, object: &'a Header) -> &'a str {
        if object.has_own_rights() && !self.has_living_owner(object) { OWNER_ROLE } else { &object.owner }
    }

    pub fn require_owner(&self) -> Result<()> {
        if self.owns_database() {
            return Ok(());
        }
        Err(error!(
            INSUFFICIENT_PRIVILEGE,
            "permission denied to change the schema of database \"{}\"", self.database.name
        )
        .with_hint(format!("A superuser can run GRANT {OWNER_ROLE} TO {}.", quote_ident(&self.user))))
    }

    /// Fails unless the user may allow copies of restricted rows.
    pub fn require_copy_right(&self) -> Result<()> {
        self.require_admin(&format!("setting, {COPY_RESTRICTED},"))
    }

    /// Checks a setting that `ALTER ROLE` or `ALTER DATABASE` stores for later sessions.
    pub fn check_stored_setting(&self, name: &str) -> Result<()> {
        if !name.eq_ignore_ascii_case(COPY_RESTRICTED) {
            return Ok(());
        } else if self.host.cluster().is_some_and(|cluster| !cluster.has_level_16()) {
            // An older node would refuse those sessions.
            return Err(error!(FEATURE_NOT_SUPPORTED, "a default for {COPY_RESTRICTED} needs format level 16")
                .with_hint("Complete the upgrade of all nodes; the level then rises by itself."));
        }
        self.require_copy_right()
    }

    /// Fails unless the user may choose where data is stored.
    pub fn require_admin(&self, command: &str) -> Result<()> {
        if self.access().is_none_or(Access::is_admin) {
            return Ok(());
        }
        Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied: this {command} changes where data is stored")
            .with_hint("It needs the rule right:admin, which `lightcone user set NAME right:admin` gives."))
    }
}
