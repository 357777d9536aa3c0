//! Row-level security: the conditions of policies on scans, and on the rows that a statement stores.

use std::sync::Arc;

use lc_sql_syntax::ast::{self, FromItem, Privilege, QueryBody};
use lc_sql_types::{Error, Result, Type, error};

use super::Binder;
use crate::expr::{Clause, Expr, Op, Slot};
use crate::plan::node::{Change, CheckMoment, Node, RowCheck, Step};
use crate::policy::{self, Choice};
use crate::schema::{Table, View};

/// Gives conditions to the scan whose columns begin at `first`.
pub(super) fn guard_scan(node: &mut Node, first: Slot, conditions: &[Expr]) {
    node.inputs.iter_mut().for_each(|input| guard_scan(input, first, conditions));
    if let Step::Scan(scan) = &mut node.step
        && scan.first == first
    {
        // A policy precedes the conditions of a view over the table.
        scan.policy.splice(..0, conditions.iter().cloned());
        // The planner finds indexes by these copies.
        node.filter.extend(conditions.iter().filter(|it| !it.has_subquery() && !it.is_volatile()).cloned());
    }
}

impl Binder<'_, '_> {
    /// The conditions that a row must meet for a command, each with the name of its policy if that is restrictive.
    fn policy_conditions(
        &mut self,
        table: &Arc<Table>,
        first: Slot,
        command: Privilege,
        is_new: bool,
    ) -> Result<Vec<(Option<String>, Expr)>> {
        if !table.security.is_enabled {
            return Ok(vec![]);
        }
        let view = self.reading_view().cloned();
        self.effects.policies.push(Choice::new(self.cx, table, view.as_ref())?);
        let Some(policies) = policy::applicable(self.cx, table, view.as_deref())? else { return Ok(vec![]) };
        let (mut permissive, mut all) = (vec![Expr::constant(false, Type::BOOL)], Vec::new());
        for policy in policies.into_iter().filter(|it| it.command.is_none_or(|own| own == command)) {
            let Some(stored) = policy.check.as_ref().filter(|_| is_new).or(policy.using.as_ref()) else { continue };
            let condition = self.policy_condition(stored, table, first)?;
            if policy.is_restrictive {
                all.push((Some(policy.name.clone()), condition))
            } else {
                permissive.push(condition)
            }
        }
        permissive.drain(..usize::from(permissive.len() > 1));
        all.insert(0, (None, Expr::connect(Op::Or, permissive)));
        Ok(all)
    }

    fn policy_condition(&mut self, stored: &Arc<View>, table: &Table, first: Slot) -> Result<Expr> {
        self.in_view(stored, |binder, query| {
            let (condition, written) = parts_of_policy(query)?;
            let mut range = binder.stored_range(table, table.columns.iter().zip((first..).map(Op::Slot)));
            // A policy needs no privilege on its own table.
            range.columns.iter_mut().chain(range.row.iter_mut().flatten()).for_each(|column| column.origin = None);
            binder.level.first_slot = first;
            binder.level.add_range(range.aliased(written.alias.as_ref())?)?;
            binder.in_clause(Clause::Where, |binder| binder.typed(condition, Type::BOOL, "POLICY"))
        })
    }

    /// Lets a scan find only the rows that the policies of all these commands show.
    pub(super) fn restrict_scan(
        &mut self,
        node: &mut Node,
        table: &Arc<Table>,
        first: Slot,
        commands: &[Privilege],
    ) -> Result<()> {
        for command in commands {
            let conditions = self.policy_conditions(table, first, *command, false)?;
            guard_scan(node, first, &Vec::from_iter(conditions.into_iter().flat_map(|(_, it)| it.conjuncts())));
        }
        Ok(())
    }

    /// The checks of a command's policies on the old or the new row of a change.
    pub(super) fn policy_checks(
        &mut self,
        table: &Arc<Table>,
        first: Slot,
        command: Privilege,
        (change, moment): (Change, CheckMoment),
    ) -> Result<Vec<RowCheck>> {
        let is_new = moment != CheckMoment::Found && command != Privilege::Select;
        let check = |(name, condition): (Option<String>, Expr)| {
            let name = name.map_or(String::new(), |name| format!(" \"{name}\""));
            let part = if moment == CheckMoment::Found { " (USING expression)" } else { "" };
            let violation = error!(
                INSUFFICIENT_PRIVILEGE,
                "new row violates row-level security policy{name}{part} for table \"{}\"", table.name
            );
            RowCheck { change, moment, condition: vec![condition], violation }
        };
        Ok(self.policy_conditions(table, first, command, is_new)?.into_iter().map(check).collect())
    }
}

/// The condition and the table of a stored policy.
pub(crate) fn parts_of_policy(query: &ast::Query) -> Result<(&ast::Expr, &ast::TableRef)> {
    if let QueryBody::Select(select) = &query.body
        && let (Some(condition), [FromItem::Table(table)]) = (&select.filter, &select.from[..])
    {
        return Ok((condition, table));
    }
    Err(Error::internal("a stored policy is malformed"))
}
