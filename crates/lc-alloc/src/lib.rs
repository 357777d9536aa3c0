//! The memory allocator, and a thread that returns its free memory to the system.
//!
//! mimalloc returns memory a second after it was freed, all at once, on whichever thread frees a page next. After a
//! large write that takes 40 ms or more, and the thread may hold the node's lock. So a thread of our own gets there first.
//!
//! In:    nothing.
//! Out:   the global allocator, and one thread.
//! Never: knows the rest of Lightcone.
//! Proof: the test below.
//! Start: [`release_in_background`].

use std::time::Duration;

/// Half of a write's cost is small allocations that cross threads, for which the system's allocator is slower.
pub use mimalloc::MiMalloc as Allocator;

/// Starts the thread that returns free memory. It runs until the process ends.
pub fn release_in_background() {
    drop(lc_env::spawn_thread("memory-release", || {
        loop {
            lc_env::pause(RELEASE_INTERVAL);
            mi_collect(true);
        }
    }));
}

#[allow(unsafe_code, reason = "the crate mimalloc has no binding for this function")]
unsafe extern "C" {
    /// As declared in `mimalloc.h`. Any thread may call it at any time.
    safe fn mi_collect(force: bool);
}

/// Shorter than mimalloc's `purge_delay`.
const RELEASE_INTERVAL: Duration = Duration::from_millis(750);

#[cfg(test)]
mod tests {
    #[global_allocator]
    static ALLOCATOR: super::Allocator = super::Allocator;

    #[test]
    #[cfg(target_os = "linux")]
    fn a_collection_returns_freed_memory_at_once() {
        let resident_pages = || {
            let sizes = std::fs::read_to_string("/proc/self/statm").unwrap();
            sizes.split(' ').nth(1).unwrap().parse::<u64>().unwrap()
        };
        let blocks: Vec<Vec<u8>> = (0..100).map(|_| vec![1; 1 << 20]).collect();
        let before = resident_pages();
        drop(std::hint::black_box(blocks));
        super::mi_collect(true);
        assert!(resident_pages() < before / 2);
    }
}
