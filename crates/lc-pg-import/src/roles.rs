//! The roles that a database uses, and their rights in it.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::connection::Connection;
use crate::error::Result;
use crate::import::Import;
use crate::report::Report;
use crate::schema::{Schema, hash_line};
use crate::settings::Settings;
use crate::target::Target;
use crate::{identifier, joined, some_of};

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
    sql: Option<String>,
    roles: Vec<String>,
}

pub(crate) struct Roles {
    used: Vec<Role>,
    presets: Vec<Preset>,
    /// The roles with privileges on objects and their members, also those that cannot sign in, each with such groups.
    privileged: Vec<(String, Vec<String>)>,
    /// Those of them that may not use the schema `public`.
    outside_public: Vec<String>,
}

impl Roles {
    pub async fn read(source: &mut Connection, schema: &Schema) -> Result<Roles> {
        let all = source.records(include_str!("roles.sql")).await?;
        Ok(Roles::select(all, source.records(include_str!("defaults.sql")).await?, schema.roles.clone()))
    }

    /// Users belong to the whole cluster, so the other roles of the source's server stay out.
    fn select(mut all: Vec<Role>, mut presets: Vec<Preset>, mut named: BTreeSet<String>) -> Roles {
        let with_groups = |role: &Role| {
            let groups = Vec::from_iter(role.groups.iter().filter(|it| named.contains(*it)).cloned());
            (named.contains(&role.name) || !groups.is_empty()).then(|| (role.name.clone(), groups))
        };
        let privileged = all.iter().filter_map(with_groups).collect();
        let outside_public = all.iter().filter(|it| it.lacks_public).filter_map(with_groups).map(|it| it.0).collect();
        named.extend(presets.iter().flat_map(|it| it.roles.clone()));
        named.extend(all.iter().filter(|role| role.is_owner || role.is_admitted).map(|role| role.name.clone()));
        all.retain(|role| {
            let mut groups = role.groups.iter().chain(&role.uninherited_groups);
            named.contains(&role.name) || role.may_connect() && groups.any(|it| named.contains(it))
        });
        presets.retain(|preset| preset.roles.iter().all(|name| all.iter().any(|role| role.name == *name)));
        Roles { used: all, presets, privileged, outside_public }
    }

    pub fn has(&self, name: &str) -> bool {
        self.used.iter().any(|role| role.name == name)
    }

    /// Whether another user of an application can sign in.
    pub fn has_users_besides(&self, name: &str) -> bool {
        self.used.iter().any(|role| role.may_connect() && !role.is_superuser && role.name != name)
    }

    /// The users that can sign in, but no longer in `later`.
    pub fn locked_out_in<'a>(&'a self, later: &'a Roles) -> impl Iterator<Item = &'a str> {
        let may_connect = |name: &&str| later.used.iter().any(|it| it.name == *name && it.may_connect());
        self.used.iter().filter(|it| it.may_connect()).map(|it| &*it.name).filter(move |name| !may_connect(name))
    }

    /// Lines that change with the rights and settings. The ways to keep users from signing in or writing do not affect them.
    pub fn access(&self, schema: &Schema, settings: &Settings) -> String {
        let is_privileged = |name: &String| self.privileged.iter().any(|it| it.0 == *name);
        let settings = settings.all().filter(|it| it.role.as_ref().is_none_or(is_privileged));
        let settings = settings.filter(|it| it.name != "default_transaction_read_only");
        let settings = settings.map(|it| format!("{} {}", it.role.as_deref().unwrap_or_default(), it.assignment()));
        let members = self.privileged.iter().filter(|it| !it.1.is_empty());
        let presets = self.presets.iter().filter_map(|it| it.sql.as_ref());
        let shared = [
            hash_line(&joined(settings, ";"), "settings"),
            hash_line(
                &joined(members.map(|(name, groups)| format!("{name} {}", groups.join(" "))), ";"),
                "memberships",
            ),
            hash_line(&joined(presets, ";"), "default privileges"),
            hash_line(&self.outside_public.join(";"), "usage of schema public"),
        ];
        schema.objects.iter().map(|it| hash_line(&it.access.join(";"), &it.label())).chain(shared).collect()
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

    /// The rights that Lightcone cannot have, each with its name for `--accept`. The import's own user needs some of
    /// them only for the import, so those are warnings.
    pub fn differences(&self, schema: &Schema, login: &str, report: &Report) -> [(&'static str, Vec<String>); 5] {
        let names = |has: &dyn Fn(&Role) -> bool| {
            Vec::from_iter(self.used.iter().filter(|role| has(role)).map(|role| role.name.clone()))
        };
        let lost = |is_own: bool| {
            let users = self.used.iter().filter(|it| it.may_connect() && (it.name == login) == is_own);
            Vec::from_iter(users.flat_map(|user| {
                let uninherited = user.uninherited_groups.iter().map(|it| &**it).filter(|it| self.has(it));
                let groups = self.groups(user).filter(|it| !it.1).map(|it| it.0).chain(uninherited);
                groups.map(move |group| format!("{} in {group}", user.name))
            }))
        };
        let has_policies = schema.objects.iter().any(|it| it.is("row security"));
        let bypasses = |role: &Role| has_policies && role.bypasses_policies && !role.is_superuser;
        let warnings = [
            (
                names(&Role::may_connect),
                "passwords cannot be copied, so run ALTER USER … PASSWORD in Lightcone for these users",
            ),
            (
                names(&|it| it.can_login && !it.may_connect()),
                "any privilege admits a user in Lightcone, so set no password for these, whom the source locks out",
            ),
            (names(&|it| it.is_superuser), "these superusers only get all privileges in this database"),
            (names(&|it| bypasses(it) && it.name == login), "Lightcone has no BYPASSRLS, so policies apply to"),
            (lost(true), "these memberships of the import's user are not imported"),
        ];
        for (names, text) in warnings.iter().filter(|it| !it.0.is_empty()) {
            report.warn(format!("{text}: {}", some_of(names)));
        }
        let restrictive = self.presets.iter().filter(|it| it.sql.is_none());
        [
            ("bypassrls", names(&|it| bypasses(it) && it.name != login)),
            ("default-privileges", restrictive.flat_map(|it| it.roles.clone()).collect()),
            ("memberships", lost(false)),
            ("public-usage", names(&|it| it.may_connect() && it.lacks_public)),
            ("user-limits", names(&|it| it.may_connect() && it.has_limits)),
        ]
    }

    /// Creates the missing ones. Only a superuser can; for another user, they must exist.
    pub async fn create(&self, target: &mut Target, import: &Import, is_first: bool) -> Result<()> {
        let report = &import.report;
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
        grant(target, grants, import).await
    }

    /// Sets the default privileges. They would also affect the objects that the import creates.
    pub async fn set_defaults(&self, target: &mut Target, import: &Import) -> Result<()> {
        grant(target, self.presets.iter().filter_map(|it| it.sql.clone()).collect(), import).await
    }
}

async fn grant(target: &mut Target, statements: Vec<String>, import: &Import) -> Result<()> {
    for sql in statements {
        let refusal = target.retrying(async |connection| match connection.execute(&sql).await {
            Err(error) if !error.is_temporary => Ok(Some(error.about(&sql))),
            other => other.map(|()| None),
        });
        match refusal.await? {
            Some(error) if import.accepts("refused-grants") => import.report.warn(error.to_string()),
            Some(error) => return Err(error.with_remedy("import as a superuser, or pass --accept refused-grants")),
            None => {}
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
