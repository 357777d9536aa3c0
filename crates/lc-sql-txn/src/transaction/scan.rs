//! Scans: pages of stored rows, merged with the transaction's own writes.

use std::cmp::Ordering;

use lc_sql_types::Result;

use super::{Snapshot, Transaction};
use crate::{Direction, KeyRange, Page, StorageId};

/// A position in a range of one map. It holds no lock, and the transaction may write meanwhile.
#[derive(Debug)]
pub struct Scan {
    snapshot: Snapshot,
    storage: StorageId,
    direction: Direction,
    /// The keys after the current page.
    remaining: KeyRange,
    page: Page,
    next_row: usize,
    /// The buffer for the next merge.
    spare: Page,
}

impl Scan {
    /// Reads nothing yet.
    pub fn new(snapshot: &Snapshot, storage: StorageId, range: KeyRange, direction: Direction) -> Scan {
        let (page, spare) = Default::default();
        Scan { snapshot: snapshot.clone(), storage, direction, remaining: range, page, next_row: 0, spare }
    }

    /// Continues with another range of the same map.
    pub fn restart(&mut self, range: KeyRange) {
        (self.remaining, self.next_row) = (range, 0);
        self.page.reset(0);
    }

    /// The next key and its value.
    #[inline]
    pub fn next(&mut self, transaction: &Transaction) -> Result<Option<(&[u8], &[u8])>> {
        while self.next_row == self.page.len() {
            if self.remaining.is_empty() {
                return Ok(None);
            }
            self.load(transaction).inspect_err(|_| self.page.reset(0))?;
        }
        self.next_row += 1;
        Ok(Some(self.page.row(self.next_row - 1)))
    }

    fn load(&mut self, transaction: &Transaction) -> Result<()> {
        let (storage, direction, position) = (self.storage, self.direction, self.snapshot.position());
        // Many scans need only their first row, so pages start small.
        self.page.reset((self.page.rows_max() * 4).clamp(FIRST_PAGE_ROWS, PAGE_ROWS));
        self.next_row = 0;
        if self.page.rows_max() == PAGE_ROWS {
            transaction.waiter.check_interrupt()?;
        }
        if let Some(at) = transaction.source(&self.snapshot, storage)? {
            if self.snapshot.0.is_none() {
                transaction.note_read(&self.snapshot, at, storage, &|| self.remaining.clone())?;
            }
            transaction.access(|stored| stored.scan(at, storage, &self.remaining, direction, &mut self.page))?;
            let covered = || self.remaining.before(self.page.edge.as_deref(), direction);
            transaction.note_read(&self.snapshot, at, storage, &covered)?;
        }
        if let Some(map) = transaction.buffer.borrow().map(storage).filter(|map| map.positions().0 < position) {
            let covered = self.remaining.before(self.page.edge.as_deref(), direction);
            self.merge(direction.order(map.range(&covered, position)));
        }
        self.remaining.advance(self.page.edge.take(), direction);
        Ok(())
    }

    /// Applies own writes to the page. It ends earlier if they fill it.
    fn merge<'a>(&mut self, own: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>) {
        let mut own = own.peekable();
        if own.peek().is_none() {
            return;
        }
        std::mem::swap(&mut self.page, &mut self.spare);
        self.page.reset(self.spare.rows_max());
        self.page.edge = self.spare.edge.take();
        let mut stored = self.spare.rows().map(|(key, value)| (key, Some(value))).peekable();
        loop {
            let order = match (own.peek(), stored.peek()) {
                (Some(own), Some(stored)) => self.direction.compare(own.0, stored.0),
                (Some(_), None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            let replaced = stored.next_if(|_| order.is_ge());
            let Some((key, value)) = own.next_if(|_| order.is_le()).or(replaced) else { return };
            if value.is_some_and(|value| !self.page.push(key, value)) {
                return self.page.stop_after(key, self.direction);
            }
        }
    }
}

const FIRST_PAGE_ROWS: usize = 16;
/// Writers of the node wait while a page is read.
const PAGE_ROWS: usize = 256;
