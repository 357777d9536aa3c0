//! State transfer by ranges: a region that can no longer catch up from journals gets records, range after range; or
//! only the differing records, if it has most of them already.
//!
//! In:    messages of peers, ticks, the progress of requested work.
//! Out:   messages to send, ranges to read, to install or to cover as equal.
//! Never: rows, hashes of rows, disk, clocks; positions, fingerprints and records are opaque bytes here.
//! Proof: tests/it/ranges/: messages lost, doubled and reordered, both sides restarted; and the bytes that cross.
//! Start: [`CatchUp::step`] (the receiver) and [`Serving::next`] (the sender).
//!
//! The receiver drives. The sender may forget all its state, because every request is complete in itself.

mod catch_up;
mod compare;
mod message;
mod pace;
mod serving;
mod tree;

pub use catch_up::{CatchUp, CatchUpInput, CatchUpOutput, CatchUpSettings, Ground, Install, Mode, Progress, Subject};
pub use message::{RangeAnswer, RangeAsk, RangeMessage, RangeRows, Sums, SumsAsk};
pub use pace::Pace;
pub use serving::{Job, Serving, ServingSettings};
pub use tree::{MerkleTree, SUM_BYTES};
