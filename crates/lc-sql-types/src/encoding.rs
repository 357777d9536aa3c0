//! The character encodings that clients and files can use. Stored text is always UTF-8.

mod charsets;

use std::borrow::Cow;
use std::fmt;
use std::sync::OnceLock;

use charsets::{CHARSETS, Charset, Form, UNSUPPORTED};
use encoding_rs::DecoderResult;

use crate::{Error, Result, utf8};

/// One of PostgreSQL's encodings. All of them extend ASCII.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Encoding(
    /// An index of `CHARSETS`.
    u8,
);

impl fmt::Debug for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Each name with its number, and the encoding if it is supported.
fn catalog() -> impl Iterator<Item = (i64, &'static str, Option<Encoding>)> {
    let supported = CHARSETS.iter().zip(0..).map(|(it, index)| (it.number, it.names, Some(Encoding(index))));
    supported.chain(UNSUPPORTED.iter().map(|&(number, names)| (number, names, None)))
}

/// Case and punctuation in a name do not matter.
fn find(name: &str) -> Option<(i64, &'static str, Option<Encoding>)> {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(u8::is_ascii_alphanumeric).map(|letter| letter.to_ascii_uppercase())
    }
    catalog().find(|(_, names, _)| names.split(' ').any(|known| letters(known).eq(letters(name))))
}

impl Encoding {
    /// The encoding of stored text.
    pub const UTF8: Encoding = Encoding(0);

    /// Fails with 22023 for an unknown name, and with 0A000 for an encoding that only PostgreSQL has.
    pub fn named(name: &str) -> Result<Encoding> {
        let (.., encoding) =
            find(name).ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "invalid encoding name \"{name}\""))?;
        encoding.ok_or_else(|| {
            Error::unsupported(format_args!("encoding \"{name}\"")).with_hint("Convert the text to UTF-8 first.")
        })
    }

    /// PostgreSQL's number for an encoding, supported or not.
    pub fn number_of(name: &str) -> Option<i64> {
        find(name).map(|(number, ..)| number)
    }

    /// The inverse of [`Encoding::number_of`].
    pub fn name_of(number: i64) -> Option<&'static str> {
        catalog().find(|it| it.0 == number)?.1.split(' ').next()
    }

    /// The name that PostgreSQL prints.
    pub fn name(self) -> &'static str {
        self.charset().names.split(' ').next().unwrap_or_default()
    }

    /// False for UTF8, and for SQL_ASCII, which takes bytes as they are.
    #[inline]
    pub fn needs_conversion(self) -> bool {
        self.0 > 1
    }

    fn charset(self) -> &'static Charset {
        &CHARSETS[usize::from(self.0)]
    }

    /// Checks a client's bytes, and converts them to text.
    #[inline]
    pub fn decode(self, bytes: &[u8]) -> Result<Cow<'_, str>> {
        if !self.needs_conversion() {
            return utf8(bytes).map(Cow::Borrowed);
        }
        let mut text = String::with_capacity(bytes.len());
        self.decode_chunk(bytes, true, &mut text)?;
        Ok(text.into())
    }

    /// Appends the text of `bytes` up to any error, in an encoding that needs conversion. Unless the chunk is the
    /// last, it can end inside a character, whose bytes are returned.
    pub fn decode_chunk<'a>(self, mut bytes: &'a [u8], is_last: bool, text: &mut String) -> Result<&'a [u8]> {
        let charset = self.charset();
        while let Some(&first) = bytes.first() {
            let length = charset.form.length(bytes);
            match bytes.get(..length) {
                _ if (1..0x80).contains(&first) => text.push(first.into()),
                None if !is_last => break,
                Some(code) if charset.form.is_valid(code) => {
                    text.push(charset.character(code).ok_or_else(|| untranslatable(code, self, Encoding::UTF8))?);
                }
                code => {
                    let (name, code) = (self.name(), hex(code.unwrap_or(bytes)));
                    bail!(CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"{name}\": {code}")
                }
            }
            bytes = &bytes[length..];
        }
        Ok(bytes)
    }

    /// Converts text for a client.
    pub fn encode(self, text: &str) -> Result<Cow<'_, [u8]>> {
        if !self.needs_conversion() || text.is_ascii() {
            return Ok(text.as_bytes().into());
        }
        let mut bytes = Vec::with_capacity(text.len());
        match text.chars().find(|character| !self.push(*character, &mut bytes)) {
            Some(missing) => Err(untranslatable(missing.encode_utf8(&mut [0; 4]).as_bytes(), Encoding::UTF8, self)),
            None => Ok(bytes.into()),
        }
    }

    /// Converts the UTF-8 that `bytes` has from `start` on.
    #[inline]
    pub fn encode_from(self, start: usize, bytes: &mut Vec<u8>) -> Result<()> {
        if self.needs_conversion()
            && let Cow::Owned(encoded) = self.encode(&String::from_utf8_lossy(&bytes[start..]))?
        {
            bytes.truncate(start);
            bytes.extend(encoded);
        }
        Ok(())
    }

    /// Converts a message that must not fail. A character that the encoding lacks becomes `?`.
    pub fn encode_lossy(self, text: &str) -> Vec<u8> {
        if !self.needs_conversion() {
            return text.into();
        }
        let mut bytes = Vec::with_capacity(text.len());
        for character in text.chars() {
            if !self.push(character, &mut bytes) {
                bytes.push(b'?');
            }
        }
        bytes
    }

    /// Converts between any two encodings. SQL_ASCII on either side only checks the bytes.
    pub(crate) fn convert(self, bytes: &[u8], to: Encoding) -> Result<Vec<u8>> {
        const SQL_ASCII: Encoding = Encoding(1);
        let checked = match (self, to) {
            (SQL_ASCII, SQL_ASCII) if !bytes.contains(&0) => return Ok(bytes.into()),
            (SQL_ASCII, other) | (other, SQL_ASCII) => other,
            _ if self == to => to,
            _ => return Ok(to.encode(&self.decode(bytes)?)?.into_owned()),
        };
        checked.decode(bytes).map(|_| bytes.into())
    }

    /// Appends a character's code. False if it has none.
    fn push(self, character: char, bytes: &mut Vec<u8>) -> bool {
        static CODES: [OnceLock<Vec<(char, u32)>>; CHARSETS.len()] = [const { OnceLock::new() }; CHARSETS.len()];
        let charset = self.charset();
        if character.is_ascii() {
            bytes.push(character as u8);
        } else if charset.form == Form::Gb18030 && character > '\u{ffff}' {
            bytes.extend_from_slice(&charset.base.encode(character.encode_utf8(&mut [0; 4])).0);
        } else {
            let codes = CODES[usize::from(self.0)].get_or_init(|| charset.codes());
            let Ok(index) = codes.binary_search_by_key(&character, |it| it.0) else { return false };
            bytes.extend(bytes_of(codes[index].1));
        }
        true
    }
}

/// A code is the bytes of a character, read as a big-endian number.
fn bytes_of(code: u32) -> impl Iterator<Item = u8> {
    code.to_be_bytes().into_iter().skip_while(|byte| *byte == 0)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("0x{byte:02x}")).collect::<Vec<_>>().join(" ")
}

fn untranslatable(code: &[u8], from: Encoding, to: Encoding) -> Error {
    let code = hex(code);
    error!(UNTRANSLATABLE_CHARACTER, "the character {code} of encoding \"{from:?}\" has no equivalent in \"{to:?}\"")
}

impl Form {
    /// The length of the first character, as far as `bytes` shows it.
    fn length(self, bytes: &[u8]) -> usize {
        match (self, bytes) {
            (Form::Iso | Form::CodePage, _) | (_, [..0x80, ..]) | (Form::ShiftJis, [0xa1..=0xdf, ..]) => 1,
            (Form::EucJp, [0x8f, ..]) => 3,
            (Form::Gb18030, [_, b'0'..=b'9', ..]) => 4,
            _ => 2,
        }
    }

    /// Whether the bytes have the form of one character outside ASCII, assigned or not.
    fn is_valid(self, code: &[u8]) -> bool {
        matches!(
            (self, code),
            (Form::Iso | Form::CodePage, [0x80..=0xff])
                | (Form::Euc | Form::EucJp, [0xa1..=0xfe, 0xa1..=0xfe])
                | (Form::EucJp, [0x8e, 0xa1..=0xdf] | [0x8f, 0xa1..=0xfe, 0xa1..=0xfe])
                | (Form::ShiftJis, [0xa1..=0xdf] | [0x81..=0x9f | 0xe0..=0xfc, 0x40..=0x7e | 0x80..=0xfc])
                | (Form::DoubleByte, [0x80..=0xff, 1..=0xff])
                | (Form::Gb18030, [0x81..=0xfe, 0x40..=0x7e | 0x80..=0xfe])
                | (Form::Gb18030, [0x81..=0xfe, b'0'..=b'9', 0x81..=0xfe, b'0'..=b'9'])
        )
    }
}

impl Charset {
    /// The character of a valid code, if it is assigned.
    fn character(&self, bytes: &[u8]) -> Option<char> {
        let code = bytes.iter().fold(0, |code, byte| code << 8 | u32::from(*byte));
        if let Some((first, _, start)) = self.changed.iter().find(|(first, last, _)| (*first..=*last).contains(&code)) {
            return char::from_u32(start + (code - first));
        } else if self.form == Form::Iso && code < 0xa0 {
            return char::from_u32(code);
        } else if charsets::contains(self.unassigned, code) {
            return None;
        }
        let (mut decoder, mut buffer) = (self.base.new_decoder_without_bom_handling(), [0; 16]);
        let (outcome, _, length) = decoder.decode_to_utf8_without_replacement(bytes, &mut buffer, true);
        let character: char = std::str::from_utf8(&buffer[..length]).ok()?.parse().ok()?;
        // Browsers fill the gaps of a table with control characters and private ones.
        let is_filler = character.is_control() || ('\u{e000}'..='\u{f8ff}').contains(&character);
        (outcome == DecoderResult::InputEmpty && (!is_filler || self.form == Form::Gb18030)).then_some(character)
    }

    /// The code of each character of Unicode's first plane, sorted by character.
    fn codes(&self) -> Vec<(char, u32)> {
        let (last, three_bytes, four_byte_leads) = match self.form {
            Form::Iso | Form::CodePage => (0xff, 0..0, 0..0),
            Form::EucJp => (0xffff, 0x8f_a1a1..0x8f_ffff, 0..0),
            Form::Gb18030 => (0xffff, 0..0, 0x81..0x85),
            Form::Euc | Form::ShiftJis | Form::DoubleByte => (0xffff, 0..0, 0..0),
        };
        let with_digit = |lead: u32| (0x30..=0x39).map(move |digit| lead << 8 | digit);
        let four_bytes = four_byte_leads.flat_map(with_digit);
        let four_bytes = four_bytes.flat_map(|half| (0x81..=0xfe).flat_map(with_digit).map(move |it| half << 16 | it));
        let assigned = (0x80..=last).chain(three_bytes).chain(four_bytes).filter_map(|code| {
            let bytes: Vec<u8> = bytes_of(code).collect();
            Some((self.form.is_valid(&bytes).then(|| self.character(&bytes))??, code))
        });
        let mut codes: Vec<_> = assigned.chain(self.substitutes.iter().copied()).collect();
        codes.sort_by_key(|&(character, code)| (character, charsets::contains(self.duplicates, code), code));
        codes.dedup_by_key(|it| it.0);
        codes
    }
}
