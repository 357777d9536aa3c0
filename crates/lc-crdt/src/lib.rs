//! The semantics of merging: cells of dotted values, counters, expiry, and the effect of each op on them.
//!
//! In:    an [`Entry`] (stamp and ops) and the rows it touches, through [`Rows`].
//! Out:   changed rows. The same set of entries, in any causal order, leaves the same rows.
//! Never: a clock, a socket, a disk; which replica may execute a write; how commands read.
//! Proof: lc-db/tests/it/laws (every causal order of random commands ends in equal rows), lc-db/tests/it/truth_tables.
//! Start: [`apply()`] in apply.rs, then [`Cell`] in cell.rs.
//!
//! Source: optimised OR-set (Bieniusa et al., 2012) and dotted version vectors (Preguiça et al., 2012): one vector
//! for the whole replica replaces per-key vectors and tombstones, because entries arrive in causal order.

mod apply;
mod bulk;
mod carried_expiry;
mod cell;
mod contexts;
mod counter;
mod decimal;
mod deletion;
mod digest;
pub mod document;
mod entry;
mod eviction_marker;
mod field_timer;
mod forget;
mod head;
mod join;
mod json_rules;
mod last_use;
mod late;
mod merge;
mod note;
mod number;
mod op;
mod outside;
mod place;
mod plain_string;
mod range_counts;
mod reconcile;
mod resets;
mod row;
mod sliced_deletion;
mod slicing;
mod span_rows;
mod tail;
mod usage;
mod write_name;

pub use apply::{StoredHead, apply, apply_op, apply_to_map};
pub use bulk::{BulkRows, RowRange, UNSEEN_ROWS_MAX, count_rows};
pub use carried_expiry::CarriedExpiry;
pub use cell::{Cell, Sibling, Visible, score_of_value};
pub use contexts::Contexts;
pub use counter::Count;
pub use decimal::Decimal;
pub use digest::Digest;
pub use entry::{Entry, Stamp};
pub use eviction_marker::EvictionMarker;
pub use field_timer::FieldTimer;
pub use forget::{forget_row, key_of_row};
pub use head::{ExpirySibling, HIDDEN_FOR_MS, Head, Lengths};
pub use join::{JoinedKeys, KeyRows, ReadError, join};
pub use json_rules::JsonRules;
pub use last_use::LastUse;
pub use late::{LAST_ID, Late, last_id, last_late, late_behind, place_of_late};
pub use merge::{FunctionFailures, Merge, MergeFunction, Merged};
pub use note::{Note, Reference};
pub use number::Number;
pub use op::{Added, Address, ElementReset, Kind, Op, Reset, key_runs};
pub use outside::{apply_op_outside, apply_outside};
pub use place::{PLACE_BYTES_MAX, address_of, cell_span, hash_span, key_of_span, key_span, place_at, place_of};
pub use plain_string::PlainString;
pub use range_counts::{CountedRange, Counts, RangeCounts};
pub use reconcile::{Incoming, install, merge, settling};
pub use resets::KeyResets;
pub use row::{
    Meeting, RowError, RowKind, Rows, element_of, element_prefix, element_row, expiry_of, expiry_row, expiry_span,
    head_of, head_row, head_span, past, put_head_row, score_bytes, score_from_bytes, score_of, score_prefix, score_row,
    size_cost,
};
pub use sliced_deletion::{DeletionSlice, SlicedDeletion};
pub use slicing::{keys_slice, rows_changed_by};
pub use span_rows::{DigestScan, FINGERPRINT_BYTES, Known, SpanLimits, SpanRows, SpanWriter, fingerprints};
pub use tail::{Tail, Touched};
pub use usage::KeyUsage;
pub use write_name::WriteName;
