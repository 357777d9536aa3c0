//! Connects a table's merge function to the Lua interpreter.

use bytes::Bytes;
use lc_crdt::{MergeFunction, Rows, Sibling};
use lc_script::merge::{self, MergeFailure, Version};

/// The value that a reader sees of a string with these siblings. Rows are never changed.
pub(crate) fn visible(rows: &dyn Rows, function: &MergeFunction, key: &[u8], siblings: &[Sibling]) -> Option<Bytes> {
    function.merge(key, siblings, |versions| {
        rows.charge(RUN_COST_LOOKUPS);
        run(function, key, versions).map_err(|failure| failure.cause())
    })
}

/// Checks that the source compiles and returns a function.
pub fn check(function: &MergeFunction) -> Result<(), MergeFailure> {
    merge::check(function.bytecode(merge::bytecode)?)
}

/// Runs the function over [`MergeFunction::inputs`]. A failure raises no alarm.
pub fn run(function: &MergeFunction, key: &[u8], inputs: &[&Sibling]) -> Result<Bytes, MergeFailure> {
    let versions: Vec<_> = inputs.iter().map(|it| Version { value: &it.value, time_ms: it.hlc.ms() }).collect();
    merge::run(function.bytecode(merge::bytecode)?, key, &versions).map(Bytes::from)
}

/// A run takes up to a millisecond, so a read continues on a snapshot after about ten of them.
const RUN_COST_LOOKUPS: u32 = 500;
