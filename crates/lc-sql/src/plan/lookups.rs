//! Turns the alternatives of a long `OR` into lookups in sorted lists, so that a row's test takes logarithmic time.
//!
//! `(a = 1 AND b = 2) OR (a = 3 AND b = 4) OR …` becomes `(a, b) = ANY (…)`. `(a, b) IN (…)` has that form too.

use lc_sql_types::Type;

use crate::expr::{Expr, LOOKUP_TERMS_MIN, Op};

/// Each alternative is compared with every group, so their number is limited.
const GROUPS_MAX: usize = 16;

/// The alternatives that compare the same columns with fixed values.
struct Group {
    columns: Vec<Expr>,
    values: Vec<Vec<Expr>>,
    alternatives: Vec<Expr>,
}

/// The operand of the conversions that a comparison has added. Those cannot fail, so it does not matter when they run.
fn unconverted(expr: &Expr) -> &Expr {
    match expr.op {
        Op::Cast { explicit: false, .. } | Op::SortKey(_) => unconverted(&expr.args[0]),
        _ => expr,
    }
}

/// The columns and the values of an alternative that consists only of equalities between them.
fn sides(alternative: &Expr) -> Option<(Vec<Expr>, Vec<Expr>)> {
    let is_fixed = |value: &Expr| {
        value
            .find(&|it| !matches!(it.op, Op::Constant(_) | Op::Parameter(_) | Op::Cast { .. } | Op::SortKey(_)))
            .is_none()
    };
    let of_term = |term: &Expr| {
        let mut equalities = term.equalities();
        let (column, value) =
            equalities.find(|(column, value)| unconverted(column).as_slot().is_some() && is_fixed(value))?;
        (!column.ty.is_array() && !column.ty.is_row()).then(|| (column.clone(), value.clone()))
    };
    alternative.terms().iter().map(of_term).collect()
}

impl Group {
    fn into_terms(mut self) -> Vec<Expr> {
        if self.alternatives.len() < LOOKUP_TERMS_MIN {
            return self.alternatives;
        }
        let array = |items| Expr::new(Op::Array, items, Type::ANYARRAY);
        let (lookup, key, sorting, list) = match self.columns.len() {
            1 => (Op::Member, self.columns.remove(0), Op::Sorted, self.values.concat()),
            _ => (Op::RowMember, array(self.columns), Op::SortedRows, self.values.into_iter().map(array).collect()),
        };
        vec![Expr::boolean(lookup, vec![key, Expr::new(sorting, vec![array(list)], Type::ANYARRAY)])]
    }
}

/// Alternatives whose `OR` has the same value as that of the given ones.
pub(super) fn with_lookups(alternatives: Vec<Expr>) -> Vec<Expr> {
    let (mut groups, mut others) = (Vec::<Group>::new(), Vec::new());
    for alternative in alternatives {
        let Some((columns, values)) = sides(&alternative) else {
            others.push(alternative);
            continue;
        };
        match groups.iter().position(|group| group.columns == columns) {
            Some(at) => {
                groups[at].values.push(values);
                groups[at].alternatives.push(alternative);
            }
            None if groups.len() == GROUPS_MAX => others.push(alternative),
            None => groups.push(Group { columns, values: vec![values], alternatives: vec![alternative] }),
        }
    }
    // The other alternatives come last, because an equality may guard them against an error.
    groups.into_iter().flat_map(Group::into_terms).chain(others).collect()
}
