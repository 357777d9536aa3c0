//! Reads the parts of a JSON document that a command needs.

use std::cell::Cell as StdCell;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use lc_crdt::document::{Shape, Stored, visible};
use lc_crdt::{Cell, CountedRange, Kind, Number, RowError, element_prefix, element_row};

use super::View;
use crate::Error;
use crate::json::Assembly;
use crate::json::names::{self, Link};
use crate::json::text::Json;

/// A callback for a cell and its name.
type Visit<'a> = dyn FnMut(&[u8], Cell) -> Result<(), Error> + 'a;

/// The document of one key.
pub(crate) struct Document<'a> {
    pub view: &'a View<'a>,
    pub key: &'a [u8],
    /// A path such as `$..*..*..*` visits values any number of times, so the visits are limited.
    visits_left: StdCell<usize>,
}

/// A value in a document, without its content.
pub(crate) struct Item {
    pub parent: Option<Rc<Item>>,
    pub step: Vec<u8>,
    pub stored: Stored,
}

impl View<'_> {
    /// The text of a JSON document; `None` if the key does not exist.
    pub fn json_text(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(self.json(key)?.as_ref().map(Json::text))
    }

    pub(crate) fn json(&self, key: &[u8]) -> Result<Option<Json>, Error> {
        Document::open(self, key)?.map(|(document, root)| document.value(&root)).transpose()
    }

    /// Parses an argument. A long one is parsed only once the command runs without the node's lock.
    pub(crate) fn parse_json(&self, text: &[u8]) -> Result<Json, Error> {
        self.charge(text.len() / PARSED_BYTES_PER_LOOKUP)?;
        Json::parse(text)
    }
}

impl Item {
    /// The name of its cell.
    pub(crate) fn name(&self) -> Vec<u8> {
        names::child(&prefix_of(self.parent.as_deref()), &self.step)
    }

    /// The prefix of a container's content.
    pub(crate) fn prefix(&self) -> Vec<u8> {
        names::nested(&prefix_of(self.parent.as_deref()), &self.step, self.stored.generation().unwrap_or_default())
    }

    /// The item itself, its parent, and so on.
    pub(crate) fn lineage(&self) -> impl Iterator<Item = &Item> {
        std::iter::successors(Some(self), |item| item.parent.as_deref())
    }

    pub(crate) fn is(&self, shape: Shape) -> bool {
        self.stored.shape == shape
    }

    /// The text of a scalar; empty for a container.
    pub(crate) fn scalar(&self) -> &[u8] {
        if self.is(Shape::Scalar) { &self.stored.body } else { b"" }
    }
}

/// The prefix of a parent's children. The root has no parent.
pub(crate) fn prefix_of(parent: Option<&Item>) -> Vec<u8> {
    parent.map(Item::prefix).unwrap_or_default()
}

impl<'a> Document<'a> {
    /// A document and its root; `None` if the key does not exist, `WRONGTYPE` if it has another type.
    pub(crate) fn open(view: &'a View<'a>, key: &'a [u8]) -> Result<Option<(Document<'a>, Rc<Item>)>, Error> {
        let Some(head) = view.head_of_kind(key, Kind::Json)? else { return Ok(None) };
        let visits = VISITS_MIN + VISITS_PER_CELL * head.length(Kind::Json) as usize;
        let document = Document { view, key, visits_left: visits.into() };
        Ok(document.child(None, b"")?.map(|root| (document, root)))
    }

    /// The cells under a key, whatever its type and expiry.
    pub(crate) fn unchecked(view: &'a View<'a>, key: &'a [u8]) -> Document<'a> {
        Document { view, key, visits_left: usize::MAX.into() }
    }

    /// Counts a visit of a value of this size.
    pub(crate) fn visit(&self, bytes: usize) -> Result<(), Error> {
        let left = self.visits_left.get().checked_sub(1 + bytes / BYTES_PER_VISIT);
        let refusal = || Error::caller("the path visits too many values; use a more specific path");
        left.map(|left| self.visits_left.set(left)).ok_or_else(refusal)
    }

    /// An absent cell is empty.
    pub(crate) fn cell(&self, name: &[u8]) -> Result<Cell, Error> {
        Ok(self.view.element_unchecked(self.key, Kind::Json, name)?.unwrap_or_default())
    }

    pub(crate) fn each_cell(&self, range: &Range<Vec<u8>>, visit: &mut Visit<'_>) -> Result<(), Error> {
        let mut outcome = Ok(());
        self.view.each_cell((self.key, Kind::Json), &range.start[..]..&range.end[..], false, &mut |name, cell| {
            outcome = visit(name, cell);
            outcome.is_ok()
        })?;
        outcome
    }

    /// The number in a note on a container; 0 if there is none.
    pub(crate) fn note(&self, container: &Item, letter: u8) -> Result<usize, Error> {
        let stored = visible(&self.cell(&names::note(&container.prefix(), letter))?);
        Ok(stored.and_then(|stored| Number::parse_int(&stored.body)?.try_into().ok()).unwrap_or(0))
    }

    pub(crate) fn child(&self, parent: Option<&Rc<Item>>, step: &[u8]) -> Result<Option<Rc<Item>>, Error> {
        let name = names::child(&prefix_of(parent.map(Rc::as_ref)), step);
        if name.len() > lc_core::limits::FIELD_BYTES_MAX {
            return Ok(None);
        }
        self.item(parent, step, &self.cell(&name)?)
    }

    pub(crate) fn member(&self, parent: &Rc<Item>, name: &[u8]) -> Result<Option<Rc<Item>>, Error> {
        if parent.is(Shape::Object) { self.child(Some(parent), &names::member_step(name)) } else { Ok(None) }
    }

    /// A negative index counts from the end.
    pub(crate) fn element(&self, array: &Rc<Item>, index: i64) -> Result<Option<Rc<Item>>, Error> {
        if !array.is(Shape::Array) {
            return Ok(None);
        }
        let (intact, range) = if index < 0 { (0, names::children(&array.prefix())) } else { self.after_intact(array)? };
        let Some(skipped) = (index.max(!index) as usize).checked_sub(intact) else {
            return self.child(Some(array), &names::original_step(index as usize));
        };
        let [from, to] = [range.start, range.end].map(|name| element_row(self.key, Kind::Json, &name));
        let (mut scanned, mut found) = (0, None);
        let mut visit = |row: &[u8], value: &Bytes| {
            found = (scanned == skipped).then(|| (row.to_vec(), value.clone()));
            scanned += 1;
            found.is_none()
        };
        match index < 0 {
            true => self.view.rows.scan_back(&from, &to, &mut visit)?,
            false => self.view.rows.scan(&from, &to, &mut visit)?,
        }
        self.visit(scanned * BYTES_PER_VISIT)?;
        let Some((row, value)) = found else { return Ok(None) };
        let step_at = element_prefix(self.key, Kind::Json).len() + array.prefix().len() + 1;
        self.item(Some(array), &row[step_at..], &Cell::decode(value).map_err(RowError::from)?)
    }

    /// The number of members or elements of a container.
    pub(crate) fn length(&self, container: &Item) -> Result<usize, Error> {
        let ((intact, range), class_of) = (self.after_intact(container)?, |_: &Bytes| Bytes::new());
        let rest =
            CountedRange { key: self.key, kind: Kind::Json, owner: b"", from: &range.start, to: &range.end, class_of };
        let counted = rest.count(self.view.rows)?.values().sum::<u64>() as usize;
        self.visit(counted * BYTES_PER_VISIT).map(|()| intact + counted)
    }

    /// The number of leading elements whose names follow from their indexes, and the range of the other children.
    fn after_intact(&self, container: &Item) -> Result<(usize, Range<Vec<u8>>), Error> {
        let (intact, prefix) = (self.note(container, names::INTACT)?, container.prefix());
        let mut range = names::children(&prefix);
        if let Some(last) = intact.checked_sub(1) {
            range.start = names::successor(&names::child(&prefix, &names::original_step(last)));
        }
        Ok((intact, range))
    }

    /// The members or elements in their order.
    pub(crate) fn children(&self, parent: &Rc<Item>) -> Result<Vec<Rc<Item>>, Error> {
        let mut children = Vec::new();
        if !parent.is(Shape::Scalar) {
            let range = names::children(&parent.prefix());
            self.each_cell(&range, &mut |name, cell| {
                self.item(Some(parent), &name[range.start.len()..], &cell).map(|item| children.extend(item))
            })?;
        }
        if parent.is(Shape::Object) {
            children.sort_by(|one, other| one.stored.order.cmp(&other.stored.order));
        }
        Ok(children)
    }

    /// An item with its content.
    pub(crate) fn value(&self, item: &Item) -> Result<Json, Error> {
        if item.is(Shape::Scalar) {
            return self.visit(item.scalar().len()).map(|()| Json::Scalar(item.stored.body.clone()));
        }
        let prefix = prefix_of(item.parent.as_deref());
        self.value_at(Link { prefix: &prefix, step: &item.step, generation: None }, &item.stored)
    }

    /// The same for any value of a cell, also one that has lost.
    pub(crate) fn value_at(&self, link: Link<'_>, stored: &Stored) -> Result<Json, Error> {
        let mut assembly = Assembly::default();
        if let Some(generation) = stored.generation() {
            self.each_cell(&names::under(&names::nested(link.prefix, link.step, generation)), &mut |name, cell| {
                let Some((stored, link)) = visible(&cell).zip(names::last_link(name)) else { return Ok(()) };
                assembly.add(name, &stored);
                self.visit(link.step.len() + stored.body.len())
            })?;
        }
        Ok(assembly.take(link, stored))
    }

    /// The container that now has the path of a cell's parent. Positions mean nothing in another array, so an
    /// array on the path must still be the same one.
    pub(crate) fn current_parent(&self, name: &[u8]) -> Result<Option<Rc<Item>>, Error> {
        let mut parent = None;
        for (link, next) in names::links(name).zip(names::links(name).skip(1)) {
            parent = self.child(parent.as_ref(), link.step)?.filter(|item| match names::is_element(next.step) {
                true => item.is(Shape::Array) && item.prefix() == next.prefix,
                false => item.is(Shape::Object),
            });
            if parent.is_none() {
                break;
            }
        }
        Ok(parent)
    }

    fn item(&self, parent: Option<&Rc<Item>>, step: &[u8], cell: &Cell) -> Result<Option<Rc<Item>>, Error> {
        let Some(stored) = visible(cell) else { return Ok(None) };
        self.visit(step.len() + stored.body.len())?;
        Ok(Some(Rc::new(Item { parent: parent.cloned(), step: step.to_vec(), stored })))
    }
}

/// About a second, and 200 MB if every visited value is kept.
const VISITS_MIN: usize = 1 << 20;
/// Enough for a filter on all descendants of any document.
const VISITS_PER_CELL: usize = 8;
const BYTES_PER_VISIT: usize = 128;
const PARSED_BYTES_PER_LOOKUP: usize = 16;
