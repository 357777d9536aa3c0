//! Long writes with tiny budgets: the work of a node's threads, in steps that other events come between.

use lc_member::{LongJob, Settings, SliceSettings};

use super::{Commits, Links, Scenario};
use crate::rng::Rng;

/// A job of a member, and whether its current part has run.
pub(crate) struct Job(LongJob, bool);

/// Makes most commands long writes, and most entries large.
pub(crate) fn shrink_budgets(rng: &Rng, settings: &mut Settings) {
    let (write_budget, entry_rows_max) = (12 << rng.below(4), 1 << rng.below(3));
    settings.slices = Some(SliceSettings { write_budget, entry_rows_max, slice_rows: 1 + rng.below(3) });
    settings.replication.deliver_max = 4 << rng.below(4);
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
        false => {
            drop(member.finish_long_job((now, wall_ms), job, &mut out));
            None
        }
    };
    scenario.note_job_commits(index, before);
    scenario.follow_up(index, out);
    rest
}

const SLICES_PER_TICK_MAX: u64 = 12;
