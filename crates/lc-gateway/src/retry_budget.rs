//! Limits the requests that are repeated although an application may have received them.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

/// Allows a burst of repeats, and then one for every few requests.
#[derive(Default)]
pub(crate) struct RetryBudget {
    /// The requests that must arrive until the budget is full again.
    spent: AtomicU32,
}

impl RetryBudget {
    pub(crate) fn on_request(&self) {
        let _ = self.spent.try_update(Relaxed, Relaxed, |spent| spent.checked_sub(1));
    }

    /// Whether one request may be repeated.
    pub(crate) fn take(&self) -> bool {
        let spend = |spent: u32| Some(spent + REQUESTS_PER_REPEAT).filter(|it| *it <= BURST * REQUESTS_PER_REPEAT);
        self.spent.try_update(Relaxed, Relaxed, spend).is_ok()
    }
}

/// Enough for the requests that are running when an instance of the application crashes.
const BURST: u32 = 500;
const REQUESTS_PER_REPEAT: u32 = 5;

#[cfg(test)]
mod tests {
    use super::RetryBudget;

    #[test]
    fn after_a_burst_one_request_in_five_is_repeated() {
        let budget = RetryBudget::default();
        (0..10_000).for_each(|_| budget.on_request());
        assert_eq!((0..1000).filter(|_| budget.take()).count(), 500);
        assert_eq!((0..1000).inspect(|_| budget.on_request()).filter(|_| budget.take()).count(), 200);
    }
}
