//! Sets the expiry times of hash fields, and removes expired fields.

use bytes::Bytes;
use lc_core::Dot;
use lc_core::limits::FIELD_BYTES_MAX;
use lc_crdt::{Cell, FieldTimer, Head, Kind, Op};

use super::{Txn, address, check};
use crate::Error;
use crate::field_expiry::{NAME_BYTES, choice, choice_name, index_name, time_of};

/// Says which expired fields no region can renew any more.
pub struct Removable<'a> {
    /// The latest expiry time of a field that may be removed, Unix ms.
    pub until_ms: u64,
    /// Whether the time that this write chose is final.
    pub is_final: &'a dyn Fn(u64, Dot) -> bool,
}

impl Txn<'_> {
    /// Performs the checks of [`Txn::expire_field`], before anything is changed.
    pub(crate) fn check_field_expiry(&self, key: &[u8], field: &[u8]) -> Result<(), Error> {
        self.check_mergeable(key, "expiry times of fields")?;
        check("field with an expiry", field.len(), FIELD_BYTES_MAX - NAME_BYTES)?;
        match self.tables.map(|tables| tables.of_key(key)) {
            Some(table) if table.has_global_copy(key) && table.policy.residency.is_global(field) => Err(Error::caller(
                format!("a global field of table {} cannot expire on its own; use EXPIRE on the key", table.name),
            )),
            _ => Ok(()),
        }
    }

    /// Sets when a field expires; `None`: never. The caller has checked that the field exists, or has just put it.
    pub fn expire_field(&mut self, key: &[u8], field: &[u8], at_ms: Option<u64>) -> Result<(), Error> {
        self.check_field_expiry(key, field)?;
        let at_ms = at_ms.map(|at_ms| at_ms.min(FieldTimer::AT_MS_MAX));
        let earlier = self.view().expiry_choices(key, field)?.unwrap_or_default();
        self.unindex(key, field, &earlier)?;
        let seen = self.view().element_unchecked(key, Kind::Hash, field)?.unwrap_or_default();
        self.put_copied(key, Kind::FieldExpiry, &choice_name(field), choice(at_ms, &seen).into())?;
        if let Some(at_ms) = at_ms {
            self.put_copied(key, Kind::FieldExpiry, &index_name(at_ms, field), Bytes::new())?;
        }
        // Each entry writes its own timer, because a concurrent write may remove the earlier ones.
        let timer = self.view().stored_head(key)?.and_then(|head| head.field_timer());
        let first_ms = timer.map(|(at_ms, _)| at_ms).into_iter().chain(at_ms).min();
        match timer.is_some_and(|timer| Some(timer) == first_ms.map(|at_ms| (at_ms, self.stamp.dot))) {
            true => Ok(()),
            false => self.set_field_timer(key, first_ms),
        }
    }

    /// Like [`Txn::put_element`] for a hash field, but a field that exists keeps its expiry.
    pub(crate) fn put_field_keeping_expiry(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Result<(), Error> {
        let at_ms = self.view().field_expiry(key, field)?;
        let is_new = self.put_element(key, Kind::Hash, field, value)?;
        if at_ms.is_some() && !is_new { self.expire_field(key, field, at_ms) } else { Ok(()) }
    }

    /// Removes an expired field, or an expiry that has outlived its field, so that a write does not inherit them.
    /// Returns the field's cell.
    #[cold]
    pub(super) fn prepare_field(&mut self, key: &[u8], head: &Head, field: &[u8]) -> Result<Cell, Error> {
        match self.view().element_unchecked(key, Kind::Hash, field)? {
            Some(cell) if !self.view().has_field_expired(key, head, field)? => return Ok(cell),
            Some(cell) => self.emit(Op::Remove { at: address(key, Kind::Hash, field), resets: cell.resets() })?,
            None => {}
        }
        self.clear_field_expiry(key, field).map(|()| Cell::default())
    }

    pub(super) fn clear_field_expiry(&mut self, key: &[u8], field: &[u8]) -> Result<(), Error> {
        let Some(choices) = self.view().expiry_choices(key, field)? else { return Ok(()) };
        self.unindex(key, field, &choices)?;
        self.remove_expiry_cell(key, &choice_name(field))
    }

    /// Removes expired fields of a hash, and moves its timer to the next field. Looks at no more than `limit` fields,
    /// and returns their number.
    pub fn remove_due_fields(&mut self, key: &[u8], removable: &Removable<'_>, limit: usize) -> Result<usize, Error> {
        let Some(head) = self.view().stored_head(key)? else { return Ok(0) };
        let Some((timer_ms, _)) = head.field_timer() else { return Ok(0) };
        let (mut due, mut next_ms) = (Vec::new(), None);
        self.view().each_timed_field(key, &head, &mut |at_ms, field| {
            match at_ms <= removable.until_ms && due.len() < limit {
                true => due.push((at_ms, Bytes::copy_from_slice(field))),
                false => next_ms = Some(at_ms),
            }
            next_ms.is_none()
        })?;
        for (at_ms, field) in &due {
            if !self.remove_due_field(key, field, *at_ms, removable)? {
                next_ms = next_ms.into_iter().chain([*at_ms]).min();
            }
        }
        if next_ms != Some(timer_ms) {
            self.set_field_timer(key, next_ms)?;
        }
        self.end_empty(key).map(|()| due.len())
    }

    /// Handles one entry of the index by time. Returns false if it has to stay.
    fn remove_due_field(
        &mut self,
        key: &[u8],
        field: &[u8],
        at_ms: u64,
        removable: &Removable<'_>,
    ) -> Result<bool, Error> {
        let choices = self.view().expiry_choices(key, field)?.unwrap_or_default();
        if !choices.siblings.iter().all(|choice| (removable.is_final)(at_ms, choice.dot)) {
            return Ok(false);
        }
        if self.view().field_expiry(key, field)? == Some(at_ms) {
            let resets = self.view().element_unchecked(key, Kind::Hash, field)?.unwrap_or_default().resets();
            self.emit(Op::Remove { at: address(key, Kind::Hash, field), resets })?;
        }
        let is_last = |choice: &lc_crdt::Sibling| time_of(&choice.value).is_some_and(|chosen| chosen <= at_ms);
        if !choices.is_empty() && choices.siblings.iter().all(is_last) {
            self.remove_expiry_cell(key, &choice_name(field))?;
        }
        self.remove_expiry_cell(key, &index_name(at_ms, field)).map(|()| true)
    }

    fn unindex(&mut self, key: &[u8], field: &[u8], choices: &Cell) -> Result<(), Error> {
        let mut times = choices.siblings.iter().filter_map(|choice| time_of(&choice.value));
        times.try_for_each(|at_ms| self.remove_expiry_cell(key, &index_name(at_ms, field)))
    }

    fn remove_expiry_cell(&mut self, key: &[u8], name: &[u8]) -> Result<(), Error> {
        self.emit(Op::Remove { at: address(key, Kind::FieldExpiry, name), resets: Vec::new() })
    }

    fn set_field_timer(&mut self, key: &[u8], at_ms: Option<u64>) -> Result<(), Error> {
        self.emit(Op::Expire { key: Bytes::copy_from_slice(key), at_ms: FieldTimer(at_ms).encode() })
    }
}
