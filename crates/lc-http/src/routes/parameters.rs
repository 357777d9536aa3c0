//! Parameters and headers that several routes share.

use crate::parameter::{Parameter, ParameterKind};

pub(super) const SESSION: Parameter = Parameter {
    name: "Lightcone-Session",
    kind: ParameterKind::Text,
    meaning: "The session token from the last response. The request sees at least everything that the session has written and read.",
};
pub(super) const ACK: Parameter = Parameter {
    name: "Lightcone-Ack",
    kind: ParameterKind::Text,
    meaning: "Overrides the table's `ack`: `local`, `zones(2)`, `regions(2)`, `majority` or `all`.",
};
pub(super) const IDEMPOTENCY_KEY: Parameter = Parameter {
    name: "Idempotency-Key",
    kind: ParameterKind::Text,
    meaning: "An idempotency key of your choice. A retry with the same key within an hour is not executed a second time.",
};
pub(super) const READ: Parameter = Parameter {
    name: "Lightcone-Read",
    kind: ParameterKind::Text,
    meaning: "Overrides the table's `read`: `eventual`, `causal`, `session`, `bounded(500ms)` or `quorum(2)`. `strong` is only for tables with a home.",
};
pub(super) const IF_MATCH: Parameter = Parameter {
    name: "If-Match",
    kind: ParameterKind::Text,
    meaning: "Proceed only if the record's context is one of those listed. `*`: only if the record exists.",
};
pub(super) const IF_NONE_MATCH: Parameter = Parameter {
    name: "If-None-Match",
    kind: ParameterKind::Text,
    meaning: "`*`: proceed only if the record does not exist. A list of contexts: only if the record has none of them.",
};
pub(super) const KNOWN: Parameter = Parameter {
    name: "If-None-Match",
    kind: ParameterKind::Text,
    meaning: "Contexts that you have cached, from `ETag`. If the record's context is one of them, the record is not sent again. `*` matches any context.",
};
pub(super) const ACCEPT: Parameter = Parameter {
    name: "Accept",
    kind: ParameterKind::Text,
    meaning: "`application/octet-stream`: return the raw bytes, as with `raw`.",
};

/// Headers of a read.
pub(super) const READS: &[Parameter] = &[SESSION, READ];
/// Headers of a read that may return bytes.
pub(super) const READS_VALUE: &[Parameter] = &[SESSION, READ, ACCEPT];
/// Headers of a read whose response has a context.
pub(super) const READS_RECORD: &[Parameter] = &[SESSION, READ, ACCEPT, KNOWN];
/// Headers of a write.
pub(super) const WRITES: &[Parameter] = &[SESSION, ACK, IDEMPOTENCY_KEY];

pub(super) const RAW: Parameter =
    Parameter { name: "raw", kind: ParameterKind::Flag, meaning: "Returns the raw bytes instead of JSON." };
pub(super) const CURSOR: Parameter = Parameter {
    name: "cursor",
    kind: ParameterKind::Text,
    meaning: "`next` of the previous page, valid on any node in any region. Omit it for the first page.",
};
pub(super) const MATCH: Parameter = Parameter {
    name: "match",
    kind: ParameterKind::Text,
    meaning: "Only names that match this pattern (`*`, `?`, `[a-z]`). A page other than the last may be empty.",
};
pub(super) const LIMIT: Parameter = Parameter {
    name: "limit",
    kind: ParameterKind::Whole,
    meaning: "How many items to examine, 1 to 1000. Default: 100. A page may hold a few more.",
};
/// Asks for the preview of a change.
pub const DRY_RUN: Parameter = Parameter {
    name: "dry_run",
    kind: ParameterKind::Flag,
    meaning: "Validates the request and reports what would happen, without changing anything.",
};

/// A page of names.
pub(super) const PAGE: &[Parameter] = &[CURSOR, MATCH, LIMIT];
/// Bound for the number of elements that a page scans.
pub const LIMIT_MAX: usize = 1000;
/// Number of elements that a page scans by default.
pub const LIMIT_DEFAULT: usize = 100;
