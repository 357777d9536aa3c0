//! The constraints that types put on their values: those of domains, and the modifiers of a composite type's fields.

use std::sync::Arc;

use lc_sql_types::{Environment, Error, Result, Type, Value, error};

use super::bind_stored;
use super::rules::cache;
use crate::context::Context;
use crate::expr::{Clause, RowExpr};
use crate::schema::{ConstraintKind, Declared, Domain, Table};

/// The checks of a domain, in the order of their names.
pub(crate) type DomainChecks = Arc<[(String, RowExpr)]>;

/// Makes a value of the declared type fit its modifier, and checks it. Every cast, assignment and stored row passes here.
pub(crate) fn conform(cx: &mut Context, value: Value, declared: Declared, is_explicit: bool) -> Result<Value> {
    let Declared { ty, typmod, domain } = declared;
    if let Some(domain) = domain.filter(|it| !it.is_array()).and_then(|it| cx.schema.domain(it)).cloned() {
        let value = conform(cx, value, domain.value.declared(), is_explicit)?;
        return check(cx, &domain, &value).map(|()| value);
    }
    match &value {
        Value::Array(array) if declared.has_constraints() => {
            let element = Declared { ty: ty.base(), typmod, domain: domain.map(Type::base) };
            array.map(|item| conform(cx, item, element, is_explicit))
        }
        Value::Record(record) if declared.has_constraints() => {
            let schema = cx.schema.clone();
            let fields = schema.attributes(ty).zip(&record.values);
            let values = fields.map(|(column, value)| conform(cx, value.clone(), column.declared(), is_explicit));
            let values = values.collect::<Result<_>>()?;
            Value::record(cx.fields(ty)?, values)
        }
        _ if typmod < 0 => Ok(value),
        _ => value.apply_typmod(ty, typmod, is_explicit),
    }
}

/// The domain's own constraints.
fn check(cx: &mut Context, domain: &Arc<Domain>, value: &Value) -> Result<()> {
    let name = |cx: &Context| Type::domain(domain.oid).display(cx);
    let of_domain = |cx: &Context, mut error: Error| {
        error.data_type = Some(domain.name.clone());
        error.with_schema(cx.schema.namespace(domain.namespace).map_or("", |it| &it.name))
    };
    if domain.value.not_null && value.is_null() {
        return Err(of_domain(cx, error!(NOT_NULL_VIOLATION, "domain {} does not allow null values", name(cx))));
    }
    for (check, condition) in checks(cx, domain)?.iter() {
        if condition.eval(cx, std::slice::from_ref(value))? == Value::Bool(false) {
            let error = error!(CHECK_VIOLATION, "value for domain {} violates check constraint \"{check}\"", name(cx));
            return Err(of_domain(cx, error.with_constraint(check)));
        }
    }
    Ok(())
}

fn checks(cx: &mut Context, domain: &Domain) -> Result<DomainChecks> {
    if let Some(checks) = cache(&cx.schema).domains.read().get(&domain.oid) {
        return Ok(checks.clone());
    }
    let (table, mut checks) = (Table::of_columns(domain, std::slice::from_ref(&domain.value)), Vec::new());
    for constraint in &domain.checks {
        if let ConstraintKind::Check(check) = &constraint.kind {
            checks.push((constraint.name.clone(), bind_stored(cx, &check.sql, Some(&table), Clause::Check, None)?));
        }
    }
    checks.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(cache(&cx.schema).domains.write().entry(domain.oid).or_insert(checks.into()).clone())
}
