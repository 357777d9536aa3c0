//! Adds, validates and alters constraints.

use lc_sql_syntax::ast::{self, Deferral, KeyConstraint, ObjectKind, ReferentialAction};
use lc_sql_txn::LockMode;
use lc_sql_types::{Result, bail, error};

use super::{index, lookup, names, options, partitioning, rename, save, text};
use crate::access::Privileges;
use crate::context::Context;
use crate::expr::Clause;
use crate::schema::{
    Action, ColumnId, Constraint, ConstraintKind, ForeignKey, Index, IndexKey, Method, Oid, Table, is_temporary,
};
use crate::table::{can_refer, rebuild_index, validate_constraint, validate_not_null};

pub(super) fn position(table: &Table, name: &str) -> Result<usize> {
    let position = table.constraints.iter().position(|constraint| constraint.name == name);
    position
        .ok_or_else(|| error!(UNDEFINED_OBJECT, "constraint \"{name}\" of relation \"{}\" does not exist", table.name))
}

pub(super) fn require_free_name(table: &Table, name: &str) -> Result<()> {
    if table.find_constraint(name).is_some() {
        bail!(DUPLICATE_OBJECT, "constraint \"{name}\" for relation \"{}\" already exists", table.name);
    }
    Ok(())
}

/// Adds the constraints of a new table or column. Keys precede the foreign keys, which may refer to them, and equal
/// keys are merged.
pub(super) fn add_all(cx: &mut Context, table: Oid, given: &[ast::Constraint]) -> Result<()> {
    let mut sorted = given.to_vec();
    sorted.sort_by_key(|constraint| match &constraint.kind {
        ast::ConstraintKind::Check(_) => 0,
        ast::ConstraintKind::Key(key) => 1 + u8::from(!key.primary),
        ast::ConstraintKind::Exclusion(..) => 2,
        ast::ConstraintKind::ForeignKey(_) => 3,
    });
    let mut distinct = Vec::<ast::Constraint>::new();
    for constraint in sorted {
        cx.check_interrupts()?;
        match distinct.iter_mut().find(|earlier| repeats(&constraint, earlier)) {
            Some(earlier) => earlier.name = earlier.name.take().or(constraint.name),
            None => distinct.push(ast::Constraint { not_valid: false, ..constraint }),
        }
    }
    distinct.iter().try_for_each(|constraint| add(cx, lookup::table(cx, table)?, constraint))
}

fn repeats(later: &ast::Constraint, earlier: &ast::Constraint) -> bool {
    let (ast::ConstraintKind::Key(key), ast::ConstraintKind::Key(first)) = (&later.kind, &earlier.kind) else {
        return false;
    };
    later.deferral == earlier.deferral
        && key.columns == first.columns
        && *key == KeyConstraint { primary: false, ..first.clone() }
}

/// Adds a constraint to a stored table.
pub(super) fn add(cx: &mut Context, mut table: Table, given: &ast::Constraint) -> Result<()> {
    let name = |cx: &Context, table: &Table, columns: &str, suffix| {
        given.name.clone().unwrap_or_else(|| names::for_constraint(&cx.schema, table, columns, suffix))
    };
    let (name, kind) = match &given.kind {
        ast::ConstraintKind::Check(expr) => {
            let (check, _) = text::store(cx, expr, Some(&table), Clause::Check, None)?;
            let column = if let [id] = check.columns[..] { &table.column(id).name } else { "" };
            (name(cx, &table, column, "check"), ConstraintKind::Check(check))
        }
        ast::ConstraintKind::Key(key) => add_key(cx, &mut table, given, key)?,
        ast::ConstraintKind::Exclusion(index, operators) => add_exclusion(cx, &mut table, given, index, operators)?,
        ast::ConstraintKind::ForeignKey(key) => {
            let name = name(cx, &table, &key.columns.join("_"), "fkey");
            let key = foreign_key(cx, &table, &name, key)?;
            (name, ConstraintKind::ForeignKey(key))
        }
    };
    require_free_name(&table, &name)?;
    let ((deferrable, initially_deferred), validated) = (flags(given.deferral), !given.not_valid);
    let constraint =
        Constraint { oid: cx.txn.next_oid()?, name, kind, deferrable, initially_deferred, validated, comment: None };
    table.constraints.push(constraint.clone());
    save(cx, table.clone())?;
    if validated { validate_constraint(cx, &table, &constraint) } else { Ok(()) }
}

fn flags(deferral: Deferral) -> (bool, bool) {
    (deferral != Deferral::NotDeferrable, deferral == Deferral::InitiallyDeferred)
}

pub(super) fn require_no_primary_key(table: &Table) -> Result<()> {
    if table.primary_key().is_some() {
        bail!(INVALID_TABLE_DEFINITION, "multiple primary keys for table \"{}\" are not allowed", table.name);
    }
    Ok(())
}

fn add_key(
    cx: &mut Context,
    table: &mut Table,
    given: &ast::Constraint,
    key: &KeyConstraint,
) -> Result<(String, ConstraintKind)> {
    if key.primary {
        require_no_primary_key(table).map_err(|error| error.at(given.pos.0))?;
    }
    let index = match &key.using_index {
        Some(_) if table.is_partitioned() => {
            bail!(FEATURE_NOT_SUPPORTED, "ADD CONSTRAINT USING INDEX is not supported on partitioned tables")
        }
        Some(name) => adopt_index(cx, table, given, name)?,
        None => new_index(cx, table, given, key)?,
    };
    if !key.primary {
        return Ok((index.name, ConstraintKind::Unique { index: index.oid }));
    }
    let nullable: Vec<_> =
        index.keys.iter().filter_map(IndexKey::column).filter(|id| !table.column(*id).not_null).collect();
    validate_not_null(cx, table, &nullable)?;
    table.columns.iter_mut().for_each(|column| column.not_null |= nullable.contains(&column.id));
    Ok((index.name, ConstraintKind::PrimaryKey { index: index.oid }))
}

fn add_exclusion(
    cx: &mut Context,
    table: &mut Table,
    given: &ast::Constraint,
    create: &ast::CreateIndex,
    operators: &[String],
) -> Result<(String, ConstraintKind)> {
    let index = index::define(cx, table, create)?;
    if matches!(index.method, Method::Gin | Method::Brin) {
        bail!(
            FEATURE_NOT_SUPPORTED,
            "access method \"{}\" does not support exclusion constraints",
            index.method.name()
        );
    }
    for (key, symbol) in index.keys.iter().zip(operators) {
        if !key.collation.is_deterministic() {
            bail!(FEATURE_NOT_SUPPORTED, "nondeterministic collations are not supported for exclusion constraints");
        }
        lc_sql_types::resolve_operator(symbol, &[key.ty; 2], cx)?;
        if symbol != "=" && !(index.method.has_classes() && ["&&", "<>", "-|-", "~="].contains(&&**symbol)) {
            bail!(WRONG_OBJECT_TYPE, "operator {symbol} is not commutative, or not one of the index's access method");
        }
    }
    given.name.iter().try_for_each(|name| names::claim(cx, ObjectKind::Index, table.namespace, name))?;
    let (oid, storage, deferrable) = (cx.txn.next_oid()?, cx.txn.create_storage()?, flags(given.deferral).0);
    let index = index::with_layout(Index { oid, storage, deferrable, exclusion: operators.to_vec(), ..index });
    let name = index::attach(cx, table, index, given.name.as_deref(), "excl")?.name.clone();
    Ok((name, ConstraintKind::Exclusion { index: oid }))
}

fn new_index(cx: &mut Context, table: &mut Table, given: &ast::Constraint, key: &KeyConstraint) -> Result<Index> {
    let (noun, suffix) = if key.primary { ("primary key", "pkey") } else { ("unique", "key") };
    let column = |name: &str| {
        let missing = || error!(UNDEFINED_COLUMN, "column \"{name}\" named in key does not exist").at(given.pos.0);
        table.find_column(name).map(|at| &table.columns[at]).ok_or_else(missing)
    };
    let mut keys = Vec::new();
    for (at, name) in key.columns.iter().enumerate() {
        keys.push(index::column_key(cx, column(name)?)?);
        if key.columns[..at].contains(name) {
            return Err(
                error!(DUPLICATE_COLUMN, "column \"{name}\" appears twice in {noun} constraint").at(given.pos.0)
            );
        }
    }
    let include = key.include.iter().map(|name| Ok(column(name)?.id)).collect::<Result<_>>()?;
    if let Some(name) = &given.name {
        names::claim(cx, ObjectKind::Index, table.namespace, name)?;
    }
    let index = Index {
        unique: true,
        nulls_not_distinct: key.nulls_not_distinct,
        deferrable: flags(given.deferral).0,
        options: options::new(&key.options)?,
        ..index::new(cx, keys, include)?
    };
    index::attach(cx, table, index, given.name.as_deref(), suffix).cloned()
}

/// `USING INDEX`.
fn adopt_index(cx: &mut Context, table: &mut Table, given: &ast::Constraint, name: &str) -> Result<Index> {
    let at = adoptable_index(table, name).map_err(|error| error.at(given.pos.0))?;
    let oid = table.indexes[at].oid;
    if let Some(new) = given.name.as_deref().filter(|new| *new != name) {
        rename::rename_index(cx, table.clone(), oid, new)?;
        *table = lookup::table(cx, table.oid)?;
    }
    if flags(given.deferral).0 {
        if table.inherited_from(oid).is_some()
            || cx.schema.references_to(table.oid).any(|(_, _, key)| key.parent_index == oid)
        {
            bail!(
                FEATURE_NOT_SUPPORTED,
                "index \"{name}\" cannot become deferrable, because a foreign key or a parent uses it"
            );
        }
        // The keys of a deferrable index have another form.
        table.indexes[at].deferrable = true;
        rebuild_index(cx, table, at)?;
    }
    Ok(table.indexes[at].clone())
}

fn adoptable_index(table: &Table, name: &str) -> Result<usize> {
    let Some((at, index)) = table.indexes.iter().enumerate().find(|(_, index)| index.name == name) else {
        bail!(UNDEFINED_OBJECT, "index \"{name}\" does not exist on table \"{}\"", table.name);
    };
    if table.constraint_of(index.oid).is_some() {
        bail!(OBJECT_NOT_IN_PREREQUISITE_STATE, "index \"{name}\" is already associated with a constraint");
    }
    if !is_plain_unique(index) || index.keys.iter().any(|key| key.descending || key.nulls_first || key.class.is_some())
    {
        bail!(WRONG_OBJECT_TYPE, "\"{name}\" is not a unique index of all rows, on columns in their default order");
    }
    Ok(at)
}

fn is_plain_unique(index: &Index) -> bool {
    index.unique && index.is_ready() && index.expressions().next().is_none()
}

fn foreign_key(cx: &mut Context, table: &Table, name: &str, given: &ast::ForeignKey) -> Result<ForeignKey> {
    let parent = lookup::open_with(cx, &given.table, LockMode::ShareRowExclusive, Privileges::REFERENCES)?;
    lookup::require_kind(&cx.schema, parent, ObjectKind::Table)?;
    partitioning::lock_tree(cx, parent, LockMode::ShareRowExclusive)?;
    let parent = lookup::table(cx, parent)?;
    let temporary = is_temporary(&cx.schema, table.namespace);
    if parent.namespace != table.namespace && (temporary || is_temporary(&cx.schema, parent.namespace)) {
        let kind = if temporary { "temporary" } else { "permanent" };
        bail!(INVALID_TABLE_DEFINITION, "constraints on {kind} tables may reference only {kind} tables");
    }
    let (columns, mut parent_columns) = (key_columns(table, &given.columns)?, key_columns(&parent, &given.referenced)?);
    let index = referenced_index(&parent, &parent_columns)?;
    if !cx.schema.is_complete(&parent, index.oid) {
        bail!(INVALID_FOREIGN_KEY, "index \"{}\" of the referenced table is missing in a partition", index.name);
    }
    if parent_columns.is_empty() {
        parent_columns.extend(index.keys.iter().filter_map(IndexKey::column));
    }
    if columns.len() != parent_columns.len() {
        bail!(INVALID_FOREIGN_KEY, "number of referencing and referenced columns for foreign key disagree");
    }
    let (on_update, on_delete, match_full) = (action(given.on_update), action(given.on_delete), given.match_full);
    let assigns = !matches!(on_update, Action::Check | Action::Restrict)
        || matches!(on_delete, Action::SetNull | Action::SetDefault);
    if assigns && columns.iter().any(|id| table.column(*id).is_generated()) {
        bail!(SYNTAX_ERROR, "invalid action for foreign key constraint containing generated column");
    }
    let key = ForeignKey {
        columns,
        parent: parent.oid,
        parent_columns,
        parent_index: index.oid,
        match_full,
        on_update,
        on_delete,
    };
    check_key_types(cx, name, table, &parent, &key)?;
    Ok(key)
}

fn key_columns(table: &Table, names: &[String]) -> Result<Vec<ColumnId>> {
    if names.len() > index::COLUMNS_MAX {
        bail!(TOO_MANY_COLUMNS, "cannot have more than {} keys in a foreign key", index::COLUMNS_MAX);
    }
    let id = |name: &String| match table.find_column(name) {
        Some(at) => Ok(table.columns[at].id),
        None => bail!(UNDEFINED_COLUMN, "column \"{name}\" referenced in foreign key constraint does not exist"),
    };
    names.iter().map(id).collect()
}

/// The unique index on exactly these columns, or without columns the primary key.
fn referenced_index<'a>(parent: &'a Table, columns: &[ColumnId]) -> Result<&'a Index> {
    if (1..columns.len()).any(|at| columns[..at].contains(&columns[at])) {
        bail!(INVALID_FOREIGN_KEY, "foreign key referenced-columns list must not contain duplicates");
    }
    let matching = parent.indexes.iter().filter(|index| {
        is_plain_unique(index)
            && index.keys.len() == columns.len()
            && columns.iter().all(|id| index.keys.iter().any(|key| key.column() == Some(*id)))
    });
    let target = format!("referenced table \"{}\"", parent.name);
    match if columns.is_empty() { parent.primary_key() } else { matching.min_by_key(|index| index.deferrable) } {
        Some(index) if !index.deferrable => Ok(index),
        Some(_) => bail!(OBJECT_NOT_IN_PREREQUISITE_STATE, "cannot use a deferrable unique constraint for {target}"),
        None if columns.is_empty() => bail!(UNDEFINED_OBJECT, "there is no primary key for {target}"),
        None => bail!(INVALID_FOREIGN_KEY, "there is no unique constraint matching given keys for {target}"),
    }
}

pub(super) fn check_key_types(cx: &Context, name: &str, child: &Table, parent: &Table, key: &ForeignKey) -> Result<()> {
    let mut pairs =
        key.columns.iter().zip(&key.parent_columns).map(|(from, to)| (child.column(*from), parent.column(*to)));
    let Some((from, to)) = pairs.find(|(from, to)| !can_refer(from.ty, to.ty)) else { return Ok(()) };
    let types = format!("{} and {}", from.ty.display(cx), to.ty.display(cx));
    let detail = format!("Key columns \"{}\" and \"{}\" are of incompatible types: {types}.", from.name, to.name);
    Err(error!(DATATYPE_MISMATCH, "foreign key constraint \"{name}\" cannot be implemented").with_detail(detail))
}

fn action(given: ReferentialAction) -> Action {
    match given {
        ReferentialAction::NoAction => Action::Check,
        ReferentialAction::Restrict => Action::Restrict,
        ReferentialAction::Cascade => Action::Cascade,
        ReferentialAction::SetNull => Action::SetNull,
        ReferentialAction::SetDefault => Action::SetDefault,
    }
}

pub(super) fn validate(cx: &mut Context, mut table: Table, name: &str) -> Result<()> {
    let (at, relation) = (position(&table, name)?, &table.name);
    match &table.constraints[at].kind {
        ConstraintKind::PrimaryKey { .. } | ConstraintKind::Unique { .. } | ConstraintKind::Exclusion { .. } => {
            bail!(
                WRONG_OBJECT_TYPE,
                "constraint \"{name}\" of relation \"{relation}\" is not a foreign key or check constraint"
            );
        }
        _ if table.constraints[at].validated => return Ok(()),
        ConstraintKind::ForeignKey(key) => lookup::with_locks(cx, LockMode::RowShare, |_| Ok(((), vec![key.parent])))?,
        ConstraintKind::Check(_) => {}
    }
    // Tasks see the transaction's other writes once it has changed the schema.
    table.constraints[at].validated = true;
    save(cx, table.clone())?;
    validate_constraint(cx, &table, &table.constraints[at])
}

pub(super) fn set_deferral(cx: &mut Context, mut table: Table, name: &str, deferral: Deferral) -> Result<()> {
    let at = position(&table, name)?;
    let constraint = &mut table.constraints[at];
    if !matches!(constraint.kind, ConstraintKind::ForeignKey(_)) {
        bail!(
            WRONG_OBJECT_TYPE,
            "constraint \"{name}\" of relation \"{}\" is not a foreign key constraint",
            table.name
        );
    }
    (constraint.deferrable, constraint.initially_deferred) = flags(deferral);
    save(cx, table)
}
