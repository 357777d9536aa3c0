//! Long synchronous work on a thread of the async runtime.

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
