//! `tsquery`, which is held in its binary form: the number of nodes, then each operator before its right and its left
//! operand.

use super::{check_length, letter_of, push_quoted, query_parser};
use crate::binary::{Reader, invalid};
use crate::types::form::Form;
use crate::value::check_size;
use crate::{Encoding, Result, Type, Value};

pub(crate) const FORM: Form = Form {
    parse: |text, _, _| to_value(query_parser::parse(text, &|word| Ok(word.into()))?.as_ref()),
    print: |value, _, _| Ok(Query::of(value)?.map(|query| query.to_text()).unwrap_or_default()),
    read: |reader, _, env| to_value(decode(reader, env.style().encoding)?.as_ref()),
    write: |value, _, env, out| encode(Query::of(value)?.as_ref(), env.style().encoding, out),
};

/// It bounds every recursion over a query.
pub(super) const DEPTH_MAX: usize = 1000;
pub(super) const DISTANCE_MAX: u16 = 1 << 14;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Word {
    pub lexeme: String,
    /// A bit for each weight that matches, or none for all.
    pub weights: u8,
    pub is_prefix: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Operator {
    Or,
    And,
    /// With the distance.
    Phrase(u16),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Query {
    Word(Word),
    Not(Box<Query>),
    Binary(Operator, Box<[Query; 2]>),
}

pub(super) fn check_depth(depth: usize) -> Result<()> {
    if depth > DEPTH_MAX {
        bail!(STATEMENT_TOO_COMPLEX, "a tsquery is nested more than {DEPTH_MAX} levels deep")
    } else {
        Ok(())
    }
}

impl Word {
    pub fn fits(&self, lexeme: &[u8]) -> bool {
        lexeme == self.lexeme.as_bytes() || self.is_prefix && lexeme.starts_with(self.lexeme.as_bytes())
    }

    pub fn has_weight(&self, weight: u8) -> bool {
        self.weights == 0 || self.weights >> weight & 1 == 1
    }
}

impl Operator {
    pub(super) fn priority(self) -> u8 {
        match self {
            Operator::Or => 1,
            Operator::And => 2,
            Operator::Phrase(_) => 3,
        }
    }

    /// A missing operand leaves the other.
    pub(super) fn join(self, left: Option<Query>, right: Option<Query>) -> Option<Query> {
        match (left, right) {
            (Some(left), Some(right)) => Some(Query::Binary(self, [left, right].into())),
            (left, right) => left.or(right),
        }
    }
}

impl Query {
    /// `None` is the empty query, which matches nothing.
    pub fn of(value: &Value) -> Result<Option<Query>> {
        decode(&mut Reader(value.as_bytes()?), Encoding::UTF8)
    }

    pub(super) fn operands(&self) -> &[Query] {
        match self {
            Query::Word(_) => &[],
            Query::Not(operand) => std::slice::from_ref(operand),
            Query::Binary(_, operands) => &**operands,
        }
    }

    pub(super) fn nodes(&self) -> usize {
        1 + self.operands().iter().map(Query::nodes).sum::<usize>()
    }

    pub(super) fn words(&self) -> Vec<&Word> {
        let (mut words, mut pending) = (Vec::new(), vec![self]);
        while let Some(query) = pending.pop() {
            words.extend(if let Query::Word(word) = query { Some(word) } else { None });
            pending.extend(query.operands());
        }
        words
    }

    pub(super) fn to_text(&self) -> String {
        let mut out = String::new();
        self.print(0, &mut out);
        out
    }

    /// An operator of less than this priority needs parentheses.
    fn print(&self, least: u8, out: &mut String) {
        match self {
            Query::Word(word @ Word { lexeme, weights, is_prefix }) => {
                push_quoted(lexeme, out);
                out.extend((*is_prefix || *weights != 0).then_some(':').into_iter().chain(is_prefix.then_some('*')));
                out.extend((0..4).rev().filter(|it| *weights != 0 && word.has_weight(*it)).map(letter_of));
            }
            Query::Not(operand) => {
                out.push('!');
                operand.print(u8::MAX, out);
            }
            Query::Binary(operator, _) if operator.priority() < least => {
                *out += "( ";
                self.print(0, out);
                *out += " )";
            }
            Query::Binary(operator, operands) => {
                operands[0].print(operator.priority(), out);
                *out += &match operator {
                    Operator::Or => " | ".to_owned(),
                    Operator::And => " & ".to_owned(),
                    Operator::Phrase(1) => " <-> ".to_owned(),
                    Operator::Phrase(distance) => format!(" <{distance}> "),
                };
                operands[1].print(operator.priority() + u8::from(matches!(operator, Operator::Phrase(_))), out);
            }
        }
    }

    fn encode(&self, depth: usize, encoding: Encoding, out: &mut Vec<u8>) -> Result<()> {
        check_depth(depth)?;
        match self {
            Query::Word(Word { lexeme, weights, is_prefix }) => {
                check_length(lexeme)?;
                out.extend([1, *weights, u8::from(*is_prefix)].iter().chain(&*encoding.encode(lexeme)?).chain(&[0]))
            }
            Query::Not(_) => out.extend([2, 1]),
            Query::Binary(Operator::And, _) => out.extend([2, 2]),
            Query::Binary(Operator::Or, _) => out.extend([2, 3]),
            Query::Binary(Operator::Phrase(distance), _) => {
                out.extend([2, 4].into_iter().chain(distance.to_be_bytes()))
            }
        }
        check_size(out.len())?;
        self.operands().iter().rev().try_for_each(|operand| operand.encode(depth + 1, encoding, out))
    }

    fn decode(reader: &mut Reader, depth: usize, encoding: Encoding) -> Result<Query> {
        check_depth(depth)?;
        let operator = match reader.take()? {
            [1, weights @ ..16] => {
                let is_prefix = reader.take()? != [0];
                return Ok(Query::Word(Word {
                    lexeme: reader.terminated_text(Type::TSQUERY, encoding)?,
                    weights,
                    is_prefix,
                }));
            }
            [2, 1] => return Ok(Query::Not(Query::decode(reader, depth + 1, encoding)?.into())),
            [2, 2] => Operator::And,
            [2, 3] => Operator::Or,
            [2, 4] => Operator::Phrase(reader.u16()?.min(DISTANCE_MAX)),
            _ => return Err(invalid(Type::TSQUERY)),
        };
        let right = Query::decode(reader, depth + 1, encoding)?;
        Ok(Query::Binary(operator, [Query::decode(reader, depth + 1, encoding)?, right].into()))
    }
}

pub(super) fn to_value(query: Option<&Query>) -> Result<Value> {
    let mut out = Vec::new();
    encode(query, Encoding::UTF8, &mut out).map(|()| out.into())
}

fn encode(query: Option<&Query>, encoding: Encoding, out: &mut Vec<u8>) -> Result<()> {
    out.extend((query.map_or(0, Query::nodes) as u32).to_be_bytes());
    query.map_or(Ok(()), |query| query.encode(0, encoding, out))
}

fn decode(reader: &mut Reader, encoding: Encoding) -> Result<Option<Query>> {
    (reader.i32()? != 0).then(|| Query::decode(reader, 0, encoding)).transpose()
}
