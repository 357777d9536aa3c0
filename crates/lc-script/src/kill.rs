//! Stops the long scripts of this process from another thread.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

/// While it exists, [`kill_all`] ends the time of this thread's script.
pub struct Killable(());

impl Killable {
    /// Call this before the script runs.
    pub fn begin() -> Killable {
        KILLS_BEFORE.set(KILLS.load(Ordering::SeqCst));
        RUNNING.fetch_add(1, Ordering::SeqCst);
        Killable(())
    }

    /// Whether the script's result must be discarded.
    pub fn was_killed(self) -> bool {
        let was_killed = is_requested();
        KILLED_HERE.set(KILLED_HERE.get() + u64::from(was_killed));
        was_killed
    }
}

impl Drop for Killable {
    fn drop(&mut self) {
        RUNNING.fetch_sub(1, Ordering::SeqCst);
        KILLS_BEFORE.set(u64::MAX);
    }
}

/// Stops every [`Killable`] script. Returns whether there was one.
pub fn kill_all() -> bool {
    let is_any_running = RUNNING.load(Ordering::SeqCst) > 0;
    KILLS.fetch_add(is_any_running.into(), Ordering::SeqCst);
    is_any_running
}

/// Returns the result of `run`, and whether a script that it ran was killed.
pub fn observe_kills<T>(run: impl FnOnce() -> T) -> (T, bool) {
    let before = KILLED_HERE.get();
    let result = run();
    (result, KILLED_HERE.get() > before)
}

pub(crate) fn is_requested() -> bool {
    KILLS.load(Ordering::Relaxed) > KILLS_BEFORE.get()
}

static RUNNING: AtomicU64 = AtomicU64::new(0);
static KILLS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static KILLS_BEFORE: Cell<u64> = const { Cell::new(u64::MAX) };
    static KILLED_HERE: Cell<u64> = const { Cell::new(0) };
}
