//! The binder: resolves the names and types of a statement, and builds its tree of operators in the order of the text.
//!
//! This example continues in [`plan`](crate::plan), [`exec`](crate::exec) and [`table`](crate::table):
//!
//! ```sql
//! CREATE TABLE stock (id int PRIMARY KEY, amount int CHECK (amount >= 0));
//! UPDATE stock SET amount = amount - (1 + 1) WHERE id = 7;
//! ```
//!
//! [`Binder::statement`] gets the syntax tree of the `UPDATE`, and calls `update` in `modify.rs`:
//!
//! 1. `open_target` finds `stock` in the schema, and notes that the statement needs its `UPDATE` privilege. Each column
//!    gets a *slot*, a numbered variable of the execution: `#0` is `id`, `#1` is `amount`, and `#2` is the row's id.
//! 2. `matching_rows` makes a scan, and binds the `WHERE` clause. `id` becomes `#0`, and `=` the operator for two `int`.
//! 3. `assignments` binds the new value, and converts it to the column's type.
//!
//! The result has no names left, and would read the whole table:
//!
//! ```text
//! Modify stock    amount := #1 - (1 + 1)
//!   Scan stock    sets #0 to #2    filter: #0 = 7
//! ```

mod call;
mod coerce;
mod collation;
mod cte;
mod expr;
mod from;
mod group;
mod hashes;
mod merge;
mod modify;
mod operator;
mod query;
mod region;
mod relation;
mod row;
mod scope;
mod security;
mod select;
mod stored;
mod subquery;
mod system_values;
mod variables;
mod view_target;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_syntax::ast;
use lc_sql_types::{Error, Result, Type, bail, error};

pub(crate) use coerce::{resolve_declared, resolve_type};
pub(crate) use collation::{find_collation, resolve_collation};
pub(crate) use region::ROUTINES;
use scope::{Level, Lockable};
pub(crate) use security::parts_of_policy;
use system_values::SystemValue;
pub(crate) use variables::resolve_variable_type;
pub(crate) use view_target::simple_parts;

use crate::access::Privileges;
use crate::context::Context;
use crate::expr::{Dependencies, Expr, Fields, Slot};
use crate::memory::Reservation;
use crate::plan::node::{Node, Subplan};
use crate::schema::{ColumnId, Oid, View};
use crate::state::Names;

/// The deepest nesting, counted through views and CTEs. With `OPERATORS_MAX`, it limits the stack of later stages.
const DEPTH_MAX: usize = 1200;

/// The most `FROM` items, windows and levels of set-returning functions in a statement.
const OPERATORS_MAX: usize = 2000;

/// PostgreSQL's limit for a select list and for a record.
const COLUMNS_MAX: usize = 1664;

/// What a statement touches, also through views.
#[derive(Default)]
pub(crate) struct Effects {
    pub writes: BTreeSet<Oid>,
    /// The tables of `FOR UPDATE` and `FOR SHARE`.
    pub locks: BTreeSet<Oid>,
    pub calls_primary: bool,
    pub calls_main: bool,
    /// It calls a function with side effects.
    pub calls_volatile: bool,
    /// The privileges that the user needs.
    pub accesses: BTreeSet<(Oid, Privileges)>,
    /// Views, each with a privilege that its owner needs.
    pub view_accesses: BTreeSet<(Oid, Oid, Privileges)>,
    /// The columns for which the user needs a privilege, if it lacks that on the table.
    pub column_accesses: BTreeSet<(Oid, Privileges, ColumnId)>,
    /// It calls stored functions, or fires triggers.
    pub runs_code: bool,
    /// The choices of policies on which the plan rests.
    pub policies: Vec<crate::policy::Choice>,
    /// The variables of stored code that it reads.
    pub variables: BTreeSet<usize>,
    /// For `CALL`: the variable, if any, that gets each output.
    pub outputs: Vec<Option<usize>>,
}

/// A named column of a relation.
#[derive(Clone)]
pub(crate) struct Output {
    pub name: String,
    pub expr: Expr,
    /// The column of a table or view that this one repeats.
    pub origin: Option<(Oid, ColumnId)>,
    /// Only its name selects it: `*`, whole rows, `NATURAL` and lists of aliases skip it.
    is_hidden: bool,
}

/// A bound query. Its columns are expressions over the slots of its node.
pub(crate) struct Relation {
    pub node: Node,
    pub columns: Vec<Output>,
    lockable: Lockable,
}

pub(crate) struct Binder<'a, 'c> {
    cx: &'a mut Context<'c>,
    /// The query that is being bound, and those around it, outermost first.
    level: Level,
    outer: Vec<Level>,
    /// The views that are being expanded, outermost first.
    views: Vec<Arc<View>>,
    depth: usize,
    deepest: usize,
    operators: usize,
    memory: Reservation,
    /// The fields of slots that hold records, where they are known.
    records: BTreeMap<Slot, Fields>,
    /// The slots whose values come from `xmin` or `ctid`.
    system_values: BTreeMap<Slot, SystemValue>,
    /// The fields of each whole row that has a [`scope::Range::row`], and the names by which the text selects them.
    written_fields: Vec<(Fields, Fields)>,
    accepts_more_parameters: bool,
    /// The position and number of each mention of a parameter that has no type yet.
    untyped: BTreeSet<(u32, usize)>,
    /// The text was stored, so it names users' functions with their schemas.
    is_stored: bool,
    /// What the stored code around the statement has declared.
    pub names: Option<Arc<Names>>,
    pub parameters: Vec<Type>,
    pub slots: usize,
    pub subplans: Vec<Subplan>,
    pub dependencies: Dependencies,
    pub effects: Effects,
}

impl Output {
    fn new(name: impl Into<String>, expr: Expr) -> Output {
        Output { name: name.into(), expr, origin: None, is_hidden: false }
    }
}

impl Relation {
    fn new(node: Node, columns: Vec<Output>) -> Relation {
        Relation { node, columns, lockable: Ok(vec![]) }
    }
}

impl<'a, 'c> Binder<'a, 'c> {
    /// The types of parameters that are `declared` as unknown are inferred.
    pub fn new(cx: &'a mut Context<'c>, declared: &[Type], accepts_more_parameters: bool) -> Self {
        Binder {
            memory: cx.reserve(),
            cx,
            level: Level::default(),
            outer: vec![],
            views: vec![],
            depth: 0,
            deepest: 0,
            operators: 0,
            records: BTreeMap::new(),
            system_values: BTreeMap::new(),
            written_fields: vec![],
            accepts_more_parameters,
            untyped: BTreeSet::new(),
            is_stored: false,
            names: None,
            parameters: declared.to_vec(),
            slots: 0,
            subplans: vec![],
            dependencies: Dependencies::default(),
            effects: Effects::default(),
        }
    }

    pub fn statement(&mut self, statement: &ast::Statement) -> Result<Relation> {
        match statement {
            ast::Statement::Query(query) => self.query(query),
            ast::Statement::Insert(insert) => self.in_level(&insert.with, |binder| binder.insert(insert)),
            ast::Statement::Update(update) => self.in_level(&update.with, |binder| binder.update(update)),
            ast::Statement::Delete(delete) => self.in_level(&delete.with, |binder| binder.delete(delete)),
            ast::Statement::Merge(merge) if self.outer.is_empty() => {
                self.in_level(&merge.with, |binder| binder.merge(merge))
            }
            ast::Statement::Call(call) => self.in_level(&None, |binder| binder.procedure_call(call)),
            ast::Statement::Do(body) => self.anonymous_block(body),
            ast::Statement::ViewQuery(oid) => {
                let view = self.cx.schema.table(*oid).and_then(|table| table.as_view());
                let view = view
                    .ok_or_else(|| error!(SERIALIZATION_FAILURE, "the materialized view is newer than the snapshot"))?;
                self.in_level(&None, |binder| binder.expand_view(&view))
                    .map(|(node, range)| Relation::new(node, range.columns))
            }
            ast::Statement::ImportSnapshot(id) => {
                // With a plan, it runs on the node that has run the same kind of transaction for the exporter.
                let call = self.built_in("_pg_import_snapshot", vec![Expr::constant(id.as_str(), Type::TEXT)]);
                call.map(|call| self.for_effect(call).0)
            }
            ast::Statement::Notify { channel, payload } => {
                let args = [channel, payload].map(|text| Expr::constant(text.as_str(), Type::TEXT));
                self.built_in("pg_notify", args.into()).map(|call| self.for_effect(call).0)
            }
            _ => Err(Error::unsupported("a statement other than SELECT, INSERT, UPDATE or DELETE in this place")),
        }
    }

    /// Fails if a parameter, or one mention of it, has remained without a type.
    pub fn check_parameters(&self) -> Result<()> {
        if let Some((pos, index)) = self.untyped.iter().find(|(_, index)| self.parameters[*index] != Type::UNKNOWN) {
            return Err(
                error!(AMBIGUOUS_PARAMETER, "could not determine data type of parameter ${}", index + 1).at(*pos)
            );
        }
        if let Some(index) = self.parameters.iter().position(|ty| *ty == Type::UNKNOWN) {
            bail!(INDETERMINATE_DATATYPE, "could not determine data type of parameter ${}", index + 1);
        }
        Ok(())
    }

    /// The first of `count` new slots.
    fn allocate(&mut self, count: usize) -> Slot {
        self.slots += count;
        self.slots - count
    }

    /// A new slot for the value of `expr`, and an expression that reads it.
    fn slot_for(&mut self, expr: &Expr) -> (Slot, Expr) {
        let slot = self.allocate(1);
        self.records.extend(self.fields_of(expr).map(|fields| (slot, fields)));
        self.system_values.extend(self.system_value(expr).map(|value| (slot, value)));
        (slot, Expr::slot(slot, expr.ty).with_typmod(expr.typmod).with_collation(expr.collation).at(expr.pos))
    }

    /// Replaces an expression by a new slot, and returns the slot's definition.
    fn extract(&mut self, expr: &mut Expr) -> (Slot, Expr) {
        let (slot, reader) = self.slot_for(expr);
        (slot, std::mem::replace(expr, reader))
    }

    /// Accounts for expressions. Views, `*` and `BETWEEN` can make a tree exponentially larger than its text.
    fn charge(&mut self, exprs: usize) -> Result<()> {
        self.memory.grow(exprs * 2 * size_of::<Expr>())
    }

    fn copy(&mut self, expr: &Expr) -> Result<Expr> {
        self.charge(expr.size())?;
        Ok(expr.clone())
    }

    fn count_operator(&mut self) -> Result<()> {
        self.operators += 1;
        if self.operators > OPERATORS_MAX {
            bail!(STATEMENT_TOO_COMPLEX, "a statement can have at most {OPERATORS_MAX} FROM items and windows");
        }
        self.cx.check_interrupts()
    }

    /// Notes that the tree extends `height` levels below the current one.
    fn reach(&mut self, height: usize) -> Result<()> {
        self.deepest = self.deepest.max(self.depth + height);
        if self.deepest > DEPTH_MAX {
            bail!(STATEMENT_TOO_COMPLEX, "the statement is nested more than {DEPTH_MAX} levels deep");
        }
        Ok(())
    }

    fn nested<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.reach(1)?;
        self.charge(1)?;
        self.depth += 1;
        let bound = bind(self);
        self.depth -= 1;
        bound
    }

    /// The dependencies, unless the text that is being bound is that of a view.
    fn own_dependencies(&mut self) -> Option<&mut Dependencies> {
        self.views.is_empty().then_some(&mut self.dependencies)
    }

    /// The view whose owner reads the relations that are being bound. A policy reads them as its table is read.
    fn reading_view(&self) -> Option<&Arc<View>> {
        let innermost = self.views.iter().rfind(|view| self.cx.schema.object(view.oid).is_some());
        innermost.filter(|view| !view.has_option("security_invoker"))
    }

    fn need(&mut self, relation: Oid, privilege: Privileges) {
        match self.reading_view().map(|view| (view.oid, view.has_own_rights())) {
            _ if self.cx.schema.object(relation).is_none() => {}
            None => _ = self.effects.accesses.insert((relation, privilege)),
            Some((view, true)) => _ = self.effects.view_accesses.insert((view, relation, privilege)),
            Some(_) => {}
        }
    }

    fn need_column(&mut self, (relation, column): (Oid, ColumnId), privilege: Privileges) {
        self.need(relation, privilege);
        if self.reading_view().is_none() {
            self.effects.column_accesses.insert((relation, privilege, column));
        }
    }

    fn type_name(&self, ty: Type) -> String {
        ty.display(self.cx)
    }
}
