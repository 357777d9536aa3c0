//! JSON values in memory, and their text. Unlike `serde_json::Value`, they keep the order of members and the digits
//! of numbers.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use bytes::Bytes;
use lc_crdt::document::{Shape, is_integer};
use lc_crdt::{Decimal, Number};

use super::DEPTH_MAX;
use crate::Error;

#[derive(Clone, Debug)]
pub(crate) enum Json {
    /// The text of a number, a boolean, null, or a string with only the necessary escapes.
    Scalar(Bytes),
    Array(Vec<Json>),
    /// The names are unique, and have no quotes or escapes.
    Object(Vec<(Bytes, Json)>),
}

/// The white space of printed JSON.
#[derive(Clone, Copy, Default)]
pub(crate) struct Layout<'a> {
    pub indent: &'a [u8],
    pub newline: &'a [u8],
    pub space: &'a [u8],
}

impl Json {
    pub(crate) const NULL: Json = Json::Scalar(Bytes::from_static(b"null"));

    /// Of members with the same name, the last value counts.
    pub(crate) fn parse(text: &[u8]) -> Result<Json, Error> {
        let mut parser = Parser { text: Bytes::copy_from_slice(text), at: 0, values: 0 };
        let value = parser.value(0)?;
        parser.peek().map_or(Ok(value), |_| Err(parser.expected("the end")))
    }

    pub(crate) fn shape(&self) -> Shape {
        match self {
            Json::Scalar(_) => Shape::Scalar,
            Json::Array(_) => Shape::Array,
            Json::Object(_) => Shape::Object,
        }
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Json::Scalar(text) if text == "null")
    }

    /// The characters of a string.
    pub(crate) fn string(&self) -> Option<String> {
        let Json::Scalar(text) = self else { return None };
        unquoted(text)
    }

    /// The order of two numbers or two strings.
    pub(crate) fn compare(&self, other: &Json) -> Option<Ordering> {
        let (Json::Scalar(one), Json::Scalar(other)) = (self, other) else { return None };
        match Number::parse_float(one).zip(Number::parse_float(other)) {
            // Integers above 2^53 can differ although their floats are equal.
            Some((a, b)) if a == b && is_integer(one) && is_integer(other) => {
                Some(Decimal::parse(one).cmp(&Decimal::parse(other)))
            }
            Some((a, b)) => a.partial_cmp(&b),
            None => Some(unquoted(one)?.cmp(&unquoted(other)?)),
        }
    }

    /// Ignores the order of members. If `is_strict`, `3` differs from `3.0`.
    pub(crate) fn equals(&self, other: &Json, is_strict: bool) -> bool {
        match (self, other) {
            (Json::Scalar(a), Json::Scalar(b)) if a == b || a.starts_with(b"\"") || b.starts_with(b"\"") => a == b,
            (Json::Scalar(a), Json::Scalar(b)) => {
                (!is_strict || is_integer(a) == is_integer(b)) && self.compare(other) == Some(Ordering::Equal)
            }
            (Json::Array(a), Json::Array(b)) if a.len() == b.len() => {
                a.iter().zip(b).all(|(a, b)| a.equals(b, is_strict))
            }
            (Json::Object(a), Json::Object(b)) if a.len() == b.len() => {
                let b: BTreeMap<_, _> = b.iter().map(|(name, value)| (name, value)).collect();
                a.iter().all(|(name, a)| b.get(name).is_some_and(|b| a.equals(b, is_strict)))
            }
            _ => false,
        }
    }

    /// The text without white space.
    pub(crate) fn text(&self) -> Bytes {
        self.text_in(Layout::default())
    }

    pub(crate) fn text_in(&self, layout: Layout<'_>) -> Bytes {
        let mut text = Vec::new();
        self.print(layout, 0, &mut |piece| text.extend_from_slice(piece));
        text.into()
    }

    /// The length of [`Json::text`].
    pub(crate) fn bytes(&self) -> usize {
        self.bytes_in(Layout::default())
    }

    pub(crate) fn bytes_in(&self, layout: Layout<'_>) -> usize {
        let mut bytes = 0;
        self.print(layout, 0, &mut |piece| bytes += piece.len());
        bytes
    }

    fn print(&self, layout: Layout<'_>, depth: usize, put: &mut dyn FnMut(&[u8])) {
        let (brackets, children): (_, &mut dyn Iterator<Item = (Option<&Bytes>, &Json)>) = match self {
            Json::Scalar(text) => return put(text),
            Json::Array(elements) => (b"[]", &mut elements.iter().map(|value| (None, value))),
            Json::Object(members) => (b"{}", &mut members.iter().map(|(name, value)| (Some(name), value))),
        };
        let mut is_empty = true;
        for (name, value) in children {
            put(if std::mem::take(&mut is_empty) { &brackets[..1] } else { b"," });
            layout.break_line(depth + 1, put);
            if let Some(name) = name {
                [quoted(name).as_bytes(), b":", layout.space].into_iter().for_each(&mut *put);
            }
            value.print(layout, depth + 1, put);
        }
        if is_empty {
            return put(brackets);
        }
        layout.break_line(depth, put);
        put(&brackets[1..]);
    }
}

impl Layout<'_> {
    fn break_line(self, depth: usize, put: &mut dyn FnMut(&[u8])) {
        put(self.newline);
        if !self.indent.is_empty() {
            (0..depth).for_each(|_| put(self.indent));
        }
    }
}

/// Characters as a JSON string.
pub(crate) fn quoted(characters: &[u8]) -> String {
    serde_json::to_string(&String::from_utf8_lossy(characters)).expect("every string can be serialized")
}

/// The characters of a JSON string; `None` for any other text.
pub(crate) fn unquoted(text: &[u8]) -> Option<String> {
    text.starts_with(b"\"").then(|| serde_json::from_slice(text).ok())?
}

pub(crate) fn too_deep() -> Error {
    Error::caller(format!("a JSON document can be nested at most {DEPTH_MAX} levels deep"))
}

/// Reads the structure, and leaves the syntax of scalars to `serde_json`.
struct Parser {
    text: Bytes,
    at: usize,
    values: usize,
}

impl Parser {
    fn value(&mut self, depth: usize) -> Result<Json, Error> {
        self.values += 1;
        if self.values > VALUES_MAX {
            return Err(Error::Raised(format!("TOOLARGE a JSON text can have at most {VALUES_MAX} values")));
        }
        match self.peek() {
            Some(b'[' | b'{') if depth == DEPTH_MAX => Err(too_deep()),
            Some(b'[') => {
                let mut elements = Vec::new();
                while self.continues(elements.is_empty(), b']')? {
                    elements.push(self.value(depth + 1)?);
                }
                Ok(Json::Array(elements))
            }
            Some(b'{') => self.object(depth),
            Some(b'"') => Ok(Json::Scalar(quoted(&self.string()?).into())),
            _ => self.word(),
        }
    }

    fn object(&mut self, depth: usize) -> Result<Json, Error> {
        let (mut members, mut indexes) = (Vec::<(Bytes, Json)>::new(), BTreeMap::new());
        while self.continues(members.is_empty(), b'}')? {
            let name = self.string()?;
            if !self.skip(b':') {
                return Err(self.expected("a colon"));
            }
            let (value, index) = (self.value(depth + 1)?, *indexes.entry(name.clone()).or_insert(members.len()));
            match members.get_mut(index) {
                Some(earlier) => earlier.1 = value,
                None => members.push((name, value)),
            }
        }
        Ok(Json::Object(members))
    }

    /// Reads the opening bracket, a comma or the closing bracket, and returns whether a child follows.
    fn continues(&mut self, is_first: bool, close: u8) -> Result<bool, Error> {
        self.at += usize::from(is_first);
        if self.skip(close) {
            return Ok(false);
        }
        if is_first || self.skip(b',') { Ok(true) } else { Err(self.expected("a comma or a closing bracket")) }
    }

    fn string(&mut self) -> Result<Bytes, Error> {
        let mut strings = serde_json::Deserializer::from_slice(&self.text[self.at..]).into_iter::<String>();
        let string = strings.next().and_then(Result::ok).ok_or_else(|| self.expected("a valid string"))?;
        self.at += strings.byte_offset();
        Ok(string.into())
    }

    fn word(&mut self) -> Result<Json, Error> {
        let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
        let word = self.text.slice(self.at..self.at + self.text[self.at..].iter().take_while(is_part).count());
        serde_json::from_slice::<serde_json::Value>(&word).map_err(|_| self.expected("a value"))?;
        self.at += word.len();
        Ok(Json::Scalar(word))
    }

    /// The next byte after white space.
    fn peek(&mut self) -> Option<u8> {
        self.at += self.text[self.at..].iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
        self.text.get(self.at).copied()
    }

    fn skip(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    fn expected(&self, what: &str) -> Error {
        Error::caller(format!("invalid JSON: expected {what} at byte {}", self.at))
    }
}

/// Each value takes about 300 bytes while it is written.
const VALUES_MAX: usize = 1 << 20;
