//! `GROUP BY`, with `ROLLUP`, `CUBE` and `GROUPING SETS` expanded.

use std::collections::BTreeSet;

use lc_sql_types::{Result, bail};

use super::Parser;
use crate::ast::{Expr, ExprKind, Select};

const SETS_MAX: usize = 4096;
const KEYS_MAX: usize = 1664;
const ENTRIES_MAX: usize = 2_000_000;

/// Each set holds ascending indexes into `Select::group_by`.
type Sets = Vec<Vec<usize>>;

impl Parser<'_> {
    pub(super) fn group_by(&mut self, select: &mut Select) -> Result<()> {
        let distinct = !self.eat("all") && self.eat("distinct");
        let mut sets = self.grouping_element(&mut select.group_by)?;
        while self.eat(",") {
            let next = self.grouping_element(&mut select.group_by)?;
            sets = self.product(&sets, &next)?;
        }
        if distinct {
            let mut seen = BTreeSet::new();
            sets.retain(|set| seen.insert(set.clone()));
        }
        select.grouping_sets = (sets.len() > 1 || select.group_by.is_empty()).then_some(sets);
        Ok(())
    }

    fn grouping_element(&mut self, keys: &mut Vec<Expr>) -> Result<Sets> {
        let Some(form) = ["grouping sets (", "rollup (", "cube ("].into_iter().find(|form| self.eat(form)) else {
            return Ok(vec![self.unless("( )", |p| p.grouping_keys(keys))?.unwrap_or_default()]);
        };
        let mut sets = if form == "grouping sets (" { Vec::new() } else { vec![Vec::new()] };
        self.list(|p| {
            match form {
                "rollup (" => sets.insert(0, union(&sets[0], &p.grouping_keys(keys)?)),
                "cube (" => sets = p.grouping_keys(keys).and_then(|set| p.product(&sets, &[set, Vec::new()]))?,
                _ => sets.extend(p.nested(|p| p.grouping_element(keys))?),
            }
            check_count(sets.len())
        })?;
        self.expect(")")?;
        self.charge(sets.iter().map(|set| set.len() + 1).sum())?;
        Ok(sets)
    }

    /// One key, or several in parentheses.
    fn grouping_keys(&mut self, keys: &mut Vec<Expr>) -> Result<Vec<usize>> {
        let exprs = match (self.text(), self.peek(1).pos, self.expr()?) {
            ("(", second, Expr { kind: ExprKind::Row(fields), pos }) if pos.0 < second.0 => fields,
            (.., expr) => vec![expr],
        };
        let mut set = Vec::new();
        for expr in exprs {
            let index = keys.iter().position(|key| *key == expr).unwrap_or(keys.len());
            if index == KEYS_MAX {
                bail!(TOO_MANY_COLUMNS, "GROUP BY can have at most {KEYS_MAX} entries");
            } else if index == keys.len() {
                keys.push(expr);
            }
            set.push(index);
        }
        Ok(union(&set, &[]))
    }

    /// Limits the expansions in the whole text, because a few tokens can stand for many sets.
    fn charge(&mut self, entries: usize) -> Result<()> {
        self.expanded += entries;
        if self.expanded > ENTRIES_MAX {
            bail!(STATEMENT_TOO_COMPLEX, "the grouping sets of this statement are too large");
        }
        // The smallest set is one entry.
        self.budget.add_tree(entries * size_of::<Vec<usize>>())
    }

    fn product(&mut self, left: &[Vec<usize>], right: &[Vec<usize>]) -> Result<Sets> {
        check_count(left.len() * right.len())?;
        let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (a, b)));
        pairs.map(|(a, b)| self.charge(a.len() + b.len() + 1).map(|()| union(a, b))).collect()
    }
}

fn union(left: &[usize], right: &[usize]) -> Vec<usize> {
    let mut set = [left, right].concat();
    set.sort();
    set.dedup();
    set
}

fn check_count(sets: usize) -> Result<()> {
    if sets > SETS_MAX {
        bail!(STATEMENT_TOO_COMPLEX, "too many grouping sets present (maximum {SETS_MAX})");
    }
    Ok(())
}
