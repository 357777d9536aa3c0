//! Rows in the order of their arrival, of which the earlier ones may be in a file.

use std::cell::RefCell;
use std::ops::Range;

use lc_sql_types::{Result, Value};

use super::{Rows, Run, RunReader, Space};

/// A window reads at its current row and at both edges of its frame.
const PAGES_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct Spool {
    spilled: Option<Box<Spilled>>,
    /// The number of rows in `spilled`.
    base: usize,
    rest: Rows,
}

struct Spilled {
    run: Run,
    /// Decoded blocks with the numbers of their rows. The one that was used last is first.
    pages: RefCell<Vec<(Range<usize>, Vec<Value>)>>,
}

impl Spool {
    /// For a few rows, whose memory is not counted.
    pub fn of(rows: Vec<Vec<Value>>) -> Spool {
        Spool { rest: Rows::of(rows), ..Spool::default() }
    }

    pub fn len(&self) -> usize {
        self.base + self.rest.len()
    }

    /// The memory of the rows; the most if some are in a file.
    pub fn bytes(&self) -> usize {
        if self.spilled.is_some() { usize::MAX } else { self.rest.bytes() }
    }

    /// Adds a row of the values, followed by those of the `saved` slots.
    #[inline]
    pub fn push(&mut self, values: &[Value], saved: &[usize], m: &mut impl Space) -> Result<()> {
        if m.should_spill(self.rest.bytes()) {
            self.spill(m)?;
        }
        self.rest.push(values, saved, m)
    }

    #[cold]
    fn spill(&mut self, m: &mut impl Space) -> Result<()> {
        let spilled = match &mut self.spilled {
            Some(spilled) => spilled,
            none => none.insert(Box::new(Spilled { run: Run::new(Run::SCANNED, m)?, pages: RefCell::default() })),
        };
        (0..self.rest.len()).try_for_each(|row| spilled.run.push(self.rest.get(row)))?;
        spilled.run.flush()?;
        self.base = spilled.run.len;
        self.rest.clear(m);
        Ok(())
    }

    /// Looks at a row, which must exist.
    #[inline]
    pub fn with<T>(&self, row: usize, look: impl FnOnce(&[Value]) -> T) -> Result<T> {
        match &self.spilled {
            Some(spilled) if row < self.base => {
                spilled.load(row)?;
                Ok(look(row_of(&spilled.pages.borrow()[0], row)))
            }
            _ => Ok(look(self.rest.get(row - self.base))),
        }
    }

    /// A row, which must exist.
    #[inline]
    pub fn get(&mut self, row: usize) -> Result<&[Value]> {
        match &mut self.spilled {
            Some(spilled) if row < self.base => spilled.load(row).map(|()| row_of(&spilled.pages.get_mut()[0], row)),
            _ => Ok(self.rest.get(row - self.base)),
        }
    }

    /// Copies the last values of a row into slots. False if there is no such row.
    #[inline]
    pub fn load(&self, row: usize, saved: &[usize], slots: &mut [Value]) -> Result<bool> {
        if row >= self.len() {
            return Ok(false);
        }
        self.with(row, |values| super::load(values, saved, slots)).map(|()| true)
    }

    /// Counts other memory that lives as long as the rows.
    pub fn charge(&mut self, bytes: usize, m: &mut impl Space) -> Result<()> {
        self.rest.charge(bytes, m)
    }

    pub fn clear(&mut self, m: &mut impl Space) {
        (self.spilled, self.base) = (None, 0);
        self.rest.clear(m);
    }
}

impl Spilled {
    /// Makes the row's page the first one.
    fn load(&self, row: usize) -> Result<()> {
        let mut pages = self.pages.borrow_mut();
        if let Some(at) = pages.iter().position(|page| page.0.contains(&row)) {
            pages[..=at].rotate_right(1);
            return Ok(());
        }
        let ((block, rows), mut reader, mut values) = (self.run.block_of(row), RunReader::default(), Vec::new());
        reader.go_to(&self.run, block)?;
        rows.clone().try_for_each(|_| reader.next(&self.run, &mut values).map(drop))?;
        pages.truncate(PAGES_MAX - 1);
        pages.insert(0, (rows, values));
        Ok(())
    }
}

fn row_of((rows, values): &(Range<usize>, Vec<Value>), row: usize) -> &[Value] {
    let width = values.len() / rows.len();
    &values[(row - rows.start) * width..][..width]
}
