//! The moment up to which keys have ended for every replica: no replica will prolong such a key any more, and every earlier
//! prolongation is applied here.
//!
//! A replica reports the moment up to which keys have ended there, the last write that it had committed, and the version
//! vector that it had. All its later decisions use a later time. So once that write is applied here, no prolongation of
//! a key that ended up to that moment can still arrive from that replica, provided that it knew of that end. Clocks are
//! never compared: the end of a key is one number for all replicas.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use lc_core::{ReplicaId, VersionVector};

use crate::Report;

/// A replica's statement about itself, which other replicas pass on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Watermark {
    /// The replica.
    pub origin: ReplicaId,
    /// The highest sequence that the replica had committed when it made this statement.
    pub seq: u64,
    /// All later decisions of the replica treat keys that end up to this moment, Unix ms, as ended.
    pub ended_ms: u64,
}

impl Watermark {
    /// A watermark without a statement.
    pub(crate) fn unknown(origin: ReplicaId) -> Watermark {
        Watermark { origin, seq: 0, ended_ms: 0 }
    }

    /// Estimates the watermark of a replica whose release sends none. Such a replica goes by its wall clock, and has
    /// committed no more than its durable entries, except for writes that wait for its disk.
    pub(crate) fn guessed(origin: ReplicaId, durable: &VersionVector, wall_ms: u64) -> Vec<Watermark> {
        let mark = Watermark { origin, seq: durable.get(origin), ended_ms: wall_ms.saturating_sub(SYNC_MS_MAX) };
        if wall_ms > 0 { vec![mark] } else { Vec::new() }
    }
}

/// The ends of keys that hold for every replica, so that no write can arrive any more that prolongs such a key.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Settled {
    /// Keys that end up to this moment, Unix ms, have ended...
    pub ended_ms: u64,
    /// ...if their ends were chosen by these writes, which every replica has.
    pub known: VersionVector,
}

impl Settled {
    /// The ends that hold for `self` and for a replica with this watermark.
    pub(crate) fn and(mut self, ended_ms: u64, had: &VersionVector) -> Settled {
        self.ended_ms = self.ended_ms.min(ended_ms);
        self.known = self.known.iter().map(|(replica, seq)| (replica, seq.min(had.get(replica)))).collect();
        self
    }
}

/// The watermarks of every origin, compared with the entries applied here.
#[derive(Debug, Default)]
pub(crate) struct Watermarks {
    origins: BTreeMap<ReplicaId, Marks>,
}

#[derive(Debug)]
struct Marks {
    /// The latest moment before which all of the origin's decisions are applied here.
    passed: Passed,
    /// Once a sequence is applied, its moment has passed. All three values grow.
    ahead: VecDeque<(u64, Passed)>,
    newest: Watermark,
    /// The version vector that the origin itself reported last. Other replicas pass on only its watermark, and the
    /// origin had at least these entries at that time.
    had: Arc<VersionVector>,
}

/// A moment, and the least version vector that the origin had then. All these entries must be applied here, too: an
/// origin whose disk lost its last writes does not know of them, but other replicas may have received them.
#[derive(Clone, Debug, Default)]
struct Passed {
    ended_ms: u64,
    had: Arc<VersionVector>,
}

impl Watermarks {
    /// Takes a watermark from the origin itself, which has the entries in `durable`.
    pub(crate) fn told(&mut self, mark: Watermark, durable: &VersionVector, applied: &VersionVector) {
        let marks = self.of(mark.origin);
        if *marks.had != *durable {
            marks.had = Arc::new(durable.clone());
        }
        if mark.ended_ms < marks.newest.ended_ms {
            // The origin's clock was set back, or this message is late; in the latter case the next message raises the
            // moment again.
            marks.passed.ended_ms = marks.passed.ended_ms.min(mark.ended_ms);
            marks.ahead.retain(|(_, passed)| passed.ended_ms <= mark.ended_ms);
        }
        marks.take(mark, applied);
    }

    /// Takes an origin's watermark from another replica.
    pub(crate) fn forwarded(&mut self, mark: Watermark, applied: &VersionVector) {
        let marks = self.of(mark.origin);
        if mark.ended_ms > marks.newest.ended_ms {
            marks.take(mark, applied);
        }
    }

    /// Takes a report that other nodes have passed on, unless a later one is known.
    pub(crate) fn reported(&mut self, report: &Report, applied: &VersionVector) {
        let marks = self.of(report.watermark.origin);
        let is_later = report.durable != *marks.had || report.watermark.ended_ms > marks.newest.ended_ms;
        if is_later && report.durable.covers_all(&marks.had) {
            self.told(report.watermark, &report.durable, applied);
        }
    }

    /// The latest report of every origin.
    pub(crate) fn reports(&self) -> impl Iterator<Item = Report> + '_ {
        self.origins.values().map(|marks| Report { watermark: marks.newest, durable: (*marks.had).clone() })
    }

    fn of(&mut self, origin: ReplicaId) -> &mut Marks {
        let newest = Watermark::unknown(origin);
        self.origins.entry(origin).or_insert_with(|| Marks {
            passed: Passed::default(),
            ahead: VecDeque::new(),
            newest,
            had: Arc::default(),
        })
    }

    /// Settles the watermarks that `applied` fulfils.
    pub(crate) fn advance(&mut self, applied: &VersionVector) {
        for (origin, marks) in self.origins.iter_mut().filter(|(_, marks)| !marks.ahead.is_empty()) {
            let applied_seq = applied.get(*origin);
            while marks
                .ahead
                .front()
                .is_some_and(|(seq, passed)| *seq <= applied_seq && applied.covers_all(&passed.had))
            {
                marks.ahead.pop_front().into_iter().for_each(|(_, passed)| marks.passed.go_on(passed));
            }
        }
    }

    /// Limits `settled` to the ends that hold for all entries of `origin` that are not applied here.
    pub(crate) fn settled(&self, settled: Settled, origin: ReplicaId) -> Settled {
        let passed = self.origins.get(&origin).map(|marks| marks.passed.clone()).unwrap_or_default();
        settled.and(passed.ended_ms, &passed.had)
    }

    /// The replicas with watermarks.
    pub(crate) fn replicas(&self) -> impl DoubleEndedIterator<Item = ReplicaId> + '_ {
        self.origins.keys().copied()
    }

    /// The watermarks for a heartbeat: `own`, then the newest of every other replica.
    pub(crate) fn beside(&self, own: Watermark) -> Vec<Watermark> {
        std::iter::once(own).chain(self.origins.values().map(|marks| marks.newest)).collect()
    }
}

impl Passed {
    fn go_on(&mut self, later: Passed) {
        if later.ended_ms >= self.ended_ms {
            *self = later;
        }
    }
}

impl Marks {
    fn take(&mut self, mark: Watermark, applied: &VersionVector) {
        self.newest = mark;
        let passed = Passed { ended_ms: mark.ended_ms, had: Arc::clone(&self.had) };
        // An earlier mark that waits for the same sequence or a higher one is superseded by this one. The writes that
        // it waits for may have been lost in a crash and never arrive.
        while self.ahead.back().is_some_and(|&(seq, _)| seq >= mark.seq) {
            self.ahead.pop_back();
        }
        if mark.seq <= applied.get(mark.origin) && applied.covers_all(&passed.had) {
            self.passed.go_on(passed);
            return;
        }
        if self.ahead.len() >= AHEAD_MAX {
            // The queue is full: replace the last mark by this coarser one, so that the first marks still come true one
            // by one.
            self.ahead.pop_back();
        }
        self.ahead.push_back((mark.seq, passed));
    }
}

/// Healthy disks rarely delay a write for longer than this.
const SYNC_MS_MAX: u64 = 5000;
/// Most marks kept ahead of the applied sequence.
const AHEAD_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::{AHEAD_MAX, Settled, Watermark, Watermarks};
    use lc_core::{ReplicaId, VersionVector};

    const TOKYO: ReplicaId = ReplicaId(3);
    const PARIS: ReplicaId = ReplicaId(1);

    fn mark(seq: u64, ended_ms: u64) -> Watermark {
        Watermark { origin: TOKYO, seq, ended_ms }
    }

    fn applied(seq: u64) -> VersionVector {
        [(TOKYO, seq), (PARIS, 9)].into_iter().collect()
    }

    fn passed_ms(marks: &Watermarks) -> u64 {
        marks.settled(Settled { ended_ms: u64::MAX, ..Settled::default() }, TOKYO).ended_ms
    }

    #[test]
    fn a_moment_has_passed_once_all_that_was_executed_before_it_is_applied() {
        let mut marks = Watermarks::default();
        assert_eq!(passed_ms(&marks), 0);
        marks.told(mark(0, 100), &VersionVector::new(), &applied(0));
        marks.told(mark(5, 200), &VersionVector::new(), &applied(0));
        marks.told(mark(5, 300), &VersionVector::new(), &applied(0));
        marks.told(mark(9, 400), &VersionVector::new(), &applied(0));
        assert_eq!(passed_ms(&marks), 100);
        marks.advance(&applied(7));
        assert_eq!(passed_ms(&marks), 300);
        marks.advance(&applied(9));
        assert_eq!(passed_ms(&marks), 400);
    }

    #[test]
    fn writes_that_were_lost_with_a_crash_are_not_waited_for() {
        let mut marks = Watermarks::default();
        marks.told(mark(8, 100), &VersionVector::new(), &applied(5));
        marks.told(mark(5, 200), &VersionVector::new(), &applied(5));
        assert_eq!(passed_ms(&marks), 200);
        marks.advance(&applied(5));
        assert_eq!(passed_ms(&marks), 200);
    }

    #[test]
    fn a_clock_that_was_set_back_takes_its_word_back_and_hearsay_does_not() {
        let mut marks = Watermarks::default();
        marks.told(mark(1, 5000), &VersionVector::new(), &applied(1));
        marks.told(mark(4, 6000), &VersionVector::new(), &applied(1));
        marks.forwarded(mark(1, 900), &applied(1));
        assert_eq!(passed_ms(&marks), 5000);
        marks.told(mark(2, 1000), &VersionVector::new(), &applied(2));
        assert_eq!(passed_ms(&marks), 1000);
        marks.advance(&applied(9));
        assert_eq!(passed_ms(&marks), 1000);
        marks.forwarded(mark(9, 1100), &applied(9));
        assert_eq!(passed_ms(&marks), 1100);
    }

    #[test]
    fn a_replica_that_stays_behind_keeps_few_marks_and_loses_none_of_the_first() {
        let mut marks = Watermarks::default();
        for seq in 1..=1000 {
            marks.told(mark(seq, seq * 10), &VersionVector::new(), &applied(0));
        }
        assert_eq!(marks.origins[&TOKYO].ahead.len(), AHEAD_MAX);
        marks.advance(&applied(10));
        assert_eq!(passed_ms(&marks), 100);
        marks.advance(&applied(1000));
        assert_eq!(passed_ms(&marks), 10_000);
    }

    /// A region that does not know of an earlier end may prolong the key, going by the later end that it knows.
    #[test]
    fn an_end_counts_only_where_the_write_that_chose_it_was_known() {
        let mut marks = Watermarks::default();
        let (had, all): (VersionVector, VersionVector) =
            ([(PARIS, 4)].into_iter().collect(), [(PARIS, 9)].into_iter().collect());
        let settled = |marks: &Watermarks| {
            let settled = marks.settled(Settled { ended_ms: u64::MAX, known: all.clone() }, TOKYO);
            (settled.ended_ms, settled.known.get(PARIS))
        };
        marks.told(mark(1, 100), &had, &applied(1));
        assert_eq!(settled(&marks), (100, 4));
        marks.told(mark(2, 200), &all, &applied(1));
        assert_eq!(settled(&marks), (100, 4), "its last write has not come");
        marks.advance(&applied(2));
        assert_eq!(settled(&marks), (200, 9));
        marks.forwarded(mark(2, 300), &applied(2));
        assert_eq!(settled(&marks), (300, 9), "it has no less than before");
    }

    /// A region prolonged a key, and then lost that write with its disk. Another region had received the write.
    #[test]
    fn what_any_replica_had_is_applied_before_its_moment_counts() {
        let (mut marks, had) = (Watermarks::default(), [(PARIS, 10)].into_iter().collect());
        marks.told(mark(1, 100), &had, &applied(1));
        marks.advance(&applied(1));
        assert_eq!(passed_ms(&marks), 0);
        marks.advance(&[(TOKYO, 1), (PARIS, 10)].into_iter().collect());
        assert_eq!(passed_ms(&marks), 100);
    }
}
