//! Builds JSON values from cells in one pass. Both rows and ops have the content of a container before the container.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_crdt::document::{Role, Shape, Stored};
use lc_crdt::{Entry, Kind, Op};

use super::names::{Link, last_link, member_of, nested};
use super::text::Json;

/// The values that wait for their containers, by prefix.
#[derive(Default)]
pub struct Assembly(BTreeMap<Vec<u8>, Vec<Child>>);

struct Child {
    order: Bytes,
    name: Bytes,
    value: Json,
}

impl Assembly {
    /// Takes the ops of an entry in order, and gives each op that writes a command's argument the argument's whole text.
    /// The result is for [`super::Change::of`], and must not be applied.
    pub fn complete(&mut self, op: &mut Op) {
        let Op::Put { at, value, .. } = op else { return };
        let Some(stored) = (at.kind == Kind::Json).then(|| Stored::decode(value)).flatten() else { return };
        if stored.role == Role::Nested {
            self.add(&at.field, &stored);
        } else if let Some(link) = last_link(&at.field).filter(|_| stored.role.is_argument()) {
            *value = Stored { shape: Shape::Scalar, body: self.take(link, &stored).text(), ..stored }.encode();
        }
    }

    /// [`Assembly::complete`] for a whole entry.
    pub fn completed(mut entry: Entry) -> Entry {
        let mut assembly = Assembly::default();
        entry.ops.iter_mut().for_each(|op| assembly.complete(op));
        entry
    }

    /// Adds a cell whose content has been added. The elements of an array must come in order.
    pub(crate) fn add(&mut self, name: &[u8], stored: &Stored) {
        let Some(link) = last_link(name) else { return };
        let name = Bytes::copy_from_slice(member_of(link.step).unwrap_or_default());
        let child = Child { order: stored.order.clone(), name, value: self.take(link, stored) };
        match self.0.get_mut(link.prefix) {
            Some(children) => children.push(child),
            None => drop(self.0.insert(link.prefix.to_vec(), vec![child])),
        }
    }

    /// A value with the content that has been added for it.
    pub(crate) fn take(&mut self, link: Link<'_>, stored: &Stored) -> Json {
        let Some(generation) = stored.generation() else { return Json::Scalar(stored.body.clone()) };
        let mut children = self.0.remove(&nested(link.prefix, link.step, generation)).unwrap_or_default();
        if stored.shape == Shape::Array {
            return Json::Array(children.into_iter().map(|child| child.value).collect());
        }
        children.sort_by(|one, other| one.order.cmp(&other.order));
        Json::Object(children.into_iter().map(|child| (child.name, child.value)).collect())
    }
}
