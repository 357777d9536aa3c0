//! The objects that a descriptor names. `ddl/dependency.rs` looks for dependents only among the objects that use one.

use std::collections::BTreeSet;

use super::{Column, ConstraintKind, Expression, IndexKey, Object, Oid, Schema, Table, View};

#[derive(Default)]
struct Uses(BTreeSet<Oid>);

impl Object {
    /// The oids of its namespace, and of the relations, indexes, types, functions and collations that it names.
    ///
    /// The parents of foreign keys and partitions have their own lookups. The extensions of types and operator classes
    /// are missing too, because a descriptor does not have their oids.
    pub(super) fn uses(&self) -> BTreeSet<Oid> {
        let mut uses = Uses::default();
        uses.add(Some(self.header().namespace).filter(|oid| *oid != 0));
        self.columns().iter().for_each(|column| uses.add_column(column));
        for constraint in self.constraints() {
            if let ConstraintKind::Check(check) = &constraint.kind {
                uses.add_expressions([check]);
            }
        }
        for trigger in self.triggers() {
            uses.add([trigger.function]);
            uses.add_expressions(&trigger.condition);
        }
        self.policies().iter().flat_map(|policy| policy.conditions()).for_each(|view| uses.add_view(view));
        self.view_query().into_iter().for_each(|view| uses.add_view(view));
        match self {
            Object::Table(table) => uses.add_keys_of(table),
            Object::Function(function) => {
                uses.add(function.needs());
                uses.add(function.types().filter_map(|declared| declared.ty.definition()));
            }
            Object::Statistics(statistics) => uses.add([statistics.table]),
            Object::Sequence(sequence) => uses.add(sequence.owned_by.map(|(table, _)| table)),
            Object::Namespace(_)
            | Object::View(_)
            | Object::Enum(_)
            | Object::Regions(_)
            | Object::Composite(_)
            | Object::Domain(_)
            | Object::Extension(_)
            | Object::Collation(_) => {}
        }
        uses.0
    }
}

impl Uses {
    fn add(&mut self, oids: impl IntoIterator<Item = Oid>) {
        self.0.extend(oids);
    }

    fn add_expressions<'a>(&mut self, expressions: impl IntoIterator<Item = &'a Expression>) {
        self.add(expressions.into_iter().flat_map(|expression| expression.objects.iter().copied()));
    }

    fn add_column(&mut self, column: &Column) {
        self.add(column.declared().named().definition());
        self.add(column.collation.object());
        self.add_expressions(column.expression());
    }

    fn add_view(&mut self, view: &View) {
        self.add_expressions([&view.query]);
        self.add(view.sources.iter().map(|source| source.relation));
    }

    /// Those of its indexes and its partitioning.
    fn add_keys_of(&mut self, table: &Table) {
        let collation = |key: &IndexKey| key.collation.object();
        for index in &table.indexes {
            self.add_expressions(index.expressions());
            self.add(index.keys.iter().filter_map(collation));
        }
        if let Some(partitioning) = &table.partitioning {
            self.add_expressions(partitioning.expressions());
            self.add(partitioning.keys.iter().filter_map(collation));
        }
    }
}

impl Schema {
    /// The objects that name an object or an index, in the order of their oids. Those of a namespace are its members.
    pub fn users_of(&self, oid: Oid) -> impl Iterator<Item = &Object> {
        self.members(super::Group::Using(oid))
    }
}
