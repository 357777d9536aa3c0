//! Checks the references by which entries rely on other shards, so that a restore divides no transaction.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use lc_core::wire::Malformed;
use lc_core::{Dot, VersionVector};
use lc_crdt::{Entry, Note, Op, Reference};

use super::cut::Cut;

/// The state to which a shard is restored.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Reached {
    /// When the shard was founded or last restored, Unix ms. Earlier references name its predecessor.
    pub generation: u64,
    /// The latest version of its catalogue that its archive knows.
    pub version: u64,
    /// Its restored entries.
    pub vector: VersionVector,
}

/// Whether the shards have everything that an entry relies on. A shard that is not listed has no slots any more, and
/// a move hands only finished transactions over.
pub(super) fn are_met(entry: &Entry, shards: &BTreeMap<u16, Reached>) -> bool {
    entry.notes().all(|note| {
        let Note::ReliesOn(Reference { shard, version, dot }) = note else { return true };
        let reached = shards.get(&shard).filter(|it| it.generation <= entry.time().ms());
        reached.is_none_or(|it| version <= it.version && dot.is_none_or(|dot| it.vector.covers(dot)))
    })
}

/// A pass over a shard's log that applies nothing.
pub struct Survey {
    cut: Cut,
    shards: BTreeMap<u16, Reached>,
    /// The entries that a restore to the time would keep.
    pub vector: VersionVector,
    /// Whether any of them has a reference.
    pub has_references: bool,
    /// The earliest of them that rely on more than the shards have reached, with their times in Unix ms.
    pub unmet: BTreeSet<(u64, Dot)>,
    /// The keys that other shards have locked for a write, each with the time of that entry.
    locked: BTreeMap<Bytes, u64>,
    /// The latest such locks that have ended, with both times.
    unlocked: VecDeque<(Bytes, u64, u64)>,
}

impl Survey {
    /// The most entries in [`Survey::unmet`].
    pub const UNMET_MAX: usize = 1000;

    /// Surveys the entries before a time.
    pub fn new(before_ms: Option<u64>, shards: BTreeMap<u16, Reached>) -> Survey {
        let (vector, unmet, locked, unlocked) = Default::default();
        Survey { cut: Cut::before(before_ms), shards, vector, has_references: false, unmet, locked, unlocked }
    }

    /// Takes the next entry of the log.
    pub fn entry(&mut self, entry: Bytes) -> Result<(), Malformed> {
        let entry = Entry::decode(entry)?;
        if self.cut.keeps(&entry) {
            self.vector.raise(entry.dot.replica, entry.dot.seq);
            self.has_references |= entry.notes().any(|note| matches!(note, Note::ReliesOn(_)));
            if !are_met(&entry, &self.shards) {
                self.unmet.insert((entry.time().ms(), entry.dot));
            }
            if self.unmet.len() > Survey::UNMET_MAX {
                self.unmet.pop_last();
            }
            entry.ops.iter().for_each(|op| self.follow_lock(op, entry.time().ms()));
        }
        Ok(())
    }

    /// The keys that other shards have locked for a write, with the times at which each lock began and ended, Unix ms.
    pub fn locks(&self) -> impl Iterator<Item = (&[u8], u64, u64)> {
        let open = self.locked.iter().map(|(key, from_ms)| (&key[..], *from_ms, u64::MAX));
        open.chain(self.unlocked.iter().map(|(key, from_ms, until_ms)| (&key[..], *from_ms, *until_ms)))
    }

    fn follow_lock(&mut self, op: &Op, ms: u64) {
        let Some((key, is_locked)) = lc_db::lock_across_shards(op) else { return };
        // A copy, because the key is a slice of a whole segment.
        let key = Bytes::copy_from_slice(key);
        if is_locked {
            self.locked.entry(key).or_insert(ms);
        } else if let Some(from_ms) = self.locked.remove(&key) {
            self.unlocked.drain(..self.unlocked.len().saturating_sub(UNLOCKED_MAX));
            self.unlocked.push_back((key, from_ms, ms));
        }
    }
}

const UNLOCKED_MAX: usize = 100_000;

#[cfg(test)]
mod tests {
    use lc_core::{Dot, Hlc, ReplicaId};
    use lc_crdt::{Entry, Note, Op, Reference};

    use super::{Reached, Survey};
    use crate::placement::encoded;

    #[test]
    fn only_references_to_the_present_generation_of_a_listed_shard_can_be_unmet() {
        let (dot, vector) = (|seq| Dot::new(ReplicaId(1), seq), [(ReplicaId(1), 5)].into_iter().collect());
        let mut survey = Survey::new(Some(70), [(1, Reached { generation: 20, version: 3, vector })].into());
        for (ms, shard, version, seq) in
            [(10, 1, 9, 9), (30, 1, 3, 5), (40, 2, 9, 9), (50, 1, 3, 6), (60, 1, 4, 5), (70, 1, 9, 9)]
        {
            let ops = vec![Op::Note(Note::ReliesOn(Reference { shard, version, dot: Some(dot(seq)) }))];
            let entry = Entry { dot: dot(ms), prev_seq: 0, hlc: Hlc::from_ms(ms), deps: Default::default(), ops };
            survey.entry(encoded(entry).1).unwrap();
        }
        assert_eq!((survey.vector.get(ReplicaId(1)), survey.unmet), (60, [(50, dot(50)), (60, dot(60))].into()));
    }
}
