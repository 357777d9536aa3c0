//! The expiry that a write of a part of a value carries along.
//!
//! A deletion removes a key's expiry, but not the elements and increments that it has not seen. So such a write states the
//! expiry that it has seen. That counts only while the key has no choice of expiry of its own, and so never undoes a
//! concurrent `EXPIRE` or `PERSIST`.

use crate::eviction_marker;

/// The time of an [`crate::Op::Expire`], Unix ms; `None` if the write has replaced an expiring value by one without an
/// expiry. Written from [`lc_core::Level::APPLICATIONS`] on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CarriedExpiry(pub Option<u64>);

impl CarriedExpiry {
    /// The time of the op.
    pub fn encode(self) -> Option<u64> {
        Some(FLAGS | self.0.map_or(NEVER, |at_ms| at_ms.min(NEVER - 1)))
    }

    /// `None` if this is the expiry time of a key, a field timer or an eviction marker.
    pub fn decode(at_ms: Option<u64>) -> Option<CarriedExpiry> {
        let at_ms = at_ms?.checked_sub(FLAGS)?;
        Some(CarriedExpiry(Some(at_ms).filter(|&at_ms| at_ms < NEVER)))
    }
}

const FLAGS: u64 = eviction_marker::FLAGS | 1 << 61;
const NEVER: u64 = 1 << 60;
