//! The statements that change the schema.
//!
//! DDL always works on the latest schema. Until its transaction ends, it locks each object that it changes in the mode
//! that PostgreSQL takes, each name that it takes, and, as a reader, each object that a new definition depends on.
//! Unrelated DDL therefore runs concurrently. A lock for a change covers every partition in which writers lock the
//! object. Statements on regions, which PostgreSQL lacks, take `Exclusive`, so they do not wait for readers.

mod alter;
mod collation;
mod column;
mod constraint;
mod create_table;
mod dependency;
mod drop;
mod enum_type;
mod extension;
mod index;
mod locality;
mod lookup;
pub(crate) mod lost_disks;
mod materialized;
mod member;
mod names;
mod namespace;
pub(crate) mod online_index;
mod options;
mod partitioning;
mod placement;
mod policy;
mod region_plan;
mod region_schema;
mod reindex;
mod rename;
pub(crate) mod restore;
mod retype;
mod rights;
mod routine;
mod sequence;
mod text;
mod trigger;
mod user_type;
mod view;
pub(crate) mod zone;

use lc_sql_syntax::ast::{AlterAction, Ddl, ObjectKind};
use lc_sql_types::{Error, Result, SqlState, bail};

pub(crate) use locality::notice_unrestricted_tables;
pub(crate) use lookup::{lock_tables, vacuum};
pub(crate) use namespace::{drop_at_commit, drop_temporary};
pub(crate) use partitioning::rehash::{rehash, tables_with_md5_hashes};
pub(crate) use region_plan::{RegionPlan, check_first_regions};
pub(crate) use reindex::repair_index;
pub(crate) use routine::BodyChecker;
pub(crate) use routine::{find_changeable as find_routine, set_public};

use crate::access;
use crate::context::Context;
use crate::schema::{Object, written_since};
use crate::state::Use;

/// `None` is the current user.
fn named_owner(cx: &Context, name: &lc_sql_syntax::ast::RoleName) -> Option<String> {
    (*name != lc_sql_syntax::ast::RoleName::CurrentUser).then(|| cx.session.role_named(name))
}

/// Executes a statement, and returns its command tag.
pub(crate) fn execute(cx: &mut Context, ddl: &Ddl) -> Result<String> {
    lookup::refresh(cx)?;
    refuse_in_empty_template(cx)?;
    let earlier_writes = cx.txn.schema_version(&cx.snapshot)?.own;
    let (verb, kind, outcome) = match ddl {
        Ddl::CreateSchema { name, if_not_exists, owner } => {
            let owner = named_owner(cx, owner);
            ("CREATE", ObjectKind::Schema, namespace::create(cx, name, *if_not_exists, owner.as_deref()))
        }
        Ddl::CreateTable(create) => ("CREATE", ObjectKind::Table, create_table::create(cx, create)),
        Ddl::CreateTableAs(create) => return create_from_query(cx, create),
        Ddl::Refresh { name, concurrently, with_data } => {
            ("REFRESH", ObjectKind::MaterializedView, materialized::refresh(cx, name, *concurrently, *with_data))
        }
        Ddl::CreateIndex(create) => ("CREATE", ObjectKind::Index, index::create(cx, create)),
        Ddl::CreateSequence { name, if_not_exists, temporary, options } => {
            ("CREATE", ObjectKind::Sequence, sequence::create(cx, name, *temporary, *if_not_exists, options))
        }
        Ddl::CreateView(create) => ("CREATE", ObjectKind::View, view::create(cx, create)),
        Ddl::CreateEnum { name, labels } => ("CREATE", ObjectKind::Type, enum_type::create(cx, name, labels)),
        Ddl::CreateComposite { name, columns } => {
            ("CREATE", ObjectKind::Type, user_type::create_composite(cx, name, columns))
        }
        Ddl::CreateDomain(create) => ("CREATE", ObjectKind::Domain, user_type::create_domain(cx, create)),
        Ddl::CreateExtension { name, if_not_exists, schema } => {
            ("CREATE", ObjectKind::Extension, extension::create(cx, name, *if_not_exists, schema.as_deref()))
        }
        Ddl::CreateStatistics { name, if_not_exists, columns, table } => {
            ("CREATE", ObjectKind::Statistics, extension::create_statistics(cx, name, *if_not_exists, columns, table))
        }
        Ddl::CreateCollation { name, if_not_exists, source } => {
            ("CREATE", ObjectKind::Collation, collation::create(cx, name, *if_not_exists, source))
        }
        Ddl::CreateFunction(it) if it.is_procedure => ("CREATE", ObjectKind::Procedure, routine::create(cx, it)),
        Ddl::CreateFunction(create) => ("CREATE", ObjectKind::Function, routine::create(cx, create)),
        Ddl::CreateAggregate(create) => ("CREATE", ObjectKind::Aggregate, routine::create_aggregate(cx, create)),
        Ddl::CreateTrigger(create) => ("CREATE", ObjectKind::Trigger, trigger::create(cx, create)),
        Ddl::CreatePolicy(given) => ("CREATE", ObjectKind::Policy, policy::create(cx, given)),
        Ddl::AlterPolicy(given) => ("ALTER", ObjectKind::Policy, policy::alter(cx, given)),
        Ddl::AlterRoutine { kind, name, action: action @ AlterAction::Comment(_) } => {
            return routine::alter(cx, *kind, name, action).map(|()| "COMMENT".to_owned());
        }
        Ddl::AlterRoutine { kind, name, action } => ("ALTER", *kind, routine::alter(cx, *kind, name, action)),
        Ddl::DropRoutines { kind, names, if_exists, cascade } => {
            ("DROP", *kind, routine::drop_named(cx, *kind, names, *if_exists, *cascade))
        }
        Ddl::RenameMember { kind, table, from, to } => ("ALTER", *kind, member::rename(cx, *kind, table, from, to)),
        Ddl::DropMember { kind, table, name, if_exists } => {
            ("DROP", *kind, member::drop_named(cx, *kind, table, name, *if_exists))
        }
        Ddl::Alter { kind, name, if_exists, actions } => {
            ("ALTER", *kind, alter::alter(cx, *kind, name, *if_exists, actions))
        }
        Ddl::Drop { kind, names, if_exists, cascade, concurrently: _ } => {
            ("DROP", *kind, drop::drop_named(cx, *kind, names, *if_exists, *cascade))
        }
        Ddl::Truncate { tables, restart_identity, cascade } => {
            ("TRUNCATE", ObjectKind::Table, drop::truncate(cx, tables, *restart_identity, *cascade))
        }
        Ddl::Reindex { scope, name, concurrently: _ } => {
            return reindex::reindex(cx, *scope, name).map(|()| "REINDEX".to_owned());
        }
        Ddl::RestoreTable { .. } => return Err(Error::internal("RESTORE needs several transactions")),
        Ddl::Comment { kind, name, member, text } => {
            return alter::comment(cx, *kind, name, member.as_deref(), text.clone()).map(|()| "COMMENT".to_owned());
        }
    };
    outcome.and_then(|()| placement::check_changed(&cx.schema, &written_since(cx.txn, earlier_writes)?))?;
    Ok(format!("{verb} {}", noun(kind).to_uppercase()))
}

fn create_from_query(cx: &mut Context, create: &lc_sql_syntax::ast::CreateTableAs) -> Result<String> {
    let (rows, tag) = match create.is_view {
        true => (materialized::create(cx, create)?, "CREATE MATERIALIZED VIEW"),
        false => (create_table::create_as(cx, create)?, "CREATE TABLE AS"),
    };
    Ok(rows.map_or_else(|| tag.to_owned(), |rows| format!("SELECT {rows}")))
}

fn noun(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Schema => "schema",
        ObjectKind::Table => "table",
        ObjectKind::Index => "index",
        ObjectKind::Sequence => "sequence",
        ObjectKind::View => "view",
        ObjectKind::Type => "type",
        ObjectKind::Domain => "domain",
        ObjectKind::Extension => "extension",
        ObjectKind::Statistics => "statistics",
        ObjectKind::Collation => "collation",
        ObjectKind::Function => "function",
        ObjectKind::Procedure => "procedure",
        ObjectKind::Aggregate => "aggregate",
        ObjectKind::Routine => "routine",
        ObjectKind::Trigger => "trigger",
        ObjectKind::Policy => "policy",
        ObjectKind::MaterializedView => "materialized view",
        ObjectKind::Column => "column",
        ObjectKind::Constraint => "constraint",
    }
}

/// Stores an object that the transaction has created or locked.
fn save(cx: &mut Context, object: impl Into<Object>) -> Result<()> {
    cx.check_interrupts()?;
    let object = object.into();
    if matches!(
        object,
        Object::Function(_)
            | Object::Composite(_)
            | Object::Domain(_)
            | Object::Extension(_)
            | Object::Statistics(_)
            | Object::Collation(_)
    ) {
        cx.txn.require_format(lc_sql_txn::Format::Level15, "this kind of object")?;
    }
    require_idle(cx, &object)?;
    user_type::check_row_type(&cx.schema, &object)?;
    if let Object::Table(table) = &object {
        materialized::check(table)?;
        partitioning::check(table)?;
        access::note(cx, table, table.partitions, Use::Write);
    }
    if cx.schema.object(object.header().oid).is_none() {
        crate::grants::grant_defaults(cx, &object)?;
    }
    cx.session.schemas.write(cx.txn, &mut cx.schema, object.header().oid, Some(object))
}

/// Stored code may not change a table under the statement that has called it.
fn require_idle(cx: &Context, object: &Object) -> Result<()> {
    if let Object::Table(table) = object
        && cx.session.code.plans.iter().any(|plan| plan.uses(&cx.schema, table.oid))
    {
        bail!(
            OBJECT_IN_USE,
            "cannot change \"{}\" because it is being used by active queries in this session",
            table.name
        );
    }
    Ok(())
}

/// With `IF NOT EXISTS`, the error about a duplicate is only a notice.
fn skip_duplicate(cx: &mut Context, if_not_exists: bool, error: Error) -> Result<()> {
    if !if_not_exists {
        return Err(error);
    }
    cx.session.notice(Error::new(error.state, format!("{}, skipping", error.message)));
    Ok(())
}

/// With `IF EXISTS`, the error about a missing object is only a notice.
fn skip_missing(cx: &mut Context, if_exists: bool, mut error: Error) -> Result<()> {
    if if_exists {
        error.state = SqlState::SUCCESSFUL_COMPLETION;
    }
    skip_duplicate(cx, if_exists, error)
}

/// PostgreSQL reports no position for most errors in DDL.
fn without_position(mut error: Error) -> Error {
    error.position = None;
    error
}

/// An earlier release let users create a database of this name, so one that has objects stays usable.
fn refuse_in_empty_template(cx: &Context) -> Result<()> {
    if cx.session.database.name == crate::EMPTY_TEMPLATE && cx.schema.objects().len() <= 1 {
        let hint = "Create another database, and name it in CREATE DATABASE ... TEMPLATE.";
        return Err(lc_sql_types::Error::unsupported("a change of template1").with_hint(hint));
    }
    Ok(())
}
