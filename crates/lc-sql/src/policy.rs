//! Chooses the policies of row-level security that apply to a reader. `bind/security.rs` puts them into statements.

use std::sync::Arc;

use lc_sql_types::{Result, bail};

use crate::access::roles_of;
use crate::context::Context;
use crate::schema::{Oid, Policy, Table, View};

/// The policies that a plan has for one table. Another role needs another plan.
pub(crate) struct Choice {
    table: Arc<Table>,
    view: Option<Arc<View>>,
    chosen: Option<Vec<Oid>>,
}

/// The policies of the current role, or of the owner of the view that reads the table. `None` if that role is exempt.
pub(crate) fn applicable<'t>(cx: &Context, table: &'t Table, view: Option<&View>) -> Result<Option<Vec<&'t Policy>>> {
    let Some(directory) = table.security.is_enabled.then(|| cx.session.directory()).flatten() else { return Ok(None) };
    let role = view.map_or(cx.session.role(), |view| &view.owner);
    let roles = roles_of(&directory, role);
    let (is_superuser, is_owner) = match view {
        None => (cx.session.is_superuser(), cx.session.owns(table)),
        Some(view) => (
            cx.session.host.users().iter().any(|user| user.name == role && user.is_superuser),
            !view.has_own_rights() || roles.contains(&table.owner) && cx.session.has_living_owner(table),
        ),
    };
    if is_superuser || is_owner && !table.security.is_forced {
        return Ok(None);
    } else if cx.session.settings.get("row_security")? == "off" {
        bail!(
            INSUFFICIENT_PRIVILEGE,
            "query would be affected by row-level security policy for table \"{}\"",
            table.name
        );
    }
    let applies = |policy: &&Policy| policy.roles.is_empty() || policy.roles.iter().any(|it| roles.contains(it));
    Ok(Some(table.security.policies.iter().filter(applies).collect()))
}

impl Choice {
    pub fn new(cx: &Context, table: &Arc<Table>, view: Option<&Arc<View>>) -> Result<Choice> {
        let chosen = applicable(cx, table, view.map(|it| &**it))?.map(|all| all.iter().map(|it| it.oid).collect());
        Ok(Choice { table: table.clone(), view: view.cloned(), chosen })
    }

    pub fn is_current(&self, cx: &Context) -> bool {
        Choice::new(cx, &self.table, self.view.as_ref()).is_ok_and(|now| now.chosen == self.chosen)
    }
}
