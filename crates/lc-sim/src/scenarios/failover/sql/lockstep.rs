//! Threads of which only one runs at a time, in an order that follows from the seed. Sessions block, so each needs one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::Builder;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::FailoverScenario;
use crate::cluster::{EventLoop, ms};

/// What a thread waits for.
type Condition = Box<dyn Fn(&mut FailoverScenario) -> bool + Send>;
type Job<'a> = Box<dyn FnOnce(Arc<Fiber>) + Send + 'a>;

/// One such thread.
pub(super) struct Fiber {
    world: Arc<Mutex<FailoverScenario>>,
    yields: Sender<Condition>,
    resumes: Mutex<Receiver<()>>,
    spawns: Sender<Job<'static>>,
    is_unparked: Arc<AtomicBool>,
    pub is_client_gone: Mutex<Option<Condition>>,
    deadline: Duration,
}

/// Runs `count` threads, and the cluster between their steps, until all have returned.
pub(super) fn run<'a>(
    world: &Arc<Mutex<FailoverScenario>>,
    count: usize,
    limit: Duration,
    body: &'a (dyn Fn(usize, Arc<Fiber>) + Sync),
) {
    let deadline = world.lock().sim.now + limit;
    std::thread::scope(|scope| {
        let (spawns, spawned) = channel();
        let start = |job: Job<'a>| {
            let ((yields, yielded), (resume, resumes)) = (channel(), channel());
            let (world, resumes, spawns) = (world.clone(), Mutex::new(resumes), spawns.clone());
            let (is_unparked, is_client_gone) = Default::default();
            let fiber = Arc::new(Fiber { world, yields, resumes, spawns, is_unparked, is_client_gone, deadline });
            let thread = Builder::new().name("sql-session".to_owned()).stack_size(lc_sql::STACK_BYTES);
            // The next thread resumes when the fiber is dropped, so the fiber must outlive the whole job.
            thread.spawn_scoped(scope, move || job(fiber.clone())).expect("the system can start a thread");
            yielded.recv().ok().map(|condition| (condition, resume, yielded))
        };
        let mut waiting: Vec<_> = (0..count).filter_map(|number| start(Box::new(move |it| body(number, it)))).collect();
        while !waiting.is_empty() {
            let now = world.lock().sim.now + STEP;
            world.lock().advance_to(now);
            waiting.retain_mut(|(condition, resume, yielded)| {
                let is_due = now > deadline || condition(&mut world.lock());
                !is_due || resume.send(()).is_ok() && yielded.recv().map(|next| *condition = next).is_ok()
            });
            for job in spawned.try_iter() {
                waiting.extend(start(job));
            }
        }
    });
    let sim = &mut world.lock().sim;
    if sim.now > deadline {
        sim.violation("progress", "a SQL client has not finished".to_owned());
    }
}

impl Fiber {
    /// The guard must be dropped before the thread waits.
    pub(super) fn world(&self) -> MutexGuard<'_, FailoverScenario> {
        self.world.try_lock().expect("only one thread runs")
    }

    /// Starts another thread, once this one waits.
    pub(super) fn spawn(&self, job: impl FnOnce(Arc<Fiber>) + Send + 'static) {
        _ = self.spawns.send(Box::new(job));
    }

    /// Lets the cluster and the other threads run until the condition holds, or the run is overdue.
    pub(super) fn wait(&self, condition: impl Fn(&mut FailoverScenario) -> bool + Send + 'static) {
        let is_resumed = self.yields.send(Box::new(condition)).is_ok() && self.resumes.lock().recv().is_ok();
        assert!(is_resumed || std::thread::panicking(), "the simulation has failed");
    }

    pub(super) fn wait_at_most(
        &self,
        limit: Duration,
        condition: impl Fn(&mut FailoverScenario) -> bool + Send + 'static,
    ) {
        let until = self.world().sim.now + limit;
        self.wait(move |world| condition(world) || world.sim.now >= until);
    }

    pub(super) fn sleep(&self, duration: Duration) {
        self.wait_at_most(duration, |_| false);
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.world().sim.now > self.deadline
    }

    pub(super) fn below(&self, bound: u64) -> u64 {
        self.world().sim.rng.below(bound)
    }
}

impl lc_sql::Thread for Fiber {
    fn now(&self) -> Duration {
        self.world().sim.now
    }

    fn park(&self, limit: Duration) {
        let is_unparked = self.is_unparked.clone();
        self.wait_at_most(limit, move |_| is_unparked.swap(false, Ordering::Relaxed));
    }

    fn unpark(&self) {
        self.is_unparked.store(true, Ordering::Relaxed);
    }

    fn is_client_gone(&self) -> bool {
        self.is_overdue() || self.is_client_gone.lock().as_ref().is_some_and(|is_gone| is_gone(&mut self.world()))
    }
}

const STEP: Duration = ms(1);
