//! The permissions that a table's change feed needs: those for listing and dumping its keys.

use lc_acl::KeyPattern;
use lc_policy::{DEFAULT_TABLE, sql_table};

use super::keys::Need;
use super::{Grant, Principal};
use crate::{Error, glob};

impl Principal {
    /// Refuses a user who may not read every key that begins with the table's name.
    pub fn check_change_feed(&self, table: &str) -> Result<(), Error> {
        self.check_enabled()?;
        let prefix = if table == DEFAULT_TABLE { String::new() } else { format!("{table}:") };
        let covers = |grant: &Grant, key: &KeyPattern| {
            let is_open_ended = key.pattern.ends_with('*') && !key.pattern.ends_with("\\*");
            let matches =
                key.pattern == "*" || glob::matches(key.pattern.as_bytes(), grant.matched_part(prefix.as_bytes()));
            key.read && is_open_ended && matches
        };
        if self.feed_grants().any(|grant| grant.selector.keys.iter().any(|key| covers(grant, key))) {
            return Ok(());
        }
        Err(Error::NoPerm(format!(
            "User {} has no permissions to read the changes of table {table}: that needs the rules +scan +dump \
             %R~{prefix}*",
            self.name
        )))
    }

    /// Refuses a user who may not read all present and future tables of a SQL database.
    pub fn check_database_feed(&self, database: &str, oid: u32) -> Result<(), Error> {
        self.check_enabled()?;
        if self.sql_rights(database, oid).reads_all() {
            return Ok(());
        }
        Err(Error::NoPerm(format!(
            "User {} has no permissions to read the changes of database {database}: that needs the rules +@read %R~{}:*",
            self.name,
            sql_table(database)
        )))
    }

    /// The test for the keys that a feed may show. Keys with a hash tag do not begin with their table's name.
    pub fn change_feed_filter(&self) -> impl Fn(&[u8]) -> bool + '_ {
        let grants: Vec<&Grant> = self.feed_grants().collect();
        move |key| grants.iter().any(|grant| grant.allows_key(key, Need::Read))
    }

    fn feed_grants(&self) -> impl Iterator<Item = &Grant> {
        let allows = |grant: &Grant, name: &[u8]| crate::find(name).is_some_and(|it| grant.check_name(it, &[]).is_ok());
        self.grants.iter().filter(move |grant| allows(grant, b"scan") && allows(grant, b"dump"))
    }
}
