//! Fetches from a bucket the local rows that received records will replace, so that installing them does not wait.

use std::cell::Cell;
use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::{Span, VersionVector};
use lc_crdt::{Incoming, RowError, Rows, SpanRows, install};
use lc_repl::ranges::{RangeAnswer, RangeMessage};

use super::Ranges;

impl Ranges {
    /// Whether a message has records that need rows which are not in memory. Starts fetching them.
    pub(crate) fn is_message_cold(&self, rows: &dyn Rows, message: &RangeMessage) -> bool {
        let (Some(work), RangeMessage::Answer { id, answer: RangeAnswer::Rows(sent) }) = (&self.work, message) else {
            return false;
        };
        self.is_remote && self.are_records_cold(rows, work.catch_up.answered_spans(*id, sent).iter(), &sent.rows)
    }

    /// The same for the encoded records of some ranges.
    pub(super) fn are_records_cold<'a>(
        &self,
        rows: &dyn Rows,
        spans: impl Iterator<Item = &'a Span>,
        records: &Bytes,
    ) -> bool {
        let Some(Ok(sent)) = self.is_remote.then(|| SpanRows::decode(records.clone())) else { return false };
        let (vector, same) = (VersionVector::new(), BTreeSet::new());
        let mut rows = Prefetch { rows, rows_left: Cell::new(ROWS_MAX) };
        let install_all = || {
            for span in spans {
                let incoming = Incoming { span, vector: &vector, rows: &sent, same: &same, settles: &|_| true };
                drop(install(&mut rows, &incoming, &[]));
            }
        };
        !lc_store::without_waiting(install_all).1.is_empty()
    }
}

/// Rows that ignore changes. A row that cannot be read counts as absent, so that one run starts many fetches.
struct Prefetch<'a> {
    rows: &'a dyn Rows,
    rows_left: Cell<u32>,
}

impl Prefetch<'_> {
    fn may_read(&self) -> bool {
        self.rows_left.replace(self.rows_left.get().saturating_sub(1)) > 0
    }
}

impl Rows for Prefetch<'_> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        Ok(self.may_read().then(|| self.rows.get(row).ok()).flatten().flatten())
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        drop(self.rows.scan(from, to, &mut |row, value| self.may_read() && visit(row, value)));
        Ok(())
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        drop(self.rows.scan_back(from, to, &mut |row, value| self.may_read() && visit(row, value)));
        Ok(())
    }

    fn replace(&mut self, _row: Vec<u8>, _old: Option<&Bytes>, _new: Option<Bytes>) {}

    fn touched(&mut self, _key: Option<&[u8]>) {}
}

/// Three times the cells of one answer.
const ROWS_MAX: u32 = 60_000;
