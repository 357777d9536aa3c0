//! Plans the scan of a partitioned table as the union of the leaves that its conditions do not exclude.
//!
//! Constants exclude a leaf at once. Parameters and values of other rows do so when its scan starts.

use std::sync::Arc;

use lc_sql_syntax::ast::{IsTest, SetOperator, Strategy};
use lc_sql_types::{Comparison, Result, Type};

use super::Planner;
use super::estimate::Goal;
use super::node::{Combine, Node, Scan, Step};
use super::search::Search;
use crate::expr::{Expr, Op, Router};
use crate::schema::{KeyTest, Oid, Pruning, Table};
use crate::table::router;

/// Collects what conditions say about the key of one partitioned table.
struct Analysis<'a> {
    search: &'a Search,
    /// Each key as equalities read it, and as other comparisons do.
    keys: Vec<[Expr; 2]>,
    values: Vec<Expr>,
    is_ordered: bool,
}

impl Analysis<'_> {
    fn position_of(&mut self, value: &Expr) -> usize {
        self.values.push(value.clone());
        self.values.len() - 1
    }

    fn is_known(&self, value: &Expr) -> bool {
        self.search.is_fixed(value) && !value.is_volatile() && !value.is_correlated(&|_| true)
    }

    fn all(&mut self, conditions: &[Expr]) -> Option<KeyTest> {
        let equal = |forms: &[Expr; 2]| {
            let mut sides = conditions.iter().flat_map(Expr::equalities);
            sides.find(|(key, value)| forms.contains(key) && self.is_known(value)).map(|(_, value)| value)
        };
        let mut tests = Vec::new();
        if let Some(values) = self.keys.iter().map(equal).collect::<Option<Vec<_>>>() {
            tests.push(KeyTest::Equal(values.into_iter().map(|value| self.position_of(value)).collect()));
        }
        tests.extend(conditions.iter().filter_map(|condition| self.one(condition)));
        (!tests.is_empty()).then_some(KeyTest::All(tests))
    }

    fn one(&mut self, condition: &Expr) -> Option<KeyTest> {
        let (forms, is_alone) = (&self.keys[0], self.keys.len() == 1);
        let constant = |value: bool| Expr::constant(value, Type::BOOL);
        match (&condition.op, &condition.args[..]) {
            (Op::Or, terms) => terms.iter().map(|it| self.all(it.terms())).collect::<Option<_>>().map(KeyTest::Any),
            (Op::Is { test: IsTest::Null, negated }, [key]) if is_alone && *key == forms[0] && !key.ty.is_row() => {
                Some(KeyTest::Null(!negated))
            }
            (Op::Not, [key]) if is_alone && *key == forms[0] => {
                Some(KeyTest::Equal(vec![self.position_of(&constant(false))]))
            }
            _ if is_alone && *condition == forms[0] => Some(KeyTest::Equal(vec![self.position_of(&constant(true))])),
            (Op::Quantified(..), _) => {
                let is_usable = |(key, array): &(&Expr, &Expr)| is_alone && forms.contains(key) && self.is_known(array);
                condition.as_membership().filter(is_usable).map(|(_, array)| KeyTest::Member(self.position_of(array)))
            }
            _ => {
                let (_, comparison, value) = condition.comparisons().find(|(key, comparison, value)| {
                    let is_key = **key == forms[1] || *comparison == Comparison::Eq && **key == forms[0];
                    is_key && self.is_ordered && self.is_known(value)
                })?;
                Some(KeyTest::Compare(comparison, self.position_of(value)))
            }
        }
    }
}

/// The leaves below a table that may have matches, each with the tests that must wait for the execution.
fn add_leaves(
    (router, scan, search): (&Router, &Scan, &Search),
    (oid, tests): (Oid, Vec<Expr>),
    leaves: &mut Vec<(Arc<Table>, Vec<Expr>)>,
) {
    let Some((level, partitioning)) =
        router.levels.get(&oid).and_then(|it| Some((it, it.table.partitioning.as_ref()?)))
    else {
        return leaves.push((router.leaves[&oid].clone(), tests));
    };
    let keys = level.keys.iter().zip(&partitioning.keys).map(|(key, stored)| {
        let key = key.over_slots(scan.first);
        [key.clone(), if partitioning.strategy == Strategy::Hash { key } else { key.sort_key(stored.order) }]
    });
    let is_ordered = partitioning.strategy != Strategy::Hash;
    let mut analysis = Analysis { search, keys: keys.collect(), values: Vec::new(), is_ordered };
    let test = analysis.all(&search.conditions).filter(|_| !level.has_md5_hashes).map(Arc::new);
    let constants = Vec::from_iter(analysis.values.iter().map(|value| value.without_sort_key().as_constant()));
    for (position, (partition, _)) in level.bounds.parts.iter().enumerate() {
        let pruning = test.clone().map(|test| Pruning { bounds: level.bounds.clone(), position, test });
        if pruning.as_ref().is_none_or(|pruning| pruning.may_match(&constants)) {
            let later = pruning.filter(|_| constants.contains(&None));
            let later = later.map(|pruning| Expr::boolean(Op::MayMatch(pruning.into()), analysis.values.clone()));
            add_leaves((router, scan, search), (*partition, tests.iter().cloned().chain(later).collect()), leaves);
        }
    }
}

impl Planner<'_, '_> {
    pub(super) fn partitioned_scan(&mut self, scan: &Scan, conditions: Vec<Expr>, goal: &Goal) -> Result<Node> {
        let (schema, mut leaves) = (self.cx.schema.clone(), Vec::new());
        if let Some(router) = router(self.cx, &schema, &scan.table)?.filter(|_| !scan.is_only) {
            let search = Search::new(conditions.clone(), scan.first..=scan.row_id());
            add_leaves((&router, scan, &search), (scan.table.oid, Vec::new()), &mut leaves);
        }
        self.program.prunes = true;
        self.effort += 10 * leaves.len();
        let slots = Vec::from_iter(scan.first..=scan.row_id());
        let inputs = leaves.into_iter().map(|leaf| Node { filter: conditions.clone(), ..self.leaf_scan(scan, leaf) });
        let mut inputs = Vec::from_iter(inputs);
        let node = match inputs.len() {
            0 => Node::new(Step::Values { slots, rows: vec![] }, vec![]),
            1 => inputs.remove(0),
            count => {
                // The leaves set the table's own slots. A merge still has to save them, so they are the union's columns.
                let types = scan.table.columns.iter().map(|column| column.ty).chain([Type::TID]);
                let sources =
                    vec![Vec::from_iter(slots.iter().zip(types).map(|(slot, ty)| Expr::slot(*slot, ty))); count];
                let union =
                    Combine { op: SetOperator::Union, all: true, slots, sources, recursion: None, order: vec![] };
                Node::new(Step::Combine(union), inputs)
            }
        };
        self.choose(node, vec![], goal)
    }

    fn leaf_scan(&mut self, scan: &Scan, (table, tests): (Arc<Table>, Vec<Expr>)) -> Node {
        let (mut leaf, mut values) = (Scan { table, regions: tests, ..scan.clone() }, Vec::new());
        if let Some(positions) = leaf.table.positions_in(&scan.table) {
            leaf.first = self.program.slots;
            self.program.slots = leaf.row_id() + 1;
            let columns = positions.into_iter().zip(&leaf.table.columns).zip(leaf.first..);
            values.extend(columns.map(|((at, column), slot)| (scan.first + at, Expr::slot(slot, column.ty))));
            values.push((scan.row_id(), Expr::slot(leaf.row_id(), Type::TID)));
            leaf.policy.iter_mut().for_each(|condition| condition.substitute(&values));
        }
        Node::new(Step::Scan(Box::new(leaf)), vec![]).map(values)
    }
}
