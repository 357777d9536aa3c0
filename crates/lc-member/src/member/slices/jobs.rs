//! Long writes that have no local connection to run them: forwarded commands, expiry and eviction.

use lc_db::{Error, Reply, Txn};
use lc_repl::Time;

use super::Slices;
use super::long_write::{Attempts, LongWrite};
use crate::member::Member;
use crate::member::passes::Passes;
use crate::{Outgoing, Write, Written};

/// A long write for any thread. Run it, commit its parts, and hand it to [`Member::finish_long_job`].
pub struct LongJob {
    /// The write.
    pub write: Box<LongWrite>,
    task: Box<dyn Task>,
}

/// The purpose of a job.
pub(crate) trait Task: Send {
    fn run(&mut self, txn: &mut Txn<'_>) -> Result<Reply, Error>;

    /// Commits and ends the write.
    fn finish(
        self: Box<Self>,
        member: &mut Member,
        moment: (Time, u64),
        write: &mut LongWrite,
        out: &mut Vec<Outgoing>,
    );
}

/// Keys that a background pass removes. If that is refused or has to wait, a later step finds them again.
pub(crate) trait Removal: Send + 'static {
    fn remove(&self, txn: &mut Txn<'_>) -> Result<(), Error>;

    fn committed(&self, member: &mut Member);

    /// Tells the pass whether its removal is running on a snapshot.
    fn set_running(passes: &mut Passes, is_running: bool);
}

impl<R: Removal> Task for R {
    fn run(&mut self, txn: &mut Txn<'_>) -> Result<Reply, Error> {
        self.remove(txn).map(|()| Reply::OK)
    }

    fn finish(self: Box<Self>, member: &mut Member, moment: (Time, u64), write: &mut LongWrite, _: &mut Vec<Outgoing>) {
        if member.finish_long_write(moment.1, write).result().is_ok() {
            self.committed(member);
        }
        R::set_running(&mut member.passes, false);
    }
}

impl LongJob {
    /// Runs the write, or its next part.
    pub fn run(&mut self) {
        self.write.run(&mut |txn| self.task.run(txn));
    }
}

impl Slices {
    pub(in crate::member) fn add_long_job(&mut self, write: Box<LongWrite>, task: Box<dyn Task>) {
        self.jobs.get_mut().push(LongJob { write, task });
    }
}

impl Member {
    /// Takes the jobs that have begun since the last call.
    pub fn take_long_jobs(&mut self) -> Vec<LongJob> {
        std::mem::take(self.slices.jobs.get_mut())
    }

    /// Commits a job whose last part has run, and ends it. The result takes a while to drop, so drop it without holding
    /// the member.
    pub fn finish_long_job(
        &mut self,
        (now, wall_ms): (Time, u64),
        LongJob { mut write, task }: LongJob,
        out: &mut Vec<Outgoing>,
    ) -> Box<LongWrite> {
        self.note_time(now);
        task.finish(self, (now, wall_ms), &mut write, out);
        self.advance_transactions(now, out);
        write
    }

    /// Runs a task that only reads on a snapshot. False if none can be taken now.
    pub(in crate::member) fn start_read_job(&mut self, wall_ms: u64, task: Box<dyn Task>) -> bool {
        let begun = self.begin_long_write((wall_ms, wall_ms), &Attempts::default(), false);
        let Some(Written::Long(snapshot)) = begun else { return false };
        self.slices.add_long_job(snapshot, task);
        true
    }

    /// Runs a removal now, or as a job. Returns whether it has exceeded the budget.
    pub(in crate::member) fn remove_in_background<R: Removal>(&mut self, wall_ms: u64, mut removal: R) -> bool {
        let mut attempts = Attempts::default();
        match self.run_write(Write::deferrable(wall_ms, 0, &mut attempts), &mut |txn| removal.run(txn)) {
            Written::Done(Ok(_), _) => removal.committed(self),
            Written::Long(write) => {
                R::set_running(&mut self.passes, true);
                self.slices.add_long_job(write, Box::new(removal));
            }
            Written::Done(Err(_), _) | Written::Wait(_) => {}
        }
        attempts.is_long()
    }
}
