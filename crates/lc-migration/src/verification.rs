//! Compares Lightcone with a source that keeps taking writes. The follower stops at the offset at which a key was read,
//! so both sides must be equal.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::follower::Follower;
use super::{CLOCK_ERROR_MS, Key, Lookup};

/// Why a copy is not like its original. Keys and fields that expire about now are left out, because the two are read at
/// different times and by different clocks.
pub(super) fn difference(original: Lookup, copy: Lookup, has_exact_expiry: bool, now_ms: u64) -> Option<String> {
    let horizon_ms = now_ms + CLOCK_ERROR_MS;
    let [original, copy] = [original, copy].map(|it| it.map(|it| it.and_then(|content| content.at(horizon_ms))));
    let error_ms = if has_exact_expiry { 0 } else { CLOCK_ERROR_MS };
    let difference = match (original, copy) {
        (Err(cause), _) | (_, Err(cause)) => return Some(cause),
        (Ok(None), Ok(None)) => None,
        (Ok(Some(_)), Ok(None)) => Some("the copy is missing"),
        (Ok(None), Ok(Some(_))) => Some("only the copy exists"),
        (Ok(Some(original)), Ok(Some(copy))) => {
            let apart_ms = original.expires_ms.unwrap_or(0).abs_diff(copy.expires_ms.unwrap_or(0));
            original.value.difference(&copy.value).or((apart_ms > error_ms).then_some("the expiry times differ"))
        }
    };
    difference.map(|difference| format!("verification failed: {difference}"))
}

impl Follower<'_> {
    /// Compares every key, and finds those that only Lightcone has. `is_repeated` is true after a known earlier attempt.
    pub(super) async fn verify(&mut self, is_repeated: bool) -> io::Result<()> {
        self.catch_up().await?;
        self.scan_target(is_repeated).await?;
        let import = self.import;
        let mut scan = self.source.begin_scan(&import.target.databases).await?;
        while let Some(mut keys) = self.source.connection.scan(&mut scan).await? {
            keys.retain(|key| import.selects(key) && !import.report.has_failed(key));
            self.diverged.pending.extend(keys.extract_if(.., |key| import.problem(key).is_some()));
            let covered = keys.extract_if(.., |key| self.read_back.as_ref().is_some_and(|it| it.covers(key)));
            import.report.counts().verified += covered.count() as u64;
            self.verify_page(keys).await?;
        }
        self.read_back = None;
        Ok(())
    }

    async fn scan_target(&mut self, is_repeated: bool) -> io::Result<()> {
        let mut scan = self.import.scan_of_target(self.source).await?;
        while let Some(mut keys) = self.target.connection.scan(&mut scan).await? {
            keys.retain(|key| self.import.is_copy_of(self.source, key));
            if let Some(read_back) = &mut self.read_back {
                keys.iter().for_each(|key| read_back.still_exists(key));
            }
            for key in self.find_extra(keys).await? {
                if self.import.options.delete_extra {
                    self.import.report.counts().deleted += 1;
                    self.diverged.pending.insert(key);
                } else {
                    self.import.report.counts().extra += 1;
                    self.import.report.record(&key, self.import.problem_of_extra(is_repeated))?;
                }
            }
            self.copy_pending().await?;
        }
        Ok(())
    }

    /// Catches up, and returns the keys that writes have named meanwhile.
    async fn written_until_now(&mut self) -> io::Result<BTreeSet<Key>> {
        self.written = Some(BTreeSet::new());
        self.catch_up().await?;
        Ok(self.written.take().unwrap_or_default())
    }

    async fn verify_page(&mut self, keys: Vec<Key>) -> io::Result<()> {
        let originals = self.source.read(&keys).await?;
        let written = self.written_until_now().await?;
        let (copies, mut open) = (self.target.read(&keys).await?, Vec::new());
        for ((key, original), copy) in keys.into_iter().zip(originals).zip(copies) {
            let is_same =
                difference(original, copy, self.source.has_exact_expiry, self.import.target.now_ms()).is_none();
            if is_same && !written.contains(&key) {
                self.import.report.counts().verified += 1;
            } else {
                open.push(key);
            }
        }
        let mut repaired = BTreeSet::new();
        for _ in 0..ATTEMPTS_MAX {
            if !open.is_empty() {
                open = self.verify_at_offsets(open, &mut repaired).await?;
            }
        }
        Ok(())
    }

    /// Compares each key at one offset, and repairs it once. Returns the keys that need another comparison.
    ///
    /// Reaching an offset can take a round trip to another region. The keys of one pipeline have few different offsets.
    async fn verify_at_offsets(&mut self, keys: Vec<Key>, repaired: &mut BTreeSet<Key>) -> io::Result<Vec<Key>> {
        let (report, mut open) = (&self.import.report, Vec::new());
        let mut by_offset = BTreeMap::<u64, (Vec<Key>, Vec<Lookup>)>::new();
        for ((original, offset), key) in self.source.read_with_offsets(&keys).await?.into_iter().zip(keys) {
            by_offset.entry(offset).or_default().extend([(key, original)]);
        }
        for (offset, (keys, originals)) in by_offset {
            self.advance_to(offset).await?;
            let copies = self.target.read(&keys).await?;
            for ((key, original), copy) in keys.into_iter().zip(originals).zip(copies) {
                match difference(original, copy, self.source.has_exact_expiry, self.import.target.now_ms()) {
                    _ if report.has_failed(&key) => {}
                    // A copy from a later offset cannot be compared.
                    _ if self.diverged.has_from(&key, offset + 1) => open.push(key),
                    None => {
                        let mut counts = report.counts();
                        counts.verified += 1;
                        counts.repaired += u64::from(repaired.contains(&key));
                    }
                    failure if repaired.contains(&key) => report.record(&key, failure)?,
                    Some(difference) => {
                        eprintln!("{key}: {difference}; copying it again");
                        repaired.insert(key.clone());
                        self.diverged.pending.insert(key.clone());
                        open.push(key);
                    }
                }
            }
            self.copy_pending().await?;
        }
        Ok(open)
    }

    /// Those of Lightcone's keys that the source lacks, unless it has just deleted them.
    async fn find_extra(&mut self, keys: Vec<Key>) -> io::Result<Vec<Key>> {
        let (_, missing) = self.source.connection.partition_existing(keys).await?;
        let written = self.written_until_now().await?;
        Ok(missing.into_iter().filter(|key| !written.contains(key) && !self.diverged.has_from(key, 0)).collect())
    }
}

/// A key that is copied again at every attempt needs no comparison.
const ATTEMPTS_MAX: usize = 4;
