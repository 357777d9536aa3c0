//! Partitioned tables and their partitions.
//!
//! Each partition is an ordinary table that names its parent. A partitioned table has maps like any other, but they
//! stay empty. Only the *leaves* of the tree have rows.

use std::sync::Arc;

use lc_sql_syntax::ast::Strategy;
use lc_sql_txn::Partitions;
use lc_sql_types::Value;

use super::{ColumnId, Constraint, Expression, ForeignKey, Group, IndexKey, KeySource, Oid, Schema, Table};

/// `PARTITION BY`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Partitioning {
    pub strategy: Strategy,
    pub keys: Vec<IndexKey>,
    /// Set if a key calls `hashtext`, and the rows were placed by its results of level 16. See `table/text_hashes.rs`.
    pub has_postgresql_hashes: bool,
}

/// What makes a table a partition. It has the columns of its parent, but may have them in another order.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PartitionOf {
    pub parent: Oid,
    pub bound: Bound,
    /// Each index, constraint and trigger that stands for one of the parent's, with that one.
    pub inherited: Vec<(Oid, Oid)>,
}

/// The keys that belong to a partition.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Bound {
    Default,
    List(Vec<Value>),
    /// Includes `from`, but not `to`.
    Range {
        from: Vec<Edge>,
        to: Vec<Edge>,
    },
    Hash {
        modulus: u32,
        remainder: u32,
    },
}

/// One column of an end of a range.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Edge {
    Min,
    At(Value),
    Max,
}

impl Partitioning {
    pub fn expressions(&self) -> impl Iterator<Item = &Expression> {
        self.keys.iter().filter_map(|key| if let KeySource::Expression(it) = &key.source { Some(it) } else { None })
    }

    /// Every column that the keys read.
    pub fn columns(&self) -> impl Iterator<Item = ColumnId> {
        self.keys
            .iter()
            .filter_map(IndexKey::column)
            .chain(self.expressions().flat_map(|it| it.columns.iter().copied()))
    }
}

impl Bound {
    /// Its values, each with the position of its key.
    pub fn values_mut(&mut self) -> Vec<(usize, &mut Value)> {
        match self {
            Bound::List(values) => values.iter_mut().map(|value| (0, value)).collect(),
            Bound::Range { from, to } => {
                let edges = from.iter_mut().enumerate().chain(to.iter_mut().enumerate());
                edges
                    .filter_map(|(at, edge)| if let Edge::At(value) = edge { Some((at, value)) } else { None })
                    .collect()
            }
            Bound::Default | Bound::Hash { .. } => Vec::new(),
        }
    }
}

impl Table {
    pub fn is_partitioned(&self) -> bool {
        self.partitioning.is_some()
    }

    pub fn parent(&self) -> Option<Oid> {
        self.partition_of.as_ref().map(|it| it.parent)
    }

    /// The parent's index, constraint or trigger for which one of this table's stands.
    pub fn inherited_from(&self, part: Oid) -> Option<Oid> {
        self.partition_of.as_ref()?.inherited.iter().find(|it| it.0 == part).map(|it| it.1)
    }

    /// The reverse of [`Table::inherited_from`].
    pub fn part_for(&self, of_parent: Oid) -> Option<Oid> {
        self.partition_of.as_ref()?.inherited.iter().find(|it| it.1 == of_parent).map(|it| it.0)
    }

    /// The position of a column of another table of the same tree.
    pub fn position_of(&self, other: &Table, id: ColumnId) -> usize {
        let name = &other.column(id).name;
        self.find_column(name).expect("the tables of a tree have the same columns")
    }

    /// The id of such a column.
    pub fn id_of(&self, other: &Table, id: ColumnId) -> ColumnId {
        self.columns[self.position_of(other, id)].id
    }

    /// For each column, its position in another table of the same tree. `None` if the order is the same.
    pub fn positions_in(&self, other: &Table) -> Option<Vec<usize>> {
        let is_same = self.columns.iter().map(|it| &it.name).eq(other.columns.iter().map(|it| &it.name));
        (!is_same).then(|| self.columns.iter().map(|column| other.position_of(self, column.id)).collect())
    }
}

impl Schema {
    /// The direct partitions of a table.
    pub fn partitions_of(&self, parent: Oid) -> impl Iterator<Item = &Arc<Table>> {
        self.tables_of(Group::PartitionsOf(parent))
    }

    /// A table and all partitions below it, each after its parent. Empty for other objects.
    pub fn with_partitions(&self, table: Oid) -> Vec<&Arc<Table>> {
        let (mut all, mut next) = (Vec::from_iter(self.table(table)), 0);
        while let Some(table) = all.get(next).copied() {
            all.extend(table.is_partitioned().then(|| self.partitions_of(table.oid)).into_iter().flatten());
            next += 1;
        }
        all
    }

    /// A table, its parent, and so on.
    pub fn with_ancestors(&self, table: Oid) -> impl Iterator<Item = &Arc<Table>> {
        std::iter::successors(self.table(table), |table| self.table(table.parent()?))
    }

    pub fn root_of(&self, table: Oid) -> Oid {
        self.with_ancestors(table).last().map_or(table, |root| root.oid)
    }

    /// Where the rows of a table are stored, or those of its partitions if it has any.
    pub fn placed_in(&self, table: &Table) -> Partitions {
        let leaves = self.with_partitions(table.oid).into_iter().filter(|it| !it.is_partitioned());
        leaves.map(|leaf| leaf.partitions).reduce(|all, more| all | more).unwrap_or(table.partitions)
    }

    /// What stands in `table` for an index, constraint or trigger of its ancestor `owner`.
    pub fn part_in(&self, table: &Table, (owner, part): (Oid, Oid)) -> Option<Oid> {
        if table.oid == owner {
            Some(part)
        } else {
            table.part_for(self.part_in(self.table(table.parent()?)?, (owner, part))?)
        }
    }

    /// The table that has declared a constraint which `table` may have inherited.
    pub fn declaring<'a>(&'a self, table: &'a Arc<Table>, part: Oid) -> &'a Arc<Table> {
        let above = table.inherited_from(part).zip(table.parent().and_then(|parent| self.table(parent)));
        above.map_or(table, |(part, parent)| self.declaring(parent, part))
    }

    /// Whether every partition has its copy of an index.
    pub fn is_complete(&self, table: &Table, index: Oid) -> bool {
        self.partitions_of(table.oid).all(|it| it.part_for(index).is_some_and(|own| self.is_complete(it, own)))
    }

    /// The foreign keys that can refer to a table's rows: its own references, and those of its ancestors.
    pub fn references_to_rows(&self, table: Oid) -> impl Iterator<Item = (&Arc<Table>, &Constraint, &ForeignKey)> {
        self.with_ancestors(table).flat_map(|table| self.references_to(table.oid))
    }

    /// Whether the same rows belong to a table, and to each of its partitions, in both schemas.
    pub fn has_same_bounds(&self, other: &Schema, table: Oid) -> bool {
        fn bounds(schema: &Schema, table: Oid) -> impl Iterator<Item = (Oid, Option<(Oid, &Bound)>)> {
            let is_default = |it: &&Arc<Table>| it.partition_of.as_ref().is_some_and(|it| it.bound == Bound::Default);
            let defaults = schema.with_ancestors(table).filter(is_default).filter_map(|it| it.parent());
            let related = schema.with_ancestors(table).chain(schema.with_partitions(table));
            let all = related.chain(defaults.flat_map(|parent| schema.partitions_of(parent)));
            all.map(|it| (it.oid, it.partition_of.as_ref().map(|of| (of.parent, &of.bound))))
        }
        let is_plain = self.table(table).is_none_or(|it| !it.is_partitioned() && it.partition_of.is_none());
        is_plain || std::ptr::eq(self, other) || bounds(self, table).eq(bounds(other, table))
    }
}
