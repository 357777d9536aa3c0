//! The command line of `cargo xtask check`, and the steps that it selects.

use std::path::PathBuf;
use std::time::Duration;

use super::step::Step;
use super::steps::{self, BUILD, RELEASE, STEPS};
use super::summary::Outcome;
use crate::failure::Failure;
use crate::form::Form;

const USAGE: &str =
    "usage: check [--changed[=COMMIT]] [--long [--resume] [--minutes N] | --soak] [--binary FILE] [--list] [STEP…]";

pub(super) struct Options {
    pub form: Form,
    pub list: bool,
    /// Counts the steps that have run with the inputs of this commit, and does not run them again unless they are named.
    pub resume: bool,
    /// No step starts later than this.
    pub start_within: Option<Duration>,
    /// The suites test this `lightcone`. No build precedes them, and no outcome is saved.
    pub binary: Option<PathBuf>,
    /// Set by `--changed`, with its commit if it has one.
    pub changed: Option<Option<String>>,
    /// The steps whose inputs have not changed. They run only if they are named.
    pub unaffected: Vec<&'static str>,
    /// A named step runs even if the short form leaves it out.
    named: Vec<&'static str>,
}

impl Options {
    pub fn parse(arguments: &[String]) -> Result<Options, Failure> {
        let mut options = Options {
            form: Form::Short,
            list: false,
            resume: false,
            start_within: None,
            binary: None,
            changed: None,
            unaffected: Vec::new(),
            named: Vec::new(),
        };
        let mut words = arguments.iter().map(String::as_str);
        while let Some(word) = words.next() {
            match word {
                "--long" | "--soak" if options.form != Form::Short => return Err(Failure::new(USAGE)),
                "--long" => options.form = Form::Long,
                "--soak" => options.form = Form::Soak,
                "--changed" => options.changed = Some(None),
                _ if word.starts_with("--changed=") => {
                    options.changed = Some(word.split_once('=').map(|it| it.1.into()))
                }
                "--list" => options.list = true,
                "--resume" => options.resume = true,
                "--binary" => {
                    let file = words.next().and_then(|path| std::fs::canonicalize(path).ok());
                    options.binary = Some(file.ok_or_else(|| Failure::new("--binary needs an existing file"))?);
                }
                "--minutes" => {
                    let minutes = words.next().and_then(|number| number.parse::<u32>().ok()).filter(|it| *it > 0);
                    let minutes = minutes.ok_or_else(|| Failure::new("--minutes needs a whole number above 0"))?;
                    options.start_within = Some(Duration::from_secs(60) * minutes);
                }
                _ if word.starts_with('-') => return Err(Failure::new(format!("unknown option {word}; {USAGE}"))),
                _ => {
                    let unknown = || format!("unknown step {word}; `cargo xtask check --list` lists the steps");
                    options.named.push(steps::named(word).ok_or_else(|| Failure::new(unknown()))?.name);
                }
            }
        }
        options.conflict().map_or(Ok(options), |conflict| Err(Failure::new(conflict)))
    }

    fn conflict(&self) -> Option<&'static str> {
        let has_soak = |name: &&str| steps::named(name).is_some_and(|step| step.is_in(Form::Soak));
        if self.form != Form::Long && (self.resume || self.start_within.is_some()) {
            Some("--resume and --minutes need --long")
        } else if self.resume && !self.saves_outcomes() {
            Some("--binary and --changed save no outcomes, so they exclude --resume")
        } else if self.form == Form::Soak && !self.named.iter().all(has_soak) {
            Some("--soak has only some steps; `cargo xtask check --list` lists them")
        } else {
            None
        }
    }

    /// Whether the outcomes say something about the long check of a commit.
    pub fn saves_outcomes(&self) -> bool {
        self.form == Form::Long && self.binary.is_none() && self.changed.is_none()
    }

    /// The steps to start, given the outcomes of earlier runs. The builds precede every step that needs their programs.
    pub fn steps_to_run(&self, earlier: &[Outcome]) -> Vec<&'static Step> {
        let is_due = |step: &Step| match self.named.is_empty() {
            true => self.is_selected(step) && !earlier.iter().any(|outcome| outcome.step == step.name),
            false => self.named.contains(&step.name),
        };
        let due = || STEPS.iter().filter(|step| is_due(step));
        let is_needed = |name| match name {
            BUILD => due().any(|step| step.needs_programs() || step.name == RELEASE),
            RELEASE => self.form == Form::Long && due().any(|step| step.runs_server() && !step.needs_assertions),
            _ => false,
        };
        STEPS.iter().filter(|step| is_due(step) || (self.binary.is_none() && is_needed(step.name))).collect()
    }

    /// The steps that must have passed for this run to succeed.
    pub fn steps_to_report(&self) -> Vec<&'static Step> {
        if self.resume { STEPS.iter().filter(|step| step.is_in(self.form)).collect() } else { self.steps_to_run(&[]) }
    }

    fn is_selected(&self, step: &Step) -> bool {
        step.is_in(self.form) && !self.unaffected.contains(&step.name)
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Options, Outcome, STEPS};
    use crate::tally::Tally;

    fn parse(line: &str) -> Result<Options, String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Options::parse(&words).map_err(|failure| failure.to_string())
    }

    fn to_run(line: &str, earlier: &[Outcome]) -> Vec<&'static str> {
        parse(line).expect("valid options").steps_to_run(earlier).iter().map(|step| step.name).collect()
    }

    fn all_but(missing: &str) -> Vec<Outcome> {
        let done = STEPS.iter().filter(|step| step.name != missing);
        done.map(|step| Outcome { step: step.name, took: Duration::ZERO, tally: Tally::failure() }).collect()
    }

    #[test]
    fn a_named_step_gets_a_build_only_if_it_runs_the_programs() {
        assert_eq!(to_run("quotas", &[]), ["build", "quotas"]);
        assert_eq!(to_run("--binary /bin/sh quotas", &[]), ["quotas"]);
        assert_eq!(to_run("clippy format", &[]), ["format", "clippy"]);
    }

    #[test]
    fn resuming_runs_the_missing_steps_and_repeats_a_failed_step_only_by_name() {
        assert_eq!(to_run("--long --resume", &all_but("shards")), ["build", "release", "shards"]);
        assert_eq!(to_run("--long --resume", &all_but("crash")), ["build", "crash"]);
        assert_eq!(to_run("--long --resume", &all_but("")), [""; 0]);
        assert_eq!(to_run("--long --resume house", &all_but("")), ["house"]);
        let reported = parse("--long --resume house").expect("valid options").steps_to_report();
        assert_eq!(reported.len(), STEPS.len() - ["fuzz"].len());
    }

    #[test]
    fn the_soak_has_only_the_searches() {
        assert_eq!(to_run("--soak", &[]), ["build", "sim", "model", "lifecycle", "bucket", "fuzz"]);
    }

    #[test]
    fn an_affected_suite_gets_its_build_although_no_crate_has_changed() {
        let mut options = parse("--changed").expect("valid options");
        options.unaffected = STEPS.iter().map(|step| step.name).filter(|name| *name != "homes").collect();
        assert_eq!(options.steps_to_run(&[]).iter().map(|step| step.name).collect::<Vec<_>>(), ["build", "homes"]);
    }

    #[test]
    fn bad_options_are_refused() {
        let malformed = ["--long --minutes", "--long --minutes 0", "--lang", "nothing"];
        let conflicting = ["--resume", "--minutes 5", "--long --soak", "--soak homes", "--long --changed --resume"];
        for line in malformed.into_iter().chain(conflicting) {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
