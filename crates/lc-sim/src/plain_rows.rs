//! Rows in a map, for checkers that apply entries or read keys without a node.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_crdt::{RowError, Rows};

/// The value of each row.
#[derive(Default)]
pub(crate) struct PlainRows(pub BTreeMap<Vec<u8>, Bytes>);

impl Rows for PlainRows {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        Ok(self.0.get(row).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.0.range(from.to_vec()..to.to_vec()).all(|(row, value)| visit(row, value));
        Ok(())
    }

    fn replace(&mut self, row: Vec<u8>, _old: Option<&Bytes>, new: Option<Bytes>) {
        match new {
            Some(value) => drop(self.0.insert(row, value)),
            None => drop(self.0.remove(&row)),
        }
    }

    fn touched(&mut self, _key: Option<&[u8]>) {}
}
