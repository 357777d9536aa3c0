//! Installs an answer in slices, so that the node's clients do not wait for all of it.
//!
//! The cost of an answer is not limited by its size: a short answer can stand for a range in which this node has a
//! million cells, or has just applied a large entry. So each range is divided by the cells on both sides. A part is
//! installed exactly as if the sender had ended its answer there.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use lc_core::{Span, VersionVector};
use lc_crdt::{Incoming, RowError, SpanRows, Tail, Touched};
use lc_repl::ranges::Install;

use super::receiving::without;
use super::{Do, Here, Ranges, Work};

/// The work of an answer that is left for later slices.
pub(super) enum Unfinished {
    Equal(EqualRanges),
    Records(Box<Records>),
}

/// Ranges that are equal at the sender, and get its vector.
pub(super) struct EqualRanges {
    spans: VecDeque<Span>,
    vector: VersionVector,
    touched: TouchedSince,
}

/// Received records.
pub(super) struct Records {
    /// Without its ranges.
    answer: Install,
    sent: SpanRows,
    /// The ranges that are left, each with its cells that were equal at the time of the request.
    spans: VecDeque<(Span, BTreeSet<Bytes>)>,
    touched: TouchedSince,
}

/// The cells that entries have changed since a request or a scan, if the sender had these entries.
struct TouchedSince {
    /// `None` if the tail has dropped some of the entries.
    cells: Option<Touched>,
    /// The entries after this mark are not included yet.
    mark: u64,
}

impl TouchedSince {
    fn new(mark: u64) -> TouchedSince {
        TouchedSince { cells: Some(Touched::default()), mark }
    }

    fn update(&mut self, tail: &Tail, vector: &VersionVector, spans: &[&Span]) {
        let mark = std::mem::replace(&mut self.mark, tail.mark());
        self.cells =
            self.cells.take().and_then(|cells| tail.add_touched(cells, mark, &|dot| vector.covers(dot), spans));
    }
}

impl Unfinished {
    /// Equal ranges, by a scan that began at `mark`.
    pub(super) fn equal(spans: Vec<Span>, vector: VersionVector, mark: u64) -> Unfinished {
        Unfinished::Equal(EqualRanges { spans: spans.into(), vector, touched: TouchedSince::new(mark) })
    }

    /// The records of an answer, which `sent` has decoded.
    pub(super) fn records(mut answer: Install, sent: SpanRows) -> Unfinished {
        let mut offset = 0;
        let spans = std::mem::take(&mut answer.spans).into_iter().map(|(span, places)| {
            offset += places.len();
            (span, sent.same_among(&places, offset - places.len()))
        });
        let (spans, touched) = (spans.collect(), TouchedSince::new(answer.mark));
        Unfinished::Records(Box::new(Records { answer, sent, spans, touched }))
    }

    /// The oldest mark after which the tail must still know all applied entries.
    pub(super) fn mark(&self) -> u64 {
        match self {
            Unfinished::Equal(equal) => equal.touched.mark,
            Unfinished::Records(records) => records.answer.mark,
        }
    }
}

impl Ranges {
    /// Whether an answer is installed in part.
    pub(crate) fn is_installing(&self) -> bool {
        self.work.as_ref().is_some_and(|work| !work.unfinished.is_empty())
    }

    /// Installs the next slice of that answer.
    pub(crate) fn continue_installing(&mut self, here: &mut Here<'_>, out: &mut Vec<Do>) -> Result<(), RowError> {
        let Some(mut work) = self.work.take() else { return Ok(()) };
        self.install_slice(&mut work, here, out)?;
        self.work = Some(work);
        Ok(())
    }

    pub(super) fn install_slice(
        &mut self,
        work: &mut Work,
        here: &mut Here<'_>,
        out: &mut Vec<Do>,
    ) -> Result<(), RowError> {
        let mut left = here.slice_cells.unwrap_or(usize::MAX);
        while left > 0
            && let Some(mut unfinished) = work.unfinished.pop_front()
        {
            let is_done = match &mut unfinished {
                Unfinished::Equal(equal) => self.cover_equal(equal, &mut left, work, here)?,
                Unfinished::Records(records) => self.install_records(records, &mut left, work, here, out)?,
            };
            work.steps += 1;
            if !is_done {
                work.unfinished.push_front(unfinished);
            }
        }
        Ok(())
    }

    /// Covers equal ranges with the sender's vector, and returns whether all are done. A part is requested again if an
    /// entry that the sender had has touched it since the scan, or if a crash left it incomplete.
    fn cover_equal(
        &mut self,
        EqualRanges { spans, vector, touched }: &mut EqualRanges,
        left: &mut usize,
        work: &mut Work,
        here: &mut Here<'_>,
    ) -> Result<bool, RowError> {
        touched.update(&self.tail, vector, &[&Span::all()]);
        while *left > 0
            && let Some(span) = spans.pop_front()
        {
            let mut parts = touched.cells.as_ref().map_or_else(|| vec![span.clone()], |cells| cells.parts(&span));
            parts.extend(self.contexts.torn_in(&span));
            parts.sort_by(|one, other| one.from.cmp(&other.from));
            for rest in without(&span, &parts) {
                self.contexts.cover(here.rows, &rest, vector)?;
            }
            *left = left.saturating_sub(CELLS_PER_RANGE * (1 + parts.len()));
            work.disturbed.extend(parts);
        }
        Ok(spans.is_empty())
    }

    /// Installs records until `left` cells are used up, and returns whether all are done.
    fn install_records(
        &mut self,
        Records { answer, sent, spans, touched }: &mut Records,
        left: &mut usize,
        work: &mut Work,
        here: &mut Here<'_>,
        out: &mut Vec<Do>,
    ) -> Result<bool, RowError> {
        let compared: Vec<&Span> = spans.iter().filter(|(_, same)| !same.is_empty()).map(|(span, _)| span).collect();
        if !compared.is_empty() {
            touched.update(&self.tail, &answer.vector, &compared);
        }
        let (table, is_catch_up, alone, shares) =
            (work.purpose.table(), work.is_catch_up(), self.alone.clone(), here.shares);
        let settles = |key: &[u8]| shares(answer.from, &table, key) && !(is_catch_up && alone.has(key));
        let mut doubtful = Vec::new();
        while *left > 0
            && let Some((span, same)) = spans.pop_front()
        {
            if same.iter().any(|place| touched.cells.as_ref().is_none_or(|cells| cells.contains(place))) {
                // A cell that was equal at the time of the request may differ now.
                work.catch_up.put_back([span]);
                continue;
            }
            let (part, cells) = here.slice_cells.map_or((span.clone(), 0), |max| {
                sent.first_part(&*here.rows, &self.tail.first_part(answer.mark, &span, max), &settles, max)
            });
            let incoming = Incoming { span: &part, vector: &answer.vector, rows: sent, same: &same, settles: &settles };
            if answer.merges {
                self.merge(here.rows, here.applied, &incoming, &mut doubtful)?;
            } else if !self.replace_in(answer, &incoming, &work.purpose, here, out)? {
                work.catch_up.put_back([span]);
                continue;
            }
            // Each part goes through the entries since the request.
            let entries = (self.tail.mark() - answer.mark) as usize;
            *left = left.saturating_sub(cells + CELLS_PER_RANGE + entries / ENTRIES_PER_CELL);
            if let Some(rest) = span.without(&part).pop() {
                spans.push_front((rest, same));
                *left = 0;
            }
        }
        if answer.merges {
            self.doubt(here.rows, doubtful);
            out.push(Do::Merged);
        }
        Ok(spans.is_empty())
    }
}

/// A range costs about as much as this many cells.
const CELLS_PER_RANGE: usize = 2;
/// Passing over this many entries costs about as much as a cell.
const ENTRIES_PER_CELL: usize = 16;
