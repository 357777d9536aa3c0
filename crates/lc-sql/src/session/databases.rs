//! `CREATE`, `ALTER` and `DROP DATABASE`. They change the cluster's catalogue, outside any transaction.

use lc_sql_syntax::ast::{NamedOption, Set};
use lc_sql_types::{Error, Result, bail, error};

use super::{DatabaseChange, DatabaseInfo, Session, settings};

impl Session {
    pub(super) fn create_database(&mut self, name: &str, options: &[NamedOption]) -> Result<&'static str> {
        let tag = self.admit_change("CREATE DATABASE")?;
        for option in options {
            let value = option.value.as_deref().unwrap_or("default");
            let is_default = match (option.name.as_str(), value.to_ascii_lowercase().as_str()) {
                ("encoding", "utf8" | "utf-8" | "unicode") | ("template", "template0" | "template1") => true,
                ("locale" | "lc_collate" | "lc_ctype", "c" | "posix" | "c.utf-8" | "c.utf8") => true,
                ("locale_provider", "libc") | ("tablespace", "pg_default") | ("connection_limit", "-1") => true,
                ("owner", _) => value == self.state.user,
                _ => false,
            };
            if !is_default {
                return Err(Error::unsupported(format_args!("{tag} with {} {value}", option.name)).at(option.pos.0));
            }
        }
        self.state.host.change_database(name, DatabaseChange::Create).map(|()| tag)
    }

    pub(super) fn drop_database(&mut self, name: &str, if_exists: bool, ends_sessions: bool) -> Result<&'static str> {
        let tag = self.admit_change("DROP DATABASE")?;
        // A cluster's last database can be dropped only from itself.
        if name == self.state.database.name && !(name == "postgres" && ends_sessions) {
            bail!(OBJECT_IN_USE, "cannot drop the currently open database");
        }
        match self.find_database(name) {
            Err(error) if if_exists => self.state.notice(error!(SUCCESSFUL_COMPLETION, "{}, skipping", error.message)),
            found => self.state.host.change_database(&found?.name, DatabaseChange::Drop { ends_sessions })?,
        }
        Ok(tag)
    }

    pub(super) fn alter_database(&mut self, name: &str, set: Option<&Set>) -> Result<&'static str> {
        let (tag, mut values) = (self.admit_change("ALTER DATABASE")?, self.find_database(name)?.settings);
        match set {
            Some(set) => settings::assign(&mut values, &set.name, settings::value_of(set)?.as_deref())?,
            None => values.clear(),
        }
        self.state.host.change_database(name, DatabaseChange::Settings(values)).map(|()| tag)
    }

    fn admit_change(&self, command: &'static str) -> Result<&'static str> {
        self.state.check_read_write(command)?;
        self.refuse_block(command).map(|()| command)
    }

    fn find_database(&self, name: &str) -> Result<DatabaseInfo> {
        let found = self.state.host.databases().into_iter().find(|it| it.name == name);
        found.ok_or_else(|| error!(INVALID_CATALOG_NAME, "database \"{name}\" does not exist"))
    }
}
