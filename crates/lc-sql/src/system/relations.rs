//! The catalogs of relations and their parts.

use std::borrow::Cow;

use lc_sql_syntax::parse_expr;
use lc_sql_txn::StorageId;
use lc_sql_types::{FIRST_USER_OID, Result, Type, Value};

use super::scan::{Rows, array, vector};
use super::{built_in, definition, deparse, names, partitioning, privileges, sizes, types};
use crate::access::{self, Privileges};
use crate::catalog::table_named;
use crate::context::Context;
use crate::schema::{
    Column, ColumnDefault, ColumnId, Constraint, ConstraintKind, Index, IndexKey, KeySource, Object, Oid, Relation,
    Schema, Sequence, Table, is_temporary,
};

pub(super) const PG_TYPE: Oid = 1247;
pub(super) const PG_PROC: Oid = 1255;
pub(super) const PG_TRIGGER: Oid = 2620;
pub(super) const PG_POLICY: Oid = 3256;
pub(super) const PG_EXTENSION: Oid = 3079;
const PG_STATISTIC_EXT: Oid = 3381;
pub(super) const PG_COLLATION: Oid = 3456;
pub(super) const PG_CLASS: Oid = 1259;
pub(super) const PG_CONSTRAINT: Oid = 2606;
pub(super) const PG_NAMESPACE: Oid = 2615;
const COLUMN_ID_BITS: u32 = 11;

/// `relkind`.
pub(super) fn kind(relation: Relation) -> &'static str {
    match relation {
        Relation::Table(table) if table.materialized.is_some() => "m",
        Relation::Table(table) if table.is_partitioned() => "p",
        Relation::Index(table, _) if table.is_partitioned() => "I",
        Relation::Table(_) => "r",
        Relation::View(view) if view.oid < FIRST_USER_OID && table_named(&view.name).is_some_and(|it| !it.is_view) => {
            "r"
        }
        Relation::View(_) => "v",
        Relation::Sequence(_) => "S",
        Relation::Index(..) => "i",
        Relation::Composite(_) => "c",
    }
}

pub(super) fn storage(relation: Relation) -> Option<StorageId> {
    match relation {
        Relation::Table(table) | Relation::Index(table, _) if table.is_partitioned() => None,
        Relation::Table(table) => Some(table.storage),
        Relation::Index(_, index) => Some(index.storage),
        Relation::View(_) | Relation::Sequence(_) | Relation::Composite(_) => None,
    }
}

/// PostgreSQL implements foreign keys as triggers, and psql looks for them only in tables that have triggers.
fn has_triggers(schema: &Schema, table: &Table) -> bool {
    !table.triggers.is_empty()
        || table.constraints.iter().any(|it| it.deferrable || matches!(it.kind, ConstraintKind::ForeignKey(_)))
        || schema.references_to_rows(table.oid).next().is_some()
}

const SEQUENCE_COLUMNS: [(&str, Type); 3] =
    [("last_value", Type::INT8), ("log_cnt", Type::INT8), ("is_called", Type::BOOL)];

pub(super) fn columns(relation: Relation<'_>) -> Result<Cow<'_, [Column]>> {
    Ok(match relation {
        Relation::Table(table) => Cow::from(&table.columns),
        Relation::View(view) => Cow::from(&view.columns),
        Relation::Composite(it) => Cow::from(&it.columns),
        Relation::Index(table, index) => index_columns(table, index)?.into(),
        Relation::Sequence(_) => {
            let columns = SEQUENCE_COLUMNS.into_iter().zip(1..);
            columns.map(|((name, ty), id)| Column { not_null: true, ..Column::new(id, name, ty, -1) }).collect()
        }
    })
}

fn index_columns(table: &Table, index: &Index) -> Result<Vec<Column>> {
    let mut columns: Vec<Column> = Vec::new();
    for (position, id) in index_column_ids(index).enumerate() {
        let (stem, ty, typmod) = match index.keys.get(position) {
            Some(IndexKey { source: KeySource::Expression(key), ty, .. }) => {
                (parse_expr(&key.sql)?.column_name().replace("?column?", "expr"), *ty, -1)
            }
            _ => (table.column(id).name.clone(), table.column(id).ty, table.column(id).typmod),
        };
        let (ty, typmod) = if index.method == crate::schema::Method::Hash { (Type::INT4, -1) } else { (ty, typmod) };
        let mut names = [stem.clone()].into_iter().chain((1..).map(|number| format!("{stem}{number}")));
        let name = names.find(|name| columns.iter().all(|column| column.name != *name)).unwrap_or_default();
        let collation = index.keys.get(position).map(|key| key.collation).unwrap_or_default();
        columns.push(Column { collation, ..Column::new(position as ColumnId + 1, &name, ty, typmod) });
    }
    Ok(columns)
}

/// 0 stands for an expression.
fn index_column_ids(index: &Index) -> impl Iterator<Item = ColumnId> {
    index.keys.iter().map(|key| key.column().unwrap_or(0)).chain(index.include.iter().copied())
}

pub(super) fn constraint_columns(table: &Table, constraint: &Constraint) -> Vec<ColumnId> {
    match &constraint.kind {
        ConstraintKind::Check(check) => check.columns.clone(),
        ConstraintKind::ForeignKey(key) => key.columns.clone(),
        ConstraintKind::PrimaryKey { index }
        | ConstraintKind::Unique { index }
        | ConstraintKind::Exclusion { index } => {
            table.index(*index).iter().flat_map(|index| &index.keys).map(|key| key.column().unwrap_or(0)).collect()
        }
    }
}

pub(super) fn is_identity(schema: &Schema, sequence: &Sequence) -> bool {
    let default = sequence.owned_by.and_then(|(table, id)| Some(&schema.table(table)?.column(id).default));
    matches!(default, Some(ColumnDefault::Identity { sequence: oid, .. }) if *oid == sequence.oid)
}

pub(super) fn namespaces(rows: &mut Rows) -> Result<()> {
    for (oid, name, owner) in names::namespaces(&rows.cx.schema) {
        let owner = rows.cx.schema.namespace(oid).map_or(owner, |namespace| rows.cx.session.owner_of(namespace));
        row! { rows; oid: oid, nspname: name, nspowner: rows.owner(owner), nspacl: privileges::acl(rows.cx, oid) }
    }
    Ok(())
}

pub(super) fn class(rows: &mut Rows, relation: Relation) -> Result<()> {
    let (schema, kind) = (&rows.cx.schema, kind(relation));
    let (table, method, width, options): (_, _, _, &[String]) = match relation {
        Relation::Table(table) => (Some(table), built_in::HEAP, table.last_column.into(), &table.options),
        Relation::Index(_, index) => (None, index.method.oid(), index_column_ids(index).count(), &index.options),
        Relation::View(view) => (None, 0, view.columns.len(), &view.options),
        Relation::Composite(it) => (None, 0, it.columns.len(), &[]),
        Relation::Sequence(_) => (None, 0, SEQUENCE_COLUMNS.len(), &[]),
    };
    let count =
        table.filter(|table| !table.is_partitioned()).map(|table| sizes::row_count(rows.cx, table)).transpose()?;
    let checks =
        table.iter().flat_map(|table| &table.constraints).filter(|it| matches!(it.kind, ConstraintKind::Check(_)));
    row! { rows;
        oid: relation.oid(), relname: relation.name(), relnamespace: relation.namespace(),
        reltype: schema.object(relation.oid()).and_then(Object::as_type).map_or(0, Type::oid),
        relowner: rows.owner(rows.cx.session.owner_of(relation.header())), relam: if kind == "p" { 0 } else { method },
        relfilenode: storage(relation).map_or(0, |storage| storage.0 as Oid),
        reltuples: count.map_or(-1.0, |count| f64::from(count as f32)),
        relhasindex: table.is_some_and(|table| !table.indexes.is_empty()),
        relpersistence: if is_temporary(schema, relation.namespace()) { "t" } else { "p" },
        relkind: kind, relnatts: width as i16, relchecks: checks.count() as i16, relhasrules: matches!(kind, "v" | "m"),
        relhastriggers: table.is_some_and(|table| has_triggers(schema, table))
            || matches!(relation, Relation::View(view) if !view.triggers.is_empty()),
        relhassubclass: partitioning::has_partitions(schema, relation),
        relrowsecurity: table.is_some_and(|table| table.security.is_enabled),
        relforcerowsecurity: table.is_some_and(|table| table.security.is_forced),
        relispopulated: table.and_then(|table| table.materialized.as_ref()).is_none_or(|it| it.is_populated),
        relreplident: table.map_or("n", |_| "d"), relispartition: partitioning::parent(relation).is_some(),
        relacl: privileges::acl(rows.cx, relation.oid()),
        reloptions: (!options.is_empty()).then(|| array(options.iter().map(String::as_str))),
        relpartbound: table.and_then(|table| partitioning::bound_tree(table)),
    }
    Ok(())
}

pub(super) fn attributes(rows: &mut Rows, relation: Relation) -> Result<()> {
    let columns = columns(relation)?;
    let last =
        if let Relation::Table(table) = relation { table.last_column } else { columns.last().map_or(0, |it| it.id) };
    let is_inherited = matches!(relation, Relation::Table(table) if table.partition_of.is_some());
    let mut columns = columns.iter().peekable();
    for id in 1..=last {
        let Some(column) = columns.next_if(|column| column.id == id) else {
            row! { rows;
                attrelid: relation.oid(), attname: format!("........pg.dropped.{id}........"), attlen: 4,
                attnum: i32::from(id), attcacheoff: -1, atttypmod: -1, attbyval: true, attalign: "i", attstorage: "p",
                attisdropped: true, attislocal: true,
            }
            continue;
        };
        let ((by_value, alignment, storage), declared) = (types::layout(column.ty), column.declared());
        let identity = match column.default {
            ColumnDefault::Identity { always: true, .. } => "a",
            ColumnDefault::Identity { always: false, .. } => "d",
            _ => "",
        };
        row! { rows;
            attrelid: relation.oid(), attname: &*column.name, atttypid: declared.named().oid(), attstattarget: -1,
            attlen: column.ty.length(), attnum: i32::from(id), attndims: i32::from(column.ty.is_array()),
            attcacheoff: -1, atttypmod: declared.named_typmod(), attbyval: by_value, attalign: alignment, attstorage: storage,
            attnotnull: column.not_null, atthasdef: column.expression().is_some(), attidentity: identity,
            attgenerated: if column.is_generated() { "s" } else { "" }, attislocal: !is_inherited,
            attinhcount: i32::from(is_inherited),
            attcollation: types::collation(column.ty, column.collation),
            attacl: privileges::column_acl(rows.cx, relation.oid(), column.id),
        }
    }
    Ok(())
}

/// Defaults have no oids of their own.
pub(super) fn default_oid(table: &Table, column: ColumnId) -> Oid {
    table.oid << COLUMN_ID_BITS | Oid::from(column)
}

/// The tables that can have a default with this oid, which lacks the top bits of theirs.
pub(super) fn tables_of_default(schema: &Schema, oid: Oid) -> impl Iterator<Item = Oid> {
    let last = schema.objects().next_back().map_or(0, |object| object.header().oid);
    (oid >> COLUMN_ID_BITS..=last).step_by(1 << (Oid::BITS - COLUMN_ID_BITS))
}

pub(super) fn defaults(rows: &mut Rows, table: &Table) -> Result<()> {
    for column in &table.columns {
        if let Some(tree) = definition::default_tree(rows.cx, column)? {
            let oid = default_oid(table, column.id);
            row! { rows; oid: oid, adrelid: table.oid, adnum: i32::from(column.id), adbin: tree }
        }
    }
    Ok(())
}

pub(super) fn index(rows: &mut Rows, table: &Table) -> Result<()> {
    for index in &table.indexes {
        let keys = || index.keys.iter();
        let computed = index.expressions().take(keys().filter(|key| key.column().is_none()).count());
        row! { rows;
            indexrelid: index.oid, indrelid: table.oid, indnatts: index_column_ids(index).count() as i16,
            indnkeyatts: index.keys.len() as i16, indisunique: index.unique,
            indnullsnotdistinct: index.nulls_not_distinct, indisprimary: table.primary_key().is_some_and(|key| key.oid == index.oid),
            indisexclusion: !index.exclusion.is_empty(), indimmediate: !index.deferrable,
            // pg_dump would leave out an index that is not valid, although its definition still holds.
            indisvalid: index.is_ready() && rows.cx.schema.is_complete(table, index.oid),
            indcheckxmin: !index.has_current_entries(),
            indisready: index.phase > crate::schema::IndexPhase::DeleteOnly, indislive: true, indkey: vector(index_column_ids(index).map(i32::from)),
            indcollation: vector(keys().map(|key| types::collation(key.ty, key.collation))),
            indclass: vector(keys().map(|key| built_in::operator_class(index, key))),
            indoption: vector(keys().map(|key| i32::from(key.descending) + 2 * i32::from(key.nulls_first))),
            indexprs: definition::tree(computed), indpred: definition::tree(&index.predicate),
        }
    }
    Ok(())
}

pub(super) fn constraints(rows: &mut Rows, object: &Object) -> Result<()> {
    let table = match object {
        Object::Table(table) => table,
        Object::Domain(domain) => return types::checks(rows, domain),
        _ => return Ok(()),
    };
    let numbers = |ids: &[ColumnId]| (!ids.is_empty()).then(|| array(ids.iter().map(|&id| i32::from(id))));
    for constraint in &table.constraints {
        let (kind, index, foreign, check) = match &constraint.kind {
            ConstraintKind::Check(check) => ("c", 0, None, Some(check)),
            ConstraintKind::PrimaryKey { index } => ("p", *index, None, None),
            ConstraintKind::Unique { index } => ("u", *index, None, None),
            ConstraintKind::Exclusion { index } => ("x", *index, None, None),
            ConstraintKind::ForeignKey(key) => ("f", key.parent_index, Some(key), None),
        };
        let inherited = table.inherited_from(constraint.oid);
        row! { rows;
            oid: constraint.oid, conname: &*constraint.name, connamespace: table.namespace, contype: kind,
            condeferrable: constraint.deferrable, condeferred: constraint.initially_deferred,
            convalidated: constraint.validated, conrelid: table.oid, conindid: index,
            conparentid: inherited.filter(|_| check.is_none()).unwrap_or(0), confrelid: foreign.map_or(0, |key| key.parent),
            confupdtype: foreign.map_or(" ", |key| definition::action(key.on_update).0),
            confdeltype: foreign.map_or(" ", |key| definition::action(key.on_delete).0),
            confmatchtype: foreign.map_or(" ", |key| if key.match_full { "f" } else { "s" }),
            conislocal: inherited.is_none(), coninhcount: i32::from(inherited.is_some()),
            connoinherit: check.is_none() && inherited.is_none(), conkey: numbers(&constraint_columns(table, constraint)),
            confkey: foreign.and_then(|key| numbers(&key.parent_columns)), conbin: definition::tree(check),
        }
    }
    Ok(())
}

pub(super) fn sequence(rows: &mut Rows, relation: Relation) -> Result<()> {
    let Relation::Sequence(sequence) = relation else { return Ok(()) };
    row! { rows;
        seqrelid: sequence.oid, seqtypid: sequence.ty.oid(), seqstart: sequence.start, seqincrement: sequence.increment,
        seqmax: sequence.max, seqmin: sequence.min, seqcache: sequence.cache, seqcycle: sequence.cycle,
    }
    Ok(())
}

/// In PostgreSQL, a view's query and dependencies belong to a rule. Here the rule has the view's oid.
pub(super) fn rule(rows: &mut Rows, relation: Relation) -> Result<()> {
    if matches!(kind(relation), "v" | "m") {
        let oid = relation.oid();
        row! { rows; oid: oid, rulename: "_RETURN", ev_class: oid, ev_type: "1", ev_enabled: "O", is_instead: true }
    }
    Ok(())
}

/// The catalog that has an object's own row.
pub(super) fn catalog_of(object: &Object) -> Oid {
    match object {
        Object::Namespace(_) => PG_NAMESPACE,
        Object::Enum(_) | Object::Domain(_) | Object::Composite(_) => PG_TYPE,
        Object::Function(_) => PG_PROC,
        Object::Extension(_) => PG_EXTENSION,
        Object::Statistics(_) => PG_STATISTIC_EXT,
        Object::Collation(_) => PG_COLLATION,
        Object::Table(_) | Object::View(_) | Object::Sequence(_) | Object::Regions(_) => PG_CLASS,
    }
}

pub(super) fn comments(rows: &mut Rows, object: &Object) -> Result<()> {
    let mut add = |oid: Oid, class: Oid, column: ColumnId, comment: &Option<String>| {
        if let Some(text) = comment {
            row! { rows; objoid: oid, classoid: class, objsubid: i32::from(column), description: &**text }
        }
        Ok(())
    };
    let class = catalog_of(object);
    if let Object::Table(table) = object {
        table.indexes.iter().try_for_each(|index| add(index.oid, PG_CLASS, 0, &index.comment))?;
    }
    object.constraints().iter().try_for_each(|it| add(it.oid, PG_CONSTRAINT, 0, &it.comment))?;
    object.triggers().iter().try_for_each(|it| add(it.oid, PG_TRIGGER, 0, &it.comment))?;
    object.policies().iter().try_for_each(|it| add(it.oid, PG_POLICY, 0, &it.comment))?;
    add(object.header().oid, class, 0, &object.header().comment)?;
    object.columns().iter().try_for_each(|column| add(object.header().oid, PG_CLASS, column.id, &column.comment))
}

pub(super) fn table_summary(rows: &mut Rows, relation: Relation) -> Result<()> {
    if matches!(kind(relation), "r" | "p") {
        let (header, table) = (relation.header(), rows.cx.schema.table(relation.oid()));
        row! { rows;
            schemaname: rows.namespace(header.namespace), tablename: &*header.name, tableowner: rows.cx.session.owner_of(header),
            hasindexes: table.is_some_and(|table| !table.indexes.is_empty()), hasrules: false,
            hastriggers: table.is_some_and(|table| has_triggers(&rows.cx.schema, table)),
            rowsecurity: table.is_some_and(|table| table.security.is_enabled),
        }
    }
    Ok(())
}

pub(super) fn view_summary(rows: &mut Rows, relation: Relation) -> Result<()> {
    let (Relation::View(view), "v") = (relation, kind(relation)) else { return Ok(()) };
    row! { rows;
        schemaname: rows.namespace(view.namespace), viewname: &*view.name, viewowner: rows.cx.session.owner_of(view),
        definition: deparse::view(rows.cx, view.oid, false)?,
    }
    Ok(())
}

pub(super) fn materialized_summary(rows: &mut Rows, table: &Table) -> Result<()> {
    let Some(materialized) = &table.materialized else { return Ok(()) };
    row! { rows;
        schemaname: rows.namespace(table.namespace), matviewname: &*table.name,
        matviewowner: rows.cx.session.owner_of(table), hasindexes: !table.indexes.is_empty(),
        ispopulated: materialized.is_populated, definition: deparse::view(rows.cx, table.oid, false)?,
    }
    Ok(())
}

pub(super) fn index_summary(rows: &mut Rows, table: &Table) -> Result<()> {
    for index in &table.indexes {
        row! { rows;
            schemaname: rows.namespace(table.namespace), tablename: &*table.name, indexname: &*index.name,
            indexdef: definition::index(rows.cx, index.oid, 0, false)?,
        }
    }
    Ok(())
}

/// NULL until the sequence has been used, and for a user who may not read it.
pub(super) fn last_value(cx: &Context, sequence: &Sequence) -> Result<Value> {
    if !access::holds(cx, sequence.oid, Privileges::SELECT | Privileges::USAGE) {
        return Ok(Value::Null);
    }
    let state = crate::sequence::state(cx.txn, sequence)?;
    Ok(state.is_called.then_some(state.value).into())
}

pub(super) fn sequence_summary(rows: &mut Rows, relation: Relation) -> Result<()> {
    let Relation::Sequence(sequence) = relation else { return Ok(()) };
    row! { rows;
        schemaname: rows.namespace(sequence.namespace), sequencename: &*sequence.name, sequenceowner: rows.cx.session.owner_of(sequence),
        data_type: sequence.ty.oid(), start_value: sequence.start, min_value: sequence.min, max_value: sequence.max,
        increment_by: sequence.increment, cycle: sequence.cycle, cache_size: sequence.cache,
        last_value: last_value(rows.cx, sequence)?,
    }
    Ok(())
}
