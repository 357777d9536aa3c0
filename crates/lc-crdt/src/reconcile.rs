//! Installs records from a state transfer over the local ones.
//!
//! There are two ways, depending on the entries that the sender had applied:
//!
//! - The sender had all entries that were covered here when the records were requested ([`install`]). Its records
//!   replace the local ones. Entries applied here since then that the sender did not have are applied once more, to
//!   these cells alone. So the rows end like those of a replica that got everything by journal: the same entries in
//!   another causal order.
//! - Each side has entries that the other cannot get by journal any more ([`merge`]). Then cells are joined as for a
//!   quorum read: a value that one side has stands unless the other side covers its write. If one side has seen
//!   increments reset of which the other only knows a later total, rows do not hold enough information. Such a cell is
//!   *doubtful*: it keeps more increments rather than fewer, and has to be rewritten ([`settling`]) so that all
//!   replicas end equal.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Span, VersionVector};

use crate::head::write_head;
use crate::join::{JoinedKeys, KeyRows};
use crate::late::{came, gone};
use crate::outside::apply_within;
use crate::place::{key_of_place, key_span, place_of};
use crate::row::{element_row, head_of, head_row, score_of, score_prefix, score_row};
use crate::span_rows::{heads_from, holds_head, meets, scan_elements};
use crate::{Address, Cell, Entry, Head, Kind, Lengths, Meeting, Op, RowError, Rows, SpanRows, Visible};

/// Records of one range, as a sender has them.
pub struct Incoming<'a> {
    /// The range. A cell in it that is neither in `rows` nor in `same` does not exist at the sender.
    pub span: &'a Span,
    /// The entries that the sender had applied.
    pub vector: &'a VersionVector,
    /// The sender's records of the range; cells outside of it are ignored.
    pub rows: &'a SpanRows,
    /// Positions of cells that are the same on both sides and therefore were not sent.
    pub same: &'a BTreeSet<Bytes>,
    /// Whether the sender would have the key, if the key exists. All other keys stay as they are.
    pub settles: &'a dyn Fn(&[u8]) -> bool,
}

/// Replaces the local records of the range. `vector` must cover every entry that was covered there when the records
/// were requested, and every context that the range got since ([`crate::Contexts::most`] of both). `since` holds the
/// entries applied here after the request that `vector` does not cover, in their order. Afterwards the range has every
/// entry that either side had applied.
pub fn install(rows: &mut dyn Rows, incoming: &Incoming<'_>, since: &[Cow<'_, Entry>]) -> Result<(), RowError> {
    incoming.each_key(rows, &mut |rows, met| {
        if incoming.replace_string(rows, &met) {
            return Ok(());
        }
        incoming.replace_key(rows, &met.key(), met.own, met.sent)
    })?;
    let open = |place: &[u8]| !incoming.same.contains(place) && (incoming.settles)(&key_of_place(place).1);
    since.iter().try_for_each(|entry| apply_within(rows, entry, incoming.span, &open))
}

/// Joins the local records of the range with the sender's. `covered` holds the entries that are covered here throughout
/// the range. Returns the doubtful cells. Afterwards the range has every entry that either side had applied.
///
/// A torn range ([`crate::Contexts::is_torn`]) may only be merged if the sender had every entry that the crash lost
/// ([`crate::Contexts::owed`]), and [`crate::Contexts::repair`] has to follow at once.
pub fn merge(rows: &mut dyn Rows, incoming: &Incoming<'_>, covered: &VersionVector) -> Result<Vec<Address>, RowError> {
    let mut doubtful = Vec::new();
    incoming.each_key(rows, &mut |rows, met| {
        let key = met.key();
        let sent = incoming.within(&key, met.sent)?;
        let own = incoming.own(rows, &key)?;
        let mut joined = JoinedKeys::default();
        joined.add(&key, &[(covered, &own), (incoming.vector, &sent)])?;
        doubtful.extend_from_slice(joined.doubtful());
        let joined = KeyRows::read(&joined, &key, usize::MAX).map_err(|error| RowError::Corrupt(error.to_string()))?;
        incoming.replace_key(rows, &key, met.own, &joined)
    })?;
    Ok(doubtful)
}

/// The write that settles a doubtful cell: it replaces value and increments by the value that readers see. `None` if
/// the cell is empty.
pub fn settling(rows: &dyn Rows, at: &Address) -> Result<Option<Op>, RowError> {
    let head = rows.get(&head_row(&at.key))?.map(Head::decode).transpose()?.unwrap_or_default();
    let cell = match at.kind {
        Kind::String => head.string.clone(),
        _ => rows.get(&element_row(&at.key, at.kind, &at.field))?.map(Cell::decode).transpose()?.unwrap_or_default(),
    };
    let value = match (at.kind, cell.visible()) {
        (_, None) => return Ok(None),
        (Kind::Json, Some(_)) => crate::document::flattened(&cell).unwrap_or_default(),
        (Kind::Sorted, Some(_)) => Bytes::copy_from_slice(&cell.score().unwrap_or(0.0).to_le_bytes()),
        (_, Some(Visible::Text(value))) => value,
        (_, Some(Visible::Number(number))) => number.to_string().into(),
    };
    let expires_ms = if at.kind == Kind::String { head.expires_ms() } else { None };
    Ok(Some(Op::Put { at: at.clone(), value, expires_ms, resets: cell.resets() }))
}

/// A key in the range that exists on at least one side.
struct Met<'a> {
    /// The key of its head row.
    row: &'a Bytes,
    /// The local head row.
    own: Option<Bytes>,
    sent: &'a KeyRows,
    /// No local key follows in the range, so the remaining records are only inserted.
    rest_is_empty: bool,
}

impl Met<'_> {
    fn key(&self) -> Bytes {
        Bytes::copy_from_slice(head_of(self.row))
    }
}

/// A callback for one key.
type VisitKey<'a> = dyn FnMut(&mut dyn Rows, Met<'_>) -> Result<(), RowError> + 'a;

impl Incoming<'_> {
    /// Visits the keys of both sides, in the order of their heads. A visit may change the rows of its key.
    fn each_key(&self, rows: &mut dyn Rows, visit: &mut VisitKey<'_>) -> Result<(), RowError> {
        let sent = self.rows.keys.iter().filter(|(row, _)| meets(self.span, row));
        let mut sent = sent.filter(|(row, _)| (self.settles)(head_of(row))).peekable();
        let nothing = KeyRows::default();
        let new = |row, sent, rest_is_empty| Met { row, own: None, sent, rest_is_empty };
        let mut from = self.span.from.clone();
        let mut more = true;
        while more {
            let heads = heads_from(rows, &from, self.span)?;
            more = heads.more;
            from = heads.heads.last().map_or(from, |(last, _)| key_span(head_of(last)).to);
            for (row, own) in heads.heads {
                while let Some((row, sent)) = sent.next_if(|(sent, _)| *sent < row) {
                    visit(rows, new(row, sent, false))?;
                }
                let sent = sent.next_if(|(sent, _)| *sent == row).map(|(_, sent)| sent);
                if (self.settles)(head_of(&row)) {
                    let sent = sent.unwrap_or(&nothing);
                    visit(rows, Met { row: &row, own: Some(own), sent, rest_is_empty: false })?;
                }
            }
        }
        sent.try_for_each(|(row, sent)| visit(rows, new(row, sent, true)))
    }

    fn takes(&self, place: &[u8]) -> bool {
        self.span.contains(place) && !self.same.contains(place)
    }

    fn takes_string(&self, row: &[u8]) -> bool {
        // If `same` is empty, the hash alone nearly always suffices.
        holds_head(self.span, row)
            && (self.same.is_empty() || !self.same.contains(&*place_of(head_of(row), Kind::String, b"")))
    }

    /// The sender's cells of a key that are in the range and not in `same`.
    fn within(&self, key: &[u8], sent: &KeyRows) -> Result<KeyRows, RowError> {
        let head = sent.head.clone().map(Head::decode).transpose()?.unwrap_or_default();
        let elements = sent.elements.iter().filter(|(kind, field, _)| self.takes(&place_of(key, *kind, field)));
        Ok(self.assembled(key, head, elements.cloned().collect()))
    }

    /// The local cells of a key that are in the range and not in `same`.
    fn own(&self, rows: &dyn Rows, key: &[u8]) -> Result<KeyRows, RowError> {
        let head = rows.get(&head_row(key))?.map(Head::decode).transpose()?.unwrap_or_default();
        let mut elements = Vec::new();
        for kind in Kind::COLLECTIONS.into_iter().filter(|&kind| head.length(kind) > 0) {
            let of_kind = self.own_elements(rows, key, kind)?;
            elements.extend(of_kind.into_iter().map(|(field, bytes)| (kind, field, bytes)));
        }
        Ok(self.assembled(key, head, elements))
    }

    fn assembled(&self, key: &[u8], mut head: Head, elements: Vec<(Kind, Bytes, Bytes)>) -> KeyRows {
        if !self.takes(&place_of(key, Kind::String, b"")) {
            head = Head::default();
        }
        head.lengths = Lengths::default();
        elements.iter().for_each(|(kind, ..)| head.count(*kind, false, true));
        if head.is_empty() {
            return KeyRows::default();
        }
        let mut bytes = Vec::new();
        head.encode(&mut bytes);
        KeyRows { head: Some(bytes.into()), elements }
    }

    fn own_elements(&self, rows: &dyn Rows, key: &[u8], kind: Kind) -> Result<Vec<(Bytes, Bytes)>, RowError> {
        let mut own = Vec::new();
        scan_elements(rows, self.span, key, kind, &mut |place, field, bytes| {
            if self.takes(place) {
                own.push((Bytes::copy_from_slice(field), bytes.clone()));
            }
            true
        })?;
        Ok(own)
    }

    /// A fast path of [`Incoming::replace_key`] for a plain string that replaces another one or a missing key, as most
    /// records do. Returns false if the key is no such case.
    fn replace_string(&self, rows: &mut dyn Rows, met: &Met<'_>) -> bool {
        let is_plain = |head: &Bytes| matches!(Head::plain(head), Ok(Some(_)));
        let Some(head) = met.sent.head.as_ref().filter(|head| is_plain(head)) else { return false };
        let alone = met.sent.elements.is_empty() && met.own.as_ref().is_none_or(is_plain);
        if !alone || !self.takes_string(met.row) {
            return false;
        }
        if met.rest_is_empty {
            rows.bring(met.row.clone(), head.clone());
        } else if met.own.as_ref() != Some(head) {
            // Copy the head, because a slice would keep the whole message in memory.
            rows.replace(met.row.to_vec(), met.own.as_ref(), Some(Bytes::copy_from_slice(head)));
        } else {
            return true;
        }
        rows.touched(Some(head_of(met.row)));
        true
    }

    /// Makes the key's cells in the range equal to those of `target`; `old` is the local head row. A local head that
    /// does not decode counts as missing.
    fn replace_key(
        &self,
        rows: &mut dyn Rows,
        key: &Bytes,
        old: Option<Bytes>,
        target: &KeyRows,
    ) -> Result<(), RowError> {
        let decoded = old.clone().map(Head::decode);
        let broken = matches!(decoded, Some(Err(_)));
        let own = decoded.and_then(Result::ok).unwrap_or_default();
        let sent = target.head.clone().map(Head::decode).transpose()?.unwrap_or_default();
        let of_key = key_span(key);
        let whole = broken || self.span.contains_all(&of_key);
        let ends_here = self.span.to.is_empty() || of_key.to <= self.span.to;
        let (mut head, mut changed) = (own.clone(), false);
        for (at, kind) in Kind::COLLECTIONS.into_iter().enumerate() {
            if !broken && own.length(kind) == 0 && sent.length(kind) == 0 {
                continue;
            }
            let Change { gone, come, any } = self.replace_elements(rows, key, kind, target)?;
            changed |= any;
            // Counting corrects a wrong length. A key that is split into several ranges is counted with its last
            // one, unless that would take long.
            let computed = (own.lengths[at] + come).saturating_sub(gone);
            head.lengths[at] = match whole {
                true => length(rows, key, kind, u64::MAX)?,
                false if ends_here && computed < COUNTED_MAX => {
                    Some(length(rows, key, kind, COUNTED_MAX)?).filter(|n| *n < COUNTED_MAX).unwrap_or(computed)
                }
                false => computed,
            };
        }
        if self.takes(&place_of(key, Kind::String, b"")) {
            (head.string, head.expiry) = (sent.string, sent.expiry);
        }
        if head.string != own.string && head.string.siblings.len() > 1 {
            rows.met(&Address::string(key.clone()), Meeting::Standing(&head.string.siblings));
        }
        let due = if broken { None } else { own.due_ms() };
        if write_head(rows, key, old.as_ref(), due, &head) || changed {
            rows.touched(Some(key));
        }
        Ok(())
    }

    fn replace_elements(
        &self,
        rows: &mut dyn Rows,
        key: &Bytes,
        kind: Kind,
        target: &KeyRows,
    ) -> Result<Change, RowError> {
        let mut cells: BTreeMap<Bytes, (Option<Bytes>, Option<Bytes>)> = BTreeMap::new();
        for (field, bytes) in self.own_elements(rows, key, kind)? {
            cells.insert(field, (Some(bytes), None));
        }
        for (_, field, bytes) in target.elements.iter().filter(|(of, ..)| *of == kind) {
            if self.takes(&place_of(key, kind, field)) {
                cells.entry(field.clone()).or_default().1 = Some(bytes.clone());
            }
        }
        cells.retain(|_, (old, new)| old != new);
        let mut change = Change { gone: 0, come: 0, any: !cells.is_empty() };
        for (field, (old, new)) in &cells {
            change.gone += u64::from(new.is_none());
            change.come += u64::from(old.is_none());
            replace_element(rows, key, kind, field, old.as_ref(), new.as_ref())?;
        }
        Ok(change)
    }
}

/// The changes to a collection: the number of removed and added elements, and whether any element changed.
struct Change {
    gone: u64,
    come: u64,
    any: bool,
}

/// As many elements as one answer can have.
const COUNTED_MAX: u64 = 20_000;

/// Counts the elements of a kind, up to `max`.
fn length(rows: &dyn Rows, key: &[u8], kind: Kind, max: u64) -> Result<u64, RowError> {
    let mut length = 0;
    scan_elements(rows, &key_span(key), key, kind, &mut |_, _, _| {
        length += 1;
        length < max
    })?;
    Ok(length)
}

fn replace_element(
    rows: &mut dyn Rows,
    key: &Bytes,
    kind: Kind,
    field: &Bytes,
    old: Option<&Bytes>,
    new: Option<&Bytes>,
) -> Result<(), RowError> {
    let before = old.map(|bytes| Cell::decode(bytes.clone()));
    if matches!(before, Some(Err(_))) && kind == Kind::Sorted {
        drop_index(rows, key, field)?;
    }
    let before = before.and_then(Result::ok).unwrap_or_default();
    let after = new.map(|bytes| Cell::decode(bytes.clone())).transpose()?.unwrap_or_default();
    if kind == Kind::Sorted {
        let (before, after) = (before.score(), after.score());
        if before.map(f64::to_bits) != after.map(f64::to_bits) {
            let row = |score: f64| score_row(key, score, field);
            before.into_iter().for_each(|score| rows.replace(row(score), Some(&Bytes::new()), None));
            after.into_iter().for_each(|score| rows.replace(row(score), None, Some(Bytes::new())));
        }
    }
    rows.replace(element_row(key, kind, field), old, new.cloned());
    if after.siblings.len() > 1 {
        let at = Address { key: key.clone(), kind, field: field.clone() };
        rows.met(&at, if kind == Kind::Json { Meeting::Document(None) } else { Meeting::Standing(&after.siblings) });
    }
    match (kind, old, new) {
        (Kind::Stream, None, Some(_)) => came(rows, key, field),
        (Kind::Stream, Some(_), None) => gone(rows, key, field),
        _ => Ok(()),
    }
}

/// Removes every index row of a member whose cell cannot be read, because its score is unknown.
fn drop_index(rows: &mut dyn Rows, key: &[u8], member: &[u8]) -> Result<(), RowError> {
    let prefix = score_prefix(key);
    let mut end = prefix.clone();
    end.extend_from_slice(&[255; 9]);
    let mut index = Vec::new();
    rows.scan(&prefix, &end, &mut |row, _| {
        if score_of(row, prefix.len()).1 == member {
            index.push(row.to_vec());
        }
        true
    })?;
    index.into_iter().for_each(|row| rows.replace(row, Some(&Bytes::new()), None));
    Ok(())
}
