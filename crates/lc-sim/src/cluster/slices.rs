//! Long writes with tiny budgets: the work of a node's threads and connections, in steps that other events come between.

use bytes::Bytes;
use lc_db::{Error, Reply, Txn, WatchStamp};
use lc_member::{Attempts, Begun, LongJob, LongWrite, Member, Settings, SliceSettings};

use super::client::Client;
use super::{Commits, Links, Scenario};
use crate::rng::Rng;

/// A job of a member, and whether its current part has run.
pub(crate) struct Job(LongJob, bool);

/// The state of a connection's command between its executions.
#[derive(Default)]
pub(crate) struct LongCommand {
    /// Set once the command is known to be a long write.
    attempts: Option<Attempts>,
    /// A snapshot on which the next execution runs.
    begun: Option<Box<LongWrite>>,
    /// True if the command is executed again at the next tick.
    pub is_waiting: bool,
}

/// Makes most commands long writes, and most entries large.
pub(crate) fn shrink_budgets(rng: &Rng, settings: &mut Settings) {
    let (write_budget, entry_rows_max) = (12 << rng.below(4), 1 << rng.below(3));
    settings.slices = Some(SliceSettings { write_budget, entry_rows_max, slice_rows: 1 + rng.below(3) });
    settings.replication.deliver_max = 4 << rng.below(4);
}

impl LongCommand {
    /// Call after each execution. A snapshot ends unless the next execution is certain to use it.
    pub(crate) fn executed(&mut self, member: &mut Member, is_done: bool) {
        if let Some(write) = self.begun.take_if(|_| is_done || !self.is_waiting) {
            member.end_long_write(&write);
        }
        if is_done {
            *self = LongCommand::default();
        }
    }
}

type Write<'a> = dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error> + 'a;

impl Client<'_> {
    /// Runs a write as a node's connection does. The first snapshot is used a tick after it was taken.
    pub(super) fn write_of_any_length(
        &mut self,
        watched: &[(Bytes, WatchStamp)],
        run: &mut Write<'_>,
    ) -> Result<Option<Reply>, Error> {
        let is_first = self.waits.long.attempts.is_none();
        if is_first {
            let outcome = self.execute_write(|member, wall_ms, seed| {
                member.within_budget(|member| member.write_if_unchanged(wall_ms, seed, watched, run))
            });
            if !outcome.as_ref().is_err_and(Error::is_over_budget) {
                return self.wait_if_locked(outcome);
            }
        }
        let LongCommand { attempts, begun, .. } = &mut self.waits.long;
        let begin = || self.member.begin_long_write((self.wall_ms, self.seed), attempts.get_or_insert_default(), true);
        let outcome = match begun.take().map_or_else(begin, Begun::Long) {
            Begun::Long(write) if is_first => {
                self.waits.long.begun = Some(write);
                return Err(self.wait_for_tick());
            }
            Begun::Long(write) => self.run_on_snapshot(write, watched, run),
            Begun::Wait => return Err(self.wait_for_tick()),
            Begun::Refused(error) => Err(error),
            Begun::Blocking => {
                self.execute_write(|member, wall_ms, seed| member.write_if_unchanged(wall_ms, seed, watched, run))
            }
        };
        self.wait_if_locked(outcome)
    }

    fn run_on_snapshot(
        &mut self,
        mut write: Box<LongWrite>,
        watched: &[(Bytes, WatchStamp)],
        run: &mut Write<'_>,
    ) -> Result<Option<Reply>, Error> {
        write.run(run);
        while write.has_next_part() && self.member.commit_part(self.now, &mut write) {
            write.run(run);
        }
        let outcome = self.execute_write(|member, wall_ms, _| member.commit_long_write(wall_ms, &mut write, watched));
        self.member.end_long_write(&write);
        self.waits.long.attempts = Some(write.take_attempts());
        outcome
    }

    /// Makes a command that has met a locked key wait, and run again.
    pub(super) fn wait_if_locked<T>(&mut self, outcome: Result<T, Error>) -> Result<T, Error> {
        if outcome.as_ref().is_err_and(Error::is_locked) { Err(self.wait_for_tick()) } else { outcome }
    }

    fn wait_for_tick(&mut self) -> Error {
        self.request.waits_for_key();
        self.waits.long.is_waiting = true;
        Error::Later
    }
}

/// Applies some slices of a node's backlog and of a state transfer, and advances some of its jobs by a step.
pub(super) fn advance(scenario: &mut impl Scenario, index: usize) {
    let slices = scenario.harness().rng.below(SLICES_PER_TICK_MAX);
    let ((now, _), mut out) = (scenario.clocks(index), Vec::new());
    let machine = scenario.machine_mut(index);
    let Some(member) = &mut machine.member else { return };
    for _ in 0..slices {
        member.continue_transfer(now, &mut out);
        drop(member.apply_slice());
    }
    machine.jobs.extend(member.take_long_jobs().into_iter().map(|job| Job(job, false)));
    let (life, jobs) = (machine.life, std::mem::take(&mut machine.jobs));
    if !out.is_empty() {
        scenario.follow_up(index, out);
    }
    for job in jobs {
        if !scenario.machine(index).is_running(life) {
            return;
        }
        let rest = if scenario.harness().rng.chance(70.0) { step(scenario, index, job) } else { Some(job) };
        scenario.machine_mut(index).jobs.extend(rest);
    }
}

/// Runs or commits a part of a job. Returns the job unless it has ended.
fn step(scenario: &mut impl Scenario, index: usize, Job(mut job, has_run): Job) -> Option<Job> {
    if !has_run {
        job.run();
        return Some(Job(job, true));
    }
    let ((now, wall_ms), mut out) = (scenario.clocks(index), Vec::new());
    let member = scenario.machine_mut(index).member.as_mut()?;
    let before = Commits::of(member);
    let rest = match job.write.has_next_part() && member.commit_part(now, &mut job.write) {
        true => Some(Job(job, false)),
        false => member.finish_long_job((now, wall_ms), job, &mut out).and(None),
    };
    scenario.note_job_commits(index, before);
    scenario.follow_up(index, out);
    rest
}

const SLICES_PER_TICK_MAX: u64 = 12;
