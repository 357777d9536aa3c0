//! The time and the memory that the running script of a thread has left.
//!
//! Luau bounds its own heap only. A table may hold one string a million times, so a small value can become a huge reply or text; Rust code that walks a
//! script's value therefore calls [`gathered`] at each part of it.

use std::cell::Cell;
use std::sync::OnceLock;
use std::time::Duration;

use mlua::{Error, Result};

/// The bounds of a run.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long it may take.
    pub time: Duration,
    /// How much memory the Lua state may use, and how large a value may be that leaves it.
    pub memory_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        // A home that holds up everything else for longer would lose its lease of a second.
        Limits { time: Duration::from_millis(500), memory_bytes: 64 << 20 }
    }
}

/// Gives scripts a clock by which they are stopped; without one, as in simulations, only their steps are counted. The clock is read at every few steps.
pub fn use_clock(now: fn() -> Duration) {
    // The first one stays.
    let _ = CLOCK.set(now);
}

/// Begins a run.
pub(crate) fn start(limits: Limits) {
    UNTIL.set(now() + limits.time);
    STEPS_LEFT.set(STEPS_MAX);
    BYTES_MAX.set(limits.memory_bytes);
}

/// Counts a call or a round of a loop. Once the time is up every step fails, so a script gains nothing by catching the error.
pub(crate) fn step() -> Result<()> {
    let left = STEPS_LEFT.get().saturating_sub(1);
    let is_late = left.is_multiple_of(STEPS_PER_LOOK) && now() >= UNTIL.get();
    STEPS_LEFT.set(if is_late { 0 } else { left });
    if is_time_up() { Err(Error::runtime("the script has run for too long")) } else { Ok(()) }
}

/// Counts a step of Rust code that holds so many bytes for the script by now.
pub(crate) fn gathered(bytes: usize) -> Result<()> {
    if bytes > BYTES_MAX.get() { Err(Error::MemoryError("not enough memory".to_owned())) } else { step() }
}

/// Refuses one more result of a function that has so many. The binding ends the process if it runs out of handles for values.
pub(crate) fn check_results(count: usize) -> Result<()> {
    if count >= RESULTS_MAX { Err(Error::runtime("too many results to unpack")) } else { step() }
}

pub(crate) fn is_time_up() -> bool {
    STEPS_LEFT.get() == 0
}

fn now() -> Duration {
    CLOCK.get().map_or(Duration::ZERO, |now| now())
}

static CLOCK: OnceLock<fn() -> Duration> = OnceLock::new();

thread_local! {
    static UNTIL: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static STEPS_LEFT: Cell<u32> = const { Cell::new(0) };
    static BYTES_MAX: Cell<usize> = const { Cell::new(0) };
}

/// Few, because one step may be a command over a million keys.
const STEPS_PER_LOOK: u32 = 4;
/// More than a script can take in the usual time.
const STEPS_MAX: u32 = 50_000_000;
/// The stack of Lua 5.1 has room for so many.
const RESULTS_MAX: usize = 7999;
