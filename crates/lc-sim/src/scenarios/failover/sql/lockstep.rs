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

/// One such thread.
pub(super) struct Fiber {
    world: Arc<Mutex<FailoverScenario>>,
    yields: Sender<Condition>,
    resumes: Mutex<Receiver<()>>,
    is_unparked: Arc<AtomicBool>,
    deadline: Duration,
}

/// Runs `count` threads, and the cluster between their steps, until all have returned.
pub(super) fn run(
    world: &Arc<Mutex<FailoverScenario>>,
    count: usize,
    limit: Duration,
    body: &(dyn Fn(usize, Arc<Fiber>) + Sync),
) {
    let deadline = world.lock().sim.now + limit;
    std::thread::scope(|scope| {
        let mut waiting = Vec::new();
        for number in 0..count {
            let ((yields, yielded), (resume, resumes)) = (channel(), channel());
            let (world, resumes) = (world.clone(), Mutex::new(resumes));
            let fiber = Arc::new(Fiber { world, yields, resumes, is_unparked: Arc::default(), deadline });
            let thread = Builder::new().name("sql-client".to_owned()).stack_size(lc_sql::STACK_BYTES);
            thread.spawn_scoped(scope, move || body(number, fiber)).expect("the system can start a thread");
            waiting.extend(yielded.recv().map(|condition| (condition, resume, yielded)));
        }
        while !waiting.is_empty() {
            let now = world.lock().sim.now + STEP;
            world.lock().advance_to(now);
            waiting.retain_mut(|(condition, resume, yielded)| {
                let is_due = now > deadline || condition(&mut world.lock());
                !is_due || resume.send(()).is_ok() && yielded.recv().map(|next| *condition = next).is_ok()
            });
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
        self.is_overdue()
    }
}

const STEP: Duration = ms(1);
