//! Chooses the keys that the checks of a large command look at, because the member's lock is held for these checks.
//!
//! Placement, primary and staleness depend on a key's table and home, so samples stand for all keys. Only the locks of
//! transactions belong to single keys. Locks are few, and are therefore listed instead of looked up for each key.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bytes::Bytes;
use foldhash::fast::FixedState;
use hashbrown::HashSet;
use lc_db::{ForwardedWrite, KeyList, View};
use lc_policy::{Tables, Writers};

use crate::member::Member;

/// The keys of a local command, with samples that were picked before the lock was taken.
pub struct SampledKeys<'k> {
    all: &'k [&'k [u8]],
    /// A version of the tables, and the samples under that version. `None` if the keys are few.
    samples: Option<(u64, Vec<&'k [u8]>)>,
}

impl<'k> SampledKeys<'k> {
    /// Picks samples if the keys are many.
    #[inline]
    pub fn of<T: AsRef<Tables>>(all: &'k [&'k [u8]], tables: impl FnOnce() -> T) -> SampledKeys<'k> {
        SampledKeys { all, samples: (all.len() > CHECKED_KEYS_MAX).then(|| samples(all, tables().as_ref())) }
    }

    /// Whether some keys may be left out of a check.
    pub fn is_sampled(&self) -> bool {
        self.samples.is_some()
    }

    /// The keys that show whether this node is the primary of a write. The write itself checks the rest.
    #[inline]
    pub fn to_route(&self, member: &Member) -> &[&'k [u8]] {
        self.current_samples(member).unwrap_or(self.all)
    }

    /// The keys that a read has to check now.
    #[inline]
    pub fn to_check(&self, member: &Member) -> Cow<'k, [&'k [u8]]> {
        let samples = self.current_samples(member).and_then(|samples| self.with_locked(samples, member));
        samples.map_or(Cow::Borrowed(self.all), Cow::Owned)
    }

    #[inline]
    fn current_samples(&self, member: &Member) -> Option<&[&'k [u8]]> {
        let current = self.samples.as_ref().filter(|(version, _)| *version == member.tables.version);
        current.map(|(_, samples)| samples.as_slice())
    }

    #[cold]
    fn with_locked(&self, samples: &[&'k [u8]], member: &Member) -> Option<Vec<&'k [u8]>> {
        // During a state transfer or a rollback, the keys of one table differ in their version vectors.
        if member.has_uneven_rows() {
            return None;
        }
        let locked = member.locked_among(samples, self.all.iter().copied())?;
        Some([samples, &locked].concat())
    }
}

#[cold]
fn samples<'k>(keys: &[&'k [u8]], tables: &Tables) -> (u64, Vec<&'k [u8]>) {
    let mut is_sample = tables.sample_filter();
    (tables.version, keys.iter().copied().filter(|key| is_sample(key)).collect())
}

impl Member {
    /// The position of the last write that is not durable.
    pub(crate) fn last_unsynced(&self) -> Option<lc_journal::Position> {
        self.write_path.unsynced.wait_for(&[])
    }

    /// The samples of a list, and its keys that a transaction may have locked.
    pub(crate) fn keys_to_check<'k>(&self, keys: &'k KeyList) -> Vec<&'k [u8]> {
        let samples = keys.samples(&self.tables);
        match self.locked_among(&samples, keys.slices()) {
            Some(locked) => [samples, locked].concat(),
            None => keys.slices().collect(),
        }
    }

    /// Like [`Member::keys_to_check`], for a forwarded write.
    pub(crate) fn write_keys_to_check<'k>(&self, write: &'k ForwardedWrite) -> Vec<&'k [u8]> {
        let Some(list) = write.commands.shared_keys() else { return write.keys() };
        let mut keys = self.keys_to_check(list);
        keys.extend(write.other_keys());
        keys
    }

    /// The keys that a transaction has locked. `samples` has a key of each of their tables. `None`: each key has to be
    /// looked up, because that is cheaper or because the locks cannot be listed.
    pub(crate) fn locked_among<'k>(
        &self,
        samples: &[&[u8]],
        keys: impl ExactSizeIterator<Item = &'k [u8]>,
    ) -> Option<Vec<&'k [u8]>> {
        if !self.records.may_have_locks {
            return Some(Vec::new());
        }
        let locked = (keys.len() > CHECKED_KEYS_MAX).then(|| self.locked_in_tables_of(samples))??;
        Some(if locked.is_empty() { Vec::new() } else { keys.filter(|key| locked.contains(*key)).collect() })
    }

    /// The keys that transactions have locked in the tables of these keys.
    pub(crate) fn locked_in_tables_of(&self, keys: &[&[u8]]) -> Option<HashSet<Bytes, FixedState>> {
        let (view, mut listed) = (View::new(&self.records, 0, 0).under(&self.tables), BTreeSet::new());
        let mut locked = HashSet::default();
        for table in keys.iter().map(|key| self.tables.of_key(key)) {
            if table.policy.writers != Writers::Any && listed.insert(&table.name) {
                locked.extend(view.locks_of(table).ok()?.into_iter().map(|(key, _)| key));
            }
        }
        Some(locked)
    }
}

/// Checking so many keys one by one takes a few milliseconds.
const CHECKED_KEYS_MAX: usize = 8192;
