//! A bound on the bytes of requests in progress.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts bytes in use against a bound.
#[derive(Clone)]
pub(crate) struct BytesBudget {
    used: Arc<AtomicUsize>,
    bytes_max: usize,
}

impl BytesBudget {
    pub(crate) fn new(bytes_max: usize) -> BytesBudget {
        BytesBudget { used: Arc::default(), bytes_max }
    }

    /// Takes `bytes` and a fixed cost from the budget; `None` if that would exceed the bound. Dropping the share gives them back.
    pub(crate) fn take(&self, bytes: usize) -> Option<Share> {
        let cost = bytes + COST_BYTES;
        let fits = |used: usize| Some(used + cost).filter(|wanted| *wanted <= self.bytes_max);
        self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, fits).ok()?;
        Some(Share { used: Arc::clone(&self.used), cost })
    }
}

/// A share of a budget.
pub(crate) struct Share {
    used: Arc<AtomicUsize>,
    cost: usize,
}

impl Drop for Share {
    fn drop(&mut self) {
        self.used.fetch_sub(self.cost, Ordering::Relaxed);
    }
}

/// Approximate cost of a task and its bookkeeping beside the bytes, so that empty frames are bounded too.
const COST_BYTES: usize = 512;

#[cfg(test)]
mod tests {
    use super::BytesBudget;

    #[test]
    fn what_is_given_back_can_be_taken_again() {
        let budget = BytesBudget::new(2000);
        let first = budget.take(1000).unwrap();
        assert!(budget.take(1000).is_none());
        drop(first);
        assert!(budget.take(1000).is_some());
    }
}
