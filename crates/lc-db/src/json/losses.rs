//! Finds the writes to a document that concurrent writes hide, for the conflict ledger, and restores them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::document::{Role, Shape, Stored, increment_text, winner};
use lc_crdt::{Address, Cell, Number, Op, Rows, Sibling};

use super::names::{self, Link};
use crate::view::json::Document;
use crate::{Error, Txn, View};

/// A write that readers do not see. Both values are JSON texts; that of an increment is `+` and the amount.
pub struct Loss {
    /// The cell of the loser.
    pub at: Address,
    /// The hidden write.
    pub loser: Sibling,
    /// The value at the same path, or around it, that hides it.
    pub winner: Sibling,
}

/// The losses after an [`lc_crdt::Meeting::Document`].
pub fn losses(rows: &dyn Rows, at: &Address, written: Option<&Sibling>) -> Result<Vec<Loss>, Error> {
    let Some(link) = names::last_link(&at.field) else { return Ok(Vec::new()) };
    let view = View::new(rows, 0, 0);
    let document = Document::unchecked(&view, &at.key);
    if let Some(written) = written {
        let stored = Stored::decode(&written.value);
        if let Some(winner) = hider(&document, &at.field, stored.is_none())? {
            let loser = stored.map_or(Ok(written.clone()), |stored| with_text(&document, link, written, &stored))?;
            return Ok(vec![Loss { at: at.clone(), loser, winner }]);
        }
    }
    let cell = document.cell(&at.field)?;
    let Some((leading, shown)) = winner(&cell) else { return Ok(Vec::new()) };
    let mut hidden = Hidden { document: &document, leading, origins: BTreeMap::new(), writes: Vec::new() };
    if shown.number().is_none() {
        hidden.add_increments(&at.field, &cell);
    }
    for sibling in cell.siblings.iter().filter(|sibling| sibling.dot != leading.dot) {
        let has_lost = |stored: &Stored| match stored.shape {
            // Only a replacement can be concurrent with another write of an element.
            Shape::Scalar => stored.role != Role::Enclosing || matches!(stored.first_role(), Role::Set | Role::Copied),
            _ => stored.generation() != shown.generation(),
        };
        if let Some(stored) = Stored::decode(&sibling.value).filter(has_lost) {
            hidden.add_with_content(link, sibling, &stored)?;
        }
    }
    if names::is_element(link.step) && written.is_some() {
        hidden.add_replaced_content(link, &cell)?;
    }
    if hidden.writes.is_empty() {
        return Ok(Vec::new());
    }
    let winner = with_text(&document, link, leading, &shown)?;
    hidden.writes.retain(|(name, loser)| *name != at.field || loser.value != winner.value);
    let loss = |(field, loser)| Loss { at: Address { field, ..at.clone() }, loser, winner: winner.clone() };
    Ok(hidden.writes.into_iter().map(loss).collect())
}

/// Reads the content that [`losses`] may need after this op, so that a node can fetch it from its bucket beforehand.
pub fn read_ahead(rows: &dyn Rows, op: &Op) {
    if let Op::Put { at, .. } = op
        && super::Change::of(op).is_some_and(|change| change.value.is_some())
        && let Some(link) = names::last_link(&at.field)
    {
        let (view, content) = (View::new(rows, 0, 0), names::under(&names::generations(link.prefix, link.step)));
        drop(Document::unchecked(&view, &at.key).each_cell(&content, &mut |_, _| Ok(())));
    }
}

/// The value that has replaced a container of a cell, or the number that an increment was for.
fn hider(document: &Document<'_>, name: &[u8], is_increment: bool) -> Result<Option<Sibling>, Error> {
    for link in names::links(name) {
        let cell = document.cell(&names::child(link.prefix, link.step))?;
        let hides = |stored: &Stored| match link.generation {
            Some(generation) => stored.generation().is_none_or(|other| other != generation),
            None => is_increment && stored.number().is_none(),
        };
        if let Some((sibling, stored)) = winner(&cell).filter(|(_, stored)| hides(stored)) {
            // Any number of writes can lose against one container, so its content is not read.
            let value = match stored.shape {
                Shape::Scalar => stored.body,
                Shape::Object => "{...}".into(),
                Shape::Array => "[...]".into(),
            };
            return Ok(Some(Sibling { value, ..sibling.clone() }));
        }
    }
    Ok(None)
}

fn with_text(document: &Document<'_>, link: Link<'_>, write: &Sibling, stored: &Stored) -> Result<Sibling, Error> {
    Ok(Sibling { value: document.value_at(link, stored)?.text(), ..write.clone() })
}

/// Collects the writes in the losing values of one cell.
struct Hidden<'a> {
    document: &'a Document<'a>,
    leading: &'a Sibling,
    /// The write that has created a container, by prefix. After a change inside the container, only its content has
    /// that write's dot.
    origins: BTreeMap<Vec<u8>, Sibling>,
    writes: Vec<(Bytes, Sibling)>,
}

impl Hidden<'_> {
    fn add_with_content(&mut self, link: Link<'_>, sibling: &Sibling, stored: &Stored) -> Result<(), Error> {
        if let Some(generation) = stored.generation() {
            self.add_content(&names::under(&names::nested(link.prefix, link.step, generation)))?;
        }
        let own = self.origin(link, sibling, stored).map(|origin| with_text(self.document, link, &origin, stored));
        self.writes.extend(own.transpose()?.map(|loser| (names::child(link.prefix, link.step).into(), loser)));
        Ok(())
    }

    /// Adds the changes inside an element that a concurrent write has replaced. They leave no value in its cell.
    fn add_replaced_content(&mut self, link: Link<'_>, cell: &Cell) -> Result<(), Error> {
        let values = cell.siblings.iter().filter_map(|sibling| Stored::decode(&sibling.value));
        let current = values.filter_map(|stored| Some(names::nested(link.prefix, link.step, stored.generation()?)));
        let mut rest = names::under(&names::generations(link.prefix, link.step));
        for kept in current.collect::<BTreeSet<_>>().iter().map(|prefix| names::under(prefix)) {
            self.add_content(&(std::mem::replace(&mut rest.start, kept.end)..kept.start))?;
        }
        self.add_content(&rest)
    }

    /// Adds the commands' arguments and the increments among these cells.
    fn add_content(&mut self, cells: &Range<Vec<u8>>) -> Result<(), Error> {
        let (document, mut arguments) = (self.document, Vec::new());
        document.each_cell(cells, &mut |name, cell| {
            let Some(link) = names::last_link(name) else { return Ok(()) };
            self.add_increments(name, &cell);
            let Some((sibling, stored)) = winner(&cell) else { return Ok(()) };
            let Some(origin) = self.origin(link, sibling, &stored) else { return Ok(()) };
            let has_position = stored.generation().is_some_and(|it| !it.is_empty());
            if stored.first_role().is_argument() || stored.role != Role::Nested && has_position {
                arguments.push((name.to_vec(), origin, stored));
            } else {
                self.origins.insert(link.prefix.to_vec(), origin);
            }
            Ok(())
        })?;
        for (name, origin, stored) in arguments {
            let loser = names::last_link(&name).map(|link| with_text(document, link, &origin, &stored)).transpose()?;
            self.writes.extend(loser.map(|loser| (name.into(), loser)));
        }
        Ok(())
    }

    /// `None` if the winner has seen and removed everything that the value was created with.
    fn origin(&mut self, link: Link<'_>, sibling: &Sibling, stored: &Stored) -> Option<Sibling> {
        let content = stored.generation().map(|generation| names::nested(link.prefix, link.step, generation));
        let of_content = content.and_then(|prefix| self.origins.remove(&prefix));
        // The winner may not have seen a restated number, so it counts as lost.
        if stored.first_role() == Role::Enclosing { of_content } else { Some(sibling.clone()) }
    }

    /// Increments have no timestamps, and get the winner's.
    fn add_increments(&mut self, name: &[u8], cell: &Cell) {
        for count in &cell.counts {
            let (dot, value) = (Dot::new(count.replica, count.seq), increment_text(count.amount()));
            self.writes.push((Bytes::copy_from_slice(name), Sibling { dot, value, ..self.leading.clone() }));
        }
    }
}

impl Txn<'_> {
    /// Writes the loser of a [`Loss`] again, at the same path of the current document.
    pub fn restore_in_json(&mut self, key: &[u8], name: &[u8], text: &[u8]) -> Result<(), Error> {
        let gone = || {
            let path = names::path_of(name);
            Error::caller(format!("the document has no place for {path} any more; write the value with JSON.SET"))
        };
        let step = names::last_link(name).ok_or_else(gone)?.step;
        let amount = text.strip_prefix(b"+").and_then(Number::parse_exact);
        let value = self.view().parse_json(text.strip_prefix(b"+").unwrap_or(text))?;
        if step.is_empty() && amount.is_none() {
            return self.set_json(key, &value);
        }
        let restored = self.edit_json(key, &mut |edit, _| {
            let parent = edit.document.current_parent(name)?;
            match (edit.document.child(parent.as_ref(), step)?, amount, parent.zip(names::member_of(step))) {
                (Some(item), Some(amount), _) => edit.increment(&item, amount)?.map(drop).ok_or_else(gone),
                (Some(item), None, _) => edit.replace(&item, &value),
                (None, None, Some((object, member))) => edit.add_member(&object, member, &value),
                (None, ..) => Err(gone()),
            }
        });
        restored?.ok_or_else(gone)
    }
}
