//! Reading streams.

use bytes::Bytes;
use lc_crdt::{
    Cell, CountedRange, Counts, Kind, element_of, element_prefix, last_id, last_late, late_behind, place_of_late,
};

use super::{View, text_of};
use crate::Error;
use crate::streams::{GroupNames, Id, Pending, REMOVED, Removed};

/// A callback for one entry; true continues.
type Visit<'a> = dyn FnMut(Id, Cell) -> bool + 'a;

impl View<'_> {
    /// Visits the elements of an ordered kind whose names are from one to another, left out, until `visit` returns false.
    pub(crate) fn each_named(
        &self,
        key: &[u8],
        kind: Kind,
        (from, to): (&[u8], &[u8]),
        is_back: bool,
        visit: &mut dyn FnMut(&[u8], Cell) -> bool,
    ) -> Result<(), Error> {
        self.each_named_behind(key, kind, (from, to), (is_back, 0), visit)
    }

    /// The same without the first `skip` of them, which are not even decoded.
    pub(super) fn each_named_behind(
        &self,
        key: &[u8],
        kind: Kind,
        (from, to): (&[u8], &[u8]),
        (is_back, mut skip): (bool, u64),
        visit: &mut dyn FnMut(&[u8], Cell) -> bool,
    ) -> Result<(), Error> {
        if self.head_of_kind(key, kind)?.is_none() {
            return Ok(());
        }
        let prefix = element_prefix(key, kind);
        let (from, to) = ([prefix.as_slice(), from].concat(), [prefix.as_slice(), to].concat());
        let mut bad = None;
        let mut each = |row: &[u8], bytes: &Bytes| {
            if skip > 0 {
                skip -= 1;
                return true;
            }
            let cell = Cell::decode(bytes.clone()).map_err(|malformed| bad = Some(malformed));
            cell.is_ok_and(|cell| visit(element_of(row, prefix.len()).1, cell))
        };
        match is_back {
            false => self.rows.scan(&from, &to, &mut each)?,
            true => self.rows.scan_back(&from, &to, &mut each)?,
        }
        bad.map_or(Ok(()), |malformed| Err(Error::Rows(malformed.into())))
    }

    /// Visits the entries of a stream by their ids, both ends included.
    pub(crate) fn each_entry(
        &self,
        key: &[u8],
        (from, to): (Id, Id),
        is_back: bool,
        visit: &mut Visit<'_>,
    ) -> Result<(), Error> {
        let past = [to.bytes().as_slice(), &[0]].concat();
        self.each_named(key, Kind::Stream, (&from.bytes(), &past), is_back, &mut |id, cell| visit(Id::of(id), cell))
    }

    /// Visits the entries behind one of them in the order in which they came here: by id, but for those from other regions that came late.
    pub(crate) fn each_arrived(&self, key: &[u8], after: Id, visit: &mut Visit<'_>) -> Result<(), Error> {
        self.each_behind(key, &self.place_of(key, after)?, visit)
    }

    /// The place of an entry in the order of arrival.
    pub(crate) fn place_of(&self, key: &[u8], id: Id) -> Result<Vec<u8>, Error> {
        Ok(place_of_late(self.rows, key, &id.bytes())?.map_or_else(|| id.bytes().to_vec(), Vec::from))
    }

    /// The same from a place in the order of arrival. An id is one, too: all entries with higher ids stand behind it.
    pub(crate) fn each_behind(&self, key: &[u8], place: &[u8], visit: &mut Visit<'_>) -> Result<(), Error> {
        if self.head_of_kind(key, Kind::Stream)?.is_none() {
            return Ok(());
        }
        let mut place = place.to_vec();
        loop {
            let late = late_behind(self.rows, key, &place, LATE_AT_ONCE)?;
            for late in &late {
                if !self.each_punctual(key, (Id::leading(&place), Id::leading(&late.place)), visit)? {
                    return Ok(());
                }
                let cell = self.element_unchecked(key, Kind::Stream, &late.id)?;
                if cell.is_some_and(|cell| !visit(Id::of(&late.id), cell)) {
                    return Ok(());
                }
                place = late.place.to_vec();
            }
            if late.len() < LATE_AT_ONCE {
                // A late entry stands behind a higher id than its own, so none is among the remaining ones.
                let Some(next) = Id::leading(&place).next() else { return Ok(()) };
                return self.each_entry(key, (next, Id::MAX), false, visit);
            }
        }
    }

    /// Visits the entries behind one id and up to another that did not come late. Returns whether `visit` wants more.
    fn each_punctual(&self, key: &[u8], (after, to): (Id, Id), visit: &mut Visit<'_>) -> Result<bool, Error> {
        let Some(from) = after.next().filter(|from| *from <= to) else { return Ok(true) };
        let mut goes_on = Ok(true);
        self.each_entry(key, (from, to), false, &mut |id, cell| {
            goes_on = place_of_late(self.rows, key, &id.bytes()).map(|late| late.is_some() || visit(id, cell));
            goes_on == Ok(true)
        })?;
        Ok(goes_on?)
    }

    /// The highest id that a stream has or had.
    pub(crate) fn last_id(&self, key: &[u8]) -> Result<Id, Error> {
        match self.head_of_kind(key, Kind::Stream)? {
            Some(_) => Ok(Id::of(&last_id(self.rows, key)?)),
            None => Ok(Id::default()),
        }
    }

    /// The id of the entry that came here last: a reader that goes on from it gets only new ones.
    pub(crate) fn last_arrived(&self, key: &[u8]) -> Result<Id, Error> {
        let last = self.last_id(key)?;
        let late = last_late(self.rows, key)?.filter(|late| Id::leading(&late.place) == last);
        Ok(late.map_or(last, |late| Id::of(&late.id)))
    }

    /// True if every entry that arrived after this one has a higher id.
    pub(crate) fn is_past_late_entries(&self, key: &[u8], id: Id) -> Result<bool, Error> {
        Ok(last_late(self.rows, key)?.is_none_or(|late| Id::leading(&late.place) < id))
    }

    /// The counts of a stream's entries that are gone.
    pub(crate) fn removed(&self, key: &[u8]) -> Result<Removed, Error> {
        Ok(self.of_group(key, REMOVED)?.map(Removed::decode).unwrap_or_default())
    }

    /// How many entries were ever added to a stream up to a group's position `id`, and how many it has behind that.
    pub(crate) fn entries_around(&self, key: &[u8], names: &GroupNames, id: Id) -> Result<(i64, i64), Error> {
        let mut before = 0;
        self.each_entry(key, (Id::default(), id), false, &mut |_, _| {
            before += 1;
            before < FEW_ENTRIES
        })?;
        let behind = if before < FEW_ENTRIES {
            self.length(key, Kind::Stream)?.saturating_sub(before)
        } else {
            let (owner, from) = (&names.group(), &[id.bytes().as_slice(), &[0]].concat());
            let range = CountedRange { key, kind: Kind::Stream, owner, from, to: &[0xff; 17], class_of: one_class };
            range.count(self.rows)?.values().sum()
        };
        Ok((self.entries_added(key)? - behind as i64, behind as i64))
    }

    /// The number of pending entries of each consumer of a group that has any.
    pub(crate) fn pending_counts(&self, key: &[u8], names: &GroupNames) -> Result<Counts, Error> {
        self.count_of_group(key, names.span(3, 4), |row| {
            let value = Cell::decode(row.clone()).ok().and_then(|cell| cell.visible()).map(text_of);
            Pending::decode(value.unwrap_or_default()).consumer
        })
    }

    pub(crate) fn consumer_count(&self, key: &[u8], names: &GroupNames) -> Result<u64, Error> {
        Ok(self.count_of_group(key, names.span(4, 5), one_class)?.values().sum())
    }

    fn count_of_group(
        &self,
        key: &[u8],
        (from, to): (Vec<u8>, Vec<u8>),
        class_of: fn(&Bytes) -> Bytes,
    ) -> Result<Counts, Error> {
        if self.head_of_kind(key, Kind::Group)?.is_none() {
            return Ok(Counts::new());
        }
        Ok(CountedRange { key, kind: Kind::Group, owner: b"", from: &from, to: &to, class_of }.count(self.rows)?)
    }

    /// Visits the pending entries of one consumer. The scan ends at its last one, so a consumer that has none costs nothing.
    pub(crate) fn each_pending_of(
        &self,
        key: &[u8],
        (names, consumer): (&GroupNames, &[u8]),
        ids: (Id, Id),
        visit: &mut dyn FnMut(Id, Pending) -> bool,
    ) -> Result<(), Error> {
        let Some(mut left) = self.pending_counts(key, names)?.remove(consumer) else { return Ok(()) };
        self.each_pending(key, names, ids, &mut |id, pending| {
            if pending.consumer != consumer {
                return true;
            }
            left -= 1;
            visit(id, pending) && left > 0
        })
    }

    /// The first or the last pending entry of a group.
    pub(crate) fn pending_edge(&self, key: &[u8], names: &GroupNames, is_last: bool) -> Result<Option<Id>, Error> {
        let ((from, to), mut found) = (names.span(3, 4), None);
        self.each_named(key, Kind::Group, (&from, &to), is_last, &mut |name, _| {
            found = Some(Id::of(names.rest(name)));
            false
        })?;
        Ok(found)
    }

    /// How many entries were ever added to a stream.
    pub(crate) fn entries_added(&self, key: &[u8]) -> Result<i64, Error> {
        let added = self.length(key, Kind::Stream)?.saturating_add(self.removed(key)?.count);
        Ok(i64::try_from(added).unwrap_or(i64::MAX))
    }

    /// A value that is stored for the groups of a stream.
    pub(crate) fn of_group(&self, key: &[u8], name: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(self.element(key, Kind::Group, name)?.and_then(|cell| cell.visible()).map(text_of))
    }

    /// The entries of a group that were given out and not acknowledged, from one id on, until `visit` returns false.
    pub(crate) fn each_pending(
        &self,
        key: &[u8],
        names: &GroupNames,
        (from, to): (Id, Id),
        visit: &mut dyn FnMut(Id, Pending) -> bool,
    ) -> Result<(), Error> {
        let span = (names.pending(from), [names.pending(to).as_slice(), &[0]].concat());
        self.each_named(key, Kind::Group, (&span.0, &span.1), false, &mut |name, cell| {
            let value = cell.visible().map(text_of).unwrap_or_default();
            visit(Id::of(names.rest(name)), Pending::decode(value))
        })
    }
}

fn one_class(_: &Bytes) -> Bytes {
    Bytes::new()
}

/// The lag of a group that has read fewer entries follows from the stream's length.
const FEW_ENTRIES: u64 = 128;
/// Late entries that are looked up together.
const LATE_AT_ONCE: usize = 32;
