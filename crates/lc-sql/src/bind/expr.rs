//! Scalar expressions, other than operators, calls and subqueries.

use std::sync::Arc;

use lc_sql_syntax::ast::{self, ExprKind, IsTest, Literal, Subscript};
use lc_sql_types::{Collation, Error, Result, Type, Value, error};

use super::{Binder, COLUMNS_MAX, Output, resolve_declared};
use crate::expr::{Clause, Expr, Fields, Op};
use crate::plan::node::Usage;
use crate::routine::Routine;

fn literal(literal: &Literal) -> Result<Expr> {
    Ok(match literal {
        Literal::Null => Expr::default(),
        Literal::Bool(value) => Expr::constant(*value, Type::BOOL),
        Literal::Integer(value) => {
            Expr::constant(*value, if i32::try_from(*value).is_ok() { Type::INT4 } else { Type::INT8 })
        }
        Literal::Numeric(text) => Value::number_literal(text).map(|(value, ty)| Expr::constant(value, ty))?,
        Literal::String(text) => Expr::constant(text.as_str(), Type::UNKNOWN),
    })
}

/// A record whose fields are called `f1`, `f2` and so on.
pub(super) fn record(values: Vec<Expr>) -> Expr {
    let fields = values.iter().zip(1..).map(|(value, number)| (format!("f{number}"), value.ty)).collect();
    Expr::new(Op::Row(fields), values, Type::RECORD)
}

pub(super) fn array_of(element: Type) -> Result<Type> {
    match element.array() {
        array if array.oid() == 0 => Err(error!(UNDEFINED_OBJECT, "could not find array type for data type {element}")),
        array => Ok(array),
    }
}

/// `ARRAY[…]` and `ARRAY(…)` of arrays have one more dimension.
pub(super) fn stacked_if(is_nested: bool, array: Expr) -> Expr {
    let (ty, typmod) = (array.ty, array.typmod);
    if is_nested { Expr::new(Op::Stack, vec![array], ty).with_typmod(typmod) } else { array }
}

pub(super) fn refuse_sets(expr: &Expr, construct: &str) -> Result<()> {
    let Some(call) = expr.find(&Expr::returns_set) else { return Ok(()) };
    Err(error!(FEATURE_NOT_SUPPORTED, "set-returning functions are not allowed in {construct}").at(call.pos))
}

impl Binder<'_, '_> {
    pub(super) fn expr(&mut self, expr: &ast::Expr) -> Result<Expr> {
        let bound = self.nested(|binder| binder.unplaced(&expr.kind, expr.pos.0))?;
        let is_typed_literal = bound.pos > 0 && bound.as_constant().is_some();
        Ok(if is_typed_literal { bound } else { bound.at(expr.start().0) })
    }

    pub(super) fn exprs(&mut self, exprs: &[ast::Expr]) -> Result<Vec<Expr>> {
        exprs.iter().map(|expr| self.expr(expr)).collect()
    }

    /// The terms of a `WHERE` or a similar clause.
    pub(super) fn condition(&mut self, expr: Option<&ast::Expr>, clause: Clause) -> Result<Vec<Expr>> {
        let Some(expr) = expr else { return Ok(vec![]) };
        Ok(self.in_clause(clause, |binder| binder.typed(expr, Type::BOOL, clause.name()))?.conjuncts())
    }

    fn unplaced(&mut self, kind: &ExprKind, pos: u32) -> Result<Expr> {
        match kind {
            ExprKind::Literal(value) => literal(value).map_err(|error| error.at(pos)),
            ExprKind::Parameter(number) => self.parameter(*number, pos),
            ExprKind::Column(names) => self.column(names, pos).map(|column| column.expr),
            ExprKind::Star(names) => self.whole_row(names, pos),
            ExprKind::Default => Err(error!(SYNTAX_ERROR, "DEFAULT is not allowed in this context").at(pos)),
            ExprKind::ValueFunction { name, precision } => self.value_function(name, *precision),
            ExprKind::Unary { op, operand } => {
                self.expr(operand).and_then(|operand| self.operator(self.symbol(op, pos)?, vec![operand], pos))
            }
            ExprKind::Binary { op, left, right } => self.binary(self.symbol(op, pos)?, left, right, pos),
            ExprKind::And(terms) => self.logical(Op::And, terms, "AND"),
            ExprKind::Or(terms) => self.logical(Op::Or, terms, "OR"),
            ExprKind::Not(operand) => self.logical(Op::Not, std::slice::from_ref(operand), "NOT"),
            ExprKind::Is { operand, test: IsTest::Null, negated } => Ok(self.expr(operand)?.null_test(*negated)),
            &ExprKind::Is { ref operand, test, negated } => {
                self.logical(Op::Is { test, negated }, std::slice::from_ref(operand), "IS")
            }
            ExprKind::IsDistinct { left, right, negated } => self.distinct_from(left, right, *negated, pos),
            ExprKind::Between { operand, low, high, negated, symmetric } => {
                self.between(operand, [low, high], *negated, *symmetric, pos)
            }
            ExprKind::InList { operand, list, negated } => self.in_list(operand, list, *negated, pos),
            ExprKind::Quantified { op, quantifier, left, array } => {
                let operands = [self.expr(left)?, self.expr(array)?];
                self.quantified(self.symbol(op, pos)?, *quantifier, operands, pos)
            }
            ExprKind::QuantifiedQuery { op, quantifier, left, query } => {
                self.quantified_query(self.symbol(op, pos)?, *quantifier, left, query, pos)
            }
            ExprKind::Exists(query) => self.subquery(query, Usage::Exists, pos),
            ExprKind::Subquery(query) => self.subquery(query, Usage::Scalar, pos),
            ExprKind::ArrayQuery(query) => self.subquery(query, Usage::Array, pos),
            ExprKind::Array(items) if items.is_empty() => {
                Err(error!(INDETERMINATE_DATATYPE, "cannot determine type of empty array").at(pos))
            }
            ExprKind::Array(items) => self.alternatives(Op::Array, items, "ARRAY"),
            ExprKind::Row(items) => self.expanded(items).map(record),
            ExprKind::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref())
            }
            ExprKind::Coalesce(items) => self.alternatives(Op::Coalesce, items, "COALESCE"),
            ExprKind::Greatest(items) => self.extreme(Op::Greatest, items, "GREATEST"),
            ExprKind::Least(items) => self.extreme(Op::Least, items, "LEAST"),
            ExprKind::NullIf(left, right) => self.null_if(left, right, pos),
            ExprKind::Cast { operand, ty } => self.written_cast(operand, ty, pos),
            ExprKind::Collate { operand, collation } => self.collate(operand, collation, pos),
            ExprKind::Call(call) => self.call(call, pos),
            ExprKind::Subscript { operand, subscripts } => {
                self.expr(operand).and_then(|operand| self.subscript(operand, subscripts))
            }
            ExprKind::Field { operand, field: Some(name) } => {
                self.expr(operand).and_then(|record| self.field(record, name))
            }
            ExprKind::Field { field: None, .. } => {
                Err(Error::unsupported("row expansion with \"*\" in this place").at(pos))
            }
        }
    }

    fn logical(&mut self, op: Op, terms: &[ast::Expr], construct: &str) -> Result<Expr> {
        Ok(Expr::boolean(op, terms.iter().map(|term| self.typed(term, Type::BOOL, construct)).collect::<Result<_>>()?))
    }

    fn alternatives(&mut self, op: Op, items: &[ast::Expr], construct: &str) -> Result<Expr> {
        let mut items = self.exprs(items)?;
        let (ty, typmod) = self.unify(items.iter_mut().collect(), construct)?;
        let mut expr = Expr::new(op, items, ty).with_typmod(typmod).at(0);
        match expr.op {
            Op::Array => return Ok(stacked_if(ty.is_array(), Expr { ty: array_of(ty)?, ..expr })),
            Op::Coalesce => refuse_sets(&expr, construct)?,
            _ => self.comparable(&mut expr, "ordering")?,
        }
        Ok(expr)
    }

    fn extreme(&mut self, op: fn(Collation) -> Op, items: &[ast::Expr], construct: &str) -> Result<Expr> {
        let expr = self.alternatives(op(Collation::DEFAULT), items, construct)?;
        Ok(Expr { op: op(self.order_of(expr.ty, expr.collation)?), ..expr })
    }

    fn case(
        &mut self,
        operand: Option<&ast::Expr>,
        branches: &[(ast::Expr, ast::Expr)],
        otherwise: Option<&ast::Expr>,
    ) -> Result<Expr> {
        let mut operand = operand.map(|operand| self.expr(operand)).transpose()?;
        operand.iter_mut().try_for_each(|operand| self.settle(operand))?;
        let mut args = Vec::new();
        for (when, then) in branches {
            let mut test = self.expr(when)?;
            if let Some(operand) = &operand {
                let keyword = test.pos.saturating_sub("WHEN ".len() as u32);
                let value = Expr::new(Op::Operand, vec![], operand.ty).with_collation(operand.collation);
                test = self.operator("=", vec![value, test], keyword)?;
            }
            args.extend([self.require(test, Type::BOOL, "CASE/WHEN")?, self.expr(then)?]);
        }
        let mut otherwise = otherwise.map(|otherwise| self.expr(otherwise)).transpose()?.unwrap_or_default();
        // The ELSE result has the first say in the type.
        let (ty, typmod) =
            self.unify([&mut otherwise].into_iter().chain(args.iter_mut().skip(1).step_by(2)).collect(), "CASE")?;
        args.push(otherwise);
        let mut case = Expr::new(Op::Case, args, ty);
        if let Some(operand) = operand {
            let collation = case.collation;
            case = Expr::new(Op::Let, vec![operand, case], ty).with_collation(collation);
        }
        refuse_sets(&case, "CASE")?;
        Ok(case.with_typmod(typmod))
    }

    fn written_cast(&mut self, operand: &ast::Expr, name: &ast::TypeName, pos: u32) -> Result<Expr> {
        let declared = resolve_declared(self.cx, name)?;
        let operand = self.operand_of_cast(operand, (declared.ty, declared.typmod))?;
        self.cast_to_declared(operand, declared, pos)
    }

    /// The cast of an `ARRAY[…]` applies to its items.
    fn operand_of_cast(&mut self, operand: &ast::Expr, (ty, typmod): (Type, i32)) -> Result<Expr> {
        let (ExprKind::Array(items), true) = (&operand.kind, ty.is_array()) else { return self.expr(operand) };
        let items = items.iter().map(|item| self.nested(|binder| binder.operand_of_cast(item, (ty, typmod))));
        let items: Vec<_> = items.collect::<Result<_>>()?;
        let is_nested = items.iter().any(|item| item.ty.is_array());
        let cast = |item: Expr| {
            let pos = item.pos;
            self.cast(item, (if is_nested { ty } else { ty.base() }, typmod), pos)
        };
        let array = Expr::new(Op::Array, items.into_iter().map(cast).collect::<Result<_>>()?, ty);
        Ok(stacked_if(is_nested, array.with_typmod(typmod)))
    }

    pub(super) fn subscript(&mut self, operand: Expr, subscripts: &[Subscript]) -> Result<Expr> {
        let Expr { ty, typmod, pos, .. } = operand;
        let mut args = vec![operand];
        if let (Type::NAME | Type::POINT | Type::HSTORE, [Subscript::Index(index)]) = (ty, subscripts) {
            args.push(self.typed(index, if ty == Type::HSTORE { Type::TEXT } else { Type::INT4 }, "a subscript")?);
            return match ty {
                Type::NAME => Ok(Expr::new(Op::Routine(&NAME_BYTE), args, Type::CHAR)),
                Type::POINT => self.built_in("_pg_coordinate", args),
                _ => Ok(Expr::new(Op::Element, args, Type::TEXT)),
            };
        }
        if ty == Type::JSONB {
            for subscript in subscripts {
                let Subscript::Index(key) = subscript else {
                    return Err(error!(DATATYPE_MISMATCH, "jsonb subscript does not support slices").at(pos));
                };
                let mut key = self.expr(key)?;
                self.settle(&mut key)?;
                let key_type = if key.ty.is_string() { Type::TEXT } else { Type::INT4 };
                args.push(self.require(key, key_type, "a subscript")?);
            }
            return Ok(Expr::new(Op::Element, args, ty));
        }
        let Some(element) = ty.element() else {
            return Err(error!(
                DATATYPE_MISMATCH,
                "cannot subscript type {ty} because it does not support subscripting"
            )
            .at(pos));
        };
        let is_slice = subscripts.iter().any(|it| matches!(it, Subscript::Slice(..)));
        let (op, ty) = if is_slice { (Op::Slice, element.array()) } else { (Op::Element, element) };
        let bounds = subscripts.iter().flat_map(|subscript| match subscript {
            Subscript::Index(index) => [is_slice.then_some(Err(1)), Some(Ok(index))],
            Subscript::Slice(low, high) => [Some(low.as_ref().ok_or(i32::MIN)), Some(high.as_ref().ok_or(i32::MAX))],
        });
        let bounds = bounds.flatten();
        for bound in bounds {
            args.push(match bound {
                Ok(written) => self.typed(written, Type::INT4, "a subscript")?,
                Err(extreme) => Expr::constant(extreme, Type::INT4),
            });
        }
        Ok(Expr::new(op, args, ty).with_typmod(typmod))
    }

    /// The fields of a record, or of the records in an array, if they are known before execution.
    pub(super) fn fields_of(&self, expr: &Expr) -> Option<Fields> {
        match &expr.op {
            _ if !expr.ty.base().is_row() => None,
            Op::Row(fields) | Op::JsonRecord(fields) => {
                let written = self.written_fields.iter().find(|(stored, _)| Arc::ptr_eq(stored, fields));
                Some(written.map_or(fields, |(_, written)| written).clone())
            }
            Op::Slot(slot) if self.records.contains_key(slot) => self.records.get(slot).cloned(),
            _ if expr.ty.base() != Type::RECORD => self.cx.schema.fields(expr.ty),
            Op::Parameter(slot) => self.names.as_ref()?.fields.get(slot).cloned(),
            Op::Stored(call) => call.fields.clone(),
            Op::Subquery { id, .. } => self.fields_of(self.subplans[*id].outputs.first()?),
            Op::Call(callee) if !callee.function.signature.columns.is_empty() => Some(callee.fields()),
            Op::Slot(_) | Op::Field(_) => None,
            _ => expr.args.iter().find_map(|arg| self.fields_of(arg)),
        }
    }

    fn record_operand(&mut self, operand: &ast::Expr) -> Result<(Expr, Fields)> {
        self.expr(operand).and_then(|record| self.with_fields(record))
    }

    pub(super) fn with_fields(&self, record: Expr) -> Result<(Expr, Fields)> {
        if !record.ty.is_row() {
            return Err(error!(WRONG_OBJECT_TYPE, "type {} is not composite", self.type_name(record.ty)).at(record.pos));
        }
        let fields =
            self.fields_of(&record).ok_or_else(|| error!(WRONG_OBJECT_TYPE, "record type has not been registered"))?;
        Ok((record, fields))
    }

    pub(super) fn field(&mut self, record: Expr, name: &str) -> Result<Expr> {
        let (mut record, fields) = self.with_fields(record)?;
        match fields.iter().position(|field| field.0 == name) {
            Some(index) if matches!(record.op, Op::Row(_)) => Ok(record.args.swap_remove(index)),
            Some(index) => Ok(self.field_at(record, index, fields[index].1)),
            None => {
                Err(error!(UNDEFINED_COLUMN, "could not identify column \"{name}\" in record data type").at(record.pos))
            }
        }
    }

    pub(super) fn field_at(&mut self, record: Expr, index: usize, ty: Type) -> Expr {
        let attribute = self.cx.schema.attributes(record.ty).nth(index).map(|it| (it.id, it.typmod));
        if let (Some(dependencies), Some(oid), Some((id, _))) =
            (self.own_dependencies(), record.ty.definition(), attribute)
        {
            dependencies.relations.insert(oid);
            dependencies.columns.insert((oid, id));
        }
        Expr::new(Op::Field(index), vec![record], ty).with_typmod(attribute.map_or(-1, |(_, typmod)| typmod))
    }

    /// Adds the columns that an item of a list stands for: several if it ends with `*`.
    pub(super) fn expand(&mut self, item: &ast::Expr, alias: Option<&str>, columns: &mut Vec<Output>) -> Result<()> {
        let name = || alias.unwrap_or_else(|| item.column_name()).to_owned();
        match &item.kind {
            ExprKind::Star(names) => columns.extend(self.star(names, item.pos.0)?),
            ExprKind::Column(names) => columns.push(Output { name: name(), ..self.column(names, item.pos.0)? }),
            ExprKind::Field { operand, field: None } => {
                let (record, fields) = self.record_operand(operand)?;
                for (index, (name, ty)) in fields.iter().enumerate() {
                    let record = self.copy(&record)?;
                    columns.push(Output::new(name, self.field_at(record, index, *ty)));
                }
            }
            _ => columns.push(Output::new(name(), self.expr(item)?)),
        }
        if columns.len() > COLUMNS_MAX {
            return Err(error!(TOO_MANY_COLUMNS, "target lists can have at most {COLUMNS_MAX} entries"));
        }
        Ok(())
    }

    pub(super) fn expanded(&mut self, items: &[ast::Expr]) -> Result<Vec<Expr>> {
        let mut columns = Vec::new();
        items.iter().try_for_each(|item| self.expand(item, Some(""), &mut columns))?;
        Ok(columns.into_iter().map(|column| column.expr).collect())
    }
}

/// The subscript of a `name`, which counts bytes from 0.
static NAME_BYTE: Routine = Routine::new("name_byte", &[Type::NAME, Type::INT4], Type::CHAR, |cx, args| {
    let position @ 0..64 = args[1].as_int()? else { return Ok(Value::Null) };
    let byte = args[0].as_str()?.as_bytes().get(position as usize).unwrap_or(&0);
    Value::from_text_with(&format!("\\{byte:03o}"), Type::CHAR, -1, cx)
});
