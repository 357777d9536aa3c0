//! Finds all that would stop an import, before it changes anything.

mod differences;
mod rights;
mod rows;

use std::fmt;

use lc_migration::TransferOptions;
use serde::Serialize;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::import::Import;
use crate::roles::Roles;
use crate::schema::{Schema, Table};
use crate::source::{self, Block, Database, Slot};
use crate::target::{Survey, Target};
use crate::trial::Trial;
use crate::{identifier, joined, localities, objects, sequences, some_of};

#[derive(Clone, Serialize)]
pub(crate) struct Problem {
    object: String,
    problem: String,
    remedy: String,
}

impl Problem {
    pub fn new(object: impl Into<String>, problem: impl Into<String>, remedy: impl Into<String>) -> Problem {
        Problem { object: object.into(), problem: problem.into(), remedy: remedy.into() }
    }

    fn of(object: impl Into<String>, error: Error) -> Problem {
        Problem::new(object, error.message, error.remedy.unwrap_or_default())
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}\n    {}", self.object, self.problem, self.remedy)
    }
}

/// The checks of one import.
pub(crate) struct Check<'a> {
    pub import: &'a Import,
    pub source: &'a mut Connection,
    pub database: &'a Database,
    pub schema: &'a Schema,
}

/// `--check`.
pub(crate) async fn run(import: &Import, mut target: Option<Target>) -> Result<()> {
    let mut source = source::connect(&import.from).await?;
    let (database, schema) =
        (Database::read(&mut source).await?, source::read_schema(&mut source, &import.options.transfer).await?);
    let survey = match &mut target {
        Some(target) => target.survey(&schema).await?,
        None => None,
    };
    let mut check = Check { import, source: &mut source, database: &database, schema: &schema };
    let problems = check.problems(target.as_mut().zip(survey.as_ref()), true).await?;
    let suggestions = localities::suggest(&mut source, &schema).await?;
    let mut text = match problems.len() {
        0 => format!("no problems: {} tables can be imported and followed", schema.leaves().count()),
        _ => joined(problems.iter().map(Problem::to_string), "\n"),
    };
    if !suggestions.is_empty() {
        text += "\n\n-- Localities to review. They need ALTER DATABASE … SET PRIMARY REGION first.";
        text.extend(suggestions.iter().map(|it| format!("\n{} -- {}", it.statement, it.reason)));
    }
    let (count, mut progress) = (problems.len(), import.report.progress());
    (progress.summary, progress.problems, progress.suggestions) = (Some(text), problems, suggestions);
    if count == 0 { Ok(()) } else { Err(Error::fatal(format!("the check has found {}", counted(count)))) }
}

fn counted(problems: usize) -> String {
    format!("{problems} problem{}", if problems == 1 { "" } else { "s" })
}

impl Check<'_> {
    /// Fails with the list of all problems.
    pub async fn require(&mut self, target: Option<(&mut Target, &Survey)>) -> Result<()> {
        let problems = self.problems(target, self.import.options.follow).await?;
        let (count, list) = (problems.len(), joined(problems.iter().map(Problem::to_string), "\n"));
        self.import.report.progress().problems = problems;
        if count == 0 {
            Ok(())
        } else {
            Err(Error::fatal(format!("nothing was imported, because of {}:\n{list}", counted(count))))
        }
    }

    async fn problems(&mut self, target: Option<(&mut Target, &Survey)>, follows: bool) -> Result<Vec<Problem>> {
        let (survey, report) = (target.as_ref().map(|it| it.1), &self.import.report);
        let (options, mut problems) = (&self.import.options, Vec::new());
        let (mut trial, refusal) = Trial::start(self.database).await?;
        if let Some(error) = refusal.filter(|_| survey.is_none()) {
            let remedy =
                "Create the target database yourself, with a LOCALE that Lightcone has, and pass --accept locale";
            problems.push(Problem::new("the database", error.message, remedy));
        }
        if let Some(problem) = &self.database.locale_difference {
            problems.extend(self.unless_accepted("locale", "the database", problem, "Move it to another locale first"));
        }
        problems.extend(self.difference("read-only", self.database.is_read_only.then_some("the database")));
        problems.extend(self.unmatched_patterns());
        let roles = Roles::read(self.source, self.schema).await?;
        let remedy = |name| format!("ALTER ROLE {} RENAME TO …, with only letters, digits and -_.@", identifier(name));
        problems.extend(
            roles.misnamed().map(|it| Problem::new(format!("role {it}"), "Lightcone refuses this name", remedy(it))),
        );
        let differences = roles.differences(self.schema, &self.database.login, report);
        problems.extend(differences.into_iter().filter_map(|(name, objects)| self.difference(name, objects)));
        problems.extend(self.settings(&mut trial, &roles).await?);
        let tries_rows = options.check && !options.schema_only;
        if !survey.is_some_and(|it| it.is_prepared(self.schema)) {
            problems.extend(trial.problems(self.schema).await?);
            problems.extend(self.missing_functions(&mut trial).await?);
            problems
                .extend(self.schema.differences.iter().filter_map(|(name, objects)| self.difference(name, objects)));
            self.warn_of_differences();
        } else if tries_rows {
            trial.problems(self.schema).await?;
        }
        problems.extend(self.meanings().await?);
        if !options.schema_only {
            problems.extend(self.reading().await?);
        }
        if follows && !options.schema_only {
            problems.extend(self.server().await?.into_iter().chain(self.publishing()));
        }
        if let Some((target, survey)) = target {
            problems.extend(self.target(target, survey).await?);
        }
        if tries_rows {
            problems.extend(self.rows(&mut trial).await?);
        }
        Ok(problems)
    }

    fn unmatched_patterns(&self) -> Vec<Problem> {
        let TransferOptions { patterns, exclude, .. } = &self.import.options.transfer;
        let is_unmatched = |pattern: &&String| self.schema.unmatched.contains(pattern);
        for pattern in exclude.iter().filter(is_unmatched) {
            self.import.report.warn(format!("--exclude '{pattern}' matches no object"));
        }
        let problem = |it| Problem::new(format!("--match '{it}'"), "it matches no table", "Name it as schema.table");
        patterns.iter().filter(is_unmatched).map(problem).collect()
    }

    fn warn_of_differences(&self) {
        let Schema { left_out, tables, .. } = self.schema;
        let unstored = tables.iter().filter(|table| table.columns.iter().any(|column| column.is_virtual));
        let own = [
            ("these objects are left out too, because they need an excluded one", some_of(left_out)),
            ("Lightcone stores the virtual columns of these tables", some_of(unstored.map(|table| &table.name))),
        ];
        own.iter()
            .filter(|it| !it.1.is_empty())
            .for_each(|(text, names)| self.import.report.warn(format!("{text}: {names}")));
    }

    async fn reading(&mut self) -> Result<Vec<Problem>> {
        let (user, mut problems) = (&self.database.user, Vec::new());
        let denied = |kind: &str, name: &str, ident: &str| {
            let remedy = format!("GRANT SELECT ON {ident} TO {user}, and USAGE on its schema");
            Problem::new(format!("{kind} {name}"), format!("{user} has no permission to read it"), remedy)
        };
        for table in self.schema.leaves() {
            if !table.is_readable {
                problems.push(denied("table", &table.name, &table.ident));
            } else if table.hides_rows {
                let remedy =
                    format!("ALTER ROLE {user} BYPASSRLS, or import as its owner without FORCE ROW LEVEL SECURITY");
                problems.push(Problem::new(
                    format!("table {}", table.name),
                    format!("policies can hide rows from {user}"),
                    remedy,
                ));
            }
        }
        let sequences = sequences::list(self.source, self.schema).await?;
        problems
            .extend(sequences.iter().filter(|it| !it.is_readable).map(|it| denied("sequence", &it.name, &it.ident)));
        Ok(problems)
    }

    /// What the server lacks for logical replication.
    async fn server(&mut self) -> Result<Vec<Problem>> {
        let Database { user, ident, wal_level, free_slots, .. } = self.database;
        let (report, mut problems) = (&self.import.report, Vec::new());
        let mut add = |problem: String, remedy: &str| problems.push(Problem::new("for --follow", problem, remedy));
        if self.database.is_standby {
            add("the source is a standby".to_owned(), "Name the primary in --from");
        }
        if wal_level != "logical" {
            add(format!("wal_level is {wal_level}"), WAL_LEVEL_REMEDY);
        }
        if *free_slots < 2 {
            let problem = format!("the import needs 2 replication slots, and {free_slots} are free");
            add(problem, "Raise max_replication_slots and restart the server, or drop unused slots");
        }
        if !self.database.may_publish {
            add(
                format!("{user} has no permission to create a publication"),
                &format!("GRANT CREATE ON DATABASE {ident} TO {user}"),
            );
        }
        if !self.database.may_use_plpgsql {
            let problem = format!("{user} has no permission to use PL/pgSQL, in which the cut-over blocks writes");
            add(problem, &format!("GRANT USAGE ON LANGUAGE plpgsql TO {user}"));
        }
        if self.database.awaits_any_standby {
            let problem = "synchronous_standby_names has *, so the source's commits could wait for the import";
            add(problem.to_owned(), "List the standbys by name");
        }
        // Hosted services grant this right in their own ways, so only an attempt shows it. A comparison needs the second.
        let connect = || source::connect_to_replicate(&self.import.from);
        match futures_util::future::try_join(connect(), connect()).await {
            Err(error) if error.code == "53300" => add(error.message, "Raise max_wal_senders and restart the server"),
            Err(error) if error.is_temporary => return Err(error),
            Err(error) => add(
                error.message,
                &format!("ALTER ROLE {user} REPLICATION. On Amazon RDS: GRANT rds_replication TO {user}"),
            ),
            Ok(_) => {}
        }
        if !self.database.limits_slots {
            report.warn(UNLIMITED_WARNING);
        }
        for Block { name } in Block::all(self.source).await? {
            report.warn(format!(
                "the cut-over of the earlier import {name} blocks writes at the source, until --abandon"
            ));
        }
        for slot in Slot::all(self.source).await? {
            if let Some(status) = slot.status(self.source).await? {
                report.warn(format!(
                    "the slot {} of an earlier import retains {} MB of the source's log; unless that import goes on, \
                     remove it with --abandon",
                    slot.name,
                    status.retained_bytes.max(0) / 1_000_000
                ));
            }
        }
        Ok(problems)
    }

    /// What the tables lack for it.
    fn publishing(&self) -> Vec<Problem> {
        let (user, report, mut problems) = (&self.database.user, &self.import.report, Vec::new());
        let tables = || self.schema.leaves();
        for owner in std::collections::BTreeSet::from_iter(tables().filter(|it| !it.is_owned).map(|it| &it.owner)) {
            let names = some_of(tables().filter(|it| it.owner == *owner).map(|it| &it.name));
            let problem = format!("only their owner has permission to publish {names}, and to block their writes");
            problems.push(Problem::new(
                "for --follow",
                problem,
                format!("GRANT {owner} TO {user}, or import as {owner}"),
            ));
        }
        for table in tables().filter(|it| it.is_owned && !it.may_block) {
            let (problem, remedy) = (
                format!("{user} has no permission to lock it and to block its writes"),
                format!("GRANT TRIGGER, TRUNCATE ON {} TO {user}", table.ident),
            );
            problems.push(Problem::new(format!("table {}", table.name), problem, remedy));
        }
        let is_full = |table: &&Table| table.lacks_identity() || table.replica_identity == 'f';
        for table in self.schema.published().filter(is_full).filter(|it| it.columns.iter().any(|it| it.is_virtual)) {
            let problem = "PostgreSQL refuses updates of a published table with a virtual column, \
                unless a key identifies its rows";
            let remedy = "Give it a primary key, and REPLICA IDENTITY DEFAULT";
            problems.push(Problem::new(format!("table {}", table.name), problem, remedy));
        }
        let keyless = some_of(self.schema.published().filter(|it| it.lacks_identity()).map(|it| &it.name));
        let unlogged = some_of(self.schema.leaves().filter(|it| it.is_unlogged).map(|it| &it.name));
        let warnings = [
            (
                "these tables have no key, so the import gives them REPLICA IDENTITY FULL at the source until it ends",
                keyless,
            ),
            ("unlogged tables are not replicated, so the cut-over copies these again", unlogged),
        ];
        warnings.iter().filter(|it| !it.1.is_empty()).for_each(|(text, names)| report.warn(format!("{text}: {names}")));
        problems
    }

    async fn target(&mut self, target: &mut Target, survey: &Survey) -> Result<Vec<Problem>> {
        let (options, mut problems) = (&self.import.options, Vec::new());
        let language = |name: &str| name.split('.').next().unwrap_or_default().replace("POSIX", "C").replace('-', "_");
        if language(&survey.collation) != language(&self.database.collation) {
            let (ours, theirs) = (&survey.collation, &self.database.collation);
            let problem = format!("it sorts text as {ours}, and the source as {theirs}");
            problems.extend(self.unless_accepted(
                "locale",
                "the target",
                &problem,
                "Let the import create the database",
            ));
        }
        let switched = some_of(self.schema.tables.iter().map(|it| &it.name).filter(|it| survey.switched.contains(*it)));
        if !switched.is_empty() {
            let problem =
                format!("applications have switched to {switched}, and an import would overwrite their writes");
            let remedy =
                "Choose another database. If that was a rehearsal, run DROP SCHEMA lightcone_import in this one";
            return Ok(vec![Problem::new("the target", problem, remedy)]);
        }
        match target.open().await {
            Err(error) if error.lacks_right() => return Ok(vec![Problem::of("the target", error)]),
            opened => drop(opened?),
        }
        if survey.state.is_none() && !options.delete_extra {
            let is_whole = options.transfer.patterns.is_empty() && options.transfer.exclude.is_empty();
            let filled = survey.filled(target, self.schema, is_whole).await?;
            let remedy = "Choose an empty database, or pass --delete-extra to replace the rows of the source's tables";
            let problem = |_| Problem::new("the target", format!("it has rows in {}", some_of(&filled)), remedy);
            problems.extend(filled.first().map(problem));
        }
        if survey.is_prepared(self.schema) {
            problems.extend(self.prepared_schema(target, survey).await?);
        }
        Ok(problems)
    }

    async fn prepared_schema(&mut self, target: &mut Target, survey: &Survey) -> Result<Vec<Problem>> {
        if self.import.options.schema_only {
            return Ok(vec![Problem::new(
                "the target",
                "it has tables of the source already",
                "Choose an empty database",
            )]);
        }
        self.import
            .report
            .warn("the target has the tables already, so the import creates no objects and no grants on them");
        let mut problems = Vec::from_iter(self.wider_rights(target).await?);
        for table in self.schema.leaves() {
            let label = format!("table {}", table.name);
            problems.extend(survey.destination(table).err().map(|error| Problem::of(&label, error)));
            problems.extend(survey.replica_triggers(table).iter().map(|trigger| {
                let remedy =
                    format!("ALTER TABLE {} ENABLE TRIGGER {}, until the cut-over", table.ident, identifier(trigger));
                Problem::new(&label, format!("its trigger {trigger} would fire for imported rows"), remedy)
            }));
        }
        for view in self.schema.objects.iter().filter_map(|it| it.sql.as_deref()?.strip_prefix(objects::REFRESH)) {
            if !objects::is_materialized(target, view).await? {
                continue;
            }
            let trial = format!("BEGIN; {}{view}; ROLLBACK", objects::REFRESH);
            match target.open().await?.execute(&trial).await {
                Err(error) if error.lacks_right() => problems.push(Problem::new(
                    format!("materialized view {view}"),
                    "it cannot be filled, because it would copy restricted rows, or belongs to another user",
                    "Drop it in the target, or replace it there with a view",
                )),
                outcome => outcome?,
            }
        }
        if problems.is_empty() {
            let sequences = sequences::list(self.source, self.schema).await?;
            match sequences::counterparts(target, &sequences).await {
                Err(error) if error.remedy.is_some() => problems.push(Problem::of("the target", error)),
                names => drop(names?),
            }
        }
        Ok(problems)
    }
}

const WAL_LEVEL_REMEDY: &str = "Set wal_level = logical, and restart the server. On Amazon RDS the parameter is \
    rds.logical_replication = 1, and on Cloud SQL the flag cloudsql.logical_decoding = on";
const UNLIMITED_WARNING: &str = "the source has no max_slot_wal_keep_size, so an import that is killed while it follows \
    fills the source's disk with its log; set that limit, and resume a stopped import or end it with --abandon";
