//! Applies the replication stream of one master to Lightcone.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use super::checkpoint::Position;
use super::import::Import;
use super::read_back::ReadBack;
use super::replay::{Diverged, Write, grouped_by_database, number};
use super::replication::Feed;
use super::source::Redis;
use super::target::{Batch, Lightcone};
use super::{BATCH_BYTES, BATCH_LENGTH, CLOCK_ERROR_MS, Key, fatal};

/// One replication session. After an error, a new one resumes from the last checkpoint.
pub(super) struct Follower<'a> {
    pub import: &'a Import,
    pub source: &'a mut Redis,
    pub target: Lightcone,
    pub diverged: Diverged,
    /// The keys that writes have named since the verification last cleared the set; `None` outside a verification.
    pub written: Option<BTreeSet<Key>>,
    /// Set from the copy of a snapshot to the end of its verification.
    pub read_back: Option<ReadBack>,
    /// The number of writes to the imported keys, without the deletions of expired keys and fields.
    pub client_writes: u64,
    pub position: Position,
    number: usize,
    feed: Feed,
    /// An earlier session may have sent the writes up to this offset.
    uncertain_to: u64,
    saved_at: Duration,
}

impl<'a> Follower<'a> {
    pub(super) fn new(
        (import, number): (&'a Import, usize),
        source: &'a mut Redis,
        (feed, position): (Feed, Position),
        uncertain_to: u64,
    ) -> Follower<'a> {
        let (target, diverged, saved_at) = (Lightcone::at(&import.target), Diverged::default(), Duration::ZERO);
        Follower {
            import,
            source,
            target,
            diverged,
            written: None,
            read_back: None,
            client_writes: 0,
            position,
            number,
            feed,
            uncertain_to,
            saved_at,
        }
    }

    /// Applies all writes that the source has executed by now.
    pub(super) async fn catch_up(&mut self) -> io::Result<()> {
        let asked_at = self.import.report.elapsed();
        let offset = self.source.offset().await?;
        if offset < self.position.offset {
            return Err(io::Error::other("the source has restarted"));
        }
        self.advance_to(offset).await?;
        self.import.report.counts().sources[self.number].complete_at = Some(asked_at);
        Ok(())
    }

    /// Waits briefly for further writes. Fails once the source has closed the stream.
    pub(super) async fn idle(&mut self) -> io::Result<()> {
        tokio::time::timeout(IDLE_MAX, self.feed.wait()).await.unwrap_or(Ok(()))
    }

    /// Applies the writes up to an offset, and none after it.
    pub(super) async fn advance_to(&mut self, offset: u64) -> io::Result<()> {
        loop {
            let before = self.position.offset;
            self.import.report.counts().sources[self.number].lag_bytes = Some(offset.saturating_sub(before));
            let writes = grouped_by_database(self.next_writes(offset).await?);
            self.send(&writes).await?;
            self.copy_pending().await?;
            self.feed.acknowledge(self.position.offset);
            if self.import.report.elapsed() >= self.saved_at + SAVE_EVERY {
                self.save()?;
            }
            if self.position.offset >= offset {
                self.import.report.counts().sources[self.number].lag_bytes = Some(0);
                return Ok(());
            }
            if self.position.offset == before {
                self.feed.wait().await?;
            }
        }
    }

    /// Records the position. No key may be pending.
    pub(super) fn save(&mut self) -> io::Result<()> {
        self.saved_at = self.import.report.elapsed();
        self.diverged.reach(self.position.offset);
        self.import.checkpoints.save(&self.source.connection.server.to_string(), Some(self.position.clone()))
    }

    /// The next writes that have arrived and are to be sent, each with its deadline.
    async fn next_writes(&mut self, offset_max: u64) -> io::Result<Vec<(Write, u64)>> {
        let (mut writes, end) = (Vec::new(), offset_max.min(self.position.offset + BATCH_BYTES as u64));
        while self.position.offset < end && writes.len() + self.diverged.pending.len() < BATCH_LENGTH {
            let Some((mut words, offset)) = self.feed.try_next()? else { break };
            self.position.offset = offset;
            let Some(name) = words.first_mut() else { continue };
            name.make_ascii_lowercase();
            if self.handle_keyless(&words).await? {
                continue;
            }
            let mut write = Write::new(words, self.position.database, offset);
            let is_known = !write.keys.is_empty();
            if !is_known {
                write.keys = self.keys_by_source(&write).await?;
            }
            if !write.keys.iter().any(|key| self.import.selects(key)) {
                continue;
            }
            self.written.iter_mut().for_each(|written| written.extend(write.keys.iter().cloned()));
            if let Some(read_back) = &mut self.read_back {
                write.keys.iter().for_each(|key| read_back.may_differ(key));
            }
            // The arguments of these commands have the source's numbers.
            let is_renumbered = |key: &Key| self.import.target.databases.renumbered(key.database) != key.database;
            let is_known = is_known && !(write.is_any("move copy") && write.keys.iter().any(is_renumbered));
            let is_usual = |key: &Key| {
                self.import.selects(key) && self.import.problem(key).is_none() && !self.import.report.has_failed(key)
            };
            let is_allowed = is_known && offset > self.uncertain_to && write.keys.iter().all(is_usual);
            let deadline_ms = self.import.expiries.lock().deadline_ms(&write);
            let has_time = self.import.target.now_ms() + CLOCK_ERROR_MS + SEND_TIME_MS < deadline_ms;
            let is_sent = self.diverged.admits(&write, is_allowed && has_time);
            self.count_if_by_client(&write, is_sent);
            if is_sent {
                self.import.expiries.lock().replayed(&write);
                writes.push((write, deadline_ms));
            }
        }
        Ok(writes)
    }

    /// A source deletes expired keys by itself. The expiry of a key is no longer known once a copy has found it gone, and
    /// its deletion is not sent then.
    fn count_if_by_client(&mut self, write: &Write, is_sent: bool) {
        let has_expired = || self.import.expiries.lock().may_have_expired(write, self.import.target.now_ms());
        if !write.is_any("del unlink hdel") || is_sent && !has_expired() {
            self.client_writes += 1;
            self.import.cut_over.lock().note_write(self.number, self.import.report.elapsed());
        }
    }

    /// Handles a command that is no write of keys. False for any other.
    async fn handle_keyless(&mut self, words: &[Vec<u8>]) -> io::Result<bool> {
        let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        let selects = |database| self.import.target.databases.selects(database);
        match words[..] {
            [b"select", number] => {
                let number = String::from_utf8_lossy(number).parse();
                self.position.database = number.map_err(|_| fatal("the stream selects an invalid database"))?;
            }
            [b"ping" | b"replconf" | b"multi" | b"exec" | b"publish" | b"spublish" | b"script", ..] => {}
            [b"function", action, ..] => {
                if action.eq_ignore_ascii_case(b"delete") || action.eq_ignore_ascii_case(b"flush") {
                    self.target.connection.ask(&words).await?;
                }
                for code in self.source.connection.libraries().await? {
                    self.import.report.load_library(&mut self.target.connection, &code).await?;
                }
            }
            [b"flushdb", ..] if !selects(self.position.database) => {}
            [b"swapdb", one, other] if ![one, other].into_iter().filter_map(number).any(selects) => {}
            [name @ (b"flushall" | b"flushdb" | b"swapdb"), ..] => {
                // Lightcone may have keys from elsewhere, so only a comparison with the source finds those to delete.
                self.import.checkpoints.save(&self.source.connection.server.to_string(), None)?;
                let event = format!("the source has executed {}", name.to_ascii_uppercase().escape_ascii());
                return Err(match self.import.options.delete_extra {
                    true => io::Error::other(event),
                    false => {
                        fatal(format!("{event}; to delete the same keys in Lightcone, repeat with --delete-extra"))
                    }
                });
            }
            [b"restore-asking", ..] => return Err(fatal("slots are being migrated; repeat the import afterwards")),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Asks the source for the keys of a command that Lightcone does not know.
    async fn keys_by_source(&mut self, write: &Write) -> io::Result<Vec<Key>> {
        let words = [&b"COMMAND"[..], b"GETKEYS"].into_iter().chain(write.words.iter().map(Vec::as_slice));
        let names = self.source.connection.ask(&words.collect::<Vec<_>>()).await?.into_texts();
        let problem = format!("the source's command {} cannot be imported", write.words[0].escape_ascii());
        if names.is_empty() && !self.import.report.counts().problems.contains(&problem) {
            eprintln!("{problem}");
            self.import.report.counts().problems.push(problem);
        }
        Ok(names.into_iter().map(|name| Key { database: write.database, name }).collect())
    }

    /// Sends each write at most once. Its keys are copied if its outcome is unknown, or if it may have been too late.
    async fn send(&mut self, writes: &[(Write, u64)]) -> io::Result<()> {
        let mut pipeline = self.import.target.pipeline();
        for (write, _) in writes {
            pipeline.select(write.database).push(&write.texts());
        }
        let mut replies = self.target.connection.try_send(&pipeline).await.unwrap_or_default().into_iter();
        let executed_by_ms = self.import.target.now_ms() + CLOCK_ERROR_MS;
        self.diverged.sent(writes.iter().map(|(write, deadline_ms)| {
            (write, replies.next().is_some_and(|reply| write.is_confirmed_by(&reply)) && executed_by_ms < *deadline_ms)
        }));
        self.import.report.counts().replayed += writes.len() as u64;
        Ok(())
    }

    /// Copies the current state of the pending keys.
    pub(super) async fn copy_pending(&mut self) -> io::Result<()> {
        let (pending, report) = (std::mem::take(&mut self.diverged.pending), &self.import.report);
        let keys: Vec<Key> = pending.into_iter().filter(|key| self.import.selects(key)).collect();
        // A replica hides an expired key, but still applies the master's earlier writes to it.
        let hides_keys = !keys.is_empty() && self.source.is_replica().await?;
        let (mut chunks, mut batch) = (keys.chunks(READ_AT_ONCE), Batch::to(&self.import.target));
        while let Some(keys) = chunks.next() {
            for (key, (lookup, offset)) in keys.iter().zip(self.source.read_with_offsets(keys).await?) {
                self.diverged.copied(key.clone(), offset);
                match &lookup {
                    Ok(None) if hides_keys => self.import.expiries.lock().require_copy(key),
                    Ok(content) => self.import.expiries.lock().copied(key, content.as_ref()),
                    Err(_) => {}
                }
                match (lookup, self.import.problem(key)) {
                    (Ok(content), None) => batch.push(key.clone(), content, self.import.target.now_ms()),
                    (Ok(content), Some(problem)) => report.record(key, content.map(|_| problem.to_owned()))?,
                    (Err(cause), _) => report.record(key, Some(cause))?,
                }
            }
            if chunks.len() > 0 && !batch.is_full() {
                continue;
            }
            for (key, failure) in
                self.target.write(std::mem::replace(&mut batch, Batch::to(&self.import.target))).await?
            {
                report.counts().recopied += u64::from(failure.is_none());
                report.record(&key, failure)?;
            }
        }
        Ok(())
    }
}

/// A write is not sent if its key expires sooner, so that even a killed import leaves no key without its expiry.
const SEND_TIME_MS: u64 = 3000;
const READ_AT_ONCE: usize = 32;
const IDLE_MAX: Duration = Duration::from_millis(100);
const SAVE_EVERY: Duration = Duration::from_secs(1);
