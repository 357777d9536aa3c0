//! One run of a statement: its batches of requests to other primaries, and its reasons to run again.

use std::mem;

use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::{Error, Result, error};

use super::partitions::is_within;
use crate::context::Context;
use crate::schema::Schema;
use crate::state::Attempt;

impl Attempt {
    /// Makes way for a statement of stored code, which has attempts of its own. The locks that the calling statement
    /// has put off come first.
    pub fn suspend(cx: &mut Context) -> Result<Attempt> {
        let is_batching = cx.session.attempt.is_batching;
        end_batch(cx)?;
        Ok(Attempt { is_batching, ..mem::take(&mut cx.session.attempt) })
    }

    pub fn resume(self, cx: &mut Context) {
        cx.session.attempt = self;
        if cx.session.attempt.is_batching {
            start_batch(cx);
        }
    }
}

/// The error that makes the enclosing [`rerunnable`] return `None`.
pub(crate) fn request_rerun(cx: &mut Context) -> Error {
    cx.session.attempt.must_rerun = true;
    error!(SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
}

/// `None` if the caller must undo the work and repeat it.
pub(crate) fn rerunnable<T>(cx: &mut Context, work: impl FnOnce(&mut Context) -> Result<T>) -> Result<Option<T>> {
    let outcome = work(cx);
    if mem::take(&mut cx.session.attempt.must_rerun) { Ok(None) } else { outcome.map(Some) }
}

/// Works as if other primaries had granted their locks, and then requests them in one round trip. Requests a rerun
/// if the outcome rests on rows that have changed.
pub(crate) fn batched<T>(cx: &mut Context, work: impl FnOnce(&mut Context) -> Result<T>) -> Result<T> {
    if cx.schema.regions().is_none() {
        return work(cx);
    }
    start_batch(cx);
    let outcome = work(cx);
    if let Err(error) = &outcome {
        let (missing, attempt) = (cx.txn.take_missing(), &mut cx.session.attempt);
        attempt.missing |= missing;
        attempt.must_rerun |= !missing.is_empty();
        // Outdated rows can cause violations of cardinality, data exceptions, violations of constraints, and any
        // error in stored code.
        let class = &error.state.code()[..2];
        if !attempt.must_rerun
            && !matches!(class, "21" | "22" | "23" | "44")
            && (error.context.is_none() || class == "57")
        {
            return outcome;
        }
    }
    end_batch(cx).and(outcome)
}

/// Interrupts a batch for work that needs its locks at once.
pub(super) fn unbatched<T>(cx: &mut Context, work: impl FnOnce(&mut Context) -> Result<T>) -> Result<T> {
    let was_batching = cx.session.attempt.is_batching;
    end_batch(cx)?;
    let result = work(cx)?;
    if was_batching {
        start_batch(cx);
    }
    Ok(result)
}

fn start_batch(cx: &mut Context) {
    cx.session.attempt.is_batching = true;
    cx.txn.defer_locks();
}

fn end_batch(cx: &mut Context) -> Result<()> {
    if !mem::take(&mut cx.session.attempt.is_batching) {
        return Ok(());
    }
    let is_outdated = cx.txn.acquire_deferred().inspect_err(|_| cx.session.attempt.must_rerun = false)?;
    if is_outdated { Err(request_rerun(cx)) } else { Ok(()) }
}

/// Makes the local replicas show everything that was committed before the attempt began.
pub(super) fn catch_up(cx: &mut Context, partitions: Partitions) -> Result<()> {
    let behind = partitions - cx.session.attempt.caught_up;
    if !behind.is_empty() && cx.schema.regions().is_some() {
        cx.txn.catch_up(behind)?;
        cx.session.attempt.caught_up |= behind;
    }
    Ok(())
}

/// Whether this node is the primary of a partition.
pub(crate) fn is_local(cx: &mut Context, partition: Partition) -> Result<bool> {
    Ok(!local(cx, partition.into())?.is_empty())
}

/// The partitions whose primary is this node.
pub(crate) fn local(cx: &mut Context, partitions: Partitions) -> Result<Partitions> {
    Ok(locate(cx, partitions)?.local & partitions)
}

/// The partitions that the session may read.
pub(crate) fn readable(cx: &mut Context, partitions: Partitions) -> Result<Partitions> {
    Ok(locate(cx, partitions)?.readable & partitions)
}

/// The partitions whose values may be stored in `inner`. The schema and the catalogue differ while a placement
/// changes, so both must allow it.
pub(super) fn enclosing(cx: &mut Context, schema: &Schema, inner: Partition, outer: Partitions) -> Result<Partitions> {
    let places = &locate(cx, outer | inner)?.places;
    let is_placed = |outer| places.get(&inner).zip(places.get(&outer)).is_none_or(|(a, b)| a.is_within(b));
    Ok(outer.iter().filter(|outer| is_within(schema, inner, *outer) && is_placed(*outer)).collect())
}

pub(crate) fn still_recovering() -> Error {
    error!(CANNOT_CONNECT_NOW, "this node's restricted rows are still being recovered from a backup").with_hint(
        "Retry later. The recovery needs the primaries of all replication groups; `lightcone alarms` names a missing one.",
    )
}

fn locate<'a>(cx: &'a mut Context, partitions: Partitions) -> Result<&'a Attempt> {
    if !(partitions & cx.session.unrecovered).is_empty() {
        return Err(still_recovering());
    }
    let attempt = &mut cx.session.attempt;
    for partition in (partitions - attempt.located).iter() {
        // Without regions, a statement that writes has been forwarded to the only primary.
        let place = cx.schema.regions().map(|_| cx.txn.place(partition)).transpose()?;
        attempt.located.insert(partition);
        if place.as_ref().is_none_or(|place| place.is_primary) {
            attempt.local.insert(partition);
        }
        if place.as_ref().is_none_or(|place| place.is_readable) {
            attempt.readable.insert(partition);
        }
        attempt.places.extend(place.map(|place| (partition, place)));
    }
    Ok(attempt)
}
