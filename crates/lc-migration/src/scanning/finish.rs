//! The cut-over of a scanned master: it ends with a scan during and after which the source has taken no write.

use std::io;

use super::Scanner;
use super::copier::Work;
use super::signs::Signs;
use crate::cut_over::WATCH_EVERY;
use crate::report::Phase;

/// A state of the source, with which later ones are compared.
struct Mark {
    signs: Signs,
    imported_writes: u64,
    /// The keys that scans have repaired or deleted.
    differences: u64,
}

/// What has happened at the source since a [`Mark`].
enum Since {
    Nothing,
    Writes,
    /// Neither notifications nor statistics can tell.
    Unknown,
    /// An event that may have removed any key.
    Reset(&'static str),
}

impl Scanner<'_> {
    /// Returns once Lightcone has the source's final state.
    pub(super) async fn cut_over(&mut self) -> io::Result<()> {
        let (import, mut doubtful_scans) = (self.import, 0);
        loop {
            let (is_patient, differences) = (import.is_patient(), self.differences());
            import.cut_over.lock().watch_from(self.number, import.report.elapsed());
            self.scan(Work::Compare, Phase::Verifying).await?;
            match self.watch(&Mark { signs: self.signs.clone(), imported_writes: 0, differences }).await? {
                Since::Nothing => return Ok(()),
                Since::Reset(why) => self.warn(&format!("{why}; scanning it again")),
                Since::Writes => {
                    self.note_write(is_patient)?;
                    self.follow_until_quiet().await?;
                }
                Since::Unknown if doubtful_scans + 1 == DOUBTFUL_SCANS_MAX => {
                    import.report.counts().source_is_active = true;
                    return Err(io::Error::other(
                        "the source may still take writes; stop them, and run the import again",
                    ));
                }
                Since::Unknown => {
                    doubtful_scans += 1;
                    self.warn(
                        "the statistics of the source do not show whether it still takes writes; scanning it again",
                    );
                }
            }
        }
    }

    /// Waits until something happens, or until all masters have been quiet long enough.
    async fn watch(&mut self, mark: &Mark) -> io::Result<Since> {
        loop {
            let asked_at = self.import.report.elapsed();
            let since = self.since(mark).await?.0;
            let is_over = !matches!(since, Since::Nothing) || {
                let mut cut_over = self.import.cut_over.lock();
                cut_over.is_quiet(self.number, asked_at) && cut_over.is_complete()
            };
            if is_over {
                return Ok(since);
            }
            tokio::time::sleep(WATCH_EVERY).await;
        }
    }

    /// Copies changed keys until another scan is worth its load on the source.
    async fn follow_until_quiet(&mut self) -> io::Result<()> {
        let import = self.import;
        import.report.counts().sources[self.number].phase = Phase::Following;
        let mut is_patient = import.is_patient();
        let mut mark = self.since(&Mark { signs: self.signs.clone(), imported_writes: 0, differences: 0 }).await?.1;
        loop {
            tokio::time::sleep(WATCH_EVERY).await;
            let (asked_at, was_patient) =
                (import.report.elapsed(), std::mem::replace(&mut is_patient, import.is_patient()));
            let (since, now) = self.since(&mark).await?;
            if matches!(since, Since::Writes) {
                self.note_write(was_patient)?;
            }
            let mut cut_over = import.cut_over.lock();
            if cut_over.is_quiet(self.number, asked_at) {
                // The other masters must wait for the next scan.
                cut_over.watch_from(self.number, asked_at);
                return Ok(());
            }
            mark = now;
        }
    }

    /// Copies the changed keys. Returns what has happened, and the present state.
    async fn since(&mut self, earlier: &Mark) -> io::Result<(Since, Mark)> {
        let is_subscribed = self.notifications.catch_up().await.is_ok();
        self.copy_changed().await?;
        let signs = self.read_signs().await?;
        let now =
            Mark { signs, imported_writes: self.notifications.imported_writes(), differences: self.differences() };
        let is_notified = is_subscribed && earlier.signs.has_all_events() && now.signs.has_all_events();
        // The statistics cannot tell the imported keys from those that other applications go on writing.
        let has_changes = now.signs.has_changes_since(&earlier.signs);
        let is_counted = now.signs.counts_all_since(&earlier.signs).filter(|_| !has_changes);
        let since = if let Some(why) = now.signs.reset_since(&earlier.signs) {
            Since::Reset(why)
        } else if now.imported_writes > earlier.imported_writes || has_changes && self.import.selects_all() {
            Since::Writes
        } else if is_notified || is_counted.unwrap_or(now.differences == earlier.differences) {
            Since::Nothing
        } else {
            Since::Unknown
        };
        Ok((since, now))
    }

    fn note_write(&self, is_patient: bool) -> io::Result<()> {
        self.import.cut_over.lock().note_write(self.number, self.import.report.elapsed());
        self.import.note_late_write(is_patient)
    }

    fn differences(&self) -> u64 {
        let counts = self.import.report.counts();
        counts.repaired + counts.deleted
    }
}

/// A source without writes saves at most twice, and then no scan finds a difference.
const DOUBTFUL_SCANS_MAX: u32 = 3;
