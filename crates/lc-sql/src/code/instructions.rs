//! Runs the statements of a body.

use lc_sql_syntax::ast::Statement;
use lc_sql_syntax::ast::plpgsql::{Action, Block, Instruction, Into, Loop, Source, Sql, Variable};
use lc_sql_types::{Error, Fields, Result, SqlState, Type, Value, bail, error};

use super::frame::Frame;
use super::nested;
use crate::state::Mark;
use crate::statement::Command;
use crate::stored::signature;

/// The statements between two checks for interrupts.
const STEPS_PER_CHECK: u32 = 128;

/// Why a list of statements has ended.
pub(super) enum Flow<'a> {
    Next,
    /// `EXIT`, or with true `CONTINUE`, and its label.
    Exit(bool, Option<&'a String>),
    Return(Value),
}

/// The kind of a statement, as the context of an error names it.
fn kind(action: &Action) -> &'static str {
    match action {
        Action::Block(_) => "statement block",
        Action::Assign(..) => "assignment",
        Action::If(..) => "IF",
        Action::Case { .. } => "CASE",
        Action::Loop(Loop::While(None), _) => "LOOP",
        Action::Loop(Loop::While(_), _) => "WHILE",
        Action::Loop(Loop::Range { .. }, _) => "FOR with integer loop variable",
        Action::Loop(Loop::Rows(_, Source::Static(_)), _) => "FOR over SELECT rows",
        Action::Loop(Loop::Rows(..), _) => "FOR over EXECUTE statement",
        Action::Loop(Loop::Cursor(..), _) => "FOR over cursor",
        Action::Loop(Loop::Elements { .. }, _) => "FOREACH over array",
        Action::Exit { continues: true, .. } => "CONTINUE",
        Action::Exit { .. } => "EXIT",
        Action::Return(_) => "RETURN",
        Action::ReturnNext(_) => "RETURN NEXT",
        Action::ReturnQuery(_) => "RETURN QUERY",
        Action::Raise(_) => "RAISE",
        Action::Assert(..) => "ASSERT",
        Action::Run(Source::Static(sql), _) if matches!(*sql.statement, Statement::Call(_)) => "CALL",
        Action::Run(Source::Static(_), _) | Action::Null => "SQL statement",
        Action::Run(..) => "EXECUTE",
        Action::Perform(_) => "PERFORM",
        Action::Diagnostics(_) => "GET DIAGNOSTICS",
        Action::Open(_) => "OPEN",
        Action::Fetch { .. } => "FETCH",
        Action::Close(_) => "CLOSE",
        Action::EndTransaction => "COMMIT",
    }
}

impl<'a> Frame<'a, '_> {
    /// Runs the body, and returns the function's value.
    pub fn run(&mut self) -> Result<Value> {
        if !self.call.function.is_plpgsql() {
            return self.run_sql_function();
        }
        let outcome = self.run_all(&self.compiled.code.body).and_then(|flow| match flow {
            Flow::Return(value) => Ok(value),
            _ => {
                self.place = (0, "");
                let missing =
                    || error!(FUNCTION_EXECUTED_NO_RETURN_STATEMENT, "control reached end of function without RETURN");
                self.implicit_result()?.ok_or_else(missing)
            }
        });
        outcome.map_err(|error| error.called_from(self.whereabouts()))
    }

    pub fn whereabouts(&self) -> String {
        let function = signature(&self.cx, &self.call.function);
        match self.place {
            (0, _) => format!("PL/pgSQL function {function}"),
            (line, kind) => format!("PL/pgSQL function {function} line {line} at {kind}"),
        }
    }

    /// The result of a function that needs no value after `RETURN`.
    fn implicit_result(&self) -> Result<Option<Value>> {
        let is_empty = self.call.function.returns_set || self.call.result.ty == Type::VOID;
        if is_empty { Ok(Some(Value::text(""))) } else { self.outputs() }
    }

    fn run_sql_function(&mut self) -> Result<Value> {
        let (call, body) = (self.call, &self.compiled.code.body);
        let mut result = Value::Null;
        for Instruction { line, action, .. } in body {
            let Action::Run(Source::Static(sql), _) = action else { continue };
            let is_result = *line as usize == body.len() && call.result.ty != Type::VOID;
            let mut run = || {
                if is_result
                    && !call.function.returns_set
                    && !call.result.ty.is_row()
                    && sql.statement.is_preparable()
                    && let Some(value) = self.evaluate_simple(sql)?
                {
                    return self.convert_result(value).map(|value| result = value);
                }
                let done = self.run_static(sql, &mut |frame, fields, row| match is_result {
                    true if !frame.fits(fields) => Ok(false),
                    true if call.function.returns_set => {
                        frame.row_to_result(fields, row).and_then(|it| frame.add_row(it)).map(|()| true)
                    }
                    true => frame.row_to_result(fields, row).map(|value| result = value).map(|()| false),
                    false => {
                        // PostgreSQL inlines a function that only calls another one, and so returns that one's void value.
                        if let ([_], [(_, Type::VOID)]) = (&body[..], &fields[..]) {
                            result = row[0].clone();
                        }
                        Ok(true)
                    }
                })?;
                if is_result {
                    self.check_result(done.plan.as_ref().and_then(|it| it.columns.as_deref()))
                } else {
                    Ok(())
                }
            };
            run().map_err(|mut error| {
                error.position = None;
                error.called_from(format_args!("SQL function \"{}\" statement {line}", call.function.name))
            })?;
        }
        Ok(result)
    }

    #[inline]
    pub fn tick(&mut self) -> Result<()> {
        self.steps = (self.steps + 1) % STEPS_PER_CHECK;
        if self.steps == 0 { self.cx.check_interrupts() } else { Ok(()) }
    }

    pub fn run_all(&mut self, instructions: &'a [Instruction]) -> Result<Flow<'a>> {
        for instruction in instructions {
            self.place = (instruction.line, kind(&instruction.action));
            self.tick()?;
            match self.run_one(instruction)? {
                Flow::Next => {}
                Flow::Exit(false, Some(label)) if Some(label) == instruction.label.as_ref() => {}
                other => return Ok(other),
            }
        }
        Ok(Flow::Next)
    }

    #[inline]
    pub fn holds(&mut self, condition: &Sql) -> Result<bool> {
        self.evaluate_as(condition, Type::BOOL).map(|value| matches!(value, Value::Bool(true)))
    }

    fn chosen(&mut self, branches: &'a [(Sql, Vec<Instruction>)]) -> Result<Option<&'a Vec<Instruction>>> {
        for (condition, body) in branches {
            if self.holds(condition)? {
                return Ok(Some(body));
            }
        }
        Ok(None)
    }

    fn run_one(&mut self, Instruction { label, action, .. }: &'a Instruction) -> Result<Flow<'a>> {
        match action {
            Action::Assign(target, sql) if self.append_in_place(target, sql)? => {}
            Action::Assign(target, sql) => self.evaluate(sql).and_then(|value| self.assign(target, value))?,
            Action::Block(block) => return self.run_block(block),
            Action::If(branches, otherwise) => {
                return self.chosen(branches).and_then(|it| self.run_all(it.unwrap_or(otherwise)));
            }
            Action::Case { operand, branches, otherwise } => {
                operand
                    .iter()
                    .try_for_each(|(variable, sql)| self.evaluate(sql).and_then(|it| self.set(*variable, it)))?;
                let missing =
                    || error!(CASE_NOT_FOUND, "case not found").with_hint("CASE statement is missing ELSE part.");
                let body = self.chosen(branches)?.or(otherwise.as_ref()).ok_or_else(missing)?;
                return self.run_all(body);
            }
            Action::Loop(kind, body) => return self.run_loop(kind, (label.as_ref(), body)),
            Action::Exit { continues, label, condition } => {
                if condition.as_ref().map_or(Ok(true), |it| self.holds(it))? {
                    return Ok(Flow::Exit(*continues, label.as_ref()));
                }
            }
            Action::Return(value) => return self.returned(value.as_ref()).map(Flow::Return),
            other => self.run_simple(other)?,
        }
        Ok(Flow::Next)
    }

    fn returned(&mut self, value: Option<&Sql>) -> Result<Value> {
        match (value, self.implicit_result()?) {
            (None, Some(result)) => Ok(result),
            (None, None) => bail!(SYNTAX_ERROR, "missing expression after RETURN"),
            (Some(_), Some(_)) => bail!(DATATYPE_MISMATCH, "RETURN cannot have a parameter in this function"),
            (Some(sql), None) => self.evaluate(sql).and_then(|value| self.convert_result(value)),
        }
    }

    /// The statements after which the next one runs.
    #[inline(never)]
    fn run_simple(&mut self, action: &'a Action) -> Result<()> {
        match action {
            Action::ReturnNext(_) | Action::ReturnQuery(_) if !self.call.function.returns_set => {
                bail!(DATATYPE_MISMATCH, "cannot use {} in a non-SETOF function", kind(action))
            }
            Action::ReturnNext(value) => match (value, self.outputs()?) {
                (None, Some(row)) => self.add_row(row),
                (Some(sql), None) => {
                    self.evaluate(sql).and_then(|it| self.convert_result(it)).and_then(|it| self.add_row(it))
                }
                _ => {
                    bail!(DATATYPE_MISMATCH, "RETURN NEXT must have a parameter unless the function has OUT parameters")
                }
            },
            Action::ReturnQuery(source) => {
                let done = self.run_source(source, &mut |frame, fields, row| {
                    Ok(frame.fits(fields)
                        && frame.row_to_result(fields, row).and_then(|it| frame.add_row(it)).map(|()| true)?)
                })?;
                if done.fields.is_none_or(|fields| !self.fits(&fields)) {
                    bail!(DATATYPE_MISMATCH, "structure of query does not match function result type");
                }
                self.set_count(done.count);
                Ok(())
            }
            Action::Run(source, into) => self.run_into(source, into.as_ref()),
            Action::Perform(sql) => {
                self.run_static(sql, &mut |_, _, _| Ok(true)).map(|done| self.set_count(done.count))
            }
            Action::Raise(raise) => self.raise(raise),
            Action::Assert(condition, message) => self.assert(condition, message.as_ref()),
            Action::Diagnostics(items) => {
                items.iter().try_for_each(|(target, item)| self.diagnostic(item).and_then(|it| self.assign(target, it)))
            }
            Action::Open(open) => self.open(open),
            Action::Fetch { cursor, direction, count, targets } => {
                self.fetch(*cursor, (*direction, count.as_ref()), targets)
            }
            Action::Close(cursor) => self.close(*cursor),
            Action::EndTransaction => Err(Error::unsupported("COMMIT or ROLLBACK in stored code")
                .with_hint("Let the client call it once for each transaction.")),
            _ => Ok(()),
        }
    }

    pub fn set_count(&mut self, count: u64) {
        self.row_count = count;
        self.set_found(count > 0);
    }

    fn run_into(&mut self, source: &Source, into: Option<&Into>) -> Result<()> {
        let (mut first, is_static) = (None, matches!(source, Source::Static(_)));
        let reads_all = into.is_none_or(|it| it.is_strict || self.cx.session.settings.has_extra_error("too_many_rows"));
        let mut done = self.run_source(source, &mut |_, _, row| {
            let is_second = first.is_some();
            first.get_or_insert_with(|| row.to_vec());
            Ok(into.is_none() || reads_all && !is_second)
        })?;
        let command = done.plan.as_ref().map(|plan| plan.command);
        match (into, done.fields.take()) {
            (Some(_), None) => bail!(SYNTAX_ERROR, "INTO used with a command that cannot return data"),
            (Some(Into { is_strict: true, .. }), _) if first.is_none() => {
                bail!(NO_DATA_FOUND, "query returned no rows")
            }
            (Some(_), _) if done.count > 1 && (reads_all || is_static) => {
                bail!(TOO_MANY_ROWS, "query returned more than one row")
            }
            (Some(into), Some(fields)) => self.assign_row(&into.targets, &fields, first.as_deref())?,
            (None, Some(fields)) if is_static && command == Some(Command::Call) => {
                let outputs = done.plan.iter().flat_map(|plan| &plan.outputs);
                self.assign_outputs(outputs, &fields, first.unwrap_or_default())?;
            }
            (None, Some(_)) if is_static => {
                return Err(error!(SYNTAX_ERROR, "query has no destination for result data")
                    .with_hint("If you want to discard the results of a SELECT, use PERFORM instead."));
            }
            (None, _) => {}
        }
        let has_rows = matches!(
            command,
            Some(Command::Select | Command::Insert | Command::Update | Command::Delete | Command::Merge)
        );
        self.row_count = if has_rows || command.is_none() { done.count } else { 0 };
        if is_static && has_rows {
            self.set_found(done.count > 0);
        }
        Ok(())
    }

    fn assign_outputs<'o>(
        &mut self,
        variables: impl Iterator<Item = &'o Option<Variable>>,
        fields: &Fields,
        row: Vec<Value>,
    ) -> Result<()> {
        for (variable, (value, (name, ty))) in variables.zip(row.into_iter().zip(fields.iter())) {
            let Some(variable) = variable.filter(|it| self.declaration(*it).is_none_or(|it| !it.is_constant)) else {
                bail!(
                    SYNTAX_ERROR,
                    "procedure parameter \"{name}\" is an output parameter but corresponding argument is not writable"
                );
            };
            self.set(variable, (value, *ty))?;
        }
        Ok(())
    }

    #[inline(never)]
    fn run_block(&mut self, block: &'a Block) -> Result<Flow<'a>> {
        for (variable, initial) in &block.variables {
            let ty = self.compiled.variables[*variable].ty;
            let value = match (initial, self.declaration(*variable).and_then(|it| it.cursor.as_ref())) {
                (Some(sql), _) => self.evaluate(sql)?,
                (None, cursor) => (cursor.map(|_| self.name_of(*variable)).into(), ty),
            };
            self.set(*variable, value)?;
        }
        if block.handlers.is_empty() {
            return self.run_all(&block.body);
        }
        let error = match self.nested(|frame| frame.run_guarded(block))? {
            Ok(flow) => return Ok(flow),
            Err(error) => error.called_from(self.whereabouts()),
        };
        self.set(block.state, (error.state.code().into(), Type::TEXT))?;
        self.set(block.state + 1, (Value::text(&*error.message), Type::TEXT))?;
        let body = handler_for(block, error.state).unwrap_or_default();
        self.caught.push(error);
        let outcome = self.run_all(body);
        self.caught.pop();
        outcome
    }

    /// Undoes the block's work after an error that one of its handlers takes, and returns that error as the inner one.
    fn run_guarded(&mut self, block: &'a Block) -> Result<Result<Flow<'a>>> {
        let mark = Mark::new(self.cx.txn, self.cx.session);
        match self.run_all(&block.body) {
            Err(error) if handler_for(block, error.state).is_some() && !self.cx.txn.has_primary_fault() => {
                mark.roll_back(self.cx.txn, self.cx.session);
                // A timeout or a cancellation stays in force, so that no loop can outlast it.
                self.cx.check_interrupts()?;
                if self.call.function.volatility == lc_sql_types::Volatility::Volatile {
                    nested::renew(&mut self.cx, false)?;
                }
                Ok(Err(error))
            }
            outcome => {
                mark.release(self.cx.txn);
                outcome.map(Ok)
            }
        }
    }
}

fn handler_for(block: &Block, state: SqlState) -> Option<&[Instruction]> {
    let is_other = !matches!(state, SqlState::QUERY_CANCELED | SqlState::ASSERT_FAILURE);
    let takes = |named: &Option<SqlState>| named.map_or(is_other, |named| named.covers(state));
    block.handlers.iter().find(|it| it.states.iter().any(takes)).map(|it| &it.body[..])
}
