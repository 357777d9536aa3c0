//! `tsvector`, which is held in its binary form: the number of lexemes, then each with a zero byte, the number of its
//! positions, and those.

use std::collections::BTreeMap;

use super::{POSITION_MAX, check_length, letter_of, push_quoted, read_lexeme, syntax_error, weight_of};
use crate::binary::{Reader, invalid};
use crate::scanner::Scanner;
use crate::types::form::Form;
use crate::value::mistyped;
use crate::{Environment, Result, Type, Value};

pub(crate) const FORM: Form = Form { parse: |text, _, _| parse(text), print: |value, _, _| print(value), read, write };

const POSITIONS_MAX: usize = 255;
const BYTES_MAX: usize = (1 << 20) - 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub at: u16,
    pub weight: u8,
}

/// One lexeme of a vector.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub lexeme: &'a [u8],
    positions: &'a [[u8; 2]],
}

impl Position {
    fn decode(bytes: [u8; 2]) -> Position {
        Position { at: u16::from_be_bytes(bytes) & POSITION_MAX, weight: bytes[0] >> 6 }
    }
}

impl<'a> Entry<'a> {
    pub fn positions(self) -> impl ExactSizeIterator<Item = Position> + Clone + 'a {
        self.positions.iter().copied().map(Position::decode)
    }

    pub fn text(self) -> &'a str {
        str::from_utf8(self.lexeme).unwrap_or_default()
    }
}

/// In the order of their lexemes.
pub(crate) fn entries(vector: &Value) -> Result<Vec<Entry<'_>>> {
    let (mut rest, mut all) = (vector.as_bytes()?.get(4..).ok_or_else(mistyped)?, Vec::new());
    while let Some(end) = rest.iter().position(|byte| *byte == 0) {
        let (count, tail) = rest[end + 1..].split_first_chunk().ok_or_else(mistyped)?;
        let (positions, tail) =
            tail.split_at_checked(2 * usize::from(u16::from_be_bytes(*count))).ok_or_else(mistyped)?;
        all.push(Entry { lexeme: &rest[..end], positions: positions.as_chunks().0 });
        rest = tail;
    }
    Ok(all)
}

#[derive(Default)]
pub(super) struct Builder {
    lexemes: BTreeMap<String, Vec<Position>>,
    bytes: usize,
}

impl Builder {
    /// Of equal positions, that with the highest weight counts.
    pub fn add(&mut self, lexeme: impl Into<String>, positions: impl IntoIterator<Item = Position>) -> Result<()> {
        let lexeme = lexeme.into();
        check_length(&lexeme)?;
        let (length, count) = (lexeme.len(), self.lexemes.len());
        let known = self.lexemes.entry(lexeme).or_default();
        for position in positions {
            match known.binary_search_by_key(&position.at, |it| it.at) {
                Ok(at) => known[at] = known[at].max(position),
                Err(at) if at < POSITIONS_MAX => {
                    known.truncate(POSITIONS_MAX - 1);
                    known.insert(at, position);
                    self.bytes += 2;
                }
                Err(_) => {}
            }
        }
        self.bytes += (self.lexemes.len() - count) * length;
        if self.bytes > BYTES_MAX {
            bail!(PROGRAM_LIMIT_EXCEEDED, "string is too long for tsvector (max {BYTES_MAX} bytes)");
        }
        Ok(())
    }

    pub fn finish(self) -> Value {
        let mut out = Vec::from((self.lexemes.len() as u32).to_be_bytes());
        for (lexeme, positions) in self.lexemes {
            out.extend(lexeme.bytes().chain([0]).chain((positions.len() as u16).to_be_bytes()));
            out.extend(positions.iter().flat_map(|it| (u16::from(it.weight) << 14 | it.at).to_be_bytes()));
        }
        out.into()
    }
}

/// A vector with the lexemes for which `change` returns positions.
pub(super) fn changed(vector: &Value, change: impl Fn(Entry) -> Option<Vec<Position>>) -> Result<Value> {
    let mut builder = Builder::default();
    entries(vector)?
        .into_iter()
        .try_for_each(|entry| change(entry).map_or(Ok(()), |it| builder.add(entry.text(), it)))?;
    Ok(builder.finish())
}

fn parse(text: &str) -> Result<Value> {
    let (mut scanner, mut builder, malformed) =
        (Scanner(text), Builder::default(), || syntax_error(Type::TSVECTOR, text));
    while !scanner.skip_spaces().is_done() {
        let (lexeme, mut positions) = (read_lexeme(&mut scanner, ":").ok_or_else(malformed)?, Vec::new());
        while scanner.eat(if positions.is_empty() { ":" } else { "," }) {
            let digits = Some(scanner.digits()).filter(|it| it.contains(|digit| digit != '0')).ok_or_else(malformed)?;
            let weight = scanner.peek().and_then(|it| if it == '*' { Some(3) } else { weight_of(it) });
            weight.inspect(|_| _ = scanner.advance());
            positions.push(Position {
                at: digits.parse().unwrap_or(POSITION_MAX).min(POSITION_MAX),
                weight: weight.unwrap_or(0),
            });
        }
        if !positions.is_empty() && scanner.peek().is_some_and(|it| !it.is_whitespace()) {
            return Err(malformed());
        }
        builder.add(lexeme, positions)?;
    }
    Ok(builder.finish())
}

fn print(vector: &Value) -> Result<String> {
    let mut out = String::new();
    for entry in entries(vector)? {
        out.extend((!out.is_empty()).then_some(' '));
        push_quoted(entry.text(), &mut out);
        for (index, Position { at, weight }) in entry.positions().enumerate() {
            out += &format!("{}{at}", if index == 0 { ':' } else { ',' });
            out.extend((weight > 0).then(|| letter_of(weight)));
        }
    }
    Ok(out)
}

fn read(reader: &mut Reader, ty: Type, env: &dyn Environment) -> Result<Value> {
    let mut builder = Builder::default();
    for _ in 0..usize::try_from(reader.i32()?).map_err(|_| invalid(ty))? {
        let lexeme = reader.terminated_text(ty, env.style().encoding)?;
        let positions = (0..reader.u16()?).map(|_| reader.take().map(Position::decode));
        builder.add(lexeme, positions.collect::<Result<Vec<_>>>()?)?;
    }
    Ok(builder.finish())
}

fn write(vector: &Value, _: Type, env: &dyn Environment, out: &mut Vec<u8>) -> Result<()> {
    let entries = entries(vector)?;
    out.extend((entries.len() as u32).to_be_bytes());
    for entry in entries {
        out.extend(env.style().encoding.encode(entry.text())?.iter().chain(&[0]));
        out.extend((entry.positions.len() as u16).to_be_bytes().iter().chain(entry.positions.as_flattened()));
    }
    Ok(())
}
