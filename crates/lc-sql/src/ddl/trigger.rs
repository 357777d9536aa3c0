//! Creates, enables and disables triggers.

use std::sync::Arc;

use lc_sql_syntax::ast::{CreateTrigger, Event, Expr, ExprKind, ObjectKind, RoutineName, Timing, TriggerMode};
use lc_sql_txn::LockMode;
use lc_sql_types::{Error, Result, Type, bail};

use super::{lookup, member, partitioning, rights, routine, save, text};
use crate::access::{self, Privileges};
use crate::context::Context;
use crate::expr::Clause;
use crate::schema::{Object, Table, Trigger, find_column};

pub(super) fn create(cx: &mut Context, create: &CreateTrigger) -> Result<()> {
    let oid = lookup::open_with(cx, &create.table, LockMode::ShareRowExclusive, Privileges::TRIGGER)?;
    partitioning::lock_tree(cx, oid, LockMode::ShareRowExclusive)?;
    let mut object = lookup::object(cx, oid)?;
    let table = match &object {
        Object::Table(table) if table.oid == oid => Table::clone(table),
        Object::View(view) => Table::of_columns(view, &view.columns),
        _ => bail!(WRONG_OBJECT_TYPE, "relation \"{}\" cannot have triggers", create.table.name),
    };
    check_kind(create, matches!(object, Object::View(_)))?;
    check_transition_tables(create)?;
    let function = lookup::with_locks(cx, LockMode::AccessShare, |cx| {
        let name = RoutineName { name: create.function.clone(), parameters: Some(Vec::new()) };
        let oid = routine::find(cx, ObjectKind::Function, &name)?;
        match cx.schema.function(oid).filter(|it| it.result.ty == Type::TRIGGER) {
            Some(function) => access::require_execute(cx, function).map(|()| (oid, vec![oid])),
            None => bail!(INVALID_OBJECT_DEFINITION, "function {} must return type trigger", create.function),
        }
    })?;
    let column = |name: &String| find_column(&table.name, &table.columns, name).map(|at| table.columns[at].id);
    let condition =
        create.condition.as_ref().map(|it| text::store(cx, it, Some(&table), Clause::Trigger, None)).transpose()?;
    create.condition.iter().try_for_each(|it| check_condition(create, &table, it))?;
    let mut trigger = Trigger {
        oid: cx.txn.next_oid()?,
        name: create.name.clone(),
        timing: create.timing,
        events: create.events.clone(),
        columns: create.columns.iter().map(column).collect::<Result<_>>()?,
        for_each_row: create.for_each_row,
        condition: condition.map(|it| it.0),
        function,
        arguments: create.arguments.clone(),
        old_table: create.old_table.clone(),
        new_table: create.new_table.clone(),
        deferral: create.deferral,
        mode: TriggerMode::Origin,
        comment: None,
    };
    let triggers = object.triggers_mut().ok_or_else(|| Error::internal("a relation has no list of triggers"))?;
    match triggers.binary_search_by(|it| it.name.cmp(&create.name)) {
        Ok(at)
            if create.or_replace
                && table.inherited_from(triggers[at].oid).is_none()
                && triggers[at].deferral.is_none()
                && create.deferral.is_none() =>
        {
            rights::require_ownership(cx, oid)?;
            if table.is_partitioned() && triggers[at].for_each_row && !create.for_each_row {
                return Err(Error::unsupported(
                    "replacing a row trigger of a partitioned table by a statement trigger",
                ));
            }
            lookup::require_no_deferred_checks(cx, "replace a trigger of", oid)?;
            (trigger.oid, trigger.comment) = (triggers[at].oid, triggers[at].comment.take());
            triggers[at] = trigger;
        }
        Ok(_) => return Err(member::duplicate(ObjectKind::Trigger, &create.name, &table.name)),
        Err(at) => triggers.insert(at, trigger),
    }
    save(cx, object)?;
    partitioning::propagate(cx, &table)
}

fn check_kind(create: &CreateTrigger, is_view: bool) -> Result<()> {
    let (is_instead, truncates) = (create.timing == Timing::InsteadOf, create.events.contains(&Event::Truncate));
    let name = &create.table.name;
    if is_view && (truncates || create.for_each_row && !is_instead) {
        bail!(WRONG_OBJECT_TYPE, "\"{name}\" is a view");
    } else if is_instead && !is_view {
        bail!(WRONG_OBJECT_TYPE, "\"{name}\" is a table");
    } else if truncates && create.for_each_row {
        bail!(FEATURE_NOT_SUPPORTED, "TRUNCATE FOR EACH ROW triggers are not supported");
    } else if is_instead && (!create.for_each_row || create.condition.is_some() || !create.columns.is_empty()) {
        bail!(FEATURE_NOT_SUPPORTED, "INSTEAD OF triggers must be FOR EACH ROW, without WHEN and without columns");
    } else if create.deferral.is_some() && !create.for_each_row {
        bail!(SYNTAX_ERROR, "constraint triggers must be FOR EACH ROW");
    } else if is_view && (create.old_table.is_some() || create.new_table.is_some()) {
        bail!(WRONG_OBJECT_TYPE, "\"{name}\" is a view");
    }
    Ok(())
}

fn check_transition_tables(create: &CreateTrigger) -> Result<()> {
    match (&create.old_table, &create.new_table, &create.events[..]) {
        (None, None, _) => Ok(()),
        _ if create.timing != Timing::After => {
            bail!(INVALID_OBJECT_DEFINITION, "transition table name can only be specified for an AFTER trigger")
        }
        (_, _, events) if events.len() > 1 || events == [Event::Truncate] || !create.columns.is_empty() => {
            bail!(
                FEATURE_NOT_SUPPORTED,
                "transition tables need a trigger for one event that changes rows, without columns"
            )
        }
        (Some(_), _, [Event::Insert]) => {
            bail!(INVALID_OBJECT_DEFINITION, "OLD TABLE can only be specified for a DELETE or UPDATE trigger")
        }
        (_, Some(_), [Event::Delete]) => {
            bail!(INVALID_OBJECT_DEFINITION, "NEW TABLE can only be specified for an INSERT or UPDATE trigger")
        }
        (old, new, _) if old == new => {
            bail!(INVALID_OBJECT_DEFINITION, "OLD TABLE name and NEW TABLE name cannot be the same")
        }
        _ => Ok(()),
    }
}

/// A condition may read only the rows that all its events have.
fn check_condition(create: &CreateTrigger, table: &Table, expr: &Expr) -> Result<()> {
    let (ExprKind::Column(path) | ExprKind::Star(path)) = &expr.kind else {
        return expr.children().into_iter().try_for_each(|child| check_condition(create, table, child));
    };
    let is_generated =
        table.columns.iter().any(|it| it.is_generated() && path.get(1).is_none_or(|name| *name == it.name));
    let problem = match path.first().map(String::as_str) {
        _ if !create.for_each_row => "statement trigger's WHEN condition cannot reference column values",
        Some("old") if create.events.contains(&Event::Insert) => {
            "INSERT trigger's WHEN condition cannot reference OLD values"
        }
        Some("new") if create.events.contains(&Event::Delete) => {
            "DELETE trigger's WHEN condition cannot reference NEW values"
        }
        Some("new") if create.timing == Timing::Before && is_generated => {
            "BEFORE trigger's WHEN condition cannot reference NEW generated columns"
        }
        _ => return Ok(()),
    };
    Err(lc_sql_types::error!(INVALID_OBJECT_DEFINITION, "{problem}").at(expr.pos.0))
}

/// `ENABLE TRIGGER` and `DISABLE TRIGGER`.
pub(super) fn set_mode(
    cx: &mut Context,
    table: Table,
    name: Option<&str>,
    includes_keys: bool,
    mode: TriggerMode,
) -> Result<()> {
    let mut object = Object::from(table);
    name.map(|name| member::find(&object, ObjectKind::Trigger, name)).transpose()?;
    for trigger in object.triggers_mut().into_iter().flatten().filter(|it| name.is_none_or(|name| it.name == name)) {
        trigger.mode = mode;
    }
    if let (Object::Table(table), true) = (&mut object, includes_keys) {
        let has_keys =
            table.foreign_keys().next().is_some() || cx.schema.references_to_rows(table.oid).next().is_some();
        let skips = has_keys && matches!(mode, TriggerMode::Disabled | TriggerMode::Replica);
        if skips && !cx.session.owns_database() {
            bail!(INSUFFICIENT_PRIVILEGE, "permission denied to disable the foreign keys of table \"{}\"", table.name);
        }
        Arc::make_mut(table).skips_foreign_keys = skips;
    }
    save(cx, object)
}
