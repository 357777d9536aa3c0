//! Follows the source until the operator's signal, and then completes the import.

use std::time::Duration;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::follow::{Follower, Stream};
use crate::import::Attempt;
use crate::report::Phase;
use crate::schema::{Schema, Stage};
use crate::source::{self, BEGIN_SNAPSHOT, Lsn};
use crate::target::Destination;
use crate::{compare, copy, some_of};

impl Attempt<'_> {
    pub async fn follow_and_cut_over(&mut self, tables: &[Destination], position: Lsn) -> Result<()> {
        let (stream, target) = (Stream::open(self, position).await?, self.target.open().await?);
        let mut follower = Follower::new(stream, target, tables, &self.import.report);
        let followed = async {
            self.follow(&mut follower).await?;
            self.wait_for_last_change(&mut follower).await
        };
        let snapshot = match followed.await {
            // A change of the schema can be the cause of any other error.
            Err(error) if !error.is_temporary => return self.check_schema().await.and(Err(error)),
            snapshot => snapshot?,
        };
        let position = follower.position();
        drop(follower);
        self.cut_over(snapshot, tables, position).await
    }

    async fn check_schema(&mut self) -> Result<()> {
        source::read_schema(&mut self.source, &self.import.options.transfer)
            .await?
            .require_unchanged(&self.state.definitions)
    }

    async fn follow(&mut self, follower: &mut Follower<'_>) -> Result<()> {
        let (import, report) = (self.import, &self.import.report);
        let (mut check_at, mut goal) = (Duration::ZERO, None);
        report.enter(Phase::CatchingUp);
        while import.is_following() {
            let now = report.elapsed();
            if now >= check_at {
                self.check_schema().await?;
                check_at = now + SCHEMA_CHECK_EVERY.max((report.elapsed() - now) * 20);
            }
            let (end, requested_at) = match goal.take() {
                Some(goal) => goal,
                None => (Lsn::parse(&self.source.value("SELECT pg_current_wal_flush_lsn()").await?)?, now),
            };
            if follower.advance_to(end).await? {
                report.enter(Phase::Following);
                report.note_complete(requested_at);
                tokio::time::sleep(ROUND_PAUSE.saturating_sub(report.elapsed() - requested_at)).await;
            } else {
                goal = Some((end, requested_at));
            }
        }
        Ok(())
    }

    /// A position after all commits so far, also asynchronous ones. The commit of this message flushes the log up to it.
    async fn end_of_log(&mut self) -> Result<Lsn> {
        Lsn::parse(&self.source.value("SELECT pg_logical_emit_message(true, 'lightcone_import', '')").await?)
    }

    async fn catch_up(&mut self, follower: &mut Follower<'_>) -> Result<u64> {
        let end = self.end_of_log().await?;
        while !follower.advance_to(end).await? {}
        Ok(self.import.report.counts().replayed)
    }

    /// Returns a connection to the source whose snapshot has the same commits as the target.
    async fn wait_for_last_change(&mut self, follower: &mut Follower<'_>) -> Result<Connection> {
        let report = &self.import.report;
        report.enter(Phase::CuttingOver);
        let (mut snapshot, mut replayed) = (source::connect(&self.import.from).await?, self.catch_up(follower).await?);
        let deadline = report.elapsed() + self.import.retry_for;
        loop {
            tokio::time::sleep(QUIET_TIME).await;
            let writers = self.source.column(WRITERS).await?;
            snapshot.execute(&format!("{BEGIN_SNAPSHOT}; SELECT")).await?;
            let before = std::mem::replace(&mut replayed, self.catch_up(follower).await?);
            report.counts().source_is_active = before != replayed || !writers.is_empty();
            if !report.counts().source_is_active {
                return Ok(snapshot);
            } else if report.elapsed() >= deadline {
                let open = if writers.is_empty() {
                    String::new()
                } else {
                    format!(", and has not ended {}", some_of(writers))
                };
                let error = Error::fatal(format!("the source still takes writes{open}"));
                return Err(error.with_remedy("stop its clients, and run the import again"));
            }
            snapshot.execute("ROLLBACK").await?;
        }
    }

    /// Applications may use the target while it is compared, because the comparison reads a snapshot of each side.
    async fn cut_over(&mut self, mut snapshot: Connection, tables: &[Destination], position: Lsn) -> Result<()> {
        let (report, tables) = (&self.import.report, Vec::from_iter(tables));
        let schema = Schema::read(&mut snapshot, &self.import.options.transfer).await?;
        schema.require_unchanged(&self.state.definitions)?;
        source::lock_tables(&mut snapshot, &schema).await?;
        if !self.state.is_prepared && schema.access_hash() != self.state.access_hash {
            report.warn(
                "owners, grants or comments have changed at the source during the import; repeat that in Lightcone",
            );
        }
        // An application may have written to them since an earlier announcement.
        let unlogged = tables.iter().copied().filter(|it| it.source.is_unlogged && !report.progress().may_switch);
        copy::copy(&mut snapshot, &mut self.target, &Vec::from_iter(unlogged), report).await?;
        self.advance_sequences().await?;
        self.create_objects(Stage::AtCutOver).await?;
        let mut reader = self.target.reader();
        reader.execute("").await?;
        report.announce_switch()?;
        let watch_until = report.elapsed() + WATCH_TIME;
        let difference = compare::differences(&mut snapshot, reader, &tables, report).await?;
        drop(snapshot);
        let Some(error) = difference else {
            self.refresh_views().await?;
            return self.require_no_writes(position, watch_until).await;
        };
        self.require_no_writes(position, Duration::ZERO).await?;
        // Further changes cannot make the tables equal, so the slot is of no use.
        self.import.keeps_slot.set(false);
        Err(error.with_remedy(
            "if no application has switched to Lightcone, repeat the import with --delete-extra, which copies all again",
        ))
    }

    /// A client that writes now and then can pass for stopped at the cut-over, so this watches the source for longer.
    async fn require_no_writes(&mut self, position: Lsn, until: Duration) -> Result<()> {
        let (mut stream, report) = (Stream::open(self, position).await?, &self.import.report);
        report.enter(Phase::Watching);
        loop {
            let (is_last, end) = (report.elapsed() >= until, self.end_of_log().await?);
            if stream.has_changes(end).await? {
                let remedy = "stop its clients, and run the import again, which applies them and compares the tables";
                return Err(Error::fatal("the source has taken writes after the cut-over, which Lightcone lacks")
                    .with_remedy(remedy));
            } else if is_last {
                break;
            }
            tokio::time::sleep(QUIET_TIME).await;
        }
        let users = self.source.column(OTHER_CLIENTS).await?;
        if !users.is_empty() {
            let users = some_of(users);
            report.warn(format!(
                "later writes are not imported, and these users are still connected to the source: {users}"
            ));
        }
        Ok(())
    }
}

/// Open transactions that have written. Every user can see these columns.
const WRITERS: &str = "SELECT 'the transaction of process ' || pid FROM pg_stat_activity \
    WHERE datname = current_database() AND backend_xid IS NOT NULL AND usesysid IS NOT NULL \
    UNION ALL SELECT 'the prepared transaction ' || gid FROM pg_prepared_xacts WHERE database = current_database()";
const OTHER_CLIENTS: &str = "SELECT DISTINCT usename FROM pg_stat_activity WHERE datname = current_database() \
    AND usesysid IS NOT NULL AND application_name <> current_setting('application_name')";
/// A source that commits no change for this long counts as stopped.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// The slot stays for at least this long after applications may switch. It is no part of their pause.
const WATCH_TIME: Duration = Duration::from_secs(10);
/// The changes of this time share one commit.
const ROUND_PAUSE: Duration = Duration::from_millis(100);
const SCHEMA_CHECK_EVERY: Duration = Duration::from_secs(2);
