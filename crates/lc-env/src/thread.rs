//! Threads of our own, each with a name.

use std::cell::Cell;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Starts a thread; the name shows in debuggers and panics (15 bytes of it in the kernel).
#[allow(clippy::disallowed_methods, reason = "this is the seam")]
pub fn spawn_thread<T: Send + 'static>(name: &str, run: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    let thread = std::thread::Builder::new().name(name.to_owned());
    thread.spawn(run).expect("the system can start a thread")
}

/// Starts a thread for a client, which is refused if the system has no more threads.
#[allow(clippy::disallowed_methods, reason = "this is the seam")]
pub fn spawn_thread_with_stack<T: Send + 'static>(
    name: &str,
    stack_bytes: usize,
    run: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<JoinHandle<T>> {
    std::thread::Builder::new().name(name.to_owned()).stack_size(stack_bytes).spawn(run)
}

/// Makes the calling thread, and the threads that it starts, give way to those that serve clients. It cannot be undone.
pub fn lower_thread_priority() {
    // Elsewhere the priority belongs to the whole process. The call fails if the priority is lower already.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::setpriority_process(None, BACKGROUND_NICE);
}

/// Runs long work on a thread with a low priority, and waits for it. The work must take no lock that clients wait for.
pub fn run_in_background<T: Send>(run: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            lower_thread_priority();
            run()
        });
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Such a thread gets a tenth of a core beside a busy thread.
#[cfg(target_os = "linux")]
const BACKGROUND_NICE: i32 = 10;

/// Lets the calling thread sleep. For engine threads only: in an async task it would stop the whole runtime.
#[allow(clippy::disallowed_methods, reason = "this is the seam")]
pub fn pause(duration: Duration) {
    std::thread::sleep(duration);
}

/// The processor time that the calling thread has used, to a millisecond. It may be asked for very often: the system call behind it is made once in a
/// millisecond at most.
#[allow(clippy::disallowed_methods, reason = "this is the seam for the clock")]
pub fn thread_time() -> Duration {
    thread_local! {
        static LAST: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
    }
    let now = Instant::now();
    if let Some((_, used)) = LAST.get().filter(|(until, _)| now < *until) {
        return used;
    }
    let used = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    let used = Duration::new(used.tv_sec.unsigned_abs(), u32::try_from(used.tv_nsec).unwrap_or_default());
    LAST.set(Some((now + Duration::from_millis(1), used)));
    used
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{pause, spawn_thread};

    #[test]
    #[cfg(target_os = "linux")]
    fn background_work_has_a_low_priority_and_its_caller_keeps_its_own() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let before = nice();
        assert_eq!((super::run_in_background(nice), nice()), (before.max(super::BACKGROUND_NICE), before));
    }

    #[test]
    fn a_thread_bears_its_name_and_hands_back_its_result() {
        let thread = spawn_thread("flusher", || {
            pause(Duration::from_millis(1));
            std::thread::current().name().map(str::to_owned)
        });
        assert_eq!(thread.join().unwrap().as_deref(), Some("flusher"));
    }
}
