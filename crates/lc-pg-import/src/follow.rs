//! Applies the replication stream. The source is told only of positions that the target has committed.

mod batch;

use std::collections::HashMap;
use std::time::Duration;

use postgres_protocol::message::frontend;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::import::{Attempt, Import};
use crate::pgoutput::{self, Message};
use crate::report::Report;
use crate::schema::changed_error;
use crate::source::{self, Lsn};
use crate::statements::{self, Statement};
use crate::target::Destination;
use batch::Batch;

/// The stream of one slot.
pub(crate) struct Stream {
    connection: Connection,
    /// All commits before it have been received.
    received: Lsn,
    committed: Lsn,
    has_begun: bool,
    /// Whether a change of that transaction has been received. Until then, the target can still commit without it.
    is_in_transaction: bool,
    /// The time for which the source has sent nothing.
    silence: Duration,
}

impl Stream {
    pub async fn open(attempt: &mut Attempt<'_>, position: Lsn) -> Result<Stream> {
        attempt.slot.release(&mut attempt.source).await?;
        let (mut connection, name) = (source::connect_to_replicate(&attempt.import.from).await?, &attempt.slot.name);
        // The rows that the target returns are compared with the text of the changes.
        let time_zone = attempt.settings.time_zone(&attempt.database.login);
        if !time_zone.is_empty() {
            connection.execute(&time_zone).await?;
        }
        let start =
            format!("START_REPLICATION SLOT {name} LOGICAL {position} (proto_version '1', publication_names '{name}')");
        connection.queue(|out| frontend::query(&start, out))?;
        connection.receive().await?;
        Ok(Stream {
            connection,
            received: position,
            committed: position,
            has_begun: false,
            is_in_transaction: false,
            silence: Duration::ZERO,
        })
    }

    async fn send_status(&mut self) -> Result<()> {
        self.connection.queue_copy_data(&pgoutput::status(self.received, self.committed));
        self.connection.flush().await
    }

    async fn next(&mut self) -> Result<Message> {
        let message = match tokio::time::timeout(IDLE_MAX, self.connection.receive()).await {
            Ok(Ok((b'd', data))) => pgoutput::decode(data)?,
            Ok(Ok(_)) => return Err(Error::temporary("the source has ended the replication stream")),
            Ok(Err(error)) => return Err(error),
            Err(_) if self.silence > SILENCE_MAX => return Err(Error::temporary("the replication stream is silent")),
            Err(_) => {
                self.silence += IDLE_MAX;
                return self.send_status().await.map(|()| Message::Other);
            }
        };
        match message {
            Message::Begin(commit) => (self.has_begun, self.received) = (true, self.received.max(commit)),
            Message::Change(..) | Message::Truncate(_) => self.is_in_transaction = true,
            Message::Commit(end) => {
                (self.has_begun, self.is_in_transaction) = (false, false);
                self.received = self.received.max(end);
            }
            Message::Keepalive(sent) if !self.has_begun => self.received = self.received.max(sent),
            _ => {}
        }
        self.silence = Duration::ZERO;
        Ok(message)
    }

    /// Reads nothing during the work, but keeps the source from dropping the stream.
    async fn pausing<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut work = std::pin::pin!(work);
        loop {
            match tokio::time::timeout(PAUSED_STATUS_EVERY, &mut work).await {
                Ok(outcome) => return outcome,
                Err(_) => self.send_status().await?,
            }
        }
    }
}

pub(crate) struct Follower<'a> {
    stream: Stream,
    batch: Batch<'a>,
    /// By oid. With each, the positions of its columns in the rows that the source sends.
    tables: HashMap<u32, (&'a Destination, Vec<Option<usize>>)>,
    report: &'a Report,
    /// The changes in the batch.
    uncommitted: u64,
    committed_at: Duration,
}

impl<'a> Follower<'a> {
    pub fn new(stream: Stream, target: Connection, tables: &'a [Destination], import: &'a Import) -> Follower<'a> {
        let tables = tables.iter().map(|table| (table.source.oid, (table, Vec::new()))).collect();
        let (batch, report) = (Batch::new(target, &import.verified), &import.report);
        Follower { stream, batch, tables, report, uncommitted: 0, committed_at: report.elapsed() }
    }

    /// Applies nothing during the work.
    pub async fn pausing<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.stream.pausing(work).await
    }

    /// Gives the target all commits before `goal`, and no further one. It commits about once a second.
    pub async fn advance_to(&mut self, goal: Lsn) -> Result<()> {
        let (mut commit_at, mut status_at) = (self.report.elapsed() + ROUND_TIME, Duration::ZERO);
        loop {
            let now = self.report.elapsed();
            if now >= status_at {
                status_at = now + ROUND_TIME;
                self.stream.send_status().await?;
            }
            let has_arrived = self.stream.received >= goal;
            if !self.stream.is_in_transaction && (has_arrived || now >= commit_at || self.batch.is_full) {
                self.commit().await?;
                self.report.progress().lag_bytes = Some(goal.0.saturating_sub(self.stream.received.0));
                commit_at = self.report.elapsed() + ROUND_TIME;
                if has_arrived {
                    return Ok(());
                }
            }
            let message = self.stream.next().await?;
            self.apply(message).await?;
        }
    }

    async fn apply(&mut self, message: Message) -> Result<()> {
        let unknown = || Error::fatal("somebody has added a table to the import's publication");
        match message {
            Message::Relation(oid, names) => {
                let (Destination { source, .. }, sent) = self.tables.get_mut(&oid).ok_or_else(unknown)?;
                *sent =
                    source.columns.iter().map(|column| names.iter().position(|name| *name == column.name)).collect();
                let lacks_any =
                    source.columns.iter().zip(&*sent).any(|(column, at)| at.is_none() && !column.is_generated);
                if lacks_any || sent.iter().flatten().count() != names.len() {
                    return Err(changed_error(&format!("the columns of {}", source.name)));
                }
            }
            Message::Change(oid, change) => {
                let (table, sent) = self.tables.get(&oid).ok_or_else(unknown)?;
                let name = &*table.source.name;
                if let Some(statement) =
                    statements::of_change(table, sent, change).map_err(|error| error.about(name))?
                {
                    self.stream.pausing(self.batch.add(statement, Some(name))).await?;
                }
                self.uncommitted += 1;
            }
            Message::Truncate(oids) => {
                for oid in oids {
                    let sql = self.tables.get(&oid).ok_or_else(unknown)?.0.removal_of_rows();
                    self.stream.pausing(self.batch.add(Statement { sql, ..Statement::default() }, None)).await?;
                    self.uncommitted += 1;
                }
            }
            Message::Keepalive(_) | Message::Begin(_) | Message::Commit(_) | Message::Other => {}
        }
        Ok(())
    }

    /// Other databases also fill the source's log, so now and then the position is committed without any change.
    async fn commit(&mut self) -> Result<()> {
        let (received, committed, now) = (self.stream.received, self.stream.committed, self.report.elapsed());
        if self.uncommitted > 0
            || self.batch.is_open()
            || received > committed && now >= self.committed_at + IDLE_COMMIT_EVERY
        {
            self.stream.pausing(self.batch.commit(committed, received)).await?;
            (self.stream.committed, self.committed_at) = (received, now);
            self.report.counts().replayed += std::mem::take(&mut self.uncommitted);
            self.report.progress().has_advanced = true;
        }
        Ok(())
    }
}

const ROUND_TIME: Duration = Duration::from_secs(1);
const PAUSED_STATUS_EVERY: Duration = Duration::from_secs(10);
const IDLE_MAX: Duration = Duration::from_millis(20);
const IDLE_COMMIT_EVERY: Duration = Duration::from_secs(5);
/// The source can be silent while it reads a large transaction of other tables.
const SILENCE_MAX: Duration = Duration::from_secs(300);
