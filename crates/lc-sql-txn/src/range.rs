//! Ranges of keys, and the pages in which their rows are read.

use std::cmp::Ordering;
use std::ops::Bound;

/// The order of a scan.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    /// From the lowest key.
    Forward,
    /// From the highest key.
    Backward,
}

impl Direction {
    pub(crate) fn compare(self, left: &[u8], right: &[u8]) -> Ordering {
        match self {
            Direction::Forward => left.cmp(right),
            Direction::Backward => right.cmp(left),
        }
    }

    pub(crate) fn order<I: DoubleEndedIterator>(self, mut ascending: I) -> impl Iterator<Item = I::Item> {
        std::iter::from_fn(move || match self {
            Direction::Forward => ascending.next(),
            Direction::Backward => ascending.next_back(),
        })
    }
}

/// The keys from `start` up to, but without, `end`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct KeyRange {
    /// Inclusive.
    pub start: Vec<u8>,
    /// Exclusive; `None`: there is no upper bound.
    pub end: Option<Vec<u8>>,
}

impl KeyRange {
    /// Every key.
    pub fn all() -> KeyRange {
        KeyRange::default()
    }

    /// The keys that begin with these bytes.
    pub fn prefix(prefix: &[u8]) -> KeyRange {
        KeyRange { start: prefix.to_vec(), end: after_prefix(prefix) }
    }

    /// Exactly this key.
    pub fn key(key: &[u8]) -> KeyRange {
        KeyRange { start: key.to_vec(), end: Some([key, &[0]].concat()) }
    }

    /// Whether no key can be in it.
    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.start)
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && self.end.as_deref().is_none_or(|end| key < end)
    }

    pub(crate) fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        (Bound::Included(&self.start), self.end.as_deref().map_or(Bound::Unbounded, Bound::Excluded))
    }

    /// The part that a scan has visited when it reaches a [`Page::edge`].
    pub(crate) fn before(&self, edge: Option<&[u8]>, direction: Direction) -> KeyRange {
        match (edge, direction) {
            (None, _) => self.clone(),
            (Some(edge), Direction::Forward) => KeyRange { start: self.start.clone(), end: Some(edge.to_vec()) },
            (Some(edge), Direction::Backward) => KeyRange { start: edge.to_vec(), end: self.end.clone() },
        }
    }

    /// Removes that part.
    pub(crate) fn advance(&mut self, edge: Option<Vec<u8>>, direction: Direction) {
        match (edge, direction) {
            (Some(edge), Direction::Forward) => self.start = edge,
            (edge, _) => self.end = Some(edge.unwrap_or_default()),
        }
    }
}

/// The first key after all keys with this prefix, if there is one.
pub fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|&byte| byte != u8::MAX)?;
    let mut after = prefix[..=last].to_vec();
    after[last] += 1;
    Some(after)
}

/// Consecutive rows of a scan, in one buffer.
#[derive(Default, Debug)]
pub struct Page {
    bytes: Vec<u8>,
    /// Where each row's key begins, its value begins, and its value ends.
    rows: Vec<[usize; 3]>,
    rows_max: usize,
    /// Where the scan continues: the start of the remaining range or, backwards, its end. `None`: it is complete.
    pub edge: Option<Vec<u8>>,
}

impl Page {
    /// Empties the page, and sets the number of rows that fill it.
    pub fn reset(&mut self, rows_max: usize) {
        self.bytes.clear();
        self.rows.clear();
        (self.rows_max, self.edge) = (rows_max, None);
    }

    /// Adds a row. False if the page is full now.
    #[inline]
    pub fn push(&mut self, key: &[u8], value: &[u8]) -> bool {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.rows.push([start, start + key.len(), self.bytes.len()]);
        self.rows.len() < self.rows_max && self.bytes.len() < PAGE_BYTES
    }

    /// The number of rows that fill it.
    pub fn rows_max(&self) -> usize {
        self.rows_max
    }

    /// The keys and values.
    pub fn rows(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        (0..self.len()).map(|at| self.row(at))
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    #[inline]
    pub(crate) fn row(&self, at: usize) -> (&[u8], &[u8]) {
        let [key, value, end] = self.rows[at];
        (&self.bytes[key..value], &self.bytes[value..end])
    }

    pub(crate) fn stop_after(&mut self, key: &[u8], direction: Direction) {
        self.edge = Some(if direction == Direction::Forward { [key, &[0]].concat() } else { key.to_vec() });
    }
}

impl Page {
    /// Applies sorted changes, which are within what the page covers. It ends earlier if they fill it.
    pub(crate) fn merge<'a>(
        &mut self,
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
        direction: Direction,
        spare: &mut Page,
    ) {
        let mut changes = changes.peekable();
        if changes.peek().is_none() {
            return;
        }
        std::mem::swap(self, spare);
        self.reset(spare.rows_max());
        self.edge = spare.edge.take();
        let mut stored = spare.rows().map(|(key, value)| (key, Some(value))).peekable();
        loop {
            let order = match (changes.peek(), stored.peek()) {
                (Some(change), Some(stored)) => direction.compare(change.0, stored.0),
                (Some(_), None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            let replaced = stored.next_if(|_| order.is_ge());
            let Some((key, value)) = changes.next_if(|_| order.is_le()).or(replaced) else { return };
            if value.is_some_and(|value| !self.push(key, value)) {
                return self.stop_after(key, direction);
            }
        }
    }
}

/// Consecutive changes of a map, in the order of a scan.
#[derive(Default, Debug)]
pub(crate) struct ChangePage {
    page: Page,
    has_values: Vec<bool>,
}

impl ChangePage {
    pub fn reset(&mut self, rows_max: usize) {
        self.page.reset(rows_max);
        self.has_values.clear();
    }

    pub fn rows_max(&self) -> usize {
        self.page.rows_max
    }

    /// False if the page is full now.
    pub fn push(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        self.has_values.push(value.is_some());
        self.page.push(key, value.unwrap_or_default())
    }

    pub fn stop_after(&mut self, key: &[u8], direction: Direction) {
        self.page.stop_after(key, direction);
    }

    /// See [`Page::edge`].
    pub fn edge(&self) -> Option<&[u8]> {
        self.page.edge.as_deref()
    }

    pub fn changes(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.page.rows().zip(&self.has_values).map(|((key, value), has_value)| (key, has_value.then_some(value)))
    }

    /// Fills an empty page with the first rows of the range that these changes were read from. `scan` reads the
    /// unchanged rows of a part of it.
    pub fn apply<E>(
        &self,
        (range, direction): (&KeyRange, Direction),
        (page, spare): (&mut Page, &mut Page),
        scan: impl FnOnce(&KeyRange, &mut Page) -> Result<(), E>,
    ) -> Result<(), E> {
        let range = range.before(self.edge(), direction);
        if !range.is_empty() {
            scan(&range, page)?;
        }
        let covered = range.before(page.edge.as_deref(), direction);
        page.edge = page.edge.take().or_else(|| self.page.edge.clone());
        page.merge(self.changes().take_while(|(key, _)| covered.contains(key)), direction, spare);
        Ok(())
    }
}

/// A page ends with the row that reaches this size.
const PAGE_BYTES: usize = 128 << 10;
