//! The cut-over: blocks the source's writes, applies its last changes, and records the switch in the target.
//! Of the rows, it reads only those of unlogged tables and of views that the source has just refreshed.

use std::time::Duration;

use crate::error::{Error, Result};
use crate::follow::{Follower, Stream};
use crate::import::Attempt;
use crate::report::Phase;
use crate::source::{self, Block, Lsn};
use crate::target::{Destination, State};
use crate::{compare, copy, objects, some_of};

impl Attempt<'_> {
    pub async fn follow_and_cut_over(&mut self, tables: &[Destination], position: Lsn) -> Result<()> {
        let (stream, target) = (Stream::open(self, position).await?, self.target.open().await?);
        let mut follower = Follower::new(stream, target, tables, self.import);
        let followed = async {
            self.follow(&mut follower).await?;
            self.wait_until_quiet(&mut follower).await
        };
        match followed.await {
            // A change of the schema can be the cause of any other error.
            Err(error) if !error.is_temporary => return self.inspect().await.and(Err(error)),
            followed => followed?,
        }
        let switched = self.switch(follower, tables).await;
        if switched.is_err() {
            // If this fails too, the next attempt or the end of the process tries again.
            _ = self.lift_block().await;
        }
        switched
    }

    /// Lifts the block of a cut-over that has not come to the switch, if there is one.
    pub async fn lift_block(&mut self) -> Result<()> {
        if !self.import.report.progress().may_switch {
            Block::of(&self.slot).lift(&mut self.source, self.import.retry_for).await?;
            self.import.may_have_block.set(false);
        }
        Ok(())
    }

    /// The block is for forgotten writers. A signal by mistake must not make a running application fail.
    async fn wait_until_quiet(&mut self, follower: &mut Follower<'_>) -> Result<()> {
        let report = &self.import.report;
        report.enter(Phase::CuttingOver);
        self.catch_up(follower).await?;
        let deadline = report.elapsed() + self.import.retry_for;
        loop {
            let replayed = report.counts().replayed;
            tokio::time::sleep(QUIET_TIME).await;
            let writers = self.source.column(WRITERS).await?;
            self.catch_up(follower).await?;
            let is_active = replayed != report.counts().replayed || !writers.is_empty();
            report.counts().source_is_active = is_active;
            if !is_active {
                return Ok(());
            } else if report.elapsed() >= deadline {
                let open = if writers.is_empty() {
                    String::new()
                } else {
                    format!(", and has not ended {}", some_of(writers))
                };
                let error = Error::fatal(format!("the source still takes writes{open}"));
                return Err(error.with_remedy("stop its clients, and run the import again"));
            }
        }
    }

    async fn switch(&mut self, mut follower: Follower<'_>, tables: &[Destination]) -> Result<()> {
        let (import, report) = (self.import, &self.import.report);
        import.may_have_block.set(true);
        Block::of(&self.slot).place(&mut self.source, &self.schema, import.retry_for).await?;
        self.catch_up(&mut follower).await?;
        drop(follower);
        let versions =
            self.inspect().await?.ok_or_else(|| Error::temporary("a session has locked the source's tables"))?;
        let outdated = some_of(self.outdated(&versions).iter().map(|(table, _)| &table.name));
        if !outdated.is_empty() {
            return Err(Error::temporary(format!(
                "these tables must be compared again before the cut-over: {outdated}"
            )));
        }
        let unlogged = Vec::from_iter(tables.iter().filter(|it| it.source.is_unlogged));
        if !unlogged.is_empty() {
            // A failure leaves this connection in the middle of a COPY, and the other one must then lift the block.
            let mut source = source::connect(&import.from).await?;
            copy::copy(&mut source, &mut self.target, &unlogged, report).await?;
            compare::at_rest(&mut source, &self.target, &unlogged, report).await?;
        }
        let refreshes = self.outdated_views(&versions);
        objects::refresh(&mut self.target, &refreshes, &import.verified).await?;
        self.advance_sequences().await?;
        self.target.unprotect().await?;
        // Triggers that fire for replicas must not exist while a later attempt can still apply changes.
        let (schema, last) = (&self.schema, self.missing_objects().to_vec());
        let record = self.target.retrying(async |target| {
            if State::read(target).await?.ok_or_else(State::conflict)?.has_switched {
                return Ok(());
            }
            // With regions, a transaction must begin with its DDL.
            let record = State::switch_record(target, schema).await?;
            target.execute(&format!("BEGIN; {record}")).await?;
            objects::create(target, &last).await?;
            target.execute(&format!("{}; COMMIT", State::assignment(&[("switched", "true")]))).await
        });
        record.await?;
        import.may_have_block.set(false);
        import.keeps_slot.set(false);
        report.counts().created = self.state.created + last.len();
        report.announce_switch()
    }

    /// For an import that has recorded the switch, but has stopped before it had removed its slot and its state.
    pub async fn repeat_announcement(&mut self) -> Result<()> {
        let report = &self.import.report;
        if report.progress().may_switch {
            return Ok(());
        } else if Block::of(&self.slot).is_in_force(&mut self.source).await? {
            report.progress().summary = Some("the cut-over is complete, and all tables were equal".to_owned());
            return report.announce_switch();
        }
        self.clean_up().await?;
        let why = "the target has recorded the switch, but the source takes writes again, which Lightcone lacks";
        Err(Error::fatal(why).with_remedy("unless applications use the target database, drop it and start again"))
    }
}

/// Open transactions that have written. Every user can see these columns.
const WRITERS: &str = "SELECT 'the transaction of process ' || pid FROM pg_stat_activity \
    WHERE datname = current_database() AND backend_xid IS NOT NULL AND usesysid IS NOT NULL \
    UNION ALL SELECT 'the prepared transaction ' || gid FROM pg_prepared_xacts WHERE database = current_database()";
/// A source that commits no change for this long counts as stopped.
const QUIET_TIME: Duration = Duration::from_secs(1);
