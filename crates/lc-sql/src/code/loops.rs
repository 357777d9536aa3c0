//! Loops and cursors. Both compute their rows at once, and keep many of them in a file.

use lc_sql_syntax::ast::FetchDirection::{self, Absolute, Backward, Forward, Relative};
use lc_sql_syntax::ast::plpgsql::{Instruction, Loop, Open, Sql, Target, Variable};
use lc_sql_txn::Partitions;
use lc_sql_types::{Error, Fields, Result, Type, Value, bail, error};

use super::frame::Frame;
use super::instructions::Flow;
use super::sql::Collected;
use crate::state::CodeCursor;

const CURSORS_MAX: usize = 1000;

/// The label and the statements of a loop.
type Body<'a> = (Option<&'a String>, &'a [Instruction]);

impl From<Collected> for CodeCursor {
    fn from(Collected { done, rows }: Collected) -> CodeCursor {
        let columns = done.plan.iter().flat_map(|plan| plan.columns.iter().flatten().cloned()).collect();
        CodeCursor {
            columns,
            fields: done.fields.unwrap_or_default(),
            rows,
            sources: Partitions::NONE,
            position: 0,
            is_forward_only: false,
        }
    }
}

impl CodeCursor {
    /// Returns the number of rows that it has passed, and the row at which it has stopped.
    fn advance(&mut self, direction: FetchDirection) -> Result<(u64, Option<Vec<Value>>)> {
        let (end, before) = (self.rows.rows.len() as i64 + 1, self.position);
        let wanted = match direction {
            Forward(count) | Relative(count) => before.saturating_add(count),
            Backward(count) => before.saturating_sub(count),
            Absolute(number @ ..0) => end.saturating_add(number),
            Absolute(number) => number,
        };
        let stays_outside = wanted == before && (before == 0 || before == end);
        if self.is_forward_only && (wanted <= before && !stays_outside || matches!(direction, Absolute(..0))) {
            return Err(error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "cursor can only scan forward")
                .with_hint("Declare it with SCROLL option to enable backward scan."));
        }
        self.position = wanted.clamp(0, end);
        let row = (1..end)
            .contains(&self.position)
            .then(|| self.rows.rows.get(self.position as usize - 1).map(<[_]>::to_vec));
        let passed = match direction {
            Forward(_) | Backward(_) => self.position.abs_diff(before).saturating_sub(row.is_none().into()),
            Absolute(_) | Relative(_) => row.is_some().into(),
        };
        Ok((passed, row.transpose()?))
    }
}

fn missing(name: &str) -> Error {
    error!(INVALID_CURSOR_NAME, "cursor \"{name}\" does not exist")
}

impl<'a> Frame<'a, '_> {
    /// Runs the body as long as `next` prepares another round. Returns whether there was one, too.
    fn repeat(
        &mut self,
        (label, body): Body<'a>,
        mut next: impl FnMut(&mut Self) -> Result<bool>,
    ) -> Result<(Flow<'a>, bool)> {
        let (place, mut has_run) = (self.place, false);
        while self.tick().and_then(|()| next(self))? {
            has_run = true;
            match self.run_all(body)? {
                Flow::Next => {}
                Flow::Exit(true, target) if target.is_none() || target == label => {}
                Flow::Exit(false, None) => break,
                other => return Ok((other, true)),
            }
            self.place = place;
        }
        Ok((Flow::Next, has_run))
    }

    #[inline(never)]
    pub fn run_loop(&mut self, kind: &'a Loop, body: Body<'a>) -> Result<Flow<'a>> {
        let (flow, has_run) = match kind {
            Loop::While(condition) => {
                return self
                    .repeat(body, |frame| condition.as_ref().map_or(Ok(true), |it| frame.holds(it)))
                    .map(|it| it.0);
            }
            Loop::Range { variable, is_reverse, first, last, step } => {
                let (mut next, last) = (self.bound(first, "lower bound")?, self.bound(last, "upper bound")?);
                let step = step.as_ref().map_or(Ok(1), |it| self.bound(it, "BY value"))?;
                if step <= 0 {
                    bail!(INVALID_PARAMETER_VALUE, "BY value of FOR loop must be greater than zero");
                }
                self.repeat(body, |frame| {
                    let own = next;
                    (frame.vars.parameters[*variable], next) =
                        (Value::Int(own), if *is_reverse { own - step } else { own + step });
                    Ok(if *is_reverse { own >= last } else { own <= last })
                })?
            }
            Loop::Rows(targets, source) => {
                self.collect(source).and_then(|rows| self.for_rows(rows.into(), targets, body))?
            }
            Loop::Cursor(variable, open) => {
                let targets = [Target { variable: *variable, path: Vec::new() }];
                self.rows_of(open).and_then(|rows| self.for_rows(rows, &targets, body))?
            }
            Loop::Elements { targets, slice, array } => self.for_elements(targets, *slice, array, body)?,
        };
        self.set_found(has_run);
        Ok(flow)
    }

    fn bound(&mut self, sql: &Sql, what: &str) -> Result<i64> {
        let value = self.evaluate_as(sql, Type::INT4)?;
        value.as_int().map_err(|_| error!(NULL_VALUE_NOT_ALLOWED, "{what} of FOR loop cannot be null"))
    }

    fn for_rows(&mut self, mut cursor: CodeCursor, targets: &[Target], body: Body<'a>) -> Result<(Flow<'a>, bool)> {
        self.repeat(body, |frame| match cursor.advance(Forward(1))?.1 {
            None if cursor.position > 1 => Ok(false),
            row => frame.assign_row(targets, &cursor.fields, row.as_deref()).map(|()| row.is_some()),
        })
    }

    fn for_elements(
        &mut self,
        targets: &[Target],
        slice: usize,
        array: &Sql,
        body: Body<'a>,
    ) -> Result<(Flow<'a>, bool)> {
        let (items, ty) = match self.evaluate(array)? {
            (Value::Null, _) => bail!(NULL_VALUE_NOT_ALLOWED, "FOREACH expression must not be null"),
            (Value::Array(array), ty) if slice == 0 => (array.items.clone(), ty.element().unwrap_or(ty)),
            (Value::Array(array), ty) => (array.parts(slice)?, ty),
            (_, ty) => bail!(DATATYPE_MISMATCH, "FOREACH expression must yield an array, not type {ty}"),
        };
        let mut items = items.into_iter();
        self.repeat(body, |frame| match (items.next(), targets) {
            (None, _) => Ok(false),
            (Some(item), [target]) => frame.assign(target, (item, ty)).map(|()| true),
            (Some(Value::Record(it)), _) => frame.assign_row(targets, &it.fields, Some(&it.values)).map(|()| true),
            (Some(Value::Null), _) => frame.assign_row(targets, &Fields::default(), None).map(|()| true),
            _ => bail!(DATATYPE_MISMATCH, "cannot assign non-composite value to a row variable"),
        })
    }

    fn rows_of(&mut self, Open { cursor, source, arguments, is_forward_only }: &Open) -> Result<CodeCursor> {
        for (variable, sql) in arguments {
            self.evaluate(sql).and_then(|value| self.set(*variable, value))?;
        }
        let bound = self.declaration(*cursor).and_then(|it| it.cursor.as_ref()).map(|(_, query)| query);
        let source = source.as_ref().or(bound).ok_or_else(|| Error::internal("a cursor has no query"))?;
        Ok(CodeCursor { is_forward_only: *is_forward_only, ..self.collect(source)?.into() })
    }

    pub fn open(&mut self, open: &Open) -> Result<()> {
        if self.vars.parameters[open.cursor].is_null() {
            self.cx.session.code.cursor_count += 1;
            let name = format!("<unnamed portal {}>", self.cx.session.code.cursor_count);
            self.set(open.cursor, (name.into(), Type::REFCURSOR))?;
        }
        let (name, cursors) = (self.cursor_name(open.cursor)?, &self.cx.session.code.cursors);
        if cursors.contains_key(&name) {
            bail!(DUPLICATE_CURSOR, "cursor \"{name}\" already in use");
        } else if cursors.len() >= CURSORS_MAX {
            bail!(PROGRAM_LIMIT_EXCEEDED, "stored code can have at most {CURSORS_MAX} open cursors");
        }
        let mut cursor = self.rows_of(open)?;
        cursor.sources = self.cx.session.reads.rows().all();
        self.cx.session.code.cursors.insert(name, cursor);
        Ok(())
    }

    fn cursor_name(&self, cursor: Variable) -> Result<String> {
        match &self.vars.parameters[cursor] {
            _ if self.compiled.variables[cursor].ty != Type::REFCURSOR => {
                bail!(DATATYPE_MISMATCH, "variable \"{}\" must be of type cursor or refcursor", self.name_of(cursor))
            }
            Value::Null => bail!(NULL_VALUE_NOT_ALLOWED, "cursor variable \"{}\" is null", self.name_of(cursor)),
            name => name.as_str().map(str::to_owned),
        }
    }

    pub fn fetch(
        &mut self,
        cursor: Variable,
        (direction, count): (FetchDirection, Option<&Sql>),
        targets: &[Target],
    ) -> Result<()> {
        let direction = match (count.map(|it| self.bound(it, "position")).transpose()?, direction) {
            (None, _) => direction,
            (Some(count), Forward(_)) => Forward(count),
            (Some(count), Backward(_)) => Backward(count),
            (Some(count), Absolute(_)) => Absolute(count),
            (Some(count), Relative(_)) => Relative(count),
        };
        if !targets.is_empty() && matches!(direction, Forward(2..) | Backward(2..)) {
            bail!(FEATURE_NOT_SUPPORTED, "FETCH statement cannot return multiple rows");
        }
        let name = self.cursor_name(cursor)?;
        let cursor = self.cx.session.code.cursors.get_mut(&name).ok_or_else(|| missing(&name))?;
        self.cx.session.reads.add_rows(cursor.sources, None);
        let ((passed, row), fields) = (cursor.advance(direction)?, cursor.fields.clone());
        self.set_count(passed);
        self.assign_row(targets, &fields, row.as_deref())
    }

    pub fn close(&mut self, cursor: Variable) -> Result<()> {
        let name = self.cursor_name(cursor)?;
        self.cx.session.code.cursors.remove(&name).map(drop).ok_or_else(|| missing(&name))
    }
}
