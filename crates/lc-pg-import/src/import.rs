//! The steps of an import. Every failure starts a new attempt, which finds its place in the target, like a new process.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use lc_env::{Random, RealRandom};
use lc_migration::{ImportOptions, Process};

use crate::check::{self, Check};
use crate::connection::Connection;
use crate::endpoint::{Endpoint, Given};
use crate::error::{Error, Result};
use crate::report::{Phase, Report};
use crate::retry::Retries;
use crate::roles::Roles;
use crate::schema::{Schema, Stage};
use crate::settings::Settings;
use crate::source::{self, BEGIN_SNAPSHOT, Block, Database, Lsn, Slot};
use crate::target::{Destination, State, Target};
use crate::versions::{self, Verified};
use crate::{compare, copy, objects};

/// What all attempts share.
pub(crate) struct Import {
    pub options: ImportOptions,
    pub from: Endpoint,
    pub retry_for: Duration,
    pub report: Report,
    /// Set once this process runs the import that has this slot.
    slot: RefCell<Option<Slot>>,
    /// Whether a later process can resume from the slot.
    pub keeps_slot: Cell<bool>,
    /// Whether the source may have the block of a cut-over that has not come to the switch.
    pub may_have_block: Cell<bool>,
    pub verified: RefCell<Verified>,
    is_cutting_over: Cell<bool>,
    /// Set once the target has recorded the import.
    id: Cell<Option<u64>>,
}

pub(crate) struct Attempt<'a> {
    pub import: &'a Import,
    pub source: Connection,
    pub database: Database,
    pub schema: Schema,
    pub roles: Roles,
    /// See [`Roles::access`].
    access: String,
    pub settings: Settings,
    pub target: Target,
    pub state: State,
    pub slot: Slot,
}

pub(crate) async fn run(options: ImportOptions, process: Process) -> std::result::Result<(), lc_migration::Error> {
    let (from, to) = endpoints(&options).map_err(lc_migration::Error::Usage)?;
    let (report, retry_for) =
        (Report::new(options.transfer.json, process), Duration::from_millis(options.transfer.retry_for));
    for endpoint in [&from].into_iter().chain(&to).filter(|it| it.is_exposed()) {
        report.warn(format!("{endpoint}: no certificate is checked; pass {}-authority", endpoint.option));
    }
    let (slot, keeps_slot, may_have_block, verified, is_cutting_over, id) = Default::default();
    let import =
        Import { options, from, retry_for, report, slot, keeps_slot, may_have_block, verified, is_cutting_over, id };
    let stop = (process.stop_signal)()?;
    let work = async {
        tokio::select! {
            outcome = import.attempts(to.as_ref()) => outcome,
            error = import.interruption(stop, process) => Err(error),
        }
    };
    let failure = match import.report.during(work).await {
        Ok(()) => None,
        Err(error) if error.is_about_rows() && error.remedy.is_none() && !import.options.check => {
            Some(format!("{error}; --check lists the tables that have such rows{}", import.leave_source().await))
        }
        Err(error) => Some(format!("{error}{}", import.leave_source().await)),
    };
    let printed = import.report.print_result(failure.as_deref()).err().map(|error| error.to_string());
    failure.or(printed).map_or(Ok(()), |text| Err(lc_migration::Error::Failed(text)))
}

fn endpoints(options: &ImportOptions) -> std::result::Result<(Endpoint, Option<Endpoint>), String> {
    if let Some(flag) = options.flag_for_redis() {
        return Err(format!(
            "{flag} is only for Redis; an import from PostgreSQL keeps its position in the target database"
        ));
    }
    let (transfer, variable) = (&options.transfer, |name| std::env::var(name).ok());
    let from = Given {
        option: "--from",
        password_file: transfer.from_password_file.as_deref(),
        authority: transfer.from_authority.as_deref(),
        default_user: variable("PGUSER").or_else(|| variable("USER")).unwrap_or_else(|| "postgres".to_owned()),
        default_password: variable("PGPASSWORD"),
        default_parameters: TLS_VARIABLES.iter().filter_map(|(name, key)| Some((*key, variable(name)?))).collect(),
    };
    let to = Given {
        option: "--to",
        password_file: transfer.to_password_file.as_deref(),
        authority: transfer.to_authority.as_deref(),
        default_user: "default".to_owned(),
        ..Given::default()
    };
    Ok((Endpoint::parse(&options.from, from)?, options.to.as_deref().map(|url| Endpoint::parse(url, to)).transpose()?))
}

impl Import {
    /// Whether the import waits for the operator's signal.
    pub fn is_following(&self) -> bool {
        self.options.follow && !self.is_cutting_over.get()
    }

    /// Whether `--accept` names this difference.
    pub fn accepts(&self, name: &str) -> bool {
        self.options.accept.iter().any(|it| it == name)
    }

    /// The first signal begins the cut-over, if the import has been ready for it.
    async fn interruption(&self, stop: impl Future<Output = ()>, process: Process) -> Error {
        stop.await;
        if self.report.progress().was_ready && !self.is_cutting_over.replace(true) {
            match (process.stop_signal)() {
                Ok(stop) => stop.await,
                Err(error) => return Error::fatal(error.to_string()),
            }
        }
        Error::fatal("interrupted before the import was complete").with_remedy("run the same command again")
    }

    async fn attempts(&self, to: Option<&Endpoint>) -> Result<()> {
        let mut retries = Retries::new(self.retry_for);
        loop {
            let outcome = match to.map(|to| Target::new(to, self.retry_for)) {
                _ if self.options.abandon => self.abandon().await,
                Some(target) if !self.options.check => async { Attempt::begin(self, target).await?.run().await }.await,
                target => check::run(self, target).await,
            };
            let Err(error) = outcome else { return Ok(()) };
            self.report.enter(Phase::Reading);
            if std::mem::take(&mut self.report.progress().has_advanced) {
                retries = Retries::new(self.retry_for);
            }
            retries.after(error).await?;
        }
    }

    /// `--abandon`.
    async fn abandon(&self) -> Result<()> {
        let (mut source, mut lines) = (source::connect(&self.from).await?, Vec::new());
        let (slots, blocks) = (Slot::all(&mut source).await?, Block::all(&mut source).await?);
        for name in slots.iter().map(|it| &it.name).chain(blocks.iter().map(|it| &it.name)) {
            if !(Slot { name: name.clone() }).claim(&mut source).await? {
                return Err(Error::temporary(format!("the import {name} is running")).with_remedy("stop it first"));
            }
        }
        for block in blocks {
            block.lift(&mut source, self.retry_for).await?;
            lines.push(format!("lifted the block {}; Lightcone does not get the source's later writes", block.name));
        }
        for slot in slots {
            slot.remove(&mut source, self.retry_for).await?;
            lines.push(format!("removed the slot and the publication {}", slot.name));
        }
        let summary =
            if lines.is_empty() { "no import has left anything at the source".to_owned() } else { lines.join("\n") };
        self.report.progress().summary = Some(summary);
        Ok(())
    }

    /// After a failure, lifts the block and removes a slot that is of no further use. Returns lines about what stays.
    async fn leave_source(&self) -> String {
        let Some(slot) = self.slot.take() else { return String::new() };
        let mut retries = Retries::new(REMOVAL_TIME_MAX);
        let mut is_removed = false;
        while self.may_have_block.get() || !self.keeps_slot.get() {
            let Err(error) = self.undo(&slot).await else {
                is_removed = !self.keeps_slot.get();
                break;
            };
            if retries.after(error).await.is_err() {
                break;
            }
        }
        let (name, mut text) = (&slot.name, String::new());
        if self.report.progress().may_switch {
            return format!(
                "\nThe switch stands. Run the same command again, which only removes what is left of {name}"
            );
        } else if self.may_have_block.get() {
            text += "\nThe source may still refuse writes. Resuming the import or --abandon lifts that block";
        }
        if !is_removed {
            text += &format!(
                "\nThe source keeps the replication slot {name}, whose log grows until the disk is full. Resume the \
                 import, or remove the slot by running the command with --abandon"
            );
        }
        text
    }

    async fn undo(&self, slot: &Slot) -> Result<()> {
        let mut source = source::connect(&self.from).await?;
        // The session of the last attempt may still be running a statement.
        if !slot.claim(&mut source).await? {
            return Err(Error::temporary("the source has not ended the import's last session"));
        }
        if self.may_have_block.get() {
            Block::of(slot).lift(&mut source, REMOVAL_TIME_MAX).await?;
            self.may_have_block.set(false);
        }
        if self.keeps_slot.get() { Ok(()) } else { slot.remove(&mut source, REMOVAL_TIME_MAX).await }
    }
}

impl<'a> Attempt<'a> {
    /// Checks a new import and records it in the target, or finds the earlier one.
    async fn begin(import: &'a Import, mut target: Target) -> Result<Attempt<'a>> {
        let mut source = source::connect(&import.from).await?;
        let database = Database::read(&mut source).await?;
        let catalogs = source::reading(&mut source, async |source| {
            let schema = Schema::read(source, &import.options.transfer).await?;
            Ok((Roles::read(source, &schema).await?, Settings::read(source).await?, schema))
        });
        let (roles, settings, schema) = catalogs.await?;
        let survey = target.survey(&schema).await?;
        let earlier = survey.as_ref().and_then(|it| it.state.as_ref());
        if import.id.get().is_some_and(|id| earlier.is_none_or(|state| state.id != id)) {
            import.keeps_slot.set(false);
            return Err(Error::fatal("the target database has been dropped, or restored to a time before the import")
                .with_remedy("run the command again to start over"));
        }
        if earlier.is_none_or(|state| state.position.is_none() && !state.is_done) {
            let mut check = Check { import, source: &mut source, database: &database, schema: &schema };
            check.require(survey.as_ref().map(|survey| (&mut target, survey))).await?;
        }
        if survey.is_none() {
            target.of_cluster().open().await?.execute(&database.definition(&target.endpoint.database)).await?;
        }
        let is_prepared = survey.as_ref().is_some_and(|it| it.is_prepared(&schema));
        let access = roles.access(&schema, &settings);
        let state = match survey.and_then(|it| it.state) {
            Some(state) => state,
            None => {
                let (definitions, access) = (schema.definitions(), access.clone());
                let state = State { id: RealRandom.u64(), is_prepared, definitions, access, ..State::default() };
                state.create(&target).await.map(|()| state)?
            }
        };
        import.id.set(Some(state.id));
        let slot = Slot::new(state.id);
        if !slot.claim(&mut source).await? {
            return Err(Error::temporary("another process runs this import"));
        }
        let has_slot = state.position.is_some() && slot.status(&mut source).await?.is_some();
        import.slot.replace((import.options.follow || state.position.is_some()).then(|| slot.clone()));
        import.keeps_slot.set(has_slot && !state.has_switched);
        let has_block = Block::all(&mut source).await?.iter().any(|block| block.name == slot.name);
        import.may_have_block.set(has_block && !state.has_switched);
        let settings = settings.imported(&roles, &import.options.accept);
        Ok(Attempt { import, source, database, schema, roles, access, settings, target, state, slot })
    }

    async fn run(mut self) -> Result<()> {
        let (options, report) = (&self.import.options, &self.import.report);
        report.counts().tables = self.schema.leaves().count();
        if self.state.has_switched {
            self.repeat_announcement().await?;
        } else if self.state.is_done {
            report.progress().summary = Some("the import is complete, and all tables were equal".to_owned());
        } else {
            if self.import.may_have_block.get() {
                self.lift_block().await?;
            }
            self.require_same_schema().await?;
            self.require_same_access(&self.access)?;
            self.transfer().await?;
        }
        if options.schema_only {
            report.progress().summary = Some(format!("created the schema, with {} objects", self.schema.objects.len()));
        }
        self.clean_up().await
    }

    /// Removes all but the source's block and the target's record of the switch.
    pub async fn clean_up(&mut self) -> Result<()> {
        self.slot.remove(&mut self.source, self.import.retry_for).await?;
        for Slot { name } in Slot::all(&mut self.source).await? {
            let warning = format!("the source still has {name} of another import; unless that goes on, run --abandon");
            self.import.report.warn(warning);
        }
        self.target.unprotect().await?;
        self.target.drop_lookup_indexes().await?;
        State::remove(&mut self.target).await
    }

    /// An object that the import has not created yet may be excluded or dropped, for example because it has failed.
    async fn require_same_schema(&mut self) -> Result<()> {
        let (present, State { definitions, created, is_prepared, .. }) = (self.schema.definitions(), &mut self.state);
        if present != *definitions && !*is_prepared && self.schema.lacks_only_later(definitions, *created) {
            self.target.execute(&State::assignment(&[("definitions", &present)])).await?;
            *definitions = present;
        }
        self.schema.require_unchanged(definitions)
    }

    async fn transfer(&mut self) -> Result<()> {
        let (import, resumed) = (self.import, self.resumed_position().await?);
        self.target.adopt(&self.settings.for_writes(&self.database.login));
        if resumed.is_none() {
            import.report.enter(Phase::Creating);
            self.roles.create(&mut self.target, import, self.state.created == 0).await?;
            self.settings.create(&mut self.target).await?;
            self.create_objects(Stage::BeforeRows).await?;
        }
        let survey = self.target.survey(&self.schema).await?.ok_or_else(State::conflict)?;
        let destinations = self.schema.leaves().map(|it| survey.destination(it).map_err(|error| error.about(&it.name)));
        let tables = destinations.collect::<Result<Vec<_>>>()?;
        let (earlier, is_copied) = (self.source.value(NEXT_TRANSACTION).await?, !import.options.schema_only);
        let position = if resumed.is_none() && is_copied { self.copy(&tables).await? } else { resumed };
        import.report.enter(Phase::Creating);
        self.create_objects(Stage::AfterRows).await?;
        self.roles.set_defaults(&mut self.target, import).await?;
        if let Some(position) = position {
            let tables = self.prepare_following().await?;
            return self.follow_and_cut_over(&tables, position).await;
        }
        if is_copied {
            self.advance_sequences().await?;
            import.report.enter(Phase::Refreshing);
            let versions = versions::read(&mut self.source, &self.slot).await?;
            let refreshes = self.outdated_views(&versions);
            objects::refresh(&mut self.target, &refreshes, &import.verified).await?;
            if self.source.value(NEXT_TRANSACTION).await? != earlier {
                import.report.counts().source_is_active = true;
                import
                    .report
                    .warn("the source's server has taken writes since the snapshot; only --follow imports those");
            }
        }
        self.create_objects(Stage::AtCutOver).await?;
        self.target.execute(&State::assignment(&[("done", "true")])).await
    }

    /// Returns the tables as they are now: foreign keys rule out `TRUNCATE` for some.
    async fn prepare_following(&mut self) -> Result<Vec<Destination>> {
        let survey = self.target.survey(&self.schema).await?.ok_or_else(State::conflict)?;
        let tables = self.schema.leaves().map(|table| survey.destination(table)).collect::<Result<Vec<_>>>()?;
        let unprotected = survey.unprotected(&self.schema);
        if !unprotected.is_empty() {
            self.import.verified.take();
            self.target.protect(&unprotected).await?;
        }
        self.target.create_lookup_indexes(&tables).await?;
        Ok(tables)
    }

    /// `None` if the rows must be copied.
    async fn resumed_position(&mut self) -> Result<Option<Lsn>> {
        let Some(position) = self.state.position else { return Ok(None) };
        if self.import.options.schema_only {
            return Err(
                Error::fatal("the target has an unfinished import with rows").with_remedy("leave out --schema-only")
            );
        }
        let why = match self.slot.status(&mut self.source).await? {
            None => {
                "is lost: it was removed, it has exceeded max_slot_wal_keep_size, or it has not survived a failover"
            }
            Some(status) if Lsn::parse(&status.confirmed)? > position => {
                "is ahead of the target, which has lost commits"
            }
            Some(_) => return Ok(Some(position)),
        };
        self.import.keeps_slot.set(false);
        if !self.import.options.delete_extra {
            let remedy = "repeat the import with --delete-extra, which deletes the target's rows and copies all again";
            return Err(Error::fatal(format!("the replication slot {} {why}", self.slot.name)).with_remedy(remedy));
        }
        self.target.execute(&State::assignment(&[("position", "")])).await.map(|()| None)
    }

    /// Copies one snapshot. Returns its position if the import follows, and otherwise compares the tables with it.
    async fn copy(&mut self, tables: &[Destination]) -> Result<Option<Lsn>> {
        let (import, report, tables) = (self.import, &self.import.report, Vec::from_iter(tables));
        report.enter(Phase::Waiting);
        import.verified.take();
        let (mut snapshot, position) = if import.options.follow {
            self.slot.remove(&mut self.source, import.retry_for).await?;
            let present = source::read_schema(&mut self.source, &import.options.transfer).await?;
            self.slot.publish(&mut self.source, &self.database, &present, import.retry_for).await?;
            let mut snapshot = source::connect_to_replicate(&import.from).await?;
            let position = self.slot.begin_snapshot(&mut snapshot).await?;
            (snapshot, Some(position))
        } else {
            let mut snapshot = source::connect(&import.from).await?;
            snapshot.execute(BEGIN_SNAPSHOT).await.map(|()| (snapshot, None))?
        };
        report.counts().rows_estimated = tables.iter().map(|table| table.source.rows).sum();
        report.counts().copied = 0;
        report.counts().verified = 0;
        let copied = source::giving_way(&import.from, &mut snapshot, async |snapshot| {
            source::lock_tables(snapshot, &self.schema).await?;
            // The rollback frees the locks on views, for which a REFRESH would wait.
            snapshot.execute("SAVEPOINT unlocked").await?;
            Schema::read(snapshot, &import.options.transfer).await?.require_unchanged(&self.state.definitions)?;
            snapshot.execute("ROLLBACK TO unlocked; RELEASE unlocked").await?;
            report.enter(Phase::Copying);
            copy::copy(snapshot, &mut self.target, &tables, report).await?;
            if position.is_none() {
                report.enter(Phase::Verifying);
                compare::at_rest(snapshot, &self.target, &tables, report).await?;
            }
            Ok(())
        });
        copied.await?;
        let Some(position) = position else { return Ok(None) };
        self.slot.keep(&mut snapshot, &self.database).await?;
        self.target.execute(&State::assignment(&[("position", &position.to_string())])).await?;
        import.keeps_slot.set(true);
        report.progress().has_advanced = true;
        Ok(Some(position))
    }
}

/// Each with the parameter of a URL that it stands for.
const TLS_VARIABLES: [(&str, &str); 3] =
    [("PGSSLMODE", "sslmode"), ("PGSSLROOTCERT", "sslrootcert"), ("PGCHANNELBINDING", "channel_binding")];
const NEXT_TRANSACTION: &str = "SELECT pg_snapshot_xmax(pg_current_snapshot())";
const REMOVAL_TIME_MAX: Duration = Duration::from_secs(5);
