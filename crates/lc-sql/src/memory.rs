//! The memory limit that the statements of a node share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use lc_sql_types::{Result, error};

/// A reservation takes memory from the pool in steps of this size.
const STEP_BYTES: usize = 32 << 10;

/// The first bytes of a reservation are not counted, so that small statements work while the pool is exhausted.
const FREE_BYTES: usize = 64 << 10;

/// The memory for sorts, hash tables and buffered rows of all sessions.
#[derive(Debug)]
pub struct MemoryPool {
    limit: usize,
    used: AtomicUsize,
}

impl MemoryPool {
    /// A pool of this many bytes.
    pub fn new(limit: usize) -> MemoryPool {
        MemoryPool { limit, used: AtomicUsize::new(0) }
    }

    pub(crate) fn free_bytes(&self) -> usize {
        self.limit - self.used.load(Ordering::Relaxed)
    }
}

/// Memory that is counted against the pool until the reservation is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    pool: Arc<MemoryPool>,
    used: usize,
    taken: usize,
}

impl Reservation {
    pub fn new(pool: &Arc<MemoryPool>) -> Reservation {
        Reservation { pool: pool.clone(), used: 0, taken: 0 }
    }

    pub fn used(&self) -> usize {
        self.used
    }

    #[inline]
    pub fn grow(&mut self, bytes: usize) -> Result<()> {
        if self.used + bytes > self.taken + FREE_BYTES {
            self.take(bytes.max(STEP_BYTES))?;
        }
        self.used += bytes;
        Ok(())
    }

    pub fn shrink(&mut self, bytes: usize) {
        self.used = self.used.saturating_sub(bytes);
        if self.taken > self.used {
            self.pool.used.fetch_sub(self.taken - self.used, Ordering::Relaxed);
            self.taken = self.used;
        }
    }

    fn take(&mut self, bytes: usize) -> Result<()> {
        let MemoryPool { limit, used } = &*self.pool;
        // A large consumer fails first, and leaves a sixteenth of the pool to the others.
        let allowed = if self.taken + bytes > limit / 64 { limit - limit / 16 } else { *limit };
        let add = |used: usize| used.checked_add(bytes).filter(|sum| *sum <= allowed);
        if used.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_err() {
            return Err(error!(OUT_OF_MEMORY, "out of memory")
                .with_detail(format!("The statements on this node share {} MiB.", limit >> 20))
                .with_hint("Sort, group or join fewer rows at once, or add an index."));
        }
        self.taken += bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink(self.used);
    }
}
