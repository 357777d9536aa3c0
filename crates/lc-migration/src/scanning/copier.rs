//! Copies or compares keys over one connection to the source and one to the node.

use std::io;

use crate::import::Import;
use crate::source::Redis;
use crate::target::Lightcone;
use crate::verification::difference;
use crate::{Content, Key};

/// What is done with the keys of a round.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Work {
    Copy,
    /// Copies keys that have changed.
    Update,
    /// Copies the keys that differ.
    Compare,
}

pub(super) struct Copier<'a> {
    import: &'a Import,
    source: Redis,
    target: Lightcone,
    page_length: usize,
    /// Its part of the report's count.
    pub verified: u64,
}

impl<'a> Copier<'a> {
    pub(super) fn new(import: &'a Import, source: &Redis) -> Copier<'a> {
        Copier { import, source: source.another(), target: Lightcone::at(&import.target), page_length: 1, verified: 0 }
    }

    /// Deletes nothing, and returns the keys that the source lacks.
    pub(super) async fn run(&mut self, mut keys: &[Key], work: Work) -> io::Result<Vec<Key>> {
        let mut gone = Vec::new();
        while !keys.is_empty() {
            let (page, rest) = keys.split_at(self.page_length.min(keys.len()));
            let mut originals = self.read(page, work).await?;
            gone.extend(originals.extract_if(.., |(_, content)| content.is_none()).map(|(key, _)| key));
            self.page_length = self.source.connection.fitting(page.len()).min(self.page_length + page.len());
            self.write(originals, work).await?;
            keys = rest;
        }
        Ok(gone)
    }

    pub(super) async fn delete(&mut self, keys: Vec<Key>) -> io::Result<()> {
        self.write(keys.into_iter().map(|key| (key, None)).collect(), Work::Update).await
    }

    /// The source's state of the keys that must be written.
    async fn read(&mut self, keys: &[Key], work: Work) -> io::Result<Vec<(Key, Option<Content>)>> {
        let (report, compared) = (&self.import.report, if work == Work::Compare { keys } else { &[] });
        let (originals, copies) = tokio::try_join!(self.source.read(keys), self.target.read(compared))?;
        let (mut copies, mut to_write, now_ms) = (copies.into_iter(), Vec::new(), self.import.target.now_ms());
        for (key, original) in keys.iter().zip(originals) {
            let is_equal = |copy| difference(original.clone(), copy, self.source.has_exact_expiry, now_ms).is_none();
            match (copies.next().is_some_and(is_equal), original) {
                (_, Err(cause)) => report.record(key, Some(cause))?,
                (false, Ok(content)) => to_write.push((key.clone(), content)),
                (true, Ok(_)) => {
                    report.record(key, None)?;
                    self.count_verified(1);
                }
            }
        }
        Ok(to_write)
    }

    async fn write(&mut self, keys: Vec<(Key, Option<Content>)>, work: Work) -> io::Result<()> {
        // Without `--follow`, the comparison of all keys comes next.
        let reads_back = work == Work::Compare || work == Work::Copy && self.import.options.follow;
        let (report, mut written) = (&self.import.report, 0);
        for (key, outcome) in self.target.replace(keys, reads_back).await? {
            let failure = outcome.unwrap_or_else(Some);
            written += u64::from(failure.is_none());
            report.record(&key, failure)?;
        }
        self.count_verified(if reads_back { written } else { 0 });
        match work {
            Work::Copy => report.counts().copied += written,
            Work::Update => report.counts().recopied += written,
            Work::Compare => report.counts().repaired += written,
        }
        Ok(())
    }

    fn count_verified(&mut self, keys: u64) {
        self.verified += keys;
        self.import.report.counts().verified += keys;
    }
}
