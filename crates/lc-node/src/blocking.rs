//! Long synchronous work on a thread of the async runtime.

use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};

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
