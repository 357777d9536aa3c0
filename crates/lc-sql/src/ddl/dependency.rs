//! The dependencies between objects and their parts. They are derived from the descriptors, and never stored.

use std::collections::{BTreeMap, BTreeSet};

use lc_sql_syntax::quote_ident;
use lc_sql_types::{Environment, Type};

use super::lookup::{definition_of, kind_of};
use super::noun;
use crate::context::Context;
use crate::schema::{Column, ColumnId, ConstraintKind, Object, Oid, Relation, Schema, Table, View};

/// Something that can be dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Item {
    pub object: Oid,
    pub part: Part,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Whole,
    Column(ColumnId),
    Default(ColumnId),
    Constraint(Oid),
    Index(Oid),
    /// A trigger or policy.
    Member(Oid),
}

#[derive(Clone, Copy)]
pub(super) struct Edge {
    pub dependent: Item,
    pub on: Item,
    /// The dependent is dropped without `CASCADE`.
    pub automatic: bool,
}

/// The dependencies of a schema. It adds those of an object when a question first concerns it.
pub(super) struct Graph<'a> {
    schema: &'a Schema,
    /// By the object that is depended on.
    edges: BTreeMap<Oid, Vec<Edge>>,
    /// The dependents whose edges were added.
    added: BTreeSet<Oid>,
    /// The objects all of whose dependents were added.
    complete: BTreeSet<Oid>,
}

impl Item {
    pub fn whole(object: Oid) -> Self {
        Self { object, part: Part::Whole }
    }

    pub fn column(object: Oid, id: ColumnId) -> Self {
        Self { object, part: Part::Column(id) }
    }

    /// An index, constraint or trigger of a table.
    pub fn part_of(table: &Table, oid: Oid) -> Self {
        let part = match table.index(oid) {
            Some(_) => Part::Index(oid),
            None if table.constraints.iter().any(|it| it.oid == oid) => Part::Constraint(oid),
            None => Part::Member(oid),
        };
        Self { object: table.oid, part }
    }

    /// The object or index with an oid.
    pub fn of(schema: &Schema, oid: Oid) -> Self {
        match schema.relation(oid) {
            Some(Relation::Index(table, _)) => Self { object: table.oid, part: Part::Index(oid) },
            _ => Self::whole(oid),
        }
    }

    /// The item as messages name it, such as "column a of table t".
    pub fn describe(self, cx: &Context) -> Option<String> {
        let name = |ty, oid| cx.object_name(ty, oid).ok().flatten();
        let object = cx.schema.object(self.object)?;
        let whole = match (cx.schema.relation(self.object), object) {
            (_, Object::Function(it)) => format!("function {}", name(Type::REGPROCEDURE, it.oid)?),
            (_, Object::Extension(it)) => format!("extension {}", it.name),
            (_, Object::Statistics(it)) => format!("statistics object {}", it.name),
            (_, Object::Collation(it)) => format!("collation {}", name(Type::REGCOLLATION, it.oid)?),
            (Some(relation), _) => format!("{} {}", noun(kind_of(relation)), name(Type::REGCLASS, self.object)?),
            (_, Object::Enum(_) | Object::Domain(_)) => format!("type {}", name(Type::REGTYPE, self.object)?),
            _ => format!("schema {}", quote_ident(&object.header().name)),
        };
        let column = |id| object.columns().iter().find(|column| column.id == id).map(|column| &column.name);
        Some(match self.part {
            Part::Whole => whole,
            Part::Column(id) => format!("column {} of {whole}", column(id)?),
            Part::Default(id) => format!("default value for column {} of {whole}", column(id)?),
            Part::Constraint(oid) => {
                format!("constraint {} on {whole}", object.constraints().iter().find(|it| it.oid == oid)?.name)
            }
            Part::Member(oid) => match cx.schema.trigger(oid) {
                Some((_, trigger)) => format!("trigger {} on {whole}", trigger.name),
                None => format!("policy {} on {whole}", object.policies().iter().find(|it| it.oid == oid)?.name),
            },
            Part::Index(oid) => format!("index {}", name(Type::REGCLASS, oid)?),
        })
    }
}

impl<'a> Graph<'a> {
    pub fn new(schema: &'a Schema) -> Self {
        Self { schema, edges: BTreeMap::new(), added: BTreeSet::new(), complete: BTreeSet::new() }
    }

    /// Adds the edges of all objects that may depend on this one.
    fn add_dependents_of(&mut self, oid: Oid) {
        let schema = self.schema;
        let candidates: Vec<Oid> = match schema.object(oid) {
            // Descriptors name its types and operator classes without its oid.
            Some(Object::Extension(_)) => schema.objects().map(|object| object.header().oid).collect(),
            _ => {
                let indexes = schema.table(oid).into_iter().flat_map(|table| &table.indexes).map(|index| index.oid);
                let users = indexes.chain([oid]).flat_map(|oid| schema.users_of(oid)).map(|user| user.header().oid);
                let children = schema.references_to_rows(oid).map(|(child, ..)| child).chain(schema.partitions_of(oid));
                users.chain(children.map(|child| child.oid)).chain([oid]).collect()
            }
        };
        for object in candidates.into_iter().filter_map(|oid| schema.object(oid)) {
            if self.added.insert(object.header().oid) {
                self.add_object(object);
            }
        }
        // Messages list the dependents in this order.
        self.edges.entry(oid).or_default().sort_by_key(|edge| edge.dependent.object);
    }

    /// An edge is found only if `add_dependents_of` finds its dependent, so a new kind may need a line in `Object::uses`.
    fn add_object(&mut self, object: &Object) {
        let whole = Item::whole(object.header().oid);
        self.add(whole, false, [Item::whole(object.header().namespace)]);
        match object {
            Object::Table(table) => {
                self.add_table(table);
                self.add_partitioning(table);
            }
            Object::View(view) => {
                self.add_query(whole, view);
                view.columns.iter().for_each(|column| self.add_type(whole, column));
            }
            Object::Composite(it) => {
                it.columns.iter().for_each(|column| self.add_type(Item::column(it.oid, column.id), column))
            }
            Object::Domain(domain) => {
                self.add_type(whole, &domain.value);
                domain.value.expression().into_iter().for_each(|it| self.add_objects(whole, &it.objects));
                for check in &domain.checks {
                    if let ConstraintKind::Check(it) = &check.kind {
                        self.add_objects(Item { part: Part::Constraint(check.oid), ..whole }, &it.objects);
                    }
                }
            }
            Object::Function(function) => {
                self.add_objects(whole, &function.needs());
                self.add(
                    whole,
                    false,
                    function.types().filter_map(|it| definition_of(self.schema, it.ty)).map(Item::whole),
                );
            }
            Object::Statistics(it) => self.add(whole, true, [Item::whole(it.table)]),
            Object::Sequence(sequence) => {
                self.add(whole, true, sequence.owned_by.map(|(table, id)| Item::column(table, id)))
            }
            Object::Namespace(_)
            | Object::Enum(_)
            | Object::Regions(_)
            | Object::Extension(_)
            | Object::Collation(_) => {}
        }
        self.add_members(object);
    }

    fn add_members(&mut self, object: &Object) {
        let member = |oid| Item { object: object.header().oid, part: Part::Member(oid) };
        for trigger in object.triggers() {
            let columns = trigger.columns.iter().chain(trigger.condition.iter().flat_map(|it| &it.columns));
            self.add(member(trigger.oid), false, columns.map(|id| Item::column(object.header().oid, *id)));
            self.add_objects(member(trigger.oid), &[trigger.function]);
            trigger.condition.iter().for_each(|it| self.add_objects(member(trigger.oid), &it.objects));
        }
        for policy in object.policies() {
            policy.conditions().for_each(|view| self.add_query(member(policy.oid), view));
        }
    }

    fn add_query(&mut self, dependent: Item, view: &View) {
        self.add_objects(dependent, &view.query.objects);
        let used = view.sources.iter().filter(|source| source.used);
        self.add(dependent, false, used.map(|source| Item::column(source.relation, source.id)));
    }

    fn add_type(&mut self, dependent: Item, column: &Column) {
        self.add(dependent, false, definition_of(self.schema, column.declared().named()).map(Item::whole));
        self.add(dependent, false, column.collation.object().map(Item::whole));
    }

    fn add_partitioning(&mut self, table: &Table) {
        let whole = Item::whole(table.oid);
        if let Some(it) = &table.partitioning {
            it.expressions().for_each(|expression| self.add_objects(whole, &expression.objects));
            self.add(whole, false, it.keys.iter().filter_map(|key| key.collation.object()).map(Item::whole));
        }
        let Some((of, parent)) = table.partition_of.as_ref().and_then(|of| Some((of, self.schema.table(of.parent)?)))
        else {
            return;
        };
        self.add(whole, true, [Item::whole(parent.oid)]);
        for column in &parent.columns {
            // A statement may be about to give the partition this column.
            let own = table.find_column(&column.name).map(|at| Item::column(table.oid, table.columns[at].id));
            own.into_iter().for_each(|own| self.add(own, true, [Item::column(parent.oid, column.id)]));
        }
        for &(own, of_parent) in &of.inherited {
            let parts = [own].into_iter().chain(table.constraint_of(own).map(|it| it.oid));
            parts.for_each(|own| self.add(Item::part_of(table, own), true, [Item::part_of(parent, of_parent)]));
        }
    }

    fn add_table(&mut self, table: &Table) {
        let item = |part| Item { object: table.oid, part };
        let own = |id| Item::column(table.oid, id);
        table.materialized.iter().for_each(|it| self.add_query(item(Part::Whole), &it.view));
        for column in &table.columns {
            self.add_type(own(column.id), column);
            let Some(expression) = column.expression() else { continue };
            let dependent = if column.is_generated() { own(column.id) } else { item(Part::Default(column.id)) };
            self.add(dependent, true, [own(column.id)]);
            self.add(dependent, false, expression.columns.iter().copied().map(own));
            self.add_objects(dependent, &expression.objects);
        }
        for index in &table.indexes {
            let (dependent, constraint) = (item(Part::Index(index.oid)), table.constraint_of(index.oid));
            let constraint = constraint.map(|constraint| item(Part::Constraint(constraint.oid)));
            self.add(dependent, true, constraint);
            // A constraint goes with the columns that it names, but not with those in its expressions.
            let is_named = |id| index.include.contains(&id) || index.keys.iter().any(|key| key.column() == Some(id));
            for id in index.columns() {
                self.add(constraint.unwrap_or(dependent), constraint.is_none() || is_named(id), [own(id)]);
            }
            index.expressions().for_each(|expression| self.add_objects(dependent, &expression.objects));
            self.add(dependent, false, self.schema.extensions_of(index).map(Item::whole));
            self.add(
                constraint.unwrap_or(dependent),
                false,
                index
                    .keys
                    .iter()
                    .filter(|key| key.names_collation)
                    .filter_map(|key| key.collation.object())
                    .map(Item::whole),
            );
        }
        for constraint in &table.constraints {
            let dependent = item(Part::Constraint(constraint.oid));
            match &constraint.kind {
                ConstraintKind::Check(expression) => {
                    self.add(dependent, true, expression.columns.iter().copied().map(own));
                    self.add_objects(dependent, &expression.objects);
                }
                ConstraintKind::ForeignKey(key) => {
                    self.add(dependent, true, key.columns.iter().copied().map(own));
                    self.add(dependent, false, key.parent_columns.iter().map(|id| Item::column(key.parent, *id)));
                    self.add_objects(dependent, &[key.parent_index]);
                    let partitions = self.schema.with_partitions(key.parent).into_iter().skip(1);
                    self.add(dependent, false, partitions.map(|it| Item::whole(it.oid)));
                }
                ConstraintKind::PrimaryKey { .. }
                | ConstraintKind::Unique { .. }
                | ConstraintKind::Exclusion { .. } => {}
            }
        }
    }

    fn add(&mut self, dependent: Item, automatic: bool, items: impl IntoIterator<Item = Item>) {
        for on in items {
            self.edges.entry(on.object).or_default().push(Edge { dependent, on, automatic });
        }
    }

    fn add_objects(&mut self, dependent: Item, oids: &[Oid]) {
        self.add(dependent, false, oids.iter().map(|oid| Item::of(self.schema, *oid)));
    }

    /// The direct dependencies on an item or on its parts.
    pub fn dependents(&mut self, item: Item) -> Vec<Edge> {
        if self.complete.insert(item.object) {
            self.add_dependents_of(item.object);
        }
        let edges = self.edges[&item.object].iter().filter(|edge| item.part == Part::Whole || edge.on == item);
        edges.map(|edge| Edge { on: item, ..*edge }).collect()
    }

    /// Everything that is dropped with `targets`, and the dependencies among that which need `CASCADE`.
    pub fn closure(mut self, targets: &[Item]) -> (BTreeSet<Item>, Vec<Edge>) {
        let (mut dropped, mut pending): (BTreeSet<_>, _) = (targets.iter().copied().collect(), targets.to_vec());
        let (mut expected, mut cascades) = (dropped.clone(), Vec::new());
        while let Some(item) = pending.pop() {
            for edge in self.dependents(item) {
                expected.extend(edge.automatic.then_some(edge.dependent).filter(|dependent| *dependent != item));
                if dropped.insert(edge.dependent) {
                    pending.push(edge.dependent);
                    cascades.push(edge);
                }
            }
        }
        let is_in_whole = |item: Item| item.part != Part::Whole && dropped.contains(&Item::whole(item.object));
        cascades.retain(|edge| !expected.contains(&edge.dependent) && !is_in_whole(edge.dependent));
        (dropped, cascades)
    }
}
