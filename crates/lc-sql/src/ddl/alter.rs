//! Orders and dispatches the actions of `ALTER`; also `COMMENT`.

use std::sync::Arc;

use lc_sql_syntax::ast::{self, AlterAction, ColumnAction, Name, ObjectKind};
use lc_sql_txn::LockMode;
use lc_sql_types::{Error, Result, SqlState, bail};

use super::dependency::{Item, Part};
use super::{
    column, constraint, drop, enum_type, locality, lookup, member, names, options, partitioning, region_schema, rename,
    retype, save, sequence, skip_duplicate, skip_missing, trigger, user_type, view, without_position, zone,
};
use crate::context::Context;
use crate::schema::{Object, Oid, Table, find_column};

/// The order in which the actions of one statement take effect, whatever their order in the text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Drops,
    Types,
    NewColumns,
    NotNull,
    Keys,
    Rest,
}

fn phase(action: &AlterAction) -> Phase {
    match action {
        AlterAction::DropColumn { .. } | AlterAction::DropConstraint { .. } => Phase::Drops,
        AlterAction::AlterColumn { action, .. } => match action {
            ColumnAction::SetDefault(None)
            | ColumnAction::SetNotNull(false)
            | ColumnAction::DropIdentity { .. }
            | ColumnAction::DropExpression { .. } => Phase::Drops,
            ColumnAction::SetType { .. } => Phase::Types,
            ColumnAction::SetNotNull(true) => Phase::NotNull,
            _ => Phase::Rest,
        },
        AlterAction::AddColumn { .. } => Phase::NewColumns,
        AlterAction::AddConstraint(ast::Constraint {
            kind: ast::ConstraintKind::Key(_) | ast::ConstraintKind::Exclusion(..),
            ..
        }) => Phase::Keys,
        _ => Phase::Rest,
    }
}

/// Each of these modes covers the smaller ones. An index has no lock of its own, so its table's stands for it.
fn lock_mode(kind: ObjectKind, action: &AlterAction) -> LockMode {
    match action {
        AlterAction::SetOptions(_) | AlterAction::ResetOptions(_) if kind == ObjectKind::View => {
            LockMode::AccessExclusive
        }
        AlterAction::AttachPartition(_, Some(_))
        | AlterAction::ValidateConstraint(_)
        | AlterAction::SetOptions(_)
        | AlterAction::ResetOptions(_)
        | AlterAction::Tune(_)
        | AlterAction::AlterColumn { action: ColumnAction::Tune, .. } => LockMode::ShareUpdateExclusive,
        AlterAction::AddConstraint(ast::Constraint { kind: ast::ConstraintKind::ForeignKey(_), .. })
        | AlterAction::SetTriggers { .. }
        | AlterAction::Sequence(_) => LockMode::ShareRowExclusive,
        AlterAction::SetLocality(_) | AlterAction::ConfigureZone(_) => LockMode::Exclusive,
        AlterAction::Rename(_) if kind == ObjectKind::Index => LockMode::Exclusive,
        _ => LockMode::AccessExclusive,
    }
}

pub(super) fn alter(
    cx: &mut Context,
    kind: ObjectKind,
    name: &Name,
    if_exists: bool,
    actions: &[AlterAction],
) -> Result<()> {
    match actions {
        [AlterAction::AttachPartition(..)] if cx.schema.regions().is_some() => {
            _ = locality::lock_regions(cx, LockMode::AccessShare)?
        }
        [AlterAction::SetLocality(_)] => _ = locality::lock_regions(cx, LockMode::AccessShare)?,
        [AlterAction::ConfigureZone(_)] => _ = locality::lock_regions(cx, LockMode::AccessExclusive)?,
        _ => {}
    }
    let mode = actions.iter().map(|action| lock_mode(kind, action)).max().unwrap_or(LockMode::AccessExclusive);
    let opened = lookup::open(cx, kind, name, mode);
    let Some(oid) = lookup::optional(cx, if_exists, opened)? else { return Ok(()) };
    if !matches!((kind, actions), (ObjectKind::Table, _) | (ObjectKind::Index, [AlterAction::Rename(_)])) {
        lookup::require_kind(&cx.schema, oid, kind)?;
    }
    if !matches!(actions, [AlterAction::Owner(_)]) {
        region_schema::require_other_type(&cx.schema, oid)?;
    }
    let mut actions: Vec<_> = actions.iter().collect();
    actions.sort_by_key(|action| phase(action));
    let groups = actions.chunk_by(|a, b| phase(a) == phase(b));
    let Some(table) = cx.schema.table(oid).filter(|it| it.is_partitioned() || it.partition_of.is_some()).cloned()
    else {
        return groups.into_iter().try_for_each(|group| apply_group(cx, kind, oid, group));
    };
    actions.iter().try_for_each(|action| partitioning::require_alterable(cx, &table, name.is_only, action))?;
    let recurses = !name.is_only && actions.iter().any(|action| reaches_partitions(action));
    let partitions = if recurses { partitioning::lock_tree(cx, oid, mode)? } else { Vec::new() };
    groups.into_iter().try_for_each(|group| apply_to_tree(cx, oid, &partitions, group))?;
    let schema = cx.schema.clone();
    let pairs = schema.with_ancestors(oid).zip(schema.with_ancestors(oid).skip(1)).take(1);
    let below = schema.partitions_of(oid).filter(|_| name.is_only).zip(schema.table(oid).into_iter().cycle());
    pairs.chain(below).try_for_each(|(table, parent)| partitioning::require_like_parent(cx, table, parent))
}

fn apply_group(cx: &mut Context, kind: ObjectKind, oid: Oid, group: &[&AlterAction]) -> Result<()> {
    match group.first().map(|action| phase(action)) {
        Some(Phase::Types) if kind != ObjectKind::Type => retype::change_types(cx, &table_to_alter(cx, oid)?, group),
        Some(Phase::NewColumns) if kind != ObjectKind::Type => add_columns(cx, oid, group),
        _ => group.iter().try_for_each(|action| apply(cx, oid, action)),
    }
}

fn reaches_partitions(action: &AlterAction) -> bool {
    use AlterAction as It;
    is_repeated_for_partitions(action)
        || matches!(action, It::AddColumn { .. } | It::AlterColumn { action: ColumnAction::SetNotNull(_), .. })
        || matches!(action, It::AddConstraint(_) | It::RenameConstraint { .. } | It::AlterConstraint { .. })
        || matches!(action, It::ValidateConstraint(_) | It::SetTriggers { .. } | It::ConfigureZone(_))
}

/// The other changes reach the partitions through [`partitioning::propagate`].
fn is_repeated_for_partitions(action: &AlterAction) -> bool {
    use ColumnAction::{DropExpression, SetDefault, SetHidden, SetNotNull, SetType};
    match action {
        AlterAction::AlterColumn { action, .. } => {
            matches!(action, SetType { .. } | SetDefault(_) | SetNotNull(false) | SetHidden(_) | DropExpression { .. })
        }
        _ => matches!(action, AlterAction::RenameColumn { .. } | AlterAction::SetLocality(_)),
    }
}

/// Applies actions of one phase to a table and to its locked partitions.
fn apply_to_tree(cx: &mut Context, oid: Oid, partitions: &[Oid], group: &[&AlterAction]) -> Result<()> {
    let before = lookup::table(cx, oid)?;
    let repeated = Vec::from_iter(group.iter().copied().filter(|action| is_repeated_for_partitions(action)));
    let mut steps = Vec::from_iter([(oid, group)].into_iter().chain(partitions.iter().map(|it| (*it, &repeated[..]))));
    if phase(group[0]) == Phase::Types {
        // The foreign keys to the parent are checked against its leaves.
        steps.reverse();
    }
    steps.into_iter().try_for_each(|(oid, group)| apply_group(cx, ObjectKind::Table, oid, group))?;
    let locality = lookup::table(cx, oid)?.locality;
    if matches!(group, [AlterAction::ConfigureZone(_)]) && locality != before.locality {
        partitions
            .iter()
            .try_for_each(|oid| locality::relocate(cx, &table_to_alter(cx, *oid)?, locality.clone(), &[]))?;
    }
    if partitions.is_empty() { Ok(()) } else { partitioning::propagate(cx, &before) }
}

fn table_to_alter(cx: &Context, oid: Oid) -> Result<Table> {
    lookup::require_kind(&cx.schema, oid, ObjectKind::Table)?;
    lookup::require_no_deferred_checks(cx, "ALTER TABLE", oid)?;
    lookup::table(cx, oid)
}

/// The constraints come last, because they can name any of the new columns.
fn add_columns(cx: &mut Context, oid: Oid, actions: &[&AlterAction]) -> Result<()> {
    let mut all_constraints = Vec::new();
    for action in actions {
        let AlterAction::AddColumn { column, constraints, if_not_exists } = action else { continue };
        let table = table_to_alter(cx, oid)?;
        match column::require_free_name(&table.name, &table.columns, &column.name.name) {
            Ok(()) => {
                column::add(cx, table, column)?;
                all_constraints.extend_from_slice(constraints);
            }
            Err(error) => skip_duplicate(cx, *if_not_exists && table.find_column(&column.name.name).is_some(), error)?,
        }
    }
    constraint::add_all(cx, oid, &all_constraints).map_err(without_position)
}

fn apply(cx: &mut Context, oid: Oid, action: &AlterAction) -> Result<()> {
    match (action, lookup::object(cx, oid)?) {
        (AlterAction::Rename(name), _) => rename::rename(cx, oid, name),
        (AlterAction::SetOptions(given) | AlterAction::ResetOptions(given), Object::Table(table)) => {
            let mut table = Arc::unwrap_or_clone(table);
            let index = table.indexes.iter_mut().find(|index| index.oid == oid);
            let stored = index.map_or(&mut table.options, |index| &mut index.options);
            if matches!(action, AlterAction::SetOptions(_)) {
                options::set(stored, given)?
            } else {
                options::reset(stored, given)
            }
            save(cx, table)
        }
        (AlterAction::Tune(None), _) => Ok(()),
        (AlterAction::AttachPartition(name, None), Object::Table(table)) => {
            partitioning::attach_index(cx, &table, oid, name)
        }
        (_, object) if object.header().oid != oid => {
            bail!(WRONG_OBJECT_TYPE, "this action cannot be performed on an index")
        }
        (AlterAction::SetSchema(target), object) => rename::set_schema(cx, &object, target),
        (AlterAction::Owner(owner), _) => set_owner(cx, oid, super::named_owner(cx, owner).as_deref()),
        (AlterAction::RenameColumn { from, to }, object) => rename::rename_column(cx, object, from, to),
        (AlterAction::Sequence(options), Object::Sequence(_)) => sequence::alter(cx, oid, options),
        (AlterAction::AddLabel { label, if_not_exists, neighbor, before }, Object::Enum(old)) => {
            enum_type::add_label(cx, &old, label, *if_not_exists, neighbor.as_deref(), *before)
        }
        (AlterAction::RenameLabel { from, to }, Object::Enum(old)) => enum_type::rename_label(cx, &old, from, to),
        (AlterAction::SetOptions(given), Object::View(old)) => view::alter_options(cx, &old, given, &[]),
        (AlterAction::ResetOptions(given), Object::View(old)) => view::alter_options(cx, &old, &[], given),
        (AlterAction::AlterColumn { action: ColumnAction::SetDefault(_), .. }, Object::View(_)) => {
            Err(Error::unsupported("a default for a column of a view"))
        }
        (_, Object::Composite(old)) => user_type::alter_composite(cx, &old, action),
        (_, Object::Domain(old)) => user_type::alter_domain(cx, &old, action),
        _ => alter_table(cx, table_to_alter(cx, oid)?, action),
    }
}

fn alter_table(cx: &mut Context, mut table: Table, action: &AlterAction) -> Result<()> {
    let mut drop_part = |part: Result<Part>, if_exists, cascade| match part {
        Ok(part) => drop::drop_items(cx, &[Item { object: table.oid, part }], cascade),
        Err(missing) => skip_missing(cx, if_exists, missing),
    };
    match action {
        AlterAction::DropColumn { name, if_exists, cascade } => {
            let found = find_column(&table.name, &table.columns, name);
            drop_part(found.map(|at| Part::Column(table.columns[at].id)), *if_exists, *cascade)
        }
        AlterAction::DropConstraint { name, if_exists, cascade } => {
            let found = constraint::position(&table, name);
            drop_part(found.map(|at| Part::Constraint(table.constraints[at].oid)), *if_exists, *cascade)
        }
        AlterAction::AlterColumn { name, action } => column::alter(cx, table, name, action).map_err(without_position),
        AlterAction::AddConstraint(given) => {
            constraint::add(cx, table, given).map_err(|error| match (&given.kind, error.state) {
                (ast::ConstraintKind::Check(_), _)
                | (_, SqlState::INVALID_TABLE_DEFINITION | SqlState::UNDEFINED_COLUMN) => without_position(error),
                _ => error,
            })
        }
        AlterAction::AttachPartition(name, Some(bound)) => partitioning::attach(cx, &table, name, bound),
        AlterAction::DetachPartition(name) => partitioning::detach(cx, &table, name),
        AlterAction::SetLocality(given) => locality::set(cx, table, given),
        AlterAction::ConfigureZone(given) => zone::configure(cx, &table, given),
        AlterAction::RenameConstraint { from, to } => rename::rename_constraint(cx, table, from, to),
        AlterAction::AlterConstraint { name, deferral } => constraint::set_deferral(cx, table, name, *deferral),
        AlterAction::SetTriggers { name, includes_keys, mode } => {
            trigger::set_mode(cx, table, name.as_deref(), *includes_keys, *mode)
        }
        AlterAction::EnableRowSecurity(is_on) => {
            table.security.is_enabled = *is_on;
            save(cx, table)
        }
        AlterAction::ForceRowSecurity(is_on) => {
            table.security.is_forced = *is_on;
            save(cx, table)
        }
        AlterAction::Tune(Some(index)) if table.indexes.iter().any(|it| it.name == *index) => Ok(()),
        AlterAction::Tune(Some(index)) => {
            bail!(UNDEFINED_OBJECT, "index \"{index}\" for table \"{}\" does not exist", table.name)
        }
        AlterAction::ValidateConstraint(name) => constraint::validate(cx, table, name),
        _ => bail!(WRONG_OBJECT_TYPE, "this action cannot be performed on table \"{}\"", table.name),
    }
}

fn set_owner(cx: &mut Context, oid: Oid, owner: Option<&str>) -> Result<()> {
    for oid in [oid].into_iter().chain(sequence::lock_owned(cx, oid)?) {
        let mut object = lookup::object(cx, oid)?;
        names::give(cx, object.header_mut(), owner)?;
        save(cx, object)?;
    }
    Ok(())
}

pub(super) fn comment(
    cx: &mut Context,
    kind: ObjectKind,
    name: &Name,
    member: Option<&str>,
    text: Option<String>,
) -> Result<()> {
    if kind == ObjectKind::Extension
        && name.name == crate::system::PLPGSQL
        && text.as_deref() == Some(crate::system::EXTENSIONS[0].2)
    {
        return Ok(());
    }
    let of_domain = kind == ObjectKind::Constraint && lookup::find(cx, ObjectKind::Domain, name).is_ok();
    let oid =
        lookup::open(cx, if of_domain { ObjectKind::Domain } else { kind }, name, LockMode::ShareUpdateExclusive)?;
    let (mut object, text) = (lookup::object(cx, oid)?, text.filter(|text| !text.is_empty()));
    let expected = match (kind, &object) {
        (ObjectKind::Column | ObjectKind::Trigger, Object::View(_)) => ObjectKind::View,
        (ObjectKind::Column, Object::Table(table)) if table.materialized.is_some() => ObjectKind::MaterializedView,
        (ObjectKind::Column, Object::Composite(_)) => ObjectKind::Type,
        (ObjectKind::Column | ObjectKind::Constraint | ObjectKind::Trigger | ObjectKind::Policy, _) => {
            ObjectKind::Table
        }
        _ => kind,
    };
    lookup::require_kind(&cx.schema, oid, expected)?;
    match (kind, member, &mut object) {
        (ObjectKind::Column, Some(column), object) => {
            let at = find_column(&name.name, object.columns(), column)?;
            object.columns_mut()[at].comment = text;
        }
        (ObjectKind::Constraint, Some(name), Object::Table(table)) => {
            let at = constraint::position(table, name)?;
            Arc::make_mut(table).constraints[at].comment = text;
        }
        (ObjectKind::Constraint, Some(name), Object::Domain(domain)) => {
            let Some(check) = Arc::make_mut(domain).checks.iter_mut().find(|it| it.name == name) else {
                bail!(UNDEFINED_OBJECT, "constraint \"{name}\" for domain does not exist");
            };
            check.comment = text;
        }
        (ObjectKind::Trigger | ObjectKind::Policy, Some(name), object) => {
            let oid = member::find(object, kind, name)?;
            member::change(object, oid, |_, comment| comment.clone_from(&text));
        }
        (ObjectKind::Index, _, Object::Table(table)) => {
            Arc::make_mut(table)
                .indexes
                .iter_mut()
                .filter(|index| index.oid == oid)
                .for_each(|index| index.comment = text.clone());
        }
        (.., object) => object.header_mut().comment = text,
    }
    save(cx, object)
}
