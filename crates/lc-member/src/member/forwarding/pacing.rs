//! How often a periodic pass over waiting requests or locks may run.

use lc_repl::Time;

/// The time until the next pass over this many keys. At a fixed interval, the passes over thousands of keys would take
/// the processor from the requests that they wait for.
pub(super) fn pass_interval(shortest: Time, keys: usize) -> Time {
    shortest.max(TIME_PER_KEY * keys.min(COUNTED_KEYS_MAX) as u32)
}

/// A pass takes a few microseconds for each key.
const TIME_PER_KEY: Time = Time::from_micros(100);
/// Limits how late a pass notices a timeout or a failover.
const COUNTED_KEYS_MAX: usize = 3000;
