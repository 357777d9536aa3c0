//! Running jobs on a fixed number of threads.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Runs `job` for each item, at most `threads` at a time and starting in order. The results are in the items' order.
pub(super) fn map<T: Sync, R: Send>(items: &[T], threads: usize, job: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let work = || {
        let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        indexes.map_while(|index| Some((index, job(items.get(index)?)))).collect::<Vec<_>>()
    };
    let mut results: Vec<(usize, R)> = std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        running.into_iter().flat_map(|thread| thread.join().expect("a job returns its failures")).collect()
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    #[test]
    fn jobs_run_at_the_same_time_and_results_keep_their_order() {
        let pair = Barrier::new(2);
        let double = |number: &u32| {
            pair.wait();
            number * 2
        };
        assert_eq!(super::map(&[1, 2, 3, 4], 2, double), [2, 4, 6, 8]);
    }
}
