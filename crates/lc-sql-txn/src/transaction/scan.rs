//! Scans: pages of stored rows, merged with the transaction's own writes.

use lc_sql_types::Result;

use super::{Snapshot, Transaction};
use crate::range::ChangePage;
use crate::{At, Direction, KeyRange, Page, StorageId};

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
    is_sample: bool,
}

impl Scan {
    /// Reads nothing yet.
    pub fn new(snapshot: &Snapshot, storage: StorageId, range: KeyRange, direction: Direction) -> Scan {
        let (page, spare) = Default::default();
        Scan {
            snapshot: snapshot.clone(),
            storage,
            direction,
            remaining: range,
            page,
            next_row: 0,
            spare,
            is_sample: false,
        }
    }

    /// Reads what this node and the transaction have, for estimates. It waits for no commit, and no commit depends on it.
    pub fn of_sample(storage: StorageId, range: KeyRange) -> Scan {
        Scan { is_sample: true, ..Scan::new(&Snapshot::latest(), storage, range, Direction::Forward) }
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
        let (snapshot, buffer) = (&self.snapshot, transaction.buffer.borrow());
        let scan_stored = |range: &KeyRange, page: &mut Page| {
            if self.is_sample {
                return transaction.access(|stored| stored.scan(At::Applied, storage, range, direction, page));
            }
            let Some(at) = transaction.source(snapshot, storage)? else { return Ok(()) };
            if snapshot.0.is_none() {
                transaction.note_read(snapshot, at, storage, &|| range.clone())?;
            }
            transaction.access(|stored| stored.scan(at, storage, range, direction, page))?;
            transaction.note_read(snapshot, at, storage, &|| range.before(page.edge.as_deref(), direction))
        };
        let own = buffer.map(storage).filter(|map| map.positions().0 < position);
        match own.filter(|map| !map.spilled.is_empty()) {
            Some(map) => {
                let mut spilled = ChangePage::default();
                spilled.reset(self.page.rows_max());
                map.spilled.read(&self.remaining, direction, position, &mut spilled)?;
                spilled.apply((&self.remaining, direction), (&mut self.page, &mut self.spare), scan_stored)?;
            }
            None => scan_stored(&self.remaining, &mut self.page)?,
        }
        if let Some(map) = own {
            let covered = self.remaining.before(self.page.edge.as_deref(), direction);
            self.page.merge(direction.order(map.range(&covered, position)), direction, &mut self.spare);
        }
        self.remaining.advance(self.page.edge.take(), direction);
        Ok(())
    }
}

const FIRST_PAGE_ROWS: usize = 16;
/// Writers of the node wait while a page is read.
const PAGE_ROWS: usize = 256;
