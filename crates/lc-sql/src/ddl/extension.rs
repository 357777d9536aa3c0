//! `CREATE EXTENSION` and `CREATE STATISTICS`. Their objects have little more than a name.

use lc_sql_syntax::ast::{Expr, Name, ObjectKind};
use lc_sql_txn::LockMode;
use lc_sql_types::{Result, Type, error};

use super::{lookup, names, namespace, rights, save, skip_duplicate};
use crate::access::Privileges;
use crate::context::Context;
use crate::expr::{Clause, RowExpr};
use crate::schema::{Extension, Object, PG_CATALOG, Statistics};
use crate::system::{EXTENSIONS, PLPGSQL};

pub(super) fn create(cx: &mut Context, name: &str, if_not_exists: bool, schema: Option<&str>) -> Result<()> {
    let Some((_, _, comment)) = EXTENSIONS.iter().find(|it| it.0 == name) else {
        let known = EXTENSIONS.map(|it| it.0).join(", ");
        return Err(error!(FEATURE_NOT_SUPPORTED, "extension \"{name}\" is not available")
            .with_hint(format!("Lightcone has {known}.")));
    };
    let exists = |cx: &Context| name == PLPGSQL || cx.schema.extension(name).is_some();
    if !exists(cx) {
        rights::require_in_database(cx, Privileges::CREATE, "extensions")?;
        names::lock(cx, PG_CATALOG, name)?;
    }
    if exists(cx) {
        return skip_duplicate(cx, if_not_exists, error!(DUPLICATE_OBJECT, "extension \"{name}\" already exists"));
    }
    let namespace = if schema == Some("pg_catalog") {
        PG_CATALOG
    } else {
        namespace::for_new(cx, &Name::new(schema, name), false)?
    };
    for ty in Type::BUILT_IN.iter().filter(|ty| ty.extension() == Some(name)) {
        names::claim(cx, ObjectKind::Type, namespace, ty.name())?;
    }
    let mut header = names::header(cx, namespace, name)?;
    header.comment = Some((*comment).to_owned());
    save(cx, Extension { header })
}

pub(super) fn create_statistics(
    cx: &mut Context,
    name: &Name,
    if_not_exists: bool,
    columns: &[Expr],
    table: &Name,
) -> Result<()> {
    let table = lookup::open_table(cx, table, LockMode::ShareUpdateExclusive)?;
    columns.iter().try_for_each(|it| RowExpr::bind(cx, it, Some(&table), Clause::IndexKey, None).map(drop))?;
    let namespace = namespace::for_new(cx, name, false)?;
    names::lock(cx, namespace, &name.name)?;
    if cx.schema.others_named(&name.name).any(|it| matches!(it, Object::Statistics(it) if it.namespace == namespace)) {
        let error = error!(DUPLICATE_OBJECT, "statistics object \"{}\" already exists", name.name);
        return skip_duplicate(cx, if_not_exists, error);
    }
    let header = names::header(cx, namespace, &name.name)?;
    save(cx, Statistics { header, table: table.oid })
}
