//! Plans the ops of one command on a document. Nothing is applied until the whole plan has passed the limits.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use lc_core::limits::{COPY_BYTES_MAX, FIELD_BYTES_MAX};
use lc_core::{Dot, Hlc, Level};
use lc_crdt::document::{
    Role, SHARED, Shape, Stored, is_integer, number_text, shared_element_generation, visible, winner,
};
use lc_crdt::{Added, Address, Cell, Count, Kind, Merge, Number, Op, Reset};

use super::text::{Json, quoted, too_deep};
use super::{DEPTH_MAX, names};
use crate::Error;
use crate::lists::{End, at_end, between, time_after};
use crate::view::json::{Document, Item, prefix_of};

/// The entry that a plan is for.
#[derive(Clone, Copy)]
pub(crate) struct Writer {
    pub hlc: Hlc,
    pub dot: Dot,
    /// The number of ops that the entry has already.
    pub ops: usize,
    pub value_bytes_max: usize,
    pub level: Level,
}

/// A plan. Its reads do not see its own changes, so a value must not be changed twice, nor inside a replaced one.
pub(crate) struct Edit<'a> {
    pub document: &'a Document<'a>,
    writer: Writer,
    key: Bytes,
    ops: Vec<Op>,
    op_bytes: usize,
    /// The names of the containers that have been written again.
    enclosing: BTreeSet<Vec<u8>>,
    /// The bytes of text that are written, and how many of them only replace a scalar's.
    written_bytes: usize,
    reused_bytes: usize,
    /// The values that are replaced or removed.
    freed: Vec<Rc<Item>>,
    /// Whether new objects merge with those that other regions create at the same path.
    shares_objects: bool,
}

impl<'a> Edit<'a> {
    pub(crate) fn new(document: &'a Document<'a>, writer: Writer) -> Edit<'a> {
        let (key, ops, enclosing, freed) = (Bytes::copy_from_slice(document.key), vec![], BTreeSet::new(), vec![]);
        let (op_bytes, written_bytes, reused_bytes) = (0, 0, 0);
        Edit {
            document,
            writer,
            key,
            ops,
            op_bytes,
            enclosing,
            written_bytes,
            reused_bytes,
            freed,
            shares_objects: false,
        }
    }

    /// Makes the following values those of a merge patch, whose objects name only the members to change.
    pub(crate) fn begin_patch(&mut self) {
        self.shares_objects = self.writer.level >= Level::APPLICATIONS;
    }

    /// The ops that write a document under an empty key. The root's op is the last one.
    pub(crate) fn create(mut self, value: &Json, role: Role) -> Result<Vec<Op>, Error> {
        self.write(None, b"", (role, Bytes::new()), value, Vec::new())?;
        Ok(self.ops)
    }

    /// The ops of all changes.
    pub(crate) fn finish(mut self, root: &Item) -> Result<Vec<Op>, Error> {
        let growth = self.written_bytes - self.reused_bytes;
        if growth == 0 || self.enclosing.is_empty() {
            return Ok(self.ops);
        }
        // Two regions may remove the same value, so the note counts only growth. It is corrected when it reaches the limit.
        let name = names::note(&root.prefix(), names::SIZE);
        let cell = self.document.cell(&name)?;
        if self.document.note(root, names::SIZE)? + growth <= self.writer.value_bytes_max {
            let added = self.added(&cell, Number::Int(growth as i64));
            self.push(Op::Add { at: self.at(name), added })?;
            return Ok(self.ops);
        }
        let bytes_of = |item: &Item| self.document.value(item).map(|value| value.bytes());
        let freed = self.freed.iter().map(|item| bytes_of(item)).sum::<Result<usize, Error>>()?;
        let bytes = (bytes_of(root)? + self.written_bytes).saturating_sub(freed);
        if self.written_bytes > freed {
            self.check_size(bytes)?;
        }
        self.put_note(name, bytes, cell.resets())?;
        Ok(self.ops)
    }

    pub(crate) fn replace(&mut self, item: &Rc<Item>, value: &Json) -> Result<(), Error> {
        let (parent, cell) = (item.parent.as_deref(), self.document.cell(&item.name())?);
        if !item.is(Shape::Scalar) || cell.siblings.len() > 1 {
            self.remove_range(names::under(&names::generations(&prefix_of(parent), &item.step)))?;
        }
        self.count_replacement(item, value.bytes());
        self.write(parent, &item.step, (Role::Set, item.stored.order.clone()), value, cell.resets())
    }

    /// Adds a member that the object lacks.
    pub(crate) fn add_member(&mut self, object: &Item, name: &[u8], value: &Json) -> Result<(), Error> {
        self.written_bytes += quoted(name).len() + ":,".len() + value.bytes();
        let order = names::element_step(&self.new_position()).into();
        self.write(Some(object), &names::member_step(name), (Role::Set, order), value, Vec::new())
    }

    /// Inserts elements between two neighbours. `None` is an end of the array.
    pub(crate) fn insert(&mut self, array: &Item, around: [Option<Rc<Item>>; 2], values: &[Json]) -> Result<(), Error> {
        if let Some(right) = &around[1] {
            self.shift_from(array, &right.step)?;
        }
        let [left, right] = around.map(|neighbour| neighbour.map(|item| names::position_of(&item.step)));
        let (Writer { hlc, dot, .. }, first) = (self.writer, self.writer.ops + self.ops.len());
        let positions = (first..first + values.len()).map(|index| match (&left, &right) {
            (Some(left), Some(right)) => between(left, right, dot, index),
            // A position that comes from another shard can be ahead of this clock.
            (None, Some(right)) => Some(at_end(End::Left, hlc.max(time_after(right)), dot, index)),
            (Some(left), None) => Some(at_end(End::Right, hlc.max(time_after(left)), dot, index)),
            (None, None) => Some(at_end(End::Right, hlc, dot, index)),
        });
        let positions: BTreeSet<_> = positions.collect::<Option<_>>().ok_or(Error::caller(
            "too many nested insertions at this position of the array; set the whole array to renumber its elements",
        ))?;
        let role = if right.is_none() { Role::Appended } else { Role::Set };
        positions.iter().zip(values).try_for_each(|(position, value)| {
            self.written_bytes += value.bytes() + ",".len();
            self.write(Some(array), &names::element_step(position), (role, Bytes::new()), value, Vec::new())
        })
    }

    /// Removes one value below the root, neighbouring elements, or all members of an object.
    pub(crate) fn remove(&mut self, items: &[Rc<Item>]) -> Result<(), Error> {
        let steps: BTreeSet<&[u8]> = items.iter().map(|item| &item.step[..]).collect();
        let parent = items.first().and_then(|item| item.parent.as_deref());
        let (Some(parent), Some(first), Some(last)) = (parent, steps.first(), steps.last()) else { return Ok(()) };
        self.shift_from(parent, first)?;
        // Content is sorted by the length of the step first.
        let (prefix, mut by_length) = (parent.prefix(), BTreeMap::new());
        for step in &steps {
            by_length.entry(step.len()).or_insert([*step; 2])[1] = *step;
        }
        for ends in by_length.into_values() {
            let [first, last] = ends.map(|step| names::generations(&prefix, step));
            self.remove_range(first..names::under(&last).end)?;
        }
        self.freed.extend_from_slice(items);
        self.remove_range(names::child(&prefix, first)..names::successor(&names::child(&prefix, last)))
    }

    /// Adds to a number, and returns the sum. `None` if the item is no number.
    pub(crate) fn increment(&mut self, item: &Rc<Item>, amount: Number) -> Result<Option<Json>, Error> {
        let Some(number) = item.stored.number() else { return Ok(None) };
        let mut cell = self.document.cell(&item.name())?;
        let added = self.added(&cell, amount);
        // Counters are exact. They cannot hold a number such as 1e300, or a total beyond 64 bits.
        let is_exact = [number, amount, added.after].iter().all(|it| !matches!(it, Number::Float(_)));
        let fits = !matches!(added.after, Number::Int(total) if total.unsigned_abs() > i64::MAX as u64 / 2);
        if !is_exact || !fits || *self.document.view.merge_of(&self.key) == Merge::Lww {
            let sum =
                if is_exact { number.exact().plus(amount) } else { Number::Float(number.as_f64() + amount.as_f64()) };
            return self.set_number(item, sum, amount).map(Some);
        }
        let base = winner(&cell).filter(|_| self.is_atomic(item)).map(|(it, stored)| stored.restated(it.hlc));
        let (Dot { replica, seq }, has_losers) = (self.writer.dot, cell.siblings.len() > 1);
        cell.counts.push(Count { replica, seq, total: amount, cut_seq: 0, cut_total: Number::ZERO });
        let sum = visible(&cell).map(|stored| stored.body).unwrap_or_default();
        self.count_replacement(item, sum.len());
        self.enclose(item.parent.as_deref())?;
        if let Some(base) = base {
            if has_losers {
                self.remove_range(names::under(&names::generations(&prefix_of(item.parent.as_deref()), &item.step)))?;
            }
            self.put(item.name(), &base, Vec::new())?;
        }
        self.push(Op::Add { at: self.at(item.name()), added })?;
        Ok(Some(Json::Scalar(sum)))
    }

    /// Replaces a number by the result of a calculation with `operand`, and returns that result.
    pub(crate) fn set_number(&mut self, item: &Rc<Item>, result: Number, operand: Number) -> Result<Json, Error> {
        if !result.as_f64().is_finite() {
            return Err(Error::caller("result is not a finite number"));
        }
        let value = Json::Scalar(number_text(result, is_integer(item.scalar()) && matches!(operand, Number::Int(_))));
        self.replace(item, &value).map(|()| value)
    }

    /// Writes a command's argument: its containers, its content, and then its own cell.
    fn write(
        &mut self,
        parent: Option<&Item>,
        step: &[u8],
        (role, order): (Role, Bytes),
        value: &Json,
        resets: Vec<Reset>,
    ) -> Result<(), Error> {
        self.enclose(parent)?;
        let (prefix, is_shared) = (prefix_of(parent), self.shares_objects && value.shape() == Shape::Object);
        let body = match is_shared && names::is_element(step) {
            true => {
                let replaced = self.document.cell(&names::child(&prefix, step))?;
                [shared_element_generation(&replaced), self.new_position()].concat().into()
            }
            false => self.new_body(value, is_shared),
        };
        let stored = Stored { role, shape: value.shape(), order, body };
        let content = names::nested(&prefix, step, stored.generation().unwrap_or_default());
        if parent.is_none() {
            let bytes = value.bytes();
            self.check_size(bytes)?;
            if value.shape() != Shape::Scalar {
                self.put_note(names::note(&content, names::SIZE), bytes, Vec::new())?;
            }
        }
        self.write_content(&content, value, parent.map_or(0, |parent| parent.lineage().count()), is_shared)?;
        self.put(names::child(&prefix, step), &stored, resets)
    }

    /// The text of a scalar, or a new position for a container.
    fn new_body(&self, value: &Json, is_shared: bool) -> Bytes {
        match value {
            Json::Scalar(text) => text.clone(),
            _ if is_shared => [SHARED, &self.new_position()].concat().into(),
            _ => self.new_position().into(),
        }
    }

    /// In a shared object another region may write the same members, so their containers need positions.
    fn write_content(&mut self, prefix: &[u8], value: &Json, depth: usize, is_shared: bool) -> Result<(), Error> {
        // Check first: each level of the recursion keeps a copy of the prefix.
        check_name(prefix)?;
        let mut write_child = |step: &[u8], order: &[u8], child: &Json| {
            let (shape, shares_child) = (child.shape(), is_shared && child.shape() == Shape::Object);
            let body =
                if is_shared || shape == Shape::Scalar { self.new_body(child, shares_child) } else { Bytes::new() };
            let stored = Stored { role: Role::Nested, shape, order: order.to_vec().into(), body };
            if let Some(generation) = stored.generation() {
                self.write_content(&names::nested(prefix, step, generation), child, depth + 1, shares_child)?;
            }
            self.put(names::child(prefix, step), &stored, Vec::new())
        };
        match value {
            Json::Scalar(_) => Ok(()),
            _ if depth >= DEPTH_MAX => Err(too_deep()),
            Json::Object(members) => members.iter().enumerate().try_for_each(|(index, (name, member))| {
                write_child(&names::member_step(name), &names::original_step(index), member)
            }),
            Json::Array(elements) => {
                elements.iter().enumerate().try_for_each(|(at, it)| write_child(&names::original_step(at), b"", it))?;
                match elements.len() {
                    ..INTACT_LENGTH_MIN => Ok(()),
                    length => self.put_note(names::note(prefix, names::INTACT), length, Vec::new()),
                }
            }
        }
    }

    /// Writes the containers of a change again, so that they survive a concurrent deletion whenever the change does.
    /// This replaces the values that have lost against them, so it also removes the content of those.
    fn enclose(&mut self, container: Option<&Item>) -> Result<(), Error> {
        let Some(item) = container.filter(|item| self.enclosing.insert(item.name())) else { return Ok(()) };
        self.enclose(item.parent.as_deref())?;
        if self.is_atomic(item) {
            // A concurrent removal takes the element's cell, and so hides the change instead of leaving it as a fragment.
            return Ok(());
        }
        let cell = self.document.cell(&item.name())?;
        if cell.siblings.len() > 1 {
            let all = names::under(&names::generations(&prefix_of(item.parent.as_deref()), &item.step));
            let kept = names::under(&item.prefix());
            self.remove_range(all.start..kept.start)?;
            self.remove_range(kept.end..all.end)?;
        }
        self.put(item.name(), &Stored { role: Role::Enclosing, ..item.stored.clone() }, cell.resets())
    }

    /// Whether an item is an array's element, which survives a removal whole or not at all.
    fn is_atomic(&self, item: &Item) -> bool {
        names::is_element(&item.step) && self.writer.level >= Level::APPLICATIONS
    }

    /// Records that the elements from this step on get other indexes.
    fn shift_from(&mut self, container: &Item, step: &[u8]) -> Result<(), Error> {
        let last = self.document.note(container, names::INTACT)?.checked_sub(1);
        if last.is_some_and(|last| *step <= names::original_step(last)[..]) {
            let at = self.at(names::note(&container.prefix(), names::INTACT));
            self.push(Op::Remove { at, resets: Vec::new() })?;
        }
        Ok(())
    }

    /// The op for a range names no increments, so each counter in it gets an op of its own.
    fn remove_range(&mut self, range: Range<Vec<u8>>) -> Result<(), Error> {
        let (document, mut is_empty) = (self.document, true);
        document.each_cell(&range, &mut |name, cell| {
            is_empty = false;
            match cell.counts.is_empty() {
                true => Ok(()),
                false => self.push(Op::Remove { at: self.at(name.to_vec()), resets: cell.resets() }),
            }
        })?;
        let (key, from, to) = (self.key.clone(), range.start.into(), range.end.into());
        if is_empty { Ok(()) } else { self.push(Op::RemoveSpan { key, kind: Kind::Json, from, to }) }
    }

    fn count_replacement(&mut self, item: &Rc<Item>, bytes: usize) {
        self.written_bytes += bytes;
        self.reused_bytes += bytes.min(item.scalar().len());
        self.freed.push(item.clone());
    }

    fn check_size(&self, bytes: usize) -> Result<(), Error> {
        let max = self.writer.value_bytes_max;
        if bytes > max { Err(Error::TooLarge { what: "value", bytes, max }) } else { Ok(()) }
    }

    fn new_position(&self) -> Vec<u8> {
        at_end(End::Right, self.writer.hlc, self.writer.dot, self.writer.ops + self.ops.len())
    }

    fn added(&self, cell: &Cell, amount: Number) -> Added {
        let (before_seq, before) = cell.running(self.writer.dot.replica);
        Added { before_seq, before, after: before.plus(amount) }
    }

    fn at(&self, name: Vec<u8>) -> Address {
        Address { key: self.key.clone(), kind: Kind::Json, field: name.into() }
    }

    fn put_note(&mut self, name: Vec<u8>, number: usize, resets: Vec<Reset>) -> Result<(), Error> {
        let body = number.to_string().into();
        self.put(name, &Stored { role: Role::Nested, shape: Shape::Scalar, order: Bytes::new(), body }, resets)
    }

    fn put(&mut self, name: Vec<u8>, stored: &Stored, resets: Vec<Reset>) -> Result<(), Error> {
        check_name(&name)?;
        self.push(Op::Put { at: self.at(name), value: stored.encode(), expires_ms: None, resets })
    }

    fn push(&mut self, op: Op) -> Result<(), Error> {
        self.document.view.charge(1 + entry_bytes(&op) / 256)?;
        self.op_bytes += entry_bytes(&op);
        if self.op_bytes > COPY_BYTES_MAX {
            return Err(Error::TooLarge { what: "transaction", bytes: self.op_bytes, max: COPY_BYTES_MAX });
        }
        self.ops.push(op);
        Ok(())
    }
}

/// About the size of an op in an entry.
pub(crate) fn entry_bytes(op: &Op) -> usize {
    let own = match op {
        Op::Put { at, value, .. } => at.field.len() + value.len(),
        Op::Add { at, .. } | Op::Remove { at, .. } => at.field.len() + 16,
        Op::RemoveSpan { from, to, .. } => from.len() + to.len(),
        _ => 0,
    };
    own + op.key().map_or(0, Bytes::len) + 6
}

fn check_name(name: &[u8]) -> Result<(), Error> {
    // The bounds of a range around a cell are a few bytes longer than its name.
    let (bytes, max) = (name.len(), FIELD_BYTES_MAX - 64);
    if bytes > max { Err(Error::TooLarge { what: "field or member", bytes, max }) } else { Ok(()) }
}

/// Scanning a shorter array is as fast as reading its note.
const INTACT_LENGTH_MIN: usize = 16;
