//! Slows writers down while flushes are behind, so that unflushed rows do not fill the memory.
//!
//! Between the first two [`DirtyLimits`], a reply is delayed in proportion to the bytes that its client has written. A
//! bulk load thus leaves the processor to the flush, and small writes hardly notice. Above them, all writers wait.

use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_member::{DirtyLimits, Member};

use crate::Node;

impl Node {
    /// Publishes the size of the unflushed rows, for tasks that do not hold the member.
    pub(crate) fn note_dirty_bytes(&self, member: &Member) {
        self.dirty_bytes.store(member.dirty_bytes(), Ordering::Relaxed);
    }

    pub(crate) fn is_flush_behind(&self) -> bool {
        self.delay_for(0).is_some()
    }

    /// Delays a reply to writes of `written_bytes`. The delay ends early if the flush catches up.
    pub(crate) async fn wait_for_flush(&self, written_bytes: u64) {
        let mut began = None;
        while let Some(delay) = self.delay_for(written_bytes)
            && !self.is_stopping()
        {
            let now = self.now();
            if now.saturating_sub(*began.get_or_insert(now)) >= delay {
                return;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    fn delay_for(&self, written_bytes: u64) -> Option<Duration> {
        delay(self.dirty_bytes.load(Ordering::Relaxed), DirtyLimits::of(self.config.dirty_bytes_max), written_bytes)
    }
}

/// `None` unless the flush is behind.
fn delay(dirty_bytes: usize, limits: DirtyLimits, written_bytes: u64) -> Option<Duration> {
    let excess = dirty_bytes.checked_sub(limits.slow_writers).filter(|excess| *excess > 0)?;
    if dirty_bytes > limits.stop_writers {
        return Some(DELAY_MAX);
    }
    let share = excess as f64 / (limits.stop_writers - limits.slow_writers) as f64;
    Some(DELAY_PER_BYTE_MAX.mul_f64(written_bytes as f64 * share))
}

/// Just below the hard limit, a connection writes 50 kB a second.
const DELAY_PER_BYTE_MAX: Duration = Duration::from_micros(20);
/// The write is durable, so its reply need not wait for a flush that never ends. After a minute without a flush the node
/// refuses new writes, which bounds its memory from then on.
const DELAY_MAX: Duration = Duration::from_secs(65);
const POLL: Duration = Duration::from_millis(2);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{DirtyLimits, delay};

    #[test]
    fn the_delay_grows_with_the_unflushed_rows_and_the_size_of_the_write() {
        let limits = DirtyLimits::of(1000);
        let ms = |dirty, written| delay(dirty, limits, written).map(|it| (it.as_secs_f64() * 1000.0).round() as u64);
        assert_eq!([ms(0, 10_000), ms(1500, 10_000)], [None, None]);
        assert_eq!([ms(1750, 10_000), ms(2000, 10_000)], [Some(100), Some(200)]);
        assert_eq!([ms(2000, 0), ms(2000, 100)], [Some(0), Some(2)]);
        assert_eq!(delay(2001, limits, 0), Some(Duration::from_secs(65)));
    }
}
