//! Joins values and choices of expiry: a value stands if every side either has it or has not applied its write.

use lc_core::{Dot, VersionVector};

use super::count;
use crate::{Cell, ExpirySibling, Sibling};

/// Joins the cells of all sides. Returns the cell, and whether its increments are exact.
pub(super) fn join(sides: &[(&VersionVector, &Cell)]) -> (Cell, bool) {
    let siblings: Vec<_> = sides.iter().map(|(applied, cell)| (*applied, cell.siblings.as_slice())).collect();
    let counts: Vec<_> = sides.iter().map(|(applied, cell)| (*applied, cell.counts.as_slice())).collect();
    let (counts, certain) = count::join(&counts);
    (Cell { siblings: standing(&siblings), counts }, certain)
}

/// An item left by one write. It is the same on every replica, except for marks that later writes set on it.
pub(super) trait Dotted: Clone {
    fn dot(&self) -> Dot;

    /// Whether both are copies of one item.
    fn is_same(&self, other: &Self) -> bool {
        self.dot() == other.dot()
    }

    /// Takes over the marks that another replica has set on the item.
    fn note(&mut self, other: &Self);
}

impl Dotted for Sibling {
    fn dot(&self) -> Dot {
        self.dot
    }

    fn note(&mut self, other: &Sibling) {
        if other.expiry_replaced {
            self.expiry_replaced = true;
            self.expires_ms = None;
        }
    }
}

impl Dotted for ExpirySibling {
    fn dot(&self) -> Dot {
        self.dot
    }

    fn is_same(&self, other: &ExpirySibling) -> bool {
        self.dot == other.dot && self.class() == other.class()
    }

    fn note(&mut self, _other: &ExpirySibling) {}
}

/// The items that stand after the join. Each side's items must be sorted by dot, and so is the result. The items of
/// one write keep their order.
pub(super) fn standing<T: Dotted>(sides: &[(&VersionVector, &[T])]) -> Vec<T> {
    let mut found: Vec<T> = sides.iter().flat_map(|(_, items)| items.iter().cloned()).collect();
    found.sort_by_key(T::dot);
    let mut standing: Vec<T> = Vec::with_capacity(found.len());
    for item in found {
        let mut of_write = standing.iter_mut().rev().take_while(|kept| kept.dot() == item.dot());
        match of_write.find(|kept| kept.is_same(&item)) {
            Some(kept) => kept.note(&item),
            None => standing.push(item),
        }
    }
    standing.retain(|item| sides.iter().all(|(applied, items)| agrees(applied, items, item)));
    standing
}

/// Whether a side has not seen the write's value replaced.
fn agrees<T: Dotted>(applied: &VersionVector, items: &[T], item: &T) -> bool {
    let first = items.partition_point(|own| own.dot() < item.dot());
    let mut of_write = items[first..].iter().take_while(|own| own.dot() == item.dot());
    !applied.covers(item.dot()) || of_write.any(|own| own.is_same(item))
}
