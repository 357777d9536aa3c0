//! The memory allocator, and a thread that returns its free memory to the system.
//!
//! mimalloc returns memory a second after it was freed, all at once, on whichever thread frees a page next. After a
//! large write that takes 40 ms or more, and the thread may hold the node's lock. So a thread of our own gets there first.
//!
//! In:    nothing.
//! Out:   the global allocator, and one thread.
//! Never: knows the rest of Lightcone.
//! Proof: the tests below.
//! Start: [`release_in_background`].

use std::alloc::{GlobalAlloc, Layout};
use std::ffi::c_void;
use std::time::Duration;

use mimalloc::MiMalloc;

/// mimalloc. A write makes many small allocations that cross threads, for which the system's allocator is slower.
///
/// [`MiMalloc`] sends every request to the functions for aligned blocks, which take twice the instructions of the plain ones.
struct Allocator;

// Declared here, because the entry points of allocation are compiled, and optimised, with the crate that declares it.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

// SAFETY: every block comes from mimalloc, which frees and resizes the blocks of all its functions alike, and aligns each of
// them to at least `PLAIN_ALIGNMENT`.
#[allow(unsafe_code, reason = "an allocator's trait is unsafe")]
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.align() <= PLAIN_ALIGNMENT {
            mi_malloc(layout.size()).cast()
        } else {
            unsafe { MiMalloc.alloc(layout) }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        unsafe { MiMalloc.realloc(block, layout, new_size) }
    }
}

/// Starts the thread that returns free memory. It runs until the process ends.
pub fn release_in_background() {
    drop(lc_env::spawn_thread("memory-release", || {
        loop {
            lc_env::pause(RELEASE_INTERVAL);
            mi_collect(true);
        }
    }));
}

#[allow(unsafe_code, reason = "the crate mimalloc exports no bindings for these functions")]
// As declared in `mimalloc.h`. Any thread may call them at any time.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
    safe fn mi_malloc(size: usize) -> *mut c_void;
}

/// mimalloc's blocks are multiples of a word.
const PLAIN_ALIGNMENT: usize = size_of::<usize>();

/// Shorter than mimalloc's `purge_delay`.
const RELEASE_INTERVAL: Duration = Duration::from_millis(750);

#[cfg(test)]
mod tests {
    #[test]
    fn blocks_have_the_alignment_of_their_type() {
        #[derive(Clone, Default)]
        #[repr(align(64))]
        struct Line(#[allow(dead_code, reason = "only its size counts")] u8);

        fn check<T: Clone + Default>() {
            let blocks: Vec<Vec<T>> = (1..300).map(|length| vec![T::default(); length]).collect();
            assert!(blocks.iter().all(|block| std::hint::black_box(block.as_ptr()).is_aligned()));
        }
        check::<(u16, u8)>();
        check::<(u64, u8)>();
        check::<(u128, u8)>();
        check::<Line>();
    }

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
