//! `MERGE`.

use lc_sql_syntax::ast::{self, Event, MergeAction, Privilege};
use lc_sql_types::{Error, Result};

use super::relation::scan;
use super::{Binder, Relation};
use crate::access::Privileges;
use crate::expr::Clause;
use crate::plan::node::{Change, CheckMoment, MergeClause, Step};
use crate::schema::Object;

impl Binder<'_, '_> {
    pub(super) fn merge(&mut self, merge: &ast::Merge) -> Result<Relation> {
        if let Object::View(view) = self.writable_relation(&merge.table.name)? {
            return Err(Error::unsupported(format_args!("MERGE on view \"{}\"", view.name)));
        }
        let target = self.open_target(&merge.table, Event::Update, Privileges::SELECT)?;
        let (table, first) = (target.table.clone(), target.first);
        let mut rows = scan(&table, &self.level.ranges[0].name, first, target.is_only);
        self.restrict_scan(&mut rows, &table, first, &[Privilege::Select])?;
        let source = self.hiding(1, |binder| binder.item(&merge.source))?;
        let condition = self.condition(Some(&merge.condition), Clause::On)?;
        let input = source.join(rows, [merge.clauses.iter().any(|it| !it.is_matched), false], condition);
        let (mut clauses, mut checks) = (Vec::new(), Vec::new());
        for ast::MergeWhen { is_matched, condition, action } in &merge.clauses {
            let condition =
                self.hiding(usize::from(!is_matched), |binder| binder.condition(condition.as_ref(), Clause::Where))?;
            let (change, values) = match action {
                MergeAction::Nothing => (None, vec![]),
                MergeAction::Delete => (Some((Change::Delete, Privilege::Delete, Privileges::DELETE)), vec![]),
                MergeAction::Update(assignments) => (
                    Some((Change::Update, Privilege::Update, Privileges::UPDATE)),
                    self.assignments(&target, assignments)?,
                ),
                MergeAction::Insert(insert) => match self.inserted_values(&target, insert)? {
                    (node, values) if matches!(node.step, Step::Unit) => {
                        (Some((Change::Insert, Privilege::Insert, Privileges::INSERT)), values)
                    }
                    _ => return Err(Error::unsupported("a set-returning function in MERGE")),
                },
            };
            if let Some((change, command, privilege)) = change {
                self.need(table.oid, privilege);
                let moments = [(CheckMoment::Found, Change::Insert), (CheckMoment::Proposed, Change::Delete)];
                for (moment, _) in moments.into_iter().filter(|(_, exempt)| *exempt != change) {
                    checks.extend(self.policy_checks(&table, first, command, (change, moment))?);
                }
            }
            clauses.push(MergeClause { is_matched: *is_matched, condition, change: change.map(|it| it.0), values });
        }
        let mut modify = target.modify(Change::Merge, &input, vec![], None);
        (modify.clauses, modify.checks) = (clauses, checks);
        Ok(Relation::new(input.then(Step::Modify(Box::new(modify))), vec![]))
    }
}
