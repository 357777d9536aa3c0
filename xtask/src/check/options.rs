//! The command line of `cargo xtask check`, and the steps that it selects.

use std::path::PathBuf;
use std::time::Duration;

use super::steps::{self, BUILD, Long, STEPS, Step};
use super::summary::Outcome;
use crate::failure::Failure;
use crate::form::Form;

const USAGE: &str = "usage: check [--long [--resume] [--minutes N]] [--binary FILE] [--list] [STEP…]";

pub(super) struct Options {
    pub form: Form,
    pub list: bool,
    /// Counts the steps that have run with the inputs of this commit, and does not run them again unless they are named.
    pub resume: bool,
    /// No step starts later than this.
    pub start_within: Option<Duration>,
    /// The suites test this `lightcone`. No build precedes them, and no outcome is saved.
    pub binary: Option<PathBuf>,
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
            named: Vec::new(),
        };
        let mut words = arguments.iter().map(String::as_str);
        while let Some(word) = words.next() {
            match word {
                "--long" => options.form = Form::Long,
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
        if options.form == Form::Short && (options.resume || options.start_within.is_some()) {
            return Err(Failure::new("--resume and --minutes need --long"));
        }
        if options.resume && options.binary.is_some() {
            return Err(Failure::new("--binary saves no outcomes, so it excludes --resume"));
        }
        Ok(options)
    }

    /// The steps to start, given the outcomes of earlier runs. The build precedes every step that needs its programs.
    pub fn steps_to_run(&self, earlier: &[Outcome]) -> Vec<&'static Step> {
        let is_due = |step: &Step| match self.named.is_empty() {
            true => self.is_in_form(step) && !earlier.iter().any(|outcome| outcome.step == step.name),
            false => self.named.contains(&step.name),
        };
        let needs_build = self.binary.is_none() && STEPS.iter().any(|step| step.needs_programs && is_due(step));
        STEPS.iter().filter(|step| is_due(step) || (needs_build && step.name == BUILD)).collect()
    }

    /// The steps that must have passed for this run to succeed.
    pub fn steps_to_report(&self) -> Vec<&'static Step> {
        if self.resume { STEPS.iter().collect() } else { self.steps_to_run(&[]) }
    }

    fn is_in_form(&self, step: &Step) -> bool {
        self.form == Form::Long || step.long != Long::Only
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
        assert_eq!(to_run("--long --resume", &all_but("shards")), ["build", "shards"]);
        assert_eq!(to_run("--long --resume", &all_but("")), [""; 0]);
        assert_eq!(to_run("--long --resume house", &all_but("")), ["house"]);
        assert_eq!(parse("--long --resume house").expect("valid options").steps_to_report().len(), STEPS.len());
    }

    #[test]
    fn bad_options_are_refused() {
        for line in ["--resume", "--minutes 5", "--long --minutes", "--long --minutes 0", "--lang", "nothing"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
