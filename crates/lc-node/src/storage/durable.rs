//! The state of the journal that tasks waiting for a sync observe.

use lc_journal::Position;

/// How far the journal is durable, or why it will not get there.
#[derive(Clone, Debug, Default)]
pub(crate) struct Durable {
    pub position: Position,
    pub failed: Option<String>,
    /// Why the journal waits for the disk, if it does.
    pub waits: Option<Waits>,
}

/// The journal cannot be written at the moment; the write is repeated until it succeeds.
#[derive(Clone, Debug)]
pub(crate) struct Waits {
    pub why: String,
    /// The disk is full; otherwise the system lacks another resource for the moment.
    pub is_disk_full: bool,
}
