//! Strings and quoted identifiers, with their escapes.

use lc_sql_types::{Error, Result, SqlState};

use super::{Kind, Lexer, starts_word};
use crate::ast::Pos;
use crate::{error_at, syntax_error};

impl Lexer<'_> {
    /// `'a'`, `E'a'`, `U&'a'`, `"a"` or `U&"a"`. The text of `B'1'` and `X'f'` begins with that letter.
    pub(super) fn quoted(&mut self) -> Result<Kind> {
        let prefix = self.rest()[0].to_ascii_lowercase();
        self.skip_while(|byte| !matches!(byte, b'\'' | b'"'));
        let quote = self.rest()[0];
        let mut text = self.between_quotes(quote, prefix == b'e')?;
        if matches!(prefix, b'b' | b'x') {
            text.insert(0, prefix.into());
        } else if prefix == b'u' {
            let escape = self.escape_clause()?;
            text = unescape_unicode(&text, escape).map_err(|offset| {
                syntax_error("invalid Unicode escape", self.pos(self.start + "U&'".len() + offset))
            })?;
        }
        match quote {
            b'"' if text.is_empty() => Err(self.error("zero-length delimited identifier")),
            b'"' => Ok(Kind::QuotedName(self.keep(text))),
            _ => Ok(Kind::String(self.keep(text))),
        }
    }

    pub(super) fn dollar_quoted(&mut self) -> Result<Kind> {
        self.at += 1;
        self.skip_while(|byte| starts_word(byte) || byte.is_ascii_digit());
        if !self.rest().starts_with(b"$") {
            self.at = self.start + 1;
            return Ok(Kind::Punctuation);
        }
        let (tag, rest) = (&self.source[self.start..=self.at], &self.source[self.at + 1..]);
        let (text, after) = rest.split_once(tag).ok_or_else(|| self.unterminated("dollar-quoted string"))?;
        self.at = self.source.len() - after.len();
        Ok(Kind::String(self.keep(text.to_owned())))
    }

    fn keep(&mut self, text: String) -> u32 {
        self.strings.push(text);
        self.strings.len() as u32 - 1
    }

    pub(super) fn between_quotes(&mut self, quote: u8, backslashes: bool) -> Result<String> {
        let mut bytes = Vec::new();
        self.at += 1;
        loop {
            let from = self.at;
            self.skip_while(|byte| byte != quote && !(backslashes && byte == b'\\'));
            bytes.extend_from_slice(&self.source.as_bytes()[from..self.at]);
            match *self.rest() {
                [] if quote == b'"' => return Err(self.unterminated("quoted identifier")),
                [] | [b'\\'] => return Err(self.unterminated("quoted string")),
                [b'\\', b'u' | b'U', ..] => bytes.extend(self.unicode_escape()?.encode_utf8(&mut [0; 4]).bytes()),
                [b'\\', ..] => bytes.push(self.byte_escape()),
                [_, next, ..] if next == quote => {
                    bytes.push(quote);
                    self.at += 2;
                }
                _ => {
                    self.at += 1;
                    if quote == b'"' || !self.continues() {
                        break;
                    }
                }
            }
        }
        let invalid =
            || Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"UTF8\"");
        String::from_utf8(bytes).ok().filter(|text| !text.contains('\0')).ok_or_else(invalid)
    }

    /// Two strings with a line break between them are one string.
    fn continues(&mut self) -> bool {
        let end = self.at;
        self.skip_blank();
        let continues = self.rest().starts_with(b"'") && self.source[end..self.at].contains(['\n', '\r']);
        self.at = if continues { self.at + 1 } else { end };
        continues
    }

    fn byte_escape(&mut self) -> u8 {
        let (skipped, (value, length)) = match &self.rest()[1..] {
            octal @ [b'0'..=b'7', ..] => (1, digits(octal, 8, 3)),
            [b'x', hex @ ..] if hex.first().is_some_and(u8::is_ascii_hexdigit) => (2, digits(hex, 16, 2)),
            other => {
                let control = b"bfnrt".iter().position(|&letter| letter == other[0]);
                (1, (control.map_or(other[0], |i| b"\x08\x0c\n\r\t"[i]).into(), 1))
            }
        };
        self.at += skipped + length;
        value as u8
    }

    fn unicode_escape(&mut self) -> Result<char> {
        let mut start = self.at;
        let character = code_point(|| {
            start = self.at;
            let [b'\\', letter @ (b'u' | b'U'), hex @ ..] = self.rest() else { return Ok(0) };
            let wanted = if *letter == b'u' { 4 } else { 8 };
            let (value, length) = digits(hex, 16, wanted);
            self.at += 2 + length;
            if length == wanted { Ok(value) } else { Err(self.pos(start)) }
        });
        character
            .map_err(|pos: Pos| error_at(SqlState::INVALID_ESCAPE_SEQUENCE, "invalid Unicode escape", pos))?
            .ok_or_else(|| syntax_error("invalid Unicode escape value", self.pos(start)))
    }

    /// The optional `UESCAPE 'c'`.
    fn escape_clause(&mut self) -> Result<char> {
        let end = self.at;
        self.skip_blank();
        let word = self.at;
        self.skip_word();
        if !self.source[word..self.at].eq_ignore_ascii_case("uescape") {
            self.at = end;
            return Ok('\\');
        }
        self.skip_blank();
        match *self.rest() {
            [b'\'', byte, b'\'', ..]
                if byte.is_ascii_graphic() && !byte.is_ascii_hexdigit() && !b"+'\"".contains(&byte) =>
            {
                self.at += 3;
                Ok(byte.into())
            }
            _ => Err(syntax_error("invalid Unicode escape character", self.pos(self.at))),
        }
    }
}

/// The value and the number of the leading digits.
fn digits(bytes: &[u8], radix: u32, count_max: usize) -> (u32, usize) {
    let digits = bytes.iter().take(count_max).map_while(|&byte| char::from(byte).to_digit(radix));
    digits.fold((0, 0), |(value, count), digit| (value * radix + digit, count + 1))
}

/// Reads one escape, or two if they are a surrogate pair.
fn code_point<E>(mut next: impl FnMut() -> Result<u32, E>) -> Result<Option<char>, E> {
    Ok(match next()? {
        0 => None,
        high @ 0xd800..0xdc00 => match next()? {
            low @ 0xdc00..0xe000 => char::from_u32(0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00)),
            _ => None,
        },
        value => char::from_u32(value),
    })
}

/// Decodes the contents of `U&'...'`. An error is the offset of the faulty escape.
fn unescape_unicode(text: &str, escape: char) -> Result<String, usize> {
    let (mut decoded, mut rest) = (String::new(), text);
    while let Some(plain) = rest.find(escape) {
        decoded.push_str(&rest[..plain]);
        rest = &rest[plain..];
        if let Some(after) = rest[1..].strip_prefix(escape) {
            decoded.push(escape);
            rest = after;
            continue;
        }
        let mut offset = 0;
        let character = code_point(|| {
            offset = text.len() - rest.len();
            let hex = rest.strip_prefix(escape).ok_or(offset)?;
            let (hex, wanted) = hex.strip_prefix('+').map_or((hex, 4), |hex| (hex, 6));
            let (value, length) = digits(hex.as_bytes(), 16, wanted);
            rest = &hex[length..];
            if length == wanted { Ok(value) } else { Err(offset) }
        })?;
        decoded.push(character.ok_or(offset)?);
    }
    Ok(decoded + rest)
}
