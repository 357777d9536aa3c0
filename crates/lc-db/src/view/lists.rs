//! Reading lists.

use bytes::Bytes;
use lc_crdt::Kind;

use super::{View, text_of};
use crate::Error;
use crate::lists::{BEHIND_ALL, End};

/// A callback for one element: its place and its value; true continues.
type Visit<'a> = dyn FnMut(&[u8], Bytes) -> bool + 'a;

impl View<'_> {
    /// Visits the elements of a list from one end, without the first `skip` of them, until `visit` returns false. A missing key has no elements;
    /// `WRONGTYPE` if the key has another kind.
    pub fn each_listed(&self, key: &[u8], end: End, skip: u64, visit: &mut Visit<'_>) -> Result<(), Error> {
        self.each_named_behind(key, Kind::List, (b"", BEHIND_ALL), (end == End::Right, skip), &mut |place, cell| {
            visit(place, cell.visible().map(text_of).unwrap_or_default())
        })
    }

    /// The place and the value of one element, by its position from the left. The list is walked from the nearer end.
    pub(crate) fn listed(&self, key: &[u8], position: u64) -> Result<Option<(Bytes, Bytes)>, Error> {
        self.listed_of(key, Kind::List, position)
    }

    /// The same for any ordered kind.
    pub(crate) fn listed_of(&self, key: &[u8], kind: Kind, position: u64) -> Result<Option<(Bytes, Bytes)>, Error> {
        let Some(from_right) = self.length(key, kind)?.checked_sub(position + 1) else { return Ok(None) };
        let start = if position <= from_right { (false, position) } else { (true, from_right) };
        let mut found = None;
        // No name is above these bytes: a stream's ids have 16.
        self.each_named_behind(key, kind, (b"", &[0xff; 17]), start, &mut |name, cell| {
            found = Some((Bytes::copy_from_slice(name), cell.visible().map(text_of).unwrap_or_default()));
            false
        })?;
        Ok(found)
    }
}
