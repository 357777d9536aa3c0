//! `RAISE`, `ASSERT` and `GET DIAGNOSTICS`.

use lc_sql_syntax::ast::plpgsql::{Raise, Sql};
use lc_sql_types::{Error, Result, SqlState, Type, VALUE_BYTES_MAX, Value, bail, error};

use super::frame::{Frame, Typed};
use crate::state::Severity;

impl Frame<'_, '_> {
    fn text_of(&mut self, sql: &Sql) -> Result<Option<String>> {
        let (value, ty) = self.evaluate(sql)?;
        value.non_null().map(|value| value.to_text(ty, &self.cx)).transpose()
    }

    fn last_caught(&self, statement: &str) -> Result<&Error> {
        let outside = || {
            error!(
                STACKED_DIAGNOSTICS_ACCESSED_WITHOUT_ACTIVE_HANDLER,
                "{statement} cannot be used outside an exception handler"
            )
        };
        self.caught.last().ok_or_else(outside)
    }

    fn formatted(&mut self, format: &str, arguments: &[Sql]) -> Result<String> {
        let (mut message, mut arguments) = (String::new(), arguments.iter());
        for (number, part) in format.split("%%").enumerate() {
            message.extend((number > 0).then_some('%'));
            for (number, text) in part.split('%').enumerate() {
                if let Some(argument) = (number > 0).then(|| arguments.next()).flatten() {
                    message += self.text_of(argument)?.as_deref().unwrap_or("<NULL>");
                }
                message += text;
                if message.len() > VALUE_BYTES_MAX {
                    bail!(
                        PROGRAM_LIMIT_EXCEEDED,
                        "the message would exceed the limit of {} MiB",
                        VALUE_BYTES_MAX >> 20
                    );
                }
            }
        }
        Ok(message)
    }

    pub fn raise(&mut self, Raise { level, state, format, arguments, options }: &Raise) -> Result<()> {
        if state.is_none() && format.is_none() && options.is_empty() {
            let mut again = self.last_caught("RAISE without parameters")?.clone();
            // The function adds its own line once more on the way out.
            again.context = again.context.take().and_then(|it| Some(it.rsplit_once('\n')?.0.to_owned()));
            return Err(again);
        }
        let default = match level {
            None => SqlState::RAISE_EXCEPTION,
            Some("warning") => SqlState::WARNING,
            Some(_) => SqlState::SUCCESSFUL_COMPLETION,
        };
        let (mut raised, mut condition) =
            (Error::new(state.as_ref().map_or(default, |it| it.0), ""), state.clone().map(|it| it.1));
        let mut message = format.as_ref().map(|format| self.formatted(format, arguments)).transpose()?;
        for (name, sql) in options {
            let value = self
                .text_of(sql)?
                .ok_or_else(|| error!(NULL_VALUE_NOT_ALLOWED, "RAISE statement option cannot be null"))?;
            let field = match *name {
                "errcode" => {
                    let state = SqlState::from_code(&value).or_else(|| SqlState::named(&value).next());
                    raised.state = state
                        .ok_or_else(|| error!(UNDEFINED_OBJECT, "unrecognized exception condition \"{value}\""))?;
                    &mut condition
                }
                "message" => &mut message,
                "detail" => &mut raised.detail,
                "hint" => &mut raised.hint,
                "column" => &mut raised.column,
                "constraint" => &mut raised.constraint,
                "datatype" => &mut raised.data_type,
                "table" => &mut raised.table,
                _ => &mut raised.schema,
            };
            if field.replace(value).is_some() {
                bail!(SYNTAX_ERROR, "RAISE option already specified: {}", name.to_uppercase());
            }
        }
        raised.message = message.or(condition).unwrap_or_else(|| raised.state.code().to_owned());
        let severity = match *level {
            None => return Err(raised),
            Some("debug") => Severity::Debug,
            Some("log") => Severity::Log,
            Some("info") => Severity::Info,
            Some("notice") => Severity::Notice,
            Some(_) => Severity::Warning,
        };
        self.cx.session.report(severity, raised);
        Ok(())
    }

    pub fn assert(&mut self, condition: &Sql, message: Option<&Sql>) -> Result<()> {
        if self.cx.session.settings.get("plpgsql.check_asserts")? == "off" || self.holds(condition)? {
            return Ok(());
        }
        let message = message.map(|it| self.text_of(it)).transpose()?.flatten();
        bail!(ASSERT_FAILURE, "{}", message.as_deref().unwrap_or("assertion failed"))
    }

    pub fn diagnostic(&self, item: &str) -> Result<Typed> {
        let text = |text: Option<&str>| Ok((Value::text(text.unwrap_or_default()), Type::TEXT));
        match item {
            "row_count" => return Ok((Value::Int(self.row_count as i64), Type::INT8)),
            "pg_context" => return text(Some(&self.whereabouts())),
            _ => {}
        }
        let error = self.last_caught("GET STACKED DIAGNOSTICS")?;
        text(match item {
            "returned_sqlstate" => Some(error.state.code()),
            "message_text" => Some(&error.message),
            "pg_exception_detail" => error.detail.as_deref(),
            "pg_exception_hint" => error.hint.as_deref(),
            "pg_exception_context" => error.context.as_deref(),
            "column_name" => error.column.as_deref(),
            "constraint_name" => error.constraint.as_deref(),
            "pg_datatype_name" => error.data_type.as_deref(),
            "table_name" => error.table.as_deref(),
            _ => error.schema.as_deref(),
        })
    }
}
