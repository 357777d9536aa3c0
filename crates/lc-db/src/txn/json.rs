//! Applies planned changes of JSON documents.

use std::rc::Rc;

use lc_core::limits::ENTRY_BYTES_MAX;
use lc_core::{Hlc, Level};
use lc_crdt::document::{Role, flattened};
use lc_crdt::{Cell, HIDDEN_FOR_MS, Kind, Op, StoredHead};

use super::{CopyMarker, Part, Txn, address, check};
use crate::Error;
use crate::json::edit::{Edit, Writer, entry_bytes};
use crate::json::text::Json;
use crate::view::json::{Document, Item};

/// Plans a change, given the document's root.
pub(crate) type Planner<'a, T> = dyn FnMut(&mut Edit<'_>, &Rc<Item>) -> Result<T, Error> + 'a;

impl Txn<'_> {
    /// Changes a document as a whole or not at all. `None` if the key does not exist.
    pub(crate) fn edit_json<T>(&mut self, key: &[u8], plan: &mut Planner<'_, T>) -> Result<Option<T>, Error> {
        let view = self.view();
        let Some((document, root)) = Document::open(&view, key)? else { return Ok(None) };
        let mut edit = Edit::new(&document, self.writer());
        let (result, ops) = (plan(&mut edit, &root)?, edit.finish(&root)?);
        check("transaction", ops.iter().map(entry_bytes).sum(), ENTRY_BYTES_MAX)?;
        if !ops.is_empty() {
            self.prepare(key)?;
        }
        self.emit_cells(key, ops).map(|()| Some(result))
    }

    /// Replaces a key of any type by a document. If that takes several entries, the command runs again for each of them,
    /// and must pass the same value.
    pub(crate) fn put_json(&mut self, key: &[u8], value: &Json, expires_ms: Option<u64>) -> Result<(), Error> {
        let mut ops = self.plan_creation(key, value)?;
        let Some(Part::From(first)) = self.part() else {
            return if self.fits_one_entry(key, &ops)? {
                self.replace_by_cells(key, ops, expires_ms)
            } else {
                self.begin_copy(key)
            };
        };
        let (total, mut bytes) = (ops.len(), 0);
        let fitting = ops.iter().skip(first as usize).take_while(|op| {
            bytes += entry_bytes(op);
            bytes <= self.bounds.copy_entry_bytes
        });
        let end = first as usize + fitting.count().clamp(1, self.part_length_max().max(total / PARTS));
        ops.truncate(end);
        self.emit_cells(key, ops.into_iter().skip(first as usize).collect())?;
        if end >= total {
            return self.show(key, expires_ms);
        }
        self.mark_copy(key, CopyMarker::Unfinished)?;
        self.go_on_with(Part::From(end as u32))
    }

    /// Like [`Txn::put_json`], but keeps the expiry, and never loses an existing document to a crash between entries.
    pub(crate) fn set_json(&mut self, key: &[u8], value: &Json) -> Result<(), Error> {
        let head = if self.part().is_some() { None } else { self.view().head_of_kind(key, Kind::Json)? };
        let Some(head) = head else { return self.put_json(key, value, None) };
        let ops = self.plan_creation(key, value)?;
        if !self.fits_one_entry(key, &ops)? {
            let why = "TOOLARGE the document is too large to replace another one atomically; change it by paths, or delete the key first";
            return Err(Error::Raised(why.to_owned()));
        }
        self.replace_by_cells(key, ops, head.expires_ms())
    }

    /// Creates a document from a merge patch, so that it merges with one that another region creates in the same way.
    pub(crate) fn create_json_from_patch(&mut self, key: &[u8], patch: &Json) -> Result<(), Error> {
        self.check_may_create_json(key)?;
        let view = self.view();
        let document = Document::unchecked(&view, key);
        let mut edit = Edit::new(&document, self.writer());
        edit.begin_patch();
        let ops = edit.create(patch, Role::Set)?;
        if self.fits_one_entry(key, &ops)? { self.replace_by_cells(key, ops, None) } else { self.begin_copy(key) }
    }

    fn replace_by_cells(&mut self, key: &[u8], ops: Vec<Op>, expires_ms: Option<u64>) -> Result<(), Error> {
        self.delete(key)?;
        self.emit_cells(key, ops)?;
        expires_ms.map_or(Ok(()), |_| self.expire(key, expires_ms))
    }

    fn check_may_create_json(&self, key: &[u8]) -> Result<(), Error> {
        if self.level < Level::LIFECYCLE {
            let why = "JSON documents can be written once every node of the cluster runs this release";
            return Err(Error::NotYet(why.to_owned()));
        }
        self.check_storable(key, Kind::Json, [])
    }

    /// The ops of [`Txn::put_json`], without a change.
    pub(crate) fn plan_creation(&self, key: &[u8], value: &Json) -> Result<Vec<Op>, Error> {
        self.check_may_create_json(key)?;
        let view = self.view();
        let document = Document::unchecked(&view, key);
        if self.part().is_none() {
            return Edit::new(&document, self.writer()).create(value, Role::Set);
        }
        // All entries must choose the same names, so they use the time at which the first one has hidden the key.
        let head = view.stored_head(key)?.unwrap_or_default();
        let hiding = head.key_expiry().find(|choice| choice.dot.replica == self.stamp.dot.replica);
        let hidden_ms = hiding.and_then(|choice| choice.at_ms).ok_or_else(|| {
            Error::Unavailable("the key was deleted while the document was being written; retry".to_owned())
        })?;
        let writer = Writer { hlc: Hlc::from_ms(hidden_ms + HIDDEN_FOR_MS), ops: 0, ..self.writer() };
        Edit::new(&document, writer).create(value, Role::Copied)
    }

    /// Whether one entry can replace a key by these ops.
    pub(crate) fn fits_one_entry(&self, key: &[u8], ops: &[Op]) -> Result<bool, Error> {
        Ok(ops.iter().map(entry_bytes).sum::<usize>() + self.deletion_bytes(key)? <= self.bounds.copy_entry_bytes)
    }

    /// [`Txn::rewrite`] for a cell of a document.
    pub(super) fn rewrite_in_json(&mut self, key: &[u8], name: &[u8], cell: &Cell) -> Result<bool, Error> {
        let Some(value) = flattened(cell) else { return Ok(false) };
        self.emit(Op::Put { at: address(key, Kind::Json, name), value, expires_ms: None, resets: cell.resets() })?;
        Ok(true)
    }

    fn emit_cells(&mut self, key: &[u8], ops: Vec<Op>) -> Result<(), Error> {
        ops.into_iter().try_for_each(|op| self.emit_on(StoredHead::read(self.rows, key)?, op))
    }

    fn writer(&self) -> Writer {
        let value_bytes_max = self.bounds.value_bytes_max;
        Writer { hlc: self.stamp.hlc, dot: self.stamp.dot, ops: self.ops.len(), value_bytes_max, level: self.level }
    }
}

/// Each part plans the whole document again, so there are few of them.
const PARTS: usize = 8;
