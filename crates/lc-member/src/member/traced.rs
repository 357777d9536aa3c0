//! Writes that are followed through all regions. Each region picks the same ones by their dots, so nothing has to be sent along.

use lc_core::{Dot, Hlc};
use lc_journal::Position;

use super::Member;
use super::write_path::WritePath;

/// A followed write that has been put into this member's journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Traced {
    /// Its name.
    pub dot: Dot,
    /// When the write was executed.
    pub hlc: Hlc,
    /// Its size as an entry.
    pub bytes: usize,
    /// It is durable here once the journal is up to this position.
    pub end: Position,
}

/// The writes since the list was last taken.
pub(super) struct Tracing {
    one_in: u64,
    list: Vec<Traced>,
}

impl WritePath {
    pub(super) fn note_traced(&mut self, dot: Dot, hlc: Hlc, bytes: usize) {
        let Some(tracing) = &mut self.tracing else { return };
        if dot.seq.is_multiple_of(tracing.one_in) && tracing.list.len() < LIST_MAX {
            tracing.list.push(Traced { dot, hlc, bytes, end: self.journal.appended() });
        }
    }
}

impl Member {
    /// Follows one in so many writes of each replica from now on.
    pub fn trace_writes(&mut self, one_in: u64) {
        self.write_path.tracing = Some(Box::new(Tracing { one_in: one_in.max(1), list: Vec::new() }));
    }

    /// Takes the followed writes that came since the last call.
    pub fn take_traced(&mut self) -> Vec<Traced> {
        self.write_path.tracing.as_mut().map_or_else(Vec::new, |tracing| std::mem::take(&mut tracing.list))
    }
}

/// The list is taken after each frame and each write, so it only reaches this if nobody listens.
const LIST_MAX: usize = 10_000;
