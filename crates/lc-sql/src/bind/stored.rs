//! Calls of users' functions, aggregates and procedures, and `DO`.

use std::sync::Arc;

use lc_sql_syntax::ast::{self, ParameterMode};
use lc_sql_types::{Result, Type, Volatility, bail, error};

use super::call::refuse_aggregate_syntax;
use super::coerce::populated;
use super::expr::record;
use super::{Binder, Output, Relation};
use crate::callable::Callable;
use crate::expr::{Clause, Expr, Op};
use crate::plan::node::Node;
use crate::schema::Function;
use crate::stored::{self, StoredCall};
use crate::table::bind_stored;

impl Binder<'_, '_> {
    /// Notes where the statement must run for the sake of a function.
    pub(super) fn will_run(&mut self, function: &Arc<Function>) {
        let (is_volatile, needs) =
            (function.effective_volatility() == Volatility::Volatile, stored::needs_of(self.cx, function));
        self.effects.runs_code = true;
        self.effects.calls_volatile |= is_volatile;
        self.effects.calls_primary |= is_volatile || needs.opens_cursor;
        self.effects.calls_main |= is_volatile && needs.main;
    }

    /// The arguments in the order of the parameters. They have been converted to their types.
    fn arranged(
        &mut self,
        call: &ast::Call,
        function: &Function,
        order: &[Option<usize>],
        mut args: Vec<Expr>,
    ) -> Result<Vec<Expr>> {
        let mut arranged = Vec::new();
        for (parameter, place) in function.arguments().zip(order) {
            arranged.push(match (*place, &parameter.default) {
                (Some(at), _) if parameter.mode == ParameterMode::Variadic && !call.variadic => {
                    let ty = args[at].ty.array();
                    Expr::new(Op::Array, args.split_off(at), ty)
                }
                (Some(at), _) => std::mem::take(&mut args[at]),
                (None, default) => {
                    let target = Some((parameter.ty.ty, -1)).filter(|it| !it.0.is_polymorphic());
                    let sql = default.as_ref().map_or("NULL", |it| &it.sql);
                    let default = stored::guarded(self.cx, |cx| bind_stored(cx, sql, None, Clause::Default, target))?;
                    self.effects.calls_primary |= default.volatility() == Volatility::Volatile;
                    self.copy(default.expr())?
                }
            });
        }
        Ok(arranged)
    }

    pub(super) fn stored_call(
        &mut self,
        call: &ast::Call,
        function: Arc<Function>,
        order: &[Option<usize>],
        args: Vec<Expr>,
    ) -> Result<Expr> {
        if function.is_procedure {
            return Err(error!(WRONG_OBJECT_TYPE, "{} is a procedure", stored::signature(self.cx, &function))
                .with_hint("To call a procedure, use CALL."));
        }
        let mut args = self.arranged(call, &function, order, args)?;
        let types = args.iter().map(|arg| arg.ty).collect();
        if function.is_aggregate() {
            // It folds the collected rows of its group.
            let collect = ast::Call {
                name: ast::Name::new(Some("pg_catalog"), "array_agg"),
                star: false,
                variadic: false,
                arg_names: vec![],
                ..call.clone()
            };
            args = vec![self.apply(&collect, vec![record(args)])?];
        } else {
            refuse_aggregate_syntax(call)?;
        }
        self.call_of(function, types, args)
    }

    fn call_of(&mut self, function: Arc<Function>, types: Vec<Type>, args: Vec<Expr>) -> Result<Expr> {
        self.will_run(&function);
        let call = StoredCall::new(function, types)?;
        let ty = call.result.ty;
        Ok(Expr::new(Op::Stored(Arc::new(call)), args, ty))
    }

    /// A statement without columns that evaluates a call once, and the reader of its result.
    pub(super) fn for_effect(&mut self, mut call: Expr) -> (Relation, Expr) {
        (Relation::new(Node::default().map(vec![self.extract(&mut call)]), vec![]), call)
    }

    pub(super) fn procedure_call(&mut self, call: &ast::Call) -> Result<Relation> {
        let args = self.in_clause(Clause::Argument, |binder| binder.exprs(&call.args))?;
        let resolved = Callable::resolve(self.cx, call, args.iter().map(|arg| arg.ty).collect(), false);
        let resolved = resolved.map_err(|mut error| {
            error.message = error.message.replacen("function", "procedure", 1);
            error.at(call.name.pos.0)
        })?;
        let Callable::Stored(function, order) = resolved.function.clone() else {
            bail!(WRONG_OBJECT_TYPE, "{} is not a procedure", call.name);
        };
        if !function.is_procedure {
            return Err(error!(WRONG_OBJECT_TYPE, "{} is not a procedure", stored::signature(self.cx, &function))
                .with_hint("To call a function, use SELECT.")
                .at(call.name.pos.0));
        }
        let variable = |place: &Option<usize>| {
            place.and_then(|at| if let Op::Parameter(slot) = args[at].op { Some(slot) } else { None })
        };
        let outputs = function.arguments().zip(&order).filter(|(parameter, _)| parameter.mode.is_output());
        self.effects.outputs = outputs.map(|(_, place)| variable(place)).collect();
        let args = self.converted_arguments(call, args, resolved.args)?.0;
        let args = self.arranged(call, &function, &order, args)?;
        let inputs = function.arguments().zip(args).filter(|(parameter, _)| parameter.mode.is_input());
        let inputs = Vec::from_iter(inputs.map(|(_, arg)| arg));
        let result = self.call_of(function, inputs.iter().map(|arg| arg.ty).collect(), inputs)?;
        let fields = self.fields_of(&result).unwrap_or_default();
        let (mut relation, result) = self.for_effect(result);
        for (index, (name, ty)) in fields.iter().enumerate() {
            relation.columns.push(Output::new(name, Expr::new(Op::Field(index), vec![result.clone()], *ty)));
        }
        Ok(relation)
    }

    pub(super) fn anonymous_block(&mut self, body: &str) -> Result<Relation> {
        let function = stored::anonymous(self.cx, body)?;
        let call = self.call_of(function, vec![], vec![])?;
        Ok(self.for_effect(call).0)
    }

    /// `json_populate_record` and its relatives, whose first argument gives the type and the defaults.
    pub(super) fn populated_record(&mut self, call: &ast::Call, mut args: Vec<Expr>) -> Result<Expr> {
        let (json, shape) = call.name.name.split_once("_populate_").unwrap_or_default();
        let (Some(source), Some(base), true) = (args.pop(), args.pop(), args.is_empty()) else {
            bail!(UNDEFINED_FUNCTION, "function {} takes a record and a JSON value", call.name.name);
        };
        let (base, fields) = self.with_fields(base)?;
        let mut source =
            self.require(source, if json == "json" { Type::JSON } else { Type::JSONB }, &call.name.name)?;
        if shape == "recordset" {
            source = self.built_in(&format!("{json}_array_elements"), vec![source])?;
        }
        let ty = base.ty;
        Ok(populated(Expr::new(Op::JsonRecord(fields), vec![source, base], ty), 1))
    }
}
