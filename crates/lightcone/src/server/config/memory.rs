//! How a node divides the memory that it may use, wherever the configuration does not say it.
//!
//! All bounds together stay below the whole: the largest part is for rows that are read often, and what else grows with the load has a bound that
//! a small container can bear.

/// The memory that a node goes by.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Memory {
    /// Bytes of the machine, or of the container; `None`: unknown.
    pub there_is_bytes: Option<u64>,
    /// Bytes that this node may use.
    pub own_bytes: u64,
}

impl Memory {
    /// So many percent of what there is.
    pub fn share(there_is_bytes: Option<u64>, percent: f64) -> Memory {
        let of = there_is_bytes.unwrap_or(UNKNOWN_BYTES) as f64;
        Memory { there_is_bytes, own_bytes: (of * percent / 100.0) as u64 }
    }

    /// For rows as they are on disk: half of what others need in any case leave.
    pub fn cache_bytes(self) -> u64 {
        (self.own_bytes.saturating_sub(OTHERS_BYTES) / 2).max(16 << 20)
    }

    /// Changed rows, of which there may be three times as many for a while.
    pub fn dirty_bytes_max(self) -> u64 {
        (self.own_bytes / 24).clamp(16 << 20, 256 << 20)
    }

    /// Large requests and replies of Redis clients; `least` is what the largest of them need.
    pub fn client_buffers_bytes_max(self, least: u64) -> u64 {
        (self.own_bytes / 6).min(1 << 30).max(least)
    }

    /// Sorts, joins and stored rows of SQL statements.
    pub fn sql_bytes_max(self) -> u64 {
        (self.own_bytes / 8).clamp(64 << 20, 4 << 30)
    }

    /// Bodies over HTTP.
    pub fn http_bodies_bytes_max(self) -> u64 {
        (self.own_bytes / 24).clamp(32 << 20, 256 << 20)
    }
}

/// Where the system does not tell, a node goes by a machine of this size.
const UNKNOWN_BYTES: u64 = 2 << 30;
/// Queues before the disk and between nodes, and the program itself.
const OTHERS_BYTES: u64 = 256 << 20;

#[cfg(test)]
mod tests {
    use super::Memory;

    const LEAST: u64 = 132 << 20;

    fn mib(memory: Memory) -> [u64; 4] {
        let (buffers, bodies) = (memory.client_buffers_bytes_max(LEAST), memory.http_bodies_bytes_max());
        [memory.cache_bytes(), memory.dirty_bytes_max(), buffers, bodies].map(|bytes| bytes >> 20)
    }

    #[test]
    fn the_cache_follows_the_memory_and_the_rest_is_bounded() {
        assert_eq!(mib(Memory::share(Some(512 << 20), 75.0)), [64, 16, 132, 32]);
        assert_eq!(mib(Memory::share(Some(2 << 30), 75.0)), [640, 64, 256, 64]);
        assert_eq!(mib(Memory::share(Some(8 << 30), 75.0)), [2944, 256, 1024, 256]);
        assert_eq!(mib(Memory::share(Some(64 << 30), 75.0)), [24448, 256, 1024, 256]);
        assert_eq!(mib(Memory::share(Some(64 << 30), 0.1)), [16, 16, 132, 32], "there is a least of everything");
    }

    #[test]
    fn all_bounds_together_fit_into_what_there_is() {
        for there_is in [512 << 20, 1 << 30, 2 << 30, 4 << 30, 16 << 30, 256 << 30] {
            let memory = Memory::share(Some(there_is), 75.0);
            let rows = memory.cache_bytes() * 9 / 8 + memory.dirty_bytes_max() * 3;
            let clients = memory.client_buffers_bytes_max(LEAST) + memory.http_bodies_bytes_max();
            // The journal's queues and the inbox at their bounds, and the program itself.
            let others = (64 + 16 + 64 + 48) << 20;
            assert!(rows + clients + others <= there_is, "{there_is}: {rows} {clients}");
        }
    }
}
