//! Converts the CBOR of RedisJSON's encoding version 4 to JSON text.
//!
//! RedisJSON writes definite lengths (RFC 8949), and an array of numbers as a little-endian typed array (RFC 8746). The
//! text is written in one pass: a CBOR library would first build a tree, and knows no typed arrays.

use crate::Error;

/// The document as text, of at most `bytes_max` bytes.
pub(crate) fn to_json(cbor: &[u8], bytes_max: usize) -> Result<Vec<u8>, Error> {
    let mut converter = Converter { rest: cbor, text: Vec::new(), bytes_max };
    converter.value(0)?;
    if converter.rest.is_empty() { Ok(converter.text) } else { Err(INVALID) }
}

struct Converter<'a> {
    rest: &'a [u8],
    text: Vec<u8>,
    bytes_max: usize,
}

impl<'a> Converter<'a> {
    fn take(&mut self, length: u64) -> Result<&'a [u8], Error> {
        usize::try_from(length).ok().and_then(|length| self.rest.split_off(..length)).ok_or(INVALID)
    }

    /// An item's major type, its low five bits, and its argument.
    fn head(&mut self) -> Result<(u8, u8, u64), Error> {
        let first = self.take(1)?[0];
        let argument = match first & 31 {
            small @ ..24 => small.into(),
            size @ 24..28 => self.take(1 << (size - 24))?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)),
            _ => return Err(INVALID),
        };
        Ok((first >> 5, first & 31, argument))
    }

    fn put(&mut self, text: impl ToString) -> Result<(), Error> {
        self.text.extend(text.to_string().bytes());
        if self.text.len() > self.bytes_max { Err(Error::TooLarge(self.bytes_max)) } else { Ok(()) }
    }

    /// JSON has no infinity, so that becomes null, as in RedisJSON.
    fn put_float(&mut self, number: f64) -> Result<(), Error> {
        self.put(serde_json::Value::from(number))
    }

    fn list(
        &mut self,
        ends: [char; 2],
        count: u64,
        mut item: impl FnMut(&mut Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.put(ends[0])?;
        (0..count).try_for_each(|at| self.put(if at > 0 { "," } else { "" }).and_then(|()| item(self)))?;
        self.put(ends[1])
    }

    fn value(&mut self, depth: usize) -> Result<(), Error> {
        match self.head()? {
            _ if depth > DEPTH_MAX => Err(INVALID),
            (0, _, number) => self.put(number),
            (1, _, number) => self.put(-1 - i128::from(number)),
            (TEXT, _, length) => {
                let text = str::from_utf8(self.take(length)?).or(Err(INVALID))?;
                self.put(serde_json::Value::from(text))
            }
            (4, _, count) => self.list(['[', ']'], count, |it| it.value(depth + 1)),
            (5, _, count) => self.list(['{', '}'], count, |it| {
                it.rest.first().filter(|first| **first >> 5 == TEXT).ok_or(INVALID)?;
                it.value(depth).and_then(|()| it.put(':')).and_then(|()| it.value(depth + 1))
            }),
            (6, _, tag) => self.typed_array(tag),
            (7, simple @ 20..=22, _) => self.put(["false", "true", "null"][usize::from(simple - 20)]),
            (7, size @ 25..=27, bits) => self.put_float(float(1 << (size - 24), bits)),
            _ => Err(INVALID),
        }
    }

    /// A tag from 64 on has the bits: float, signed, little-endian, and two for the width.
    fn typed_array(&mut self, tag: u64) -> Result<(), Error> {
        let width = match tag {
            64 | 69..=72 | 77..=79 => 1 << (tag & 3),
            84..=86 => 2 << (tag & 3),
            BRAIN_FLOATS => 2,
            _ => return Err(INVALID),
        };
        let length =
            Some(self.head()?).filter(|(major, _, length)| *major == 2 && length % width == 0).ok_or(INVALID)?.2;
        self.list(['[', ']'], length / width, |it| {
            let bits = it.take(width)?.iter().rfold(0, |sum, byte| sum << 8 | u64::from(*byte));
            match tag {
                64..72 => it.put(bits),
                72..80 => it.put((bits << (64 - 8 * width)).cast_signed() >> (64 - 8 * width)),
                BRAIN_FLOATS => it.put_float(float(4, bits << 16)),
                _ => it.put_float(float(width, bits)),
            }
        })
    }
}

/// An IEEE 754 number of 2, 4 or 8 bytes.
fn float(width: u64, bits: u64) -> f64 {
    let (exponent, fraction) = ((bits >> 10 & 31) as i32, (bits & 1023) as f64);
    let sign = if bits & 0x8000 == 0 { 1.0 } else { -1.0 };
    match (width, exponent) {
        (8, _) => f64::from_bits(bits),
        (4, _) => f32::from_bits(bits as u32).into(),
        (_, 0) => sign * fraction * 2f64.powi(-24),
        (_, 31) => f64::NAN,
        _ => sign * (1024.0 + fraction) * 2f64.powi(exponent - 25),
    }
}

const TEXT: u8 = 3;
/// RedisJSON's own tag for an array of bfloat16.
const BRAIN_FLOATS: u64 = 0x10000;
const DEPTH_MAX: usize = 128;
const INVALID: Error = Error::Corrupt("a JSON document has invalid CBOR");

#[cfg(test)]
mod tests {
    use super::{Error, INVALID, to_json};

    fn converted(hex: &str) -> Result<String, Error> {
        let bytes: Vec<u8> =
            (0..hex.len() / 2).map(|at| u8::from_str_radix(&hex[2 * at..][..2], 16).unwrap()).collect();
        to_json(&bytes, 100).map(|text| String::from_utf8(text).unwrap())
    }

    #[test]
    fn every_value_has_its_text_and_no_part_of_one_is_accepted() {
        for (hex, text) in [
            ("1bffffffffffffffff", "18446744073709551615"),
            ("3903e7", "-1000"),
            ("83f93e00f90001fa47c35000", "[1.5,5.960464477539063e-8,100000.0]"),
            ("82fb3ff199999999999af97c00", "[1.1,null]"),
            ("a26162f5616182f4f6", r#"{"b":true,"a":[false,null]}"#),
            ("6422c3bc0a", r#""\"ü\n""#),
            ("82d84042ff01d84842ff01", "[[255,1],[-1,1]]"),
            ("82d84d44feff0001d84f48ffffffffffffffff", "[[-2,256],[-1]]"),
            ("83d8544200c1d855440000c03fda0001000042c03f", "[[-2.5],[1.5],[1.5]]"),
            ("d856489a9999999999b93f", "[0.1]"),
        ] {
            assert_eq!(converted(hex).as_deref(), Ok(text));
            assert!((0..hex.len()).step_by(2).all(|length| converted(&hex[..length]) == Err(INVALID)), "{hex}");
        }
    }

    #[test]
    fn other_input_is_refused() {
        for hex in ["0000", "a10101", "4100", "61ff", "9fff", "d84541ff", "d84142ffff", "9bffffffffffffffff"] {
            assert_eq!(converted(hex), Err(INVALID), "{hex}");
        }
        assert_eq!(to_json(&[0x81; 100_000], usize::MAX), Err(INVALID));
        assert_eq!(converted(&format!("d8405840{}", "ff".repeat(64))), Err(Error::TooLarge(100)));
    }
}
