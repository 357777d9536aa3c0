//! Patches: the cells in which bit and HyperLogLog commands record their changes to a string.
//!
//! The string is divided into blocks, and each block has a short log of patches. A write appends one patch that holds
//! only its own changes, so a concurrent `DEL` or `SET` leaves exactly those. Readers combine all values of all patches
//! of a block, in any order. A full log is compacted into one patch. Concurrent compactions become values of one cell,
//! and are combined like any others.
//!
//! ```text
//! name:  block (4 bytes, big-endian)  slot (1 byte; 0 is the compacted patch)
//! ```

use bytes::Bytes;
use lc_crdt::{Kind, Op};

use crate::{bits, field_expiry, hyperloglog, json};

/// The slot of the compacted patch.
pub(crate) const COMPACTED: u8 = 0;
/// The last slot. More slots make compactions rarer, and reads slower.
pub(crate) const SLOT_MAX: u8 = 32;

/// The patches of one block.
#[derive(Default)]
pub(crate) struct Log {
    pub values: Vec<Bytes>,
    /// The highest slot in use.
    pub last_slot: u8,
}

pub(crate) fn name(block: u32, slot: u8) -> [u8; 5] {
    let [a, b, c, d] = block.to_be_bytes();
    [a, b, c, d, slot]
}

/// The block and the slot.
pub(crate) fn parse_name(name: &[u8]) -> Option<(u32, u8)> {
    let &[a, b, c, d, slot] = name else { return None };
    Some((u32::from_be_bytes([a, b, c, d]), slot))
}

/// Whether an op only reorganises patches or the expiry times of fields, marks a copy or an eviction, or accompanies
/// a change of a JSON document, so that it need not be shown or replayed.
pub fn is_bookkeeping(op: &Op) -> bool {
    match op {
        Op::Put { at, .. } | Op::Add { at, .. } | Op::Remove { at, .. } if at.kind == Kind::Json => {
            json::Change::of(op).is_none()
        }
        Op::RemoveSpan { kind: Kind::Json, .. } => json::Change::of(op).is_none(),
        Op::Put { at, .. } if at.kind == Kind::FieldExpiry => field_expiry::field_of(&at.field).is_none(),
        Op::Put { at, .. } if at.kind.combines_values() => {
            parse_name(&at.field).is_none_or(|(_, slot)| slot == COMPACTED)
        }
        Op::Remove { at, .. } => at.kind.combines_values() || crate::CopyMarker::of(op).is_some(),
        Op::RemoveSpan { kind, .. } => kind.combines_values(),
        Op::Collapse { value, .. } => value.is_empty(),
        // Field timers and the markers of a key have times above every expiry.
        Op::Expire { at_ms, .. } => at_ms.is_some_and(|at_ms| i64::try_from(at_ms).is_err()),
        _ => false,
    }
}

/// The command that repeats an op which writes a patch or the expiry time of a field.
pub fn command_of_patch(op: &Op) -> Option<Vec<Bytes>> {
    let Op::Put { at, value, .. } = op else { return None };
    let text = |text: String| Bytes::from(text);
    let (command, arguments): (&'static str, Vec<Bytes>) = match at.kind {
        Kind::Bits => {
            let words = bits::as_bitfield(parse_name(&at.field)?.0, value);
            ("BITFIELD", words.into_iter().map(text).collect())
        }
        Kind::Registers => ("PFADD", hyperloglog::elements_of_patch(parse_name(&at.field)?.0, value)),
        Kind::FieldExpiry => {
            let at_ms = field_expiry::time_of(value);
            let mut words: Vec<Bytes> = at_ms.iter().map(|at_ms| text(at_ms.to_string())).collect();
            words.extend(["FIELDS".into(), "1".into(), Bytes::copy_from_slice(field_expiry::field_of(&at.field)?)]);
            (if at_ms.is_some() { "HPEXPIREAT" } else { "HPERSIST" }, words)
        }
        _ => return None,
    };
    Some([command.into(), at.key.clone()].into_iter().chain(arguments).collect())
}

/// One patch with the effect of a cell's concurrent ones.
pub(crate) fn merged(kind: lc_crdt::Kind, cell: &lc_crdt::Cell) -> Bytes {
    match &Vec::from_iter(cell.siblings.iter().map(|sibling| sibling.value.clone()))[..] {
        [only] => only.clone(),
        patches if kind == lc_crdt::Kind::Bits => crate::bits::compact(patches).into(),
        patches => crate::hyperloglog::compact(patches).into(),
    }
}
