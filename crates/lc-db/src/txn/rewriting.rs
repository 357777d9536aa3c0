//! Rewrites the current value of a cell, so that it gets the stamp of a new write. For values whose stamp is wrong.

use lc_core::Dot;
use lc_crdt::{Address, Kind, Merge, StoredHead};

use super::{Expiry, Txn};
use crate::Error;
use crate::view::text_of;

impl Txn<'_> {
    /// Writes the visible value of a cell again, replacing the values that this entry's author has seen. Returns
    /// whether there was a value. Concurrent writes from other regions stay beside it, as with any write.
    pub fn rewrite(&mut self, at: &Address) -> Result<bool, Error> {
        match at.kind {
            Kind::String => self.rewrite_string(&at.key),
            kind => self.rewrite_element(&at.key, kind, &at.field),
        }
    }

    fn rewrite_string(&mut self, key: &[u8]) -> Result<bool, Error> {
        let Some(value) = self.view().string(key)? else { return Ok(false) };
        let stored = StoredHead::read(self.rows, key)?;
        let string = &stored.head.string;
        let Some(latest) = string.winner() else { return Ok(false) };
        match self.merge_of(key) {
            // Readers see the other siblings too, so this write must not replace them.
            Merge::Siblings => {
                let (dot, value) = (latest.dot, latest.value.clone());
                self.resolve(key, &[dot], &value, Expiry::Keep)?;
            }
            // A plain write would also remove values of other types under the same key.
            Merge::Typed | Merge::Lww if stored.head.has_elements() => {
                let (over, value): (Vec<Dot>, _) =
                    (string.siblings.iter().map(|sibling| sibling.dot).collect(), latest.value.clone());
                self.resolve(key, &over, &value, Expiry::Keep)?;
            }
            Merge::Max | Merge::Min | Merge::Union | Merge::Json(_) | Merge::Function(_)
                if string.siblings.len() > 1 =>
            {
                return self.collapse(key);
            }
            _ => self.set_string(key, &value, Expiry::Keep)?,
        }
        Ok(true)
    }

    fn rewrite_element(&mut self, key: &[u8], kind: Kind, field: &[u8]) -> Result<bool, Error> {
        let Some(cell) = self.view().element(key, kind, field)? else { return Ok(false) };
        match kind {
            Kind::Sorted => drop(self.set_score(key, field, cell.score().unwrap_or(0.0))?),
            Kind::Hash => {
                self.put_field_keeping_expiry(key, field, &cell.visible().map(text_of).unwrap_or_default())?
            }
            Kind::Json => return self.rewrite_in_json(key, field, &cell),
            _ if kind.combines_values() => return Ok(false),
            _ => drop(self.put_element(key, kind, field, &cell.visible().map(text_of).unwrap_or_default())?),
        }
        Ok(true)
    }
}
