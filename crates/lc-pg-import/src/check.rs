//! Finds all that would stop an import, before it changes anything.

use std::fmt;

use lc_migration::TransferOptions;
use serde::Serialize;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::import::Import;
use crate::roles::Roles;
use crate::schema::Schema;
use crate::source::{self, Database, Slot};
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
    let mut problems = check.problems(target.as_mut().zip(survey.as_ref()), true).await?;
    problems.extend(check.large_rows().await?);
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
        let (mut problems, mut trial) = (Vec::new(), Trial::start().await?);
        if survey.is_none() {
            let remedy = "Create the target database yourself, with a LOCALE that Lightcone has";
            let error = trial.refusal(&self.database.definition("trial")).await?;
            problems.extend(error.map(|error| Problem::new("the database", error.message, remedy)));
        }
        problems.extend(self.unmatched_patterns());
        let roles = Roles::read(self.source, self.schema).await?;
        let remedy = |name| format!("ALTER ROLE {} RENAME TO …, with only letters, digits and -_.@", identifier(name));
        problems.extend(
            roles.misnamed().map(|it| Problem::new(format!("role {it}"), "Lightcone refuses this name", remedy(it))),
        );
        roles.warn(report);
        if !survey.is_some_and(|it| it.is_prepared(self.schema)) {
            problems.extend(trial.problems(self.schema).await?);
            self.warn_of_differences();
        }
        if !self.import.options.schema_only {
            problems.extend(self.reading().await?);
        }
        if follows && !self.import.options.schema_only {
            problems.extend(self.server().await?.into_iter().chain(self.publishing()));
        }
        if let Some((target, survey)) = target {
            problems.extend(self.target(target, survey).await?);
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

    /// Scans the tables that have values of more than about 2 kB. An import finds such rows when it copies them.
    async fn large_rows(&mut self) -> Result<Vec<Problem>> {
        let mut problems = Vec::new();
        for row in self.source.query(ROW_SIZES).await?.rows {
            let table = self.schema.leaves().find(|it| it.id() == row[0] && it.is_readable && !it.hides_rows);
            let Some(table) = table else { continue };
            let query = format!("SELECT count(*) FROM ONLY {} WHERE {} > {ROW_BYTES_MAX}", table.ident, row[1]);
            let count = self.source.value(&query).await?;
            if count != "0" {
                let remedy = format!("Shorten those that this finds, or pass --exclude '{}': {query}", table.name);
                problems.push(Problem::new(
                    format!("table {}", table.name),
                    format!("rows above 8 MiB: {count}"),
                    remedy,
                ));
            }
        }
        Ok(problems)
    }

    fn warn_of_differences(&self) {
        let Schema { left_out, warnings, tables, .. } = self.schema;
        let unstored = tables.iter().filter(|table| table.columns.iter().any(|column| column.is_virtual));
        let own = [
            ("these objects are left out too, because they need an excluded one", some_of(left_out)),
            ("Lightcone stores the virtual columns of these tables", some_of(unstored.map(|table| &table.name))),
        ];
        let all = own.into_iter().chain(warnings.iter().map(|(text, names)| (&**text, some_of(names))));
        all.filter(|it| !it.1.is_empty()).for_each(|(text, names)| self.import.report.warn(format!("{text}: {names}")));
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
        // Hosted services grant this right in their own ways, so only an attempt shows it.
        match source::connect_to_replicate(&self.import.from).await {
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
        let tables = || self.schema.published();
        for owner in std::collections::BTreeSet::from_iter(tables().filter(|it| !it.is_owned).map(|it| &it.owner)) {
            let names = some_of(tables().filter(|it| it.owner == *owner).map(|it| &it.name));
            let problem = format!("only their owner has permission to publish {names}");
            problems.push(Problem::new(
                "for --follow",
                problem,
                format!("GRANT {owner} TO {user}, or import as {owner}"),
            ));
        }
        for table in tables().filter(|it| it.lacks_identity() && it.columns.iter().any(|column| column.is_virtual)) {
            let problem = "PostgreSQL cannot publish the updates of a table that has a virtual column and no key";
            problems.push(Problem::new(format!("table {}", table.name), problem, "Add a primary key"));
        }
        let keyless = some_of(tables().filter(|it| it.lacks_identity()).map(|it| &it.name));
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
            self.import.report.warn(format!("the target database sorts text as {ours}, and the source as {theirs}"));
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
        let mut problems = Vec::new();
        for table in self.schema.leaves() {
            let label = format!("table {}", table.name);
            problems.extend(survey.destination(table).err().map(|error| Problem::of(&label, error)));
            problems.extend(survey.replica_triggers(table).iter().map(|trigger| {
                let remedy =
                    format!("ALTER TABLE {} ENABLE TRIGGER {}, until the cut-over", table.ident, identifier(trigger));
                Problem::new(&label, format!("its trigger {trigger} would fire for imported rows"), remedy)
            }));
        }
        for view in objects::views_to_fill(self.schema, target).await? {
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

const ROW_BYTES_MAX: u64 = 8 << 20;
/// For each table, an expression for the size of a row. It reads no large value, so it counts JSON and arrays as compressed.
const ROW_SIZES: &str = "
    SELECT 'pg_class/' || c.oid, string_agg(format('coalesce(%s(%I), 0)::int8',
        CASE WHEN atttypid = ANY ('{text,varchar,bytea}'::regtype[]) THEN 'octet_length' ELSE 'pg_column_size' END, attname), ' + ')
    FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND attlen = -1 AND NOT attisdropped
    WHERE c.oid >= 16384 AND relkind = 'r' AND pg_relation_size(nullif(reltoastrelid, 0)) > 0 GROUP BY c.oid";
const WAL_LEVEL_REMEDY: &str = "Set wal_level = logical, and restart the server. On Amazon RDS the parameter is \
    rds.logical_replication = 1, and on Cloud SQL the flag cloudsql.logical_decoding = on";
const UNLIMITED_WARNING: &str = "the source has no max_slot_wal_keep_size, so an import that is killed while it follows \
    fills the source's disk with its log; set that limit, and resume a stopped import or end it with --abandon";
