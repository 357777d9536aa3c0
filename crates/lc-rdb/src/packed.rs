//! The compact encodings of small collections: listpack, its predecessors ziplist and zipmap, and intset.

use crate::{Dialect, Error};

/// Receives each element; numbers arrive as decimal text.
pub(crate) type Visit<'a> = dyn FnMut(&[u8]) -> Result<(), Error> + 'a;
/// A function that reads one of the encodings.
pub(crate) type Format = fn(&[u8], &mut Visit<'_>) -> Result<(), Error>;

fn take<'a>(bytes: &mut &'a [u8], count: usize) -> Result<&'a [u8], Error> {
    bytes.split_off(..count).ok_or(Error::Corrupt("an element extends beyond its container"))
}

fn byte(bytes: &mut &[u8]) -> Result<u8, Error> {
    Ok(take(bytes, 1)?[0])
}

fn unsigned(bytes: &mut &[u8], width: usize) -> Result<u64, Error> {
    Ok(take(bytes, width)?.iter().rev().fold(0, |number, &byte| (number << 8) | u64::from(byte)))
}

fn signed(bytes: &mut &[u8], width: usize) -> Result<i64, Error> {
    let shift = 64 - 8 * width;
    Ok(((unsigned(bytes, width)? << shift) as i64) >> shift)
}

enum Element<'a> {
    Text(&'a [u8]),
    Number(i64),
}

impl Element<'_> {
    fn pass_to(self, visit: &mut Visit<'_>) -> Result<(), Error> {
        match self {
            Element::Text(text) => visit(text),
            Element::Number(number) => visit(number.to_string().as_bytes()),
        }
    }
}

/// A header of `header` bytes begins with the size and ends with the count. The byte 255 follows the elements.
fn framed<'a>(
    whole: &'a [u8],
    header: usize,
    element: fn(&mut &'a [u8]) -> Result<Element<'a>, Error>,
    visit: &mut Visit<'_>,
) -> Result<(), Error> {
    let mut bytes = whole;
    let size = unsigned(&mut bytes, 4)?;
    take(&mut bytes, header - 6)?;
    let (declared, mut count) = (unsigned(&mut bytes, 2)?, 0);
    while bytes != [END] {
        element(&mut bytes)?.pass_to(visit)?;
        count += 1;
    }
    let is_right = size == whole.len() as u64 && (count == declared || declared == u64::from(u16::MAX));
    if is_right { Ok(()) } else { Err(Error::Corrupt("a container's header does not match its elements")) }
}

pub(crate) fn listpack(bytes: &[u8], visit: &mut Visit<'_>) -> Result<(), Error> {
    framed(bytes, 6, listpack_element, visit)
}

fn listpack_element<'a>(bytes: &mut &'a [u8]) -> Result<Element<'a>, Error> {
    let (before, first) = (bytes.len(), byte(bytes)?);
    let element = match first {
        0..0x80 => Element::Number(first.into()),
        0x80..0xc0 => Element::Text(take(bytes, usize::from(first & 0x3f))?),
        0xc0..0xe0 => Element::Number(i64::from((i16::from_be_bytes([first, byte(bytes)?]) << 3) >> 3)),
        0xe0..0xf0 => {
            let length = u16::from_be_bytes([first & 0x0f, byte(bytes)?]);
            Element::Text(take(bytes, length.into())?)
        }
        0xf0 => {
            let length = unsigned(bytes, 4)?;
            Element::Text(take(bytes, length as usize)?)
        }
        0xf1..=0xf3 => Element::Number(signed(bytes, usize::from(first - 0xf1) + 2)?),
        0xf4 => Element::Number(signed(bytes, 8)?),
        _ => return Err(Error::Corrupt("a listpack element has an unknown encoding")),
    };
    let size = before - bytes.len();
    take(bytes, trailer_width(size, bytes.first() == Some(&0)))?;
    Ok(element)
}

/// The number of bytes in which a listpack element repeats its size, for readers that go backwards. At three sizes
/// Redis 7 pads it with a zero byte, and Valkey 9.1 and Redis 8.8 do not.
fn trailer_width(size: usize, is_padded: bool) -> usize {
    let padding = usize::from(is_padded && size > 127);
    1 + [7, 14, 21, 28].into_iter().filter(|bits| size + padding >= 1 << bits).count()
}

pub(crate) fn ziplist(bytes: &[u8], visit: &mut Visit<'_>) -> Result<(), Error> {
    framed(bytes, 10, ziplist_element, visit)
}

fn ziplist_element<'a>(bytes: &mut &'a [u8]) -> Result<Element<'a>, Error> {
    // The size of the previous element.
    short_length(bytes)?;
    let first = byte(bytes)?;
    let length = match first {
        0..0x40 => usize::from(first),
        0x40..0x80 => usize::from(u16::from_be_bytes([first & 0x3f, byte(bytes)?])),
        0x80 => (unsigned(bytes, 4)? as u32).swap_bytes() as usize,
        0xc0 => return signed(bytes, 2).map(Element::Number),
        0xd0 => return signed(bytes, 4).map(Element::Number),
        0xe0 => return signed(bytes, 8).map(Element::Number),
        0xf0 => return signed(bytes, 3).map(Element::Number),
        0xfe => return signed(bytes, 1).map(Element::Number),
        0xf1..=0xfd => return Ok(Element::Number(i64::from(first - 0xf1))),
        _ => return Err(Error::Corrupt("a ziplist element has an unknown encoding")),
    };
    take(bytes, length).map(Element::Text)
}

/// One byte, or 254 and four more.
fn short_length(bytes: &mut &[u8]) -> Result<usize, Error> {
    match byte(bytes)? {
        254 => Ok(unsigned(bytes, 4)? as usize),
        length => Ok(length.into()),
    }
}

pub(crate) fn zipmap(mut bytes: &[u8], visit: &mut Visit<'_>) -> Result<(), Error> {
    byte(&mut bytes)?;
    while bytes != [END] {
        let length = short_length(&mut bytes)?;
        visit(take(&mut bytes, length)?)?;
        let (length, padding) = (short_length(&mut bytes)?, byte(&mut bytes)?);
        visit(take(&mut bytes, length)?)?;
        take(&mut bytes, padding.into())?;
    }
    Ok(())
}

pub(crate) fn intset(mut bytes: &[u8], visit: &mut Visit<'_>) -> Result<(), Error> {
    let (width, count) = (unsigned(&mut bytes, 4)?, unsigned(&mut bytes, 4)?);
    if ![2, 4, 8].contains(&width) || width * count != bytes.len() as u64 {
        return Err(Error::Corrupt("an intset's header does not match its elements"));
    }
    (0..count).try_for_each(|_| Element::Number(signed(&mut bytes, width as usize)?).pass_to(visit))
}

/// Builds a listpack.
pub(crate) struct ListpackWriter {
    dialect: Dialect,
    elements: Vec<u8>,
    count: usize,
}

impl ListpackWriter {
    pub(crate) fn new(dialect: Dialect) -> ListpackWriter {
        ListpackWriter { dialect, elements: Vec::new(), count: 0 }
    }

    pub(crate) fn number(&mut self, number: i64) {
        match number {
            0..128 => self.push(&[number as u8], b""),
            -32_768..32_768 => self.push(&[0xf1], &(number as i16).to_le_bytes()),
            _ => self.push(&[0xf4], &number.to_le_bytes()),
        }
    }

    pub(crate) fn text(&mut self, text: &[u8]) {
        let [a, b, c, d] = (text.len() as u32).to_le_bytes();
        match text.len() {
            0..64 => self.push(&[0x80 | a], text),
            64..4096 => self.push(&[0xe0 | b, a], text),
            _ => self.push(&[0xf0, a, b, c, d], text),
        }
    }

    fn push(&mut self, header: &[u8], content: &[u8]) {
        let size = header.len() + content.len();
        self.elements.extend_from_slice(header);
        self.elements.extend_from_slice(content);
        let width = trailer_width(size, self.dialect == Dialect::Redis);
        let digit = |at: usize| ((size >> (7 * (width - 1 - at))) as u8 & 0x7f) | if at > 0 { 0x80 } else { 0 };
        self.elements.extend((0..width).map(digit));
        self.count += 1;
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        let (size, count) = (self.elements.len() as u32 + 7, u16::try_from(self.count).unwrap_or(u16::MAX));
        [&size.to_le_bytes()[..], &count.to_le_bytes(), &self.elements, &[END]].concat()
    }
}

const END: u8 = 255;
