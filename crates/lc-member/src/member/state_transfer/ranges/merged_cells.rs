//! Merged cells of two replicas that may differ from the result of replaying their entries. An ordinary write rewrites them.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::VersionVector;
use lc_crdt::{Address, Incoming, Op, RowError, Rows, address_of, cell_span, merge, past, place_at, settling};

use super::Ranges;

/// Merged cells that had not been rewritten when the process ended.
pub(super) fn doubtful_in(rows: &dyn Rows) -> Result<BTreeSet<Address>, RowError> {
    let mut doubtful = BTreeSet::new();
    rows.scan(DOUBT_ROW, &past(DOUBT_ROW), &mut |row, _| {
        doubtful.extend(address_of(&row[DOUBT_ROW.len()..]));
        true
    })?;
    Ok(doubtful)
}

pub(super) fn doubt_row(at: &Address) -> Vec<u8> {
    [DOUBT_ROW, &place_at(at)].concat()
}

pub(super) const DOUBT_ROW: &[u8] = b"m\0doubt";

impl Ranges {
    pub(super) fn merge(
        &mut self,
        rows: &mut dyn Rows,
        applied: &VersionVector,
        incoming: &Incoming<'_>,
        doubtful: &mut Vec<Address>,
    ) -> Result<(), RowError> {
        let mut left = incoming.span.clone();
        loop {
            let (span, covered) = self.contexts.even(&left, applied);
            let part = Incoming { span: &span, ..*incoming };
            doubtful.extend(merge(rows, &part, &covered)?);
            if self.contexts.is_torn(&span) {
                self.contexts.repair(rows, &part)?;
            }
            self.contexts.cover(rows, &span, incoming.vector)?;
            if span.to == left.to {
                return Ok(());
            }
            left.from = span.to;
        }
    }

    /// Records merged cells that must be rewritten, in the same batch as the rows that made them doubtful.
    pub(super) fn doubt(&mut self, rows: &mut dyn Rows, doubtful: Vec<Address>) {
        for at in doubtful {
            if self.doubtful.insert(at.clone()) {
                rows.replace(doubt_row(&at), None, Some(Bytes::new()));
            }
        }
    }

    /// The next write that rewrites a doubtful cell, with the dependencies that it claims. Call this once the merged
    /// records are flushed, until it returns `None`. The write must be executed at once.
    pub(crate) fn settling(
        &mut self,
        rows: &mut dyn Rows,
        applied: &VersionVector,
    ) -> Result<Option<(VersionVector, Op)>, RowError> {
        while let Some(at) = self.doubtful.pop_first() {
            rows.replace(doubt_row(&at), Some(&Bytes::new()), None);
            let deps = self.contexts.least(&[cell_span(&at)], applied);
            if let Some(op) = settling(&*rows, &at)? {
                return Ok(Some((deps, op)));
            }
        }
        Ok(None)
    }
}
