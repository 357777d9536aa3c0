//! The settings that sessions of the source get from its server, its database and their role.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::connection::Connection;
use crate::error::Result;
use crate::roles::Roles;
use crate::target::Target;
use crate::{identifier, joined};

/// A row of `settings.sql`.
#[derive(Deserialize)]
pub(crate) struct Setting {
    /// `None` for all users.
    pub role: Option<String>,
    /// In lower case.
    pub name: String,
    /// As SQL. No message quotes it, because it can be a secret.
    pub value: String,
    /// Whether the server's value is unknown, because the import's user has its own.
    pub is_hidden: bool,
}

impl Setting {
    pub fn assignment(&self) -> String {
        format!("{} = {}", joined(self.name.split('.').map(identifier), "."), self.value)
    }
}

/// Those for all users come first.
pub(crate) struct Settings(Vec<Setting>);

impl Settings {
    pub async fn read(source: &mut Connection) -> Result<Settings> {
        source.records(include_str!("settings.sql")).await.map(Settings)
    }

    pub fn all(&self) -> impl Iterator<Item = &Setting> {
        self.0.iter()
    }

    /// Leaves out the settings of other databases' roles, and those that `--accept` names.
    pub fn imported(mut self, roles: &Roles, accepted: &[String]) -> Settings {
        self.0.retain(|it| it.role.as_ref().is_none_or(|role| roles.has(role)) && !accepted.contains(&it.name));
        self
    }

    pub fn remove(&mut self, name: &str) {
        self.0.retain(|it| it.name != name);
    }

    /// The statements that make a session evaluate constraints as one of this role does at the source.
    pub fn for_writes(&self, role: &str) -> String {
        self.statements(role, |name| name.contains('.') || OF_EXPRESSIONS.contains(&name))
    }

    /// The same for a session that fills a materialized view, which can also turn values into text.
    pub fn for_refresh(&self, role: &str) -> String {
        let is_wanted = |name: &str| name.contains('.') || OF_EXPRESSIONS.contains(&name) || OF_OUTPUT.contains(&name);
        let defaults = OF_EXPRESSIONS.iter().map(|name| format!("SET {name} TO DEFAULT;"));
        defaults.collect::<String>() + &self.statements(role, is_wanted)
    }

    /// The statement that makes a session print times as one with [`Settings::for_writes`] does.
    pub fn time_zone(&self, role: &str) -> String {
        self.statements(role, |name| name == "timezone")
    }

    fn statements(&self, role: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        let own = self.known().filter(|it| it.role.as_ref().is_none_or(|name| name == role) && is_wanted(&it.name));
        let latest = BTreeMap::from_iter(own.map(|it| (&it.name, it)));
        latest.values().map(|it| format!("SET {};", it.assignment())).collect()
    }

    fn known(&self) -> impl Iterator<Item = &Setting> {
        self.0.iter().filter(|it| !it.is_hidden)
    }

    /// Makes them the defaults of the target database.
    pub async fn create(&self, target: &mut Target) -> Result<()> {
        let database = identifier(&target.endpoint.database);
        for setting in self.known() {
            let role = setting.role.iter().map(|role| format!("ROLE {} IN ", identifier(role))).collect::<String>();
            let remedy = format!("import as a superuser, or pass --accept {} to leave it out", setting.name);
            let set = target.execute(&format!("ALTER {role}DATABASE {database} SET {}", setting.assignment())).await;
            set.map_err(|error| error.about(format_args!("setting {}", setting.name)).with_remedy(remedy))?;
        }
        Ok(())
    }
}

/// The settings that change the result of an expression, apart from the application's own.
const OF_EXPRESSIONS: [&str; 4] = ["datestyle", "default_text_search_config", "search_path", "timezone"];
const OF_OUTPUT: [&str; 3] = ["bytea_output", "extra_float_digits", "intervalstyle"];
