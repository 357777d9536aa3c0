//! Statements about users and their privileges.

use super::{Name, NamedOption, ObjectKind, RoutineName};

/// `USER` and `ROLE` are synonyms, except that only `CREATE USER` implies `LOGIN`.
///
/// An option is a word such as `nologin`, or `password`, `connection_limit` or `valid_until` with its value.
/// `PASSWORD NULL` has no value. The parser has refused unknown, repeated and contradictory options.
#[derive(Clone, Debug, PartialEq)]
pub enum Access {
    CreateRole {
        name: String,
        is_user: bool,
        if_not_exists: bool,
        options: Vec<NamedOption>,
    },
    AlterRole {
        name: RoleName,
        options: Vec<NamedOption>,
    },
    /// Without `set`, it is `RESET ALL`.
    AlterRoleSet {
        name: RoleName,
        database: Option<String>,
        set: Option<super::Set>,
    },
    /// No `roles` stand for the current one, and no `schemas` for all. The grant's target has no names.
    DefaultPrivileges {
        roles: Vec<Grantee>,
        schemas: Vec<String>,
        grant: Grant,
        is_grant: bool,
    },
    DropRole {
        names: Vec<String>,
        if_exists: bool,
    },
    Grant(Grant),
    Revoke(Grant),
    GrantRoles {
        roles: Vec<String>,
        members: Vec<Grantee>,
    },
    RevokeRoles {
        roles: Vec<String>,
        members: Vec<Grantee>,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub struct Grant {
    /// Empty for `ALL`, unless there are some for columns.
    pub privileges: Vec<Privilege>,
    /// The privileges that are only for some columns. `None` is `ALL`.
    pub of_columns: Vec<(Option<Privilege>, Vec<String>)>,
    pub target: GrantTarget,
    pub grantees: Vec<Grantee>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Privilege {
    Select,
    Insert,
    Update,
    Delete,
    Truncate,
    References,
    Trigger,
    Usage,
    Create,
    Connect,
    Temporary,
    Execute,
}

#[derive(Clone, Debug, PartialEq)]
pub enum GrantTarget {
    /// Any relations.
    Tables(Vec<Name>),
    Sequences(Vec<Name>),
    /// `ALL TABLES IN SCHEMA`.
    TablesIn(Vec<String>),
    SequencesIn(Vec<String>),
    Schemas(Vec<String>),
    Databases(Vec<String>),
    Routines(ObjectKind, Vec<RoutineName>),
    RoutinesIn(ObjectKind, Vec<String>),
    Types(Vec<Name>),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Grantee {
    Public,
    Role(RoleName),
}

#[derive(Clone, Debug, PartialEq)]
pub enum RoleName {
    CurrentUser,
    SessionUser,
    Named(String),
}
