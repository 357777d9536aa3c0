//! Type names, and the literals that begin with one.

use lc_sql_types::keyword::Usage;
use lc_sql_types::{Result, SqlState};

use super::{Parser, builtin, name_from};
use crate::ast::{Expr, ExprKind, Literal, TypeName};
use crate::error_at;
use crate::lexer::Kind;

/// The fields of an interval, each with its bit in PostgreSQL's type modifier. A range stays within one group.
const INTERVAL_FIELDS: [&[(&str, i32)]; 2] = [
    &[("year", 1 << 2), ("month", 1 << 1)],
    &[("day", 1 << 3), ("hour", 1 << 10), ("minute", 1 << 11), ("second", SECOND)],
];
const SECOND: i32 = 1 << 12;
const ALL_FIELDS: i32 = 0x7fff;

impl Parser<'_> {
    pub(crate) fn type_name(&mut self) -> Result<TypeName> {
        let mut ty = match self.standard_type() {
            Some(name) => {
                let mut ty = self.standard_modifiers(name)?;
                if ty.modifiers.is_empty() && matches!(ty.name.name.as_str(), "bpchar" | "bit") {
                    ty.modifiers.push(1);
                }
                self.interval_fields(&mut ty)?;
                ty
            }
            None if matches!(self.kind(), Kind::Word(Usage::Reserved | Usage::Column)) => return Err(self.unexpected()),
            None => {
                let pos = self.pos();
                let name = name_from(self.dotted(Self::label)?, pos)?;
                TypeName { name, modifiers: self.optional_tuple(Self::signed)?, array: false }
            }
        };
        ty.array = self.eat("array");
        // PostgreSQL does not enforce the declared bounds and dimensions either.
        while self.eat("[") {
            self.unless("]", |p| p.unsigned().and_then(|_| p.expect("]").map(drop)))?;
            ty.array = true;
        }
        Ok(ty)
    }

    /// The internal name of the type whose keyword comes next.
    fn standard_type(&self) -> Option<&'static str> {
        Some(match self.text() {
            "boolean" => "bool",
            "smallint" => "int2",
            "int" | "integer" => "int4",
            "bigint" => "int8",
            "real" => "float4",
            "float" => "float8",
            "double" if self.peek(1).text == "precision" => "float8",
            "dec" | "decimal" | "numeric" => "numeric",
            "char" | "character" | "nchar" | "national" => "bpchar",
            "varchar" => "varchar",
            "bit" => "bit",
            "time" => "time",
            "timestamp" => "timestamp",
            "interval" => "interval",
            _ => return None,
        })
    }

    fn standard_modifiers(&mut self, mut name: &str) -> Result<TypeName> {
        let pos = self.pos();
        match self.advance() {
            "double" => self.at += 1,
            "national" => self.one_of(&[("char", ()), ("character", ())])?,
            "float" => name = self.float_width()?,
            _ => {}
        }
        if matches!(name, "bpchar" | "bit") && self.eat("varying") {
            name = if name == "bit" { "varbit" } else { "varchar" };
        }
        let modifiers = match name {
            "numeric" | "bit" | "varbit" => self.optional_tuple(Self::signed)?,
            "bpchar" | "varchar" | "time" | "timestamp" => self.precision_modifier()?.into_iter().collect(),
            "interval" => self.precision_modifier()?.map_or(Vec::new(), |precision| vec![ALL_FIELDS, precision]),
            _ => Vec::new(),
        };
        if matches!(name, "time" | "timestamp") && !self.eat("without time zone") && self.eat("with time zone") {
            name = if name == "time" { "timetz" } else { "timestamptz" };
        }
        Ok(TypeName { name: builtin(name, pos), modifiers, array: false })
    }

    fn float_width(&mut self) -> Result<&'static str> {
        let pos = self.peek(1).pos;
        match self.precision_modifier()? {
            Some(1..=24) => Ok("float4"),
            Some(25..=53) | None => Ok("float8"),
            _ => Err(error_at(SqlState::INVALID_PARAMETER_VALUE, "precision for type float must be 1 to 53 bits", pos)),
        }
    }

    pub(super) fn precision_modifier(&mut self) -> Result<Option<i32>> {
        self.sees("(").then(|| self.parens(Self::unsigned)).transpose()
    }

    /// `DAY TO SECOND(3)` and the like, if `ty` is an interval that can take them.
    fn interval_fields(&mut self, ty: &mut TypeName) -> Result<()> {
        for fields in INTERVAL_FIELDS {
            if ty.name.name == "interval"
                && ty.modifiers.is_empty()
                && let Some(first) = fields.iter().position(|(word, _)| self.eat(word))
            {
                let last = self.after("to", |p| p.one_of(&fields[first + 1..]))?.unwrap_or(fields[first].1);
                let before = fields[first..].iter().map(|&(_, bit)| bit).take_while(|&bit| bit != last);
                ty.modifiers.push(before.sum::<i32>() + last);
                if last == SECOND {
                    ty.modifiers.extend(self.precision_modifier()?);
                }
            }
        }
        Ok(())
    }

    /// The keyword of a type may also be a column's name.
    pub(super) fn sees_typed_literal(&self) -> bool {
        let next = self.peek(1);
        self.standard_type().is_some()
            && (matches!(next.kind, Kind::String(_))
                || matches!(next.text, "(" | "precision" | "varying" | "char" | "character" | "without")
                || (next.text == "with" && self.peek(2).text == "time"))
    }

    pub(super) fn typed_literal(&mut self) -> Result<Expr> {
        let pos = self.pos();
        let name = self.standard_type().ok_or_else(|| self.unexpected())?;
        let mut ty = Box::new(self.standard_modifiers(name)?);
        let operand = Box::new(Expr { pos: self.pos(), kind: ExprKind::Literal(Literal::String(self.string()?)) });
        self.interval_fields(&mut ty)?;
        Ok(Expr { kind: ExprKind::Cast { operand, ty }, pos })
    }
}
