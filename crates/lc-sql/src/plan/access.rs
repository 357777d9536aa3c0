//! The choice between a sequential scan and the indexes of a table.

use std::ops::{Bound, RangeInclusive};

use lc_sql_syntax::ast::IsTest;
use lc_sql_types::{Comparison, Result, Type, Value, like_prefix, regex_prefix};

use super::estimate::{FETCH_COST, FEW, Goal, SEEK_COST, Spread, array_length, table_rows};
use super::logic::implies;
use super::node::{Estimate, IndexPath, Node, PatternKind, Probe, Scan, Step, SystemScan};
use super::regions::generated_region;
use super::{Expr, Op, Planner, Slot};
use crate::bind::RowExpr;
use crate::schema::Table;
use crate::table::{self, Rules};

/// The most combinations of several `IN` lists that are looked up.
const COMBINATIONS_MAX: f64 = 1000.0;

/// The keys and the predicate of an index, over the slots of one scan.
pub(crate) struct IndexShape {
    pub keys: Vec<Expr>,
    predicate: Vec<Expr>,
    is_usable: bool,
}

impl IndexShape {
    pub fn new(table: &Table, rules: &Rules, index: usize, first: Slot) -> IndexShape {
        let place = |expr: &RowExpr| {
            let mut expr = expr.simplified().clone();
            expr.replace(&mut |part| {
                if let Op::Column(position) = part.op { Some(Expr::slot(first + position, part.ty)) } else { None }
            });
            expr
        };
        let keys = table.indexes[index].keys.iter().zip(&rules.indexes[index].keys);
        let keys = keys.filter_map(|(key, expr)| {
            expr.as_ref().map(place).or_else(|| Some(Expr::slot(first + table.position(key.column()?), key.ty)))
        });
        IndexShape {
            keys: keys.collect(),
            predicate: rules.indexes[index].predicate.iter().flat_map(|it| place(it).conjuncts()).collect(),
            is_usable: rules.indexes[index].is_usable && table.indexes[index].is_ready(),
        }
    }

    /// True if the index has all rows for which the conditions hold.
    pub fn covers(&self, conditions: &[Expr]) -> bool {
        self.predicate.iter().all(|claim| implies(conditions, claim))
    }
}

impl PatternKind {
    /// The text with which all matches start.
    pub fn prefix(self, pattern: &str) -> String {
        match self {
            PatternKind::Like => like_prefix(pattern),
            PatternKind::Regex => regex_prefix(pattern),
        }
    }
}

/// The conditions on the rows of one scan.
struct Search<'a> {
    conditions: &'a [Expr],
    own: RangeInclusive<Slot>,
}

impl Search<'_> {
    /// True if the value is known before the scan starts.
    fn is_fixed(&self, expr: &Expr) -> bool {
        !expr.reads(&|slot| self.own.contains(&slot)) && !expr.varies()
    }

    /// The first condition from which `read` gets something, by its position.
    fn find<T>(&self, read: impl Fn(&Expr) -> Option<T>) -> Option<(usize, T)> {
        self.conditions.iter().enumerate().find_map(|(index, condition)| Some((index, read(condition)?)))
    }

    fn compared(&self, key: &Expr, wanted: Comparison) -> Option<(usize, Expr)> {
        self.find(|condition| {
            let found = condition
                .comparisons()
                .find(|(left, comparison, right)| *comparison == wanted && *left == key && self.is_fixed(right));
            found.map(|(_, _, value)| value.clone())
        })
    }

    fn single(&self, key: &Expr) -> Option<(usize, Probe)> {
        self.compared(key, Comparison::Eq).map(|(index, value)| (index, Probe::One(value))).or_else(|| {
            self.find(|condition| match (&condition.op, &condition.args[..]) {
                _ if condition == key && !key.is_volatile() => Some(Probe::One(Expr::constant(true, Type::BOOL))),
                (Op::Not, [operand]) if operand == key => Some(Probe::One(Expr::constant(false, Type::BOOL))),
                (Op::Is { test: IsTest::Null, negated: false }, [operand]) if operand == key && !key.ty.is_row() => {
                    Some(Probe::Null)
                }
                _ => None,
            })
        })
    }

    fn probe(&self, key: &Expr) -> Option<(usize, Probe)> {
        let list = |condition: &Expr| {
            let (_, array) =
                condition.as_membership().filter(|(member, array)| *member == key && self.is_fixed(array))?;
            Some(Probe::Any(array.clone()))
        };
        self.single(key).or_else(|| self.find(list))
    }

    fn bound(&self, key: &Expr, strict: Comparison, weak: Comparison, used: &mut Vec<usize>) -> Bound<Expr> {
        let excluded = self.compared(key, strict).map(|(index, value)| (index, Bound::Excluded(value)));
        let found = excluded.or_else(|| self.compared(key, weak).map(|(index, value)| (index, Bound::Included(value))));
        used.extend(found.as_ref().map(|(index, _)| index));
        found.map_or(Bound::Unbounded, |(_, bound)| bound.map(|value| value.without_sort_key().clone()))
    }

    /// The conditions that select partitions.
    fn regions(&self, scan: &Scan, rules: &Rules) -> Vec<Expr> {
        let Some(region) = scan.region() else { return vec![] };
        let column = |position: usize| Expr::slot(scan.first + position, scan.table.columns[position].ty);
        let fixed = |position| self.compared(&column(position), Comparison::Eq).map(|(_, value)| value);
        let generated = generated_region(&scan.table, rules, fixed)
            .filter(|value| !value.has_subquery())
            .map(|value| Expr::boolean(Op::Compare(Comparison::Eq), vec![column(region - scan.first), value]));
        let selects = |condition: &&Expr| {
            condition.reads(&|slot| slot == region)
                && !condition.reads(&|slot| slot != region && self.own.contains(&slot))
                && condition.find(&|part| part.subplan().is_some() && !part.args.is_empty()).is_none()
                && !condition.is_volatile()
        };
        self.conditions.iter().filter(selects).cloned().chain(generated).collect()
    }

    fn pattern(&self, key: &Expr) -> Option<(usize, (PatternKind, Expr))> {
        self.find(|condition| {
            let (Op::Call(callee), [subject, pattern]) = (&condition.op, &condition.args[..]) else { return None };
            let kind = match (callee.function.signature.name, callee.types[0]) {
                ("~~", Type::TEXT | Type::NAME) => PatternKind::Like,
                ("~", Type::TEXT | Type::NAME) => PatternKind::Regex,
                _ => return None,
            };
            let is_open = matches!(&pattern.op, Op::Constant(Value::Text(text)) if kind.prefix(text).is_empty());
            (subject == key && self.is_fixed(pattern) && !is_open).then(|| (kind, pattern.clone()))
        })
    }
}

/// A way to read a table.
#[derive(Default)]
struct Access {
    paths: Vec<IndexPath>,
    /// The conditions that need no further check, by position.
    used: Vec<usize>,
    cost: f64,
    ordered: bool,
    /// At most one row is read, whatever the size of the table.
    single: bool,
    is_lookup: bool,
}

/// A table that is being planned.
struct Source<'a> {
    scan: &'a Scan,
    shapes: Vec<IndexShape>,
    rows: f64,
}

impl Source<'_> {
    /// Whether to read the index backward for the goal's order, if it has that order.
    fn direction(&self, index: usize, search: &Search, goal: &Goal) -> Option<bool> {
        let (table, varies) = (&self.scan.table, |key: &Expr| search.single(key).is_none());
        let mut keys = self.shapes[index].keys.iter().zip(&table.indexes[index].keys).filter(|(key, _)| varies(key));
        let mut backward = None;
        for wanted in goal.order.iter().filter(|wanted| varies(wanted.expr.without_sort_key())) {
            let (value, key) = keys.next().filter(|&(value, key)| value.clone().sort_key(key.order) == wanted.expr)?;
            let reversed = key.descending != wanted.order.descending;
            let has_no_nulls = || {
                key.column().is_some_and(|id| table.column(id).not_null)
                    || implies(search.conditions, &value.clone().null_test(true))
            };
            if *backward.get_or_insert(reversed) != reversed
                || (key.nulls_first != wanted.order.nulls_first) != reversed && !has_no_nulls()
            {
                return None;
            }
        }
        Some(backward.unwrap_or(false))
    }
}

impl Planner<'_, '_> {
    pub(super) fn scan(&mut self, mut scan: Box<Scan>, conditions: Vec<Expr>, goal: &Goal) -> Result<Node> {
        let (rules, rows) =
            (table::rules(self.cx, &scan.table)?, table_rows(self.cx, scan.table.storage, scan.table.partitions)?);
        self.note_spreads(&scan, rows);
        let shapes = (0..scan.table.indexes.len())
            .map(|index| IndexShape::new(&scan.table, &rules, index, scan.first))
            .collect();
        let (source, search) =
            (Source { scan: &scan, shapes, rows }, Search { conditions: &conditions, own: scan.first..=scan.row_id() });
        let matches = (rows * self.selectivity(&conditions)).max(1.0);
        let estimate = |access: &Access| Estimate {
            rows: if access.single { 1.0 } else { matches },
            cost: access.cost,
            ordered: access.ordered,
        };

        let indexed = (0..source.shapes.len()).filter_map(|index| self.index_access(&source, index, &search, goal));
        let united = conditions.iter().filter_map(|condition| self.union_access(&source, condition, goal));
        let mut best = Access { cost: rows, ordered: goal.order.is_empty(), ..Access::default() };
        let regions = search.regions(&scan, &rules);
        let is_wide = scan.table.partitions.len() > 1 && regions.is_empty();
        let rank = |access: &Access| (!access.single, is_wide && !access.is_lookup, goal.cost(estimate(access)));
        for access in indexed.chain(united) {
            if rank(&access) < rank(&best) {
                best = access;
            }
        }
        if !best.single {
            self.program.sizes.insert(scan.table.storage, (scan.table.partitions, rows));
        }
        let estimate = estimate(&best);
        let filter = conditions
            .into_iter()
            .enumerate()
            .filter(|(index, _)| !best.used.contains(index))
            .map(|(_, condition)| condition)
            .collect();
        (scan.paths, scan.is_lookup, scan.regions) = (best.paths, best.is_lookup, regions);
        Ok(Node { step: Step::Scan(scan), inputs: vec![], filter, estimate })
    }

    fn index_access(&self, source: &Source, index: usize, search: &Search, goal: &Goal) -> Option<Access> {
        let (shape, descriptor) = (&source.shapes[index], &source.scan.table.indexes[index]);
        if !shape.is_usable || !shape.covers(search.conditions) {
            return None;
        }
        let direction = source.direction(index, search, goal);
        let mut path = IndexPath {
            index,
            equal: vec![],
            low: Bound::Unbounded,
            high: Bound::Unbounded,
            pattern: None,
            backward: direction == Some(true),
            conditions: vec![],
        };
        let (mut used, mut seeks, mut is_counted) = (Vec::new(), 1.0, true);
        for (condition, probe) in shape.keys.iter().map_while(|key| search.probe(key)) {
            if let Probe::Any(array) = &probe {
                is_counted &= matches!(array.op, Op::Constant(_) | Op::Array);
                if seeks > 1.0 && (!is_counted || seeks * array_length(array) > COMBINATIONS_MAX) {
                    break;
                }
                seeks *= array_length(array);
            }
            used.push(condition);
            path.equal.push(probe);
        }
        let mut rechecked = None;
        if let Some(key) = shape.keys.get(path.equal.len()) {
            let order = descriptor.keys[path.equal.len()].order;
            let sorted = key.clone().sort_key(order);
            path.low = search.bound(&sorted, Comparison::Gt, Comparison::Ge, &mut used);
            path.high = search.bound(&sorted, Comparison::Lt, Comparison::Le, &mut used);
            // Only byte order keeps the texts with one prefix together.
            let is_open = used.len() == path.equal.len() && !order.is_linguistic();
            (rechecked, path.pattern) = search.pattern(key).filter(|_| is_open).unzip();
        }
        path.conditions = used.iter().chain(&rechecked).map(|index| search.conditions[*index].clone()).collect();
        let is_unique = descriptor.unique
            && !descriptor.deferrable
            && path.equal.len() == shape.keys.len()
            && !path.equal.iter().any(|probe| matches!(probe, Probe::Null));
        let single = is_unique && path.equal.iter().all(|probe| matches!(probe, Probe::One(_)));
        // An index is partial because few rows qualify, and it is on an expression because that is selective.
        let indexed = if shape.predicate.is_empty() { source.rows } else { source.rows / FEW };
        let mut fetched = indexed * self.selectivity(&path.conditions);
        if !path.equal.is_empty() && shape.keys[0].as_slot().is_none() {
            fetched = fetched.min(seeks * FEW);
        }
        let cost = seeks * SEEK_COST + if is_unique { 0.0 } else { fetched * FETCH_COST };
        Some(Access {
            paths: vec![path],
            used,
            cost,
            ordered: single || direction.is_some(),
            single,
            is_lookup: is_unique,
        })
    }

    /// Looks up each alternative of an `OR` in an index.
    fn union_access(&self, source: &Source, condition: &Expr, goal: &Goal) -> Option<Access> {
        let mut union = (condition.op == Op::Or).then(|| Access {
            ordered: goal.order.is_empty(),
            is_lookup: true,
            ..Access::default()
        })?;
        for alternative in &condition.args {
            let conditions =
                if alternative.op == Op::And { &alternative.args } else { std::slice::from_ref(alternative) };
            let search = Search { conditions, own: source.scan.first..=source.scan.row_id() };
            let all = (0..source.shapes.len())
                .filter_map(|index| self.index_access(source, index, &search, &Goal::default()));
            let best = all.min_by(|a, b| a.cost.total_cmp(&b.cost))?;
            union.is_lookup &= best.is_lookup;
            union.cost += best.cost;
            union.paths.extend(best.paths);
        }
        Some(union)
    }

    /// The rows of a system table are made on demand, so any key is better than none.
    pub(super) fn system_scan(&mut self, mut scan: Box<SystemScan>, filter: Vec<Expr>, goal: &Goal) -> Node {
        let (table, first) = (scan.table, scan.first);
        let all = (table.estimated_rows(&self.cx.schema) as f64).max(FEW);
        for key in &table.keys {
            let unique = table.columns[*key].0 == "oid";
            self.spreads.insert(first + key, Spread { distinct: if unique { all } else { all / 3.0 }, unique });
        }
        let search = Search { conditions: &filter, own: first..=first + table.columns.len() - 1 };
        scan.key = table.keys.iter().find_map(|&position| {
            let key = Expr::slot(first + position, table.columns[position].1);
            let probe = search.probe(&key).map(|(_, probe)| probe).filter(|probe| !matches!(probe, Probe::Null));
            Some((position, probe.or_else(|| exact_match(search.pattern(&key)?.1))?))
        });
        let read = match &scan.key {
            None => all,
            Some((_, Probe::Any(array))) => 3.0 * array_length(array),
            Some(_) => 3.0,
        };
        let rows = (all * self.selectivity(&filter)).min(read).max(1.0);
        Node {
            step: Step::System(scan),
            inputs: vec![],
            filter,
            estimate: Estimate { rows, cost: read * FETCH_COST, ordered: goal.order.is_empty() },
        }
    }
}

/// psql looks names up as `name ~ '^(orders)$'`.
fn exact_match((kind, pattern): (PatternKind, Expr)) -> Option<Probe> {
    let pattern = pattern.as_constant()?.as_str().ok()?;
    let name = kind.prefix(pattern);
    (pattern == format!("^({name})$")).then(|| Probe::One(Expr::constant(name, Type::TEXT)))
}
