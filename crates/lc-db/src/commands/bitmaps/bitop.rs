//! `BITOP`: combines strings bit by bit.

use lc_crdt::RowError;

use crate::arguments::Args;
use crate::{Arity, Command, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "bitop",
    arity: Arity::AtLeast(3),
    group: Group::Bitmaps,
    keys: KeySpec { first: 2, last: -1, step: 1 },
    syntax: "AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE destination key [key ...]",
    summary: "Combines strings bit by bit, and stores the result; returns its length. Shorter strings are padded with \
        zero bytes.",
    concurrent: "The result is computed from local data, and replicates as a SET of the destination.",
    run: Run::Write(run),
};

/// A byte of all sources but the first. For `XOR`, `any` has the bits that an odd number of them have.
#[derive(Clone, Copy, Default)]
struct Others {
    any: u8,
    several: u8,
    any_lacks: u8,
}

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (name, destination, sources) = (args[0].to_ascii_uppercase(), args[1], &args[2..]);
    let is_xor = name == b"XOR";
    let combine = operation(&name, sources.len())?;
    let first = txn.look_up(|view| view.string(sources[0]))?.unwrap_or_default();
    let (mut others, mut work) = (vec![Others::default(); first.len()], first.len());
    for (earlier, source) in sources[1..].iter().enumerate() {
        let value = txn.look_up(|view| view.string(source))?.unwrap_or_default();
        let length = others.len().max(value.len());
        work += length;
        if work > BUDGETED_BYTES_MAX && txn.view().has_budget() {
            return Err(RowError::OverBudget.into());
        }
        others.resize(length, Others { any_lacks: if earlier > 0 { 0xff } else { 0 }, ..Others::default() });
        for (others, byte) in others.iter_mut().zip(padded(&value)) {
            let any = if is_xor { others.any ^ byte } else { others.any | byte };
            *others = Others { any, several: others.several | others.any & byte, any_lacks: others.any_lacks | !byte };
        }
    }
    let result: Vec<u8> = padded(&first).zip(others).map(|(first, others)| combine(first, others)).collect();
    match result.is_empty() {
        true => drop(txn.evict(destination)?),
        false => txn.set_string(destination, &result, Expiry::Never)?,
    }
    Ok(Reply::count(result.len()))
}

fn operation(name: &[u8], sources: usize) -> Result<fn(u8, Others) -> u8, Error> {
    Ok(match name {
        b"NOT" if sources > 1 => return Err(Error::caller("BITOP NOT must be called with a single source key.")),
        b"DIFF" | b"DIFF1" | b"ANDOR" if sources < 2 => {
            let name = String::from_utf8_lossy(name);
            return Err(Error::caller(format!("BITOP {name} must be called with at least two source keys.")));
        }
        b"AND" => |first, others| first & !others.any_lacks,
        b"OR" => |first, others| first | others.any,
        b"XOR" => |first, others| first ^ others.any,
        b"NOT" => |first, _| !first,
        b"DIFF" => |first, others| first & !others.any,
        b"DIFF1" => |first, others| !first & others.any,
        b"ANDOR" => |first, others| first & others.any,
        b"ONE" => |first, others| (first ^ others.any) & !others.several,
        _ => return Err(Error::Syntax),
    })
}

fn padded(value: &[u8]) -> impl Iterator<Item = u8> {
    value.iter().copied().chain(std::iter::repeat(0))
}

/// Combining more takes too long to hold the node's lock.
const BUDGETED_BYTES_MAX: usize = 2 << 20;
