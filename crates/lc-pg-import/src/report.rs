//! The progress and the result of an import. The JSON has the fields of the Redis import wherever they apply.

use std::cell::{RefCell, RefMut};
use std::time::Duration;

use lc_env::{Clock, RealClock};
use lc_migration::Process;
use serde::Serialize;
use serde_json::json;

use crate::check::Problem;
use crate::error::{Error, Result};
use crate::joined;
use crate::localities::Suggestion;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
    #[default]
    Reading,
    /// `--check` tries the rows.
    Checking,
    /// For the source's open transactions, before a snapshot.
    Waiting,
    Creating,
    Copying,
    Verifying,
    CatchingUp,
    /// While following.
    Comparing,
    /// Materialized views.
    Refreshing,
    /// All tables were equal.
    Following,
    CuttingOver,
    Switched,
}

#[derive(Default, Serialize)]
pub(crate) struct Counts {
    pub tables: usize,
    /// The objects of the schema that exist, and all of them.
    pub created: usize,
    pub objects: usize,
    /// Rows, like `verified`.
    pub copied: u64,
    pub rows_estimated: u64,
    pub verified: u64,
    /// Changes of the replication stream that this process has committed.
    pub replayed: u64,
    pub source_is_active: bool,
}

#[derive(Default)]
pub(crate) struct Progress {
    pub phase: Phase,
    /// `None`: unknown.
    pub lag_bytes: Option<u64>,
    /// The latest time up to which the target has all of the source's commits.
    pub complete_at: Option<Duration>,
    /// Whether a signal begins the cut-over.
    pub was_ready: bool,
    pub may_switch: bool,
    /// Whether anything has succeeded that a retry need not repeat.
    pub has_advanced: bool,
    pub problems: Vec<Problem>,
    pub suggestions: Vec<Suggestion>,
    /// The result for people, unless it is that of a whole import.
    pub summary: Option<String>,
    warnings: Vec<String>,
}

pub(crate) struct Report {
    counts: RefCell<Counts>,
    progress: RefCell<Progress>,
    clock: RealClock,
    is_json: bool,
    process: Process,
}

impl Report {
    pub fn new(is_json: bool, process: Process) -> Report {
        Report { counts: RefCell::default(), progress: RefCell::default(), clock: RealClock::new(), is_json, process }
    }

    pub fn counts(&self) -> RefMut<'_, Counts> {
        self.counts.borrow_mut()
    }

    pub fn progress(&self) -> RefMut<'_, Progress> {
        self.progress.borrow_mut()
    }

    pub fn elapsed(&self) -> Duration {
        self.clock.monotonic()
    }

    pub fn enter(&self, phase: Phase) {
        self.progress().phase = phase;
    }

    pub fn note_complete(&self, at: Duration) {
        let mut progress = self.progress();
        (progress.complete_at, progress.has_advanced) = (Some(at), true);
    }

    pub fn note_ready(&self) {
        self.enter(Phase::Following);
        self.progress().was_ready = true;
    }

    /// Prints a warning once.
    pub fn warn(&self, text: impl Into<String>) {
        let (text, warnings) = (text.into(), &mut self.progress().warnings);
        if !warnings.contains(&text) {
            eprintln!("warning: {text}");
            warnings.push(text);
        }
    }

    /// Says at once that the target has everything.
    pub fn announce_switch(&self) -> Result<()> {
        self.enter(Phase::Switched);
        self.progress().may_switch = true;
        self.print_progress()
    }

    /// Runs the work with a line of progress each second.
    pub async fn during(&self, work: impl Future<Output = Result<()>>) -> Result<()> {
        let mut work = std::pin::pin!(work);
        loop {
            match tokio::time::timeout(Duration::from_secs(1), &mut work).await {
                Ok(outcome) => return outcome,
                Err(_) => self.print_progress()?,
            }
        }
    }

    fn print(&self, line: &str) -> Result<()> {
        (self.process.print)(&format!("{line}\n")).map_err(|error| Error::fatal(error.to_string()))
    }

    fn print_progress(&self) -> Result<()> {
        let (counts, Progress { phase, lag_bytes, complete_at, may_switch, .. }) = (self.counts(), &*self.progress());
        let lag_ms = complete_at.map(|at| (self.elapsed() - at).as_millis() as u64);
        let is_ready = *phase == Phase::Following && lag_ms.is_some_and(|ms| ms <= READY_LAG_MS_MAX);
        if self.is_json {
            let line = json!({ "phase": phase, "counts": &*counts, "lag_bytes": lag_bytes, "lag_ms": lag_ms,
                "ready": is_ready, "may_switch": may_switch });
            return self.print(&line.to_string());
        }
        let Counts { created, objects, copied, rows_estimated, verified, replayed, .. } = *counts;
        let work = match phase {
            Phase::Reading => "reading the schemas".to_owned(),
            Phase::Checking => format!("checking: {verified} of about {} rows", rows_estimated.max(verified)),
            Phase::Waiting => "waiting for the open transactions of the source's server".to_owned(),
            Phase::Creating => format!("creating the schema: {created} of {objects} objects"),
            Phase::Copying => format!("copying: {copied} of about {} rows", rows_estimated.max(copied)),
            Phase::Verifying => format!("verifying: {verified} of {copied} rows"),
            Phase::Following if is_ready => format!("following, ready for cut-over: {replayed} changes"),
            Phase::Following | Phase::CatchingUp => format!("following, not ready: {replayed} changes"),
            Phase::CuttingOver if counts.source_is_active => {
                "cutting over: waiting until the source's writes stop".into()
            }
            Phase::CuttingOver => "cutting over".to_owned(),
            Phase::Comparing => format!("following and comparing: {verified} rows"),
            Phase::Refreshing => "filling the materialized views".to_owned(),
            Phase::Switched => "applications can switch to Lightcone now; the source refuses their writes".to_owned(),
        };
        let lag = [lag_ms.map(|ms| format!("{ms} ms")), lag_bytes.map(|bytes| format!("{bytes} bytes"))];
        let lag =
            joined(lag.into_iter().flatten().filter(|_| matches!(phase, Phase::Following | Phase::CatchingUp)), ", ");
        eprintln!("{work}{}{lag}", if lag.is_empty() { "" } else { "; lag " });
        Ok(())
    }

    pub fn print_result(&self, failure: Option<&str>) -> Result<()> {
        let (counts, progress, seconds) = (self.counts(), self.progress(), self.elapsed().as_secs_f64());
        let Counts { tables, copied, verified, replayed, .. } = *counts;
        if self.is_json {
            let phase = if failure.is_some() { "failed" } else { "done" };
            let result = json!({ "phase": phase, "counts": &*counts, "errors": failure.as_slice(), "problems": progress.problems,
                "may_switch": progress.may_switch,
                "warnings": progress.warnings, "suggestions": progress.suggestions, "seconds": seconds });
            self.print(&result.to_string())
        } else if let Some(summary) = &progress.summary {
            self.print(summary)
        } else if failure.is_none() {
            self.print(&format!(
                "{copied} rows copied and {replayed} changes applied in {seconds:.1} s\n\
                 {verified} rows compared, and all {tables} tables are equal"
            ))
        } else {
            Ok(())
        }
    }
}

const READY_LAG_MS_MAX: u64 = 3000;
