//! The types that all crates share: replicas, dots, version vectors, timestamps and limits.
//!
//! In:    nothing; these are plain values.
//! Out:   [`ReplicaId`], [`Dot`], [`VersionVector`], [`Hlc`], [`Level`], [`Slot`], the byte reader and writer, the limits.
//! Never: a socket, a clock, a policy; what a value means (that is `lc-crdt`).
//! Proof: unit tests beside each noun.
//! Start: [`Dot`] in dot.rs, then [`VersionVector`] in version_vector.rs.

mod dot;
mod duration;
mod fault;
mod hlc;
mod id;
mod level;
pub mod limits;
mod slot;
mod span;
mod version_vector;
pub mod wire;

pub use dot::Dot;
pub use duration::duration_ms;
pub use fault::Fault;
pub use hlc::{Hlc, HlcClock, TooFarAhead};
pub use id::{NodeId, NodeSet, Numbering, ReplicaId};
pub use level::Level;
pub use slot::Slot;
pub use span::Span;
pub use version_vector::VersionVector;
