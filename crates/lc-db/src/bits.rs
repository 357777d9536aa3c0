//! The content of patches that write bits, and their merge rule.
//!
//! Each written bit has a version: a counter that is higher than that of every value its writer saw, and the writer's
//! replica. The highest version wins. All bits of one command have the same version, so concurrent writes of a
//! `BITFIELD` field never mix. Unlike timestamps, counters repeat, so a block needs only a few layers.
//!
//! ```text
//! patch:  layers
//! layer:  counter varint, replica varint, value (1 byte), size varint, bits
//! bits:   a mask of 512 bytes, or fewer than 256 offsets of 2 bytes, big-endian
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::wire::{put_varint, varint_of};

pub(crate) const BLOCK_BYTES: usize = 512;
pub(crate) const BLOCK_BITS: u64 = 8 * BLOCK_BYTES as u64;

pub(crate) type Mask = [u8; BLOCK_BYTES];

/// Orders the writes of a bit. Counter 0 is for bits that no client wrote: those of the string itself, and padding.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Version {
    pub counter: u64,
    pub replica: u64,
}

/// The bits that were given one value under one version.
struct Layer<'a> {
    version: Version,
    value: bool,
    bits: &'a [u8],
}

impl<'a> Layer<'a> {
    /// Reads the next layer. A malformed rest is ignored, alike on every replica.
    fn read(rest: &mut &'a [u8]) -> Option<Layer<'a>> {
        let mut number = || {
            let (number, used) = varint_of(rest, "layer").ok()?;
            *rest = &rest[used..];
            Some(number)
        };
        let (counter, replica, value, size) = (number()?, number()?, number()?, number()?);
        let bits = rest.split_off(..usize::try_from(size).ok()?)?;
        Some(Layer { version: Version { counter, replica }, value: value > 0, bits })
    }

    /// Visits (index, bits) of the bytes in which the layer has bits.
    fn each_byte(&self, mut visit: impl FnMut(usize, u8)) {
        if self.bits.len() == BLOCK_BYTES {
            return self
                .bits
                .iter()
                .enumerate()
                .filter(|(_, bits)| **bits != 0)
                .for_each(|(at, bits)| visit(at, *bits));
        }
        for pair in self.bits.as_chunks::<2>().0 {
            let offset = usize::from(u16::from_be_bytes(*pair));
            visit(offset / 8 % BLOCK_BYTES, bit(offset));
        }
    }
}

/// The mask of a bit within its byte. As in Redis, bit 0 is the highest.
pub(crate) fn bit(offset: usize) -> u8 {
    0x80 >> (offset % 8)
}

/// All layers, the winning ones last.
fn layers(patches: &[Bytes]) -> Vec<Layer<'_>> {
    let mut layers = Vec::new();
    for patch in patches {
        let mut rest = patch.as_ref();
        layers.extend(std::iter::from_fn(|| Layer::read(&mut rest)));
    }
    layers.sort_unstable_by_key(|layer| (layer.version, layer.value));
    layers
}

/// Writes the bits of a block's patches over its bytes.
pub(crate) fn apply(patches: &[Bytes], block: &mut Mask) {
    for layer in layers(patches) {
        layer.each_byte(|at, bits| if layer.value { block[at] |= bits } else { block[at] &= !bits });
    }
}

/// The number of bytes up to the last written bit.
pub(crate) fn length(patches: &[Bytes]) -> usize {
    let mut length = 0;
    layers(patches).iter().for_each(|layer| layer.each_byte(|at, _| length = length.max(at + 1)));
    length
}

/// The highest counter of any of these bits.
pub(crate) fn counter_of(patches: &[Bytes], mask: &Mask) -> u64 {
    let meets = |layer: &&Layer<'_>| {
        let mut meets = false;
        layer.each_byte(|at, bits| meets |= mask[at] & bits != 0);
        meets
    };
    layers(patches).iter().rev().find(meets).map_or(0, |layer| layer.version.counter)
}

/// Appends a layer, unless it has no bits.
pub(crate) fn put_layer(version: Version, value: bool, mask: &Mask, out: &mut Vec<u8>) {
    let bytes: Vec<(usize, u8)> = mask.iter().copied().enumerate().filter(|(_, bits)| *bits != 0).collect();
    put_bytes_of_layer(version, value, &bytes, out);
}

fn put_bytes_of_layer(version: Version, value: bool, bytes: &[(usize, u8)], out: &mut Vec<u8>) {
    let count: usize = bytes.iter().map(|(_, bits)| bits.count_ones() as usize).sum();
    if count == 0 {
        return;
    }
    let size = (2 * count).min(BLOCK_BYTES);
    [version.counter, version.replica, u64::from(value), size as u64].into_iter().for_each(|it| put_varint(out, it));
    if size == BLOCK_BYTES {
        let start = out.len();
        out.resize(start + BLOCK_BYTES, 0);
        bytes.iter().for_each(|(at, bits)| out[start + at] |= bits);
    } else {
        out.extend(bytes.iter().flat_map(|&(at, bits)| offsets(at, bits)).flat_map(|it| (it as u16).to_be_bytes()));
    }
}

fn offsets(at: usize, bits: u8) -> impl Iterator<Item = usize> {
    (8 * at..8 * at + 8).filter(move |offset| bits & bit(*offset) != 0)
}

/// One patch with the winning write of each bit.
pub(crate) fn compact(patches: &[Bytes]) -> Vec<u8> {
    let (mut taken, mut kept) = ([0; BLOCK_BYTES], BTreeMap::<_, Vec<_>>::new());
    for layer in layers(patches).iter().rev() {
        let bytes = kept.entry((layer.version, layer.value)).or_default();
        layer.each_byte(|at, bits| {
            bytes.push((at, bits & !taken[at]));
            taken[at] |= bits;
        });
    }
    let mut out = Vec::new();
    kept.into_iter().for_each(|((version, value), bytes)| put_bytes_of_layer(version, value, &bytes, &mut out));
    out
}

/// The operations of `BITFIELD` that repeat a patch.
pub(crate) fn as_bitfield(block: u32, patch: &Bytes) -> Vec<String> {
    let mut words = Vec::new();
    for layer in layers(std::slice::from_ref(patch)) {
        // Padding only lengthens the string.
        let operation = if layer.version.counter == 0 { "INCRBY" } else { "SET" };
        layer.each_byte(|at, bits| {
            for offset in offsets(at, bits).map(|offset| u64::from(block) * BLOCK_BITS + offset as u64) {
                words.extend([operation.into(), "u1".into(), offset.to_string(), u8::from(layer.value).to_string()]);
            }
        });
    }
    words
}
