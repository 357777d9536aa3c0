//! Changing lists.

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::{Address, Kind, Op};

use super::Txn;
use crate::Error;
use crate::lists::{BEHIND_ALL, End, at_end, between};

impl Txn<'_> {
    /// Pushes an element at one end of a list. The caller has checked key and value with [`Txn::check_elements`].
    pub fn push(&mut self, key: &[u8], end: End, value: &[u8]) -> Result<(), Error> {
        let place = at_end(end, self.stamp.hlc, self.stamp.dot, self.ops.len());
        self.put_element(key, Kind::List, &place, value).map(drop)
    }

    /// Inserts an element between two neighbours, given by their places.
    pub(crate) fn insert_between(&mut self, key: &[u8], left: &[u8], right: &[u8], value: &[u8]) -> Result<(), Error> {
        let place = between(left, right, self.stamp.dot, self.ops.len()).ok_or(Error::caller(
            "too many nested insertions at this position of the list; COPY the list to renumber its elements",
        ))?;
        self.put_element(key, Kind::List, &place, value).map(drop)
    }

    /// Removes neighbouring elements of a list, whose places the caller has just read, from either end.
    pub(crate) fn remove_listed(&mut self, key: &[u8], places: Vec<Bytes>) -> Result<(), Error> {
        let Some((one, other)) = places.first().zip(places.last()) else { return Ok(()) };
        if places.len() > REMOVED_SINGLY_MAX {
            return self.remove_places(key, one.min(other).clone(), [one.max(other).as_ref(), &[0]].concat().into());
        }
        for field in places {
            // Elements of lists have no increments to reset.
            let at = Address { key: Bytes::copy_from_slice(key), kind: Kind::List, field };
            self.emit(Op::Remove { at, resets: Vec::new() })?;
        }
        self.end_empty(key)
    }

    /// Removes all elements of a list but those from one place to another, both included.
    pub(crate) fn keep_listed(&mut self, key: &[u8], first: &[u8], last: &[u8]) -> Result<(), Error> {
        let (is_first, is_last) = self.are_ends(key, first, last)?;
        if !is_first {
            self.remove_places(key, Bytes::new(), Bytes::copy_from_slice(first))?;
        }
        if !is_last {
            self.remove_places(key, [last, &[0]].concat().into(), Bytes::from_static(BEHIND_ALL))?;
        }
        Ok(())
    }

    fn are_ends(&self, key: &[u8], first: &[u8], last: &[u8]) -> Result<(bool, bool), Error> {
        let is_at = |end: End, place: &[u8]| {
            let mut is_at = false;
            self.view().each_listed(key, end, 0, &mut |found, _| {
                is_at = found == place;
                false
            })?;
            Ok::<bool, Error>(is_at)
        };
        Ok((is_at(End::Left, first)?, is_at(End::Right, last)?))
    }

    fn remove_places(&mut self, key: &[u8], from: Bytes, to: Bytes) -> Result<(), Error> {
        self.prepare(key)?;
        self.emit(Op::RemoveSpan { key: Bytes::copy_from_slice(key), kind: Kind::List, from, to })?;
        self.end_empty(key)
    }

    /// Refuses elements of a kind that some node of the cluster cannot read yet.
    pub(super) fn check_known(&self, kind: Kind) -> Result<(), Error> {
        if !kind.is_ordered() || self.level >= Level::LISTS {
            return Ok(());
        }
        Err(Error::NotYet(
            "lists and streams can be written once every node of the cluster runs this release".to_owned(),
        ))
    }
}

/// Up to so many popped elements have an op each, by which another region counts those that it has given out as well. More take one op together.
const REMOVED_SINGLY_MAX: usize = 100;
