//! JSON documents. Each value of a document is one cell of [`lc_crdt::Kind::Json`], so that a write reads and
//! replicates only its own path. docs/internals/json.md explains the design.
//!
//! Start at `names.rs` for the layout, `view/json.rs` for reads and `edit.rs` for writes.

mod assembly;
mod changes;
pub(crate) mod edit;
mod losses;
pub(crate) mod names;
pub(crate) mod path;
mod select;
pub(crate) mod text;

pub use assembly::Assembly;
pub use changes::{Action, Change, would_overwrite};
pub use losses::{Loss, losses, read_ahead};
pub use names::path_of;

/// Most containers inside each other, as in Redis.
pub(crate) const DEPTH_MAX: usize = 128;
