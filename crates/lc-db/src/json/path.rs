//! Parses paths. `rsonpath-syntax` reads JSONPath as in RFC 9535; Redis' dialect and its legacy paths are first
//! rewritten to that.

use std::collections::VecDeque;

use rsonpath_syntax::{self as syntax, Comparable, ComparisonOp, Literal, LogicalExpr, SingularSegment, TestExpr};

use super::text::{Json, quoted};
use crate::Error;
use crate::arguments::shown;

pub(crate) struct Path<'a> {
    pub text: &'a [u8],
    /// A legacy path does not start with `$`. Commands reply with one result for it, instead of a list.
    pub is_legacy: bool,
    pub segments: Vec<Segment>,
}

pub(crate) struct Segment {
    pub is_descendant: bool,
    pub selectors: Vec<Selector>,
}

pub(crate) enum Selector {
    Name(String),
    Index(i64),
    Slice { start: i64, end: Option<i64>, step: i64 },
    All,
    Filter(Box<Filter>),
}

pub(crate) enum Filter {
    Or(Box<Filter>, Box<Filter>),
    And(Box<Filter>, Box<Filter>),
    Not(Box<Filter>),
    Exists(Query),
    Compare(Operand, ComparisonOp, Operand),
    /// `=~`: the first string contains a match of the second.
    Matches(Operand, Operand),
}

pub(crate) enum Operand {
    Literal(Json),
    Query(Query),
}

/// A path in a filter.
pub(crate) struct Query {
    pub is_relative: bool,
    pub segments: Vec<Segment>,
}

impl Path<'_> {
    pub(crate) fn parse(text: &[u8]) -> Result<Path<'_>, Error> {
        if text.len() > BYTES_MAX {
            return Err(Error::Raised(format!("TOOLARGE a JSON path can have at most {BYTES_MAX} bytes")));
        }
        let invalid = || Error::caller(format!("invalid JSON path '{}'{}", shown(text), unsupported_in(text)));
        let written = std::str::from_utf8(text).map_err(|_| invalid())?;
        let (is_legacy, rooted) = match text {
            [b'$'] => (false, written.to_owned()),
            [b'$', rest @ ..] if matches!(rest.trim_ascii_start(), [b'.' | b'[', ..]) => (false, written.to_owned()),
            [b'.'] => (true, "$".to_owned()),
            [b'.' | b'[', ..] => (true, format!("${written}")),
            _ => (true, format!("$.{written}")),
        };
        let mut dialect = Dialect::default();
        let parser = syntax::ParserBuilder::new().set_recursion_limit(Some(NESTING_MAX)).build();
        let query = parser.parse(&dialect.standardize(&rooted)).map_err(|_| invalid())?;
        Ok(Path { text, is_legacy, segments: dialect.segments(&query) })
    }

    pub(crate) fn is_root(&self) -> bool {
        self.segments.is_empty()
    }
}

impl Segment {
    /// The selector of a segment that selects at most one value.
    pub(crate) fn singular(&self) -> Option<&Selector> {
        match &self.selectors[..] {
            [selector @ (Selector::Name(_) | Selector::Index(_))] if !self.is_descendant => Some(selector),
            _ => None,
        }
    }
}

/// The parts of a path that the library's syntax tree cannot hold, from left to right.
#[derive(Default)]
struct Dialect<'a> {
    /// The operator of each comparison, because the standard has no `=~`.
    operators: VecDeque<&'a str>,
    /// Each compared number, because the library rounds integers above 2^53.
    numbers: VecDeque<&'a str>,
}

impl<'a> Dialect<'a> {
    /// Redis also allows names such as `.first-name` or `.2`, and a dot before a bracket.
    fn standardize(&mut self, path: &'a str) -> String {
        let (mut standard, mut rest) = (String::new(), path);
        while !rest.is_empty() {
            let token;
            (token, rest) = rest.split_at(token_bytes(rest));
            match token.as_bytes() {
                [b'.'] if rest.starts_with('[') => {}
                [b'.'] | [b'.', b'.'] | [b'.', b'.', b'.', ..] => standard += token,
                [b'.', b'.', name @ ..] => standard += &format!("..[{}]", quoted(name)),
                [b'.', name @ ..] => standard += &format!("[{}]", quoted(name)),
                [b'=' | b'<' | b'>', ..] | [b'!', b'='] => {
                    self.operators.push_back(token);
                    standard += if token == "=~" { "==" } else { token };
                }
                [b'-' | b'0'..=b'9', ..]
                    if standard.trim_end().ends_with(COMPARING) || rest.trim_start().starts_with(COMPARING) =>
                {
                    self.numbers.push_back(token);
                    standard += token;
                }
                _ => standard += token,
            }
        }
        standard
    }

    fn segments(&mut self, query: &syntax::JsonPathQuery) -> Vec<Segment> {
        let segment = |segment: &syntax::Segment| Segment {
            is_descendant: segment.is_descendant(),
            selectors: segment.selectors().as_slice().iter().map(|selector| self.selector(selector)).collect(),
        };
        query.segments().iter().map(segment).collect()
    }

    fn selector(&mut self, selector: &syntax::Selector) -> Selector {
        match selector {
            syntax::Selector::Name(name) => Selector::Name(name.unquoted().to_owned()),
            syntax::Selector::Index(index) => Selector::Index(signed(*index)),
            syntax::Selector::Slice(slice) => Selector::Slice {
                start: signed(slice.start()),
                end: slice.end().map(signed),
                step: match slice.step() {
                    syntax::Step::Forward(step) => step.as_u64() as i64,
                    syntax::Step::Backward(step) => -(step.as_u64() as i64),
                },
            },
            syntax::Selector::Wildcard => Selector::All,
            syntax::Selector::Filter(filter) => Selector::Filter(self.filter(filter)),
        }
    }

    fn filter(&mut self, filter: &LogicalExpr) -> Box<Filter> {
        Box::new(match filter {
            LogicalExpr::Or(left, right) => Filter::Or(self.filter(left), self.filter(right)),
            LogicalExpr::And(left, right) => Filter::And(self.filter(left), self.filter(right)),
            LogicalExpr::Not(inner) => Filter::Not(self.filter(inner)),
            LogicalExpr::Test(test @ (TestExpr::Relative(query) | TestExpr::Absolute(query))) => {
                let is_relative = matches!(test, TestExpr::Relative(_));
                Filter::Exists(Query { is_relative, segments: self.segments(query) })
            }
            LogicalExpr::Comparison(comparison) => {
                let (left, right) = (self.operand(comparison.lhs()), self.operand(comparison.rhs()));
                match self.operators.pop_front() {
                    Some("=~") => Filter::Matches(left, right),
                    _ => Filter::Compare(left, comparison.op(), right),
                }
            }
        })
    }

    fn operand(&mut self, operand: &Comparable) -> Operand {
        let text = match operand {
            Comparable::Literal(Literal::String(string)) => quoted(string.unquoted().as_bytes()),
            Comparable::Literal(Literal::Number(_)) => self.numbers.pop_front().unwrap_or_default().to_owned(),
            Comparable::Literal(Literal::Bool(value)) => value.to_string(),
            Comparable::Literal(Literal::Null) => return Operand::Literal(Json::NULL),
            Comparable::RelativeSingularQuery(query) | Comparable::AbsoluteSingularQuery(query) => {
                let selectors = query.segments().map(|segment| match segment {
                    SingularSegment::Name(name) => Selector::Name(name.unquoted().to_owned()),
                    SingularSegment::Index(index) => Selector::Index(signed(*index)),
                });
                return Operand::Query(Query {
                    is_relative: matches!(operand, Comparable::RelativeSingularQuery(_)),
                    segments: selectors.map(|it| Segment { is_descendant: false, selectors: vec![it] }).collect(),
                });
            }
        };
        Operand::Literal(Json::Scalar(text.into()))
    }
}

/// A hint for a path with a filter, which may be valid in Redis.
fn unsupported_in(path: &[u8]) -> &'static str {
    match path.contains(&b'?') {
        true => "; a filter supports no functions and no `in`, and compares only paths that select one value",
        false => "",
    }
}

/// The length of the first token: a string, dots with a name, a number, an operator, or any one character.
fn token_bytes(text: &str) -> usize {
    let rest = match text.as_bytes() {
        [quote @ (b'"' | b'\''), rest @ ..] => {
            let mut is_escaped = false;
            let end = rest.iter().position(|byte| {
                let ends = !is_escaped && byte == quote;
                is_escaped = !is_escaped && *byte == b'\\';
                ends
            });
            end.map_or("", |end| &text[end + 2..])
        }
        [b'.', ..] => text.trim_start_matches('.').trim_start_matches(|it: char| !ENDS_NAME.contains(it)),
        [b'-' | b'0'..=b'9', ..] => text.trim_start_matches(|it: char| it.is_ascii_digit() || "+-.eE".contains(it)),
        [b'=' | b'!' | b'<' | b'>', b'=', ..] | [b'=', b'~', ..] => &text[2..],
        _ => text.strip_prefix(|_: char| true).unwrap_or_default(),
    };
    text.len() - rest.len()
}

fn signed(index: syntax::Index) -> i64 {
    match index {
        syntax::Index::FromStart(index) => index.as_u64() as i64,
        syntax::Index::FromEnd(index) => -(index.as_u64() as i64),
    }
}

const ENDS_NAME: &str = " \t\r\n.,[]()*?=!<>&|'\"";
const COMPARING: [char; 4] = ['=', '!', '<', '>'];
/// This also limits the recursion over a chain of `&&`.
const BYTES_MAX: usize = 4096;
/// Of filters, parentheses and `||`.
const NESTING_MAX: usize = 64;
