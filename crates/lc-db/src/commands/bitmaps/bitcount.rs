//! `BITCOUNT`, `BITPOS`: count and find bits in a range of a string.

use std::ops::Range;

use crate::arguments::{Args, int, is};
use crate::view::patches::Bitmap;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static BITCOUNT: Command = Command {
    name: "bitcount",
    arity: Arity::AtLeast(1),
    group: Group::Bitmaps,
    keys: KeySpec::FIRST,
    syntax: "key [start end [BYTE | BIT]]",
    summary: "Counts the bits that are 1, in a whole string or from start to end, inclusive.",
    concurrent: "",
    run: Run::Read(count),
};

pub(crate) static BITPOS: Command = Command {
    name: "bitpos",
    arity: Arity::AtLeast(2),
    syntax: "key bit [start [end [BYTE | BIT]]]",
    summary: "Returns the offset of the first bit with a value, or -1. Without an end, bits past the string count as 0.",
    run: Run::Read(position),
    ..BITCOUNT
};

fn count(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let Some(bitmap) = view.bitmap(args[0])? else { return Ok(Reply::Int(0)) };
    if args.len() == 2 {
        return Err(Error::Syntax);
    }
    let bounds = Bounds::parse(&args[1..])?;
    // Clamping would turn such a range into the first byte.
    if bounds.start < 0 && bounds.end < 0 && bounds.start > bounds.end {
        return Ok(Reply::Int(0));
    }
    let bytes = masked(view, &bitmap, &bounds.bits(bitmap.length(view)?), 0)?;
    let (words, rest) = bytes.as_chunks::<8>();
    let ones =
        words.iter().map(|word| u64::from_le_bytes(*word).count_ones()).chain(rest.iter().map(|it| it.count_ones()));
    Ok(Reply::Int(ones.map(i64::from).sum()))
}

fn position(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (wants_zero, skipped) = match int(args[1])? {
        0 => (true, 0xff),
        1 => (false, 0),
        _ => return Err(Error::caller("The bit argument must be 1 or 0.")),
    };
    let Some(bitmap) = view.bitmap(args[0])? else { return Ok(Reply::Int(if wants_zero { 0 } else { -1 })) };
    let bits = Bounds::parse(&args[2..])?.bits(bitmap.length(view)?);
    let bytes = masked(view, &bitmap, &bits, skipped)?;
    Ok(match bytes.iter().position(|byte| *byte != skipped) {
        Some(at) => Reply::count(8 * (bits.start / 8 + at) + (bytes[at] ^ skipped).leading_zeros() as usize),
        None if wants_zero && args.len() < 4 && !bits.is_empty() => Reply::count(bits.end),
        None => Reply::Int(-1),
    })
}

/// The bytes that hold a range of bits. Their other bits are those of `filler`.
fn masked(view: &View<'_>, bitmap: &Bitmap<'_>, bits: &Range<usize>, filler: u8) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::from(bitmap.bytes(view, bits.start / 8..bits.end.div_ceil(8))?);
    let keep = |byte: &mut u8, mask: u8| *byte = *byte & mask | filler & !mask;
    bytes.first_mut().into_iter().for_each(|byte| keep(byte, 0xff >> (bits.start % 8)));
    bytes.last_mut().into_iter().for_each(|byte| keep(byte, 0xff << (bits.end.wrapping_neg() % 8)));
    Ok(bytes)
}

/// Both ends are included, and negative ones count from the end of the string.
struct Bounds {
    start: i64,
    end: i64,
    unit_bits: usize,
}

impl Bounds {
    fn parse(words: Args<'_>) -> Result<Bounds, Error> {
        if words.len() > 3 {
            return Err(Error::Syntax);
        }
        let number = |at: usize, default: i64| words.get(at).map_or(Ok(default), |word| int(word));
        let (start, end) = (number(0, 0)?, number(1, -1)?);
        match words.get(2) {
            Some(unit) if is(unit, "bit") => Ok(Bounds { start, end, unit_bits: 1 }),
            Some(unit) if !is(unit, "byte") => Err(Error::Syntax),
            _ => Ok(Bounds { start, end, unit_bits: 8 }),
        }
    }

    fn bits(&self, length_bytes: usize) -> Range<usize> {
        let length = (8 * length_bytes / self.unit_bits) as i64;
        let from_front = |position: i64| if position < 0 { (position + length).max(0) } else { position };
        let (first, last) = (from_front(self.start), from_front(self.end).min(length - 1));
        if first > last { 0..0 } else { first as usize * self.unit_bits..(last as usize + 1) * self.unit_bits }
    }
}
