//! The syntax of `jsonpath`.

use super::eval::regex;
use super::{COMPARISON, Node, Path, Step, priority};
use crate::scanner::Scanner;
use crate::text::{invalid_input, is_space};
use crate::{Error, Json, Numeric, Result, Type};

/// It bounds every recursion over a path. The printer's parentheses can double the depth of a text.
const DEPTH_MAX: usize = 400;
const BYTES_MAX: usize = 1 << 20;
const OPERATORS: [&str; 14] = ["||", "&&", "==", "!=", "<>", "<=", ">=", "<", ">", "+", "-", "*", "/", "%"];
const METHODS: [&str; 7] = ["type", "size", "double", "ceiling", "floor", "abs", "keyvalue"];

struct Parser<'a> {
    scanner: Scanner<'a>,
    depth: usize,
    /// Whether `@` and `last` have a meaning here.
    is_in_filter: bool,
    is_in_subscript: bool,
}

pub(super) fn parse(text: &str) -> Result<Path> {
    if text.trim_matches(is_space).is_empty() {
        return Err(invalid_input(Type::JSONPATH, text));
    } else if text.len() > BYTES_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "a jsonpath can have at most {BYTES_MAX} bytes");
    }
    let mut parser = Parser { scanner: Scanner(text), depth: 0, is_in_filter: false, is_in_subscript: false };
    let is_strict = !parser.eat_word("lax") && parser.eat_word("strict");
    let root = parser.at_least(0)?;
    if parser.ahead().is_done() { Ok(Path { is_strict, root }) } else { Err(parser.unexpected()) }
}

fn is_in_word(character: char) -> bool {
    !is_space(character) && !"?%$.[]{}()|&!=<>@#,*:-+/\\\"".contains(character)
}

impl<'a> Parser<'a> {
    /// The scanner, after spaces and comments.
    fn ahead(&mut self) -> &mut Scanner<'a> {
        while let Some((_, rest)) = self.scanner.skip_spaces().0.strip_prefix("/*").and_then(|it| it.split_once("*/")) {
            self.scanner.0 = rest;
        }
        &mut self.scanner
    }

    fn unexpected(&self) -> Error {
        match self.scanner.peek() {
            Some(next) => error!(SYNTAX_ERROR, "syntax error at or near \"{next}\" of jsonpath input"),
            None => error!(SYNTAX_ERROR, "syntax error at end of jsonpath input"),
        }
    }

    fn require(&self, holds: bool) -> Result<()> {
        if holds { Ok(()) } else { Err(self.unexpected()) }
    }

    fn expect(&mut self, text: &str) -> Result<()> {
        let is_next = self.ahead().eat(text) || self.eat_word(text);
        self.require(is_next)
    }

    fn eat_word(&mut self, word: &str) -> bool {
        let mut ahead = *self.ahead();
        ahead.take(is_in_word).eq_ignore_ascii_case(word).then(|| self.scanner = ahead).is_some()
    }

    fn deeper(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            bail!(STATEMENT_TOO_COMPLEX, "a jsonpath is nested more than {DEPTH_MAX} levels deep")
        } else {
            Ok(())
        }
    }

    fn value(&mut self, least: u8) -> Result<Node> {
        let node = self.at_least(least)?;
        self.require(!node.is_condition()).map(|()| node)
    }

    fn parenthesized(&mut self, is_condition: bool) -> Result<Node> {
        let node = self.expect("(").and_then(|()| self.at_least(0))?;
        self.require(node.is_condition() == is_condition).and_then(|()| self.expect(")")).map(|()| node)
    }

    /// Operands with the operators between them that have at least this priority.
    fn at_least(&mut self, least: u8) -> Result<Node> {
        let depth = self.depth;
        let mut left = self.deeper().and_then(|()| self.operand())?;
        loop {
            let rest = self.ahead().0;
            let (operator, right) = match OPERATORS.into_iter().find(|it| rest.starts_with(it)) {
                Some(operator) if priority(operator) >= least => {
                    self.scanner.eat(operator);
                    (if operator == "<>" { "!=" } else { operator }, self.at_least(priority(operator) + 1)?)
                }
                None if least <= COMPARISON && self.eat_word("starts") => {
                    let prefix = self.expect("with").and_then(|()| self.operand())?;
                    self.require(matches!(prefix, Node::Literal(Json::String(_)) | Node::Variable(_)))?;
                    ("starts with", prefix)
                }
                None if least <= COMPARISON && !left.is_condition() && self.eat_word("like_regex") => {
                    left = self.like_regex(left)?;
                    continue;
                }
                _ => break,
            };
            self.require([&left, &right].iter().all(|it| it.is_condition() == (priority(operator) < COMPARISON)))?;
            left = self.deeper().map(|()| Node::Binary(operator, [left, right].into()))?;
        }
        self.depth = depth;
        Ok(left)
    }

    fn like_regex(&mut self, text: Node) -> Result<Node> {
        let pattern = self.string()?;
        let flags = if self.eat_word("flag") { self.string()? } else { String::new() };
        self.require(flags.chars().all(|flag| "ismxq".contains(flag)))?;
        regex(&pattern, &flags)?;
        Ok(Node::LikeRegex(text.into(), pattern, "ismxq".chars().filter(|flag| flags.contains(*flag)).collect()))
    }

    fn operand(&mut self) -> Result<Node> {
        if let Some(sign) = ["-", "+"].into_iter().find(|sign| self.ahead().eat(sign)) {
            return Ok(match self.value(5)? {
                Node::Literal(Json::Number(number)) => {
                    Node::Literal(Json::Number(if sign == "-" { number.negated() } else { number }))
                }
                operand => Node::Sign(sign, operand.into()),
            });
        } else if self.eat_word("exists") {
            return Ok(Node::Exists(self.parenthesized(false)?.into()));
        } else if self.scanner.eat("!") {
            let condition = if self.eat_word("exists") {
                Node::Exists(self.parenthesized(false)?.into())
            } else {
                self.parenthesized(true)?
            };
            return Ok(Node::Not(condition.into()));
        }
        let (start, mut steps) = match self.primary()? {
            Node::Steps(start, steps) => (*start, steps),
            condition if condition.is_condition() && self.eat_word("is") => {
                return self.expect("unknown").map(|()| Node::IsUnknown(condition.into()));
            }
            start => (start, Vec::new()),
        };
        while let Some(step) = self.step()? {
            steps.push(step);
            self.deeper()?;
        }
        Ok(if steps.is_empty() { start } else { Node::Steps(start.into(), steps) })
    }

    fn primary(&mut self) -> Result<Node> {
        let rest = self.ahead().0;
        Ok(match rest.as_bytes() {
            [b'"', ..] => Node::Literal(Json::String(self.string()?)),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => Node::Literal(Json::Number(self.number()?)),
            _ if self.scanner.eat("(") => self.at_least(0).and_then(|inner| self.expect(")").map(|()| inner))?,
            _ if self.scanner.eat("$") => match self.scanner.take(is_in_word) {
                "" if self.scanner.0.starts_with('"') => Node::Variable(self.string()?),
                "" => Node::Root,
                name => Node::Variable(name.to_owned()),
            },
            _ if self.is_in_filter && self.scanner.eat("@") => Node::Current,
            _ if self.is_in_subscript && self.eat_word("last") => Node::Last,
            _ => Node::Literal(match self.scanner.take(is_in_word) {
                "null" => Json::Null,
                truth @ ("true" | "false") => Json::Bool(truth == "true"),
                _ => return Err(self.unexpected()),
            }),
        })
    }

    fn number(&mut self) -> Result<Numeric> {
        let (start, whole) = (self.scanner, self.scanner.digits());
        self.scanner.eat(".").then(|| self.scanner.digits());
        let has_digits =
            !self.scanner.eat_ignoring_case("e") || !(self.scanner.sign(), self.scanner.digits()).1.is_empty();
        self.require(
            has_digits && !self.scanner.0.starts_with(is_in_word) && (whole.len() < 2 || !whole.starts_with('0')),
        )?;
        Numeric::parse(self.scanner.since(start))
    }

    fn string(&mut self) -> Result<String> {
        self.expect("\"").and_then(|()| self.escaped(|it| it != '"')).and_then(|text| self.expect("\"").map(|()| text))
    }

    fn escaped(&mut self, is_part: fn(char) -> bool) -> Result<String> {
        let mut units = Vec::new();
        loop {
            units.extend(self.scanner.take(|it| it != '\\' && is_part(it)).encode_utf16());
            if !self.scanner.eat("\\") {
                let text = String::from_utf16(&units).map_err(|_| invalid_input(Type::JSONPATH, "a lone surrogate"))?;
                return if text.contains('\0') {
                    bail!(UNTRANSLATABLE_CHARACTER, "unsupported Unicode escape sequence")
                } else {
                    Ok(text)
                };
            }
            let code = self.escape().ok_or_else(|| self.unexpected())?;
            match char::from_u32(code) {
                Some(character) => units.extend(&*character.encode_utf16(&mut [0; 2])),
                None => units.push(u16::try_from(code).map_err(|_| self.unexpected())?),
            }
        }
    }

    fn escape(&mut self) -> Option<u32> {
        let length = match self.scanner.advance()? {
            'u' if self.scanner.eat("{") => {
                return u32::from_str_radix(self.scanner.take(|it| it.is_ascii_hexdigit()), 16)
                    .ok()
                    .filter(|_| self.scanner.eat("}"));
            }
            'u' => 4,
            'x' => 2,
            other => return Some("btnvfr".find(other).map_or(other.into(), |at| 8 + at as u32)),
        };
        (0..length).try_fold(0, |high, _| Some(high << 4 | self.scanner.advance()?.to_digit(16)?))
    }

    fn step(&mut self) -> Result<Option<Step>> {
        Ok(Some(if self.ahead().eat("?") {
            let outer = std::mem::replace(&mut self.is_in_filter, true);
            let condition = self.parenthesized(true)?;
            self.is_in_filter = outer;
            Step::Filter(condition)
        } else if self.scanner.eat("[") {
            let step = if self.ahead().eat("*") { Step::AnyElement } else { self.subscripts()? };
            self.expect("]").map(|()| step)?
        } else if self.scanner.eat(".") {
            self.member()?
        } else {
            return Ok(None);
        }))
    }

    fn subscripts(&mut self) -> Result<Step> {
        let (outer, mut all) = (std::mem::replace(&mut self.is_in_subscript, true), Vec::new());
        while all.is_empty() || self.ahead().eat(",") {
            all.push((self.value(0)?, self.eat_word("to").then(|| self.value(0)).transpose()?));
        }
        self.is_in_subscript = outer;
        Ok(Step::Subscripts(all))
    }

    fn member(&mut self) -> Result<Step> {
        if self.ahead().eat("**") {
            if !self.ahead().eat("{") {
                return Ok(Step::Descendants(0, u32::MAX));
            }
            let first = self.level()?;
            let last = if self.eat_word("to") { self.level()? } else { first };
            return self.expect("}").map(|()| Step::Descendants(first, last));
        } else if self.scanner.eat("*") {
            return Ok(Step::AnyKey);
        } else if self.scanner.0.starts_with('"') {
            return self.string().map(Step::Key);
        }
        self.require(!self.scanner.0.starts_with(|it: char| it.is_ascii_digit()))?;
        let name = self.escaped(is_in_word)?;
        if !self.ahead().eat("(") {
            return self.require(!name.is_empty()).map(|()| Step::Key(name));
        } else if name.eq_ignore_ascii_case("datetime") {
            return Err(Error::unsupported("the jsonpath method datetime()").with_hint("Cast the result in SQL."));
        }
        let method = METHODS.into_iter().find(|it| it.eq_ignore_ascii_case(&name)).ok_or_else(|| self.unexpected())?;
        self.expect(")").map(|()| Step::Method(method))
    }

    fn level(&mut self) -> Result<u32> {
        if self.eat_word("last") { Ok(u32::MAX) } else { self.scanner.digits().parse().map_err(|_| self.unexpected()) }
    }
}
