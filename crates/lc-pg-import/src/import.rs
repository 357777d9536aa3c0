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
use crate::source::{self, BEGIN_SNAPSHOT, Database, Lsn, Slot};
use crate::target::{Destination, State, Target};
use crate::{compare, copy};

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
    is_cutting_over: Cell<bool>,
    /// Set once the target has recorded the import.
    id: Cell<Option<u64>>,
}

pub(crate) struct Attempt<'a> {
    pub import: &'a Import,
    pub source: Connection,
    pub database: Database,
    pub schema: Schema,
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
    let (slot, keeps_slot, is_cutting_over, id) = Default::default();
    let import = Import { options, from, retry_for, report, slot, keeps_slot, is_cutting_over, id };
    let stop = (process.stop_signal)()?;
    let work = async {
        tokio::select! {
            outcome = import.attempts(to.as_ref()) => outcome,
            error = import.interruption(stop, process) => Err(error),
        }
    };
    let failure = match import.report.during(work).await {
        Ok(()) => None,
        Err(error) if error.code == "54000" && error.remedy.is_none() => {
            Some(format!("{error}; --check finds the rows that are too large{}", import.leave_source().await))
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
    };
    let to = Given {
        option: "--to",
        password_file: transfer.to_password_file.as_deref(),
        authority: transfer.to_authority.as_deref(),
        default_user: "default".to_owned(),
        default_password: None,
    };
    Ok((Endpoint::parse(&options.from, from)?, options.to.as_deref().map(|url| Endpoint::parse(url, to)).transpose()?))
}

impl Import {
    /// Whether the import waits for the operator's signal.
    pub fn is_following(&self) -> bool {
        self.options.follow && !self.is_cutting_over.get()
    }

    /// The first signal begins the cut-over, if the import has caught up.
    async fn interruption(&self, stop: impl Future<Output = ()>, process: Process) -> Error {
        stop.await;
        if self.report.progress().complete_at.is_some() && !self.is_cutting_over.replace(true) {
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
        for slot in Slot::all(&mut source).await? {
            if !slot.claim(&mut source).await? {
                return Err(
                    Error::temporary(format!("the import {} is running", slot.name)).with_remedy("stop it first")
                );
            }
            slot.remove(&mut source).await?;
            lines.push(format!("removed the slot and the publication {}", slot.name));
        }
        let summary =
            if lines.is_empty() { "no import has left anything at the source".to_owned() } else { lines.join("\n") };
        self.report.progress().summary = Some(summary);
        Ok(())
    }

    /// After a failure, removes a slot that is of no further use. Returns a line about one that stays.
    async fn leave_source(&self) -> String {
        let Some(slot) = self.slot.take() else { return String::new() };
        let removal = async {
            let mut retries = Retries::new(REMOVAL_TIME_MAX);
            while let Err(error) = async { slot.remove(&mut source::connect(&self.from).await?).await }.await {
                retries.after(error).await?;
            }
            Result::Ok(())
        };
        if !self.keeps_slot.get() && removal.await.is_ok() {
            return String::new();
        }
        format!(
            "\nThe source keeps the replication slot {}, whose log grows until the disk is full. Resume the import, or \
             remove the slot by running the command with --abandon",
            slot.name
        )
    }
}

impl<'a> Attempt<'a> {
    /// Checks a new import and records it in the target, or finds the earlier one.
    async fn begin(import: &'a Import, mut target: Target) -> Result<Attempt<'a>> {
        let mut source = source::connect(&import.from).await?;
        let (database, schema) =
            (Database::read(&mut source).await?, source::read_schema(&mut source, &import.options.transfer).await?);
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
        let state = match survey.and_then(|it| it.state) {
            Some(state) => state,
            None => {
                let (definitions, access_hash) = (schema.definitions(), schema.access_hash());
                let state = State { id: RealRandom.u64(), is_prepared, definitions, access_hash, ..State::default() };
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
        import.keeps_slot.set(has_slot && !state.is_done);
        Ok(Attempt { import, source, database, schema, target, state, slot })
    }

    async fn run(mut self) -> Result<()> {
        let (options, report) = (&self.import.options, &self.import.report);
        report.counts().tables = self.schema.leaves().count();
        if self.state.is_done {
            report
                .progress()
                .summary
                .get_or_insert_with(|| "the import is complete, and all tables were equal".to_owned());
        } else {
            self.schema.require_unchanged(&self.state.definitions)?;
            self.transfer().await?;
            self.target.execute(&State::assignment(&[("done", "true")])).await?;
            self.import.keeps_slot.set(false);
        }
        self.slot.remove(&mut self.source).await?;
        self.import.slot.take();
        for Slot { name } in Slot::all(&mut self.source).await? {
            report.warn(format!("the source still has {name} of another import; unless that goes on, run --abandon"));
        }
        if options.schema_only {
            report.progress().summary = Some(format!("created the schema, with {} objects", self.schema.objects.len()));
        }
        State::remove(&mut self.target).await
    }

    async fn transfer(&mut self) -> Result<()> {
        let (resumed, roles) = (self.resumed_position().await?, Roles::read(&mut self.source, &self.schema).await?);
        if resumed.is_none() {
            self.import.report.enter(Phase::Creating);
            roles.create(&mut self.target, &self.import.report, self.state.created == 0).await?;
            self.create_objects(Stage::BeforeRows).await?;
        }
        let survey = self.target.survey(&self.schema).await?.ok_or_else(State::conflict)?;
        let destinations = self.schema.leaves().map(|it| survey.destination(it).map_err(|error| error.about(&it.name)));
        let tables = destinations.collect::<Result<Vec<_>>>()?;
        let (earlier, is_copied) = (self.source.value(NEXT_TRANSACTION).await?, !self.import.options.schema_only);
        let position = if resumed.is_none() && is_copied { self.copy(&tables).await? } else { resumed };
        self.import.report.enter(Phase::Creating);
        self.create_objects(Stage::AfterRows).await?;
        roles.set_defaults(&mut self.target, &self.import.report).await?;
        if let Some(position) = position {
            // Foreign keys now exist, and rule out TRUNCATE for some tables.
            let survey = self.target.survey(&self.schema).await?.ok_or_else(State::conflict)?;
            let tables = self.schema.leaves().map(|table| survey.destination(table)).collect::<Result<Vec<_>>>()?;
            return self.follow_and_cut_over(&tables, position).await;
        }
        if is_copied {
            self.advance_sequences().await?;
            if self.state.is_prepared {
                self.refresh_views().await?;
            }
            if self.source.value(NEXT_TRANSACTION).await? != earlier {
                self.import.report.counts().source_is_active = true;
                self.import
                    .report
                    .warn("the source's server has taken writes since the snapshot; only --follow imports those");
            }
        }
        self.create_objects(Stage::AtCutOver).await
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
        // Applications may have written to the target since this process has told them to.
        if !self.import.options.delete_extra || self.import.report.progress().may_switch {
            let remedy = "repeat the import with --delete-extra, which deletes the target's rows and copies all again";
            return Err(Error::fatal(format!("the replication slot {} {why}", self.slot.name)).with_remedy(remedy));
        }
        self.target.execute(&State::assignment(&[("position", "")])).await.map(|()| None)
    }

    /// Copies and verifies one snapshot. Returns its position, if the import follows.
    async fn copy(&mut self, tables: &[Destination]) -> Result<Option<Lsn>> {
        let (import, report, tables) = (self.import, &self.import.report, Vec::from_iter(tables));
        report.enter(Phase::Waiting);
        self.state.has_sequences = false;
        self.target.execute(&State::assignment(&[("sequences", "false")])).await?;
        let (mut snapshot, position) = if import.options.follow {
            self.slot.remove(&mut self.source).await?;
            let present = source::read_schema(&mut self.source, &import.options.transfer).await?;
            self.slot.publish(&mut self.source, &self.database, &present).await?;
            let mut snapshot = source::connect_to_replicate(&import.from).await?;
            let position = self.slot.begin_snapshot(&mut snapshot).await?;
            (snapshot, Some(position))
        } else {
            let mut snapshot = source::connect(&import.from).await?;
            snapshot.execute(BEGIN_SNAPSHOT).await.map(|()| (snapshot, None))?
        };
        source::lock_tables(&mut snapshot, &self.schema).await?;
        Schema::read(&mut snapshot, &import.options.transfer).await?.require_unchanged(&self.state.definitions)?;
        report.counts().rows_estimated = tables.iter().map(|table| table.source.rows).sum();
        report.counts().copied = 0;
        report.enter(Phase::Copying);
        copy::copy(&mut snapshot, &mut self.target, &tables, report).await?;
        report.enter(Phase::Verifying);
        if let Some(error) = compare::differences(&mut snapshot, self.target.reader(), &tables, report).await? {
            return Err(
                error.with_remedy("their columns must have the same types and expressions, and nobody else may write")
            );
        }
        let Some(position) = position else { return Ok(None) };
        self.slot.keep(&mut snapshot, &self.database).await?;
        self.target.execute(&State::assignment(&[("position", &position.to_string())])).await?;
        import.keeps_slot.set(true);
        report.progress().has_advanced = true;
        Ok(Some(position))
    }
}

const NEXT_TRANSACTION: &str = "SELECT pg_snapshot_xmax(pg_current_snapshot())";
const REMOVAL_TIME_MAX: Duration = Duration::from_secs(3);
