//! The use of a cached key in the shard from which it was moved. An import is a write, and would otherwise count as a use.

use crate::{ExpirySibling, Head, eviction_marker};

/// The time of an [`crate::Op::Expire`] that follows an import. Written from [`lc_core::Level::APPLICATIONS`] on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LastUse {
    /// Unix ms.
    pub at_ms: u64,
    /// The logarithmic counter of accesses.
    pub frequency: u8,
}

impl LastUse {
    /// The time of the op.
    pub fn encode(self) -> Option<u64> {
        Some(FLAGS | u64::from(self.frequency) << TIME_BITS | self.at_ms.min((1 << TIME_BITS) - 1))
    }

    /// `None` for any other time of an op.
    pub fn decode(at_ms: Option<u64>) -> Option<LastUse> {
        let bits = at_ms?.checked_sub(FLAGS)?;
        Some(LastUse { at_ms: bits % (1 << TIME_BITS), frequency: (bits >> TIME_BITS).try_into().ok()? })
    }
}

impl Head {
    /// The key's use before its last import, and that import.
    pub fn imported_use(&self) -> Option<(LastUse, &ExpirySibling)> {
        self.expiry.iter().find_map(|item| Some((LastUse::decode(item.at_ms)?, item)))
    }
}

const FLAGS: u64 = eviction_marker::FLAGS | 1 << 60;
const TIME_BITS: u32 = 48;
