//! Gives restored descriptors the oids and storage that they have in this database.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_txn::Partitions;
use lc_sql_types::{Collation, Result, Type, Value};

use super::Selection;
use crate::context::Context;
use crate::ddl::{enum_type, text};
use crate::schema::{Body, Column, ColumnDefault, ColumnId, ConstraintKind, Function, Object, Oid, Schema, Table};

pub(super) struct Renumbering {
    /// By the oid at the restored time.
    oids: BTreeMap<Oid, Oid>,
    copies: BTreeSet<Oid>,
}

impl Renumbering {
    pub fn new(cx: &mut Context, selection: &Selection) -> Result<Renumbering> {
        let (mut oids, mut copies) = (selection.existing.clone(), BTreeSet::new());
        for object in selection.objects.iter().filter(|it| !selection.existing.contains_key(&it.header().oid)) {
            let mut parts = match object {
                Object::Table(it) => it.indexes.iter().map(|it| it.oid).collect(),
                Object::Enum(it) => it.label_oids.clone(),
                _ => Vec::new(),
            };
            parts.extend(object.constraints().iter().map(|it| it.oid));
            parts.extend(object.triggers().iter().map(|it| it.oid).chain(object.policies().iter().map(|it| it.oid)));
            let new = if matches!(object, Object::Enum(_)) {
                enum_type::header(cx, 0, "")?.oid
            } else {
                cx.txn.next_oid()?
            };
            oids.insert(object.header().oid, new);
            copies.insert(new);
            for part in parts {
                oids.insert(part, cx.txn.next_oid()?);
            }
        }
        Ok(Renumbering { oids, copies })
    }

    pub fn is_copy(&self, new: Oid) -> bool {
        self.copies.contains(&new)
    }

    fn change(&self, oid: &mut Oid) {
        *oid = self.oids.get(oid).copied().unwrap_or(*oid);
    }

    fn change_type(&self, ty: &mut Type) {
        if let Some(oid) = ty.definition().and_then(|oid| self.oids.get(&oid)) {
            *ty = ty.with_definition(*oid);
        }
    }

    fn change_collation(&self, collation: &mut Collation) {
        if let Some(oid) = collation.object().and_then(|oid| self.oids.get(&oid)) {
            *collation = collation.of_object(*oid);
        }
    }

    fn change_function(&self, function: &mut Function) {
        let state = if let Body::Aggregate(it) = &mut function.body { Some(&mut it.state) } else { None };
        for declared in function.parameters.iter_mut().map(|it| &mut it.ty).chain([&mut function.result]).chain(state) {
            declared.domain.iter_mut().chain([&mut declared.ty]).for_each(|ty| self.change_type(ty));
        }
    }

    fn change_members(&self, object: &mut Object) {
        for trigger in object.triggers_mut().into_iter().flatten() {
            [&mut trigger.oid, &mut trigger.function].into_iter().for_each(|oid| self.change(oid));
        }
        for policy in object.policies_mut().into_iter().flatten() {
            self.change(&mut policy.oid);
            let oid = policy.oid;
            policy.using.iter_mut().chain(&mut policy.check).for_each(|view| Arc::make_mut(view).header.oid = oid);
        }
        text::views_mut(object).into_iter().flat_map(|it| &mut it.sources).for_each(|it| self.change(&mut it.relation));
        text::queries_mut(object).into_iter().flat_map(|it| &mut it.objects).for_each(|oid| self.change(oid));
    }

    /// A table is still in the main partition, and has no rows.
    pub fn copy_of(&self, cx: &Context, old: &Object) -> Result<Object> {
        let mut new = old.clone();
        let header = new.header_mut();
        [&mut header.oid, &mut header.namespace].into_iter().for_each(|oid| self.change(oid));
        for column in new.columns_mut() {
            column.domain.iter_mut().chain([&mut column.ty]).for_each(|ty| self.change_type(ty));
            column.missing = Value::Null;
            self.change_collation(&mut column.collation);
            if let ColumnDefault::Identity { sequence, .. } = &mut column.default {
                self.change(sequence);
            }
        }
        text::expressions_mut(&mut new).into_iter().flat_map(|it| &mut it.objects).for_each(|oid| self.change(oid));
        self.change_members(&mut new);
        match &mut new {
            Object::Table(table) => self.change_parts(cx, Arc::make_mut(table))?,
            Object::Function(function) => self.change_function(Arc::make_mut(function)),
            Object::Domain(it) => Arc::make_mut(it).checks.iter_mut().for_each(|check| self.change(&mut check.oid)),
            Object::Statistics(it) => self.change(&mut Arc::make_mut(it).table),
            Object::Sequence(sequence) => {
                let sequence = Arc::make_mut(sequence);
                sequence.storage = cx.txn.create_storage()?;
                sequence.owned_by.iter_mut().for_each(|(table, _)| self.change(table));
            }
            Object::Enum(it) => Arc::make_mut(it).label_oids.iter_mut().for_each(|oid| self.change(oid)),
            Object::Namespace(_)
            | Object::Regions(_)
            | Object::View(_)
            | Object::Composite(_)
            | Object::Extension(_)
            | Object::Collation(_) => {}
        }
        Ok(new)
    }

    fn change_parts(&self, cx: &Context, table: &mut Table) -> Result<()> {
        (table.partitions, table.rewrites) = (Partitions::MAIN, Vec::new());
        table.storages_mut().try_for_each(|storage| cx.txn.create_storage().map(|new| *storage = new))?;
        table.indexes.iter_mut().for_each(|index| self.change(&mut index.oid));
        let keys = table.indexes.iter_mut().flat_map(|it| &mut it.keys);
        for key in keys.chain(table.partitioning.iter_mut().flat_map(|it| &mut it.keys)) {
            self.change_type(&mut key.ty);
            self.change_collation(&mut key.collation);
        }
        if let Some(of) = &mut table.partition_of {
            let parts = of.inherited.iter_mut().flat_map(|(own, of_parent)| [own, of_parent]);
            parts.chain([&mut of.parent]).for_each(|oid| self.change(oid));
        }
        for constraint in &mut table.constraints {
            self.change(&mut constraint.oid);
            match &mut constraint.kind {
                ConstraintKind::PrimaryKey { index }
                | ConstraintKind::Unique { index }
                | ConstraintKind::Exclusion { index } => self.change(index),
                ConstraintKind::ForeignKey(key) => {
                    [&mut key.parent, &mut key.parent_index].into_iter().for_each(|oid| self.change(oid))
                }
                ConstraintKind::Check(_) => {}
            }
        }
        Ok(())
    }

    /// The old and new numbers in a table's columns: the ranks of labels, and the oids of objects.
    pub fn values(&self, old: &Schema, new: &Schema, table: &Table) -> Vec<(ColumnId, Vec<(i64, i64)>)> {
        let pairs = |column: &Column| -> Option<Vec<_>> {
            if column.ty.base().is_reg() || column.ty.base().is_row() {
                return Some(self.oids.iter().map(|(old, new)| (i64::from(*old), i64::from(*new))).collect());
            }
            self.ranks(old, new, column.ty)
        };
        table.columns.iter().filter_map(|column| Some((column.id, pairs(column)?))).collect()
    }

    fn ranks(&self, old: &Schema, new: &Schema, ty: Type) -> Option<Vec<(i64, i64)>> {
        let then = old.enum_type(ty.base().oid())?;
        let now = new.enum_type(*self.oids.get(&then.oid)?)?;
        let rank = |label: &str| now.labels.iter().find(|it| it.label == label).map(|it| it.rank);
        Some(then.labels.iter().filter_map(|it| Some((it.rank, rank(&it.label)?))).collect())
    }

    /// Gives the labels in the bounds of a partition's `copy` their new ranks. Only those of regions can differ.
    pub fn change_bound(&self, old: &Schema, new: &Schema, original: &Table, copy: &mut Table) {
        let Some(partitioning) = original.parent().and_then(|parent| old.table(parent)?.partitioning.as_ref()) else {
            return;
        };
        for (key, value) in copy.partition_of.iter_mut().flat_map(|it| it.bound.values_mut()) {
            let ranks = self.ranks(old, new, partitioning.keys[key].ty).unwrap_or_default();
            if let Some((_, rank)) = ranks.into_iter().find(|(rank, _)| *value == Value::Int(*rank)) {
                *value = Value::Int(rank);
            }
        }
    }
}
