//! The views of the SQL standard.

use lc_sql_syntax::ast::{Event, Expr, ExprKind};
use lc_sql_syntax::parse_query;
use lc_sql_types::{Collation, Result, Type};

use super::scan::Rows;
use super::{built_in, definition, deparse, names, relations, types};
use crate::schema::{
    Column, ColumnDefault, Constraint, ConstraintKind, Object, Relation, Sequence, Table, is_temporary,
};

pub(super) fn yes_or_no(condition: bool) -> &'static str {
    if condition { "YES" } else { "NO" }
}

pub(super) fn schemata(rows: &mut Rows) -> Result<()> {
    for (_, name, owner) in names::namespaces(&rows.cx.schema) {
        row! { rows; catalog_name: rows.database(), schema_name: name, schema_owner: owner }
    }
    Ok(())
}

pub(super) fn built_in_routines(rows: &mut Rows) -> Result<()> {
    for (procedure, oid, namespace) in built_in::available(&rows.cx.schema) {
        let result = if procedure.result.category() == 'A' { "ARRAY".to_owned() } else { procedure.result.to_string() };
        row! { rows;
            specific_catalog: rows.database(), specific_schema: rows.namespace(namespace),
            specific_name: format!("{}_{oid}", procedure.name), routine_catalog: rows.database(),
            routine_schema: rows.namespace(namespace), routine_name: &*procedure.name,
            routine_type: (!procedure.is_aggregate()).then_some("FUNCTION"), data_type: result,
            routine_body: "EXTERNAL", external_language: "INTERNAL",
        }
    }
    Ok(())
}

pub(super) fn table(rows: &mut Rows, relation: Relation) -> Result<()> {
    let kind = match relations::kind(relation) {
        "r" | "p" | "v" if is_temporary(&rows.cx.schema, relation.namespace()) => "LOCAL TEMPORARY",
        "r" | "p" => "BASE TABLE",
        "v" => "VIEW",
        _ => return Ok(()),
    };
    row! { rows;
        table_catalog: rows.database(), table_schema: rows.namespace(relation.namespace()), table_name: relation.name(),
        table_type: kind, is_insertable_into: yes_or_no(is_writable(relation)), is_typed: "NO",
    }
    Ok(())
}

pub(super) fn view(rows: &mut Rows, relation: Relation) -> Result<()> {
    let (Relation::View(view), "v") = (relation, relations::kind(relation)) else { return Ok(()) };
    let writable = yes_or_no(is_writable(relation));
    let by_trigger = |event| yes_or_no(view.triggers.iter().any(|it| it.for_each_row && it.events.contains(&event)));
    row! { rows;
        table_catalog: rows.database(), table_schema: rows.namespace(view.namespace), table_name: &*view.name,
        view_definition: deparse::view(rows.cx, view.oid, false)?,
        check_option: view.option("check_option").unwrap_or("none").to_uppercase(), is_updatable: writable,
        is_insertable_into: writable, is_trigger_updatable: by_trigger(Event::Update),
        is_trigger_deletable: by_trigger(Event::Delete), is_trigger_insertable_into: by_trigger(Event::Insert),
    }
    Ok(())
}

pub(super) fn sequence(rows: &mut Rows, relation: Relation) -> Result<()> {
    if let Relation::Sequence(sequence) = relation
        && !relations::is_identity(&rows.cx.schema, sequence)
    {
        row! { rows;
            sequence_catalog: rows.database(), sequence_schema: rows.namespace(sequence.namespace),
            sequence_name: &*sequence.name, data_type: sequence.ty.to_string(),
            numeric_precision: 8 * sequence.ty.length(), numeric_precision_radix: 2, numeric_scale: 0,
            start_value: sequence.start.to_string(), minimum_value: sequence.min.to_string(),
            maximum_value: sequence.max.to_string(), increment: sequence.increment.to_string(),
            cycle_option: yes_or_no(sequence.cycle),
        }
    }
    Ok(())
}

/// A type modifier in the standard's terms.
#[derive(Default)]
struct Measures {
    characters: Option<i32>,
    bytes: Option<i32>,
    precision: Option<i32>,
    radix: Option<i32>,
    scale: Option<i32>,
    second_digits: Option<i32>,
    interval_fields: Option<String>,
}

fn measures(ty: Type, typmod: i32) -> Measures {
    let (none, modifiers) = (Measures::default(), ty.modifiers(typmod));
    let (first, second) = (modifiers.first().copied(), modifiers.get(1).copied());
    match ty {
        Type::TEXT | Type::VARCHAR | Type::BPCHAR => {
            Measures { characters: first, bytes: Some(first.map_or(1 << 30, |characters| 4 * characters)), ..none }
        }
        Type::INT2 | Type::INT4 | Type::INT8 => {
            Measures { precision: Some(8 * i32::from(ty.length())), radix: Some(2), scale: Some(0), ..none }
        }
        Type::FLOAT4 => Measures { precision: Some(24), radix: Some(2), ..none },
        Type::FLOAT8 => Measures { precision: Some(53), radix: Some(2), ..none },
        Type::NUMERIC => Measures { precision: first, radix: Some(10), scale: second, ..none },
        Type::DATE => Measures { second_digits: Some(0), ..none },
        Type::TIME | Type::TIMETZ | Type::TIMESTAMP | Type::TIMESTAMPTZ => {
            Measures { second_digits: first.or(Some(6)), ..none }
        }
        Type::INTERVAL => {
            let interval_fields = ty.format(typmod).strip_prefix("interval ").map(str::to_uppercase);
            Measures { second_digits: Some((typmod & 0xffff).min(6)), interval_fields, ..none }
        }
        _ => none,
    }
}

pub(super) fn data_type(ty: Type) -> String {
    match ty {
        ty if ty.element().is_some() => "ARRAY".to_owned(),
        ty if ty.definition().is_some() || ty.extension().is_some() => "USER-DEFINED".to_owned(),
        ty => ty.to_string(),
    }
}

pub(super) fn domain(rows: &mut Rows, object: &Object) -> Result<()> {
    let Object::Domain(domain) = object else { return Ok(()) };
    let (value, size) = (&domain.value, measures(domain.value.ty, domain.value.typmod));
    let (namespace, name) = types::internal_name(&rows.cx.schema, value.ty);
    let default =
        definition::default_tree(rows.cx, value)?.map(|tree| definition::print_tree(rows.cx, &tree, 0, false));
    row! { rows;
        domain_catalog: rows.database(), domain_schema: rows.namespace(domain.namespace), domain_name: &*domain.name,
        data_type: data_type(value.ty), character_maximum_length: size.characters, character_octet_length: size.bytes,
        numeric_precision: size.precision, numeric_precision_radix: size.radix, numeric_scale: size.scale,
        datetime_precision: size.second_digits, interval_type: size.interval_fields, domain_default: default.transpose()?,
        udt_catalog: rows.database(), udt_schema: rows.namespace(namespace), udt_name: name, dtd_identifier: "1",
    }
    Ok(())
}

fn aggregates(expr: &Expr) -> bool {
    let is_aggregate =
        |name: &str| built_in::PROCEDURES.iter().any(|it| it.name == name && (it.is_aggregate() || it.returns_set()));
    matches!(&expr.kind, ExprKind::Call(call) if call.over.is_some() || is_aggregate(&call.name.name))
        || expr.children().into_iter().any(aggregates)
}

/// `pg_relation_is_updatable`: 4 for `UPDATE`, 8 for `INSERT` and 16 for `DELETE`.
pub(super) fn writable_events(relation: Relation, with_triggers: bool) -> i32 {
    let triggers = if let (Relation::View(view), true) = (relation, with_triggers) { &view.triggers[..] } else { &[] };
    let has = |event| is_writable(relation) || triggers.iter().any(|it| it.for_each_row && it.events.contains(&event));
    [(Event::Update, 4), (Event::Insert, 8), (Event::Delete, 16)]
        .into_iter()
        .filter(|it| has(it.0))
        .map(|it| it.1)
        .sum()
}

/// Whether statements can change the relation without a trigger.
fn is_writable(relation: Relation) -> bool {
    writable_columns(relation).is_some()
}

/// If it is writable, whether each column of a view is one of its table. It is empty for a table.
fn writable_columns(relation: Relation) -> Option<Vec<bool>> {
    let Relation::View(view) = relation else { return matches!(relation, Relation::Table(_)).then(Vec::new) };
    let query = parse_query(&view.query.sql).ok()?;
    let items = crate::bind::simple_parts(&query)?.1.items.iter();
    items.map(|it| (!aggregates(&it.expr)).then_some(matches!(it.expr.kind, ExprKind::Column(_)))).collect()
}

pub(super) fn columns(rows: &mut Rows, relation: Relation) -> Result<()> {
    let (Relation::Table(_) | Relation::View(_)) = relation else { return Ok(()) };
    let (cx, writable) = (rows.cx, writable_columns(relation));
    for (at, column) in relations::columns(relation)?.iter().enumerate() {
        if !crate::access::is_visible(cx, relation.oid(), Some(column.id)) {
            continue;
        }
        let tree = definition::default_tree(cx, column)?;
        let text = tree.map(|tree| definition::print_tree(cx, &tree, relation.oid(), false)).transpose()?;
        let (default, generation) = if column.is_generated() { (None, text) } else { (text, None) };
        let (identity, sequence) = match column.default {
            ColumnDefault::Identity { sequence, always } => (Some(always), cx.schema.sequence(sequence)),
            _ => (None, None),
        };
        let option = |get: fn(&Sequence) -> i64| sequence.map(|sequence| get(sequence).to_string());
        let domain = column.domain.filter(|ty| !ty.is_array()).map(|ty| types::internal_name(&cx.schema, ty));
        let not_null = column.not_null
            || domain.is_some()
                && column.domain.and_then(|ty| cx.schema.domain(ty)).is_some_and(|it| it.value.not_null);
        let (type_namespace, type_name) = types::internal_name(&cx.schema, column.ty);
        let size = measures(column.ty, column.typmod);
        let collation = Some(column.collation.or(Collation::of_type(column.ty))).filter(|it| *it != Collation::DEFAULT);
        let collation = collation.map(|it| cx.schema.name_of_collation(it));
        row! { rows;
            table_catalog: rows.database(), table_schema: rows.namespace(relation.namespace()),
            table_name: relation.name(), column_name: &*column.name, ordinal_position: i32::from(column.id),
            column_default: default, is_nullable: yes_or_no(!not_null), data_type: data_type(column.ty),
            character_maximum_length: size.characters, character_octet_length: size.bytes,
            numeric_precision: size.precision, numeric_precision_radix: size.radix, numeric_scale: size.scale,
            datetime_precision: size.second_digits, interval_type: size.interval_fields,
            collation_catalog: collation.map(|_| rows.database()), collation_schema: collation.and_then(|it| rows.namespace(it.0)),
            collation_name: collation.map(|it| it.1), domain_catalog: domain.as_ref().map(|_| rows.database()),
            domain_schema: domain.as_ref().and_then(|it| rows.namespace(it.0)), domain_name: domain.map(|it| it.1),
            udt_catalog: rows.database(), udt_schema: rows.namespace(type_namespace), udt_name: type_name,
            dtd_identifier: column.id.to_string(), is_self_referencing: "NO",
            is_identity: yes_or_no(identity.is_some()),
            identity_generation: identity.map(|always| if always { "ALWAYS" } else { "BY DEFAULT" }),
            identity_start: option(|it| it.start), identity_increment: option(|it| it.increment),
            identity_maximum: option(|it| it.max), identity_minimum: option(|it| it.min),
            identity_cycle: yes_or_no(sequence.is_some_and(|sequence| sequence.cycle)),
            is_generated: if column.is_generated() { "ALWAYS" } else { "NEVER" }, generation_expression: generation,
            is_updatable: yes_or_no(writable.as_ref().is_some_and(|it| it.get(at) != Some(&false))),
        }
    }
    Ok(())
}

/// The standard regards `NOT NULL` as a check, which needs a name.
fn not_null_checks(table: &Table) -> impl Iterator<Item = (String, &Column)> {
    let columns = table.columns.iter().filter(|column| column.not_null);
    columns.map(|column| (format!("{}_{}_{}_not_null", table.namespace, table.oid, column.id), column))
}

pub(super) fn constraints(rows: &mut Rows, table: &Table) -> Result<()> {
    let (database, namespace) = (rows.database(), rows.namespace(table.namespace));
    let declared = table.constraints.iter().map(|constraint| (constraint.name.clone(), Some(constraint)));
    for (name, constraint) in declared.chain(not_null_checks(table).map(|(name, _)| (name, None))) {
        let (kind, unique) = match constraint.map(|constraint| &constraint.kind) {
            Some(ConstraintKind::PrimaryKey { .. }) => ("PRIMARY KEY", None),
            Some(ConstraintKind::Unique { index }) => ("UNIQUE", table.index(*index)),
            Some(ConstraintKind::ForeignKey(_)) => ("FOREIGN KEY", None),
            Some(ConstraintKind::Exclusion { .. }) => continue,
            Some(ConstraintKind::Check(_)) | None => ("CHECK", None),
        };
        row! { rows;
            constraint_catalog: database, constraint_schema: namespace, constraint_name: name,
            table_catalog: database, table_schema: namespace, table_name: &*table.name, constraint_type: kind,
            is_deferrable: yes_or_no(constraint.is_some_and(|it| it.deferrable)),
            initially_deferred: yes_or_no(constraint.is_some_and(|it| it.initially_deferred)), enforced: "YES",
            nulls_distinct: unique.map(|index| yes_or_no(!index.nulls_not_distinct)),
        }
    }
    Ok(())
}

pub(super) fn checks(rows: &mut Rows, table: &Table) -> Result<()> {
    let mut checks =
        Vec::from_iter(not_null_checks(table).map(|(name, it)| (name, format!("{} IS NOT NULL", it.name))));
    for constraint in &table.constraints {
        if let Some(clause) = definition::constraint(rows.cx, table, constraint, false)?.strip_prefix("CHECK ") {
            checks.push((constraint.name.clone(), clause.to_owned()));
        }
    }
    for (name, clause) in checks {
        row! { rows;
            constraint_catalog: rows.database(), constraint_schema: rows.namespace(table.namespace),
            constraint_name: name, check_clause: clause,
        }
    }
    Ok(())
}

pub(super) fn key_columns(rows: &mut Rows, table: &Table) -> Result<()> {
    let (schema, database, namespace) = (&rows.cx.schema, rows.database(), rows.namespace(table.namespace));
    let is_key = |it: &&Constraint| !matches!(it.kind, ConstraintKind::Check(_) | ConstraintKind::Exclusion { .. });
    for constraint in table.constraints.iter().filter(is_key) {
        let in_parent = |position: usize| {
            let ConstraintKind::ForeignKey(key) = &constraint.kind else { return None };
            let index = schema.table(key.parent)?.index(key.parent_index)?;
            index.keys.iter().position(|part| part.column() == Some(key.parent_columns[position]))
        };
        for (position, id) in relations::constraint_columns(table, constraint).into_iter().enumerate() {
            row! { rows;
                constraint_catalog: database, constraint_schema: namespace, constraint_name: &*constraint.name,
                table_catalog: database, table_schema: namespace, table_name: &*table.name,
                column_name: &*table.column(id).name, ordinal_position: position as i32 + 1,
                position_in_unique_constraint: in_parent(position).map(|position| position as i32 + 1),
            }
        }
    }
    Ok(())
}

pub(super) fn constraint_columns(rows: &mut Rows, table: &Table) -> Result<()> {
    for constraint in &table.constraints {
        let (used, ids) = match &constraint.kind {
            ConstraintKind::ForeignKey(key) => (&**definition::parent(rows.cx, key)?, key.parent_columns.clone()),
            ConstraintKind::Exclusion { .. } => continue,
            _ => (table, relations::constraint_columns(table, constraint)),
        };
        for id in ids {
            row! { rows;
                table_catalog: rows.database(), table_schema: rows.namespace(used.namespace), table_name: &*used.name,
                column_name: &*used.column(id).name, constraint_catalog: rows.database(),
                constraint_schema: rows.namespace(table.namespace), constraint_name: &*constraint.name,
            }
        }
    }
    Ok(())
}

pub(super) fn foreign_keys(rows: &mut Rows, table: &Table) -> Result<()> {
    for (constraint, key) in table.foreign_keys() {
        let parent = definition::parent(rows.cx, key)?;
        let unique = parent.constraint_of(key.parent_index);
        row! { rows;
            constraint_catalog: rows.database(), constraint_schema: rows.namespace(table.namespace),
            constraint_name: &*constraint.name, unique_constraint_catalog: unique.map(|_| rows.database()),
            unique_constraint_schema: unique.and(rows.namespace(parent.namespace)),
            unique_constraint_name: unique.map(|unique| &*unique.name),
            match_option: if key.match_full { "FULL" } else { "NONE" },
            update_rule: definition::action(key.on_update).1, delete_rule: definition::action(key.on_delete).1,
        }
    }
    Ok(())
}
