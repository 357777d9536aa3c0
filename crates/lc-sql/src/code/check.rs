//! Checks the body of a new function.

use std::sync::Arc;

use lc_sql_syntax::ast::plpgsql::{Action, Source};
use lc_sql_types::{Result, Type, bail};

use super::compiled::Compiled;
use super::frame::Frame;
use crate::context::Context;
use crate::ddl::BodyChecker;
use crate::schema::Function;
use crate::statement::Plan;
use crate::stored::StoredCall;

impl BodyChecker for Context<'_> {
    fn check_body(&mut self, function: &Arc<Function>) -> Result<Option<Arc<Plan>>> {
        let code = function.code(self.session)?;
        if let Some(name) =
            code.shadowing.as_ref().filter(|_| self.session.settings.has_extra_error("shadowed_variables"))
        {
            bail!(DUPLICATE_ALIAS, "variable \"{name}\" shadows a previously defined variable");
        }
        if function.types().any(|it| it.ty.is_polymorphic())
            || function.result.ty == Type::TRIGGER
            || function.is_aggregate()
        {
            return Ok(None);
        }
        let call = StoredCall::new(function.clone(), function.inputs().map(|it| it.ty.ty).collect())?;
        super::within(self, &Function { is_definer: false, ..Function::clone(function) }, |mut cx| {
            let compiled = Compiled::get(&mut cx, &call, None)?;
            let mut frame = Frame::new(cx, &compiled, &call, None);
            let mut last = (code.body.is_empty() && !function.is_plpgsql()).then_some(None);
            for instruction in code.body.iter().filter(|_| !function.is_plpgsql() && !code.may_change_schema) {
                if let Action::Run(Source::Static(sql), _) = &instruction.action {
                    last = Some(sql.statement.is_preparable().then(|| frame.plan(sql)).transpose()?);
                }
            }
            last.map_or(Ok(None), |plan| {
                frame.check_result(plan.as_ref().and_then(|it| it.columns.as_deref())).map(|()| plan)
            })
        })
    }
}
