//! The progress and the result of an import or export.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use lc_env::{Clock, RealClock};
use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use serde_json::json;

use super::connection::Connection;
use super::{Key, fatal};
use crate::{Error, Process};

/// The work that a source is at. The earliest phase of all sources is shown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    Waiting,
    #[default]
    Reading,
    Copying,
    Verifying,
    Following,
}

/// The state of one file or master.
#[derive(Clone, Copy, Default)]
pub(super) struct SourceState {
    pub phase: Phase,
    /// The bytes of the snapshot that are copied, and all of them.
    pub snapshot: (u64, u64),
    /// The bytes of the replication stream that were not applied at the last look; `None`: unknown.
    pub lag_bytes: Option<u64>,
    /// The latest time up to which all the source's writes are applied.
    pub complete_at: Option<Duration>,
}

#[derive(Default, Serialize)]
pub(super) struct Counts {
    /// Keys that were written from a snapshot.
    pub copied: u64,
    /// Commands of the replication stream that were sent on.
    pub replayed: u64,
    /// Keys that were copied again, in place of commands.
    pub recopied: u64,
    pub verified: u64,
    /// Keys that differed, and were copied again.
    pub repaired: u64,
    /// Keys that only Lightcone has.
    pub extra: u64,
    pub deleted: u64,
    pub libraries: u64,
    pub snapshots: u64,
    /// Scans of a source that is not replicated.
    pub scans: u64,
    /// Whether the source has taken writes during the cut-over, which has therefore not ended.
    pub source_is_active: bool,
    #[serde(skip)]
    pub sources: Vec<SourceState>,
    #[serde(skip)]
    pub failed_keys: BTreeMap<Key, String>,
    #[serde(skip)]
    pub problems: Vec<String>,
    #[serde(skip)]
    warnings: Vec<String>,
}

/// Shared by all tasks of one run.
pub(super) struct Report {
    counts: Mutex<Counts>,
    clock: RealClock,
    began: Duration,
    is_json: bool,
}

impl Report {
    pub(super) fn new(is_json: bool) -> Report {
        let clock = RealClock::default();
        let counts = Counts { sources: vec![SourceState::default()], ..Counts::default() };
        Report { counts: Mutex::new(counts), began: clock.monotonic(), clock, is_json }
    }

    pub(super) fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock()
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.clock.monotonic() - self.began
    }

    /// Records the latest outcome for a key, and prints a new failure.
    pub(super) fn record(&self, key: &Key, failure: Option<String>) -> io::Result<()> {
        let failed = &mut self.counts().failed_keys;
        let Some(cause) = failure else {
            failed.remove(key);
            return Ok(());
        };
        if !failed.contains_key(key) {
            eprintln!("{key}: {cause}");
        }
        failed.insert(key.clone(), cause);
        match failed.len() < FAILURES_MAX {
            true => Ok(()),
            false => Err(fatal("too many keys have failed; remove the cause, or leave them out with --exclude")),
        }
    }

    /// Prints a new warning, which does not change the exit status.
    pub(super) fn warn(&self, warning: String) {
        let warnings = &mut self.counts().warnings;
        if !warnings.contains(&warning) {
            eprintln!("warning: {warning}");
            warnings.push(warning);
        }
    }

    pub(super) fn has_failed(&self, key: &Key) -> bool {
        self.counts().failed_keys.contains_key(key)
    }

    /// Loads a function library into a server, and records the outcome.
    pub(super) async fn load_library(&self, into: &mut Connection, code: &[u8]) -> io::Result<()> {
        let reply = into.ask(&[b"FUNCTION", b"LOAD", b"REPLACE", code]).await?;
        let (name, mut counts) = (code.split(|&byte| byte == b'\n').next().unwrap_or_default(), self.counts());
        let problem = reply.error().map(|error| format!("function library \"{}\": {error}", name.escape_ascii()));
        counts.libraries += u64::from(problem.is_none());
        if let Some(problem) = problem.filter(|problem| !counts.problems.contains(problem)) {
            counts.problems.push(problem);
        }
        Ok(())
    }

    /// Deletes a function library, and records a failure unless the server lacks it already.
    pub(super) async fn delete_library(&self, from: &mut Connection, name: &[u8]) -> io::Result<()> {
        let reply = from.ask(&[b"FUNCTION", b"DELETE", name]).await?;
        if let Some(error) = reply.error()
            && from.named_libraries().await?.iter().any(|it| it.0 == name)
        {
            self.counts().problems.push(format!("function library \"{}\": {error}", name.escape_ascii()));
        }
        Ok(())
    }

    /// Runs the work with a line of progress each second, and prints the result.
    pub(super) async fn during(
        &self,
        work: impl Future<Output = io::Result<()>>,
        process: Process,
    ) -> Result<(), Error> {
        let mut work = std::pin::pin!(work);
        let outcome = loop {
            match tokio::time::timeout(Duration::from_secs(1), &mut work).await {
                Ok(outcome) => break outcome,
                Err(_) => self.print_progress(process)?,
            }
        };
        self.counts().problems.extend(outcome.err().map(|error| error.to_string()));
        self.print_result(process)
    }

    fn print_progress(&self, process: Process) -> Result<(), Error> {
        let (counts, now) = (self.counts(), self.elapsed());
        let sources = || counts.sources.iter();
        let (phase, failed) = (sources().map(|it| it.phase).min().unwrap_or_default(), counts.failed_keys.len());
        let lag_bytes: Option<u64> = sources().map(|it| it.lag_bytes).sum();
        let lag_ms = sources().map(|it| it.complete_at).min().flatten().map(|at| (now - at).as_millis() as u64);
        let (done, all) = sources().fold((0, 0), |(done, all), it| (done + it.snapshot.0, all + it.snapshot.1));
        let is_current = lag_bytes.is_some() && lag_ms.is_some_and(|ms| ms <= READY_LAG_MS_MAX);
        let is_ready = phase == Phase::Following && failed == 0 && is_current && !counts.source_is_active;
        if self.is_json {
            let line = json!({ "phase": phase, "counts": &*counts, "failed": failed, "lag_bytes": lag_bytes,
                "lag_ms": lag_ms, "snapshot_bytes": all, "snapshot_bytes_copied": done, "ready": is_ready });
            return (process.print)(&format!("{line}\n"));
        }
        let changes = match counts.scans {
            0 => format!("{} writes", counts.replayed),
            scans => format!("{} changed keys, scan {scans}", counts.recopied + counts.repaired),
        };
        let work = match phase {
            Phase::Following if counts.source_is_active => {
                format!("following, the cut-over waits until the source takes no more writes: {changes}")
            }
            Phase::Waiting => "waiting for the writes of other nodes".to_owned(),
            Phase::Reading if all == 0 => "reading the source".to_owned(),
            Phase::Reading => format!("reading the snapshot: {:.1} MB", all as f64 / 1e6),
            Phase::Copying if all > 0 => format!("copying: {} keys, {}%", counts.copied, done * 100 / all),
            Phase::Copying => format!("copying: {} keys", counts.copied),
            Phase::Verifying => format!("verifying: {} keys", counts.verified),
            Phase::Following if counts.scans > 0 && failed == 0 && lag_bytes.is_some() && lag_ms.is_none() => {
                format!("following, lag unknown, keys may be stale until the cut-over: {changes}")
            }
            Phase::Following if !is_ready => format!("following, not ready: {changes}"),
            Phase::Following => format!("following, ready for cut-over: {changes}"),
        };
        let lag = lag_bytes.zip(lag_ms).map(|(bytes, ms)| format!("; lag {ms} ms, {bytes} bytes")).unwrap_or_default();
        eprintln!("{work}{lag}{}", if failed > 0 { format!("; {failed} keys failed") } else { String::new() });
        Ok(())
    }

    fn print_result(&self, process: Process) -> Result<(), Error> {
        let (counts, seconds) = (self.counts(), self.elapsed().as_secs_f64());
        let mut problems = counts.problems.clone();
        if let Some((key, cause)) = counts.failed_keys.first_key_value() {
            problems.push(format!("{} keys failed, among them {key}: {cause}", counts.failed_keys.len()));
        }
        let text = if self.is_json {
            let failure = |(key, cause): (&Key, &String)| json!({ "database": key.database, "key": key.name.escape_ascii().to_string(), "cause": cause });
            let failures: Vec<_> = counts.failed_keys.iter().map(failure).collect();
            let phase = if problems.is_empty() { "done" } else { "failed" };
            json!({ "phase": phase, "counts": &*counts, "failures": failures, "errors": problems,
                "warnings": counts.warnings, "seconds": seconds })
            .to_string()
        } else {
            counts.summary(seconds)
        };
        (process.print)(&format!("{text}\n"))?;
        if problems.is_empty() { Ok(()) } else { Err(Error::Failed(problems.join("; "))) }
    }
}

impl Counts {
    fn summary(&self, seconds: f64) -> String {
        let mut lines = vec![format!("{} keys copied and {} verified in {seconds:.1} s", self.copied, self.verified)];
        let notes = [
            (self.libraries, "function libraries loaded"),
            (self.replayed, "writes replayed"),
            (self.recopied, "keys copied again after they changed"),
            (self.repaired, "keys differed and were repaired"),
            (self.deleted, "keys that the source lacks were deleted"),
            (self.extra, "keys exist only in Lightcone; --delete-extra deletes them"),
        ];
        lines.extend(notes.into_iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}")));
        lines.join("\n")
    }
}

const READY_LAG_MS_MAX: u64 = 3000;
const FAILURES_MAX: usize = 10_000;
