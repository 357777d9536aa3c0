//! `INSERT`, `UPDATE` and `DELETE`.

use std::sync::Arc;

use lc_sql_syntax::ast::{
    self, Assignment, ConflictAction, ConflictTarget, Event, ExprKind, Overriding, Privilege, QueryBody,
};
use lc_sql_types::{Error, Result, Type, Value, bail, error};

use super::expr::record;
use super::query::{check_row_length, has_tail};
use super::region::random_columns;
use super::relation::scan;
use super::scope::Range;
use super::security::guard_scan;
use super::{Binder, Relation};
use crate::access::Privileges;
use crate::expr::{Clause, Expr, Op, Slot, Slots};
use crate::plan::node::{Change, CheckMoment, Conflict, Modify, Node, RowCheck, Step, Usage};
use crate::plan::{IndexShape, simplify};
use crate::schema::{Column, ColumnDefault, ColumnId, Header, Object, Oid, Table, View};
use crate::table::{self, Arbiters, Random, Rules};

/// New values by position in the row.
pub(super) type Values = Vec<(usize, Expr)>;

/// A position in the text, and the value there unless it is `DEFAULT`.
type Cell = (u32, Option<Expr>);

/// The table that a statement changes, directly or through views.
pub(super) struct Target {
    pub table: Arc<Table>,
    rules: Arc<Rules>,
    pub first: Slot,
    updated: Slot,
    /// The relation that the statement names, and its columns with their positions in the table.
    named: Header,
    pub columns: Vec<(Column, Option<usize>)>,
    /// The view for which `table` stands, if triggers make the changes.
    pub view: Option<Arc<View>>,
    /// The conditions of the views on the way, innermost first.
    filters: Vec<(Arc<View>, Vec<Expr>)>,
    /// The views that were being expanded when the table was found. They determine whose policies apply.
    readers: Vec<Arc<View>>,
    pub is_only: bool,
}

impl Target {
    fn position(&self, name: &ast::Ident) -> Result<usize> {
        let (column, relation) = (&name.name, &self.named.name);
        match self.columns.iter().find(|it| it.0.name == *column) {
            Some((_, Some(position))) => Ok(*position),
            Some(_) => bail!(FEATURE_NOT_SUPPORTED, "cannot change column \"{column}\" of view \"{relation}\""),
            None => Err(error!(UNDEFINED_COLUMN, "column \"{column}\" of relation \"{relation}\" does not exist")
                .at(name.pos.0)),
        }
    }

    /// The column of the named relation that stands for a position.
    fn origin(&self, position: usize) -> (Oid, ColumnId) {
        (self.named.oid, self.columns.iter().find(|it| it.1 == Some(position)).map_or(0, |it| it.0.id))
    }

    pub fn add_view(&mut self, view: &Arc<View>, filter: Vec<Expr>) {
        self.named = view.header.clone();
        self.filters.push((view.clone(), filter));
    }

    pub fn modify(&self, change: Change, input: &Node, values: Values, conflict: Option<Conflict>) -> Modify {
        let random = |values| random_columns(&self.table, values, input);
        let updated = random(conflict.as_ref().map_or(&values, |conflict| &conflict.values));
        let (random, (clauses, checks)) = (Random { inserted: random(&values), updated }, Default::default());
        let Target { first, updated, .. } = *self;
        Modify {
            table: self.table.clone(),
            first,
            change,
            values,
            conflict,
            random,
            erases: false,
            returns_rows: false,
            clauses,
            checks,
            updated,
        }
    }

    /// `CASCADED` also checks the conditions of the views below.
    fn check_options(&self, change: Change) -> impl Iterator<Item = RowCheck> {
        let cascading = self.filters.iter().rposition(|(view, _)| view.option("check_option") == Some("cascaded"));
        let checked = self.filters.iter().enumerate();
        let checked =
            checked.filter(move |(at, (view, _))| Some(*at) <= cascading || view.option("check_option").is_some());
        checked.map(move |(_, (view, condition))| RowCheck {
            change,
            moment: CheckMoment::Stored,
            condition: condition.clone(),
            violation: error!(WITH_CHECK_OPTION_VIOLATION, "new row violates check option for view \"{}\"", view.name),
        })
    }

    fn default(&self, position: usize) -> Expr {
        let null = || Expr::constant(Value::Null, self.table.columns[position].ty);
        self.rules.defaults[position].as_ref().map_or_else(null, |default| default.expr().clone())
    }
}

fn guard_rows(rows: &mut Node, first: Slot, conditions: &[Expr]) {
    if let Step::Scan(_) = rows.step {
        guard_scan(rows, first, conditions)
    } else {
        rows.filter.extend_from_slice(conditions)
    }
}

/// Fails if the column takes no value but its default.
fn check_assignable(column: &Column, overriding: Option<Overriding>) -> Result<()> {
    let kind = match column.default {
        ColumnDefault::Generated(_) => "a generated column",
        ColumnDefault::Identity { always: true, .. } if overriding.is_none() => {
            "an identity column defined as GENERATED ALWAYS"
        }
        _ => return Ok(()),
    };
    let name = &column.name;
    Err(error!(GENERATED_ALWAYS, "column \"{name}\" can only be set to DEFAULT")
        .with_detail(format!("Column \"{name}\" is {kind}.")))
}

impl Binder<'_, '_> {
    /// Finds the table, and makes the named relation the level's first range.
    pub(super) fn open_target(
        &mut self,
        reference: &ast::TableRef,
        event: Event,
        privilege: Privileges,
    ) -> Result<Target> {
        let (target, range) = match self.writable_relation(&reference.name)? {
            Object::View(view) => self.open_view(&view, event, privilege)?,
            Object::Table(table) => self
                .open_table(table)
                .map(|(target, range)| (Target { is_only: reference.name.is_only, ..target }, range))?,
            _ => return Err(Error::internal("a statement changes an object without rows")),
        };
        self.level.add_range(range.aliased(reference.alias.as_ref())?)?;
        self.need(target.named.oid, privilege);
        Ok(target)
    }

    pub(super) fn open_table(&mut self, table: Arc<Table>) -> Result<(Target, Range)> {
        let ((first, mut range), rules, schema) =
            (self.table_range(&table)?, table::rules(self.cx, &table)?, self.cx.schema.clone());
        for (_, column) in &mut range.system {
            if let Op::RowVersion { is_latest, .. } = &mut column.op {
                *is_latest = true;
            }
        }
        self.effects.writes.insert(table.oid);
        for table in [&table].into_iter().chain(schema.with_partitions(table.oid).into_iter().skip(1)) {
            self.effects.runs_code |= table::rules(self.cx, table)?.runs_code;
            table.triggers.iter().filter_map(|it| schema.function(it.function)).for_each(|it| self.will_run(it));
        }
        let (named, columns) = (table.header.clone(), table.columns.iter().cloned().zip((0..).map(Some)).collect());
        let (updated, readers) = (self.allocate(1), self.views.clone());
        Ok((
            Target {
                table,
                rules,
                first,
                updated,
                named,
                columns,
                view: None,
                filters: vec![],
                readers,
                is_only: false,
            },
            range,
        ))
    }

    fn returning(
        &mut self,
        target: &Target,
        mut input: Node,
        mut modify: Modify,
        items: &[ast::SelectItem],
    ) -> Result<Relation> {
        let mut columns = self.items(items, Clause::Returning)?;
        columns.iter_mut().try_for_each(|column| self.settle(&mut column.expr))?;
        let own = Slots::from_iter(target.first..=target.first + target.table.columns.len());
        let mut is_read = modify.conflict.as_ref().is_some_and(|it| !it.values.is_empty());
        let mut exprs = columns.iter().map(|it| &it.expr).chain(modify.values.iter().map(|it| &it.1));
        is_read |= exprs.any(|expr| expr.reads_any(&own));
        input.each_expr(&mut |expr| is_read |= expr.reads_any(&own));
        let views = std::mem::replace(&mut self.views, target.readers.clone());
        self.apply_policies(target, &mut input, &mut modify, is_read)?;
        self.views = views;
        modify.returns_rows = !columns.is_empty();
        Ok(Relation::new(input.then(Step::Modify(Box::new(modify))), columns))
    }

    /// A statement that reads the table's columns is also subject to the policies for `SELECT`.
    fn apply_policies(&mut self, target: &Target, input: &mut Node, modify: &mut Modify, is_read: bool) -> Result<()> {
        let (table, first, upserts) =
            (&target.table, target.first, modify.conflict.as_ref().is_some_and(|it| !it.values.is_empty()));
        let commands = |own| [own].into_iter().chain(is_read.then_some(Privilege::Select));
        let (own, mut checked) = match modify.change {
            Change::Insert => (Privilege::Insert, vec![(Change::Insert, CheckMoment::Proposed)]),
            Change::Update => (Privilege::Update, vec![(Change::Update, CheckMoment::Proposed)]),
            Change::Delete | Change::Merge => (Privilege::Delete, vec![]),
        };
        if modify.change != Change::Insert {
            self.restrict_scan(input, table, first, &Vec::from_iter(commands(own)))?;
        } else if upserts {
            checked.extend([(Change::Update, CheckMoment::Found), (Change::Update, CheckMoment::Proposed)]);
        }
        for (change, moment) in checked {
            for command in commands(if change == Change::Insert { Privilege::Insert } else { Privilege::Update }) {
                modify.checks.extend(self.policy_checks(table, first, command, (change, moment))?);
            }
            modify.checks.extend(target.check_options(change).filter(|_| moment == CheckMoment::Proposed));
        }
        Ok(())
    }

    fn matching_rows(&mut self, target: &Target, from: &[ast::FromItem], filter: Option<&ast::Expr>) -> Result<Node> {
        let mut rows = match &target.view {
            Some(view) => {
                let (node, range) = self.expand_view(view)?;
                node.map((target.first..).zip(range.row_columns().iter().map(|column| column.expr.clone())).collect())
            }
            None => scan(&target.table, &self.level.ranges[0].name, target.first, target.is_only),
        };
        // The views' conditions come before all others, as a security barrier needs.
        target.filters.iter().for_each(|(_, filter)| guard_rows(&mut rows, target.first, filter));
        self.level.ranges[0].forbidden = true;
        let mut node = self.from(Some(rows), from)?;
        self.level.ranges[0].forbidden = false;
        node.filter.extend(self.condition(filter, Clause::Where)?);
        Ok(node)
    }

    pub(super) fn delete(&mut self, delete: &ast::Delete) -> Result<Relation> {
        let target = self.open_target(&delete.table, Event::Delete, Privileges::DELETE)?;
        if delete.erases && target.view.is_some() {
            return Err(Error::unsupported("ERASE through a trigger"));
        }
        let input = self.matching_rows(&target, &delete.using, delete.filter.as_ref())?;
        let modify = Modify { erases: delete.erases, ..target.modify(Change::Delete, &input, vec![], None) };
        self.returning(&target, input, modify, &delete.returning)
    }

    pub(super) fn update(&mut self, update: &ast::Update) -> Result<Relation> {
        let target = self.open_target(&update.table, Event::Update, Privileges::UPDATE)?;
        let input = self.matching_rows(&target, &update.from, update.filter.as_ref())?;
        let values = self.assignments(&target, &update.assignments)?;
        let modify = target.modify(Change::Update, &input, values, None);
        self.returning(&target, input, modify, &update.returning)
    }

    pub(super) fn assignments(&mut self, target: &Target, assignments: &[Assignment]) -> Result<Values> {
        self.level.clause = Clause::Set;
        let mut sources = Vec::new();
        for assignment in assignments {
            match assignment {
                Assignment::Value(place, value) if value.kind == ExprKind::Default => sources.push((place, None)),
                Assignment::Value(place, value) => sources.push((place, Some(self.expr(value)?))),
                Assignment::Row(places, items) => {
                    let cells = self.cells(items)?;
                    if cells.len() != places.len() {
                        bail!(SYNTAX_ERROR, "number of columns does not match number of values");
                    }
                    sources.extend(places.iter().zip(cells.into_iter().map(|(_, value)| value)));
                }
                Assignment::Query(places, query) => {
                    let (node, outputs) = self.inner_query(query, 0)?;
                    if outputs.len() != places.len() {
                        bail!(SYNTAX_ERROR, "number of columns does not match number of values");
                    }
                    // Only the column that is evaluated first runs the subquery. The others find its result.
                    let row = self.add_subplan(Usage::Scalar, node, vec![record(outputs.clone())], Type::RECORD);
                    let first = places.iter().min_by_key(|place| target.position(&place.column).ok());
                    for (index, (place, output)) in places.iter().zip(outputs).enumerate() {
                        let mut row = self.copy(&row)?;
                        if let Op::Subquery { volatile, .. } = &mut row.op {
                            *volatile &= first == Some(place);
                        }
                        sources.push((place, Some(Expr::new(Op::Field(index), vec![row], output.ty).at(output.pos))));
                    }
                }
            }
        }
        let mut values = Values::new();
        for (place, source) in sources {
            let position = target.position(&place.column)?;
            let column = &target.table.columns[position];
            let earlier = values.iter().position(|value| value.0 == position).map(|index| values.remove(index).1);
            self.need_column(target.origin(position), Privileges::UPDATE);
            let is_whole = place.subscripts.is_empty() && place.field.is_none();
            if earlier
                .as_ref()
                .is_some_and(|earlier| is_whole || !matches!(earlier.op, Op::SetElement | Op::SetField(_)))
            {
                bail!(SYNTAX_ERROR, "multiple assignments to same column \"{}\"", column.name);
            }
            source.iter().try_for_each(|_| check_assignable(column, None))?;
            values.push((
                position,
                match (source, is_whole) {
                    (None, true) => target.default(position),
                    (None, _) => return Err(Error::unsupported("setting an element to DEFAULT")),
                    (Some(source), true) => self.assign(source, (column.ty, column.typmod), Some(&column.name))?,
                    (Some(source), _) => {
                        let old = earlier.unwrap_or_else(|| Expr::slot(target.first + position, column.ty));
                        self.set_element(old.with_typmod(column.typmod), place, source)?
                    }
                },
            ));
        }
        values.sort_by_key(|(position, _)| *position);
        Ok(values)
    }

    /// The values of a row, with `*` expanded.
    fn cells(&mut self, items: &[ast::Expr]) -> Result<Vec<Cell>> {
        let mut cells = Vec::new();
        for item in items {
            match item.kind {
                ExprKind::Default => cells.push((item.start().0, None)),
                ExprKind::Star(_) | ExprKind::Field { field: None, .. } => {
                    let values = self.expanded(std::slice::from_ref(item))?;
                    cells.extend(values.into_iter().map(|value| (item.start().0, Some(value))));
                }
                _ => cells.push((item.start().0, Some(self.expr(item)?))),
            }
        }
        Ok(cells)
    }

    fn set_element(&mut self, container: Expr, place: &ast::Target, source: Expr) -> Result<Expr> {
        self.reach(container.height())?;
        if let Some(name) = &place.field {
            let (ty, mut field) = (container.ty, self.field(container.at(place.column.pos.0), name)?);
            let Op::Field(index) = field.op else { return Err(Error::internal("a column is a row constructor")) };
            field.args.push(self.assign(source, (field.ty, field.typmod), Some(name))?);
            return Ok(Expr::new(Op::SetField(index), field.args, ty));
        }
        let (ty, mut element) = (container.ty, self.subscript(container.at(place.column.pos.0), &place.subscripts)?);
        if element.op != Op::Element {
            return Err(
                Error::unsupported("assignment to an array slice, or to a part of this type,").at(place.column.pos.0)
            );
        }
        element.args.push(self.assign(source, (element.ty, element.typmod), Some(&place.column.name))?);
        Ok(Expr::new(Op::SetElement, element.args, ty))
    }

    pub(super) fn insert(&mut self, insert: &ast::Insert) -> Result<Relation> {
        let target = self.open_target(&insert.table, Event::Insert, Privileges::INSERT)?;
        let (input, values) = self.inserted_values(&target, insert)?;
        let conflict = insert.on_conflict.as_ref().map(|clause| self.on_conflict(&target, clause)).transpose()?;
        let modify = target.modify(Change::Insert, &input, values, conflict);
        if let Some(range) = self.level.ranges.first_mut().filter(|range| !range.system.is_empty()) {
            range.system.push(("xmax", Expr::slot(target.updated, Type::XID)));
        }
        self.returning(&target, input, modify, &insert.returning)
    }

    /// The source of the rows, and a value for each column of the table.
    pub(super) fn inserted_values(&mut self, target: &Target, insert: &ast::Insert) -> Result<(Node, Values)> {
        let width = target.table.columns.len();
        let visible = target.columns.iter().filter(|(column, _)| !column.hidden).map_while(|(_, position)| *position);
        let mut positions = if insert.columns.is_empty() { visible.collect() } else { Vec::new() };
        for column in &insert.columns {
            let position = target.position(column)?;
            if positions.contains(&position) {
                return Err(
                    error!(DUPLICATE_COLUMN, "column \"{}\" specified more than once", column.name).at(column.pos.0)
                );
            }
            positions.push(position);
        }
        let (input, given) = self.hiding(1, |binder| binder.insert_source(target, insert, &positions))?;
        let mut values: Values = (0..width).map(|position| (position, target.default(position))).collect();
        for (position, value) in positions.into_iter().zip(given) {
            self.need_column(target.origin(position), Privileges::INSERT);
            values[position].1 = value;
        }
        Ok((input, values))
    }

    /// The rows to insert, with values for the first of `positions`.
    fn insert_source(
        &mut self,
        target: &Target,
        insert: &ast::Insert,
        positions: &[usize],
    ) -> Result<(Node, Vec<Expr>)> {
        let Some(query) = &insert.source else { return Ok((Node::default(), vec![])) };
        let written = match &query.body {
            QueryBody::Values(rows) if query.with.is_none() && !has_tail(query) => rows,
            _ => {
                let Relation { node, mut columns, .. } = self.open_query(query)?;
                let node = self.compute_effects(node, columns.iter_mut().map(|column| &mut column.expr));
                let row = columns.into_iter().map(|column| (column.expr.pos, Some(column.expr))).collect();
                return Ok((node, self.insert_row(target, insert, positions, row)?));
            }
        };
        self.level.clause = if written.len() == 1 { Clause::InsertRow } else { Clause::Values };
        let mut rows = Vec::new();
        for row in written {
            let cells = self.cells(row)?;
            check_row_length(row, cells.len(), rows.first().map_or(cells.len(), Vec::len))?;
            rows.push(self.insert_row(target, insert, positions, cells)?);
        }
        if let [row] = &mut rows[..] {
            return Ok((self.project_sets(Node::default(), row.iter_mut().collect())?, rows.remove(0)));
        }
        let (slots, readers) = rows[0].iter().map(|value| self.slot_for(value)).unzip();
        Ok((Node::new(Step::Values { slots, rows }, vec![]), readers))
    }

    /// Converts values to the types of their columns.
    fn insert_row(
        &mut self,
        target: &Target,
        insert: &ast::Insert,
        positions: &[usize],
        cells: Vec<Cell>,
    ) -> Result<Vec<Expr>> {
        if let Some((pos, _)) = cells.get(positions.len()) {
            return Err(error!(SYNTAX_ERROR, "INSERT has more expressions than target columns").at(*pos));
        } else if let Some(column) = insert.columns.get(cells.len()) {
            return Err(error!(SYNTAX_ERROR, "INSERT has more target columns than expressions").at(column.pos.0));
        }
        let convert = |((_, cell), &position): (Cell, &usize)| {
            let column = &target.table.columns[position];
            let value =
                cell.map(|value| self.assign(value, (column.ty, column.typmod), Some(&column.name))).transpose()?;
            let is_ignored =
                insert.overriding == Some(Overriding::User) && matches!(column.default, ColumnDefault::Identity { .. });
            match value.filter(|_| !is_ignored) {
                Some(value) => check_assignable(column, insert.overriding).map(|()| value),
                None => self.copy(&target.default(position)),
            }
        };
        cells.into_iter().zip(positions).map(convert).collect()
    }

    fn on_conflict(&mut self, target: &Target, clause: &ast::OnConflict) -> Result<Conflict> {
        if clause.target.is_none() && clause.action != ConflictAction::Nothing {
            return Err(error!(
                SYNTAX_ERROR,
                "ON CONFLICT DO UPDATE requires inference specification or constraint name"
            )
            .at(clause.pos.0));
        }
        if target.named.oid != target.table.oid && clause.action != ConflictAction::Nothing || target.view.is_some() {
            return Err(Error::unsupported("this ON CONFLICT for a view").at(clause.pos.0));
        }
        let named = clause.target.as_ref().map(|named| self.arbiters(target, named)).transpose()?;
        let (excluded, mut range) = self.table_range(&target.table)?;
        let arbiters = named.clone().map_or(Arbiters::All, Arbiters::Named);
        let mut conflict = Conflict { arbiters, excluded, values: vec![], filter: vec![] };
        if let ConflictAction::Update { assignments, filter } = &clause.action {
            if named.iter().flatten().any(|at| !target.table.indexes[*at].unique) {
                bail!(WRONG_OBJECT_TYPE, "ON CONFLICT DO UPDATE not supported with exclusion constraints");
            }
            (range.name, range.namespace, range.system) = ("excluded".to_owned(), None, vec![]);
            self.need(target.table.oid, Privileges::UPDATE);
            self.level.ranges.push(range);
            conflict.values = self.assignments(target, assignments)?;
            conflict.filter = self.condition(filter.as_ref(), Clause::Where)?;
            self.level.ranges.pop();
        }
        if named.is_some_and(|named| named.is_empty()) {
            bail!(
                INVALID_COLUMN_REFERENCE,
                "there is no unique or exclusion constraint matching the ON CONFLICT specification"
            );
        }
        Ok(conflict)
    }

    /// The indexes whose violation counts as a conflict.
    fn arbiters(&mut self, Target { table, rules, first, .. }: &Target, named: &ConflictTarget) -> Result<Vec<usize>> {
        let unique = (0..table.indexes.len())
            .filter(|index| table.indexes[*index].is_constraining() && table.indexes[*index].is_ready());
        match named {
            ConflictTarget::Constraint(name) => {
                match table.constraints.iter().find(|it| it.name == *name).map(|it| it.index()) {
                    None => {
                        bail!(UNDEFINED_OBJECT, "constraint \"{name}\" for table \"{}\" does not exist", table.name)
                    }
                    Some(None) => bail!(WRONG_OBJECT_TYPE, "constraint in ON CONFLICT clause has no associated index"),
                    Some(Some(oid)) => Ok(unique.filter(|index| table.indexes[*index].oid == oid).collect()),
                }
            }
            ConflictTarget::Index { elements, predicate } => {
                if elements.iter().any(|element| element.descending || element.nulls_first) {
                    bail!(INVALID_COLUMN_REFERENCE, "a sort order is not allowed in ON CONFLICT clause");
                } else if elements.iter().any(|element| element.collation.is_some() || element.operator_class.is_some())
                {
                    return Err(Error::unsupported("a collation or operator class in ON CONFLICT"));
                }
                self.level.clause = Clause::IndexKey;
                let mut keys = elements.iter().map(|element| self.expr(&element.expr)).collect::<Result<Vec<_>>>()?;
                let mut known = self.condition(predicate.as_ref(), Clause::IndexPredicate)?;
                keys.iter_mut().chain(&mut known).try_for_each(|expr| simplify(self.cx, expr))?;
                let fits = |shape: IndexShape| {
                    keys.iter().all(|key| shape.keys.iter().any(|it| it.without_sort_key() == key))
                        && shape.keys.iter().all(|key| keys.contains(key.without_sort_key()))
                        && shape.covers(&known)
                };
                Ok(unique
                    .filter(|index| table.indexes[*index].unique && fits(IndexShape::new(table, rules, *index, *first)))
                    .collect())
            }
        }
    }
}
