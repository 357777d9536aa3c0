//! A user's aggregate. The statement collects the rows of a group, and this folds them.

use lc_sql_syntax::ast::plpgsql::{Action, Instruction, Source};
use lc_sql_types::{Error, Result, Type, Value};

use super::frame::Frame;
use crate::schema::Body;

/// The variable with the state. The arguments follow it.
const STATE: usize = 0;

impl Frame<'_, '_> {
    /// `rows` is an array of records, or NULL.
    pub fn fold(&mut self, rows: &Value) -> Result<Value> {
        let sql = |instruction| match instruction {
            Some(&Instruction { action: Action::Run(Source::Static(ref sql), _), .. }) => Some(sql),
            _ => None,
        };
        let body = &self.compiled.code.body;
        let (Body::Aggregate(aggregate), Some(transition), Some(finish)) =
            (&self.call.function.body, sql(body.first()), sql(body.last()))
        else {
            return Err(Error::internal("a stored aggregate is malformed"));
        };
        self.set(STATE, (aggregate.initial.as_deref().into(), Type::UNKNOWN))?;
        let mut takes_first = aggregate.is_transition_strict && aggregate.initial.is_none();
        for row in rows.as_array().map_or(&[][..], |rows| &rows.items) {
            self.tick()?;
            let args = &row.as_record()?.values;
            if aggregate.is_transition_strict && args.iter().any(Value::is_null) {
                continue;
            }
            self.vars.parameters[STATE + 1..].clone_from_slice(args);
            let first =
                args.first().filter(|_| std::mem::take(&mut takes_first)).map(|it| (it.clone(), self.call.types[0]));
            let state = first.map_or_else(|| self.evaluate(transition), Ok)?;
            self.set(STATE, state)?;
        }
        self.evaluate(finish).and_then(|value| self.convert_result(value))
    }
}
