//! What triggers and policies have in common: they have a name within their table.

use lc_sql_syntax::ast::{Name, ObjectKind};
use lc_sql_txn::LockMode;
use lc_sql_types::{Error, Result, error};

use super::dependency::{Item, Part};
use super::{drop, lookup, noun, partitioning, save};
use crate::context::Context;
use crate::schema::{Object, Oid};

pub(super) fn find(object: &Object, kind: ObjectKind, name: &str) -> Result<Oid> {
    let found = match kind {
        ObjectKind::Trigger => object.triggers().iter().find(|it| it.name == name).map(|it| it.oid),
        _ => object.policies().iter().find(|it| it.name == name).map(|it| it.oid),
    };
    found.ok_or_else(|| {
        error!(UNDEFINED_OBJECT, "{} \"{name}\" for table \"{}\" does not exist", noun(kind), object.header().name)
    })
}

pub(super) fn duplicate(kind: ObjectKind, name: &str, table: &str) -> Error {
    let relation = if kind == ObjectKind::Trigger { "relation" } else { "table" };
    error!(DUPLICATE_OBJECT, "{} \"{name}\" for {relation} \"{table}\" already exists", noun(kind))
}

/// Calls `change` with the name and the comment of a member, and keeps the members in the order of their names.
pub(super) fn change(object: &mut Object, oid: Oid, change: impl Fn(&mut String, &mut Option<String>)) {
    if let Some(all) = object.triggers_mut() {
        all.iter_mut().filter(|it| it.oid == oid).for_each(|it| change(&mut it.name, &mut it.comment));
        all.sort_by(|a, b| a.name.cmp(&b.name));
    }
    if let Some(all) = object.policies_mut() {
        all.iter_mut().filter(|it| it.oid == oid).for_each(|it| change(&mut it.name, &mut it.comment));
        all.sort_by(|a, b| a.name.cmp(&b.name));
    }
}

fn open(cx: &mut Context, kind: ObjectKind, table: &Name, name: &str) -> Result<(Object, Oid)> {
    let oid = lookup::open(cx, ObjectKind::Table, table, LockMode::AccessExclusive)?;
    partitioning::lock_tree(cx, oid, LockMode::AccessExclusive)?;
    let object = lookup::object(cx, oid)?;
    let member = find(&object, kind, name)?;
    partitioning::require_own(cx, member, name).map(|()| (object, member))
}

pub(super) fn rename(cx: &mut Context, kind: ObjectKind, table: &Name, from: &str, to: &str) -> Result<()> {
    let (mut object, oid) = open(cx, kind, table, from)?;
    if find(&object, kind, to).is_ok_and(|other| other != oid) {
        return Err(duplicate(kind, to, &table.name));
    }
    let before = cx.schema.table(object.header().oid).cloned();
    change(&mut object, oid, |name, _| to.clone_into(name));
    save(cx, object)?;
    before.iter().try_for_each(|before| partitioning::propagate(cx, before))
}

pub(super) fn drop_named(cx: &mut Context, kind: ObjectKind, table: &Name, name: &str, if_exists: bool) -> Result<()> {
    let opened =
        open(cx, kind, table, name).map(|(object, oid)| Item { object: object.header().oid, part: Part::Member(oid) });
    let item = lookup::optional(cx, if_exists, opened)?;
    drop::drop_items(cx, item.as_slice(), false)
}
