//! The choice between a sequential scan and the indexes of a table.

use std::ops::Bound;

use lc_sql_types::{Comparison, Result, Type};

use super::Planner;
use super::estimate::{ENTRY_COST, FETCH_COST, FEW, Goal, SEEK_COST, TABLE_ROWS_MIN, table_rows};
use super::logic::implies;
use super::node::{Estimate, IndexPath, Node, PatternKind, Probe, Scan, SortKey, Step, SystemScan, TermLookup};
use super::search::Search;
use super::selectivity::Spread;
use crate::catalog::RowSource;
use crate::expr::{Expr, Op, RowExpr, Slot};
use crate::schema::Table;
use crate::table::{self, Rules};

/// The most combinations of several `IN` lists that are looked up.
const COMBINATIONS_MAX: f64 = 1000.0;
/// The guess for the rows that have a term. It is low, because a scan for a rare term costs more than a lookup of a common one.
const TERM_SHARE: f64 = 0.002;

/// The keys and the predicate of an index, over the slots of one scan.
pub(crate) struct IndexShape {
    pub keys: Vec<Expr>,
    predicate: Vec<Expr>,
    is_usable: bool,
}

impl IndexShape {
    pub fn new(table: &Table, rules: &Rules, index: usize, first: Slot) -> IndexShape {
        let place = |expr: &RowExpr| expr.over_slots(first);
        let keys = table.indexes[index].keys.iter().zip(&rules.indexes[index].keys);
        let keys = keys.filter_map(|(key, expr)| {
            let column = || Some(Expr::slot(first + table.position(key.column()?), key.ty));
            let equality = if key.terms.is_none() { key.order.for_equality() } else { Default::default() };
            Some(expr.as_ref().map(place).or_else(column)?.sort_key(equality))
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

impl IndexPath {
    fn new(index: usize, backward: bool) -> IndexPath {
        let (low, high, (equal, conditions)) = (Bound::Unbounded, Bound::Unbounded, Default::default());
        IndexPath {
            index,
            equal,
            low,
            high,
            skips_nulls: false,
            pattern: None,
            backward,
            covering: None,
            terms: vec![],
            conditions,
        }
    }
}

/// A way to read a table.
#[derive(Default)]
struct Access {
    paths: Vec<IndexPath>,
    /// The conditions that need no further check, by position.
    used: Vec<usize>,
    cost: f64,
    /// The most rows that the paths are expected to find.
    found: f64,
    sorted: usize,
    /// At most one row is read, whatever the size of the table.
    single: bool,
    is_lookup: bool,
}

/// A table that is being planned.
struct Source<'a> {
    scan: &'a Scan,
    rows: f64,
    shapes: Vec<IndexShape>,
    /// The expected size of each index.
    entries: Vec<f64>,
}

impl Source<'_> {
    /// The number of the goal's keys whose order an index has, and whether it has to be read backward for that.
    fn direction(&self, index: usize, search: &Search, goal: &Goal) -> (usize, bool) {
        let (table, varies) = (&self.scan.table, |key: &Expr| search.single(key).is_none());
        let mut keys = self.shapes[index].keys.iter().zip(&table.indexes[index].keys).filter(|(key, _)| varies(key));
        let mut backward = None;
        let mut has_order = |wanted: &SortKey| {
            let Some((value, key)) =
                keys.next().filter(|&(value, key)| value.clone().sort_key(key.order) == wanted.expr)
            else {
                return false;
            };
            let reversed = key.descending != wanted.order.descending;
            let has_no_nulls = || {
                key.column().is_some_and(|id| table.column(id).not_null)
                    || implies(&search.conditions, &value.clone().null_test(true))
            };
            ((key.nulls_first != wanted.order.nulls_first) == reversed || has_no_nulls())
                && *backward.get_or_insert(reversed) == reversed
        };
        let sorted =
            goal.order.iter().take_while(|wanted| !varies(wanted.expr.without_sort_key()) || has_order(wanted)).count();
        // Keys with one value alone would let a sort return nothing early.
        (if backward.is_some() || sorted == goal.order.len() { sorted } else { 0 }, backward == Some(true))
    }

    /// Whether the conditions give all keys of a unique index. Then no statistics could improve the plan.
    fn is_lookup(&self, search: &Search) -> bool {
        self.shapes.iter().zip(&self.scan.table.indexes).any(|(shape, index)| {
            index.unique
                && !index.deferrable
                && shape.is_usable
                && shape.covers(&search.conditions)
                && shape.keys.iter().all(|key| search.compared(key, Comparison::Eq).is_some())
        })
    }
}

impl Planner<'_, '_> {
    pub(super) fn scan(&mut self, mut scan: Box<Scan>, conditions: Vec<Expr>, goal: &Goal) -> Result<Node> {
        let (table, given) = (&scan.table, conditions.len());
        let (rules, rows) = (table::rules(self.cx, table)?, table_rows(self.cx, table.storage, table.partitions)?);
        let shapes = (0..table.indexes.len()).map(|index| IndexShape::new(table, &rules, index, scan.first)).collect();
        let mut source = Source { scan: &scan, rows, shapes, entries: vec![] };
        let search = Search::new(conditions, scan.first..=scan.row_id());
        let is_measured = rows > TABLE_ROWS_MIN && !source.is_lookup(&search);
        if is_measured {
            self.note_statistics(&scan)?;
            self.note_values(&search.conditions, rows)?;
        }
        self.note_spreads(&scan, rows);
        for index in &table.indexes {
            source.entries.push(match index.predicate {
                None => rows,
                Some(_) if is_measured => {
                    table::row_count(self.cx.txn, index.storage, table::readable(self.cx, table.partitions)?)? as f64
                }
                // An index is partial because few rows qualify.
                Some(_) => rows / FEW,
            });
        }
        let mut accesses = vec![Access { cost: rows, found: rows, ..Access::default() }];
        accesses.extend(self.index_accesses(&source, &search, goal));
        let matches =
            accesses.iter().map(|it| it.found).fold(rows * self.estimator.selectivity(search.independent()), f64::min);
        let estimate = |access: &Access| Estimate { rows: matches.max(1.0), cost: access.cost, sorted: access.sorted };
        let regions = search.regions(&scan, &rules);
        let is_wide = table.partitions.len() > 1 && regions.is_empty();
        let rank = |access: &Access| {
            (!access.single, is_wide && !access.is_lookup, goal.cost(estimate(access), &self.estimator))
        };
        let best = accesses
            .into_iter()
            .reduce(|best, other| if rank(&other) < rank(&best) { other } else { best })
            .unwrap_or_default();
        if !best.single {
            self.program.sizes.insert(table.storage, (table.partitions, rows));
        }
        let (estimate, numbered) = (estimate(&best), search.conditions.into_iter().zip(0..given));
        let filter = numbered.filter(|(_, at)| !best.used.contains(at)).map(|(condition, _)| condition).collect();
        (scan.paths, scan.is_lookup) = (best.paths, best.is_lookup);
        scan.regions.extend(regions);
        Ok(Node { step: Step::Scan(scan), inputs: vec![], filter, estimate })
    }

    fn index_accesses(&self, source: &Source, search: &Search, goal: &Goal) -> Vec<Access> {
        let indexed = (0..source.shapes.len()).filter_map(|index| self.index_access(source, index, search, goal));
        indexed.chain(search.conditions.iter().filter_map(|condition| self.union_access(source, condition))).collect()
    }

    fn index_access(&self, source: &Source, index: usize, search: &Search, goal: &Goal) -> Option<Access> {
        let (shape, descriptor) = (&source.shapes[index], &source.scan.table.indexes[index]);
        if !shape.is_usable || !shape.covers(&search.conditions) {
            return None;
        } else if !descriptor.is_ordered() {
            return self.inverted_access(source, index, search);
        }
        let (sorted, backward) = source.direction(index, search, goal);
        let mut path = IndexPath::new(index, backward);
        let (mut used, mut seeks, mut is_counted) = (Vec::new(), 1.0, true);
        for (condition, probe) in shape.keys.iter().map_while(|key| search.probe(key)) {
            if let Probe::Any(array) = &probe {
                is_counted &= matches!(array.op, Op::Constant(_) | Op::Array);
                if seeks > 1.0 && (!is_counted || seeks * self.estimator.array_length(array) > COMBINATIONS_MAX) {
                    break;
                }
                seeks *= self.estimator.array_length(array);
            }
            used.push(condition);
            path.equal.push(probe);
        }
        let mut rechecked = None;
        if let Some(key) = shape.keys.get(path.equal.len()) {
            let order = descriptor.keys[path.equal.len()].order;
            let ordered = key.clone().sort_key(order);
            path.low = search.bound(&ordered, Comparison::Gt, Comparison::Ge, &mut used);
            path.high = search.bound(&ordered, Comparison::Lt, Comparison::Le, &mut used);
            // Only byte order keeps the texts with one prefix together.
            let is_open = used.len() == path.equal.len() && !order.is_linguistic();
            (rechecked, path.pattern) = search.pattern(key).filter(|_| is_open).unzip();
            used.extend(search.not_null(key).filter(|at| !used.contains(at)));
            path.skips_nulls = used.len() > path.equal.len();
        }
        path.conditions = used.iter().chain(&rechecked).map(|index| search.conditions[*index].clone()).collect();
        let is_unique = descriptor.unique
            && !descriptor.deferrable
            && path.equal.len() == shape.keys.len()
            && !path.equal.iter().any(|probe| matches!(probe, Probe::Null));
        let single = is_unique && path.equal.iter().all(|probe| matches!(probe, Probe::One(_)));
        let mut found = source.entries[index] * self.estimator.selectivity(&path.conditions);
        if is_unique {
            found = found.min(seeks);
        } else if !path.equal.is_empty() && shape.keys[0].as_slot().is_none() {
            // An index is on an expression because that is selective.
            found = found.min(seeks * FEW);
        }
        let row_cost = if source.scan.covering(index).is_some() { ENTRY_COST } else { FETCH_COST };
        let (cost, sorted) = (
            seeks * SEEK_COST + if is_unique { 0.0 } else { found * row_cost },
            if single { goal.order.len() } else { sorted },
        );
        Some(Access { paths: vec![path], used, cost, found, sorted, single, is_lookup: is_unique })
    }

    fn inverted_access(&self, source: &Source, index: usize, search: &Search) -> Option<Access> {
        let mut path = IndexPath::new(index, false);
        for (key, (value, descriptor)) in
            source.shapes[index].keys.iter().zip(&source.scan.table.indexes[index].keys).enumerate()
        {
            let terms = descriptor.terms?;
            for (condition, operator, operand) in search.served_by(value, terms) {
                if operand
                    .as_constant()
                    .is_none_or(|it| terms.lookup(operator, it, self.cx).is_ok_and(|it| !it.matches_all()))
                {
                    path.terms.push(TermLookup { key, terms, operator, operand: operand.clone() });
                    path.conditions.push(condition.clone());
                }
            }
        }
        // Statistics know only whole values, and the entries of a partial index outnumber its rows.
        let shares = path
            .conditions
            .iter()
            .map(|it| if let Op::Compare(_) = it.op { self.estimator.selectivity([it]) } else { TERM_SHARE });
        let found = source.rows * shares.reduce(f64::min)?;
        let cost = path.terms.len() as f64 * SEEK_COST + found * FETCH_COST;
        Some(Access { paths: vec![path], cost, found, ..Access::default() })
    }

    /// Looks up each alternative of an `OR` in an index.
    fn union_access(&self, source: &Source, condition: &Expr) -> Option<Access> {
        let mut union = (condition.op == Op::Or).then(|| Access { is_lookup: true, ..Access::default() })?;
        for alternative in &condition.args {
            let search = Search::new(alternative.terms().to_vec(), source.scan.first..=source.scan.row_id());
            let best = self
                .index_accesses(source, &search, &Goal::default())
                .into_iter()
                .min_by(|a, b| a.cost.total_cmp(&b.cost))?;
            union.is_lookup &= best.is_lookup;
            union.cost += best.cost;
            union.found += best.found;
            union.paths.extend(best.paths);
        }
        Some(union)
    }

    /// The rows of a system table are made on demand, so any key is better than none.
    pub(super) fn system_scan(&mut self, mut scan: Box<SystemScan>, filter: Vec<Expr>) -> Node {
        let (table, first) = (scan.table, scan.first);
        let all = (table.estimated_rows(&self.cx.schema) as f64).max(FEW);
        for key in &table.keys {
            let unique = table.columns[*key].0 == "oid";
            self.estimator
                .spreads
                .insert(first + key, Spread { distinct: if unique { all } else { all / 3.0 }, unique, values: None });
        }
        let search = Search::new(filter.clone(), first..=first + table.columns.len() - 1);
        scan.key = table.keys.iter().find_map(|&position| {
            let key = Expr::slot(first + position, table.columns[position].1);
            let probe = search.probe(&key).map(|(_, probe)| probe).filter(|probe| !matches!(probe, Probe::Null));
            Some((position, probe.or_else(|| exact_match(search.pattern(&key)?.1))?))
        });
        scan.namespace = scan.key.as_ref().and_then(|(key, _)| {
            let position = table.namespace_column(*key)?;
            Some(search.compared(&Expr::slot(first + position, table.columns[position].1), Comparison::Eq)?.1)
        });
        let read = match &scan.key {
            None => all,
            Some((_, Probe::Any(array))) => 3.0 * self.estimator.array_length(array),
            Some(_) => 3.0,
        };
        let rows = (all * self.estimator.selectivity(&filter)).min(read).max(1.0);
        Node {
            step: Step::System(scan),
            inputs: vec![],
            filter,
            estimate: Estimate { rows, cost: read * FETCH_COST, sorted: 0 },
        }
    }
}

/// psql looks names up as `name ~ '^(orders)$'`.
fn exact_match((kind, pattern): (PatternKind, Expr)) -> Option<Probe> {
    let pattern = pattern.as_constant()?.as_str().ok()?;
    let name = kind.prefix(pattern);
    (pattern == format!("^({name})$")).then(|| Probe::One(Expr::constant(name, Type::TEXT)))
}
