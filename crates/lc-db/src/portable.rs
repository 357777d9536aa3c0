//! Portable records: the state of keys without dots, which are valid only within one shard.
//!
//! A portable record is a list of ordinary ops that name no earlier write. [`crate::Txn::write_portable`] executes them
//! as the receiver's own. `docs/formats/shard-messages.md` lists how each type is converted.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_varint};
use lc_crdt::{
    Address, CarriedExpiry, Cell, EvictionMarker, FieldTimer, Head, Kind, Op, RowError, WriteName, element_of,
    element_prefix, past, place_of_late,
};
use lc_policy::{KeyClass, slot_of};

use crate::field_expiry::{choice, choice_name, field_of};
use crate::view::text_of;
use crate::{Context, Error, View, patches, quotas, streams};

/// Ops for another shard. The pieces of a key must be written once each, in the order in which they were read.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Piece {
    /// They have no resets and no dots.
    pub ops: Vec<Op>,
}

/// Where the next piece of a key begins. The default is the start.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cursor {
    /// The number of pieces that were read of the key's string, which has one for each concurrent value.
    values: usize,
    /// The next element's row; empty until the string is complete.
    row: Vec<u8>,
}

impl Piece {
    /// Whether it adds a concurrent value to a string. It would replace a value that has the same entry's dot.
    pub fn needs_own_entry(&self) -> bool {
        matches!(self.ops.first(), Some(Op::PutOver { .. }))
    }

    /// Leaves out what a shard below [`lc_core::Level::APPLICATIONS`] cannot read. The key gets a new context there.
    pub fn drop_contexts(&mut self) {
        for op in &mut self.ops {
            if let Op::PutOver { former, .. } = op {
                *former = Box::default();
            }
        }
    }

    /// Appends its bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.ops.len() as u64);
        self.ops.iter().for_each(|op| op.encode(out));
    }

    /// Reads the output of [`Piece::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Piece, Malformed> {
        let count = reader.varint("number of ops")?;
        Ok(Piece { ops: (0..count).map(|_| Op::decode(reader)).collect::<Result<_, _>>()? })
    }
}

/// False for the keys that every shard has, and for global copies, which the receiver derives from their records.
pub fn is_portable(key: &[u8]) -> bool {
    KeyClass::of(key) != KeyClass::GlobalCopy && slot_of(key).is_some()
}

/// The next piece of a key, and the cursor of the one after it. The first piece deletes the receiver's copy.
///
/// A piece has about `bytes_max` bytes at most, or one larger value. Expired keys and fields are included, because a
/// concurrent write may still renew them.
pub fn read(
    view: &View<'_>,
    key: &[u8],
    mut cursor: Cursor,
    bytes_max: usize,
) -> Result<(Piece, Option<Cursor>), Error> {
    let key = Bytes::copy_from_slice(key);
    let mut ops = vec![Op::Delete { key: key.clone(), resets: Vec::new() }];
    let Some(head) = live_head(view, &key)? else { return Ok((Piece { ops }, None)) };
    ops.retain(|_| cursor.values == 0);
    if cursor.row.is_empty() {
        let mut values = string_ops(view, &key, &head).into_iter().skip(cursor.values);
        ops.extend(values.next());
        cursor.values += 1;
        if values.next().is_some() {
            return Ok((Piece { ops }, Some(cursor)));
        }
    }
    let mut bytes = if ops.is_empty() { 0 } else { head.string.winner().map_or(0, |last| last.value.len()) };
    for kind in Kind::COLLECTIONS.into_iter().filter(|kind| head.length(*kind) > 0 && *kind != Kind::Quota) {
        let (prefix, mut cells, mut next) = (element_prefix(&key, kind), Vec::new(), None);
        let (from, to) = ((&prefix).max(&cursor.row), past(&prefix));
        if *from >= to {
            continue;
        }
        view.rows().scan(from, &to, &mut |row, cell| {
            if bytes > 0 && bytes + row.len() + cell.len() > bytes_max {
                next = Some(row.to_vec());
                return false;
            }
            bytes += row.len() + cell.len();
            cells.push((Bytes::copy_from_slice(element_of(row, prefix.len()).1), cell.clone()));
            true
        })?;
        for (field, cell) in cells {
            let (at, cell) = (Address { key: key.clone(), kind, field }, Cell::decode(cell).map_err(RowError::from)?);
            ops.extend(element_value(view, &at, &cell)?.map(|value| put(at, value)));
        }
        if let Some(row) = next {
            return Ok((Piece { ops }, Some(Cursor { row, ..cursor })));
        }
    }
    if head.kind() == Some(Kind::Quota) {
        let at = Address { key: key.clone(), kind: Kind::Quota, field: Bytes::new() };
        ops.push(put(at, quotas::summary::read(view, &key)?));
    }
    ops.extend(expiry_ops(&key, &head));
    Ok((Piece { ops }, None))
}

/// The state of a cell that has changed since [`read`] began; for [`Address::string`], the string and the expiry.
/// `None` if the whole key must be read again, as it must after a deletion.
///
/// A key's cells must follow its last piece, in ascending order: consumer groups rely on getting each writer's stream
/// entries in order.
pub fn read_cell(view: &View<'_>, at: &Address) -> Result<Option<Piece>, Error> {
    let Some(head) = live_head(view, &at.key)? else { return Ok(None) };
    let ops = match at.kind {
        Kind::Quota => return Ok(None),
        Kind::Stream if place_of_late(view.rows(), &at.key, &at.field)?.is_some() => return Ok(None),
        Kind::String if head.string.siblings.len() > 1 || keeps_context(&at.key, &head) => return Ok(None),
        Kind::String => string_ops(view, &at.key, &head).into_iter().chain(expiry_ops(&at.key, &head)).collect(),
        _ => element_ops(view, at)?,
    };
    Ok(Some(Piece { ops }))
}

/// The effect of ops that were executed on a copy of another shard's keys. The view shows the state after them.
pub fn changes(view: &View<'_>, executed: &[Op]) -> Result<Piece, Error> {
    let (mut ops, mut computed) = (Vec::new(), BTreeSet::new());
    for mut op in executed.iter().filter(|op| op.key().is_none_or(|key| is_portable(key))).cloned() {
        match &mut op {
            Op::Put { at, .. } if at.kind == Kind::Quota => return Err(quotas::not_copyable()),
            Op::Put { at, .. } if at.kind == Kind::Group && streams::is_cursor(&at.field) => continue,
            Op::Put { resets, .. } | Op::Collapse { resets, .. } | Op::Remove { resets, .. } => resets.clear(),
            Op::Delete { resets, .. } => resets.clear(),
            Op::Expire { at_ms, .. } if CarriedExpiry::decode(*at_ms).is_some() => continue,
            Op::Expire { .. } | Op::RemoveSpan { .. } => {}
            Op::Add { at, .. } | Op::PutOver { at, .. } => {
                computed.insert(at.clone());
                continue;
            }
            Op::Clear { .. } => return Err(Error::caller("a transaction across shards cannot flush a database")),
            _ => continue,
        }
        if !EvictionMarker::is_changed_by(&op) {
            ops.push(op);
        }
    }
    for at in computed {
        if at.kind != Kind::String {
            ops.extend(element_ops(view, &at)?);
        } else if let Some(head) = view.stored_head(&at.key)?
            && let Some(value) = head.string.visible_under(view.merge_of(&at.key))
        {
            ops.push(Op::Put { at, value: text_of(value), expires_ms: head.expires_ms(), resets: Vec::new() });
        }
    }
    Ok(Piece { ops })
}

fn live_head(view: &View<'_>, key: &[u8]) -> Result<Option<Head>, Error> {
    Ok(view.stored_head(key)?.filter(|head| head.exists() && !head.is_evicted()))
}

/// A counter's sum, or one op for each concurrent value. These are in timestamp order, so the same one wins.
fn string_ops(view: &View<'_>, key: &Bytes, head: &Head) -> Vec<Op> {
    let mut siblings: Vec<_> = head.string.siblings.iter().collect();
    siblings.sort_by_key(|sibling| (sibling.hlc, sibling.dot));
    let values: Vec<(Bytes, Context)> = match head.string.counts.is_empty() {
        true => siblings.iter().map(|it| (it.value.clone(), Context::of_value(view.arrival_of(key), it))).collect(),
        false => head.string.visible().map(|sum| (text_of(sum), Context::of(view, key, head))).into_iter().collect(),
    };
    let (at, expires_ms) = (|| Address::string(key.clone()), head.expires_ms());
    let op = |(index, (value, context)): (usize, (Bytes, Context))| {
        let is_kept = keeps_context(key, head) && context.writes().len() <= WriteName::PER_VALUE_MAX;
        let former = if is_kept { context.writes().into() } else { Box::default() };
        match index {
            0 if !is_kept => Op::Put { at: at(), value, expires_ms, resets: Vec::new() },
            _ => Op::PutOver { at: at(), value, expires_ms, over: Vec::new(), former },
        }
    };
    values.into_iter().enumerate().map(op).collect()
}

/// Whether the key's values carry the names of their writes. Patches need none, because a context has their digest.
fn keeps_context(key: &[u8], head: &Head) -> bool {
    let is_patched = |kind: &Kind| matches!(kind, Kind::Bits | Kind::Registers) && !head.string.is_empty();
    KeyClass::of(key).is_client_data() && Kind::COLLECTIONS.iter().all(|it| head.length(*it) == 0 || is_patched(it))
}

/// The expiry and the field timer of a collection.
fn expiry_ops(key: &Bytes, head: &Head) -> impl Iterator<Item = Op> {
    let timer = head.field_timer().map(|(at_ms, _)| FieldTimer(Some(at_ms)).encode());
    let times = head.has_elements().then(|| head.expires_ms()).into_iter().chain(timer);
    times.map(|at_ms| Op::Expire { key: key.clone(), at_ms })
}

/// A hash field is followed by its expiry, which applies only to the values that it has seen.
fn element_ops(view: &View<'_>, at: &Address) -> Result<Vec<Op>, Error> {
    let Some(cell) = view.element_unchecked(&at.key, at.kind, &at.field)? else {
        return Ok(vec![Op::Remove { at: at.clone(), resets: Vec::new() }]);
    };
    let mut ops = Vec::from_iter(element_value(view, at, &cell)?.map(|value| put(at.clone(), value)));
    if at.kind == Kind::Hash && view.expiry_choices(&at.key, &at.field)?.is_some() {
        let field = choice_name(&at.field).into();
        ops.extend(element_ops(view, &Address { key: at.key.clone(), kind: Kind::FieldExpiry, field })?);
    }
    Ok(ops)
}

/// One value that readers cannot tell from the cell's values and increments. `None` if the cell stays behind.
fn element_value(view: &View<'_>, at: &Address, cell: &Cell) -> Result<Option<Bytes>, Error> {
    let values = || cell.siblings.iter().map(|sibling| sibling.value.clone()).collect::<Vec<_>>();
    Ok(match at.kind {
        Kind::Sorted => cell.score().map(|score| Bytes::copy_from_slice(&score.to_bits().to_le_bytes())),
        Kind::Bits | Kind::Registers => Some(patches::merged(at.kind, cell)),
        Kind::Json => lc_crdt::document::flattened(cell),
        Kind::Stream => cell.winner().map(streams::with_writer),
        Kind::Group if streams::is_cursor(&at.field) => None,
        Kind::Group if streams::is_highest_id(&at.field) => values().into_iter().max(),
        Kind::FieldExpiry => Some(match field_of(&at.field) {
            Some(field) => choice(view.field_expiry(&at.key, field)?, &Cell::default()).into(),
            None => Bytes::new(),
        }),
        _ => cell.visible().map(text_of),
    })
}

pub(crate) fn put(at: Address, value: Bytes) -> Op {
    Op::Put { at, value, expires_ms: None, resets: Vec::new() }
}
