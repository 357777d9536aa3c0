//! The hex and escape forms of bytes.

use std::ops::Range;

use crate::Result;
use crate::scanner::Scanner;
use crate::value::check_size;

pub(crate) fn to_hex(bytes: &[u8]) -> Result<String> {
    check_size(2 * bytes.len())?;
    Ok(bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)]))
        .collect())
}

pub(crate) fn from_hex(text: &str) -> Result<Vec<u8>> {
    let digit = |next: Option<char>| match next {
        Some(next) => {
            next.to_digit(16).ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "invalid hexadecimal digit: \"{next}\""))
        }
        None => bail!(INVALID_PARAMETER_VALUE, "invalid hexadecimal data: odd number of digits"),
    };
    let (mut scanner, mut bytes) = (Scanner(text), Vec::with_capacity(text.len() / 2));
    while !scanner.skip_spaces().is_done() {
        bytes.push((digit(scanner.advance())? << 4 | digit(scanner.advance())?) as u8);
    }
    Ok(bytes)
}

/// Writes the bytes outside `plain` in octal.
pub(crate) fn escape(bytes: &[u8], plain: Range<u8>) -> Result<String> {
    let mut text = String::new();
    for byte in bytes {
        match byte {
            b'\\' => text.push_str("\\\\"),
            _ if plain.contains(byte) => text.push(char::from(*byte)),
            _ => text.extend([b'\\', b'0' + (byte >> 6), b'0' + (byte >> 3 & 7), b'0' + (byte & 7)].map(char::from)),
        }
        check_size(text.len())?;
    }
    Ok(text)
}

pub(crate) fn unescape(text: &str) -> Result<Vec<u8>> {
    let (mut rest, mut bytes) = (text.as_bytes(), Vec::new());
    loop {
        let (byte, length) = match *rest {
            [] => return Ok(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', ..] => ((a & 7) << 6 | (b & 7) << 3 | c & 7, 4),
            [b'\\', ..] => bail!(INVALID_TEXT_REPRESENTATION, "invalid input syntax for type bytea"),
            [byte, ..] => (byte, 1),
        };
        bytes.push(byte);
        rest = &rest[length..];
    }
}
