//! Keeps each record's global copy in step with the record: an op on the record is followed by ops on the copy, in the
//! same entry.
//!
//! The copy is a hash of the record's global fields, with the record's expiry. Its field [`TYPE_FIELD`] holds the
//! record's type, and keeps the copy alive while the record has no global field.

use bytes::Bytes;
use lc_crdt::{Address, EvictionMarker, FieldTimer, Kind, Number, Op};
use lc_policy::{KeyClass, Table, global_copy_key, owner_key, parent_of};

use super::{Txn, address};
use crate::Error;
use crate::view::global_copies::{TYPE_FIELD, copy_status};

impl Txn<'_> {
    /// Adds an op that was just applied to the entry, under the residency rules of its table.
    #[cold]
    pub(super) fn push_under_rules(&mut self, op: &Op) -> Result<(), Error> {
        self.ops.push(op.clone());
        let (Some(tables), Some(key)) = (self.tables, op.key()) else {
            // A flush has removed the copies too.
            self.typed_copy = None;
            return Ok(());
        };
        let table = tables.of_key(key);
        let written = match op {
            Op::Put { at, .. } | Op::PutOver { at, .. } | Op::Collapse { at, .. } | Op::Add { at, .. } => Some(at),
            _ => None,
        };
        if written.is_some() && table.policy.residency.is_partitioned && KeyClass::of(key).is_client_data() {
            let partitions = tables.iter().filter(|other| parent_of(&other.name) == Some(&table.name));
            return Err(outside_partitions(table, partitions.map(|it| it.name.as_str()).collect()));
        }
        if !table.has_global_copy(key) {
            return Ok(());
        }
        let copy = Bytes::from(global_copy_key(key));
        // Every write sets the type again, so that the copy survives a concurrent deletion whenever the record does.
        if let Some(at) = written.filter(|_| self.typed_copy.as_ref() != Some(&copy)) {
            self.put_in_copy(&copy, TYPE_FIELD, Bytes::from_static(at.kind.name().as_bytes()))?;
            self.typed_copy = Some(copy.clone());
        }
        // Removing the last element ends a record without a `Delete` op.
        let removes = matches!(op, Op::Delete { .. } | Op::Remove { .. } | Op::RemoveSpan { .. });
        if removes && !self.view().stored_head(key)?.is_some_and(|head| head.exists()) {
            self.typed_copy = None;
            return self.delete(&copy).map(drop);
        }
        let is_global = |at: &Address| at.kind == Kind::Hash && table.policy.residency.is_global(&at.field);
        match op {
            Op::Put { at, value, .. } if is_global(at) => self.put_in_copy(&copy, &at.field, value.clone()),
            Op::Remove { at, .. } if is_global(at) => self.remove_from_copy(&copy, &at.field),
            Op::Put { at, expires_ms, .. } | Op::PutOver { at, expires_ms, .. } if at.kind == Kind::String => {
                self.emit(Op::Expire { key: copy, at_ms: *expires_ms })
            }
            Op::Expire { at_ms, .. }
                if FieldTimer::decode(*at_ms).is_some() || EvictionMarker::describes_write(*at_ms) =>
            {
                Ok(())
            }
            Op::Expire { at_ms, .. } => self.emit(Op::Expire { key: copy, at_ms: *at_ms }),
            _ => Ok(()),
        }
    }

    /// Repeats an increment of a global field in the copy, so that concurrent increments add up there too.
    #[cold]
    pub(super) fn add_in_copy(&mut self, key: &[u8], field: &[u8], amount: Number) -> Result<(), Error> {
        let is_global = |table: &Table| table.has_global_copy(key) && table.policy.residency.is_global(field);
        if !self.tables.is_some_and(|tables| is_global(tables.of_key(key))) {
            return Ok(());
        }
        let copy = global_copy_key(key);
        let cell = self.view().element_unchecked(&copy, Kind::Hash, field)?.unwrap_or_default();
        let added = self.added(Kind::Hash, &cell, amount)?;
        self.emit(Op::Add { at: address(&copy, Kind::Hash, field), added })
    }

    fn put_in_copy(&mut self, copy: &[u8], field: &[u8], value: Bytes) -> Result<(), Error> {
        let resets = self.view().element_unchecked(copy, Kind::Hash, field)?.unwrap_or_default().resets();
        self.emit(Op::Put { at: address(copy, Kind::Hash, field), value, expires_ms: None, resets })
    }

    fn remove_from_copy(&mut self, copy: &[u8], field: &[u8]) -> Result<(), Error> {
        let Some(cell) = self.view().element_unchecked(copy, Kind::Hash, field)? else { return Ok(()) };
        self.emit(Op::Remove { at: address(copy, Kind::Hash, field), resets: cell.resets() })
    }

    /// Makes the global copy of a key of `table` agree with the record. Writes only what differs.
    pub fn repair_global_copy(&mut self, table: &Table, key: &[u8]) -> Result<(), Error> {
        self.check_dials_of(table, key)?;
        let copy = global_copy_key(key);
        let (actual, wanted) = (self.view().stored_copy(key)?, self.view().wanted_copy(table, key)?);
        let Some(wanted) = wanted else { return self.delete(&copy).map(drop) };
        if actual.is_none() {
            // An expired copy may still have rows.
            self.delete(&copy)?;
        }
        let actual = actual.unwrap_or_default();
        for (field, value) in wanted.fields.iter().filter(|(field, value)| actual.fields.get(*field) != Some(value)) {
            self.put_in_copy(&copy, field, value.clone())?;
        }
        for field in actual.fields.keys().filter(|field| !wanted.fields.contains_key(*field)) {
            self.remove_from_copy(&copy, field)?;
        }
        if actual.expires_ms != wanted.expires_ms {
            self.emit(Op::Expire { key: copy.into(), at_ms: wanted.expires_ms })?;
        }
        Ok(())
    }

    /// Records that all records of `table` in `region` have correct copies under the table's present dials.
    pub fn finish_global_copies(&mut self, table: &Table, region: &str) -> Result<(), Error> {
        let (key, status) = (table.copy_status_key(), copy_status(table));
        if self.view().field(&key, region.as_bytes())? == status {
            return Ok(());
        }
        self.check_dials_of(table, owner_key(&key))?;
        match status {
            Some(status) => self.put_element(&key, Kind::Hash, region.as_bytes(), &status).map(drop),
            None => self.remove_element(&key, Kind::Hash, region.as_bytes()).map(drop),
        }
    }

    /// A repair under earlier dials could copy a field that is no longer global.
    fn check_dials_of(&self, table: &Table, key: &[u8]) -> Result<(), Error> {
        match self.catalogue.is_some_and(|tables| **tables.of_key(key) == *table) {
            true => Ok(()),
            false => Err(Error::Unavailable(format!("the dials of table {} have changed", table.name))),
        }
    }
}

/// The error does not repeat the key, whose second segment may be personal data.
fn outside_partitions(table: &Table, partitions: Vec<&str>) -> Error {
    let partitions = if partitions.is_empty() { "none yet".to_owned() } else { partitions.join(", ") };
    Error::caller(format!(
        "table {} has partitioned=on, and the key is in none of its partitions ({partitions}); the write was not applied",
        table.name
    ))
}
