//! Operators, and the predicates that are defined through them.

use lc_sql_syntax::ast::{self, ExprKind, Literal, Quantifier};
use lc_sql_types::{Coercion, Error, Result, Type, Value, can_cast, common_type, error, resolve_operator};

use super::Binder;
use super::call::at_call;
use super::coerce::checked_population;
use super::collation::take_equality;
use super::expr::array_of;
use crate::expr::{Callee, Expr, LOOKUP_TERMS_MIN, Op};

/// Row constructors are compared field by field, with SQL's rules for NULL. Other records are compared as values.
pub(super) fn is_row(expr: &ast::Expr) -> bool {
    matches!(expr.kind, ExprKind::Row(_))
}

fn pairs(left: Vec<Expr>, right: Vec<Expr>, pos: u32) -> Result<Vec<Vec<Expr>>> {
    if left.len() != right.len() {
        return Err(error!(SYNTAX_ERROR, "unequal number of entries in row expressions").at(pos));
    }
    Ok(left.into_iter().zip(right).map(|(left, right)| vec![left, right]).collect())
}

impl Binder<'_, '_> {
    /// An operator's symbol. Outside `pg_catalog`, only the schema of an extension has operators.
    pub(super) fn symbol<'o>(&self, op: &'o str, pos: u32) -> Result<&'o str> {
        let (Some(name), symbol) = ast::split_operator(op) else { return Ok(op) };
        // The schema in stored text was checked with its definition, and may have been renamed since.
        if self.is_stored || !self.views.is_empty() {
            return Ok(symbol);
        }
        let schema = &self.cx.schema;
        match schema.find_namespace(name) {
            None => Err(error!(INVALID_SCHEMA_NAME, "schema \"{name}\" does not exist").at(pos)),
            Some(namespace) if schema.has_extension_in(namespace.oid) => Ok(symbol),
            Some(_) => Err(error!(UNDEFINED_FUNCTION, "operator does not exist: {op}").at(pos)),
        }
    }

    pub(super) fn operator(&mut self, symbol: &str, args: Vec<Expr>, pos: u32) -> Result<Expr> {
        let call = self.call_or_comparison(symbol, args, pos)?;
        self.checked_operator(symbol, checked_population(call), pos)
    }

    fn call_or_comparison(&mut self, symbol: &str, args: Vec<Expr>, pos: u32) -> Result<Expr> {
        let call = self.apply_operator(symbol, args, pos, Op::Call)?;
        let Op::Call(Callee { function, collation, .. }) = call.op else { return Ok(call) };
        let Some(comparison) = function.comparison() else { return Ok(call) };
        let sides = call.args.into_iter().map(|mut side| {
            if let Op::Cast { cast, explicit: false } = &mut side.op {
                *cast = cast.for_comparison();
            }
            side.sort_key(collation)
        });
        Ok(Expr::new(Op::Compare(comparison), sides.collect(), call.ty))
    }

    fn apply_operator(&mut self, symbol: &str, args: Vec<Expr>, pos: u32, op: fn(Callee) -> Op) -> Result<Expr> {
        let types: Vec<_> = args.iter().map(|arg| arg.ty).collect();
        let resolved = resolve_operator(symbol, &types, self.cx).map_err(|error| at_call(error, pos))?;
        let args = self.convert_all(args, &resolved.args)?;
        Ok(Expr::new(op(self.callee(resolved.function, resolved.args, &args)?), args, resolved.result))
    }

    /// The operator of an `ANY` or `ALL`.
    pub(super) fn predicate(&mut self, symbol: &str, types: [Type; 2], args: &[Expr], pos: u32) -> Result<Callee> {
        let resolved = resolve_operator(symbol, &types, self.cx).map_err(|error| at_call(error, pos))?;
        if resolved.result != Type::BOOL {
            return Err(error!(WRONG_OBJECT_TYPE, "op ANY/ALL requires operator to yield boolean").at(pos));
        }
        self.callee(resolved.function, resolved.args, args)
    }

    pub(super) fn binary(&mut self, symbol: &str, left: &ast::Expr, right: &ast::Expr, pos: u32) -> Result<Expr> {
        if let (ExprKind::Row(fields), ExprKind::Subquery(query)) = (&left.kind, &right.kind) {
            return self.row_subquery(symbol, fields, query, None, pos);
        }
        let (a, b) = (self.expr(left)?, self.expr(right)?);
        if is_row(left) && is_row(right) {
            self.compare_rows(symbol, a.args, b.args, pos)
        } else {
            let a = self.as_region(a, b.ty)?;
            let b = self.as_region(b, a.ty)?;
            self.operator(symbol, vec![a, b], pos)
        }
    }

    pub(super) fn compare_rows(&mut self, symbol: &str, left: Vec<Expr>, right: Vec<Expr>, pos: u32) -> Result<Expr> {
        let mut pairs = pairs(left, right, pos)?;
        if matches!(symbol, "=" | "<>") && !pairs.is_empty() {
            let terms = pairs.into_iter().map(|pair| self.operator(symbol, pair, pos)).collect::<Result<_>>()?;
            return Ok(Expr::connect(if symbol == "=" { Op::And } else { Op::Or }, terms));
        }
        let (last, strict, weak) = match (pairs.pop(), symbol) {
            (Some(last), "<" | "<=") => (last, "<", "<="),
            (Some(last), ">" | ">=") => (last, ">", ">="),
            _ => return Err(Error::unsupported(format!("operator {symbol} for these rows")).at(pos)),
        };
        // `(a, b) > (x, y)` is `a >= x AND (a > x OR b > y)`, whose first term can use an index.
        self.reach(2 * pairs.len() + last.iter().map(Expr::height).max().unwrap_or(0))?;
        let mut rest = self.operator(symbol, last, pos)?;
        for pair in pairs.into_iter().rev() {
            let copy = vec![self.copy(&pair[0])?, self.copy(&pair[1])?];
            let beyond = Expr::boolean(Op::Or, vec![self.operator(strict, copy, pos)?, rest]);
            rest = Expr::boolean(Op::And, vec![self.operator(weak, pair, pos)?, beyond]);
        }
        Ok(rest)
    }

    pub(super) fn distinct_from(
        &mut self,
        left: &ast::Expr,
        right: &ast::Expr,
        negated: bool,
        pos: u32,
    ) -> Result<Expr> {
        let (a, b) = (self.expr(left)?, self.expr(right)?);
        let pairs = match (&left.kind, &right.kind) {
            (_, ExprKind::Literal(Literal::Null)) if !a.ty.is_row() => return Ok(a.null_test(!negated)),
            (ExprKind::Literal(Literal::Null), _) if !b.ty.is_row() => return Ok(b.null_test(!negated)),
            (ExprKind::Row(_), ExprKind::Row(_)) => pairs(a.args, b.args, pos)?,
            _ => vec![vec![a, b]],
        };
        let terms =
            pairs.into_iter().map(|pair| self.apply_operator("=", pair, pos, Op::Distinct)).collect::<Result<_>>()?;
        Ok(Expr::connect(Op::Or, terms).negated_if(negated))
    }

    pub(super) fn null_if(&mut self, left: &ast::Expr, right: &ast::Expr, pos: u32) -> Result<Expr> {
        let (value, other) = (self.expr(left)?, self.expr(right)?);
        let (ty, typmod) = (value.ty, value.typmod);
        if ty == other.ty || !matches!(ty, Type::DATE | Type::TIMESTAMP) {
            let expr = self.apply_operator("=", vec![value, other], pos, Op::NullIf)?;
            let (Expr { ty, typmod, .. }, collation) = (&expr.args[0], Expr::common_collation(&expr.args));
            return Ok(Expr { ty: *ty, typmod: *typmod, collation, ..expr });
        }
        // Only the comparison converts the value. The way back would move a time that the time zone skips.
        let operand = Expr::new(Op::Operand, vec![], ty);
        let is_equal = self.operator("=", vec![operand.clone(), other], pos)?;
        let case = Expr::new(Op::Case, vec![is_equal, Expr::constant(Value::Null, ty), operand], ty);
        Ok(Expr::new(Op::Let, vec![value, case], ty).with_typmod(typmod))
    }

    pub(super) fn between(
        &mut self,
        operand: &ast::Expr,
        [low, high]: [&ast::Expr; 2],
        negated: bool,
        symmetric: bool,
        pos: u32,
    ) -> Result<Expr> {
        let (above, below, inner, outer) =
            if negated { ("<", ">", Op::Or, Op::And) } else { (">=", "<=", Op::And, Op::Or) };
        let mut ranges = Vec::new();
        for (low, high) in [(low, high)].into_iter().chain(symmetric.then_some((high, low))) {
            self.cx.check_interrupts()?;
            ranges.push(Expr::boolean(
                inner.clone(),
                vec![self.binary(above, operand, low, pos)?, self.binary(below, operand, high, pos)?],
            ));
        }
        Ok(Expr::connect(outer, ranges))
    }

    /// The items that read no column become one array if they have a common type. The others are compared one by one.
    pub(super) fn in_list(&mut self, operand: &ast::Expr, list: &[ast::Expr], negated: bool, pos: u32) -> Result<Expr> {
        if negated && is_row(operand) && list.len() >= LOOKUP_TERMS_MIN {
            return Ok(self.in_list(operand, list, false, pos)?.negated_if(true));
        }
        let (symbol, quantifier, connective) =
            if negated { ("<>", Quantifier::All, Op::And) } else { ("=", Quantifier::Any, Op::Or) };
        let (left, mut items) = (self.expr(operand)?, self.exprs(list)?);
        let first_slot = self.level.first_slot;
        let is_fixed = |item: &Expr| {
            !item.reads(&|slot| slot >= first_slot) && item.find(&|part| matches!(part.op, Op::Column(_))).is_none()
        };
        let types: Vec<_> =
            [&left].into_iter().chain(items.iter().filter(|item| is_fixed(item))).map(|item| item.ty).collect();
        let fits = |ty: &Type| {
            !ty.is_row()
                && !ty.is_array()
                && array_of(*ty).is_ok()
                && types.iter().all(|from| can_cast(*from, *ty, Coercion::Implicit))
        };
        let mut terms = Vec::new();
        if let Some(ty) = common_type(&types).ok().filter(|ty| types.len() > 2 && fits(ty)) {
            let elements = items
                .extract_if(.., |item| is_fixed(item))
                .map(|item| self.convert(item, ty))
                .collect::<Result<_>>()?;
            let operands = [self.copy(&left)?, Expr::new(Op::Array, elements, ty.array())];
            terms.push(self.quantified(symbol, quantifier, operands, pos)?);
        }
        for item in items {
            let left = self.copy(&left)?;
            terms.push(match item.op {
                Op::Row(_) if is_row(operand) => self.compare_rows(symbol, left.args, item.args, pos)?,
                _ => self.operator(symbol, vec![left, item], pos)?,
            });
        }
        Ok(Expr::connect(connective, terms))
    }

    pub(super) fn quantified(
        &mut self,
        symbol: &str,
        quantifier: Quantifier,
        operands: [Expr; 2],
        pos: u32,
    ) -> Result<Expr> {
        let [left, array] = &operands;
        let Some(element) = array.ty.element().or((array.ty == Type::UNKNOWN).then_some(Type::UNKNOWN)) else {
            return Err(error!(WRONG_OBJECT_TYPE, "op ANY/ALL (array) requires array on right side").at(pos));
        };
        let mut callee = self.predicate(symbol, [left.ty, element], &operands, pos)?;
        if callee.types[1].is_array() {
            return Err(error!(UNDEFINED_OBJECT, "could not find array type for data type {}", callee.types[1]).at(pos));
        }
        let array_type = if element == callee.types[1] { array.ty } else { array_of(callee.types[1])? };
        let args = self.convert_all(operands.into(), &[callee.types[0], array_type])?;
        let equality = take_equality(&mut callee);
        Ok(Expr::boolean(
            Op::Quantified(callee, quantifier),
            args.into_iter().map(|it| it.sort_key(equality)).collect(),
        ))
    }
}
