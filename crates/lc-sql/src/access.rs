//! The check of a user's privileges, and the notes for the audit log.
//!
//! Privileges are checked at each execution, so a cached plan keeps none. Only owners of the whole database run DDL.
//! That is why views, foreign keys and their actions need no privileges on the tables behind them.

use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) use lc_acl::Privileges;
use lc_acl::{Directory, Edit, Securable};
use lc_sql_syntax::ast::LockMode;
use lc_sql_syntax::quote_ident;
use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::{Result, error};

use crate::context::Context;
use crate::schema::{ColumnDefault, Header, Object, Oid, Schema, Table};
use crate::session::State;

/// The role whose members may do everything in the current database.
pub(crate) const OWNER_ROLE: &str = "pg_database_owner";

/// Redis hashes by key.
pub type Hashes = BTreeMap<String, BTreeMap<String, String>>;

/// The cluster's users and audit log, for one session. Without them, a session may do everything.
pub trait Access {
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

/// Fails unless the user has one of these privileges on a relation.
pub(crate) fn require(cx: &Context, oid: Oid, any: Privileges) -> Result<()> {
    if holds(cx, oid, any) {
        return Ok(());
    }
    let object = cx.schema.object(oid);
    let noun = match object {
        Some(Object::Table(table)) => {
            note(cx, table, table.partitions, Use::Refused);
            "table"
        }
        Some(Object::Sequence(_)) => "sequence",
        _ => "view",
    };
    Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied for {noun} {}", object.map_or("", |it| &it.header().name)))
}

/// Whether [`require`] would succeed.
pub(crate) fn holds(cx: &Context, oid: Oid, any: Privileges) -> bool {
    cx.session.host.access().is_none_or(|access| {
        access.everywhere().intersects(any) || on_object(&cx.schema, oid, |it| access.privileges(it)).intersects(any)
    })
}

/// The writers of a table have `USAGE` of the sequences of its identity columns.
pub(crate) fn require_sequence(cx: &Context, oid: Oid, any: Privileges) -> Result<()> {
    let writes_table = |(table, column)| {
        let mut columns = cx.schema.object(table).into_iter().flat_map(Object::columns);
        columns.any(|it| it.id == column && matches!(it.default, ColumnDefault::Identity { .. }))
            && holds(cx, table, Privileges::INSERT | Privileges::UPDATE)
    };
    match cx.schema.sequence(oid).and_then(|sequence| sequence.owned_by) {
        Some(owner) if any.intersects(Privileges::USAGE) && writes_table(owner) => Ok(()),
        _ => require(cx, oid, any),
    }
}

/// The privileges of which `LOCK TABLE` needs one.
pub(crate) fn for_lock(mode: LockMode) -> Privileges {
    let changes = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
    match mode {
        LockMode::AccessShare => Privileges::SELECT,
        LockMode::RowExclusive => changes | Privileges::INSERT,
        _ => changes,
    }
}

/// Looks up the privileges on a relation or schema. Everybody may read the system's.
pub(crate) fn on_object(schema: &Schema, oid: Oid, look_up: impl FnOnce(Securable) -> Privileges) -> Privileges {
    match schema.object(oid).map(Object::header) {
        Some(header) => {
            let parent = schema.namespace(header.namespace).map(|namespace| namespace.grant_id);
            look_up(Securable { id: header.grant_id, schema: parent, name: &qualified(schema, header) })
        }
        None if oid < lc_sql_types::FIRST_USER_OID => Privileges::SELECT | Privileges::USAGE,
        None => Privileges::NONE,
    }
}

fn qualified(schema: &Schema, header: &Header) -> String {
    let namespace = schema.namespace(header.namespace).map_or("", |namespace| &namespace.name);
    format!("{}.{}", quote_ident(namespace), quote_ident(&header.name))
}

/// Notes an access for the audit log. A statement counts once for each table and partition.
pub(crate) fn note(cx: &Context, table: &Table, partitions: Partitions, how: Use) {
    if cx.session.host.access().is_some_and(Access::is_audited) {
        let mut accesses = cx.session.meter.accesses.borrow_mut();
        for partition in partitions.iter() {
            let noted = accesses.entry((table.oid, partition)).or_insert_with(|| (qualified(&cx.schema, table), how));
            noted.1 = noted.1.max(how);
        }
    }
}

impl State {
    /// Fails unless the user may run DDL.
    pub fn require_owner(&self) -> Result<()> {
        if self.host.access().is_none_or(|access| access.everywhere().intersects(Privileges::OWNER)) {
            return Ok(());
        }
        Err(error!(
            INSUFFICIENT_PRIVILEGE,
            "permission denied to change the schema of database \"{}\"", self.database.name
        )
        .with_hint(format!("A superuser can run GRANT {OWNER_ROLE} TO {}.", quote_ident(&self.user))))
    }

    /// Fails unless the user may choose where data is stored.
    pub fn require_admin(&self, command: &str) -> Result<()> {
        if self.host.access().is_none_or(Access::is_admin) {
            return Ok(());
        }
        Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied: this {command} changes where data is stored")
            .with_hint("Like `lightcone table alter`, it needs the rule right:admin."))
    }
}
