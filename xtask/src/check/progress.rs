//! The outcomes of the long check, saved after each job so that the check can run in parts.
//!
//! The file has one line of JSON for each run of a step or of a job. It is in the machine's cache, where other clones
//! find it. An outcome counts for every commit that has the same inputs for its step or job.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};

use super::inputs::Inputs;
use super::options::Options;
use super::steps::{self, STEPS};
use super::summary::Outcome;
use crate::failure::{Failure, While};
use crate::tally::Tally;
use crate::{kept, process, workspace};

/// In place of a job's name.
pub(super) const WHOLE_STEP: &str = "";

pub(super) struct Progress {
    commit: String,
    /// The files of the commit, as `git ls-tree` lists them.
    tree: String,
    file: PathBuf,
    inputs: Inputs,
}

impl Progress {
    /// `None` if the outcomes say nothing about the long check of a commit.
    pub fn open(options: &Options, inputs: Inputs) -> Result<Option<Progress>, Failure> {
        if !options.saves_outcomes() {
            return Ok(None);
        }
        let Some(commit) = unmodified_commit() else {
            if options.resume || options.start_within.is_some() {
                return Err(Failure::new("--resume and --minutes need a git checkout without uncommitted changes"));
            }
            return Ok(None);
        };
        let folder = kept::home().unwrap_or_else(workspace::target);
        std::fs::create_dir_all(&folder).during(format!("create {}", folder.display()))?;
        let tree = tree_of(&commit)?;
        Ok(Some(Progress { commit, tree, file: folder.join("long-check.jsonl"), inputs }))
    }

    pub fn commit(&self) -> &str {
        &self.commit
    }

    /// The outcomes of whole steps for this commit. The runs of each step are in order.
    pub fn outcomes(&self) -> Vec<Outcome> {
        STEPS.iter().flat_map(|step| self.runs(step.name, WHOLE_STEP)).collect()
    }

    /// The job's last run with the inputs of this commit, if it has passed.
    pub fn passed_job(&self, step: &'static str, job: &str) -> Option<Outcome> {
        self.runs(step, job).pop().filter(Outcome::passed)
    }

    /// Saves the outcome, unless its inputs may have changed since the run began.
    pub fn record(&self, job: &str, outcome: &Outcome) {
        let step = outcome.step;
        let inputs_now = unmodified_commit().and_then(|commit| tree_of(&commit).ok());
        if inputs_now.map(|tree| self.fingerprint(step, job, &tree)) != Some(self.fingerprint(step, job, &self.tree)) {
            println!("warning: the checkout has changed, so an outcome of {step} is not saved");
        } else if let Err(error) = self.append(job, outcome) {
            println!("warning: cannot save an outcome of {step} in {}: {error}", self.file.display());
        }
    }

    /// A line that a crash has cut off is left out, so its step or job runs again.
    fn runs(&self, step: &'static str, job: &str) -> Vec<Outcome> {
        let inputs = self.fingerprint(step, job, &self.tree);
        let text = std::fs::read_to_string(&self.file).unwrap_or_default();
        let saved = text.lines().filter(|line| line.contains(&inputs)).flat_map(serde_json::from_str::<Value>);
        saved.filter(|it| it["step"] == step && it["job"] == job).filter_map(|it| decode(step, &it)).collect()
    }

    /// One write, because parallel steps append too. The newline comes first, to end a line that was cut off.
    fn append(&self, job: &str, outcome: &Outcome) -> std::io::Result<()> {
        let Outcome { step, took, tally: Tally { passed, failed, skipped, failures } } = outcome;
        let line = json!({
            "step": step, "job": job, "commit": self.commit, "inputs": self.fingerprint(step, job, &self.tree),
            "seconds": took.as_secs(),
            "passed": passed, "failed": failed, "skipped": skipped, "failures": failures,
        });
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(&self.file)?;
        file.write_all(format!("\n{line}").as_bytes())
    }

    fn fingerprint(&self, step: &str, job: &str, tree: &str) -> String {
        self.inputs.fingerprint(steps::named(step).expect("an outcome is of a step"), job, tree)
    }
}

fn decode(step: &'static str, saved: &Value) -> Option<Outcome> {
    let count = |name: &str| saved[name].as_u64();
    let failures = saved["failures"].as_array()?.iter().filter_map(Value::as_str).map(str::to_owned).collect();
    Some(Outcome {
        step,
        took: Duration::from_secs(count("seconds")?),
        tally: Tally { passed: count("passed")?, failed: count("failed")?, skipped: count("skipped")?, failures },
    })
}

fn tree_of(commit: &str) -> Result<String, Failure> {
    process::output(process::command("git").args(["ls-tree", "-r", commit]))
}

/// The commit of the checkout, if no file differs from it.
fn unmodified_commit() -> Option<String> {
    let git = |words: &[&str]| process::output(process::command("git").args(words)).ok();
    git(&["--no-optional-locks", "status", "--porcelain"]).filter(String::is_empty)?;
    Some(git(&["rev-parse", "HEAD"])?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::{Duration, Inputs, Outcome, Progress, Tally, WHOLE_STEP};

    #[test]
    fn outcomes_are_read_back_around_a_cut_off_line_while_their_inputs_are_the_same() {
        let file = std::env::temp_dir().join(format!("lightcone-progress-{}", std::process::id()));
        let inputs = || Inputs::of_workspace().expect("the crates");
        let at =
            |tree: &str| Progress { commit: String::new(), tree: tree.into(), file: file.clone(), inputs: inputs() };
        let progress = at("1\ttests/crash/run.py");
        let tally = Tally { passed: 3, failed: 1, skipped: 2, failures: vec!["FAILED two\nlines".to_owned()] };
        let outcome = |step| Outcome { step, took: Duration::from_secs(7), tally: tally.clone() };
        let append = |step| progress.append(WHOLE_STEP, &outcome(step)).expect("append");
        append("sim");
        append("model");
        let saved = std::fs::read(&progress.file).expect("read");
        std::fs::write(&progress.file, &saved[..saved.len() - 5]).expect("cut off");
        append("crash");
        let (found, after_a_change) = (progress.outcomes(), at("2\ttests/crash/run.py").outcomes());
        std::fs::remove_file(&progress.file).expect("remove");
        assert_eq!(found, [outcome("sim"), outcome("crash")]);
        assert_eq!(after_a_change, [outcome("sim")]);
    }

    #[test]
    fn a_job_counts_only_if_its_last_run_has_passed_and_never_for_its_step() {
        let file = std::env::temp_dir().join(format!("lightcone-job-progress-{}", std::process::id()));
        let inputs = Inputs::of_workspace().expect("the crates");
        let progress = Progress { commit: String::new(), tree: String::new(), file, inputs };
        for (job, tally) in [("a", Tally::passed(2)), ("b", Tally::passed(1)), ("b", Tally::failure())] {
            progress.append(job, &Outcome { step: "sim", took: Duration::ZERO, tally }).expect("append");
        }
        let passed = ["a", "b", "c"].map(|job| progress.passed_job("sim", job).map(|it| it.tally.passed));
        let (of_another_step, of_steps) = (progress.passed_job("model", "a"), progress.outcomes());
        std::fs::remove_file(&progress.file).expect("remove");
        assert_eq!((passed, of_another_step, of_steps), ([Some(2), None, None], None, Vec::new()));
    }
}
