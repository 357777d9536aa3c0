//! Relations that `FROM` names: CTEs, tables, views, sequences and system tables.

use std::mem;
use std::sync::Arc;

use lc_sql_syntax::ast::{self, Privilege};
use lc_sql_syntax::parse_query_within;
use lc_sql_types::{Collation, Result, Type, Value, error};

use super::coerce::check_database;
use super::scope::{Level, Range};
use super::{Binder, Output};
use crate::access::Privileges;
use crate::catalog::{self, SystemTable};
use crate::context::Context;
use crate::expr::{Derivation, Expr, Fields, Op, Slot};
use crate::plan::node::{Node, Scan, Step, SystemScan};
use crate::routine::Routine;
use crate::schema::{Column, Header, Object, Relation, Schema, Table, View};
use crate::table::router;

const SEQUENCE_COLUMNS: [(&str, Type); 3] =
    [("last_value", Type::INT8), ("log_cnt", Type::INT8), ("is_called", Type::BOOL)];

static SEQUENCE_ROW: Routine = Routine::new("sequence_row", &[Type::REGCLASS], Type::RECORD, sequence_row);

fn sequence_row(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let Some(sequence) = cx.schema.sequence(args[0].as_int()? as u32) else { return Ok(Value::Null) };
    let state = crate::sequence::state(cx.txn, sequence)?;
    let fields: Fields = SEQUENCE_COLUMNS.iter().map(|&(name, ty)| (name.to_owned(), ty)).collect();
    Value::record(fields, vec![state.value.into(), 0.into(), state.is_called.into()])
}

pub(super) fn scan(table: &Arc<Table>, alias: &str, first: Slot, is_only: bool) -> Node {
    Node::new(
        Step::Scan(Box::new(Scan {
            table: table.clone(),
            alias: alias.to_owned(),
            first,
            first_of_named: first,
            needed: vec![],
            paths: vec![],
            is_lookup: false,
            regions: vec![],
            policy: vec![],
            is_only,
        })),
        vec![],
    )
}

/// The text in system tables sorts by bytes in every database.
fn system_column(slot: Slot, ty: Type) -> Expr {
    let collation = if Collation::applies_to(ty) { Collation::C } else { Collation::DEFAULT };
    Expr::slot(slot, ty).with_collation(Derivation::of_column(collation, ty))
}

enum Found<'a> {
    System(&'static SystemTable, String),
    User(Relation<'a>),
}

impl Binder<'_, '_> {
    fn look_up<'s>(&self, schema: &'s Schema, written: &ast::Name) -> Result<Found<'s>> {
        check_database(self.cx, written)?;
        let (path, name) = (self.cx.session.search_path(), &written.name);
        let find = |namespace: &str| match catalog::table(namespace, name) {
            Some(table) => Some(Found::System(table, namespace.to_owned())),
            None => schema.find_relation(path, Some(namespace), name).map(Found::User),
        };
        let implicit = Some("pg_catalog").filter(|catalog| !path.iter().any(|listed| listed == catalog));
        let in_system_view = self.views.last().is_some_and(|view| view.oid < lc_sql_types::FIRST_USER_OID);
        let found = match &written.schema {
            None if in_system_view => catalog::table_named(name).map(|table| Found::System(table, String::new())),
            Some(namespace) => find(namespace),
            None => implicit.into_iter().chain(path.iter().map(String::as_str)).find_map(find),
        };
        found.ok_or_else(|| {
            let qualifier = written.schema.as_ref().map_or(String::new(), |namespace| format!("{namespace}."));
            error!(UNDEFINED_TABLE, "relation \"{qualifier}{name}\" does not exist").at(written.pos.0)
        })
    }

    pub(super) fn writable_relation(&self, name: &ast::Name) -> Result<Object> {
        match self.look_up(&self.cx.schema, name)? {
            Found::User(Relation::Table(table)) if table.materialized.is_none() => Ok(Object::Table(table.clone())),
            Found::User(Relation::View(view)) => Ok(Object::View(view.clone())),
            Found::User(_) => Err(error!(WRONG_OBJECT_TYPE, "cannot change relation \"{}\"", name.name)),
            Found::System(..) => Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied for table {}", name.name)),
        }
    }

    pub(super) fn named_relation(&mut self, ast::TableRef { name, alias }: &ast::TableRef) -> Result<(Node, Range)> {
        if name.schema.is_none()
            && let Some(cte) = self.read_cte(&name.name, name.pos.0).map_err(|error| error.at(name.pos.0))?
        {
            return Ok((cte.node, Range::new(&name.name, cte.columns)));
        } else if let Some(table) = name.schema.is_none().then(|| self.transition_table(&name.name)).flatten() {
            return Ok(table);
        }
        let (schema, alias) = (self.cx.schema.clone(), alias.as_ref().map_or(&name.name, |alias| &alias.name));
        let found = self.look_up(&schema, name)?;
        if let Found::User(relation) = found {
            self.need(relation.oid(), Privileges::SELECT);
        }
        Ok(match found {
            Found::System(table, namespace) => {
                let (node, range) = self.system_relation(table, alias)?;
                (node, Range { namespace: Some(namespace), ..range })
            }
            Found::User(Relation::Table(table)) => {
                let (first, range) = self.table_range(table)?;
                let mut node = scan(table, alias, first, name.is_only);
                self.restrict_scan(&mut node, table, first, &[Privilege::Select])?;
                (node, range)
            }
            Found::User(Relation::View(view)) => self.expand_view(view)?,
            Found::User(Relation::Sequence(sequence)) => self.sequence(sequence),
            Found::User(Relation::Composite(_)) => {
                return Err(error!(WRONG_OBJECT_TYPE, "\"{}\" is a composite type", name.name).at(name.pos.0));
            }
            Found::User(Relation::Index(..)) => {
                return Err(error!(WRONG_OBJECT_TYPE, "\"{}\" is an index", name.name).at(name.pos.0));
            }
        })
    }

    fn system_relation(&mut self, table: &'static SystemTable, alias: &str) -> Result<(Node, Range)> {
        let first = self.allocate(table.columns.len());
        let node = match table.view() {
            None => Node::new(
                Step::System(Box::new(SystemScan {
                    table,
                    alias: alias.to_owned(),
                    first,
                    key: None,
                    namespace: None,
                })),
                vec![],
            ),
            Some(view) => {
                let (node, inner) = self.in_view(view, Self::derived_table)?;
                node.map((first..).zip(inner.columns.into_iter().map(|column| column.expr)).collect())
            }
        };
        let column = |(index, &(name, ty)): (usize, &(&str, Type))| Output {
            origin: Some((table.oid, index as u16 + 1)),
            is_hidden: name == "tableoid",
            ..Output::new(name, system_column(first + index, ty))
        };
        let mut range = Range::new(table.name, table.columns.iter().enumerate().map(column).collect());
        range.primary_key.extend(table.columns.first().filter(|column| column.0 == "oid").map(|_| first));
        Ok((node, range))
    }

    /// Within a view, the columns have the names that they had when the view was created.
    pub(super) fn stored_range<'r>(
        &mut self,
        relation: &Header,
        columns: impl Iterator<Item = (&'r Column, Op)>,
    ) -> Range {
        if let Some(dependencies) = self.own_dependencies() {
            dependencies.relations.insert(relation.oid);
        }
        let output = |(column, op): (&Column, Op)| {
            let collation = Derivation::of_column(column.collation, column.ty);
            let expr = Expr::new(op, vec![], column.ty).with_typmod(column.typmod).with_collation(collation);
            Output {
                origin: Some((relation.oid, column.id)),
                is_hidden: column.hidden,
                ..Output::new(&column.name, expr)
            }
        };
        let namespace = self.cx.schema.namespace(relation.namespace).map(|namespace| namespace.name.clone());
        let mut range = Range::new(&relation.name, columns.map(output).collect());
        if let Some(view) = self.views.last() {
            let known = |column: &Output| {
                let name = view.source_name(relation.oid, column.origin?.1)?;
                Some(Output { name: name.to_owned(), ..column.clone() })
            };
            let known = range.columns.iter().filter_map(known).collect();
            range.row = Some(mem::replace(&mut range.columns, known));
        }
        Range { namespace, relation: Some(relation.oid), ..range }
    }

    /// Allocates slots for a table's columns and row id, and returns the first.
    pub(super) fn table_range(&mut self, table: &Arc<Table>) -> Result<(Slot, Range)> {
        let first = self.allocate(table.columns.len() + 1);
        let mut range = self.stored_range(table, table.columns.iter().zip((first..).map(Op::Slot)));
        let keys = table.primary_key().filter(|index| !index.deferrable).into_iter().flat_map(|index| &index.keys);
        range.primary_key = keys.filter_map(|key| Some(first + table.position(key.column()?))).collect();
        let row_id = Expr::slot(first + table.columns.len(), Type::TID);
        let router = router(self.cx, &self.cx.schema.clone(), table)?.filter(|_| table.is_partitioned());
        let column = |at: usize| Some(Expr::slot(first + at, table.columns[at].ty));
        let leaf = router.and_then(|router| router.leaf_expr(row_id.clone(), column));
        range.lockable = Ok(vec![(table.clone(), first + table.columns.len(), leaf.clone())]);
        let args = [row_id.clone()].into_iter().chain(leaf.clone()).collect();
        let version = Expr::new(Op::RowVersion { storage: table.storage, is_latest: false }, args, Type::XID);
        let oid = leaf.unwrap_or_else(|| Expr::constant(table.oid, Type::OID));
        range.system = vec![("ctid", row_id), ("xmin", version), ("tableoid", oid)];
        Ok((first, range))
    }

    /// Binds a part of a view's query, which sees nothing of the statement around it.
    pub(super) fn in_view<T>(
        &mut self,
        view: &Arc<View>,
        bind: impl FnOnce(&mut Self, &ast::Query) -> Result<T>,
    ) -> Result<T> {
        if self.views.iter().any(|outer| outer.oid == view.oid) {
            let what = if self.cx.schema.object(view.oid).is_some() { "view" } else { "policy for relation" };
            return Err(error!(INVALID_OBJECT_DEFINITION, "infinite recursion detected in {what} \"{}\"", view.name));
        }
        let level = Level { first_slot: self.slots, ..Level::default() };
        let surroundings =
            (mem::replace(&mut self.level, level), mem::replace(&mut self.outer, vec![Level::default()]));
        self.views.push(view.clone());
        let bound = parse_query_within(&view.query.sql, &mut |bytes| self.memory.grow(bytes))
            .and_then(|query| self.nested(|binder| bind(binder, &query)));
        self.views.pop();
        (self.level, self.outer) = surroundings;
        bound.map_err(|mut error| {
            error.position = None;
            error
        })
    }

    pub(super) fn expand_view(&mut self, view: &Arc<View>) -> Result<(Node, Range)> {
        let (mut node, inner) = self.in_view(view, Self::derived_table)?;
        if view.has_option("security_barrier") {
            // No condition moves below a limit.
            node = node.limit(i64::MAX);
        }
        let range =
            self.stored_range(view, view.columns.iter().zip(inner.columns.into_iter().map(|column| column.expr.op)));
        Ok((node, Range { lockable: inner.lockable, ..range }))
    }

    fn sequence(&mut self, sequence: &Header) -> (Node, Range) {
        self.effects.calls_primary = true;
        let mut range = self.stored_range(sequence, [].into_iter());
        let mut row =
            Expr::new(Op::Routine(&SEQUENCE_ROW), vec![Expr::constant(sequence.oid, Type::REGCLASS)], Type::RECORD);
        let node = Node::default().map(vec![self.extract(&mut row)]);
        let fields = SEQUENCE_COLUMNS.iter().enumerate();
        range.row = None;
        range.columns = fields
            .map(|(index, &(name, ty))| Output::new(name, Expr::new(Op::Field(index), vec![row.clone()], ty)))
            .collect();
        (node, range)
    }
}
