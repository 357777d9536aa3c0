//! The bounds of one table's partitions: which of them has a key, and which may have rows that pass a condition.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_sql_syntax::ast::Strategy;
use lc_sql_types::{Collation, Comparison, Result, Value, partition_hash};

use super::{Bound, Edge, Oid, Partitioning, Schema};

/// Its values are sort keys where a collation needs them.
#[derive(Debug, PartialEq)]
pub(crate) struct Bounds {
    strategy: Strategy,
    orders: Vec<Collation>,
    /// In ascending order, with the default partition last.
    pub parts: Vec<(Oid, Bound)>,
    listed: BTreeMap<Value, Oid>,
}

/// What conditions say about a partition key. The numbers are positions among the values of the conditions.
#[derive(Debug, PartialEq)]
pub(crate) enum KeyTest {
    All(Vec<KeyTest>),
    Any(Vec<KeyTest>),
    /// The whole key.
    Equal(Vec<usize>),
    /// The only column is in an array.
    Member(usize),
    /// The first column.
    Compare(Comparison, usize),
    /// The only column is NULL, or with false it is not.
    Null(bool),
}

/// Tells from the values of conditions whether one partition may have rows that pass them.
#[derive(Debug, PartialEq)]
pub(crate) struct Pruning {
    pub bounds: Arc<Bounds>,
    pub position: usize,
    pub test: Arc<KeyTest>,
}

impl Bounds {
    pub fn of(schema: &Schema, table: Oid, partitioning: &Partitioning) -> Arc<Bounds> {
        if let Some(bounds) = schema.derived.bounds.read().get(&table) {
            return bounds.clone();
        }
        let (strategy, keys) = (partitioning.strategy, partitioning.keys.iter());
        let orders = keys.map(|key| if strategy == Strategy::Hash { Collation::DEFAULT } else { key.order }).collect();
        let mut bounds = Bounds { strategy, orders, parts: Vec::new(), listed: BTreeMap::new() };
        for (oid, of) in schema.partitions_of(table).filter_map(|it| Some((it.oid, it.partition_of.as_ref()?))) {
            let bound = bounds.comparable_bound(&of.bound);
            if let Bound::List(values) = &bound {
                bounds.listed.extend(values.iter().map(|value| (value.clone(), oid)));
            }
            bounds.parts.push((oid, bound));
        }
        bounds.parts.sort_by_cached_key(|(_, bound)| match bound {
            Bound::Range { from, .. } => (from.clone(), 0, 0),
            Bound::List(values) => (values.iter().min().cloned().map(Edge::At).into_iter().collect(), 0, 0),
            Bound::Hash { modulus, remainder } => (Vec::new(), *modulus, *remainder),
            Bound::Default => (vec![Edge::Max], u32::MAX, 0),
        });
        schema.derived.bounds.write().entry(table).or_insert(bounds.into()).clone()
    }

    fn comparable(&self, key: usize, value: &Value) -> Value {
        if self.orders[key].is_linguistic() { self.orders[key].sort_key(value) } else { value.clone() }
    }

    pub fn comparable_bound(&self, bound: &Bound) -> Bound {
        let mut bound = bound.clone();
        bound.values_mut().into_iter().for_each(|(key, value)| *value = self.comparable(key, value));
        bound
    }

    pub fn default(&self) -> Option<Oid> {
        self.parts.last().filter(|(_, bound)| *bound == Bound::Default).map(|(oid, _)| *oid)
    }

    /// The partition for a key.
    pub fn find(&self, key: &[Value]) -> Result<Option<Oid>> {
        let found = match self.strategy {
            Strategy::List => self.listed.get(&self.comparable(0, &key[0])).copied(),
            Strategy::Range if key.iter().any(Value::is_null) => None,
            Strategy::Range => {
                let key =
                    Vec::from_iter(key.iter().enumerate().map(|(at, value)| Edge::At(self.comparable(at, value))));
                let at =
                    self.parts.partition_point(|(_, bound)| matches!(bound, Bound::Range { to, .. } if *to <= key));
                self.parts
                    .get(at)
                    .filter(|it| matches!(&it.1, Bound::Range { from, .. } if *from <= key))
                    .map(|it| it.0)
            }
            Strategy::Hash => {
                let hash = partition_hash(key)?;
                let has = |bound: &Bound| match *bound {
                    Bound::Hash { modulus, remainder } => hash % u64::from(modulus) == u64::from(remainder),
                    _ => false,
                };
                self.parts.iter().find(|(_, bound)| has(bound)).map(|(oid, _)| *oid)
            }
        };
        Ok(found.or(self.default()))
    }

    /// A partition that has some keys of a [comparable](Bounds::comparable_bound) bound.
    pub fn overlapping(&self, new: &Bound) -> Option<Oid> {
        let overlaps = |old: &Bound| match (old, new) {
            (Bound::Range { from, to }, Bound::Range { from: start, to: end }) => from < end && start < to,
            (&Bound::Hash { modulus, remainder }, &Bound::Hash { modulus: other, remainder: rest }) => {
                remainder % modulus.min(other) == rest % modulus.min(other)
            }
            _ => *old == Bound::Default && *new == Bound::Default,
        };
        match new {
            Bound::List(values) => values.iter().find_map(|value| self.listed.get(value)).copied(),
            _ => self.parts.iter().find(|(_, bound)| overlaps(bound)).map(|(oid, _)| *oid),
        }
    }
}

impl Pruning {
    /// A value is `None` if it is not known yet.
    pub fn may_match(&self, values: &[Option<&Value>]) -> bool {
        self.may_pass(&self.test, values)
    }

    fn may_pass(&self, test: &KeyTest, values: &[Option<&Value>]) -> bool {
        let (oid, bound) = &self.bounds.parts[self.position];
        let has = |key: &[Value]| self.bounds.find(key).map_or(true, |found| found == Some(*oid));
        let equals = |key: &[Value]| !key.iter().any(Value::is_null) && has(key);
        match test {
            KeyTest::All(tests) => tests.iter().all(|test| self.may_pass(test, values)),
            KeyTest::Any(tests) => tests.iter().any(|test| self.may_pass(test, values)),
            KeyTest::Equal(all) => {
                all.iter().map(|at| values[*at].cloned()).collect::<Option<Vec<_>>>().is_none_or(|key| equals(&key))
            }
            KeyTest::Member(at) => values[*at].is_none_or(|array| {
                array.as_array().is_ok_and(|array| array.items.iter().map(std::slice::from_ref).any(equals))
            }),
            KeyTest::Compare(comparison, at) => values[*at].is_none_or(|value| {
                !value.is_null() && may_compare(bound, *comparison, self.bounds.comparable(0, value))
            }),
            KeyTest::Null(true) => has(&[Value::Null]),
            KeyTest::Null(false) => !matches!(bound, Bound::List(values) if values.iter().all(Value::is_null)),
        }
    }
}

/// Whether a comparison with a value can hold for the first column of a key within the bound.
fn may_compare(bound: &Bound, comparison: Comparison, value: Value) -> bool {
    match bound {
        Bound::List(values) => values.iter().filter_map(Value::non_null).any(|it| comparison.holds(it.cmp(&value))),
        Bound::Range { from, to } => {
            let value = Edge::At(value);
            let reaches = value < to[0] || value == to[0] && to.get(1).is_some_and(|next| *next != Edge::Min);
            match comparison {
                Comparison::Lt => from[0] < value,
                Comparison::Le => from[0] <= value,
                Comparison::Eq => from[0] <= value && reaches,
                Comparison::Ge => reaches,
                Comparison::Gt => value < to[0],
                Comparison::Ne => true,
            }
        }
        Bound::Default | Bound::Hash { .. } => true,
    }
}
