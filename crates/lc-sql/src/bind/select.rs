//! `SELECT`, and the clauses that follow any query: `ORDER BY`, `FOR UPDATE` and `LIMIT`.

use std::mem;

use lc_sql_syntax::ast::{self, Distinct, ExprKind, Literal, LockStrength};
use lc_sql_txn::LockMode;
use lc_sql_types::{KeyOrder, Result, Type, Volatility, bail, error};

use super::call::key_order;
use super::collation::for_equality;
use super::scope::Lockable;
use super::{Binder, COLUMNS_MAX, Output, Relation};
use crate::access::Privileges;
use crate::expr::{Clause, Derivation, Expr, Op, Slot};
use crate::plan::node::{Functions, Limit, Node, RowLock, SortKey, Step, Window};

/// The select list, followed by the other expressions by which the query sorts and groups.
pub(super) struct Targets {
    pub columns: Vec<Output>,
    pub visible: usize,
    /// An expression can be sorted in another collation than the one that it has in the select list.
    order: Vec<(usize, KeyOrder, Derivation)>,
    distinct: Option<Vec<usize>>,
}

impl Targets {
    pub fn new(columns: Vec<Output>) -> Targets {
        Targets { visible: columns.len(), columns, order: vec![], distinct: None }
    }

    fn exprs(&mut self) -> Vec<&mut Expr> {
        self.columns.iter_mut().map(|column| &mut column.expr).collect()
    }

    /// Whether the query sorts or removes duplicates by this column.
    fn is_key(&self, index: usize) -> bool {
        self.order.iter().map(|key| &key.0).chain(self.distinct.iter().flatten()).any(|key| *key == index)
    }

    fn has_set_in_key(&self) -> bool {
        let mut columns = self.columns.iter().enumerate();
        columns.any(|(index, column)| self.is_key(index) && column.expr.find(&Expr::returns_set).is_some())
    }

    fn named(&self, name: &str, construct: &str) -> Result<Option<usize>> {
        let mut found = self.columns[..self.visible].iter().enumerate().filter(|(_, column)| column.name == name);
        let Some((index, first)) = found.next() else { return Ok(None) };
        if found.any(|(_, other)| other.expr != first.expr) {
            bail!(AMBIGUOUS_COLUMN, "{construct} \"{name}\" is ambiguous");
        }
        Ok(Some(index))
    }
}

impl Binder<'_, '_> {
    pub(super) fn select(&mut self, select: &ast::Select, query: &ast::Query) -> Result<Relation> {
        let mut node = self.from(None, &select.from)?;
        self.level.subqueries = (!select.group_by.is_empty() || select.distinct != Distinct::No).then(Vec::new);
        self.name_windows(&select.windows)?;
        let mut targets = Targets::new(self.items(&select.items, Clause::Select)?);
        node.filter.extend(self.condition(select.filter.as_ref(), Clause::Where)?);
        let mut having = self.condition(select.having.as_ref(), Clause::Having)?;
        self.order_by(&mut targets, &query.order_by, Clause::Select)?;
        let keys = select.group_by.iter().map(|key| self.group_key(&mut targets, key)).collect::<Result<Vec<_>>>()?;
        self.distinct(&mut targets, &select.distinct)?;

        let mut windows = mem::take(&mut self.level.windows);
        let sets = select.grouping_sets.as_ref();
        let has_calls = !self.level.aggregates.is_empty() || !self.level.groupings.is_empty();
        let is_grouped = has_calls || !keys.is_empty() || sets.is_some() || select.having.is_some();
        if is_grouped {
            let above =
                targets.exprs().into_iter().chain(windows.iter_mut().flat_map(Window::exprs)).chain(&mut having);
            node = self.group(node, keys, sets, above.collect())?;
            node.filter = having;
        }
        let obstacles = [
            (targets.distinct.is_some(), "DISTINCT clause"),
            (is_grouped, "GROUP BY or aggregate functions"),
            (!windows.is_empty(), "window functions"),
            (
                targets.columns.iter().any(|column| column.expr.find(&Expr::returns_set).is_some()),
                "set-returning functions",
            ),
        ];
        for mut window in windows {
            let keys = window.partition.iter_mut().chain(window.order.iter_mut().map(|key| &mut key.expr));
            node = self.compute_once(node, keys);
            let keys = window.partition.iter().map(SortKey::ascending).chain(window.order.iter().cloned());
            node = node.sort(keys.collect()).then(Step::Window(Box::new(window)));
        }
        // Otherwise the functions run after `ORDER BY` and `DISTINCT ON`, which then keeps all rows of a call.
        if query.order_by.is_empty() || targets.has_set_in_key() {
            node = self.project_sets(node, targets.exprs())?;
        }
        self.conclude(node, targets, query, obstacles.iter().find(|obstacle| obstacle.0).map(|obstacle| obstacle.1))
    }

    pub(super) fn items(&mut self, items: &[ast::SelectItem], clause: Clause) -> Result<Vec<Output>> {
        let mut columns = Vec::new();
        self.in_clause(clause, |binder| {
            items.iter().try_for_each(|item| binder.expand(&item.expr, item.alias.as_deref(), &mut columns))
        })?;
        Ok(columns)
    }

    /// Finds a key among the targets by name, number or value, or else adds it. Also returns its collation.
    fn target(
        &mut self,
        targets: &mut Targets,
        key: &ast::Expr,
        clause: Clause,
        construct: &str,
    ) -> Result<(usize, Derivation)> {
        let is_input =
            |name: &str| self.level.open_ranges().flat_map(|range| &range.columns).any(|column| column.name == name);
        let listed = match &key.kind {
            ExprKind::Column(names) if names.len() == 1 && !(clause == Clause::GroupBy && is_input(&names[0])) => {
                targets.named(&names[0], construct)
            }
            &ExprKind::Literal(Literal::Integer(number)) if (1..=targets.visible as i64).contains(&number) => {
                Ok(Some(number as usize - 1))
            }
            ExprKind::Literal(Literal::Integer(number)) => {
                Err(error!(INVALID_COLUMN_REFERENCE, "{construct} position {number} is not in select list"))
            }
            ExprKind::Literal(_) => Err(error!(SYNTAX_ERROR, "non-integer constant in {construct}")),
            _ => Ok(None),
        };
        let (index, collation) = match listed.map_err(|error| error.at(key.pos.0))? {
            Some(index) => (index, targets.columns[index].expr.collation),
            None => {
                let expr = self.in_clause(clause, |binder| binder.expr(key))?;
                let earlier = targets.columns.iter().position(|column| column.expr == expr);
                let collation = expr.collation;
                targets.columns.extend(earlier.is_none().then(|| Output::new("", expr)));
                (earlier.unwrap_or(targets.columns.len() - 1), collation)
            }
        };
        if index >= COLUMNS_MAX {
            bail!(TOO_MANY_COLUMNS, "target lists can have at most {COLUMNS_MAX} entries");
        }
        let expr = &mut targets.columns[index].expr;
        self.settle(expr)?;
        let mut key = self.copy(expr)?.at(key.start().0);
        self.comparable(&mut key, if construct == "ORDER BY" { "ordering" } else { "equality" })?;
        Ok((index, collation))
    }

    pub(super) fn order_by(&mut self, targets: &mut Targets, keys: &[ast::OrderBy], clause: Clause) -> Result<()> {
        for key in keys {
            let (index, collation) = self.target(targets, &key.expr, clause, "ORDER BY")?;
            if targets.order.iter().all(|earlier| earlier.0 != index) {
                targets.order.push((index, key_order(key), collation));
            }
        }
        Ok(())
    }

    fn group_key(&mut self, targets: &mut Targets, key: &ast::Expr) -> Result<(usize, Expr)> {
        let (index, _) = self.target(targets, key, Clause::GroupBy, "GROUP BY")?;
        let key = &targets.columns[index].expr;
        if let Some(call) = self.level.find_aggregate(key) {
            return Err(error!(GROUPING_ERROR, "aggregate functions are not allowed in GROUP BY").at(call.pos));
        }
        if let Some(call) = self.level.find_window_call(key) {
            return Err(error!(WINDOWING_ERROR, "window functions are not allowed in GROUP BY").at(call.pos));
        }
        Ok((index, key.clone()))
    }

    fn distinct(&mut self, targets: &mut Targets, distinct: &Distinct) -> Result<()> {
        match distinct {
            Distinct::No => {}
            Distinct::Rows => {
                if let Some((hidden, ..)) = targets.order.iter().find(|key| key.0 >= targets.visible) {
                    let error = error!(
                        INVALID_COLUMN_REFERENCE,
                        "for SELECT DISTINCT, ORDER BY expressions must appear in select list"
                    );
                    return Err(error.at(targets.columns[*hidden].expr.pos));
                }
                targets.exprs().into_iter().try_for_each(|expr| self.comparable(expr, "equality"))?;
                targets.distinct = Some((0..targets.visible).collect());
            }
            Distinct::On(written) => {
                let keys = written
                    .iter()
                    .map(|key| Ok(self.target(targets, key, Clause::Select, "DISTINCT ON")?.0))
                    .collect::<Result<Vec<_>>>()?;
                let leading: Vec<_> =
                    targets.order.iter().map(|key| key.0).take_while(|index| keys.contains(index)).collect();
                let sorts_by_others = leading.len() < targets.order.len();
                for (index, key) in keys.iter().zip(written).filter(|(index, _)| !leading.contains(index)) {
                    if sorts_by_others {
                        let error = error!(
                            INVALID_COLUMN_REFERENCE,
                            "SELECT DISTINCT ON expressions must match initial ORDER BY expressions"
                        );
                        return Err(error.at(key.start().0));
                    }
                    targets.order.push((*index, KeyOrder::default(), targets.columns[*index].expr.collation));
                }
                targets.distinct = Some(keys);
            }
        }
        Ok(())
    }

    /// Moves the calls of set-returning functions into operators, one for each level of nesting.
    pub(super) fn project_sets(&mut self, mut node: Node, mut exprs: Vec<&mut Expr>) -> Result<Node> {
        loop {
            let mut calls: Vec<(Expr, Vec<Slot>)> = Vec::new();
            let mut extract = |call: &Expr| {
                if !call.returns_set() || call.args.iter().any(|arg| arg.find(&Expr::returns_set).is_some()) {
                    return None;
                }
                let (slot, reader) = self.slot_for(call);
                calls.push((call.clone(), vec![slot]));
                Some(reader)
            };
            exprs.iter_mut().for_each(|expr| expr.replace(&mut extract));
            if calls.is_empty() {
                return Ok(node);
            }
            self.count_operator()?;
            node = node.then(Step::Functions(Functions { calls, ordinality: None }));
        }
    }

    /// Several operators read a key, and each evaluates it. That must not repeat side effects or subqueries.
    fn compute_once<'e>(&mut self, node: Node, keys: impl Iterator<Item = &'e mut Expr>) -> Node {
        node.map(keys.filter(|key| key.is_volatile() || key.has_subquery()).map(|key| self.extract(key)).collect())
    }

    /// Makes the calls with side effects, such as `nextval`, before the steps that follow.
    pub(super) fn compute_effects<'e>(&mut self, node: Node, exprs: impl Iterator<Item = &'e mut Expr>) -> Node {
        let is_call = |part: &Expr| matches!(part.op, Op::Routine(_)) && part.op.volatility() == Volatility::Volatile;
        node.map(exprs.filter(|expr| expr.find(&is_call).is_some()).map(|expr| self.extract(expr)).collect())
    }

    /// Sorts, removes duplicates, locks and limits. `obstacle` is a construct that forbids locking.
    pub(super) fn conclude(
        &mut self,
        mut node: Node,
        targets: Targets,
        query: &ast::Query,
        obstacle: Option<&'static str>,
    ) -> Result<Relation> {
        let is_key: Vec<_> = (0..targets.columns.len()).map(|index| targets.is_key(index)).collect();
        let Targets { mut columns, visible, order, distinct } = targets;
        let keys = columns.iter_mut().zip(is_key).filter(|(_, is_key)| *is_key);
        node = self.compute_once(node, keys.map(|(column, _)| &mut column.expr));
        let key = |&(index, order, collation): &(usize, _, _)| SortKey {
            expr: columns[index].expr.clone().with_collation(collation),
            order,
        };
        let keys = self.keys_in_order(order.iter().map(key).collect())?;
        let ties = keys.iter().filter(|_| query.with_ties).map(|key| key.expr.clone()).collect();
        let unique = |indexes: &[usize]| {
            indexes
                .iter()
                .map(|index| for_equality(columns[*index].expr.clone()))
                .collect::<Result<_>>()
                .map(Step::Distinct)
        };
        node = match &distinct {
            None => node.sort(keys),
            Some(indexes) if order.iter().all(|key| indexes.contains(&key.0)) => node.then(unique(indexes)?).sort(keys),
            Some(indexes) => node.sort(keys).then(unique(indexes)?),
        };
        node = self.project_sets(node, columns.iter_mut().map(|column| &mut column.expr).collect())?;
        let offset = self.row_count(query.offset.as_ref(), Clause::Offset)?;
        let count = self.row_count(query.limit.as_ref(), Clause::Limit)?;
        let locks = self.row_locks(&query.locking, obstacle)?;
        if !locks.is_empty() {
            node = node.then(Step::Lock(locks));
        }
        if offset.is_some() {
            // The skipped rows have their side effects too.
            node = self.compute_effects(node, columns.iter_mut().map(|column| &mut column.expr));
        }
        if offset.is_some() || count.is_some() {
            node = node.then(Step::Limit(Box::new(Limit { count, offset, ties })));
        }
        columns.truncate(visible);
        Ok(Relation { node, columns, lockable: obstacle.map_or_else(|| self.lockable(0, &[]), Err) })
    }

    /// Binds an expression that must be the same for all rows of the query.
    pub(super) fn invariant(&mut self, expr: &ast::Expr, clause: Clause) -> Result<Expr> {
        let own = self.level.first_slot..self.slots;
        let expr = self.in_clause(clause, |binder| binder.expr(expr))?;
        match expr.find(&|part| part.as_slot().is_some_and(|slot| own.contains(&slot))) {
            Some(column) => {
                Err(error!(INVALID_COLUMN_REFERENCE, "argument of {} must not contain variables", clause.name())
                    .at(column.pos))
            }
            None => Ok(expr),
        }
    }

    fn row_count(&mut self, expr: Option<&ast::Expr>, clause: Clause) -> Result<Option<Expr>> {
        expr.map(|expr| self.invariant(expr, clause).and_then(|count| self.require(count, Type::INT8, clause.name())))
            .transpose()
    }

    /// The tables of the ranges from `first` on that have one of the names, or of all of them.
    pub(super) fn lockable(&self, first: usize, names: &[ast::Ident]) -> Lockable {
        let mut tables = Vec::new();
        for range in &self.level.ranges[first..] {
            if names.is_empty() || names.iter().any(|name| name.name == range.name) {
                tables.extend(range.lockable.clone()?);
            }
        }
        Ok(tables)
    }

    fn row_locks(&mut self, clauses: &[ast::Locking], obstacle: Option<&'static str>) -> Result<Vec<RowLock>> {
        let mut locks: Vec<RowLock> = Vec::new();
        for clause in clauses {
            let (mode, name) = match clause.strength {
                LockStrength::KeyShare => (LockMode::FOR_KEY_SHARE, "FOR KEY SHARE"),
                LockStrength::Share => (LockMode::FOR_SHARE, "FOR SHARE"),
                LockStrength::NoKeyUpdate => (LockMode::FOR_NO_KEY_UPDATE, "FOR NO KEY UPDATE"),
                LockStrength::Update => (LockMode::FOR_UPDATE, "FOR UPDATE"),
            };
            let tables = obstacle.map_or_else(|| self.lockable(0, &clause.of), Err);
            let tables =
                tables.map_err(|obstacle| error!(FEATURE_NOT_SUPPORTED, "{name} is not allowed with {obstacle}"))?;
            if let Some(unknown) =
                clause.of.iter().find(|of| self.level.ranges.iter().all(|range| range.name != of.name))
            {
                let error =
                    error!(UNDEFINED_TABLE, "relation \"{}\" in {name} clause not found in FROM clause", unknown.name);
                return Err(error.at(unknown.pos.0));
            }
            for (table, row_id, leaf) in tables {
                if table.materialized.is_some() {
                    bail!(WRONG_OBJECT_TYPE, "cannot lock rows in materialized view \"{}\"", table.name);
                }
                self.effects.locks.insert(table.oid);
                self.need(table.oid, Privileges::UPDATE);
                match locks.iter_mut().find(|lock| lock.row_id == row_id) {
                    Some(lock) => (lock.mode, lock.wait) = (lock.mode.max(mode), lock.wait.max(clause.wait)),
                    None => locks.push(RowLock { table, row_id, leaf, mode, wait: clause.wait }),
                }
            }
        }
        Ok(locks)
    }
}
