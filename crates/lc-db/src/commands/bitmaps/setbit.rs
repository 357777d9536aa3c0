//! `SETBIT`, `GETBIT`: one bit of a string.

use crate::arguments::{Args, int};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View, bits};

pub(crate) static SETBIT: Command = Command {
    name: "setbit",
    arity: Arity::Exactly(3),
    group: Group::Bitmaps,
    keys: KeySpec::FIRST,
    syntax: "key offset bit",
    summary: "Sets or clears a bit of a string, padding it with zero bytes; returns the old bit.",
    concurrent: "Bits merge independently. The write that saw more changes of its bit wins. A changed bit survives a \
        concurrent SET or DEL; see the guide to bitmaps for the other bits of its block.",
    run: Run::Write(set),
};

pub(crate) static GETBIT: Command = Command {
    name: "getbit",
    arity: Arity::Exactly(2),
    syntax: "key offset",
    summary: "Returns a bit of a string; bits past its end are 0.",
    concurrent: "",
    run: Run::Read(get),
    ..SETBIT
};

fn set(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let offset = offset(args[1], 1)?;
    let bit = int(args[2]).ok().filter(|bit| matches!(bit, 0 | 1));
    let bit = bit.ok_or(Error::caller("bit is not an integer or out of range"))?;
    let mut edits = txn.edit_bits(args[0])?;
    let old = edits.get(txn, offset, 1)?;
    edits.set(txn, offset, 1, bit as u64)?;
    txn.write_bits(edits)?;
    Ok(Reply::Int(old as i64))
}

fn get(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let offset = offset(args[1], 1)? as usize;
    let Some(bitmap) = view.bitmap(args[0])? else { return Ok(Reply::Int(0)) };
    Ok(Reply::flag(bitmap.bytes(view, offset / 8..offset / 8 + 1)?[0] & bits::bit(offset) != 0))
}

/// Reads an offset that counts in units of `unit` bits. Redis allows 2^32 bits.
pub(super) fn offset(text: &[u8], unit: u32) -> Result<u64, Error> {
    let offset = int(text).ok().and_then(|count| u32::try_from(count).ok()?.checked_mul(unit));
    offset.map(u64::from).ok_or(Error::caller("bit offset is not an integer or out of range"))
}
