//! Traversal of expressions and queries.

use crate::ast::{
    Distinct, Expr, ExprKind, FrameBound, FromItem, JoinCondition, Query, QueryBody, Statement, Subscript, TableRef,
    TypeName,
};

/// Changes a tree in place. A method that is overridden calls the `walk` function to descend.
///
/// CTEs that change rows are not entered: no stored query may have them.
pub trait Visitor: Sized {
    /// Visits an expression.
    fn expr(&mut self, expr: &mut Expr) {
        walk_expr(self, expr);
    }

    /// Visits a query.
    fn query(&mut self, query: &mut Query) {
        walk_query(self, query);
    }

    /// Visits the name of a table, view or CTE in `FROM`.
    fn table(&mut self, _: &mut TableRef) {}

    /// Visits the name of a type.
    fn type_name(&mut self, _: &mut TypeName) {}
}

/// The expressions of a window, as shared or mutable references.
macro_rules! window_exprs {
    ($window:ident, $iter:ident $(, $mut:tt)?) => {{
        let bounds = $window.frame.$iter().flat_map(|frame| [&$($mut)? frame.start, &$($mut)? frame.end]);
        let offsets = bounds.filter_map(|bound| match bound {
            FrameBound::Preceding(offset) | FrameBound::Following(offset) => Some(offset),
            _ => None,
        });
        $window.partition_by.$iter().chain($window.order_by.$iter().map(|key| &$($mut)? key.expr)).chain(offsets)
    }};
}

/// Defines `children` and `children_mut` from one list.
macro_rules! children {
    ($name:ident, $iter:ident $(, $mut:tt)?) => {
        /// The operands of this expression, without those inside subqueries.
        pub fn $name(&$($mut)? self) -> Vec<&$($mut)? Expr> {
            use ExprKind as E;
            match &$($mut)? self.kind {
                E::Literal(_) | E::Parameter(_) | E::Column(_) | E::Star(_) | E::Default => vec![],
                E::ValueFunction { .. } | E::Exists(_) | E::Subquery(_) | E::ArrayQuery(_) => vec![],
                E::Unary { operand, .. } | E::Not(operand) | E::Is { operand, .. } => vec![operand],
                E::Cast { operand, .. } | E::Collate { operand, .. } | E::Field { operand, .. } => vec![operand],
                E::QuantifiedQuery { left, .. } => vec![left],
                E::Binary { left, right, .. } | E::IsDistinct { left, right, .. } => vec![left, right],
                E::NullIf(left, right) | E::Quantified { left, array: right, .. } => vec![left, right],
                E::Between { operand, low, high, .. } => vec![operand, low, high],
                E::And(list) | E::Or(list) | E::Array(list) | E::Row(list) => list.$iter().collect(),
                E::Coalesce(list) | E::Greatest(list) | E::Least(list) => list.$iter().collect(),
                E::InList { operand, list, .. } => [&$($mut)? **operand].into_iter().chain(list).collect(),
                E::Case { operand, branches, otherwise } => {
                    let [first, last] = [operand, otherwise].map(|part| part.$iter().map(|expr| &$($mut)? **expr));
                    first.chain(branches.$iter().flat_map(|(when, then)| [when, then])).chain(last).collect()
                }
                E::Call(call) => {
                    let keys = call.order_by.$iter().map(|key| &$($mut)? key.expr);
                    let window = call.over.$iter().flat_map(|window| window_exprs!(window, $iter $(, $mut)?));
                    call.args.$iter().chain(keys).chain(call.filter.$iter()).chain(window).collect()
                }
                E::Subscript { operand, subscripts } => {
                    let bounds = subscripts.$iter().flat_map(|subscript| match subscript {
                        Subscript::Index(index) => [Some(index), None],
                        Subscript::Slice(low, high) => [low.into(), high.into()],
                    });
                    [&$($mut)? **operand].into_iter().chain(bounds.flatten()).collect()
                }
            }
        }
    };
}

impl Expr {
    children!(children, iter);
    children!(children_mut, iter_mut, mut);
}

/// Visits the parts of an expression.
pub fn walk_expr(visitor: &mut impl Visitor, expr: &mut Expr) {
    expr.children_mut().into_iter().for_each(|child| visitor.expr(child));
    match &mut expr.kind {
        ExprKind::Cast { ty, .. } => visitor.type_name(ty),
        ExprKind::Exists(query)
        | ExprKind::Subquery(query)
        | ExprKind::ArrayQuery(query)
        | ExprKind::QuantifiedQuery { query, .. } => visitor.query(query),
        _ => {}
    }
}

/// Visits the parts of a query: first `WITH`, then `FROM`, then the expressions.
pub fn walk_query(visitor: &mut impl Visitor, query: &mut Query) {
    for cte in query.with.iter_mut().flat_map(|with| &mut with.ctes) {
        if let Statement::Query(query) = &mut cte.statement {
            visitor.query(query);
        }
    }
    let mut exprs: Vec<&mut Expr> = Vec::new();
    match &mut query.body {
        QueryBody::Select(select) => {
            select.from.iter_mut().for_each(|item| walk_source(visitor, item));
            if let Distinct::On(keys) = &mut select.distinct {
                exprs.extend(keys);
            }
            exprs.extend(select.items.iter_mut().map(|item| &mut item.expr));
            exprs.extend(select.filter.iter_mut().chain(&mut select.group_by).chain(&mut select.having));
            exprs.extend(select.windows.iter_mut().flat_map(|(_, window)| window_exprs!(window, iter_mut, mut)));
        }
        QueryBody::Values(rows) => exprs.extend(rows.iter_mut().flatten()),
        QueryBody::SetOperation { left, right, .. } => {
            visitor.query(left);
            visitor.query(right);
        }
    }
    exprs.extend(query.order_by.iter_mut().map(|key| &mut key.expr).chain(&mut query.limit).chain(&mut query.offset));
    exprs.into_iter().for_each(|expr| visitor.expr(expr));
}

/// Calls `visit` for each table or view that the query reads. Names that refer to a CTE are left out.
pub fn relations(query: &mut Query, visit: impl FnMut(&mut TableRef)) {
    Relations { visit, ctes: Vec::new() }.query(query);
}

struct Relations<F> {
    visit: F,
    ctes: Vec<String>,
}

impl<F: FnMut(&mut TableRef)> Visitor for Relations<F> {
    fn query(&mut self, query: &mut Query) {
        let (outer, mut with) = (self.ctes.len(), query.with.take());
        if let Some(with) = &mut with {
            self.ctes.extend(with.ctes.iter().filter(|_| with.recursive).map(|cte| cte.name.name.clone()));
            for cte in &mut with.ctes {
                if let Statement::Query(query) = &mut cte.statement {
                    self.query(query);
                }
                self.ctes.push(cte.name.name.clone());
            }
        }
        walk_query(self, query);
        query.with = with;
        self.ctes.truncate(outer);
    }

    fn table(&mut self, table: &mut TableRef) {
        if table.name.schema.is_some() || !self.ctes.contains(&table.name.name) {
            (self.visit)(table);
        }
    }
}

fn walk_source(visitor: &mut impl Visitor, item: &mut FromItem) {
    match item {
        FromItem::Table(table) => visitor.table(table),
        FromItem::Subquery { query, .. } => visitor.query(query),
        FromItem::Function(function) => {
            function.calls.iter_mut().for_each(|call| visitor.expr(call));
            function.column_types.iter_mut().for_each(|ty| visitor.type_name(ty));
        }
        FromItem::Join(join) => {
            walk_source(visitor, &mut join.left);
            walk_source(visitor, &mut join.right);
            if let JoinCondition::On(condition) = &mut join.condition {
                visitor.expr(condition);
            }
        }
    }
}
