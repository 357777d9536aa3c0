//! How a caller can recover from an error. Each client protocol maps these in one table.

/// The caller's remedies for an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// Try the same again in a moment.
    Retry,
    /// Another write came first: read again before retrying.
    Conflict,
    /// This node cannot serve the request now; another node may.
    Unavailable,
    /// The request is wrong and will stay wrong.
    Caller,
    /// The node must stop: its data or its disk can no longer be trusted.
    Stop,
}
