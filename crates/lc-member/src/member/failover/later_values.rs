//! Whether replaying a stranded write would overwrite data that was written after it.

use std::collections::{BTreeMap, VecDeque};

use lc_core::{Dot, Hlc};
use lc_crdt::{
    Address, Cell, Entry, Head, Kind, Number, Op, Reset, Rows, element_of, element_prefix, element_row, head_row,
};
use lc_db::View;

use crate::member::storage::records::Records;
use crate::{Error, Member};

/// The replays that a node has requested. Their values count as written at the time of their stranded writes.
#[derive(Default)]
pub struct ReplayHistory {
    by_dot: BTreeMap<Dot, ReplayedWrite>,
    /// The replays that have not arrived here, each with the key of its stored reply.
    awaited: VecDeque<(Vec<u8>, ReplayedWrite)>,
}

/// A stranded write that was replayed.
#[derive(Clone, Copy)]
pub struct ReplayedWrite {
    /// The time of the stranded write.
    pub hlc: Hlc,
    /// Whether it may have added to later increments. A counter keeps only the dot of each replica's last one.
    pub hides_increments: bool,
}

impl ReplayHistory {
    /// Records a replay before it is executed. `reply_key` is the key under which it will store its reply.
    pub fn begin(&mut self, reply_key: Vec<u8>, write: ReplayedWrite) {
        self.awaited.retain(|(key, _)| *key != reply_key);
        self.awaited.truncate(AWAITED_MAX - 1);
        self.awaited.push_front((reply_key, write));
    }

    /// The entry that has stored a reply, if the member has it.
    pub fn dot_of_reply(member: &Member, reply_key: &[u8]) -> Result<Option<Dot>, Error> {
        let head = head_of(&member.records, reply_key)?;
        let mut dots = head.iter().flat_map(|head| &head.string.siblings).map(|reply| reply.dot);
        Ok(dots.find(|dot| !member.tables.is_discarded(reply_key, *dot)))
    }

    fn find_dots(&mut self, member: &Member) -> Result<(), Error> {
        for at in (0..self.awaited.len()).rev() {
            if let Some(dot) = Self::dot_of_reply(member, &self.awaited[at].0)? {
                self.by_dot.extend(self.awaited.remove(at).map(|(_, write)| (dot, write)));
            }
        }
        while self.by_dot.len() > REMEMBERED_MAX {
            self.by_dot.pop_first();
        }
        Ok(())
    }

    /// The replay that has this dot, unless its write followed the stranded `entry`.
    fn earlier_replay(&self, entry: &Entry, dot: Dot) -> Option<&ReplayedWrite> {
        self.by_dot.get(&dot).filter(|write| write.hlc <= entry.hlc)
    }

    fn is_unseen(&self, entry: &Entry, hlc: Hlc, dot: Dot) -> bool {
        // Only a remote node's write is listed with dependencies. It may be younger than values that it has not seen.
        let is_unseen = if entry.deps.is_empty() { hlc > entry.hlc } else { !entry.stamp().saw(dot) };
        is_unseen && self.earlier_replay(entry, dot).is_none()
    }

    /// Whether a cell has a value that an op of a stranded `entry` had not seen.
    fn is_later(&self, op: &Op, entry: &Entry, at: &Address, cell: &Cell) -> bool {
        // An increment has no timestamp. The entry saw it if it is the same node's, or if the op resets it.
        let was_seen = |replica, seq| {
            replica == entry.dot.replica && seq < entry.dot.seq
                || resets_at(op, at).any(|reset| reset.replica == replica && reset.seq >= seq)
                || self.earlier_replay(entry, Dot::new(replica, seq)).is_some_and(|write| !write.hides_increments)
        };
        cell.siblings.iter().any(|sibling| self.is_unseen(entry, sibling.hlc, sibling.dot))
            || cell.counts.iter().any(|count| count.seq > count.cut_seq && !was_seen(count.replica, count.seq))
    }

    fn has_later_expiry(&self, records: &Records, key: &[u8], entry: &Entry) -> Result<bool, Error> {
        let expiries = head_of(records, key)?.map(|head| head.expiry).unwrap_or_default();
        let mut of_key = expiries.iter().filter(|it| !it.is_field_timer() && it.carried().is_none());
        Ok(of_key.any(|expiry| self.is_unseen(entry, expiry.hlc, expiry.dot)))
    }

    /// Whether an op of a stranded `entry` would replace or remove a value that the entry had not seen. A later deletion
    /// leaves nothing behind, and so is not noticed.
    pub fn would_overwrite(&mut self, member: &Member, op: &Op, entry: &Entry) -> Result<bool, Error> {
        self.find_dots(member)?;
        let is_later = |at: &Address, cell: &Cell| self.is_later(op, entry, at, cell);
        if let Some(change) = lc_db::json::Change::of(op) {
            // An unreadable document may have later values.
            return Ok(lc_db::json::would_overwrite(&member.records, &change, &is_later).unwrap_or(true));
        }
        match op {
            // Increments add up, so they never overwrite later writes.
            Op::Add { .. } => Ok(false),
            // Registers only rise.
            Op::Put { at, .. } if at.kind == Kind::Registers => Ok(false),
            // Later bits are in other cells, and so is a later value of a field.
            Op::Put { at, .. } if at.kind.combines_values() => has_cell(&member.records, &at.key, &is_later),
            Op::Put { at, .. } | Op::PutOver { at, .. } | Op::Collapse { at, .. } | Op::Remove { at, .. }
                if at.kind != Kind::String =>
            {
                // Writing a field removes its expiry.
                let field = lc_db::field_expiry_name(&at.field).into();
                let expiry = Address { key: at.key.clone(), kind: Kind::FieldExpiry, field };
                Ok(is_cell(&member.records, at, &is_later)?
                    || at.kind == Kind::Hash && is_cell(&member.records, &expiry, &is_later)?)
            }
            // SET, DEL and EXPIRE affect the whole key, whatever type it has by now.
            _ => op.key().map_or(Ok(false), |key| {
                Ok(self.has_later_expiry(&member.records, key, entry)? || has_cell(&member.records, key, &is_later)?)
            }),
        }
    }

    /// Whether an op of a stranded `entry` is an increment of a value that the entry had not seen.
    pub fn would_add_to_later(&mut self, member: &Member, op: &Op, entry: &Entry) -> Result<bool, Error> {
        let Op::Add { at, .. } = op else { return Ok(false) };
        self.find_dots(member)?;
        is_cell(&member.records, at, &|at, cell| self.is_later(op, entry, at, cell))
    }
}

/// Whether the command of an op would fail, because its key has another type or its counter is no number.
pub fn would_fail(member: &Member, op: &Op, now_ms: u64) -> Result<bool, lc_db::Error> {
    let view = View::new(&member.records, now_ms, 0);
    let (key, kind) = match op {
        Op::Put { at, .. } | Op::PutOver { at, .. } | Op::Collapse { at, .. } | Op::Remove { at, .. }
            if at.kind != Kind::String =>
        {
            (&at.key, at.kind)
        }
        Op::Add { at, .. } => (&at.key, at.kind),
        _ => return Ok(false),
    };
    if view.kind(key)?.is_some_and(|present| !present.is_shown_as(kind)) {
        return Ok(true);
    }
    let Op::Add { at, added } = op else { return Ok(false) };
    let value = match kind {
        Kind::String => view.string(key)?,
        Kind::Hash => view.field(key, &at.field)?,
        _ => None,
    };
    Ok(value.is_some_and(|text| match added.after.minus(added.before) {
        Number::Int(_) => Number::parse_int(&text).is_none(),
        _ => Number::parse_float(&text).is_none(),
    }))
}

fn head_of(records: &Records, key: &[u8]) -> Result<Option<Head>, Error> {
    records.get(&head_row(key))?.map(Head::decode).transpose().map_err(malformed)
}

/// Whether the cell at an address satisfies `is_wanted`.
fn is_cell(records: &Records, at: &Address, is_wanted: &dyn Fn(&Address, &Cell) -> bool) -> Result<bool, Error> {
    if at.kind == Kind::String {
        return Ok(head_of(records, &at.key)?.is_some_and(|head| is_wanted(at, &head.string)));
    }
    let row = records.get(&element_row(&at.key, at.kind, &at.field))?;
    Ok(row.map(Cell::decode).transpose().map_err(malformed)?.is_some_and(|cell| is_wanted(at, &cell)))
}

/// The increments at an address that an op has seen.
fn resets_at<'a>(op: &'a Op, at: &'a Address) -> impl Iterator<Item = &'a Reset> {
    let (own, of_elements) = match op {
        Op::Put { at: own, resets, .. } | Op::Collapse { at: own, resets, .. } | Op::Remove { at: own, resets }
            if own == at =>
        {
            (resets.as_slice(), [].as_slice())
        }
        Op::Delete { resets, .. } => ([].as_slice(), resets.as_slice()),
        _ => Default::default(),
    };
    own.iter().chain(of_elements.iter().filter(move |reset| reset.at == *at).map(|reset| &reset.reset))
}

fn malformed(source: lc_core::wire::Malformed) -> Error {
    Error::Malformed { what: "row", source }
}

/// A replay that fails or changes nothing stores no reply, and so never arrives.
const AWAITED_MAX: usize = 16;
/// About 10 MiB. The value of a forgotten replay counts as later, which loses nothing.
const REMEMBERED_MAX: usize = 200_000;

/// Whether the string or any element of a key satisfies `is_wanted`.
fn has_cell(records: &Records, key: &bytes::Bytes, is_wanted: &dyn Fn(&Address, &Cell) -> bool) -> Result<bool, Error> {
    let Some(head) = head_of(records, key)? else {
        return Ok(false);
    };
    let mut found = Ok(is_wanted(&Address::string(key.clone()), &head.string));
    for kind in Kind::COLLECTIONS.into_iter().filter(|kind| head.length(*kind) > 0) {
        let from = element_prefix(key, kind);
        // The prefix ends with the kind's tag.
        let to = [&from[..from.len() - 1], &[kind as u8 + 1]].concat();
        records.scan(&from, &to, &mut |row, value| {
            if found == Ok(false) {
                let field = bytes::Bytes::copy_from_slice(element_of(row, from.len()).1);
                let at = Address { key: key.clone(), kind, field };
                found = Cell::decode(value.clone()).map(|cell| is_wanted(&at, &cell));
            }
            found == Ok(false)
        })?;
    }
    found.map_err(malformed)
}
