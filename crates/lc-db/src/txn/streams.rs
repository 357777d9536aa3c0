//! Changing streams and their groups.

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::{Cell, Kind, LAST_ID, Op, count_rows, element_prefix};

use super::Txn;
use crate::Error;
use crate::streams::position::{Position, cursor_epoch};
use crate::streams::{GroupNames, Id, Pending, REMOVED, Removed, moment, packed};
use crate::view::text_of;

/// Which entries of a stream stay.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kept {
    /// The last ones, so many.
    Last(u64),
    /// Those from this id on.
    From(Id),
}

impl<'a> Txn<'a> {
    /// The region in which the write is executed.
    #[inline]
    pub fn in_region(mut self, region: &'a str) -> Txn<'a> {
        self.region = region;
        self
    }

    /// An id behind the last one that no other region makes, at the write's time if that is late enough.
    pub(crate) fn new_id(&self, last: Id) -> Option<Id> {
        let (hlc, replica) = (self.stamp.hlc, self.stamp.dot.replica);
        Some(Id::own(hlc.ms(), hlc.0 & 0xffff, replica)).max(last.next_own(replica))
    }

    /// The same within a millisecond that the client has chosen. A home has no other writer beside it, and counts from 0 as Redis does.
    pub(crate) fn new_id_at(&self, key: &[u8], ms: u64, last: Id) -> Option<Id> {
        let replica = self.stamp.dot.replica;
        let id = match self.has_home(key) {
            true => Some(Id { ms, seq: 0 }).max(last.next()),
            false => Some(Id::own(ms, 0, replica)).max(last.next_own(replica)),
        };
        id.filter(|id| id.ms == ms)
    }

    /// Adds an entry; the caller has checked key, id and sizes.
    pub(crate) fn add_entry(&mut self, key: &[u8], id: Id, texts: &[&[u8]]) -> Result<(), Error> {
        self.put_element(key, Kind::Stream, &id.bytes(), &packed(texts)).map(drop)
    }

    /// Whether an entry is pending in a group, or still to be delivered to it in this region.
    pub(crate) fn is_unacknowledged(
        &self,
        (key, names): (&[u8], &GroupNames),
        began: Id,
        id: Id,
    ) -> Result<bool, Error> {
        let view = self.view();
        let cell = view.element(key, Kind::Stream, &id.bytes())?;
        let writer = cell.as_ref().and_then(Cell::winner).map(crate::streams::writer_of);
        let mut position = Position::read(&view, (key, names), began, (self.catalogue, self.region))?;
        let is_undelivered = position.is_before(id) || writer.is_some_and(|it| position.advance(it, id));
        Ok(is_undelivered || view.of_group(key, &names.pending(id))?.is_some())
    }

    /// Removes an entry. The stream stays, even if it was the last one.
    pub(crate) fn remove_entry(&mut self, key: &[u8], id: Id) -> Result<bool, Error> {
        if self.view().element(key, Kind::Stream, &id.bytes())?.is_none() {
            return Ok(false);
        }
        self.keep_last_id(key, id)?;
        self.count_removed(key, 1, id)?;
        self.remove_element(key, Kind::Stream, &id.bytes())
    }

    /// Notes the last id of a stream whose entries up to this id are about to be removed.
    fn keep_last_id(&mut self, key: &[u8], removed: Id) -> Result<(), Error> {
        let last = self.view().last_id(key)?;
        if removed < last {
            return Ok(());
        }
        self.set_last_id(key, last)
    }

    pub(crate) fn set_last_id(&mut self, key: &[u8], last: Id) -> Result<(), Error> {
        self.put_element(key, Kind::Group, LAST_ID, &last.bytes()).map(drop)
    }

    fn count_removed(&mut self, key: &[u8], more: u64, deleted: Id) -> Result<(), Error> {
        let Removed { count, deleted_max } = self.view().removed(key)?;
        self.set_removed(key, Removed { count: count.saturating_add(more), deleted_max: deleted_max.max(deleted) })
    }

    pub(crate) fn set_removed(&mut self, key: &[u8], removed: Removed) -> Result<(), Error> {
        self.put_of_group(key, REMOVED, &removed.encode()).map(drop)
    }

    /// Removes at most `limit` entries from the beginning; returns how many.
    pub(crate) fn trim(&mut self, key: &[u8], kept: Kept, limit: u64) -> Result<u64, Error> {
        let length = self.view().length(key, Kind::Stream)?;
        let removed = match kept {
            Kept::Last(count) => length.saturating_sub(count),
            Kept::From(from) => {
                let prefix = element_prefix(key, Kind::Stream);
                let before = prefix.clone()..[prefix.as_slice(), &from.bytes()].concat();
                count_rows(self.rows, &prefix, &before, length)?.min(length)
            }
        };
        let removed = removed.min(limit);
        if removed == 0 {
            return Ok(0);
        }
        let first_kept = self.view().listed_of(key, Kind::Stream, removed)?.map(|(id, _)| id);
        if first_kept.is_none() {
            self.keep_last_id(key, Id::MAX)?;
        }
        self.count_removed(key, removed, Id::default())?;
        let to = first_kept.unwrap_or_else(|| vec![0xff; 17].into());
        self.prepare(key)?;
        let (key, from) = (Bytes::copy_from_slice(key), Bytes::new());
        self.emit(Op::RemoveSpan { key, kind: Kind::Stream, from, to })?;
        Ok(removed)
    }

    /// Stores a value for the groups of a stream.
    pub(crate) fn put_of_group(&mut self, key: &[u8], name: &[u8], value: &[u8]) -> Result<bool, Error> {
        self.put_element(key, Kind::Group, name, value)
    }

    /// Removes what is stored between two names.
    pub(crate) fn remove_of_group(&mut self, key: &[u8], (from, to): (Vec<u8>, Vec<u8>)) -> Result<(), Error> {
        self.prepare(key)?;
        let key_bytes = Bytes::copy_from_slice(key);
        self.emit(Op::RemoveSpan { key: key_bytes, kind: Kind::Group, from: from.into(), to: to.into() })?;
        self.end_empty(key)
    }

    /// Notes that a consumer has asked for something; returns whether it is new.
    pub(crate) fn see_consumer(&mut self, key: &[u8], names: &GroupNames, consumer: &[u8]) -> Result<bool, Error> {
        let now = moment(self.now_ms());
        let is_new = self.put_of_group(key, &names.consumer(consumer), &now)?;
        if is_new {
            self.note_new_consumer(key);
        }
        Ok(is_new)
    }

    /// Gives a consumer up to `count` entries that its group has not given out yet.
    pub(crate) fn give_out(
        &mut self,
        key: &[u8],
        names: &GroupNames,
        (consumer, count): (&[u8], usize),
        is_noted: bool,
    ) -> Result<Vec<(Id, Bytes)>, Error> {
        let Some(began) = self.view().of_group(key, &names.group())? else { return Ok(Vec::new()) };
        let replica = self.stamp.dot.replica;
        let (place, epoch) = (names.place(replica.node().0), cursor_epoch(self.catalogue, key, replica));
        let cursor = self.view().of_group(key, &place)?.filter(|cursor| cursor.get(16..) == Some(&epoch));
        let began = Id::of(&began);
        let view = self.view();
        // Read at the first entry, so that polling an idle stream stays cheap.
        let mut position = None;
        let (mut given, mut last, mut is_mark_due) = (Vec::new(), began, false);
        let mut give = |id: Id, cell: Cell| {
            let Some(latest) = cell.winner() else { return true };
            let read = || Position::read(&view, (key, names), began, (self.catalogue, self.region));
            let Ok(position) = position.get_or_insert_with(read) else { return false };
            (last, is_mark_due) = (id, is_mark_due || is_milestone(id));
            if position.advance(crate::streams::writer_of(latest), id) {
                given.push((id, cell.visible().map(text_of).unwrap_or_default()));
            }
            given.len() < count
        };
        let start = match cursor {
            Some(cursor) => view.place_of(key, Id::leading(&cursor))?,
            // A group begins by id, which is the same in every region, as the order of arrival is not.
            None => began.bytes().to_vec(),
        };
        view.each_behind(key, &start.max(self.low_water_mark(key, names)?.bytes().to_vec()), &mut give)?;
        drop(view);
        let Some(position) = position.transpose()? else { return Ok(given) };
        // Stored even if every entry was skipped, so that the next read does not scan them again.
        self.put_of_group(key, &place, &[last.bytes().as_slice(), &epoch].concat())?;
        for (name, id) in position.changes(names) {
            self.put_of_group(key, &name, &id.bytes())?;
        }
        if is_mark_due {
            self.raise_low_water_mark(key, names, last)?;
        }
        if is_noted {
            let pending = Pending { given_ms: self.now_ms(), count: 1, consumer: Bytes::copy_from_slice(consumer) };
            let value = pending.encode();
            given.iter().try_for_each(|(id, _)| self.put_of_group(key, &names.pending(*id), &value).map(drop))?;
        }
        Ok(given)
    }

    /// The id after which a new primary, whose cursor is missing or old, starts looking for undelivered entries.
    fn low_water_mark(&self, key: &[u8], names: &GroupNames) -> Result<Id, Error> {
        let mark = if self.has_home(key) { self.view().of_group(key, &names.low_water_mark())? } else { None };
        Ok(mark.map_or(Id::default(), |mark| Id::of(&mark)))
    }

    /// Records that every entry up to the cursor `last` is delivered. Only a primary knows that no other region has more of them.
    fn raise_low_water_mark(&mut self, key: &[u8], names: &GroupNames, last: Id) -> Result<(), Error> {
        let is_known = self.catalogue.is_some_and(|tables| tables.level() >= Level::HANDOVER);
        if is_known && self.has_home(key) && self.view().is_past_late_entries(key, last)? {
            self.put_of_group(key, &names.low_water_mark(), &last.bytes())?;
        }
        Ok(())
    }

    fn has_home(&self, key: &[u8]) -> bool {
        self.tables.is_some_and(|tables| tables.primary(key) != Ok(lc_policy::Primary::Anybody))
    }
}

/// True for about one id in 128, however the ids are spaced. Raising the low-water mark at every delivery would add an op to each.
fn is_milestone(id: Id) -> bool {
    const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;
    (id.ms.wrapping_mul(SPREAD) ^ id.seq).wrapping_mul(SPREAD) >> 57 == 0
}
