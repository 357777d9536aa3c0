//! Defines columns, and changes their defaults, identities and nullability.

use lc_sql_syntax::ast::{ColumnAction, ColumnDef, Expr, ExprKind, Identity, Literal, TypeName};
use lc_sql_syntax::parse_expr;
use lc_sql_txn::LockMode;
use lc_sql_types::{Coercion, Error, Result, SqlState, Type, Value, Volatility, bail, can_cast};

use super::dependency::Item;
use super::{collation, drop, locality, lookup, save, sequence, skip_missing, text, without_position};
use crate::bind::resolve_declared;
use crate::context::Context;
use crate::expr::{Clause, RowExpr};
use crate::schema::{Column, ColumnDefault, ColumnId, Declared, Object, Table, find_column};
use crate::state::RowsRead;
use crate::statement::Plan;
use crate::table::{bind_default, require_nothing_restricted, rewrite, validate_not_null};

/// Dropped columns count too, as in PostgreSQL.
const COLUMNS_MAX: ColumnId = 1600;

/// The names of PostgreSQL's system columns.
const RESERVED: [&str; 6] = ["tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"];

pub(super) fn require_free_name(relation: &str, columns: &[Column], name: &str) -> Result<()> {
    if RESERVED.contains(&name) {
        bail!(DUPLICATE_COLUMN, "column name \"{name}\" conflicts with a system column name");
    }
    if columns.iter().any(|column| column.name == name) {
        bail!(DUPLICATE_COLUMN, "column \"{name}\" of relation \"{relation}\" already exists");
    }
    Ok(())
}

/// Checks a column that is to follow `columns`.
fn check_new(columns: &[Column], column: &Column) -> Result<()> {
    if column.id > COLUMNS_MAX {
        bail!(TOO_MANY_COLUMNS, "tables can have at most {COLUMNS_MAX} columns");
    }
    if columns.iter().any(|other| other.name == column.name) {
        bail!(DUPLICATE_COLUMN, "column \"{}\" specified more than once", column.name);
    }
    require_storable(&column.name, column.ty)
}

pub(super) fn require_storable(name: &str, ty: Type) -> Result<()> {
    if ty.is_pseudo() {
        bail!(INVALID_TABLE_DEFINITION, "column \"{name}\" has pseudo-type {ty}");
    }
    Ok(())
}

/// Appends a column without a default, and returns its position.
pub(super) fn push(
    table: &mut Table,
    name: &str,
    Declared { ty, typmod, domain }: Declared,
    not_null: bool,
) -> Result<usize> {
    let column = Column { not_null, domain, ..Column::new(table.last_column + 1, name, ty, typmod) };
    check_new(&table.columns, &column)?;
    require_free_name(&table.name, &[], name)?;
    table.last_column = column.id;
    table.columns.push(column);
    Ok(table.columns.len() - 1)
}

/// Appends a column with the name, type and collation of another, and returns its position.
pub(super) fn push_like(table: &mut Table, model: &Column) -> Result<usize> {
    let at = push(table, &model.name, model.declared(), model.not_null)?;
    table.columns[at].collation = model.collation;
    Ok(at)
}

/// The columns for a query's output, of which the first ones get other names. Locks their types.
pub(super) fn of_query(cx: &mut Context, plan: &Plan, names: &[String]) -> Result<Vec<Column>> {
    let mut columns = Vec::new();
    for ((output, derivation), id) in plan.columns.iter().flatten().zip(&plan.collations).zip(1..) {
        let mut column = Column::new(id, names.get(columns.len()).unwrap_or(&output.name), output.ty, output.typmod);
        let origin = cx
            .schema
            .object(output.table)
            .into_iter()
            .flat_map(Object::columns)
            .find(|it| it.id as i16 == output.attribute);
        column.domain = origin.filter(|it| it.ty == output.ty).and_then(|it| it.domain);
        column.collation = collation::inherited(cx, *derivation)?;
        check_new(&columns, &column)?;
        columns.push(column);
    }
    if names.len() > columns.len() {
        bail!(SYNTAX_ERROR, "too many column names were specified");
    }
    let types: Vec<_> =
        columns.iter().filter_map(|it| lookup::definition_of(&cx.schema, it.declared().named())).collect();
    lookup::with_locks(cx, LockMode::AccessShare, |cx| {
        match types.iter().find(|oid| cx.schema.object(**oid).is_none()) {
            Some(oid) => bail!(UNDEFINED_OBJECT, "type with OID {oid} does not exist"),
            None => Ok(((), types.clone())),
        }
    })?;
    Ok(columns)
}

/// Resolves and locks the type of a column.
pub(super) fn lock_type(cx: &mut Context, name: &TypeName) -> Result<Declared> {
    lookup::lock_declared(cx, |cx| resolve_declared(cx, name))
}

fn serial_type(name: &TypeName) -> Option<Type> {
    match (&name.name.schema, &*name.name.name) {
        (None, "smallserial" | "serial2") => Some(Type::INT2),
        (None, "serial" | "serial4") => Some(Type::INT4),
        (None, "bigserial" | "serial8") => Some(Type::INT8),
        _ => None,
    }
}

/// Appends a column. Its default is a second step, because a generated column can refer to later ones.
pub(super) fn declare(cx: &mut Context, table: &mut Table, definition: &ColumnDef) -> Result<usize> {
    let ColumnDef { name, ty, collation, not_null, default, identity, generated, hidden: _ } = definition;
    let Some(serial) = serial_type(ty) else {
        let at = push(table, &name.name, lock_type(cx, ty)?, *not_null || identity.is_some())?;
        let of_domain = table.columns[at].domain.and_then(|it| cx.schema.domain(it)).map(|it| it.value.collation);
        let written = collation::written(cx, collation.as_ref(), table.columns[at].ty)?;
        table.columns[at].collation = of_domain.filter(|_| collation.is_none()).unwrap_or(written);
        return Ok(at);
    };
    if ty.array {
        return Err(Error::unsupported("an array of serial").at(ty.name.pos.0));
    }
    if default.is_some() || identity.is_some() || generated.is_some() {
        bail!(
            SYNTAX_ERROR,
            "multiple default values specified for column \"{}\" of table \"{}\"",
            name.name,
            table.name
        );
    }
    collation::written(cx, collation.as_ref(), serial)?;
    push(table, &name.name, Declared { typmod: serial.typmod(&ty.modifiers)?, ..serial.into() }, true)
}

pub(super) fn define_default(cx: &mut Context, table: &mut Table, at: usize, definition: &ColumnDef) -> Result<()> {
    table.columns[at].hidden = definition.hidden;
    let column = &table.columns[at];
    table.columns[at].default = if serial_type(&definition.ty).is_some() {
        let sequence = sequence::create_owned(cx, table, column, &[])?;
        default(cx, column, Some(&parse_expr(&format!("nextval('{sequence}'::regclass)"))?))?
    } else if let Some(definition) = &definition.identity {
        identity(cx, table, column, definition)?
    } else if let Some(expr) = &definition.generated {
        generated(cx, table, column, expr)?
    } else {
        default(cx, column, definition.default.as_ref())?
    };
    Ok(())
}

pub(super) fn default(cx: &mut Context, column: &Column, expr: Option<&Expr>) -> Result<ColumnDefault> {
    // `DEFAULT NULL` overrides the default of a domain.
    let Some(expr) = expr.filter(|expr| expr.kind != ExprKind::Literal(Literal::Null) || column.domain.is_some())
    else {
        return Ok(ColumnDefault::Null);
    };
    let found = RowExpr::bind(cx, expr, None, Clause::Default, None)?.ty();
    if !matches!(expr.kind, ExprKind::Literal(Literal::String(_) | Literal::Null))
        && !can_cast(found, column.ty, Coercion::Assignment)
    {
        let (name, ty, found) = (&column.name, column.ty.display(cx), found.display(cx));
        bail!(DATATYPE_MISMATCH, "column \"{name}\" is of type {ty} but default expression is of type {found}");
    }
    Ok(ColumnDefault::Expression(text::store(cx, expr, None, Clause::Default, Some((column.ty, column.typmod)))?.0))
}

pub(super) fn generated(cx: &mut Context, table: &Table, column: &Column, expr: &Expr) -> Result<ColumnDefault> {
    Ok(ColumnDefault::Generated(
        text::store(cx, expr, Some(table), Clause::Generated, Some((column.ty, column.typmod)))?.0,
    ))
}

pub(super) fn identity(cx: &mut Context, table: &Table, column: &Column, identity: &Identity) -> Result<ColumnDefault> {
    let sequence = sequence::create_owned(cx, table, column, &identity.options)?;
    Ok(ColumnDefault::Identity { sequence, always: identity.always })
}

/// The columns from which generated columns are computed.
pub(super) fn generation_inputs(table: &Table) -> impl Iterator<Item = &Column> {
    table.columns.iter().filter_map(Column::expression).flat_map(|it| &it.columns).map(|id| table.column(*id))
}

pub(super) fn check_generated(table: &Table) -> Result<()> {
    if let Some(Column { name, .. }) = generation_inputs(table).find(|column| column.is_generated()) {
        bail!(INVALID_OBJECT_DEFINITION, "cannot use generated column \"{name}\" in column generation expression");
    }
    Ok(())
}

/// `ADD COLUMN`. The rows are rewritten only if their values can differ.
pub(super) fn add(cx: &mut Context, mut table: Table, definition: &ColumnDef) -> Result<()> {
    let at = declare(cx, &mut table, definition)?;
    define_default(cx, &mut table, at, definition).map_err(without_position)?;
    check_generated(&table)?;
    fill_last(cx, table)
}

/// Stores a table whose last column is new.
pub(super) fn fill_last(cx: &mut Context, mut table: Table) -> Result<()> {
    let at = table.columns.len() - 1;
    match bind_default(cx, &table, &table.columns[at])? {
        Some(value) if table.columns[at].is_generated() || value.volatility() == Volatility::Volatile => {
            let change = cx.schema.default_sql(&table.columns[at]).map(|sql| (at, sql));
            rewrite(cx, &table.clone(), &mut table, change.as_slice())?;
        }
        value => {
            let column = &mut table.columns[at];
            column.missing = value.map(|value| evaluate(cx, &value)).transpose()?.unwrap_or_default();
            if column.not_null && column.missing.is_null() {
                validate_not_null(cx, &table, &[table.last_column])?;
            }
        }
    }
    super::user_type::validate_column(cx, &table, &table.columns[at])?;
    save(cx, table)
}

/// A view expands its `*` each time that it is read.
fn is_seen_by_view(cx: &Context, table: &Table, id: ColumnId) -> bool {
    let mut views = cx.schema.users_of(table.oid).filter_map(Object::view_query);
    views.any(|view| view.source_name(table.oid, id).is_some())
}

/// `ALTER COLUMN`, except for a change of the type.
pub(super) fn alter(cx: &mut Context, mut table: Table, name: &str, action: &ColumnAction) -> Result<()> {
    let at = find_column(&table.name, &table.columns, name)?;
    let (old, mut new) = (&table.columns[at], table.columns[at].clone());
    let problem =
        |state, problem| Error::new(state, format!("column \"{name}\" of relation \"{}\" {problem}", table.name));
    let wrong_state = |text| problem(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, text);
    match (action, &old.default) {
        (ColumnAction::SetDefault(_) | ColumnAction::SetNotNull(false), ColumnDefault::Identity { .. }) => {
            return Err(problem(SqlState::SYNTAX_ERROR, "is an identity column"));
        }
        (ColumnAction::SetDefault(_), ColumnDefault::Generated(_)) => {
            return Err(problem(SqlState::SYNTAX_ERROR, "is a generated column"));
        }
        (ColumnAction::SetDefault(expr), _) => new.default = default(cx, old, expr.as_ref())?,
        (ColumnAction::SetHidden(hidden), _) if *hidden != old.hidden && is_seen_by_view(cx, &table, old.id) => {
            return Err(problem(SqlState::FEATURE_NOT_SUPPORTED, "cannot change its visibility while a view reads it"));
        }
        (ColumnAction::SetHidden(hidden), _) => new.hidden = *hidden,
        (ColumnAction::SetNotNull(not_null), _) => {
            if !not_null {
                locality::require_other_column(&table, old.id)?;
                let parent = table.parent().and_then(|oid| cx.schema.table(oid));
                if parent.is_some_and(|it| it.columns[it.position_of(&table, old.id)].not_null) {
                    bail!(INVALID_TABLE_DEFINITION, "column \"{name}\" is marked NOT NULL in parent table");
                }
            }
            if !not_null
                && table.primary_key().is_some_and(|index| index.keys.iter().any(|key| key.column() == Some(old.id)))
            {
                bail!(INVALID_TABLE_DEFINITION, "column \"{name}\" is in a primary key");
            }
            validate_not_null(cx, &table, (*not_null && !old.not_null).then_some(old.id).as_slice())?;
            new.not_null = *not_null;
        }
        (ColumnAction::AddIdentity(_), _) if !old.not_null => {
            return Err(wrong_state("must be declared NOT NULL before identity can be added"));
        }
        (ColumnAction::AddIdentity(definition), ColumnDefault::Null) => {
            new.default = identity(cx, &table, old, definition)?
        }
        (ColumnAction::AddIdentity(_), ColumnDefault::Identity { .. }) => {
            return Err(wrong_state("is already an identity column"));
        }
        (ColumnAction::AddIdentity(_), _) => return Err(wrong_state("already has a default value")),
        (ColumnAction::SetIdentity { always: given, options }, &ColumnDefault::Identity { sequence, always }) => {
            sequence::alter(cx, sequence, options)?;
            new.default = ColumnDefault::Identity { sequence, always: given.unwrap_or(always) };
        }
        (ColumnAction::SetIdentity { .. }, _) => return Err(wrong_state("is not an identity column")),
        (ColumnAction::DropIdentity { .. }, ColumnDefault::Identity { sequence, .. }) => {
            drop::drop_items(cx, &[Item::whole(*sequence)], false)?;
            new.default = ColumnDefault::Null;
        }
        (ColumnAction::DropIdentity { if_exists }, _) => {
            skip_missing(cx, *if_exists, wrong_state("is not an identity column"))?
        }
        (ColumnAction::DropExpression { .. }, ColumnDefault::Generated(_)) => new.default = ColumnDefault::Null,
        (ColumnAction::DropExpression { if_exists }, _) => {
            skip_missing(cx, *if_exists, wrong_state("is not a stored generated column"))?
        }
        (ColumnAction::Tune, _) => return Ok(()),
        (ColumnAction::SetType { .. }, _) => return Err(Error::internal("a type change has no phase of its own")),
    }
    table.columns[at] = new;
    save(cx, table)
}

/// Computes a value that becomes part of a definition.
pub(super) fn evaluate(cx: &mut Context, expr: &RowExpr) -> Result<Value> {
    // Stored code cannot pass its variables to DDL, so only the rows that the expression itself reads count.
    let earlier = cx.session.reads.replace_rows(RowsRead::default());
    let value = expr.eval(cx, &[]);
    let allowed = require_nothing_restricted(cx);
    cx.session.reads.replace_rows(earlier);
    allowed.and(value)
}
