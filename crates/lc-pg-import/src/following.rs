//! Follows the source until the operator's signal. Meanwhile it compares the tables and refreshes the materialized views,
//! so that the cut-over need not.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::try_join;

use crate::error::{Error, Result};
use crate::follow::Follower;
use crate::import::Attempt;
use crate::report::Phase;
use crate::roles::Roles;
use crate::schema::{Schema, Table};
use crate::settings::Settings;
use crate::source::{self, Lsn};
use crate::versions::{self, Version, Versions};
use crate::{compare, objects, some_of};

impl Attempt<'_> {
    /// Returns once the operator has asked for the cut-over, and all tables were equal.
    pub async fn follow(&mut self, follower: &mut Follower<'_>) -> Result<()> {
        let (import, report) = (self.import, &self.import.report);
        report.enter(Phase::CatchingUp);
        self.keep_up(follower).await?;
        loop {
            let (began_at, was_following) = (report.elapsed(), import.is_following());
            let versions = self.inspect().await?;
            let pause = INSPECT_EVERY.max((report.elapsed() - began_at) * 20);
            if let Some(versions) = versions
                && self.compare_outdated(follower, &versions).await?
            {
                self.refresh_outdated(follower, &versions).await?;
                report.note_ready();
                if !import.is_following() {
                    return Ok(());
                }
            }
            let until = report.elapsed() + pause;
            while report.elapsed() < until && import.is_following() == was_following {
                self.keep_up(follower).await?;
            }
        }
    }

    /// Fails if the source has changed in a way that the stream does not carry. `None` if its catalogs are locked.
    pub async fn inspect(&mut self) -> Result<Option<Versions>> {
        let (options, slot) = (&self.import.options, &self.slot);
        let read = source::try_reading(&mut self.source, async |source| {
            let schema = Schema::read(source, &options.transfer).await?;
            let roles = Roles::read(source, &schema).await?;
            let access = roles.access(&schema, &Settings::read(source).await?);
            Ok((schema, roles, access, versions::read(source, slot).await?))
        });
        let Some((present, roles, access, versions)) = read.await? else { return Ok(None) };
        present.require_unchanged(&self.state.definitions)?;
        let is_followed = |table: &&Table| versions.get(&table.oid).is_some_and(|it| it.ident == table.ident);
        let lost = some_of(self.schema.published().filter(|it| !is_followed(it)).map(|it| &it.name));
        if !lost.is_empty() {
            let why = "were replaced at the source, or are no longer in the import's publication";
            return Err(self.needs_new_copy(Error::fatal(format!("these tables {why}: {lost}"))));
        }
        self.require_same_access(&access)?;
        // Operators lock users out to stop the writes before a cut-over, so this must not stop the import.
        let locked_out = some_of(self.roles.locked_out_in(&roles));
        if !locked_out.is_empty() {
            self.import
                .report
                .warn(format!("the source now locks out these users, but Lightcone does not: {locked_out}"));
        }
        Ok(Some(versions))
    }

    /// Takes the lines of [`Roles::access`].
    pub fn require_same_access(&self, present: &str) -> Result<()> {
        let earlier = std::collections::BTreeSet::from_iter(self.state.access.lines());
        let changed = present.lines().filter(|line| !earlier.contains(line));
        let changed = some_of(changed.filter_map(|line| Some(line.split_once(' ')?.1)));
        let what = "owners, grants, comments or settings have changed at the source since the import began";
        if changed.is_empty() {
            Ok(())
        } else if self.import.accepts("changed-rights") {
            self.import.report.warn(format!("{what}: {changed}"));
            Ok(())
        } else {
            let remedy = "undo that and resume, or repeat it in Lightcone and resume with --accept changed-rights";
            Err(Error::fatal(format!("{what}: {changed}")).with_remedy(remedy))
        }
    }

    /// For an error that no further change can resolve, so that the slot is of no use.
    fn needs_new_copy(&self, error: Error) -> Error {
        self.import.keeps_slot.set(false);
        error.with_remedy("repeat the import with --delete-extra, which copies all rows again")
    }

    /// Applies all that the source has flushed so far.
    async fn keep_up(&mut self, follower: &mut Follower<'_>) -> Result<()> {
        let report = &self.import.report;
        let requested_at = report.elapsed();
        follower.advance_to(Lsn::parse(&self.source.value("SELECT pg_current_wal_flush_lsn()").await?)?).await?;
        report.note_complete(requested_at);
        tokio::time::sleep(ROUND_PAUSE.saturating_sub(report.elapsed() - requested_at)).await;
        Ok(())
    }

    /// Applies all commits so far, also asynchronous ones: the commit of a message flushes the log up to it.
    pub async fn catch_up(&mut self, follower: &mut Follower<'_>) -> Result<()> {
        let end = self.source.value("SELECT pg_logical_emit_message(true, 'lightcone_import', '')").await?;
        follower.advance_to(Lsn::parse(&end)?).await
    }

    /// The follower is never interrupted: it ends its round after the work is done.
    async fn follow_during<T>(&mut self, follower: &mut Follower<'_>, work: impl Future<Output = T>) -> Result<T> {
        let is_done = Cell::new(false);
        let work = async {
            let outcome = work.await;
            is_done.set(true);
            Result::Ok(outcome)
        };
        let following = async {
            while !is_done.get() {
                self.keep_up(follower).await?;
            }
            Ok(())
        };
        Ok(try_join(work, following).await?.0)
    }

    /// The tables that have not been compared in their present version.
    pub fn outdated<'v>(&self, versions: &'v Versions) -> Vec<(Table, &'v Version)> {
        let mut verified = self.import.verified.borrow_mut();
        let all = self.schema.published().filter_map(|table| Some((table, versions.get(&table.oid)?)));
        all.filter(|it| verified.is_outdated(it.1)).map(|(table, version)| (table.clone(), version)).collect()
    }

    /// False if some tables must be tried again.
    async fn compare_outdated(&mut self, follower: &mut Follower<'_>, versions: &Versions) -> Result<bool> {
        let (import, report, tables) = (self.import, &self.import.report, self.outdated(versions));
        if tables.is_empty() {
            return Ok(true);
        }
        // The follower must not pass the snapshot's position before the target has a snapshot too.
        report.enter(Phase::Waiting);
        let (mut snapshot, position) = follower.pausing(self.slot.snapshot(&import.from)).await?;
        report.enter(Phase::Comparing);
        follower.advance_to(position).await?;
        let reader = self.target.reader().open().await?;
        let comparison = source::giving_way(&import.from, &mut snapshot, async |snapshot| {
            compare::snapshots(snapshot, reader, &tables, &import.verified, report).await
        });
        match self.follow_during(follower, comparison).await? {
            Ok(Some(difference)) => return Err(self.needs_new_copy(difference)),
            Ok(None) => {}
            Err(error) if source::is_lock_conflict(&error) => report.warn(error.to_string()),
            Err(error) => return Err(error),
        }
        Ok(self.outdated(versions).is_empty())
    }

    /// Refreshes the materialized views that the source has refreshed.
    async fn refresh_outdated(&mut self, follower: &mut Follower<'_>, versions: &Versions) -> Result<()> {
        let (import, refreshes) = (self.import, self.outdated_views(versions));
        if refreshes.is_empty() {
            return Ok(());
        }
        if import.report.progress().phase != Phase::Following {
            import.report.enter(Phase::Refreshing);
        }
        self.catch_up(follower).await?;
        let mut target = self.target.writer();
        self.follow_during(follower, objects::refresh(&mut target, &refreshes, &import.verified)).await?
    }
}

/// The changes of this time share one commit.
const ROUND_PAUSE: Duration = Duration::from_millis(100);
const INSPECT_EVERY: Duration = Duration::from_secs(2);
