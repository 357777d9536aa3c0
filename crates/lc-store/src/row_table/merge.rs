//! An ordered scan over sealed layers and the stored rows beneath them. The newest version of each row wins.

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::Bytes;

use super::layer::{Layer, Range};
use super::slots::Slot;
use crate::store::is_span;
use crate::{ChangeIter, Error};

/// The rows beneath all layers: scans from a key up to another, ascending or descending.
pub(super) trait Base {
    fn changes(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'_>;
}

/// A row where it lies in a layer, or as it was read from the store.
pub(super) enum Found<'a> {
    Layer(&'a Slot),
    Stored(Bytes, Option<Bytes>),
}

impl Found<'_> {
    pub(super) fn key(&self) -> &[u8] {
        match self {
            Found::Layer(slot) => slot.row.key(),
            Found::Stored(key, _) => key,
        }
    }

    /// The value; empty for a tombstone.
    pub(super) fn value(&self) -> &[u8] {
        match self {
            Found::Layer(slot) => slot.row.value().unwrap_or_default(),
            Found::Stored(_, value) => value.as_deref().unwrap_or_default(),
        }
    }

    /// Shows the row to a visitor.
    pub(super) fn show<T>(&self, visit: impl FnOnce(&[u8], &Bytes) -> T) -> T {
        match self {
            Found::Stored(key, Some(value)) => visit(key, value),
            Found::Stored(key, None) => visit(key, &Bytes::new()),
            Found::Layer(slot) => visit(slot.row.key(), &slot.row.shared_value().unwrap_or_default()),
        }
    }
}

/// A key range whose end may be open.
#[derive(Clone)]
pub(super) struct Bounds {
    pub from: Bytes,
    pub to: Option<Bytes>,
}

impl Bounds {
    pub(super) fn new(from: &[u8], to: Option<&[u8]>) -> Bounds {
        Bounds { from: Bytes::copy_from_slice(from), to: to.map(Bytes::copy_from_slice) }
    }

    pub(super) fn has_keys(&self) -> bool {
        is_span(&self.from, self.to.as_deref())
    }
}

/// Yields each key once, with whether its row is visible. Callers count the others to find gaps.
pub(super) struct Merge<'a> {
    /// Oldest first.
    layers: &'a [Arc<Layer>],
    /// Newest first; the stored rows come last.
    sources: Vec<Source<'a>>,
    down: bool,
    error: Option<Error>,
}

struct Source<'a> {
    next: Option<Found<'a>>,
    rows: Option<Rows<'a>>,
    origin: Origin<'a>,
    /// The parts of the range that are still to be read and that no newer layer has removed, the nearest last.
    parts: Vec<Bounds>,
    /// The layers from this one on are newer.
    newer: usize,
}

#[derive(Clone, Copy)]
enum Origin<'a> {
    Layer(&'a Layer),
    Base(&'a dyn Base),
}

enum Rows<'a> {
    Layer(Box<Range<'a>>),
    Base(ChangeIter<'a>),
}

impl<'a> Merge<'a> {
    /// `above` is a layer whose removed ranges apply, but whose rows and tombstones the caller handles.
    pub(super) fn new(
        base: Option<&'a dyn Base>,
        layers: &'a [Arc<Layer>],
        above: Option<&Layer>,
        bounds: &Bounds,
        down: bool,
    ) -> Merge<'a> {
        let mut merge = Merge { layers, sources: Vec::new(), down, error: None };
        if !bounds.has_keys() {
            return merge;
        }
        let mut parts = vec![bounds.clone()];
        above.into_iter().for_each(|layer| subtract(&mut parts, layer));
        for (index, layer) in layers.iter().enumerate().rev() {
            merge.add(Origin::Layer(layer), parts.clone(), index + 1);
            subtract(&mut parts, layer);
        }
        if let Some(base) = base {
            merge.add(Origin::Base(base), parts, 0);
        }
        merge
    }

    fn add(&mut self, origin: Origin<'a>, mut parts: Vec<Bounds>, newer: usize) {
        if !self.down {
            parts.reverse();
        }
        let mut source = Source { next: None, rows: None, origin, parts, newer };
        source.advance(self.down, &mut self.error);
        if source.next.is_some() {
            self.sources.push(source);
        }
    }

    /// The source with the nearest key; among equals the newest.
    fn nearest(&self) -> Option<usize> {
        let wanted = if self.down { Ordering::Greater } else { Ordering::Less };
        let mut best: Option<(usize, &[u8])> = None;
        for (index, source) in self.sources.iter().enumerate() {
            if let Some(key) = source.next.as_ref().map(Found::key)
                && best.is_none_or(|(_, nearest)| key.cmp(nearest) == wanted)
            {
                best = Some((index, key));
            }
        }
        best.map(|(index, _)| index)
    }

    /// Only the visible rows.
    pub(super) fn visible(self) -> impl Iterator<Item = Result<Found<'a>, Error>> {
        self.filter_map(|found| found.map(|(row, is_visible)| is_visible.then_some(row)).transpose())
    }
}

impl<'a> Iterator for Merge<'a> {
    type Item = Result<(Found<'a>, bool), Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(error) = self.error.take() {
            self.sources.clear();
            return Some(Err(error));
        }
        let chosen = self.nearest()?;
        let row = self.sources[chosen].next.take()?;
        self.sources[chosen].advance(self.down, &mut self.error);
        for older in &mut self.sources[chosen + 1..] {
            if older.next.as_ref().is_some_and(|next| next.key() == row.key()) {
                older.advance(self.down, &mut self.error);
            }
        }
        let newer = &self.layers[self.sources[chosen].newer..];
        let is_removed =
            matches!(row, Found::Stored(_, None)) || newer.iter().any(|layer| layer.has_tombstone(row.key()));
        Some(Ok((row, !is_removed)))
    }
}

impl Source<'_> {
    fn advance(&mut self, down: bool, error: &mut Option<Error>) {
        loop {
            self.next = match &mut self.rows {
                None => None,
                Some(Rows::Layer(rows)) => rows.next().map(Found::Layer),
                Some(Rows::Base(rows)) => match rows.next().transpose() {
                    Ok(row) => row.map(|(key, value)| Found::Stored(key, value)),
                    Err(failed) => {
                        *error = Some(failed);
                        self.parts.clear();
                        None
                    }
                },
            };
            if self.next.is_some() {
                return;
            }
            let Some(Bounds { from, to }) = self.parts.pop() else { return };
            self.rows = Some(match self.origin {
                Origin::Layer(layer) => Rows::Layer(Box::new(layer.range(&from, to.as_deref(), down))),
                Origin::Base(base) => Rows::Base(base.changes(&from, to.as_deref(), down)),
            });
        }
    }
}

/// Takes the ranges that a layer has removed out of ascending parts.
fn subtract(parts: &mut Vec<Bounds>, layer: &Layer) {
    for (_, removed) in &layer.removed {
        let around = |Bounds { from, to }: Bounds| {
            let below = to.as_ref().map_or(&removed.start, |to| to.min(&removed.start)).clone();
            [Bounds { from: from.clone(), to: Some(below) }, Bounds { from: from.max(removed.end.clone()), to }]
        };
        *parts = std::mem::take(parts).into_iter().flat_map(around).filter(Bounds::has_keys).collect();
    }
}
