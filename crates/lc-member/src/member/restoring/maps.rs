//! Reads and changes the maps of SQL databases in restored records.

use bytes::Bytes;
use lc_crdt::{Cell, Head, Kind, RowError, Rows, element_prefix, element_row, head_row, past};

use super::{Restoring, flush_if_large};
use crate::Error;

/// The key of a map, and the name of one of its elements.
pub type Element<'a> = (&'a [u8], &'a [u8]);

impl Restoring {
    /// Visits the names and values of a map in their order, from a name on, until `visit` returns false.
    pub fn each_in_map(
        &self,
        key: &[u8],
        from: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        let (prefix, mut outcome) = (element_prefix(key, Kind::Map), Ok(()));
        self.records.scan(&element_row(key, Kind::Map, from), &past(&prefix), &mut |row, value| match Cell::decode(
            value.clone(),
        ) {
            Ok(cell) => cell.winner().is_none_or(|it| visit(&row[prefix.len()..], &it.value)),
            Err(error) => {
                outcome = Err(RowError::from(error));
                false
            }
        })?;
        Ok(outcome?)
    }

    /// Removes an element, or gives it a value with the dot of another element. So all nodes compute the same row, and
    /// a later write replaces it in a merge.
    pub fn edit_map(&mut self, (key, name): Element<'_>, value: Option<(&[u8], Element<'_>)>) -> Result<(), Error> {
        let new = value.map(|(value, model)| self.cell_like(model, value)).transpose()?;
        let (row, old_head) = (element_row(key, Kind::Map, name), self.records.get(&head_row(key))?);
        let old = self.records.get(&row)?;
        let mut head = old_head.clone().map(Head::decode).transpose().map_err(RowError::from)?.unwrap_or_default();
        let length = &mut head.lengths[Kind::Map as usize - 1];
        *length = (*length + u64::from(new.is_some())).saturating_sub(u64::from(old.is_some()));
        let mut new_head = Vec::new();
        head.encode(&mut new_head);
        self.records.replace(row, old.as_ref(), new);
        self.records.replace(head_row(key), old_head.as_ref(), head.has_elements().then(|| new_head.into()));
        flush_if_large(&mut self.records)
    }

    fn cell_like(&self, (key, name): Element<'_>, value: &[u8]) -> Result<Bytes, RowError> {
        let model = self.records.get(&element_row(key, Kind::Map, name))?;
        let mut cell = Cell::decode(model.ok_or_else(|| RowError::Corrupt("a restored row is missing".to_owned()))?)?;
        cell.siblings.iter_mut().for_each(|sibling| sibling.value = Bytes::copy_from_slice(value));
        let mut bytes = Vec::new();
        cell.encode(&mut bytes);
        Ok(bytes.into())
    }
}
