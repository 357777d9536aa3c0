//! The rule that no statement copies restricted rows into a wider placement, unless an admin has allowed it.
//!
//! Scans note the partitions of their rows in `state/rows_read.rs`. The rule does not follow single values: whatever a
//! statement writes after it has read a row counts as a copy of that row. Every new version of a row passes
//! [`require_placement`], in `Writer::place` or in the rewrite of its table.

use std::fmt::Display;

use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::{Error, Result, error};

use super::partitions::{is_within, restriction};
use crate::access;
use crate::context::Context;
use crate::schema::{Table, encloses};
use crate::state::{COPY_RESTRICTED, Use};

/// Fails unless a table's partition may store values from the rows of `sources`.
#[inline]
pub(super) fn require_placement(cx: &Context, table: &Table, partition: Partition, sources: Partitions) -> Result<()> {
    let Some(rule) = broken_rule(cx, partition, sources) else { return Ok(()) };
    access::note(cx, table, partition.into(), Use::Refused);
    let step = "Restrict that table too, or leave the restricted rows out by a condition on the region column.";
    Err(refusal(format_args!("table \"{}\"", table.name), &rule, step))
}

/// Fails if the statement has read restricted rows. Call it before a computed value goes into a definition.
pub(crate) fn require_nothing_restricted(cx: &Context) -> Result<()> {
    let Some(rule) = broken_rule(cx, Partition::MAIN, cx.session.reads.rows().all()) else { return Ok(()) };
    Err(refusal("the schema", &rule, "Every region stores the schema."))
}

fn broken_rule(cx: &Context, partition: Partition, sources: Partitions) -> Option<String> {
    if cx.session.settings.copies_restricted {
        return None;
    } else if let Some(source) = (sources - partition).iter().find(|it| !is_within(&cx.schema, partition, *it)) {
        return Some(restriction(&cx.schema, source));
    }
    let allowed = cx.session.reads.regions_of_keys()?;
    let placement = cx.schema.regions().and_then(|regions| regions.placement_of(partition));
    (!encloses(Some(allowed), placement)).then(|| format!("the placement of the keys is {}", allowed.join(", ")))
}

fn refusal(destination: impl Display, rule: &str, step: &str) -> Error {
    error!(INSUFFICIENT_PRIVILEGE, "the statement would copy restricted rows into {destination}: {rule}")
        .with_hint(format!("{step} An admin can allow the copy with SET {COPY_RESTRICTED} = on."))
}
