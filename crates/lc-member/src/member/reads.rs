//! Reads that need more than this node has: session, bounded and quorum reads, on the requesting and the answering side.

pub(crate) mod answers;
pub(crate) mod long_reads;
pub(crate) mod requests;
pub(crate) mod staleness;
