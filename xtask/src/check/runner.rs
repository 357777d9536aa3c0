//! Runs steps: one after the other, or their jobs in one pool.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::pool;
use super::progress::{Progress, WHOLE_STEP};
use super::step::{Schedule, Scope, Step};
use super::steps::BUILDING;
use super::summary::Outcome;
use crate::failure::{Failure, While};
use crate::job::Job;
use crate::process;
use crate::tally::Tally;

/// One invocation of the check.
pub(super) struct Runner<'a> {
    pub scope: Scope,
    /// No step starts later than this.
    pub deadline: Option<Instant>,
    pub progress: Option<&'a Progress>,
    /// True if a job that has passed with the same inputs counts without running again.
    pub resumes: bool,
    pub outcomes: Mutex<Vec<Outcome>>,
}

/// A step whose jobs are ready.
struct Prepared {
    step: &'static Step,
    state: Mutex<State>,
}

struct State {
    /// `None` until the first job is due. False if that was after the deadline.
    has_started: Option<bool>,
    jobs_left: usize,
    outcome: Outcome,
}

impl Runner<'_> {
    /// A failed step does not stop the run, unless later steps need the programs that it builds.
    pub fn run(&self, steps: &[&'static Step]) {
        for group in steps.chunk_by(|step, next| step.schedule != Schedule::Alone && next.schedule != Schedule::Alone) {
            if self.is_late() || BUILDING.iter().any(|step| self.verdict(step) == Some(false)) {
                return;
            }
            self.run_group(group);
        }
    }

    /// Whether a step has passed. `None` if it has not run.
    pub fn verdict(&self, step: &str) -> Option<bool> {
        self.outcomes.lock().expect("no job panics").iter().find(|it| it.step == step).map(Outcome::passed)
    }

    /// Prepares all steps first, so that nothing is compiled or installed beside a server.
    fn run_group(&self, group: &[&'static Step]) {
        let (prepared, jobs): (Vec<Prepared>, Vec<Vec<Job>>) = group.iter().map(|step| self.prepare(step)).unzip();
        let (mut pooled, mut background, mut alone) = (Vec::new(), Vec::new(), Vec::new());
        for (prepared, jobs) in prepared.iter().zip(jobs) {
            for job in jobs {
                if let Some(earlier) = self.passed_earlier(prepared.step, &job) {
                    self.add(&prepared.state, &earlier);
                    continue;
                }
                match prepared.step.schedule {
                    Schedule::Pool if !job.is_alone => pooled.push((prepared, job)),
                    Schedule::Pool | Schedule::Alone => alone.push((prepared, job)),
                    Schedule::Background => background.push((prepared, job)),
                }
            }
        }
        let labelled = |(prepared, job): (&Prepared, Job)| {
            process::label_lines(prepared.step.name);
            self.run_job(prepared, job);
        };
        std::thread::scope(|scope| {
            if !background.is_empty() {
                scope.spawn(|| {
                    lower_priority().unwrap_or_else(|failure| println!("warning: {failure}"));
                    background.into_iter().for_each(labelled);
                });
            }
            pool::run(pooled, labelled);
        });
        alone.into_iter().for_each(|(prepared, job)| self.run_job(prepared, job));
    }

    /// A step that cannot be prepared, or has nothing to run, gets one job that fails.
    fn prepare(&self, step: &'static Step) -> (Prepared, Vec<Job>) {
        let jobs = match step.jobs(&self.scope) {
            Ok(jobs) if jobs.is_empty() => vec![Job::new("", || Err(Failure::new("the step has no tests")))],
            Ok(jobs) => jobs,
            Err(failure) => vec![Job::new("", || Err(failure))],
        };
        let outcome = Outcome { step: step.name, took: Duration::ZERO, tally: Tally::default() };
        (Prepared { step, state: Mutex::new(State { has_started: None, jobs_left: jobs.len(), outcome }) }, jobs)
    }

    fn run_job(&self, Prepared { step, state }: &Prepared, Job { name, work, .. }: Job) {
        let start_step = || {
            let starts = !self.is_late();
            if starts {
                println!("\n=== {}: {}", step.name, step.purpose);
            }
            starts
        };
        if !*state.lock().expect("no job panics").has_started.get_or_insert_with(start_step) {
            return;
        }
        let start = Instant::now();
        let tally = work().unwrap_or_else(|failure| {
            println!("{failure}");
            Tally { failures: vec![format!("{name} {failure}").trim_start().to_owned()], ..Tally::failure() }
        });
        let outcome = Outcome { step: step.name, took: start.elapsed(), tally };
        if name != WHOLE_STEP {
            println!("{:<10}| {name} took {:.0} s", step.name, outcome.took.as_secs_f64());
            self.progress.iter().for_each(|progress| progress.record(&name, &outcome));
        }
        self.add(state, &outcome);
    }

    /// A job that is a whole step always runs, because later steps may need what it builds.
    fn passed_earlier(&self, step: &Step, job: &Job) -> Option<Outcome> {
        self.progress.filter(|_| self.resumes && job.name != WHOLE_STEP)?.passed_job(step.name, &job.name)
    }

    /// Adds a job's outcome to that of its step.
    fn add(&self, state: &Mutex<State>, Outcome { took, tally, .. }: &Outcome) {
        let State { jobs_left, outcome, .. } = &mut *state.lock().expect("no job panics");
        (outcome.took, outcome.tally, *jobs_left) = (outcome.took + *took, outcome.tally.and(tally), *jobs_left - 1);
        if *jobs_left == 0 {
            self.finish(outcome);
        }
    }

    /// Prints and saves at once, because a run that is stopped half-way never gets to the table.
    fn finish(&self, outcome: &Outcome) {
        println!("{} {} in {:.0} s", outcome.step, outcome.verdict(), outcome.took.as_secs_f64());
        self.progress.iter().for_each(|progress| progress.record(WHOLE_STEP, outcome));
        self.outcomes.lock().expect("no job panics").push(outcome.clone());
    }

    fn is_late(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() > deadline)
    }
}

/// Gives this thread the lowest priority. On Linux each thread has its own, and the processes that it starts inherit it.
fn lower_priority() -> Result<(), Failure> {
    let thread = std::fs::read_link("/proc/thread-self").during("find this thread's id")?;
    let id = thread.file_name().unwrap_or_default();
    process::output(process::command("renice").args(["-n", "19", "-p"]).arg(id)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::{Duration, Failure, Instant, Job, Mutex, Runner, Scope, Step, Tally};
    use crate::form::Form;

    fn run(steps: Vec<Step>, deadline: Option<Instant>) -> Vec<(&'static str, u64, u64)> {
        let scope = Scope { form: Form::Short, changed_crates: None };
        let runner = Runner { scope, deadline, progress: None, resumes: false, outcomes: Mutex::default() };
        runner.run(&steps.leak().iter().collect::<Vec<_>>());
        let outcomes = runner.outcomes.into_inner().expect("no panic");
        let mut counts: Vec<_> = outcomes.iter().map(|it| (it.step, it.tally.passed, it.tally.failed)).collect();
        counts.sort_unstable();
        counts
    }

    fn two_pass_and_one_fails(_: &Scope) -> Result<Vec<Job>, Failure> {
        let alone = Job { is_alone: true, ..Job::new("alone", || Ok(Tally::passed(2))) };
        Ok(vec![alone, Job::new("a", || Ok(Tally::passed(3))), Job::new("b", || Err(Failure::new("no")))])
    }

    #[test]
    fn a_step_counts_all_its_jobs_and_fails_without_any() {
        let steps = vec![
            Step::pooled("a", "", two_pass_and_one_fails),
            Step::pooled("b", "", |_| Ok(Vec::new())),
            Step::pooled("c", "", |_| Err(Failure::new("a tool is missing"))),
        ];
        assert_eq!(run(steps, None), [("a", 5, 1), ("b", 0, 1), ("c", 0, 1)]);
    }

    #[test]
    fn no_step_starts_after_a_failed_build_or_the_deadline() {
        let suite = || Step::pooled("a", "", two_pass_and_one_fails);
        assert_eq!(run(vec![Step::single("build", "", |_| Ok(Tally::failure())), suite()], None), [("build", 0, 1)]);
        assert_eq!(run(vec![suite()], Some(Instant::now() - Duration::from_secs(1))), []);
    }
}
