//! Determines when the source has stopped taking writes, so that the import may end with success.
//!
//! No command shows that a client will not write again. So every master must have been quiet for a while, all at the
//! same time, and for longer if its clients have made long pauses before.

use std::io;
use std::time::Duration;

use super::fatal;

/// The state of the cut-over, for all masters. Times count from the start of the import.
#[derive(Default)]
pub(super) struct CutOver {
    sources: Vec<Activity>,
    /// Once it is set, all masters finish.
    is_complete: bool,
    /// Whether a write makes the import fail, instead of waiting for the writes to stop.
    pub is_last_try: bool,
}

/// The writes of one master's clients to the keys that are imported.
#[derive(Clone, Default)]
struct Activity {
    last_write: Option<Duration>,
    /// The longest recent time between two writes, and when it ended.
    pause: (Duration, Duration),
    /// No write was seen from the first time to the second.
    quiet: (Duration, Duration),
}

impl CutOver {
    pub(super) fn set_source_count(&mut self, count: usize) {
        self.sources = vec![Activity::default(); count];
    }

    /// Records a client's write, before or during the cut-over.
    pub(super) fn note_write(&mut self, source: usize, now: Duration) {
        let activity = &mut self.sources[source];
        let pause = now - activity.last_write.replace(now).unwrap_or(now);
        if pause >= activity.pause.0 || now > activity.pause.1 + PAUSES_COUNT_FOR {
            activity.pause = (pause, now);
        }
        self.watch_from(source, now);
    }

    /// Forgets that a master has been quiet until now.
    pub(super) fn watch_from(&mut self, source: usize, now: Duration) {
        self.sources[source].quiet = (now, now);
    }

    /// Records that all of a master's writes up to this time are known. Returns whether it has been quiet long enough.
    pub(super) fn is_quiet(&mut self, source: usize, known_until: Duration) -> bool {
        self.sources[source].quiet.1 = known_until;
        self.sources[source].is_quiet()
    }

    /// Whether all masters have been quiet long enough.
    pub(super) fn is_complete(&mut self) -> bool {
        self.is_complete |= self.sources.iter().all(Activity::is_quiet);
        self.is_complete
    }
}

impl Activity {
    fn is_quiet(&self) -> bool {
        self.quiet.1.saturating_sub(self.quiet.0) >= (2 * self.pause.0).clamp(QUIET_MIN, QUIET_MAX)
    }
}

/// The error of an import that does not wait for the writes to stop.
pub(super) fn still_active() -> io::Error {
    fatal(
        "the source still takes writes, so Lightcone lacks some; stop them, and run the import again, or use --follow",
    )
}

/// How often a master is checked during the cut-over.
pub(super) const WATCH_EVERY: Duration = Duration::from_millis(100);
/// Applications wait for the cut-over, so these are short.
const QUIET_MIN: Duration = Duration::from_secs(1);
const QUIET_MAX: Duration = Duration::from_secs(5);
const PAUSES_COUNT_FOR: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::CutOver;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn of(sources: usize) -> CutOver {
        let mut cut_over = CutOver::default();
        cut_over.set_source_count(sources);
        cut_over
    }

    #[test]
    fn a_slow_writer_is_not_taken_for_a_stopped_one() {
        let mut cut_over = of(1);
        for at in [1000, 3000, 3001] {
            cut_over.note_write(0, ms(at));
        }
        assert!(!cut_over.is_quiet(0, ms(7000)) && cut_over.is_quiet(0, ms(7001)));
    }

    #[test]
    fn a_master_that_was_quiet_counts_again_when_it_takes_a_write() {
        let mut cut_over = of(2);
        cut_over.note_write(1, ms(900));
        assert!(cut_over.is_quiet(0, ms(1000)) && !cut_over.is_quiet(1, ms(1000)) && !cut_over.is_complete());
        cut_over.note_write(0, ms(1500));
        assert!(cut_over.is_quiet(1, ms(2000)) && !cut_over.is_complete());
        assert!(cut_over.is_quiet(0, ms(2500)) && cut_over.is_complete());
    }
}
