//! Calls of functions and aggregates.

use lc_sql_syntax::ast;
use lc_sql_types::{Body, Cast, Error, KeyOrder, Resolved, Result, SqlState, Type, bail, error, parameter_names};

use super::Binder;
use super::coerce::{check_qualifiers, checked_population, is_built_in};
use super::expr::refuse_sets;
use crate::callable::Callable;
use crate::expr::{Callee, Clause, Expr, Op, Slots};
use crate::plan::node::{AggregateCall, SortKey, WindowFunction};

pub(super) fn key_order(key: &ast::OrderBy) -> KeyOrder {
    KeyOrder { descending: key.descending, nulls_first: key.nulls_first }
}

/// PostgreSQL reports a mismatch of polymorphic arguments without a position.
pub(super) fn at_call(error: Error, pos: u32) -> Error {
    if error.state == SqlState::DATATYPE_MISMATCH { error } else { error.at(pos) }
}

/// Puts named arguments into their positions, and fills the gaps with defaults.
fn arrange(call: &ast::Call, mut args: Vec<Expr>) -> Result<Vec<Expr>> {
    let mut named: Vec<_> = call.arg_names.iter().zip(args.split_off(args.len() - call.arg_names.len())).collect();
    for (parameter, default) in parameter_names(&call.name.name).iter().skip(args.len()) {
        match (named.iter().position(|(name, _)| name == parameter), default) {
            (Some(index), _) => args.push(named.remove(index).1),
            (None, Some(default)) => args.push(Expr::constant(*default, Type::UNKNOWN)),
            (None, None) => break,
        }
    }
    if let Some((name, _)) = named.first() {
        bail!(UNDEFINED_FUNCTION, "function {} with an argument named \"{name}\" does not exist", call.name.name);
    }
    Ok(args)
}

pub(super) fn refuse_aggregate_syntax(call: &ast::Call) -> Result<()> {
    let clauses = [
        (call.star, "*"),
        (call.distinct, "DISTINCT"),
        (!call.order_by.is_empty(), "ORDER BY"),
        (call.filter.is_some(), "FILTER"),
        (call.over.is_some(), "OVER"),
    ];
    match clauses.iter().find(|(is_present, _)| *is_present) {
        Some((_, clause)) => {
            bail!(WRONG_OBJECT_TYPE, "{clause} specified, but {} is not an aggregate function", call.name.name)
        }
        None => Ok(()),
    }
}

impl Binder<'_, '_> {
    pub(super) fn value_function(&mut self, name: &str, precision: Option<u32>) -> Result<Expr> {
        let precision = precision.map(|digits| digits.min(6) as i32);
        let args = precision.iter().map(|digits| Expr::constant(*digits, Type::INT4)).collect();
        Ok(self.built_in(name, args)?.with_typmod(precision.unwrap_or(-1)))
    }

    pub(super) fn built_in(&mut self, name: &str, args: Vec<Expr>) -> Result<Expr> {
        self.apply(&ast::Call { name: ast::Name::new(Some("pg_catalog"), name), ..ast::Call::default() }, args)
    }

    pub(super) fn call(&mut self, call: &ast::Call, pos: u32) -> Result<Expr> {
        let mut args = self.exprs(&call.args)?;
        // JDBC passes such a parameter for the result in `{? = call f()}`.
        args.retain(|arg| !(arg.ty == Type::VOID && matches!(arg.op, Op::Parameter(_)) && call.arg_names.is_empty()));
        let mut call = std::borrow::Cow::Borrowed(call);
        if !call.arg_names.is_empty() && self.cx.schema.functions_named(&call.name.name).next().is_none() {
            args = arrange(&call, args).map_err(|error| error.at(pos))?;
            call.to_mut().arg_names.clear();
        }
        let call = &*call;
        for key in call.order_by.iter().filter(|_| call.within_group) {
            args.push(self.expr(&key.expr)?);
        }
        check_qualifiers(self.cx, &call.name)?;
        let bound = match &*call.name.name {
            "grouping" => self.grouping(call, args),
            "json_populate_record"
            | "jsonb_populate_record"
            | "json_populate_recordset"
            | "jsonb_populate_recordset" => self.populated_record(call, args),
            _ => self.apply(call, args),
        };
        bound.map_err(|error| at_call(error, pos))
    }

    pub(super) fn converted_arguments(
        &mut self,
        call: &ast::Call,
        args: Vec<Expr>,
        mut types: Vec<Type>,
    ) -> Result<(Vec<Expr>, Vec<Type>)> {
        if let Some(last) = types.last_mut().filter(|_| call.variadic) {
            *last = last.array();
        }
        Ok((self.convert_all(args, &types)?, types))
    }

    pub(super) fn apply(&mut self, call: &ast::Call, mut args: Vec<Expr>) -> Result<Expr> {
        let (name, is_stored) = (&*call.name.name, self.is_stored || !self.views.is_empty());
        let resolved = Callable::resolve(self.cx, call, args.iter().map(|arg| arg.ty).collect(), is_stored);
        let Resolved { function: callable, args: types, result } = match (resolved, &args[..]) {
            // A row's column can be selected like a function.
            (Err(error), [arg]) if arg.ty.is_row() && call.name.schema.is_none() => {
                self.fields_of(arg).filter(|fields| fields.iter().any(|field| field.0 == name)).ok_or(error)?;
                refuse_aggregate_syntax(call)?;
                return self.field(args.remove(0), name);
            }
            (Err(error), [arg]) if is_built_in(&call.name) => {
                // A type's name can be called like a function.
                let ty =
                    Type::from_name(name).filter(|ty| ty.extension().is_none() && Cast::find(arg.ty, *ty).is_some());
                let ty = ty.ok_or(error)?;
                refuse_aggregate_syntax(call)?;
                return self.cast(args.remove(0), (ty, -1), 0);
            }
            (resolved, _) => resolved?,
        };
        if let Some((oid, dependencies)) = callable.definition(self.cx).zip(self.own_dependencies()) {
            dependencies.calls.push((call.name.pos.0, oid));
        }
        let (args, types) = self.converted_arguments(call, args, types)?;
        let op = match callable {
            Callable::Stored(function, order) => {
                return self.stored_call(call, function, &order, args).and_then(|expr| self.allowed_here(expr));
            }
            Callable::Window(function) => return self.window_call(call, function.clone(), args, result),
            Callable::Routine(routine) => {
                self.effects.calls_primary |= routine.needs_primary;
                self.effects.calls_main |= routine.needs_main;
                self.effects.calls_volatile |= routine.volatility == lc_sql_types::Volatility::Volatile;
                Op::Routine(routine)
            }
            Callable::Function(function) => match (function.body, self.callee(function, types, &args)?) {
                (Body::Aggregate(_) | Body::OrderedSet(_), callee) => {
                    return self.aggregate(call, callee, args, result);
                }
                (Body::Scalar(_), callee) if call.variadic => Op::Variadic(callee),
                (_, callee) => Op::Call(callee),
            },
        };
        refuse_aggregate_syntax(call)?;
        self.allowed_here(checked_population(Expr::new(op, args, result)))
    }

    fn allowed_here(&self, call: Expr) -> Result<Expr> {
        let expr = call.at(0);
        if expr.returns_set()
            && !matches!(self.level.clause, Clause::Select | Clause::GroupBy | Clause::FromFunction | Clause::InsertRow)
        {
            refuse_sets(&expr, self.level.clause.name())?;
        }
        Ok(expr)
    }

    pub(super) fn sort_keys(&mut self, keys: &[ast::OrderBy]) -> Result<Vec<SortKey>> {
        let bind = |key: &ast::OrderBy| {
            let mut expr = self.expr(&key.expr)?;
            self.comparable(&mut expr, "ordering")?;
            Ok(SortKey { expr, order: key_order(key) })
        };
        keys.iter().map(bind).collect()
    }

    pub(super) fn keys_in_order(&self, keys: Vec<SortKey>) -> Result<Vec<SortKey>> {
        keys.into_iter().map(|key| Ok(SortKey { expr: self.in_order(key.expr)?, order: key.order })).collect()
    }

    pub(super) fn call_filter(&mut self, call: &ast::Call) -> Result<Option<Expr>> {
        let terms = self.condition(call.filter.as_ref(), Clause::Filter)?;
        Ok((!terms.is_empty()).then(|| Expr::connect(Op::And, terms)))
    }

    fn aggregate(&mut self, call: &ast::Call, callee: Callee, mut args: Vec<Expr>, result: Type) -> Result<Expr> {
        let name = &call.name.name;
        args.iter().filter(|_| name == "min" || name == "max").try_for_each(|arg| self.check_sorting(arg))?;
        match (matches!(callee.function.body, Body::OrderedSet(_)), call.within_group) {
            (true, _) if call.order_by.len() != 1 || !call.within_group => {
                bail!(WRONG_OBJECT_TYPE, "WITHIN GROUP with one key is required for ordered-set aggregate {name}")
            }
            (false, true) => {
                bail!(WRONG_OBJECT_TYPE, "{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP")
            }
            _ if args.is_empty() && !call.star => {
                bail!(WRONG_OBJECT_TYPE, "{name}(*) must be used to call a parameterless aggregate function")
            }
            _ if call.over.is_some() => return self.window_call(call, WindowFunction::Aggregate(callee), args, result),
            _ => {}
        }
        let (direct, mut order) = if call.within_group {
            let direct = args.drain(..args.len() - 1).collect();
            self.comparable(&mut args[0], "ordering")?;
            (direct, vec![SortKey { expr: args[0].clone(), order: key_order(&call.order_by[0]) }])
        } else {
            (vec![], self.sort_keys(&call.order_by)?)
        };
        if call.distinct {
            let is_argument = |key: &Expr| {
                args.iter()
                    .any(|arg| arg == key || matches!(arg.op, Op::Cast { explicit: false, .. }) && arg.args[0] == *key)
            };
            if let Some(key) = order.iter().find(|key| !is_argument(&key.expr)) {
                let error = error!(
                    INVALID_COLUMN_REFERENCE,
                    "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list"
                );
                return Err(error.at(key.expr.pos));
            }
            args.iter_mut().try_for_each(|arg| self.comparable(arg, "equality"))?;
            for arg in &mut args {
                match super::collation::equality_of(arg.collation)? {
                    equality if equality.is_deterministic() || name == "count" => {
                        *arg = std::mem::take(arg).sort_key(equality)
                    }
                    _ => return Err(super::collation::nondeterministic(format_args!("{name}(DISTINCT)"))),
                }
            }
            // PostgreSQL removes duplicates by sorting, and applications rely on that order in lists.
            if name.ends_with("_agg") {
                order.extend(args.iter().map(SortKey::ascending));
            }
        }
        let order = self.keys_in_order(order)?;
        let mut bound = AggregateCall {
            callee,
            result,
            args,
            direct,
            distinct: call.distinct,
            order,
            filter: self.call_filter(call)?,
        };
        let direct = bound.direct.clone();
        let distance = self.owner(bound.exprs().map(|expr| &*expr).chain(&direct).collect())?;
        let is_volatile = bound.exprs().any(|expr| expr.is_volatile());
        let (slot, reader) = self.slot_for(&Expr::new(Op::Call(bound.callee.clone()), bound.args.clone(), result));
        let aggregates = &mut self.level_at(distance).aggregates;
        if let Some((earlier, _)) = aggregates.iter().find(|(_, other)| !is_volatile && *other == bound) {
            return Ok(Expr { op: Op::Slot(*earlier), ..reader });
        }
        aggregates.push((slot, bound));
        Ok(reader)
    }

    fn grouping(&mut self, call: &ast::Call, args: Vec<Expr>) -> Result<Expr> {
        refuse_aggregate_syntax(call)?;
        if args.len() > 31 {
            bail!(TOO_MANY_ARGUMENTS, "GROUPING must have fewer than 32 arguments");
        }
        let (distance, slot) = (self.owner(args.iter().collect())?, self.allocate(1));
        self.level_at(distance).groupings.push((slot, args));
        Ok(Expr::slot(slot, Type::INT4))
    }

    /// The distance to the query that computes an aggregate: the innermost one whose columns its arguments read.
    fn owner(&mut self, args: Vec<&Expr>) -> Result<usize> {
        self.cx.check_interrupts()?;
        let mut slots = Slots::new();
        args.iter().for_each(|arg| arg.add_slots(&mut slots));
        let distance =
            slots.last().and_then(|last| self.levels().position(|level| level.first_slot <= *last)).unwrap_or(0);
        let level = self.level_at(distance);
        for arg in args {
            if let Some(inner) = level.find_aggregate(arg) {
                return Err(error!(GROUPING_ERROR, "aggregate function calls cannot be nested").at(inner.pos));
            }
            if let Some(inner) = level.find_window_call(arg) {
                return Err(error!(GROUPING_ERROR, "aggregate function calls cannot contain window function calls")
                    .at(inner.pos));
            }
            refuse_sets(arg, "aggregate function calls")?;
        }
        if !matches!(level.clause, Clause::Select | Clause::Having | Clause::Window) {
            bail!(GROUPING_ERROR, "aggregate functions are not allowed in {}", level.clause.name());
        }
        Ok(distance)
    }
}
