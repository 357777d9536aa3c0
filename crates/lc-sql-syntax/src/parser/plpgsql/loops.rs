//! The loops and cursors of PL/pgSQL.

use lc_sql_types::Result;

use super::built_in_type;
use crate::ast::FetchDirection;
use crate::ast::FetchDirection::{Absolute, Backward, Forward, Relative};
use crate::ast::plpgsql::{Action, Loop, Open, Variable};
use crate::parser::Parser;
use crate::syntax_error;

impl Parser<'_> {
    pub(super) fn repetition(&mut self, label: Option<&String>) -> Result<Action> {
        self.enclosed(label, true, |p| {
            let kind = if p.eat("for") {
                p.for_loop(label)?
            } else if p.eat("foreach") {
                let targets = p.list(Self::variable_target)?;
                let slice = p.after("slice", Self::unsigned)?.unwrap_or(0) as usize;
                Loop::Elements { targets, slice, array: p.expect("in array")?.expression(&["loop"])? }
            } else {
                Loop::While(p.after("while", |p| p.expression(&["loop"]))?)
            };
            let body = p.expect("loop")?.instructions()?;
            p.expect("end loop").map(|_| Action::Loop(kind, body))
        })
    }

    fn for_loop(&mut self, label: Option<&String>) -> Result<Loop> {
        let start = self.at;
        let is_range = self.tokens.list[self.find_token(start, &["..", "loop"])].text == "..";
        self.at += 2;
        let cursor = self.peek_variable().filter(|_| matches!(self.peek(1).text, "loop" | "("));
        self.at = start;
        if !is_range && cursor.and_then(|cursor| self.declared(cursor)).is_none_or(|it| it.cursor.is_none()) {
            return Ok(Loop::Rows(self.list(Self::variable_target)?, self.expect("in")?.row_source(&["loop"])?));
        }
        let name = self.label()?;
        self.expect("in")?;
        if !is_range {
            let open = self.open()?;
            return Ok(Loop::Cursor(self.declare_variable(name, label, built_in_type("record")), open));
        }
        let (is_reverse, first) = (self.eat("reverse"), self.expression(&[".."])?);
        let (last, step) =
            (self.expect("..")?.expression(&["by", "loop"])?, self.after("by", |p| p.expression(&["loop"]))?);
        Ok(Loop::Range {
            variable: self.declare_variable(name, label, built_in_type("int4")),
            is_reverse,
            first,
            last,
            step,
        })
    }

    pub(super) fn exit(&mut self) -> Result<Action> {
        let (pos, continues) = (self.pos(), self.advance() == "continue");
        let label = (!self.at_end() && !self.sees("when")).then(|| self.label()).transpose()?;
        let is_target = |(name, is_loop): &(Option<String>, bool)| {
            (label.is_none() || *name == label) && (*is_loop || label.is_some() && !continues)
        };
        if !self.code.enclosing.iter().any(is_target) {
            let word = if continues { "CONTINUE" } else { "EXIT" };
            return Err(syntax_error(format!("{word} is not inside a loop or block that it could leave"), pos));
        }
        Ok(Action::Exit { continues, label, condition: self.after("when", |p| p.expression(&[]))? })
    }

    pub(super) fn cursor_statement(&mut self) -> Result<Action> {
        let verb = self.advance();
        if verb == "open" {
            self.code.code.opens_cursor = true;
            return self.open().map(Action::Open);
        } else if verb == "close" {
            return self.variable().map(Action::Close);
        }
        let fixed = [("next", Forward(1)), ("prior", Backward(1)), ("first", Absolute(1)), ("last", Absolute(-1))];
        type Counted = fn(i64) -> FetchDirection;
        let counted: [(&str, Counted); 4] =
            [("absolute", Absolute), ("relative", Relative), ("forward", Forward), ("backward", Backward)];
        let (direction, count) = match self.choose(&fixed) {
            Some(direction) => (direction, None),
            None if matches!(self.peek(1).text, "into" | ";") => (Forward(1), None),
            None => {
                let direction = self.choose(&counted).unwrap_or(Forward);
                let is_all = self.eat("all");
                let has_count =
                    !is_all && !matches!(self.text(), "from" | "in") && !matches!(self.peek(1).text, "into" | ";");
                (
                    direction(if is_all { i64::MAX } else { 1 }),
                    has_count.then(|| self.expression(&["from", "in"])).transpose()?,
                )
            }
        };
        self.eat_any(&["from", "in"]);
        let cursor = self.variable()?;
        let targets = if verb == "move" { Vec::new() } else { self.expect("into")?.list(Self::variable_target)? };
        Ok(Action::Fetch { cursor, direction, count, targets })
    }

    fn open(&mut self) -> Result<Open> {
        let (pos, cursor) = (self.pos(), self.variable()?);
        let Some(parameters) = self.declared(cursor).and_then(|it| Some(it.cursor.as_ref()?.0.clone())) else {
            let is_forward_only = self.choose(&[("scroll", false), ("no scroll", true)]).unwrap_or(false);
            let source = Some(self.expect("for")?.row_source(&[])?);
            return Ok(Open { cursor, source, arguments: Vec::new(), is_forward_only });
        };
        let mut positions = parameters.iter().copied();
        let mut argument = |p: &mut Self| {
            let (next, is_named) = (positions.next(), p.peek(1).text == ":=");
            let name = is_named.then(|| p.label().and_then(|name| p.expect(":=").map(|_| name))).transpose()?;
            let has_name = |variable: &Variable| {
                p.code.code.names.iter().any(|it| it.variable == *variable && Some(&it.name) == name.as_ref())
            };
            let variable = if is_named { parameters.iter().copied().find(has_name) } else { next };
            Ok((
                variable.ok_or_else(|| syntax_error("the cursor has no such argument", pos))?,
                p.expression(&[",", ")"])?,
            ))
        };
        let arguments = if self.sees("(") { self.parens(|p| p.list(&mut argument))? } else { Vec::new() };
        if arguments.len() != parameters.len() {
            return Err(syntax_error("wrong number of arguments for cursor", pos));
        }
        let is_forward_only = self.declared(cursor).is_some_and(|it| it.is_forward_only);
        Ok(Open { cursor, source: None, arguments, is_forward_only })
    }
}
