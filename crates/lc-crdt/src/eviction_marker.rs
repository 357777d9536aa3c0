//! The markers in a cached key's head, which keep a fragment of its value from being read.
//!
//! A deletion removes only the data that it saw, so a concurrent write is left as a fragment. But every deletion removes
//! the value's base: its string, or the marker of the write that created it. So a key with the marker of a partial write
//! and no base is a fragment, and counts as expired. The deleting node has to keep nothing for this.
//!
//! Markers are stored as choices of expiry, and so are replicated, joined and deleted like those.

use lc_core::Dot;

use crate::head::ExpiryClass;
use crate::{ExpirySibling, Head, Op};

/// An [`Op::Expire`] that changes a key's marker. Written from [`lc_core::Level::LIFECYCLE`] on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EvictionMarker {
    /// A tombstone, for values that have no base. The key counts as expired, whatever else it holds.
    Set = 0,
    /// Removes the markers and other choices of expiry that it saw. Unlike a deletion, it is not reported to clients.
    Clear = 1,
    /// This write has created a collection, counter or bitmap.
    Base = 2,
    /// This write has changed a part of a value that had a base.
    Partial = 3,
}

impl EvictionMarker {
    /// The time of the op.
    pub fn encode(self) -> Option<u64> {
        Some(FLAGS | self as u64)
    }

    pub(crate) fn decode(at_ms: Option<u64>) -> Option<EvictionMarker> {
        [Self::Set, Self::Clear, Self::Base, Self::Partial].into_iter().find(|marker| marker.encode() == at_ms)
    }

    /// Whether the time of an op is a marker that only describes the op before it.
    pub fn describes_write(at_ms: Option<u64>) -> bool {
        matches!(Self::decode(at_ms), Some(Self::Base | Self::Partial))
    }

    /// Whether an op sets or clears a marker.
    #[inline]
    pub fn is_changed_by(op: &Op) -> bool {
        matches!(op, Op::Expire { at_ms, .. } if EvictionMarker::decode(*at_ms).is_some())
    }
}

impl ExpirySibling {
    pub(crate) fn is_tombstone(&self) -> bool {
        self.at_ms == EvictionMarker::Set.encode()
    }
}

impl Head {
    /// Whether a part that every deletion of the value removes is still there.
    pub fn has_base(&self) -> bool {
        !self.string.siblings.is_empty() || self.choices(ExpiryClass::Base).next().is_some()
    }

    /// The markers of partial writes whose base was deleted concurrently.
    pub fn orphaned_writes(&self) -> impl Iterator<Item = &ExpirySibling> {
        self.choices(ExpiryClass::Partial).filter(|_| !self.has_base())
    }

    /// Whether this write has left a [`EvictionMarker::Base`] or a [`EvictionMarker::Partial`].
    pub fn is_marked_by(&self, dot: Dot) -> bool {
        self.choices(ExpiryClass::Base).chain(self.choices(ExpiryClass::Partial)).any(|choice| choice.dot == dot)
    }

    /// Whether the key has an [`EvictionMarker::Set`].
    pub fn has_tombstone(&self) -> bool {
        self.expiry.iter().any(ExpirySibling::is_tombstone)
    }

    /// The time of the latest marker that hides the key, Unix ms.
    pub(crate) fn evicted_ms(&self) -> Option<u64> {
        let tombstones = self.expiry.iter().filter(|choice| choice.is_tombstone());
        tombstones.chain(self.orphaned_writes()).map(|choice| choice.hlc.ms()).max()
    }

    /// Whether a marker hides the key.
    pub fn is_evicted(&self) -> bool {
        self.evicted_ms().is_some()
    }

    /// Whether a marker hides the key, and no concurrent write has left anything under it.
    pub fn is_only_eviction_marker(&self) -> bool {
        self.is_evicted() && self.string.is_empty() && !self.has_elements()
    }
}

/// Above every expiry time and every field timer.
pub(crate) const FLAGS: u64 = 0b11 << 62;
