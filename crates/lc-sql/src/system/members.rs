//! The catalogs and definitions of triggers and policies.

use lc_sql_syntax::ast::{Deferral, Event, Literal, Privilege, Timing};
use lc_sql_syntax::{parse_expr, quote_ident};
use lc_sql_types::{Result, Type, Value};

use super::deparse::{self, identifiers, when};
use super::names;
use super::scan::{Rows, array, vector};
use crate::context::Context;
use crate::schema::{Object, Oid, Policy, Table, Trigger};

/// Begins the `pg_node_tree` of a policy's condition. The policy's oid and the kind of condition follow.
const POLICY_TREE: &str = "policy ";

pub(super) fn triggers(rows: &mut Rows, object: &Object) -> Result<()> {
    for it in object.triggers() {
        let inherited = rows.cx.schema.table(object.header().oid).and_then(|table| table.inherited_from(it.oid));
        let events = it.events.iter().map(|event| 4 << *event as i32).sum::<i32>();
        let arguments = Vec::from_iter(it.arguments.iter().flat_map(|text| text.bytes().chain([0])));
        row! { rows;
            oid: it.oid, tgrelid: object.header().oid, tgparentid: inherited.unwrap_or(0), tgname: &*it.name, tgfoid: it.function,
            tgtype: i32::from(it.for_each_row) + [2, 0, 64][it.timing as usize] + events,
            tgenabled: ["O", "R", "A", "D"][it.mode as usize], tgconstraint: it.deferral.map_or(0, |_| it.oid),
            tgdeferrable: it.deferral.is_some_and(|it| it != Deferral::NotDeferrable),
            tginitdeferred: it.deferral == Some(Deferral::InitiallyDeferred), tgnargs: it.arguments.len() as i16,
            tgattr: vector(it.columns.iter().map(|id| i32::from(*id))), tgargs: Value::Bytes(arguments.into()),
            tgqual: super::definition::tree(&it.condition), tgoldtable: it.old_table.as_deref(),
            tgnewtable: it.new_table.as_deref(),
        }
    }
    Ok(())
}

fn condition(cx: &Context, object: &Object, trigger: &Trigger, pretty: bool) -> Result<Option<String>> {
    let print = |sql| deparse::trigger_condition(cx, parse_expr(sql)?, object.columns(), pretty);
    trigger.condition.as_ref().map(|it| print(&it.sql)).transpose()
}

fn action(cx: &Context, trigger: &Trigger) -> Result<String> {
    let arguments = Vec::from_iter(trigger.arguments.iter().map(|it| Literal::String(it.clone()).to_string()));
    let function = names::reg_output(cx, Type::REGPROC, trigger.function)?.unwrap_or_default();
    Ok(format!("EXECUTE FUNCTION {function}({})", arguments.join(", ")))
}

/// `pg_get_triggerdef`.
pub(super) fn trigger_definition(cx: &Context, oid: Oid, pretty: bool) -> Result<Option<String>> {
    let Some((object, it)) = cx.schema.trigger(oid) else { return Ok(None) };
    let header = object.header();
    let names = it.columns.iter().filter_map(|id| object.columns().iter().find(|it| it.id == *id));
    let columns = format!(" OF {}", identifiers(names.map(|column| &column.name)));
    let event =
        |event: &Event| event.keyword().to_owned() + when(*event == Event::Update && !it.columns.is_empty(), &columns);
    let table = names::reg_output(cx, Type::REGCLASS, header.oid)?.filter(|_| pretty);
    let mut text = format!(
        "CREATE {}TRIGGER {} {} {} ON {} ",
        when(it.deferral.is_some(), "CONSTRAINT "),
        quote_ident(&it.name),
        it.timing.keyword(),
        Vec::from_iter(it.events.iter().map(event)).join(" OR "),
        table.unwrap_or_else(|| names::qualified(cx, header.namespace, &header.name)),
    );
    text.extend(it.deferral.map(|it| match it {
        Deferral::NotDeferrable => "NOT DEFERRABLE INITIALLY IMMEDIATE ",
        Deferral::InitiallyImmediate => "DEFERRABLE INITIALLY IMMEDIATE ",
        Deferral::InitiallyDeferred => "DEFERRABLE INITIALLY DEFERRED ",
    }));
    text += when(it.old_table.is_some() || it.new_table.is_some(), "REFERENCING ");
    text.extend(it.old_table.iter().map(|name| format!("OLD TABLE AS {} ", quote_ident(name))));
    text.extend(it.new_table.iter().map(|name| format!("NEW TABLE AS {} ", quote_ident(name))));
    text += if it.for_each_row { "FOR EACH ROW " } else { "FOR EACH STATEMENT " };
    text.extend(condition(cx, object, it, pretty)?.map(|condition| format!("WHEN ({condition}) ")));
    Ok(Some(text + &action(cx, it)?))
}

/// `information_schema.triggers`.
pub(super) fn standard_triggers(rows: &mut Rows, object: &Object) -> Result<()> {
    let (header, all) = (object.header(), object.triggers());
    let kind = |it: &Trigger| -> (Timing, bool) { (it.timing, it.for_each_row) };
    for (at, it) in all.iter().enumerate() {
        for event in it.events.iter().filter(|event| **event != Event::Truncate) {
            let order =
                all[..=at].iter().filter(|other| kind(other) == kind(it) && other.events.contains(event)).count();
            row! { rows;
                trigger_catalog: rows.database(), trigger_schema: rows.namespace(header.namespace), trigger_name: &*it.name,
                event_manipulation: event.keyword(), event_object_catalog: rows.database(),
                event_object_schema: rows.namespace(header.namespace), event_object_table: &*header.name,
                action_order: order as i32, action_condition: condition(rows.cx, object, it, false)?,
                action_statement: action(rows.cx, it)?, action_orientation: if it.for_each_row { "ROW" } else { "STATEMENT" },
                action_timing: it.timing.keyword(), action_reference_old_table: it.old_table.as_deref(),
                action_reference_new_table: it.new_table.as_deref(),
            }
        }
    }
    Ok(())
}

/// `polcmd`, and its keyword.
fn command(policy: &Policy) -> (&'static str, &'static str) {
    match policy.command {
        Some(Privilege::Select) => ("r", "SELECT"),
        Some(Privilege::Insert) => ("a", "INSERT"),
        Some(Privilege::Update) => ("w", "UPDATE"),
        Some(Privilege::Delete) => ("d", "DELETE"),
        _ => ("*", "ALL"),
    }
}

pub(super) fn policies(rows: &mut Rows, table: &Table) -> Result<()> {
    for it in &table.security.policies {
        // The oid 0 means `PUBLIC`, so it must not stand for a role that is deleted or hidden.
        let roles = it.roles.iter().map(|role| rows.owner(role)).chain(it.roles.is_empty().then_some(0));
        row! { rows;
            oid: it.oid, polname: &*it.name, polrelid: table.oid, polcmd: command(it).0, polpermissive: !it.is_restrictive,
            polroles: array(roles), polqual: it.using.as_ref().map(|_| format!("{POLICY_TREE}{} using", it.oid)),
            polwithcheck: it.check.as_ref().map(|_| format!("{POLICY_TREE}{} check", it.oid)),
        }
    }
    Ok(())
}

/// `None` unless the tree is that of a policy of the table.
pub(super) fn print_policy(cx: &Context, tree: &str, table: Oid, pretty: bool) -> Option<Result<String>> {
    let ((oid, kind), table) = (tree.strip_prefix(POLICY_TREE)?.split_once(' ')?, cx.schema.table(table)?);
    let policy = table.security.policies.iter().find(|it| oid.parse() == Ok(it.oid))?;
    Some(deparse::policy_condition(
        cx,
        table,
        if kind == "using" { &policy.using } else { &policy.check }.as_ref()?,
        pretty,
    ))
}

pub(super) fn policy_summary(rows: &mut Rows, table: &Table) -> Result<()> {
    for it in &table.security.policies {
        let [using, check] = [&it.using, &it.check]
            .map(|view| view.as_ref().map(|view| deparse::policy_condition(rows.cx, table, view, false)));
        let mut roles =
            Vec::from_iter(it.roles.iter().map(String::as_str).chain(it.roles.is_empty().then_some("public")));
        roles.sort_unstable();
        row! { rows;
            schemaname: rows.namespace(table.namespace), tablename: &*table.name, policyname: &*it.name,
            permissive: if it.is_restrictive { "RESTRICTIVE" } else { "PERMISSIVE" }, roles: array(roles),
            cmd: command(it).1, qual: using.transpose()?, with_check: check.transpose()?,
        }
    }
    Ok(())
}
