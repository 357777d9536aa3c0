//! Reads at a version: a row's first image after that version, and otherwise the row itself.

use std::iter::Peekable;

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Cell, Head, Kind, RowError, element_prefix, element_row, head_row, key_of_row, past};
use lc_db::{MapAt, MapError, Names, PinnedVersion, VersionedMaps, Versions};
use lc_policy::{SqlKey, Writers};

use super::frozen::{COMPARED_MAX, Frozen};
use super::history::History;
use super::images::{Images, RowImages};
use crate::member::Member;
use crate::member::forwarding::primary_lookup::Executor;
use crate::member::storage::map_lengths::is_placeholder;
use crate::member::storage::records::Records;
use crate::member::storage::remote_rows::row_error;

impl VersionedMaps for Member {
    fn versions(&self, table: &str) -> Result<Versions<'_>, MapError> {
        history(&self.records, table)?.versions()
    }

    fn pin(&self, table: &str, number: u64) -> Result<PinnedVersion<'_>, MapError> {
        history(&self.records, table)?.pin(number)
    }

    fn has_lease(&self, key: &[u8]) -> bool {
        self.is_sole_writer(key) && self.failover.holds_lease() || self.holds_read_lease(&[key])
    }

    fn is_short_of_space(&self) -> bool {
        self.space().is_low()
    }

    fn is_pending(&self, table: &str, dot: Dot) -> Result<bool, MapError> {
        history(&self.records, table)?.is_pending(dot)
    }

    fn map_after(&self, table: &str, id: u64) -> Result<Option<u64>, MapError> {
        let rows = |id| element_prefix(&SqlKey::Map(id).in_table(table), Kind::Map);
        // Rows are ordered by the length of their key first, so each number of digits has its own range.
        for digits in (id + 1).ilog10()..u64::MAX.ilog10() {
            let (mut from, mut found) = (Some(Bytes::from(rows(10u64.pow(digits).max(id + 1)))), None);
            let to = past(&rows(10u64.pow(digits + 1) - 1));
            while let Some(start) = from {
                from = self.records.scan_unlocked(&start..&to, false, &mut |row, _| {
                    found = key_of_row(row).map(|key| (key.to_vec(), past(row)));
                    found.is_none()
                })?;
                let Some((key, after_row)) = found.take() else { continue };
                match SqlKey::parse(&key) {
                    Some((of, SqlKey::Map(next))) if of == table.as_bytes() => return Ok(Some(next)),
                    // The keys of other partitions sort among those of the main one.
                    _ => {
                        from =
                            Some(after_row.max(past(&element_prefix(&key, Kind::Map))).into()).filter(|from| *from < to)
                    }
                }
            }
        }
        Ok(None)
    }

    fn is_sole_writer(&self, key: &[u8]) -> bool {
        self.tables.of_key(key).policy.writers != Writers::Any && matches!(self.executor_of(&[key]), Ok(Executor::Here))
    }

    fn element(&self, map: MapAt<'_>, name: &[u8]) -> Result<Option<Bytes>, MapError> {
        let (history, row) = (history(&self.records, map.table)?, element_row(map.key, Kind::Map, name));
        let version = history.resolve(map)?;
        let frozen = history.frozen_with(version);
        let cell = match (images_of(history, frozen).get(&row).and_then(|images| images.at(version)), frozen) {
            (Some(image), _) => image.cloned(),
            (None, Some(frozen)) => frozen.rows.get(&row).map_err(row_error)?,
            (None, None) => self.records.get_unlocked(&row)?,
        };
        Ok(cell.map(|cell| Cell::with_value(&cell, |value| cell.slice_ref(value))).transpose()?)
    }

    fn elements(
        &self,
        map: MapAt<'_>,
        names: Names<'_>,
        down: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<Option<Vec<u8>>, MapError> {
        let (history, [from, to]) = (history(&self.records, map.table)?, rows_of(map.key, names));
        let (version, prefix) = (history.resolve(map)?, &from[..from.len() - names.0.len()]);
        let frozen = history.frozen_with(version);
        let mut images = images_of(history, frozen).range(&from..&to);
        let images = std::iter::from_fn(|| if down { images.next_back() } else { images.next() }).peekable();
        let mut merge = Merge { images, version, down, prefix: prefix.len(), visit, rows_left: ROWS_MAX, end: None };
        let stored = &mut |row: &[u8], cell: &Bytes| merge.stored(row, cell);
        let edge = match frozen {
            Some(frozen) => frozen.rows.visit(&from, &to, down, stored).map(|()| None).map_err(row_error)?,
            None => self.records.scan_unlocked(&from..&to, down, stored)?,
        };
        if merge.end.is_none() {
            merge.images_while(|row| edge.as_deref().is_none_or(|edge| (row < edge) != down));
        }
        Ok(merge.end.transpose()?.or_else(|| edge?.strip_prefix(prefix).map(<[u8]>::to_vec)))
    }

    fn has_later_change(&self, map: MapAt<'_>, names: Names<'_>) -> Result<bool, MapError> {
        let (history, [from, to]) = (history(&self.records, map.table)?, rows_of(map.key, names));
        let version = history.resolve(map)?;
        history.check_images(map)?;
        let frozen = history.frozen_with(version);
        let mut images = images_of(history, frozen).range(&from..&to);
        if version < history.versions()?.applied && images.any(|(_, images)| images.at(version).is_some()) {
            return Ok(true);
        }
        let Some(frozen) = frozen.filter(|frozen| frozen.changed.contains(map.key)) else { return Ok(false) };
        // A cell has the dot of its write, so it differs even if the value is the same.
        let (earlier, mut differs) = (frozen.first_rows(&from, &to).map_err(row_error)?, false);
        let (is_too_long, mut earlier) = (earlier.len() > COMPARED_MAX, earlier.iter());
        let edge = self.records.scan_unlocked(&from..&to, false, &mut |row, cell| {
            differs = earlier.next().is_none_or(|earlier| earlier.0 != row || earlier.1 != cell);
            !differs
        })?;
        Ok(differs || is_too_long || edge.is_some() || earlier.next().is_some())
    }

    fn element_count(&self, key: &[u8]) -> Result<u64, MapError> {
        let head = self.records.get_unlocked(&head_row(key))?.map(Head::decode).transpose().map_err(RowError::from)?;
        let length = head.map_or(0, |head| head.length(Kind::Map));
        if is_placeholder(length) { Err(self.records.missing_rows().error.into()) } else { Ok(length) }
    }
}

fn history<'a>(records: &'a Records, table: &str) -> Result<&'a History, MapError> {
    records.histories.partitions.get(table.as_bytes()).ok_or(MapError::NoDatabase)
}

fn images_of<'a>(history: &'a History, frozen: Option<&'a Frozen>) -> &'a Images {
    frozen.map_or(&history.images, |frozen| &frozen.images)
}

fn rows_of(key: &[u8], (from, to): Names<'_>) -> [Vec<u8>; 2] {
    let row = |name| element_row(key, Kind::Map, name);
    [row(from), to.map_or_else(|| past(&element_prefix(key, Kind::Map)), |to| row(to.max(from)))]
}

/// A scan of stored rows and images at once. Its methods return whether it continues.
struct Merge<'a, I: Iterator> {
    images: Peekable<I>,
    version: u64,
    down: bool,
    /// The length of a row without its element's name.
    prefix: usize,
    visit: &'a mut dyn FnMut(&[u8], &[u8]) -> bool,
    rows_left: usize,
    /// The edge at which the scan has stopped.
    end: Option<Result<Vec<u8>, RowError>>,
}

impl<'i, I: Iterator<Item = (&'i [u8], &'i RowImages)>> Merge<'_, I> {
    #[inline]
    fn stored(&mut self, row: &[u8], cell: &Bytes) -> bool {
        let down = self.down;
        if !self.images_while(|other| if down { other > row } else { other < row }) {
            return false;
        }
        let image = self.images.next_if(|(other, _)| *other == row).and_then(|(_, images)| images.at(self.version));
        self.emit(row, image.unwrap_or(Some(cell)))
    }

    /// Visits rows that have been deleted.
    #[inline]
    fn images_while(&mut self, is_due: impl Fn(&[u8]) -> bool) -> bool {
        while let Some((row, images)) = self.images.next_if(|(row, _)| is_due(row)) {
            if !self.emit(row, images.at(self.version).flatten()) {
                return false;
            }
        }
        true
    }

    #[inline]
    fn emit(&mut self, row: &[u8], cell: Option<&Bytes>) -> bool {
        let name = &row[self.prefix..];
        self.rows_left -= 1;
        match cell.map_or(Ok(true), |cell| Cell::with_value(cell, |value| (self.visit)(name, value))) {
            Ok(true) if self.rows_left > 0 => return true,
            outcome => self.end = Some(outcome.map(|_| if self.down { name.to_vec() } else { [name, &[0]].concat() })),
        }
        false
    }
}

/// Rows that a version does not show count too.
const ROWS_MAX: usize = 2048;
