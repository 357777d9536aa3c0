//! What the planner knows about partitions: the conditions that exclude some, and the tables that a plan uses.

use std::sync::Arc;

use lc_sql_types::{Type, TypeKind};

use super::node::{Change, Modify, Node, Probe, Scan, Step};
use crate::expr::{Expr, Op, Router, Slot, Slots};
use crate::schema::Table;
use crate::table::{Rules, is_wide, may_be_random};

/// The cost of asking other regions. It is paid once, however often the scan runs.
const ALL_REGIONS_COST: f64 = 100_000.0;

/// A step that reads or writes a table of a database with regions.
pub(crate) enum TableUse {
    Read { scan: Box<Scan>, is_locked: bool },
    Write(Write),
}

pub(crate) struct Write {
    pub table: Arc<Table>,
    pub change: Change,
    /// The regions of the new rows, or the leaves of a partitioned table, as far as they are known before the execution.
    pub regions: Vec<Expr>,
    /// The positions of the assigned columns.
    pub assigned: Vec<usize>,
    /// A unique key is locked for all partitions, and another needs all replicas to catch up.
    pub locks_wide_key: bool,
    pub catches_up: bool,
}

/// True if the value can be computed before the statement has a snapshot, given that of the slot `region`.
pub(crate) fn is_known_early(expr: &Expr, region: Option<Slot>) -> bool {
    !expr.reads(&|slot| Some(slot) != region) && !expr.has_subquery() && !expr.is_volatile()
}

/// The value of a generated region column, if all its sources have one.
pub(super) fn generated_region(table: &Table, rules: &Rules, source: impl Fn(usize) -> Option<Expr>) -> Option<Expr> {
    let mut region = rules.generation(table.position(table.region_column()?))?.simplified().clone();
    // Equal values of other types can give different results, as 1.0 and 1.00 do.
    let is_exact = |ty: Type| {
        ty.is_integer()
            || ty.kind() == TypeKind::Enum
            || matches!(ty, Type::TEXT | Type::VARCHAR | Type::UUID | Type::BOOL)
    };
    region.replace(&mut |part| match part.op {
        Op::Column(position) if is_exact(part.ty) => source(position),
        _ => None,
    });
    region.find(&|part| matches!(part.op, Op::Column(_))).is_none().then_some(region)
}

/// The cost of a tree's scans that are certain to need all regions.
pub(super) fn distance_cost(node: &Node) -> f64 {
    let mut cost = 0.0;
    node.visit(&mut |node| {
        let Step::Scan(scan) = &node.step else { return };
        if scan.table.partitions.len() > 1 && !scan.is_lookup && scan.regions.is_empty() {
            cost = ALL_REGIONS_COST;
        }
    });
    cost
}

/// The row ids that a tree locks.
pub(super) fn locked_rows(node: &Node) -> Slots {
    let mut slots = Slots::new();
    node.visit(&mut |node| match &node.step {
        Step::Lock(locks) => slots.extend(locks.iter().map(|lock| lock.row_id)),
        Step::Modify(modify) => slots.extend([modify.first + modify.table.columns.len()]),
        _ => {}
    });
    slots
}

impl Scan {
    /// True if only the execution can tell which partitions it needs.
    pub fn is_narrowed_late(&self) -> bool {
        self.is_lookup || !self.regions.iter().all(|condition| is_known_early(condition, self.region()))
    }

    /// The index and the values of a lookup of one key that is known before the execution.
    pub fn only_key(&self) -> Option<(usize, Vec<&Expr>)> {
        let ([path], true) = (&self.paths[..], self.is_lookup) else { return None };
        let values = path.equal.iter().map(|probe| match probe {
            Probe::One(value) if is_known_early(value, None) => Some(value),
            _ => None,
        });
        Some((path.index, values.collect::<Option<_>>()?))
    }
}

impl Write {
    pub(super) fn new(modify: &Modify, input: &Node, rules: &Rules, router: Option<&Arc<Router>>) -> Write {
        let Modify { table, change, values, random, .. } = modify;
        let value = |position| values.iter().find(|it| it.0 == position).map(|it| it.1.clone());
        let position = table.region_column().map(|column| table.position(column));
        let region = match router {
            Some(router) => router.leaf_expr(Expr::constant(0, Type::TID), value),
            None => generated_region(table, rules, value).or_else(|| value(position?)),
        };
        let mut regions: Vec<_> = match (region, &input.step) {
            (Some(region), Step::Values { slots, rows }) => {
                let of_row = |row: &Vec<Expr>| {
                    let mut region = region.clone();
                    let position = |part: &Expr| slots.iter().position(|slot| part.as_slot() == Some(*slot));
                    region.replace(&mut |part| Some(row[position(part)?].clone()));
                    region
                };
                rows.iter().map(of_row).collect()
            }
            (region, _) => region.into_iter().collect(),
        };
        regions.dedup();
        regions.retain(|region| is_known_early(region, None));
        let assigned: Vec<_> = values.iter().map(|(position, _)| *position).collect();
        let mut wide = table.indexes.iter().filter(|index| {
            is_wide(table, index, &random.inserted) && index.columns().any(|id| assigned.contains(&table.position(id)))
        });
        let (locks_wide_key, catches_up) = (wide.clone().next().is_some(), wide.any(may_be_random));
        Write { table: table.clone(), change: *change, regions, assigned, locks_wide_key, catches_up }
    }
}
