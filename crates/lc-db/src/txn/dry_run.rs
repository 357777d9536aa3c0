//! Runs writes without keeping them. `MULTI` does not undo a command that fails half-way, so a command whose steps
//! depend on each other tries them first.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_crdt::{RowError, Rows};

use super::Txn;

impl Txn<'_> {
    /// Runs writes that see each other, and discards their changes. They cannot take several entries.
    pub(crate) fn dry_run<T>(&self, run: impl FnOnce(&mut Txn<'_>) -> T) -> T {
        let mut rows = Overlay { base: &*self.rows, changed: BTreeMap::new() };
        let mut txn = Txn::new(&mut rows, self.stamp, self.now_ms, self.seed);
        if let Some(tables) = self.catalogue {
            txn = txn.under(tables);
        }
        txn.bound(self.bounds);
        run(&mut txn)
    }
}

struct Overlay<'a> {
    base: &'a dyn Rows,
    /// `None` for a removed row.
    changed: BTreeMap<Vec<u8>, Option<Bytes>>,
}

impl Rows for Overlay<'_> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.changed.get(row).map_or_else(|| self.base.get(row), |value| Ok(value.clone()))
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        let changed = self.changed.range(from.to_vec()..to.max(from).to_vec());
        let mut written = changed.filter_map(|(row, value)| Some((row.as_slice(), value.as_ref()?))).peekable();
        let mut continues = true;
        self.base.scan(from, to, &mut |row, value| {
            let mut before = std::iter::from_fn(|| written.next_if(|(other, _)| *other < row));
            continues =
                before.all(|(row, value)| visit(row, value)) && (self.changed.contains_key(row) || visit(row, value));
            continues
        })?;
        if continues {
            written.all(|(row, value)| visit(row, value));
        }
        Ok(())
    }

    fn replace(&mut self, row: Vec<u8>, _old: Option<&Bytes>, new: Option<Bytes>) {
        self.changed.insert(row, new);
    }

    fn charge(&self, lookups: u32) -> bool {
        self.base.charge(lookups)
    }

    fn touched(&mut self, _key: Option<&[u8]>) {}
}
