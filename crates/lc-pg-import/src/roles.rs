//! The roles that a database uses, their rights in it, and its settings.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::connection::Connection;
use crate::error::Result;
use crate::report::Report;
use crate::schema::Schema;
use crate::target::Target;
use crate::{identifier, some_of};

/// A row of `roles.sql`.
#[derive(Default, Deserialize)]
struct Role {
    name: String,
    can_login: bool,
    is_superuser: bool,
    may_create_databases: bool,
    bypasses_policies: bool,
    is_owner: bool,
    /// Whether the database has a grant for it.
    is_admitted: bool,
    privileges: Vec<String>,
    may_create_in_public: bool,
    lacks_public: bool,
    has_expired: bool,
    /// `VALID UNTIL` or `CONNECTION LIMIT`.
    has_limits: bool,
    /// Those whose privileges it inherits, also through others.
    groups: Vec<String>,
    /// Those whose privileges it has only after `SET ROLE`.
    uninherited_groups: Vec<String>,
}

impl Role {
    fn may_connect(&self) -> bool {
        self.can_login && !self.has_expired && self.privileges.iter().any(|it| it == "CONNECT")
    }
}

/// A row of `defaults.sql`.
#[derive(Deserialize)]
struct Preset {
    sql: String,
    is_privilege: bool,
    roles: Vec<String>,
}

pub(crate) struct Roles {
    used: Vec<Role>,
    presets: Vec<Preset>,
}

impl Roles {
    pub async fn read(source: &mut Connection, schema: &Schema) -> Result<Roles> {
        let all = source.records(include_str!("roles.sql")).await?;
        Ok(Roles::select(all, source.records(include_str!("defaults.sql")).await?, schema.roles.clone()))
    }

    /// Users belong to the whole cluster, so the other roles of the source's server stay out.
    fn select(mut all: Vec<Role>, mut presets: Vec<Preset>, mut named: BTreeSet<String>) -> Roles {
        named.extend(presets.iter().filter(|it| it.is_privilege).flat_map(|it| it.roles.clone()));
        named.extend(all.iter().filter(|role| role.is_owner || role.is_admitted).map(|role| role.name.clone()));
        all.retain(|role| {
            let mut groups = role.groups.iter().chain(&role.uninherited_groups);
            named.contains(&role.name) || role.may_connect() && groups.any(|it| named.contains(it))
        });
        presets.retain(|preset| preset.roles.iter().all(|name| all.iter().any(|role| role.name == *name)));
        Roles { used: all, presets }
    }

    /// Those whose names Lightcone refuses.
    pub fn misnamed(&self) -> impl Iterator<Item = &str> {
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.@".contains(letter);
        self.used.iter().map(|role| &*role.name).filter(move |name| !name.chars().all(is_allowed))
    }

    /// Each of the user's groups that is imported or predefined, and whether Lightcone can have that membership.
    fn groups<'a>(&'a self, user: &'a Role) -> impl Iterator<Item = (&'a str, bool)> {
        user.groups.iter().filter(|_| user.may_connect()).filter_map(|name| {
            let group = self.used.iter().find(|role| role.name == *name);
            group
                .map(|it| !it.can_login)
                .or(name.starts_with("pg_").then_some(false))
                .map(|is_possible| (&**name, is_possible))
        })
    }

    /// Warns of what cannot be imported.
    pub fn warn(&self, report: &Report) {
        let names = |has: fn(&Role) -> bool| some_of(self.used.iter().filter(|role| has(role)).map(|role| &role.name));
        let lost = self.used.iter().flat_map(|user| {
            self.groups(user).filter(|it| !it.1).map(move |(group, _)| format!("{} in {group}", user.name))
        });
        let uninherited = self.used.iter().filter(|it| it.may_connect()).flat_map(|user| {
            let groups = user.uninherited_groups.iter().filter(|name| self.used.iter().any(|it| it.name == **name));
            groups.map(move |group| format!("{} in {group}", user.name))
        });
        let warnings = [
            (
                names(Role::may_connect),
                "passwords cannot be copied, so run ALTER USER … PASSWORD in Lightcone for these users",
            ),
            (
                names(|it| it.can_login && !it.may_connect()),
                "any privilege admits a user in Lightcone, so set no password for these, whom the source locks out",
            ),
            (names(|it| it.may_connect() && it.has_limits), "Lightcone has no VALID UNTIL or CONNECTION LIMIT for"),
            (
                names(|it| it.may_connect() && it.lacks_public),
                "the schema public needs no USAGE in Lightcone, so these users can use their privileges in it",
            ),
            (some_of(uninherited), "members always inherit in Lightcone, so these memberships are not imported"),
            (names(|it| it.is_superuser), "these superusers only get all privileges in this database"),
            (
                names(|it| it.bypasses_policies && !it.is_superuser),
                "Lightcone has no BYPASSRLS, so policies apply to these roles",
            ),
            (
                some_of(lost),
                "Lightcone has no memberships in users or predefined roles; grant the privileges directly instead of",
            ),
        ];
        warnings.iter().filter(|it| !it.0.is_empty()).for_each(|(names, text)| report.warn(format!("{text}: {names}")));
    }

    /// Creates the missing ones. Only a superuser can; for another user, they must exist.
    pub async fn create(&self, target: &mut Target, report: &Report, is_first: bool) -> Result<()> {
        let is_superuser = "SELECT rolsuper FROM pg_roles WHERE rolname = current_user";
        let is_superuser = target.retrying(async |connection| connection.value(is_superuser).await).await? == "t";
        let existing =
            target.retrying(async |connection| connection.column("SELECT rolname FROM pg_roles").await).await?;
        let others = self.used.iter().map(|it| &it.name).filter(|name| **name != target.endpoint.user);
        let shared = some_of(others.filter(|name| is_first && existing.contains(name)));
        if !shared.is_empty() {
            report.warn(format!("these roles exist in Lightcone, and keep their passwords and other rights: {shared}"));
        }
        let (database, mut grants) = (identifier(&target.endpoint.database), Vec::new());
        for role in &self.used {
            let name = identifier(&role.name);
            if is_superuser && !existing.contains(&role.name) {
                let kind = if role.can_login { "USER" } else { "ROLE" };
                let options = if role.can_login && role.may_create_databases { "CREATEDB" } else { "" };
                // A retry finds the role that its first attempt has created.
                let created = target.execute(&format!("CREATE {kind} {name} {options}")).await;
                created.or_else(|error| if error.code == "42710" { Ok(()) } else { Err(error.about(&role.name)) })?;
            }
            if role.is_owner && is_superuser {
                grants.push(format!("ALTER DATABASE {database} OWNER TO {name}"));
            } else if role.is_owner || role.is_superuser {
                grants
                    .extend((role.name != target.endpoint.user).then(|| format!("GRANT pg_database_owner TO {name}")));
            } else if role.privileges.iter().any(|it| it == "CONNECT") {
                grants.push(format!("GRANT {} ON DATABASE {database} TO {name}", role.privileges.join(", ")));
                grants.extend(role.may_create_in_public.then(|| format!("GRANT CREATE ON SCHEMA public TO {name}")));
            }
            let groups = self.groups(role).filter(|it| it.1);
            grants.extend(groups.map(|(group, _)| format!("GRANT {} TO {name}", identifier(group))));
        }
        run_optional(target, grants, report).await
    }

    /// Sets the defaults of sessions and privileges. They would also affect the objects that the import creates.
    pub async fn set_defaults(&self, target: &mut Target, report: &Report) -> Result<()> {
        let database = identifier(&target.endpoint.database);
        run_optional(target, self.presets.iter().map(|it| it.sql.replacen('\u{1}', &database, 1)).collect(), report)
            .await
    }
}

/// A statement that Lightcone refuses becomes a warning. A setting's value is left out, because it can be a secret.
async fn run_optional(target: &mut Target, statements: Vec<String>, report: &Report) -> Result<()> {
    for sql in statements {
        let refusal = target.retrying(async |connection| match connection.execute(&sql).await {
            Err(error) if !error.is_temporary => Ok(Some(error)),
            other => other.map(|()| None),
        });
        if let Some(error) = refusal.await? {
            report.warn(format!("{} was not imported: {error}", sql.split(" = ").next().unwrap_or_default()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Role, Roles};

    #[test]
    fn only_the_roles_of_this_database_and_their_users_are_imported() {
        let role = |(name, can_login, groups): (&str, bool, &str)| Role {
            name: name.to_owned(),
            can_login,
            privileges: vec!["CONNECT".to_owned()],
            groups: groups.split_whitespace().map(str::to_owned).collect(),
            ..Role::default()
        };
        let all = [
            ("readers", false, ""),
            ("team", false, "readers"),
            ("ann", true, "team readers pg_monitor"),
            ("bob", true, ""),
        ];
        let roles = Roles::select(all.map(role).into(), Vec::new(), ["readers".to_owned()].into());
        assert_eq!(Vec::from_iter(roles.used.iter().map(|it| &it.name)), ["readers", "ann"]);
        assert_eq!(Vec::from_iter(roles.groups(&roles.used[1])), [("readers", true), ("pg_monitor", false)]);
    }
}
