//! The reads of keys in cache tables, as commands report and query them.

/// Records which keys are in use. It ignores keys outside cache tables.
pub trait KeyUsage {
    /// A command has found this key.
    fn accessed(&self, key: &[u8], now_ms: u64);

    /// When a key was last used, Unix ms, and its logarithmic access counter.
    fn of_key(&self, key: &[u8], now_ms: u64) -> Option<(u64, u8)>;
}
