//! The time, memory and stack that the running script of a thread has left.
//!
//! Luau limits its own heap only. A table may hold one string a million times, so a small value can become a huge reply or text; Rust code that walks a
//! script's value therefore calls [`gathered`] at each part of it.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use mlua::{Error, Result};

/// The limits of a run.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long it may take, with its compilation and its commands.
    pub time: Duration,
    /// How much memory the compiler and the Lua state may use, and how large a value may be that leaves the state.
    pub memory_bytes: usize,
    /// Once the Lua state has grown by more, the time is up. A library function such as `table.concat` cannot be
    /// interrupted, and its time grows with the size of its arguments.
    pub growth_bytes: usize,
}

impl Default for Limits {
    /// The limits of this process, see [`set_time_limit`].
    fn default() -> Limits {
        let time = Duration::from_millis(TIME_LIMIT_MS.load(Ordering::Relaxed));
        Limits { time, memory_bytes: 64 << 20, growth_bytes: usize::MAX }
    }
}

/// Sets the time of [`Limits::default`] for the whole process. It is 5 s until then.
pub fn set_time_limit(time: Duration) {
    TIME_LIMIT_MS.store(time.as_millis() as u64, Ordering::Relaxed);
}

/// Gives scripts a clock by which they are stopped; without one, as in simulations, only their steps are counted. The clock is read every few steps, on the
/// script's thread.
pub fn use_clock(now: fn() -> Duration) {
    // The first one stays.
    let _ = CLOCK.set(now);
}

/// True if any script has taken steps since the last call. It tells a long script from a thread that is stuck.
pub fn take_progress() -> bool {
    HAS_PROGRESSED.swap(false, Ordering::Relaxed)
}

/// Begins a run.
pub(crate) fn start(limits: Limits) {
    UNTIL.set(now() + limits.time);
    STEPS_LEFT.set(if CLOCK.get().is_some() { u64::MAX } else { STEPS_WITHOUT_CLOCK });
    BYTES_MAX.set(limits.memory_bytes);
    STACK_START.set(stack_position());
    LOOK_MASK.set(STEPS_PER_LOOK - 1);
}

/// Begins a run that ends after a number of steps, with or without a clock.
pub(crate) fn start_counted(limits: Limits, steps: u64) {
    start(limits);
    STEPS_LEFT.set(steps);
    LOOK_MASK.set(COUNTED_STEPS_PER_LOOK - 1);
}

/// The budget of a script that waits for another run on its thread. Dropping it restores the budget.
pub(crate) struct Suspended {
    until: Duration,
    steps_left: u64,
    bytes_max: usize,
    stack_start: usize,
    look_mask: u64,
}

/// Saves the current budget, because a script's command can run a merge function.
pub(crate) fn suspend() -> Suspended {
    Suspended {
        until: UNTIL.get(),
        steps_left: STEPS_LEFT.get(),
        bytes_max: BYTES_MAX.get(),
        stack_start: STACK_START.get(),
        look_mask: LOOK_MASK.get(),
    }
}

impl Drop for Suspended {
    fn drop(&mut self) {
        UNTIL.set(self.until);
        STEPS_LEFT.set(self.steps_left);
        BYTES_MAX.set(self.bytes_max);
        STACK_START.set(self.stack_start);
        LOOK_MASK.set(self.look_mask);
    }
}

/// The memory limit of the current run.
pub(crate) fn memory_bytes() -> usize {
    BYTES_MAX.get()
}

/// Counts a call or a round of a loop. Once the time is up every step fails, so a script gains nothing by catching the error.
pub(crate) fn step() -> Result<()> {
    let left = STEPS_LEFT.get().saturating_sub(1);
    if !HAS_PROGRESSED.load(Ordering::Relaxed) {
        HAS_PROGRESSED.store(true, Ordering::Relaxed);
    }
    let is_late = left & LOOK_MASK.get() == 0 && now() >= UNTIL.get();
    STEPS_LEFT.set(if is_late { 0 } else { left });
    if is_time_up() { Err(Error::runtime("the script has run for too long")) } else { Ok(()) }
}

/// Counts time that another thread has spent for the script.
pub(crate) fn charge(time: Duration) {
    UNTIL.set(UNTIL.get().saturating_sub(time));
    expect(Duration::ZERO);
}

/// Ends the run now, if work that cannot be interrupted would take it beyond its time.
pub(crate) fn expect(time: Duration) {
    if CLOCK.get().is_some() && now() + time >= UNTIL.get() {
        end();
    }
}

/// Makes every further step fail.
pub(crate) fn end() {
    STEPS_LEFT.set(0);
}

/// Counts a step of Rust code that holds so many bytes for the script by now.
pub(crate) fn gathered(bytes: usize) -> Result<()> {
    if bytes > BYTES_MAX.get() { Err(Error::MemoryError("not enough memory".to_owned())) } else { step() }
}

/// Refuses one more result of a function that has so many.
pub(crate) fn check_results(count: usize) -> Result<()> {
    if count >= RESULTS_MAX { Err(Error::runtime("too many results to unpack")) } else { step() }
}

/// True if recursive Rust code must not go deeper. Counting levels is not enough: the size of a frame depends on the build, and Luau may have used
/// much of the stack already.
pub(crate) fn is_stack_full() -> bool {
    STACK_START.get().abs_diff(stack_position()) > STACK_BYTES_MAX
}

pub(crate) fn is_time_up() -> bool {
    STEPS_LEFT.get() == 0
}

pub(crate) fn now() -> Duration {
    CLOCK.get().map_or(Duration::ZERO, |now| now())
}

#[inline(never)]
fn stack_position() -> usize {
    let local = 0_u8;
    std::ptr::from_ref(std::hint::black_box(&local)).addr()
}

static CLOCK: OnceLock<fn() -> Duration> = OnceLock::new();
/// The default is Redis' `busy-reply-threshold`.
static TIME_LIMIT_MS: AtomicU64 = AtomicU64::new(5000);
static HAS_PROGRESSED: AtomicBool = AtomicBool::new(false);

thread_local! {
    static UNTIL: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static STEPS_LEFT: Cell<u64> = const { Cell::new(0) };
    static BYTES_MAX: Cell<usize> = const { Cell::new(0) };
    static STACK_START: Cell<usize> = const { Cell::new(0) };
    /// The steps between two readings of the clock, a power of two, minus one.
    static LOOK_MASK: Cell<u64> = const { Cell::new(0) };
}

/// Few, because one step may be a command over a million keys.
const STEPS_PER_LOOK: u64 = 4;
/// A counted run calls no commands.
const COUNTED_STEPS_PER_LOOK: u64 = 32;
/// About a second of an empty loop.
const STEPS_WITHOUT_CLOCK: u64 = 50_000_000;
/// The capacity of Lua 5.1's stack.
const RESULTS_MAX: usize = 7999;
/// Threads have 2 MiB.
const STACK_BYTES_MAX: usize = 1280 << 10;
