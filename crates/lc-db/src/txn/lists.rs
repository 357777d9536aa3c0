//! Changing lists.

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::{Address, Kind, Op, StoredHead};

use super::Txn;
use crate::Error;
use crate::lists::{BEHIND_ALL, End, at_end, between};
use crate::view::{check_kind, text_of};

/// Most pops take one element.
type Places = smallvec::SmallVec<Bytes, 1>;

impl Txn<'_> {
    /// Pushes an element at one end of a list.
    pub fn push(&mut self, key: &[u8], end: End, value: &[u8]) -> Result<(), Error> {
        self.push_all(key, end, &[value]).map(drop)
    }

    /// Pushes at least one element at one end of a list, and returns its length. If one is refused, none is pushed.
    pub(crate) fn push_all(&mut self, key: &[u8], end: End, values: &[&[u8]]) -> Result<u64, Error> {
        self.check_storable(key, Kind::List, values.iter().map(|&value| (b"".as_slice(), value)))?;
        let mut length = 0;
        for value in values {
            self.charge_value(value)?;
            let field = at_end(end, self.stamp.hlc, self.stamp.dot, self.ops.len()).into();
            let stored = self.prepare(key)?;
            check_kind(&stored.head, Kind::List)?;
            // The place is new, so there is no element to replace.
            length = stored.head.length(Kind::List) + 1;
            let at = Address { key: Bytes::copy_from_slice(key), kind: Kind::List, field };
            let value = Bytes::copy_from_slice(value);
            self.emit_on(stored, Op::Put { at, value, expires_ms: None, resets: Vec::new() })?;
        }
        Ok(length)
    }

    /// Inserts an element between two neighbours, given by their places.
    pub(crate) fn insert_between(&mut self, key: &[u8], left: &[u8], right: &[u8], value: &[u8]) -> Result<(), Error> {
        let place = between(left, right, self.stamp.dot, self.ops.len()).ok_or(Error::caller(
            "too many nested insertions at this position of the list; COPY the list to renumber its elements",
        ))?;
        self.put_element(key, Kind::List, &place, value).map(drop)
    }

    /// Removes up to `count` elements from one end of a list; returns them in the order in which they leave.
    pub(crate) fn pop(&mut self, key: &[u8], end: End, count: usize) -> Result<Vec<Bytes>, Error> {
        let (stored, view) = (StoredHead::read(self.rows, key)?, self.view());
        let (mut values, mut places, mut full) = (Vec::new(), Places::new(), Ok(()));
        if !view.is_live(key, &stored.head)? {
            return Ok(values);
        }
        check_kind(&stored.head, Kind::List)?;
        // The values go into the reply, and not into the entry.
        let capacity = crate::Capacity::for_reply(self.bounds);
        if count > 0 {
            view.each_cell((key, Kind::List), b"".as_slice()..BEHIND_ALL, end == End::Right, &mut |place, cell| {
                let value = cell.visible().map(text_of).unwrap_or_default();
                full = capacity.take(value.len());
                values.push(value);
                places.push(Bytes::copy_from_slice(place));
                full.is_ok() && values.len() < count
            })?;
        }
        full?;
        self.remove_listed(key, stored, places)?;
        Ok(values)
    }

    /// Removes neighbouring elements from either end of a list. The caller has just read the head and the places.
    fn remove_listed(&mut self, key: &[u8], stored: StoredHead, places: Places) -> Result<(), Error> {
        if let [one, .., other] = places.as_slice()
            && places.len() > REMOVED_SINGLY_MAX
        {
            return self.remove_places(key, one.min(other).clone(), [one.max(other).as_ref(), &[0]].concat().into());
        }
        let removes_all = places.len() as u64 >= stored.head.length(Kind::List);
        let at = |field| Address { key: Bytes::copy_from_slice(key), kind: Kind::List, field };
        // Elements of lists have no increments to reset.
        let mut ops = places.into_iter().map(|place| Op::Remove { at: at(place), resets: Vec::new() });
        let Some(first) = ops.next() else { return Ok(()) };
        self.emit_on(stored, first)?;
        ops.try_for_each(|op| self.emit(op))?;
        if removes_all { self.end_empty(key) } else { Ok(()) }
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
