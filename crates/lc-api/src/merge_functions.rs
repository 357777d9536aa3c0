//! The dry run of a table's merge function.

use serde::{Deserialize, Serialize};

/// What a merge function would return for the conflicts that a node has now.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MergePreview {
    /// The keys with different concurrent values for which the function ran.
    pub conflicts: u64,
    /// The keys for which the function's result differs from the value that readers see now.
    pub changed: u64,
    /// The keys for which the function failed.
    pub failed: u64,
    /// True if the dry run stopped at its time limit, before the last key.
    pub is_partial: bool,
    /// The first results and the first failures.
    pub examples: Vec<MergeExample>,
}

/// One key of a dry run. Texts are shortened, and bytes that are not UTF-8 are replaced.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MergeExample {
    /// The key.
    pub key: String,
    /// The concurrent values, oldest first.
    pub versions: Vec<String>,
    /// The function's result; `None` if it failed.
    pub result: Option<String>,
    /// Why the function failed.
    pub error: Option<String>,
}
