//! The ops on a document as the changes that a client has made, for change feeds, notifications and stranded writes.

use bytes::Bytes;
use lc_crdt::document::{Role, Shape, Stored, number_text};
use lc_crdt::{Address, Cell, Kind, Number, Op, Rows};

use super::names;
use crate::view::json::Document;
use crate::{Error, View};

/// One change of a document.
pub struct Change<'a> {
    /// The kind of change.
    pub action: Action,
    /// The JSON text of a value or an increment. That of a container needs [`super::Assembly::complete`].
    pub value: Option<Bytes>,
    key: &'a Bytes,
    name: &'a Bytes,
}

/// The kinds of [`Change`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// Sets a value, or inserts an element.
    Set,
    /// Appends an element to the array at the path.
    Append,
    /// Adds to a number.
    Increment,
    /// Removes a value.
    Remove,
    /// Removes several children of the container at the path.
    RemoveRange,
    /// Writes a value whose content is in other ops or entries.
    Update,
}

impl Action {
    /// The name in change feeds and in lists of stranded writes.
    pub fn name(self) -> &'static str {
        match self {
            Action::Set => "set",
            Action::Append => "append",
            Action::Increment => "increment",
            Action::Remove => "remove",
            Action::RemoveRange => "remove_range",
            Action::Update => "update",
        }
    }

    /// The keyspace event, which is also the name of a command.
    pub(crate) fn event(self) -> &'static str {
        match self {
            Action::Set | Action::Update => "json.set",
            Action::Append => "json.arrappend",
            Action::Increment => "json.numincrby",
            Action::Remove | Action::RemoveRange => "json.del",
        }
    }
}

impl Change<'_> {
    /// `None` for ops on other types, and for those that only accompany a change.
    pub fn of(op: &Op) -> Option<Change<'_>> {
        let (name, action, value) = match op {
            Op::Put { at, value, .. } if at.kind == Kind::Json => match Stored::decode(value)? {
                Stored { role: Role::Set, body, .. } => (&at.field, Action::Set, Some(body)),
                Stored { role: Role::Appended, body, .. } => (&at.field, Action::Append, Some(body)),
                Stored { role: Role::Copied, .. } => (&at.field, Action::Update, None),
                Stored { role: Role::Nested | Role::Enclosing, .. } => return None,
            },
            Op::Add { at, added } if at.kind == Kind::Json => {
                let amount = added.after.minus(added.before);
                (&at.field, Action::Increment, Some(number_text(amount, matches!(amount, Number::Int(_)))))
            }
            Op::RemoveSpan { kind: Kind::Json, from, to, .. } => {
                (from, if *to == names::successor(from) { Action::Remove } else { Action::RemoveRange }, None)
            }
            _ => return None,
        };
        names::last_link(name).and(op.key()).map(|key| Change { action, value, key, name })
    }

    /// The path, as in [`super::path_of`].
    pub fn path(&self) -> String {
        self.steps().map(names::shown).collect()
    }

    /// The command that repeats the change. There is none if the path has an element, whose index is unknown.
    pub fn command(&self) -> Option<Vec<Bytes>> {
        if matches!(self.action, Action::RemoveRange | Action::Update) || self.steps().any(names::is_element) {
            return None;
        }
        let words = [self.action.event().to_ascii_uppercase().into(), self.key.clone(), self.path().into()];
        Some(words.into_iter().chain(self.value.clone()).collect())
    }

    fn steps(&self) -> impl Iterator<Item = &[u8]> {
        let is_of_parent = matches!(self.action, Action::Append | Action::RemoveRange);
        names::links(self.name).filter(move |link| !is_of_parent || link.generation.is_some()).map(|link| link.step)
    }
}

/// Whether repeating a change would replace a cell that `is_later`, or find that its target is gone.
pub fn would_overwrite(
    rows: &dyn Rows,
    change: &Change<'_>,
    is_later: &dyn Fn(&Address, &Cell) -> bool,
) -> Result<bool, Error> {
    let view = View::new(rows, 0, 0);
    let (document, mut steps, mut item) = (Document::unchecked(&view, change.key), change.steps().peekable(), None);
    while let Some(step) = steps.next() {
        item = document.child(item.as_ref(), step)?;
        if steps.peek().is_some() && !item.as_ref().is_some_and(|item| item.is(Shape::Object)) {
            return Ok(change.action != Action::Remove);
        }
    }
    Ok(match (change.action, item) {
        (Action::Append, item) => item.is_none_or(|item| !item.is(Shape::Array)),
        (Action::Increment, item) => item.is_none_or(|item| item.stored.number().is_none()),
        (_, None) => false,
        (_, Some(item)) => {
            let at = Address { key: change.key.clone(), kind: Kind::Json, field: item.name().into() };
            is_later(&at, &document.cell(&at.field)?)
        }
    })
}
