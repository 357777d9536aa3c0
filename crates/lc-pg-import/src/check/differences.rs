//! What would import, but behave differently afterwards. Each is a problem until `--accept` names it.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::{Check, Problem};
use crate::error::Result;
use crate::roles::Roles;
use crate::settings::Settings;
use crate::some_of;
use crate::trial::Trial;

/// Each has its name for `--accept`, what differs, and the remedy.
const DIFFERENCES: &[(&str, &str, &str)] = &[
    ("bypassrls", "Lightcone has no BYPASSRLS, so policies would apply to these roles", "Give them policies instead"),
    (
        "database-owner",
        "in Lightcone the database's owner has all privileges on these tables, and their policies do not apply to it",
        "Give the database another owner",
    ),
    (
        "default-privileges",
        "in Lightcone everybody may execute the functions that these roles create later",
        "ALTER DEFAULT PRIVILEGES … GRANT EXECUTE ON FUNCTIONS TO PUBLIC, and revoke it for each function",
    ),
    (
        "grant-options",
        "Lightcone has no grant options, so only owners could grant privileges on these objects",
        "REVOKE GRANT OPTION",
    ),
    (
        "memberships",
        "in Lightcone members always inherit, and users and predefined roles have none, so these would be lost",
        "Grant the privileges directly",
    ),
    (
        "missing-functions",
        "these would fail when they run, because they call what Lightcone lacks",
        "Change or exclude them",
    ),
    (
        "owner-privileges",
        "in Lightcone an owner has all privileges, also those that are revoked from the owners of these objects",
        "Give them an owner that no application signs in as",
    ),
    (
        "password-hashes",
        "these tables have hashes that crypt has made with another algorithm than bf, which Lightcone cannot verify",
        "Replace the hashes, or verify them in the application",
    ),
    (
        "prepared-rights",
        "with these, the target's tables would admit users whom the source keeps out",
        "Give the target the source's grants and policies",
    ),
    (
        "public-usage",
        "the schema public needs no USAGE in Lightcone, so these users could use their privileges in it",
        "Revoke those privileges",
    ),
    (
        "read-only",
        "the import does not copy its default_transaction_read_only, so users could write in Lightcone",
        "Reset it, and set it in Lightcone after the import",
    ),
    (
        "stems",
        "PostgreSQL 18 stems some words otherwise than Lightcone, so searches would miss them in these columns",
        "Make them generated columns, or plan to compute them again after the switch",
    ),
    ("type-privileges", "every user of the database can use these types in Lightcone", "GRANT USAGE on them TO PUBLIC"),
    ("user-limits", "Lightcone has no VALID UNTIL or CONNECTION LIMIT for these users", "Remove the limits"),
];

/// A row of `differences.sql`.
#[derive(Deserialize)]
struct OfTable {
    id: String,
    name: String,
    column: Option<String>,
}

/// A row of `calls.sql`.
#[derive(Deserialize)]
struct Call {
    id: String,
    name: String,
}

impl Check<'_> {
    /// The problem, or only a warning if `--accept` has its name.
    pub(super) fn unless_accepted(&self, name: &str, object: &str, problem: &str, remedy: &str) -> Option<Problem> {
        if self.import.accepts(name) {
            self.import.report.warn(format!("{object}: {problem}"));
            return None;
        }
        Some(Problem::new(object, problem, format!("{remedy}, or pass --accept {name}")))
    }

    /// The same for one of [`DIFFERENCES`], if any objects have it.
    pub(super) fn difference(&self, name: &str, objects: impl IntoIterator<Item = impl AsRef<str>>) -> Option<Problem> {
        let objects = Some(some_of(objects)).filter(|text| !text.is_empty())?;
        let (_, problem, remedy) = DIFFERENCES.iter().find(|it| it.0 == name).expect("a known difference");
        self.unless_accepted(name, &objects, problem, remedy)
    }

    /// Tries the settings, and gives the trial's session those that Lightcone has.
    pub(super) async fn settings(&mut self, trial: &mut Trial, roles: &Roles) -> Result<Vec<Problem>> {
        let (login, mut problems, mut refused) = (&self.database.login, Vec::new(), Vec::new());
        let all = crate::source::reading(self.source, async |source| Settings::read(source).await).await?;
        let mut settings = all.imported(roles, &self.import.options.accept);
        // The trial has no roles.
        for setting in settings.all().filter(|it| it.name != "role") {
            let (name, label) = (&setting.name, format!("setting {}", setting.name));
            if setting.is_hidden && roles.has_users_besides(login) {
                let problem =
                    format!("{login} has its own value, which hides the one that other users get from the server");
                let remedy = format!("Set the server's value with ALTER DATABASE {} SET", self.database.ident);
                problems.extend(self.unless_accepted("hidden-settings", &label, &problem, &remedy));
            } else if !setting.is_hidden
                && let Some(error) =
                    trial.refusal(&format!("ALTER DATABASE trial SET {}", setting.assignment())).await?
            {
                problems.extend(self.unless_accepted(name, &label, &error.message, "Reset it at the source"));
                refused.push(name.clone());
            }
        }
        // Lightcone stores them as JSON.
        let shared = || settings.all().filter(|it| it.role.is_none() && !it.is_hidden);
        if shared().map(|it| it.name.len() + it.value.len() + 4).sum::<usize>() >= SETTINGS_BYTES_MAX {
            let problem = format!("a database can have {SETTINGS_BYTES_MAX} bytes of them, and these have more");
            let names = some_of(shared().map(|it| &it.name));
            problems.push(Problem::new(format!("settings {names}"), problem, "Leave some out with --accept NAME"));
        }
        refused.iter().for_each(|name| settings.remove(name));
        trial.refusal(&settings.for_writes(login)).await?;
        Ok(problems)
    }

    /// Tables whose rows would mean something else.
    pub(super) async fn meanings(&mut self) -> Result<Vec<Problem>> {
        self.source.execute("BEGIN; SET LOCAL lc_monetary TO DEFAULT").await?;
        let found: Vec<OfTable> = self.source.records(include_str!("differences.sql")).await?;
        self.source.execute("COMMIT").await?;
        let (mut problems, mut stemmed) = (Vec::new(), BTreeSet::new());
        for OfTable { id, name, column } in found {
            let Some(table) = self.schema.tables.iter().find(|it| it.id() == id) else { continue };
            let column = format!("{}.{}", table.name, column.unwrap_or_default());
            match &*name {
                "money" => problems.push(Problem::new(
                    format!("column {column}"),
                    "money has two decimal places in Lightcone, but not in the source's lc_monetary, so amounts would change",
                    "Change its type to numeric",
                )),
                "hash" => problems.push(Problem::new(
                    format!("table {}", table.name),
                    "the hash of an enum, or of text that is not in UTF-8, would choose other partitions in Lightcone",
                    format!("Partition it by list or by another column, or pass --exclude '{}*'", table.name),
                )),
                _ => _ = stemmed.insert(column),
            }
        }
        problems.extend(self.difference("stems", stemmed));
        Ok(problems)
    }

    /// Lightcone resolves the names in PL/pgSQL only when it runs them, so this searches the text of the functions.
    pub(super) async fn missing_functions(&mut self, trial: &mut Trial) -> Result<Option<Problem>> {
        let mut known = BTreeSet::from_iter(trial.connection.column("SELECT proname FROM pg_proc").await?);
        // One that the trial has refused is a problem already.
        let own = self.schema.objects.iter().filter(|it| it.is("function"));
        known.extend(own.filter_map(|it| Some(it.name.rsplit_once('.')?.1.to_owned())));
        let calls: Vec<Call> = self.source.records(include_str!("calls.sql")).await?;
        let missing = Vec::from_iter(calls.iter().filter(|call| !known.contains(&call.name)));
        let mut callers = BTreeSet::new();
        for object in &self.schema.objects {
            let called = missing.iter().filter(|call| call.id == object.id);
            callers.extend(called.map(|call| format!("{} ({})", object.label(), call.name)));
            let mut salts = object.sql.iter().flat_map(|sql| sql.split("gen_salt('").skip(1));
            if salts.any(|rest| !rest.starts_with("bf")) {
                callers.insert(format!("{} (gen_salt other than for bf)", object.label()));
            }
        }
        Ok(self.difference("missing-functions", callers))
    }
}

const SETTINGS_BYTES_MAX: usize = 512;
