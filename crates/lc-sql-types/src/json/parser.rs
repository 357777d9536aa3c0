//! Reads JSON text in one pass, keeping the digits of numbers, which serde_json does not.

use crate::scanner::Scanner;
use crate::value::{check_depth, check_size};
use crate::{Error, Json, Numeric, Result};

struct Parser<'a> {
    scanner: Scanner<'a>,
    /// False if values are only checked and skipped.
    build: bool,
    built_bytes: usize,
}

pub(crate) fn parse(text: &str) -> Result<Json> {
    Parser::new(text, true).whole()
}

pub(crate) fn validate(text: &str) -> Result<()> {
    Parser::new(text, false).whole().map(drop)
}

/// The keys and texts of the children of a valid array or object.
pub(crate) fn children(text: &str) -> Result<Vec<(String, &str)>> {
    let mut children = Vec::new();
    Parser::new(text, false).container(|parser, key| {
        let start = parser.scanner;
        parser.value(1)?;
        children.push((key, parser.scanner.since(start)));
        check_size(size_of_val(&children[..]))
    })?;
    Ok(children)
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, build: bool) -> Parser<'a> {
        Parser { scanner: Scanner(text), build, built_bytes: 0 }
    }

    fn invalid(&self) -> Error {
        error!(INVALID_TEXT_REPRESENTATION, "invalid input syntax for type json").with_detail(match self.scanner.0 {
            "" => "The input string ended unexpectedly.".to_owned(),
            rest => format!("The input is invalid at or before \"{rest:.20}\"."),
        })
    }

    fn require(&self, valid: bool) -> Result<()> {
        if valid { Ok(()) } else { Err(self.invalid()) }
    }

    fn token(&mut self) -> &mut Scanner<'a> {
        self.scanner.take(|next| matches!(next, ' ' | '\t' | '\n' | '\r'));
        &mut self.scanner
    }

    fn expect(&mut self, token: &str) -> Result<()> {
        if self.token().eat(token) { Ok(()) } else { Err(self.invalid()) }
    }

    fn whole(mut self) -> Result<Json> {
        let json = self.value(0)?;
        if self.token().is_done() { Ok(json) } else { Err(self.invalid()) }
    }

    fn value(&mut self, depth: usize) -> Result<Json> {
        check_depth(depth)?;
        let json = match self.token().peek() {
            Some(open @ ('[' | '{')) => {
                let (mut items, mut members) = (Vec::new(), Vec::new());
                self.container(|parser, key| {
                    match parser.value(depth + 1)? {
                        _ if !parser.build => {}
                        item if open == '[' => items.push(item),
                        value => members.push((key, value)),
                    }
                    Ok(())
                })?;
                if open == '[' { Json::Array(items) } else { Json::object(members) }
            }
            Some('"') => Json::String(self.string()?),
            _ if self.scanner.eat("null") => Json::Null,
            _ if self.scanner.eat("true") => Json::Bool(true),
            _ if self.scanner.eat("false") => Json::Bool(false),
            _ => self.number()?,
        };
        if self.build {
            self.built_bytes += if json.is_scalar() { json.memory_bytes() } else { size_of::<Json>() };
            check_size(self.built_bytes)?;
        }
        Ok(json)
    }

    /// Calls `child` at the start of each value, with its key.
    fn container(&mut self, mut child: impl FnMut(&mut Self, String) -> Result<()>) -> Result<()> {
        let object = self.token().advance() == Some('{');
        let close = if object { "}" } else { "]" };
        if self.token().eat(close) {
            return Ok(());
        }
        loop {
            let key =
                if object { self.string().and_then(|key| self.expect(":").map(|()| key))? } else { String::new() };
            self.token();
            child(self, key)?;
            if !self.token().eat(",") {
                return self.expect(close);
            }
        }
    }

    fn number(&mut self) -> Result<Json> {
        let (start, scanner) = (self.scanner, &mut self.scanner);
        scanner.eat("-");
        let mut valid = scanner.eat("0") || !scanner.digits().is_empty();
        valid &= !scanner.eat(".") || !scanner.digits().is_empty();
        if scanner.eat_ignoring_case("e") {
            scanner.sign();
            valid &= !scanner.digits().is_empty();
        }
        self.require(valid)?;
        if self.build { Numeric::parse(self.scanner.since(start)).map(Json::Number) } else { Ok(Json::Null) }
    }

    fn string(&mut self) -> Result<String> {
        self.expect("\"")?;
        let mut text = String::new();
        loop {
            text += self.scanner.take(|next| next >= ' ' && next != '"' && next != '\\');
            if self.scanner.eat("\"") {
                return Ok(text);
            }
            text.push(match self.scanner.eat("\\").then(|| self.scanner.advance()).flatten() {
                Some(literal @ ('"' | '\\' | '/')) => literal,
                Some('n') => '\n',
                Some('r') => '\r',
                Some('t') => '\t',
                Some('b') => '\x08',
                Some('f') => '\x0c',
                Some('u') => self.code_point()?,
                _ => return Err(self.invalid()),
            });
        }
    }

    fn code_point(&mut self) -> Result<char> {
        let first = self.code_unit()?;
        let second = if (0xd800..0xdc00).contains(&first) && self.scanner.eat("\\u") { self.code_unit()? } else { 0 };
        match char::decode_utf16([first, second]).next() {
            Some(Ok(character @ '\x01'..)) => Ok(character),
            _ if !self.build => Ok(char::REPLACEMENT_CHARACTER),
            Some(Ok(_)) => Err(error!(UNTRANSLATABLE_CHARACTER, "unsupported Unicode escape sequence")
                .with_detail("\\u0000 cannot be converted to text.")),
            _ => Err(self.invalid()),
        }
    }

    fn code_unit(&mut self) -> Result<u16> {
        (0..4)
            .try_fold(0, |unit, _| Some(unit << 4 | self.scanner.advance()?.to_digit(16)? as u16))
            .ok_or_else(|| self.invalid())
    }
}
