//! `CREATE POLICY` and `ALTER POLICY`.

use std::sync::Arc;

use lc_sql_syntax::ast::{self, Expr, FromItem, Grantee, ObjectKind, Privilege, QueryBody};
use lc_sql_syntax::parse_query;
use lc_sql_txn::LockMode;
use lc_sql_types::{Error, Result, bail};

use super::{lookup, member, names, save, text, view};
use crate::context::Context;
use crate::schema::{Header, Object, Policy, Table, View};

pub(super) fn create(cx: &mut Context, given: &ast::Policy) -> Result<()> {
    let mut table = lookup::open_table(cx, &given.table, LockMode::AccessExclusive)?;
    let Err(at) = table.security.policies.binary_search_by(|it| it.name.cmp(&given.name)) else {
        return Err(member::duplicate(ObjectKind::Policy, &given.name, &table.name));
    };
    let policy = Policy {
        oid: cx.txn.next_oid()?,
        name: given.name.clone(),
        is_restrictive: given.is_restrictive,
        command: given.command,
        roles: Vec::new(),
        using: None,
        check: None,
        comment: None,
    };
    table.security.policies.insert(at, policy);
    define(cx, table, at, given)
}

pub(super) fn alter(cx: &mut Context, given: &ast::Policy) -> Result<()> {
    let table = lookup::open_table(cx, &given.table, LockMode::AccessExclusive)?;
    member::find(&Object::from(table.clone()), ObjectKind::Policy, &given.name)?;
    let at = table.security.policies.partition_point(|it| it.name < given.name);
    define(cx, table, at, given)
}

/// Sets the parts that the statement has.
fn define(cx: &mut Context, mut table: Table, at: usize, given: &ast::Policy) -> Result<()> {
    let mut policy = table.security.policies[at].clone();
    match (policy.command, &given.using, &given.check) {
        (Some(Privilege::Select | Privilege::Delete), _, Some(_)) => {
            bail!(SYNTAX_ERROR, "WITH CHECK cannot be applied to SELECT or DELETE")
        }
        (Some(Privilege::Insert), Some(_), _) => bail!(SYNTAX_ERROR, "only WITH CHECK expression allowed for INSERT"),
        _ => {}
    }
    let role = |it: &Grantee| if let Grantee::Role(name) = it { Some(cx.session.role_named(name)) } else { None };
    if !given.roles.is_empty() {
        // `PUBLIC` includes all others.
        policy.roles = given.roles.iter().map(role).collect::<Option<_>>().unwrap_or_default();
        policy.roles.iter().try_for_each(|role| names::require_role(cx, role))?;
    }
    let header = Header { oid: policy.oid, owner_key: 0, comment: None, ..table.header.clone() };
    for (stored, written) in [(&mut policy.using, &given.using), (&mut policy.check, &given.check)] {
        if let Some(condition) = written {
            *stored = Some(Arc::new(as_view(cx, &table, header.clone(), condition)?));
        }
    }
    table.security.policies[at] = policy;
    save(cx, table)
}

fn as_view(cx: &mut Context, table: &Table, header: Header, condition: &Expr) -> Result<View> {
    let mut query = parse_query("SELECT FROM t")?;
    let (QueryBody::Select(select), Some(name)) = (&mut query.body, text::qualified_name(&cx.schema, table.oid)) else {
        return Err(Error::internal("the table of a policy is missing"));
    };
    select.filter = Some(condition.clone());
    if let [FromItem::Table(from)] = &mut select.from[..] {
        from.name = name;
    }
    let (plan, query) = view::store_query(cx, &query)?;
    let sources = view::sources(&cx.schema, &plan);
    Ok(View { header, columns: Vec::new(), query, sources, options: Vec::new(), triggers: Vec::new() })
}
