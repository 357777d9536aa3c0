//! The evaluation of expressions.

use std::mem;

use lc_sql_syntax::ast::{IsTest, Quantifier};
use lc_sql_types::{
    Array, Call, Comparison, Environment, Error, Result, Type, VALUE_BYTES_MAX, Value, bail, hstore_assign, hstore_get,
    json_to_fields, jsonb_assign, jsonb_subscript,
};
use smallvec::SmallVec;

use super::Machine;
use crate::expr::{Callee, Expr, Op};
use crate::rows::Space;
use crate::stored::Interpreter;
use crate::table::conform;

/// Results from this size on count against the memory limit even if no operator stores them.
const LARGE_BYTES: usize = 4 << 10;

fn test(value: &Value, test: IsTest, negated: bool) -> bool {
    match (test, value) {
        // A record can be neither NULL nor NOT NULL.
        (IsTest::Null, Value::Record(record)) => record.values.iter().all(|field| field.is_null() != negated),
        (IsTest::Null | IsTest::Unknown, Value::Null)
        | (IsTest::True, Value::Bool(true))
        | (IsTest::False, Value::Bool(false)) => !negated,
        _ => negated,
    }
}

/// `value = ANY (sorted)`. NULLs sort last.
fn member(value: &Value, sorted: &[Value]) -> Option<bool> {
    let Some(last) = sorted.last() else { return Some(false) };
    let found = sorted.binary_search(value.non_null()?).is_ok();
    (found || !last.is_null()).then_some(found)
}

impl Machine<'_, '_> {
    /// The value of an expression that needs no computing.
    #[inline(always)]
    fn peek<'v>(&'v self, expr: &'v Expr) -> Option<&'v Value> {
        match &expr.op {
            Op::Slot(slot) => Some(&self.vars.slots[*slot]),
            Op::Constant(value) => Some(value),
            Op::Parameter(index) => self.vars.parameters.get(*index),
            Op::Column(position) => self.row.get(*position),
            Op::Once(cache) => self.vars.caches[*cache].as_ref(),
            Op::Operand => Some(&self.vars.operand),
            _ => None,
        }
    }

    #[inline]
    pub fn eval(&mut self, expr: &Expr) -> Result<Value> {
        match self.peek(expr) {
            Some(value) => Ok(value.clone()),
            None => self.compute(expr),
        }
    }

    /// Replaces the contents of `values`.
    #[inline]
    pub fn eval_into<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>, values: &mut Vec<Value>) -> Result<()> {
        values.clear();
        for expr in exprs {
            values.push(self.eval(expr)?);
        }
        Ok(())
    }

    /// True if all conditions are true.
    #[inline]
    pub(super) fn holds(&mut self, conditions: &[Expr]) -> Result<bool> {
        for condition in conditions {
            let holds = match (&condition.op, &condition.args[..]) {
                (Op::Compare(comparison), [left, right]) => self.compare(left, *comparison, right)? == Some(true),
                _ => matches!(self.eval(condition)?, Value::Bool(true)),
            };
            if !holds {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// `None` if a side is NULL.
    #[inline]
    fn compare(&mut self, left: &Expr, comparison: Comparison, right: &Expr) -> Result<Option<bool>> {
        let test = |a: &Value, b: &Value| (!a.is_null() && !b.is_null()).then(|| comparison.holds(a.cmp(b)));
        Ok(match (self.peek(left), self.peek(right)) {
            (Some(a), Some(b)) => test(a, b),
            _ => test(&self.eval(left)?, &self.eval(right)?),
        })
    }

    pub(super) fn call<'v>(&'v self, callee: &'v Callee, result: Type) -> Call<'v> {
        Call { env: self.cx, types: &callee.types, result, collation: callee.collation }
    }

    /// Handles the operations that do not simply evaluate all of their arguments.
    fn compute(&mut self, expr: &Expr) -> Result<Value> {
        match (&expr.op, &expr.args[..]) {
            (Op::Compare(comparison), [left, right]) => {
                Ok(self.compare(left, *comparison, right)?.map_or(Value::Null, Value::Bool))
            }
            (Op::And, terms) => connect(false, terms.iter().map(|term| self.eval(term))),
            (Op::Or, terms) => connect(true, terms.iter().map(|term| self.eval(term))),
            (Op::Case, [branches @ .., otherwise]) => {
                for branch in branches.chunks(2) {
                    if self.holds(&branch[..1])? {
                        return self.eval(&branch[1]);
                    }
                }
                self.eval(otherwise)
            }
            (Op::Let, [operand, body]) => {
                let operand = self.eval(operand)?;
                let outer = mem::replace(&mut self.vars.operand, operand);
                let result = self.eval(body);
                self.vars.operand = outer;
                result
            }
            (Op::Coalesce, items) => items
                .iter()
                .map(|item| self.eval(item))
                .find(|value| !matches!(value, Ok(Value::Null)))
                .unwrap_or(Ok(Value::Null)),
            (Op::Once(cache), [invariant]) => {
                self.eval(invariant).inspect(|value| self.vars.caches[*cache] = Some(value.clone()))
            }
            (Op::Subquery { id, volatile }, args) => self.subquery(*id, args, *volatile && !args.is_empty()),
            (Op::Member | Op::RowMember, [value, list]) => match (self.eval(value)?, self.listed_subquery(list)) {
                (value, Some((id, args))) => {
                    self.is_member((value, expr.op == Op::RowMember), id, args).map(Value::from)
                }
                (value, None) => self.eval(list).and_then(|list| self.apply(expr, &mut [value, list])),
            },
            (_, [only]) => self.eval(only).and_then(|only| self.apply(expr, &mut [only])),
            (_, [left, right]) => {
                let mut values = [self.eval(left)?, self.eval(right)?];
                self.apply(expr, &mut values)
            }
            (_, args) => {
                let mut values: SmallVec<Value, 4> = args.iter().map(|arg| self.eval(arg)).collect::<Result<_>>()?;
                self.apply(expr, &mut values)
            }
        }
    }

    fn apply(&mut self, expr: &Expr, args: &mut [Value]) -> Result<Value> {
        let value = match (&expr.op, args) {
            (Op::Call(callee), args) => callee.function.call(&self.call(callee, expr.ty), args)?,
            (Op::Routine(routine), args) if routine.strict && args.iter().any(Value::is_null) => Value::Null,
            (Op::Routine(routine), args) => (routine.call)(self.cx, args)?,
            (Op::Stored(call), args) => self.cx.call(call, args)?,
            (Op::RowVersion { storage, is_latest }, [Value::Int(id)]) => {
                crate::table::row_version(self.cx.txn, self.snapshot, (*storage, id.cast_unsigned()), *is_latest)?
            }
            (Op::RowVersion { is_latest, .. }, [Value::Int(id), Value::Int(leaf)]) => {
                match self.cx.schema.table(*leaf as u32) {
                    Some(leaf) => crate::table::row_version(
                        self.cx.txn,
                        self.snapshot,
                        (leaf.storage, id.cast_unsigned()),
                        *is_latest,
                    )?,
                    None => Value::Null,
                }
            }
            (Op::Leaf(router), args) => router.leaf_oid(self.cx, args)?,
            (Op::MayMatch(pruning), args) => pruning.may_match(&Vec::from_iter(args.iter().map(Some))).into(),
            (Op::Conform { declared, explicit }, [value]) => conform(self.cx, mem::take(value), *declared, *explicit)?,
            (Op::Cast { cast, .. }, [value]) => cast.apply(mem::take(value), self.cx)?,
            (Op::SourceBound { cast, is_upper }, [limit]) => cast.source_bound(limit, *is_upper, self.cx)?,
            (Op::Typmod { explicit }, [value]) => mem::take(value).apply_typmod(expr.ty, expr.typmod, *explicit)?,
            (Op::Not, [Value::Bool(value)]) => Value::Bool(!*value),
            (Op::Is { test: wanted, negated }, [value]) => Value::Bool(test(value, *wanted, *negated)),
            (Op::Distinct(_), [a, b]) if a.is_null() || b.is_null() => Value::Bool(a.is_null() != b.is_null()),
            (Op::Distinct(equals), args) => Value::Bool(!self.predicate(equals, args)?.as_bool()?),
            (Op::NullIf(equals), args) if self.predicate(equals, args)? == Value::Bool(true) => Value::Null,
            (Op::NullIf(_), [value, _]) => mem::take(value),
            (Op::Member, [value, Value::Array(sorted)]) => member(value, &sorted.items).into(),
            (Op::Quantified(callee, quantifier), [value, Value::Array(array)]) => {
                let results = array
                    .items
                    .iter()
                    .map(|item| self.tick().and_then(|()| self.predicate(callee, &[value.clone(), item.clone()])));
                connect(*quantifier == Quantifier::Any, results)?
            }
            (Op::SortKey(collation), [value]) => collation.sort_key(value),
            (Op::Greatest(order), args) => {
                args.iter().rev().filter_map(Value::non_null).max_by(|a, b| order.compare(a, b)).cloned().into()
            }
            (Op::Least(order), args) => args.iter().min_by(|a, b| order.compare(a, b)).cloned().into(),
            (_, args) => self.apply_to_container(expr, args)?,
        };
        if value.memory_bytes() >= LARGE_BYTES {
            self.count_large(expr, value.memory_bytes())?;
        }
        Ok(value)
    }

    fn apply_to_container(&mut self, expr: &Expr, args: &mut [Value]) -> Result<Value> {
        match (&expr.op, &*args) {
            (Op::Array, items) if items.iter().map(Value::memory_bytes).sum::<usize>() > VALUE_BYTES_MAX => {
                bail!(PROGRAM_LIMIT_EXCEEDED, "an array would exceed the limit of {} MiB", VALUE_BYTES_MAX >> 20)
            }
            (Op::Array, items) => Ok(Value::array(items.to_vec())),
            (Op::Row(fields), values) => Value::record(fields.clone(), values.to_vec()),
            (Op::Stack, [Value::Array(parts)]) => Array::stack(&parts.items),
            (Op::SetField(index), [record, new]) => {
                let fields = self.cx.fields(expr.ty)?;
                let mut values =
                    record.as_record().map_or_else(|_| vec![Value::Null; fields.len()], |it| it.values.clone());
                values[*index] = new.clone();
                Value::record(fields, values)
            }
            (Op::JsonRecord(_), [Value::Null, base]) => Ok(base.clone()),
            (Op::JsonRecord(fields), [json, base @ ..]) if !json.is_null() => {
                let base = base.first().and_then(|it| it.as_record().ok()).map_or(&[][..], |it| &it.values);
                Value::record(fields.clone(), json_to_fields(json, fields, base, self.cx)?)
            }
            (Op::Field(index), [Value::Record(record)]) => match record.fields.get(*index) {
                Some((_, ty)) if *ty == expr.ty => Ok(record.values[*index].clone()),
                _ => bail!(DATATYPE_MISMATCH, "a record does not have the expected fields"),
            },
            (Op::SetElement, [_, path @ .., _]) if path.iter().any(Value::is_null) => {
                bail!(NULL_VALUE_NOT_ALLOWED, "subscript in assignment must not be null")
            }
            (Op::SetElement, [json, path @ .., new]) if expr.ty == Type::JSONB => jsonb_assign(json, path, new),
            (Op::SetElement, [hstore, key, new]) if expr.ty == Type::HSTORE => hstore_assign(hstore, key, new),
            (Op::SetElement, [array, path @ .., new]) => {
                let mut array = array.clone();
                Array::assign(&mut array, path, new.clone()).map(|()| array)
            }
            (Op::Variadic(callee), [fixed @ .., Value::Array(rest)]) => {
                let (mut spread, args) = (callee.clone(), [fixed, &rest.items].concat());
                let element = spread.types.pop().map_or(Type::TEXT, Type::base);
                spread.types.resize(args.len(), element);
                callee.function.call(&self.call(&spread, expr.ty), &args)
            }
            (Op::Variadic(callee), [fixed @ .., Value::Null]) if callee.function.signature.name == "format" => {
                callee.function.call(&self.call(callee, expr.ty), fixed)
            }
            (_, args) if args.iter().any(Value::is_null) => Ok(Value::Null),
            (Op::Element, [Value::Array(array), subscripts @ ..]) => Ok(array.get(subscripts)),
            (Op::Element, [hstore, key]) if expr.ty == Type::TEXT => hstore_get(hstore, key),
            (Op::Element, [json, path @ ..]) => jsonb_subscript(json, path),
            (Op::Slice, [Value::Array(array), bounds @ ..]) => array.slice(bounds),
            (Op::SortedRows, [Value::Array(array)]) => {
                let mut rows = sorted_set(array);
                rows.sort_by_key(has_null);
                Ok(Value::array(rows))
            }
            (Op::RowMember, [row, Value::Array(sorted)]) => self.row_member(row, &sorted.items),
            (Op::Sorted, [Value::Array(array)]) => Ok(Value::array(sorted_set(array))),
            _ => Err(Error::internal("an expression has arguments that do not fit its operation")),
        }
    }

    /// Without an equal row, the result is NULL if some row differs in no field that both have.
    fn row_member(&mut self, row: &Value, sorted: &[Value]) -> Result<Value> {
        let (complete, uncertain) =
            sorted.split_at(if has_null(row) { 0 } else { sorted.partition_point(|other| !has_null(other)) });
        if complete.binary_search(row).is_ok() {
            return Ok(Value::Bool(true));
        }
        for other in uncertain {
            self.tick()?;
            if may_equal(row, other)? {
                return Ok(Value::Null);
            }
        }
        Ok(Value::Bool(false))
    }

    fn predicate(&self, callee: &Callee, args: &[Value]) -> Result<Value> {
        callee.function.call(&self.call(callee, Type::BOOL), args)
    }

    /// Outside the operators' buffers, at most one result of each expression is alive, so its largest is counted.
    #[cold]
    fn count_large(&mut self, expr: &Expr, bytes: usize) -> Result<()> {
        let largest = self.vars.large_results.entry(std::ptr::from_ref(expr).addr()).or_default();
        let growth = bytes.saturating_sub(*largest);
        *largest += growth;
        self.memory().grow(growth)?;
        self.cx.check_interrupts()
    }
}

/// Whether two rows differ in no field that both have.
pub(super) fn may_equal(row: &Value, other: &Value) -> Result<bool> {
    Ok(row.as_array()?.items.iter().zip(&other.as_array()?.items).all(|(a, b)| a.is_null() || b.is_null() || a == b))
}

pub(super) fn has_null(row: &Value) -> bool {
    matches!(row, Value::Array(fields) if fields.items.iter().any(Value::is_null))
}

pub(super) fn sorted_set(array: &Array) -> Vec<Value> {
    let mut items = array.items.clone();
    items.sort_unstable();
    items.dedup();
    items
}

/// Three-valued `OR` if `dominant` is true, otherwise `AND`. It stops at the first dominant term.
#[inline]
fn connect(dominant: bool, terms: impl Iterator<Item = Result<Value>>) -> Result<Value> {
    let mut result = Some(!dominant);
    for term in terms {
        match term? {
            Value::Bool(value) if value == dominant => return Ok(Value::Bool(dominant)),
            Value::Bool(_) => {}
            _ => result = None,
        }
    }
    Ok(result.into())
}
