//! A node's records in S3-compatible object storage, through SlateDB.
//!
//! In:    a prefix in a bucket, the node's identity, its data directory.
//! Out:   an `lc_store::Store`, or the reason why this node must not use the prefix.
//! Never: what a row means; the journal; where credentials come from.
//! Proof: the unit tests of ownership.rs and engine.rs; tests/bucket, on SeaweedFS.
//! Start: [`open`], then ownership.rs and engine.rs.
