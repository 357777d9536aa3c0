//! Parses a client's text within the node's memory limit, and classifies its statements.

use std::sync::Arc;

use lc_sql_syntax::ast::{Access, Expr, Statement};
use lc_sql_syntax::{Script, parse_script};
use lc_sql_types::Result;

use crate::memory::Reservation;
use crate::state::State;

/// The statements, and the memory of their trees and of one copy of the text. Keep it as long as any of them.
pub(crate) fn script(session: &State, text: &str) -> Result<(Script, Reservation)> {
    let (mut memory, mut reserved) = (Reservation::new(session.memory()), 0);
    let script = parse_script(text, &mut |bytes| {
        session.check_interrupts()?;
        reserved += bytes;
        memory.grow(bytes).map_err(|error| error.with_hint("Split the statement, or use COPY."))
    })?;
    memory.shrink(reserved.saturating_sub(script.tree_bytes + text.len()));
    Ok((script, memory))
}

/// The text for `pg_prepared_statements`. A reply can be stored with a commit, so it must have no password.
pub(crate) fn shown(session: &State, text: &Arc<str>) -> Result<Arc<str>> {
    let (script, _memory) = script(session, text)?;
    let has_password = script.statements.iter().any(|(statement, _)| has_password(statement));
    Ok(if has_password { lc_sql_syntax::normalize(text).into() } else { text.clone() })
}

pub(crate) fn has_password(statement: &Statement) -> bool {
    match statement {
        Statement::Do(body) => body.to_ascii_lowercase().contains("password"),
        Statement::Access(it) => match &**it {
            Access::CreateRole { options, .. } | Access::AlterRole { options, .. } => {
                options.iter().any(|option| option.name == "password")
            }
            _ => false,
        },
        _ => false,
    }
}

pub(crate) fn has_plan(statement: &Statement) -> bool {
    match statement {
        Statement::Call(_) | Statement::Do(_) | Statement::Notify { .. } | Statement::ImportSnapshot(_) => true,
        Statement::Explain { .. } => executed(statement).is_none(),
        _ => statement.is_preparable(),
    }
}

/// The name and the arguments of an `EXECUTE`, also inside `EXPLAIN`.
pub(crate) fn executed(statement: &Statement) -> Option<(&String, &[Expr])> {
    match statement {
        Statement::Execute { name, args } => Some((name, args)),
        Statement::Explain { statement, .. } => executed(statement),
        _ => None,
    }
}
