//! Long synchronous work on a thread of the async runtime.

use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Notify;

/// Runs work that takes milliseconds or more. The runtime moves this thread's other tasks and its sockets to another
/// thread meanwhile, so that no other client waits and no datagram is lost.
pub fn run_blocking<T>(run: impl FnOnce() -> T) -> T {
    // A single-threaded runtime, as in tests, has no other thread.
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(run),
        _ => run(),
    }
}

/// Like [`run_blocking`], but saves its cost unless the work `is_long`.
pub(crate) fn run_blocking_if<T>(is_long: bool, run: impl FnOnce() -> T) -> T {
    if is_long { run_blocking(run) } else { run() }
}

/// Spawns a task that calls [`run_blocking`] again and again. The runtime's blocking threads poll it, so those calls are free.
///
/// On a worker, each call would request another thread, and on a busy machine the requests overlap. The workers would then
/// wander over ever more threads, for each of which the allocator keeps about 8 MiB.
pub fn spawn_mostly_blocking(task: impl Future<Output = ()> + Send + 'static) {
    let (mut task, woken) = (Box::pin(task), Arc::new(Woken(Notify::new())));
    tokio::spawn(async move {
        loop {
            let waker = Waker::from(woken.clone());
            let poll = move || task.as_mut().poll(&mut Context::from_waker(&waker)).is_pending().then_some(task);
            let Ok(Some(pending)) = tokio::task::spawn_blocking(poll).await else { return };
            task = pending;
            woken.0.notified().await;
        }
    });
}

struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

/// Blocks until a future is ready, or no time is left. Unlike [`Handle::block_on`] it works on any thread, but the future
/// must need no timers or sockets.
pub(crate) fn block_on(future: impl Future<Output = ()>, time_left: impl Fn() -> Duration) {
    let (sender, woken) = mpsc::sync_channel(1);
    let waker = Waker::from(Arc::new(Signal(sender)));
    // The calling task cannot yield here, so its budget must not hold the future back.
    let mut future = pin!(tokio::task::coop::unconstrained(future));
    let mut is_pending = || future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending();
    run_blocking(|| while is_pending() && woken.recv_timeout(time_left()).is_ok() {});
}

struct Signal(mpsc::SyncSender<()>);

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        // Sending fails if a signal is pending or the wait has timed out, which does no harm.
        let _ = self.0.try_send(());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use super::{Duration, run_blocking, spawn_mostly_blocking};

    #[test]
    fn a_mostly_blocking_task_leaves_the_worker_on_its_thread() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let worker = || runtime.block_on(runtime.spawn(async { thread::current().id() })).unwrap();
        let (before, _context) = (worker(), runtime.enter());
        let ((blocks, is_blocked), (resume, mut resumed)) = (mpsc::sync_channel(1), mpsc::sync_channel(1));
        spawn_mostly_blocking(async move {
            for _ in 0..3 {
                tokio::task::yield_now().await;
                tokio::time::sleep(Duration::from_millis(1)).await;
                blocks.send(()).unwrap();
                let resumed = &mut resumed;
                run_blocking(move || resumed.recv()).unwrap();
            }
        });
        for _ in 0..3 {
            is_blocked.recv().unwrap();
            assert_eq!(worker(), before);
            resume.send(()).unwrap();
        }
        assert!(is_blocked.recv().is_err(), "the task has ended");
    }
}
