//! `BITFIELD`, `BITFIELD_RO`: integers of any width at any offset of a string.

use super::setbit::offset;
use crate::arguments::{Args, int, is};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View, bits};

pub(crate) static BITFIELD: Command = Command {
    name: "bitfield",
    arity: Arity::AtLeast(1),
    group: Group::Bitmaps,
    keys: KeySpec::FIRST,
    syntax: "key [GET encoding offset] [OVERFLOW WRAP|SAT|FAIL] [SET encoding offset number] [INCRBY encoding offset increment]",
    summary: "Reads, sets and increments integers within a string. Operations may be repeated, and run in order.",
    concurrent: "Different fields merge independently. Of concurrent writes to one field, one wins as a whole. \
        Concurrent increments do not add up: use a table with a home, or HINCRBY.",
    run: Run::Write(write),
};

pub(crate) static BITFIELD_RO: Command = Command {
    name: "bitfield_ro",
    syntax: "key [GET encoding offset]",
    summary: "BITFIELD with only GET operations.",
    concurrent: "",
    run: Run::Read(read),
    ..BITFIELD
};

fn write(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let operations = parse(&args[1..])?;
    let (mut edits, mut replies) = (txn.edit_bits(args[0])?, Vec::new());
    for Operation { field, action, overflow } in operations {
        let old = field.value_of(edits.get(txn, field.offset, field.width)?);
        let new = match action {
            Action::Get => {
                replies.push(Reply::Int(old));
                continue;
            }
            // Redis reads the number for an unsigned field as unsigned.
            Action::Set(number) if !field.is_signed => field.fit(i128::from(number as u64), overflow),
            Action::Set(number) => field.fit(i128::from(number), overflow),
            Action::Add(amount) => field.fit(i128::from(old) + i128::from(amount), overflow),
        };
        match new {
            Some(new) => edits.set(txn, field.offset, field.width, new as u64)?,
            None => edits.reach(txn, field.offset + u64::from(field.width) - 1)?,
        }
        replies
            .push(new.map_or(Reply::Nil, |new| Reply::Int(if matches!(action, Action::Set(_)) { old } else { new })));
    }
    txn.write_bits(edits)?;
    Ok(Reply::Array(replies))
}

fn read(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let operations = parse(&args[1..])?;
    if operations.iter().any(|operation| !matches!(operation.action, Action::Get)) {
        return Err(Error::caller("BITFIELD_RO only supports the GET subcommand"));
    }
    let Some(bitmap) = view.bitmap(args[0])? else { return Ok(Reply::Array(vec![Reply::Int(0); operations.len()])) };
    let get = |Operation { field, .. }: Operation| -> Result<Reply, Error> {
        let (first, past) = (field.offset as usize, field.offset as usize + field.width as usize);
        let bytes = bitmap.bytes(view, first / 8..past.div_ceil(8))?;
        let bits = (first..past).map(|at| u64::from(bytes[at / 8 - first / 8] & bits::bit(at) != 0));
        Ok(Reply::Int(field.value_of(bits.fold(0, |number, bit| number << 1 | bit))))
    };
    operations.into_iter().map(get).collect::<Result<_, _>>().map(Reply::Array)
}

struct Operation {
    field: Field,
    action: Action,
    overflow: Overflow,
}

#[derive(Clone, Copy)]
enum Action {
    Get,
    Set(i64),
    Add(i64),
}

#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

fn parse(mut words: Args<'_>) -> Result<Vec<Operation>, Error> {
    let (mut operations, mut overflow) = (Vec::new(), Overflow::Wrap);
    loop {
        let (field, action);
        (field, action, words) = match words {
            [] => return Ok(operations),
            [word, mode, rest @ ..] if is(word, "overflow") => {
                overflow = match mode {
                    _ if is(mode, "wrap") => Overflow::Wrap,
                    _ if is(mode, "sat") => Overflow::Saturate,
                    _ if is(mode, "fail") => Overflow::Fail,
                    _ => return Err(Error::caller("Invalid OVERFLOW type specified")),
                };
                words = rest;
                continue;
            }
            [word, encoding, at, rest @ ..] if is(word, "get") => (Field::parse(encoding, at)?, Action::Get, rest),
            [word, encoding, at, number, rest @ ..] if is(word, "set") => {
                (Field::parse(encoding, at)?, Action::Set(int(number)?), rest)
            }
            [word, encoding, at, amount, rest @ ..] if is(word, "incrby") => {
                (Field::parse(encoding, at)?, Action::Add(int(amount)?), rest)
            }
            _ => return Err(Error::Syntax),
        };
        operations.push(Operation { field, action, overflow });
    }
}

struct Field {
    is_signed: bool,
    width: u32,
    offset: u64,
}

impl Field {
    fn parse(encoding: &[u8], at: &[u8]) -> Result<Field, Error> {
        let (is_signed, width) = match encoding.split_first().map(|(sign, width)| (sign, int(width))) {
            Some((b'i', Ok(width @ 1..=64))) => (true, width as u32),
            Some((b'u', Ok(width @ 1..=63))) => (false, width as u32),
            _ => {
                return Err(Error::caller(
                    "Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
                ));
            }
        };
        let offset = at.strip_prefix(b"#").map_or_else(|| offset(at, 1), |index| offset(index, width))?;
        Ok(Field { is_signed, width, offset })
    }

    /// The number that the lowest bits stand for.
    fn value_of(&self, bits: u64) -> i64 {
        let unused = 64 - self.width;
        if self.is_signed { (bits << unused) as i64 >> unused } else { (bits << unused >> unused) as i64 }
    }

    /// `None` if the number does not fit, and the operation must fail.
    fn fit(&self, number: i128, overflow: Overflow) -> Option<i64> {
        let highest = (1i128 << (self.width - u32::from(self.is_signed))) - 1;
        let lowest = if self.is_signed { -highest - 1 } else { 0 };
        match overflow {
            Overflow::Wrap => Some(self.value_of(number as u64)),
            Overflow::Saturate => Some(number.clamp(lowest, highest) as i64),
            Overflow::Fail => (lowest..=highest).contains(&number).then_some(number as i64),
        }
    }
}
