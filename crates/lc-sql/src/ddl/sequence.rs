//! `CREATE SEQUENCE`, `ALTER SEQUENCE`, and the sequences of serial and identity columns.

use lc_sql_syntax::ast::{Name, ObjectKind, SequenceOption};
use lc_sql_txn::{LockMode, SequenceState};
use lc_sql_types::{Error, Result, Type, bail};

use super::{lookup, names, save};
use crate::bind::resolve_type;
use crate::context::Context;
use crate::schema::{Column, ColumnDefault, ColumnId, Header, Object, Oid, Schema, Sequence, Table, find_column};

pub(super) fn create(
    cx: &mut Context,
    name: &Name,
    temporary: bool,
    if_not_exists: bool,
    options: &[SequenceOption],
) -> Result<()> {
    let Some(header) = names::new_relation(cx, name, temporary, if_not_exists)? else { return Ok(()) };
    define(cx, header, Type::INT8, None, options)
}

/// Creates the sequence of a serial or identity column.
pub(super) fn create_owned(
    cx: &mut Context,
    table: &Table,
    column: &Column,
    options: &[SequenceOption],
) -> Result<Oid> {
    require_identity_type(column.ty)?;
    let (mut name, mut others) = (None, Vec::new());
    for option in options {
        match option {
            SequenceOption::Name(given) => name = Some(&given.name),
            SequenceOption::As(_) | SequenceOption::OwnedBy(_) => {
                bail!(SYNTAX_ERROR, "conflicting or redundant options")
            }
            other => others.push(other.clone()),
        }
    }
    let name = match name {
        Some(name) => names::claim(cx, ObjectKind::Sequence, table.namespace, name).map(|()| name.clone())?,
        None => names::for_relation(cx, table, &column.name, "seq")?,
    };
    let header =
        Header { owner: table.owner.clone(), owner_key: table.owner_key, ..names::header(cx, table.namespace, &name)? };
    let oid = header.oid;
    define(cx, header, column.ty, Some((table.oid, column.id)), &others)?;
    Ok(oid)
}

pub(super) fn require_identity_type(ty: Type) -> Result<()> {
    if !ty.is_integer() {
        bail!(INVALID_PARAMETER_VALUE, "identity column type must be smallint, integer, or bigint");
    }
    Ok(())
}

fn define(
    cx: &mut Context,
    header: Header,
    ty: Type,
    owned_by: Option<(Oid, ColumnId)>,
    options: &[SequenceOption],
) -> Result<()> {
    let storage = cx.txn.create_storage()?;
    let mut sequence =
        Sequence { header, storage, ty, start: 1, increment: 1, min: 1, max: 1, cache: 1, cycle: false, owned_by };
    let restart = apply(cx, &mut sequence, true, options)?;
    store(cx, sequence, restart)
}

pub(super) fn alter(cx: &mut Context, oid: Oid, options: &[SequenceOption]) -> Result<()> {
    lookup::with_locks(cx, LockMode::ShareRowExclusive, |_| Ok(((), vec![oid])))?;
    let Object::Sequence(old) = lookup::object(cx, oid)? else { return Err(Error::internal("a sequence is missing")) };
    let mut sequence = Sequence::clone(&old);
    let restart = apply(cx, &mut sequence, false, options)?;
    if let [SequenceOption::OwnedBy(_)] = options {
        return save(cx, sequence);
    }
    let state = restart.map_or_else(|| crate::sequence::state(cx.txn, &old), Ok)?;
    sequence.storage = cx.txn.create_storage()?;
    cx.txn.drop_storage(old.storage)?;
    store(cx, sequence, Some(state))
}

/// The options that give another sequence the same values.
pub(super) fn options_of(sequence: &Sequence) -> [SequenceOption; 6] {
    [
        SequenceOption::Increment(sequence.increment),
        SequenceOption::MinValue(Some(sequence.min)),
        SequenceOption::MaxValue(Some(sequence.max)),
        SequenceOption::Start(sequence.start),
        SequenceOption::Cache(sequence.cache),
        SequenceOption::Cycle(sequence.cycle),
    ]
}

fn limits(ty: Type) -> Result<(i64, i64)> {
    Ok(match ty {
        Type::INT2 => (i16::MIN.into(), i16::MAX.into()),
        Type::INT4 => (i32::MIN.into(), i32::MAX.into()),
        Type::INT8 => (i64::MIN, i64::MAX),
        _ => bail!(INVALID_PARAMETER_VALUE, "sequence type must be smallint, integer, or bigint"),
    })
}

/// Applies options, and returns the position that `RESTART` asks for.
fn apply(
    cx: &mut Context,
    sequence: &mut Sequence,
    is_new: bool,
    options: &[SequenceOption],
) -> Result<Option<SequenceState>> {
    let (old_min, old_max) = limits(sequence.ty)?;
    for option in options {
        if let SequenceOption::As(name) = option {
            sequence.ty = resolve_type(cx, name)?.0;
        }
    }
    let (type_min, type_max) = limits(sequence.ty)?;
    // None stands for the default, which depends on the other options. A limit of the type follows the type.
    let mut min = (!is_new).then_some(if sequence.min == old_min { type_min } else { sequence.min });
    let mut max = (!is_new).then_some(if sequence.max == old_max { type_max } else { sequence.max });
    let (mut start, mut restart) = ((!is_new).then_some(sequence.start), None);
    for option in options {
        match option {
            SequenceOption::As(_) => {}
            SequenceOption::Increment(value) => sequence.increment = *value,
            SequenceOption::MinValue(value) => min = *value,
            SequenceOption::MaxValue(value) => max = *value,
            SequenceOption::Start(value) => start = Some(*value),
            SequenceOption::Restart(value) => restart = Some(*value),
            SequenceOption::Cache(value) => sequence.cache = *value,
            SequenceOption::Cycle(value) => sequence.cycle = *value,
            SequenceOption::OwnedBy(owner) => sequence.owned_by = find_owner(cx, sequence, owner.as_ref())?,
            SequenceOption::Name(_) => bail!(SYNTAX_ERROR, "invalid sequence option SEQUENCE NAME"),
        }
    }
    let ascends = sequence.increment > 0;
    sequence.min = min.unwrap_or(if ascends { 1 } else { type_min });
    sequence.max = max.unwrap_or(if ascends { type_max } else { -1 });
    sequence.start = start.unwrap_or(if ascends { sequence.min } else { sequence.max });
    Ok(restart.map(|value| SequenceState { value: value.unwrap_or(sequence.start), is_called: false }))
}

fn find_owner(
    cx: &mut Context,
    sequence: &Sequence,
    owner: Option<&(Name, String)>,
) -> Result<Option<(Oid, ColumnId)>> {
    if is_identity(&cx.schema, sequence) {
        bail!(FEATURE_NOT_SUPPORTED, "cannot change ownership of identity sequence");
    }
    let Some((name, column)) = owner else { return Ok(None) };
    let table = lookup::open_table(cx, name, LockMode::AccessShare)?;
    if table.namespace != sequence.namespace {
        bail!(OBJECT_NOT_IN_PREREQUISITE_STATE, "sequence must be in same schema as table it is linked to");
    }
    Ok(Some((table.oid, table.columns[find_column(&table.name, &table.columns, column)?].id)))
}

/// Checks and stores a sequence that has new storage.
fn store(cx: &mut Context, sequence: Sequence, state: Option<SequenceState>) -> Result<()> {
    let Sequence { ty, start, increment, min, max, cache, .. } = sequence;
    let (type_min, type_max) = limits(ty)?;
    if increment == 0 {
        bail!(INVALID_PARAMETER_VALUE, "INCREMENT must not be zero");
    }
    for (name, value) in [("MAXVALUE", max), ("MINVALUE", min)] {
        if !(type_min..=type_max).contains(&value) {
            bail!(INVALID_PARAMETER_VALUE, "{name} ({value}) is out of range for sequence data type {ty}");
        }
    }
    if min >= max {
        bail!(INVALID_PARAMETER_VALUE, "MINVALUE ({min}) must be less than MAXVALUE ({max})");
    }
    for (name, value) in [("START", start), ("RESTART", state.map_or(start, |state| state.value))] {
        if value < min {
            bail!(INVALID_PARAMETER_VALUE, "{name} value ({value}) cannot be less than MINVALUE ({min})");
        }
        if value > max {
            bail!(INVALID_PARAMETER_VALUE, "{name} value ({value}) cannot be greater than MAXVALUE ({max})");
        }
    }
    if cache <= 0 {
        bail!(INVALID_PARAMETER_VALUE, "CACHE ({cache}) must be greater than zero");
    }
    if let Some(state) = state.filter(|state| state.is_called || state.value != start) {
        cx.txn.set_sequence(sequence.storage, state)?;
    }
    save(cx, sequence)
}

pub(super) fn is_identity(schema: &Schema, sequence: &Sequence) -> bool {
    let column = sequence.owned_by.and_then(|(table, id)| Some(schema.table(table)?.column(id)));
    column.is_some_and(|it| matches!(it.default, ColumnDefault::Identity { sequence: oid, .. } if oid == sequence.oid))
}

/// Locks and returns the sequences that a table's columns own.
pub(super) fn lock_owned(cx: &mut Context, table: Oid) -> Result<Vec<Oid>> {
    lookup::with_locks(cx, LockMode::AccessExclusive, |cx| {
        let is_owned = |object: &&Object| match object {
            Object::Sequence(it) => it.owned_by.is_some_and(|(owner, _)| owner == table),
            _ => false,
        };
        let oids: Vec<_> = cx.schema.users_of(table).filter(is_owned).map(|object| object.header().oid).collect();
        Ok((oids.clone(), oids))
    })
}
