//! The planner: turns the binder's tree into one that is cheap to run.
//!
//! For the `UPDATE` in [`bind`](crate::bind), it changes the left tree into the right one:
//!
//! ```text
//! Modify stock    amount := #1 - (1 + 1)        Modify stock    amount := #1 - 2
//!   Scan stock    filter: #0 = 7                  Scan stock    by stock_pkey, with the key 7
//! ```
//!
//! `Planner::subplan` runs these passes:
//!
//! 1. `merge` merges subqueries into the query around them, and `prune` drops what nothing uses. This tree has no subquery.
//! 2. `simplify` computes constant expressions, so `1 + 1` becomes `2`.
//! 3. `choose` pushes conditions down, and orders joins. At each scan, `access.rs` compares the cost of reading the table
//!    with that of each index. Here `#0 = 7` gives the whole key of a unique index.
//! 4. `add_caches` marks the conditions' parts that an execution needs to compute only once.
//!
//! The result is a [`Program`], which `EXPLAIN` prints.

mod access;
mod choose;
mod estimate;
mod finish;
mod join;
mod join_graph;
mod logic;
mod lookups;
mod merge;
pub(crate) mod node;
mod order;
mod parameters;
mod partitioned;
pub(crate) mod regions;
mod search;
mod selectivity;
mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Weak;

use lc_sql_txn::{Partitions, StorageId};
use lc_sql_types::{Error, Result};

pub(crate) use access::IndexShape;
use estimate::Goal;
pub(crate) use logic::simplify;
use node::{Node, Step, Subplan, Usage};
use parameters::Dependence;
pub(crate) use parameters::{Hints, Signature};
use regions::{TableUse, Write};
use selectivity::Estimator;

use crate::context::Context;
use crate::expr::{Slot, Slots};
use crate::schema::Oid;
use crate::statistics::Statistics;
use crate::table::{router, rules};

/// The nodes and expressions that the planner may copy to try alternatives. Then it takes the first plan it finds.
const EFFORT_MAX: usize = 300_000;

/// A planned statement.
pub(crate) struct Program {
    pub main: Subplan,
    pub subplans: Vec<Subplan>,
    pub slots: usize,
    /// The number of `Op::Once`.
    pub caches: usize,
    /// The error of a constant expression. As in PostgreSQL, it is raised by each execution, even without rows.
    pub failure: Option<Error>,
    /// The tables and indexes that an execution reads at its snapshot.
    pub storages: BTreeSet<StorageId>,
    /// Empty in a database without regions.
    pub uses: Vec<TableUse>,
    /// It scans a partitioned table, so it may read nothing only because its schema is outdated.
    pub prunes: bool,
    /// The row counts that the plan's choices rest on.
    sizes: BTreeMap<StorageId, (Partitions, f64)>,
    /// They are gone once their table has been sampled again.
    statistics: Vec<Weak<Statistics>>,
    dependences: Vec<Dependence>,
}

struct Planner<'a, 'c> {
    cx: &'a mut Context<'c>,
    program: Program,
    estimator: Estimator,
    /// The first slots and the tables of the scans whose statistics it has.
    sampled: BTreeSet<(Slot, Oid)>,
    hints: &'a Hints,
    /// The estimates will be shown, so they must not tell of rows that have been erased.
    is_explained: bool,
    effort: usize,
    /// The subplans that the trees planned so far refer to.
    wanted: Vec<usize>,
}

impl Program {
    pub fn plan(
        cx: &mut Context,
        main: Subplan,
        (subplans, slots): (Vec<Subplan>, usize),
        hints: &Hints,
        is_explained: bool,
    ) -> Result<Program> {
        let wanted = (0..subplans.len()).filter(|id| subplans[*id].usage == Usage::Write).collect();
        let program = Program {
            main: Subplan::default(),
            subplans,
            slots,
            caches: 0,
            failure: None,
            storages: BTreeSet::new(),
            uses: vec![],
            prunes: false,
            sizes: BTreeMap::new(),
            statistics: vec![],
            dependences: vec![],
        };
        let mut planner = Planner {
            cx,
            program,
            estimator: Estimator::default(),
            sampled: BTreeSet::new(),
            hints,
            is_explained,
            effort: 0,
            wanted,
        };
        planner.program.main = planner.subplan(main)?;
        let mut planned = BTreeSet::new();
        while let Some(id) = planner.wanted.pop() {
            if planned.insert(id) {
                let bound = mem::take(&mut planner.program.subplans[id]);
                planner.program.subplans[id] = planner.subplan(bound)?;
            }
        }
        let unused = planner.program.subplans.iter_mut().enumerate().filter(|(id, _)| !planned.contains(id));
        unused.for_each(|(_, subplan)| *subplan = Subplan::default());
        Ok(planner.program)
    }
}

impl Planner<'_, '_> {
    fn subplan(&mut self, mut subplan: Subplan) -> Result<Subplan> {
        self.merge(&mut subplan.node);
        finish::prune(&mut subplan);
        subplan.each_expr(&mut |expr| {
            self.settle_switches(expr);
            if let Err(error) = simplify(self.cx, expr) {
                self.program.failure.get_or_insert(error);
            }
        });
        // Only a data exception is certain to happen again, unlike a timeout.
        if let Some(error) = self.program.failure.take_if(|error| !error.state.code().starts_with("22")) {
            return Err(error);
        }
        let goal = Goal { order: vec![], limit: (subplan.usage == Usage::Exists).then_some(1.0) };
        subplan.node = self.choose(subplan.node, vec![], &goal)?;
        self.add_caches(&mut subplan);
        finish::prune(&mut subplan);

        subplan.node.visit(&mut |node| match &node.step {
            Step::Cte { id, .. } => self.wanted.push(*id),
            Step::Scan(scan) => {
                let indexes = scan.paths.iter().map(|path| scan.table.indexes[path.index].storage);
                self.program.storages.extend(indexes.chain([scan.table.storage]));
            }
            Step::Modify(modify) if modify.conflict.as_ref().is_some_and(|conflict| !conflict.values.is_empty()) => {
                self.program
                    .storages
                    .extend(self.cx.schema.with_partitions(modify.table.oid).iter().map(|it| it.storage));
            }
            _ => {}
        });
        subplan.each_expr(&mut |expr| expr.visit(&mut |part| self.wanted.extend(part.subplan())));
        if self.cx.schema.regions().is_some() {
            self.note_uses(&subplan.node, &regions::locked_rows(&subplan.node))?;
        }
        Ok(subplan)
    }

    fn note_uses(&mut self, node: &Node, locked: &Slots) -> Result<()> {
        node.inputs.iter().try_for_each(|input| self.note_uses(input, locked))?;
        self.program.uses.push(match &node.step {
            Step::Scan(scan) => TableUse::Read { scan: scan.clone(), is_locked: locked.contains(&scan.row_id()) },
            Step::Modify(it) if !it.table.partitions.is_empty() => {
                let router = router(self.cx, &self.cx.schema.clone(), &it.table)?.filter(|_| it.table.is_partitioned());
                TableUse::Write(Write::new(it, &node.inputs[0], &*rules(self.cx, &it.table)?, router.as_ref()))
            }
            _ => return Ok(()),
        });
        Ok(())
    }

    /// A copy for trying an alternative, unless too many have been tried.
    fn duplicate(&mut self, node: &mut Node) -> Option<Node> {
        node.visit(&mut |_| self.effort += 10);
        node.each_expr(&mut |expr| self.effort += expr.size());
        (self.effort < EFFORT_MAX).then(|| node.clone())
    }
}
