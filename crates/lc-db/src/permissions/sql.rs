//! A user's privileges in one SQL database: those from key patterns, and those from `GRANT`.

use std::collections::BTreeMap;

use lc_acl::{Grants, Privileges, Securable};
use lc_policy::sql_table;

use super::Principal;
use crate::glob;

/// The privileges of one user in one database. The relation `public.orders` of `shop` has the key `sql@shop:public.orders`.
#[derive(Default)]
pub struct SqlRights {
    /// `sql@shop:`.
    prefix: String,
    /// On every object.
    everywhere: Privileges,
    /// The key patterns that name some of the database's relations.
    patterns: Vec<(String, Privileges)>,
    granted: BTreeMap<u64, Privileges>,
    may_drop: bool,
}

impl Principal {
    /// The user's privileges in a database.
    pub fn sql_rights(&self, database: &str, oid: u32) -> SqlRights {
        let (prefix, database) = (format!("{}:", sql_table(database)), Grants::database(database, oid));
        let granted = self.sql_grants.iter().filter(|it| it.0 == database).map(|(_, id, it)| (id, it)).collect();
        let mut rights = SqlRights { prefix, granted, ..SqlRights::default() };
        if rights.granted(Securable::DATABASE.id).intersects(Privileges::OWNER) {
            return SqlRights::owner();
        }
        for grant in self.grants.iter().filter(|grant| grant.has_category("@read")) {
            // A pattern for Redis keys, such as `s*` or `*s`, must not open databases by chance.
            let is_for_sql = |pattern: &str| pattern == "*" || pattern.starts_with(&sql_table(""));
            for key in grant.selector.keys.iter().filter(|key| key.read && is_for_sql(&key.pattern)) {
                let allowed =
                    if key.write && grant.has_category("@write") { Privileges::ALL } else { Privileges::SELECT };
                if key.pattern.ends_with('*') && glob::matches(key.pattern.as_bytes(), rights.prefix.as_bytes()) {
                    rights.everywhere = rights.everywhere | allowed;
                    rights.may_drop |= allowed == Privileges::ALL && grant.allows_dangerous_writes();
                } else if key.pattern.starts_with(&rights.prefix) {
                    rights.patterns.push((
                        key.pattern.clone(),
                        allowed - (Privileges::OWNER | Privileges::CREATE | Privileges::TEMPORARY),
                    ));
                }
            }
        }
        // A table that is granted to `PUBLIC` must not open its database to the users of the other protocols.
        if rights.may_connect()
            || self.public_grants.on(&database, Securable::DATABASE.id).intersects(Privileges::CONNECT)
        {
            for (_, id, public) in self.public_grants.iter().filter(|it| it.0 == database) {
                rights.granted.insert(id, rights.granted(id) | (public - Privileges::OWNER));
            }
        }
        rights
    }

    /// Whether the user has the role option `CREATEDB`.
    pub fn may_create_databases(&self) -> bool {
        self.sql_grants.on(Grants::CLUSTER, Securable::DATABASE.id).intersects(Privileges::CREATE)
    }
}

impl SqlRights {
    /// Every privilege.
    pub fn owner() -> SqlRights {
        SqlRights { everywhere: Privileges::ALL, may_drop: true, ..SqlRights::default() }
    }

    /// The privileges that the user has on every object.
    pub fn everywhere(&self) -> Privileges {
        self.everywhere
    }

    /// Whether the user may run `DROP DATABASE`, which counts as `@dangerous`, like `FLUSHDB`.
    pub fn may_drop(&self) -> bool {
        self.may_drop
    }

    /// Whether the user may read all present and future tables.
    pub fn reads_all(&self) -> bool {
        self.everywhere.intersects(Privileges::SELECT)
    }

    /// Any privilege in a database allows connecting to it.
    pub fn may_connect(&self) -> bool {
        self.reads_all() || !self.patterns.is_empty() || !self.granted.is_empty()
    }

    /// The privileges on one object. As in PostgreSQL, a grant on a relation counts only with `USAGE` of its schema.
    pub fn privileges(&self, Securable { id, schema, name }: Securable<'_>) -> Privileges {
        let only_if = |condition: bool, privileges| if condition { privileges } else { Privileges::NONE };
        let is_usable =
            |id| id == Securable::PUBLIC || self.reads_all() || self.granted(id).intersects(Privileges::USAGE);
        let Some(schema) = schema else {
            return self.everywhere
                | self.granted(id) & (Privileges::CREATE | Privileges::TEMPORARY)
                | only_if(self.may_connect(), Privileges::CONNECT)
                | only_if(is_usable(id), Privileges::USAGE);
        };
        let key = [self.prefix.as_bytes(), name.as_bytes()].concat();
        let matching = self.patterns.iter().filter(|(pattern, _)| glob::matches(pattern.as_bytes(), &key));
        matching.fold(self.everywhere | only_if(is_usable(schema), self.granted(id)), |all, (_, it)| all | *it)
    }

    fn granted(&self, id: u64) -> Privileges {
        self.granted.get(&id).copied().unwrap_or_default()
    }
}
