//! The names of a document's cells. Each container has a *prefix*; the root is the only child of the empty prefix.
//!
//! ```text
//! prefix 0 letter                 a note on the container
//! prefix 1 step generation ...    the prefix of a child container; both parts have a varint length
//! prefix 2 step                   a child
//! step                            0 and a member's name, or an element's position; empty for the root
//! ```
//!
//! So the children of a container are one range, its whole content is one range, and content sorts before its container.

use std::ops::Range;

use lc_core::wire::{put_bytes, varint_of};

use super::text::quoted;

/// The note with an upper bound of the document's size as text. Only the root has it.
pub(crate) const SIZE: u8 = b's';
/// The note with the length that an array was written with, while those elements are still its first ones.
pub(crate) const INTACT: u8 = b'n';

pub(crate) fn note(prefix: &[u8], letter: u8) -> Vec<u8> {
    [prefix, &[NOTE, letter]].concat()
}

pub(crate) fn child(prefix: &[u8], step: &[u8]) -> Vec<u8> {
    [prefix, &[CHILD], step].concat()
}

/// The prefix of a child container.
pub(crate) fn nested(prefix: &[u8], step: &[u8], generation: &[u8]) -> Vec<u8> {
    let mut nested = generations(prefix, step);
    put_bytes(&mut nested, generation);
    nested
}

/// The common start of the prefixes of all generations of a child.
pub(crate) fn generations(prefix: &[u8], step: &[u8]) -> Vec<u8> {
    let mut start = [prefix, &[NESTED]].concat();
    put_bytes(&mut start, step);
    start
}

/// The names that start with a prefix, or with the result of [`generations`].
pub(crate) fn under(start: &[u8]) -> Range<Vec<u8>> {
    start.to_vec()..[start, &[u8::MAX]].concat()
}

pub(crate) fn children(prefix: &[u8]) -> Range<Vec<u8>> {
    under(&child(prefix, b""))
}

/// The lowest name above this one.
pub(crate) fn successor(name: &[u8]) -> Vec<u8> {
    [name, &[0]].concat()
}

pub(crate) fn member_step(name: &[u8]) -> Vec<u8> {
    [&[MEMBER], name].concat()
}

pub(crate) fn member_of(step: &[u8]) -> Option<&[u8]> {
    step.strip_prefix(&[MEMBER])
}

pub(crate) fn is_element(step: &[u8]) -> bool {
    step.first().is_some_and(|tag| *tag != MEMBER)
}

/// The step of an element that was written with its array.
pub(crate) fn original_step(index: usize) -> [u8; 4] {
    let [_, high, middle, low] = (index as u32).to_be_bytes();
    [ORIGINAL, high, middle, low]
}

/// The step of a position from [`crate::lists`]. Steps sort as their positions do.
pub(crate) fn element_step(position: &[u8]) -> Vec<u8> {
    match position.strip_prefix(ORIGINAL_START) {
        Some(rest) => [&[ORIGINAL], rest].concat(),
        None => [&[if position < ORIGINAL_START { ORIGINAL - 1 } else { ORIGINAL + 1 }], position].concat(),
    }
}

pub(crate) fn position_of(step: &[u8]) -> Vec<u8> {
    let rest = step.get(1..).unwrap_or_default();
    if step.starts_with(&[ORIGINAL]) { [ORIGINAL_START, rest].concat() } else { rest.to_vec() }
}

/// One step of the path in a name.
#[derive(Clone, Copy)]
pub(crate) struct Link<'a> {
    pub prefix: &'a [u8],
    pub step: &'a [u8],
    /// `None` at the named value itself.
    pub generation: Option<&'a [u8]>,
}

/// The steps from the root to a cell.
pub(crate) fn links(name: &[u8]) -> impl Iterator<Item = Link<'_>> {
    let mut rest = name;
    let next = move || {
        let prefix = &name[..name.len() - rest.len()];
        match *rest.split_off_first()? {
            NESTED => Some(Link { prefix, step: take_bytes(&mut rest)?, generation: Some(take_bytes(&mut rest)?) }),
            CHILD => Some(Link { prefix, step: std::mem::take(&mut rest), generation: None }),
            _ => None,
        }
    };
    std::iter::from_fn(next).take(super::DEPTH_MAX + 1)
}

/// The last step; `None` unless the name is that of a value.
pub(crate) fn last_link(name: &[u8]) -> Option<Link<'_>> {
    links(name).find(|link| link.generation.is_none())
}

/// The path of a cell, such as `$.items[#02000003].price`. An element is shown by its position, which is no index.
pub fn path_of(name: &[u8]) -> String {
    links(name).map(|link| shown(link.step)).collect()
}

pub(crate) fn shown(step: &[u8]) -> String {
    let is_plain = |name: &[u8]| name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_');
    match member_of(step) {
        Some(name @ [b'A'..=b'z', ..]) if is_plain(name) => format!(".{}", name.escape_ascii()),
        Some(name) => format!("[{}]", quoted(name)),
        None if step.is_empty() => "$".to_owned(),
        None => step.iter().fold("[#".to_owned(), |text, byte| text + &format!("{byte:02x}")) + "]",
    }
}

fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, used) = varint_of(rest, "length").ok()?;
    *rest = &rest[used..];
    rest.split_off(..usize::try_from(length).ok()?)
}

const NOTE: u8 = 0;
const NESTED: u8 = 1;
const CHILD: u8 = 2;
const MEMBER: u8 = 0;
const ORIGINAL: u8 = 2;
/// Original elements count as pushed on the right at time 0 by replica 0. Their steps leave these bytes out.
const ORIGINAL_START: &[u8] = &[0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0];
