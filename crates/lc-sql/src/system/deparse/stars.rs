//! Replaces each `*` that would gain a hidden column in a dump, where all columns are visible.

use std::collections::BTreeMap;
use std::mem;

use lc_sql_syntax::ast::{Expr, ExprKind, FromItem, JoinCondition, Query, QueryBody, SelectItem};
use lc_sql_syntax::visit::{Visitor, walk_query};
use lc_sql_types::{Error, Result};

/// An item of `FROM`, with the columns of its `*` if it has hidden ones too.
type Range = (String, Option<Vec<String>>);

struct Stars {
    visible: BTreeMap<String, Vec<String>>,
    /// Those of the innermost query come last.
    ranges: Vec<Range>,
    is_exact: bool,
}

/// `visible` has the other columns of each table whose hidden columns the view uses.
pub(super) fn expand(view: &str, query: &mut Query, visible: BTreeMap<String, Vec<String>>) -> Result<()> {
    let mut stars = Stars { visible, ranges: Vec::new(), is_exact: true };
    stars.query(query);
    if !stars.is_exact {
        return Err(Error::unsupported(format_args!("printing the join with hidden columns in view \"{view}\""))
            .with_hint("Define the view with JOIN ... ON, and without an alias for the join."));
    }
    Ok(())
}

impl Stars {
    fn has_hidden(&self, from: usize) -> bool {
        self.ranges[from..].iter().any(|range| range.1.is_some())
    }

    /// Returns whether the item's `*` is that of its ranges, one after the other.
    fn add(&mut self, item: &FromItem) -> bool {
        let (name, columns): (&str, _) = match item {
            FromItem::Table(table) => {
                let new = table.alias.as_ref().map_or(&[][..], |alias| &alias.columns);
                let old = self.visible.get(&table.name.to_string());
                let columns = old.map(|old| new.iter().chain(old.iter().skip(new.len())).cloned().collect());
                (table.alias.as_ref().map_or(&table.name.name, |alias| &alias.name), columns)
            }
            FromItem::Subquery { alias, .. } => (&alias.name, None),
            FromItem::Function(it) => (it.alias.as_ref().map_or(it.calls[0].column_name(), |alias| &alias.name), None),
            FromItem::Join(join) => {
                let (start, is_plain) = (self.ranges.len(), self.add(&join.left) & self.add(&join.right));
                let uses_all_columns = join.alias.is_some() || join.condition == JoinCondition::Natural;
                self.is_exact &= !(uses_all_columns && self.has_hidden(start));
                return is_plain && !uses_all_columns && !matches!(join.condition, JoinCondition::Using(_));
            }
        };
        self.ranges.push((name.to_owned(), columns));
        true
    }
}

fn star_of((name, columns): &Range) -> Vec<ExprKind> {
    match columns {
        Some(columns) => columns.iter().map(|it| ExprKind::Column(vec![name.clone(), it.clone()])).collect(),
        None => vec![ExprKind::Star(vec![name.clone()])],
    }
}

impl Visitor for Stars {
    fn query(&mut self, query: &mut Query) {
        let (outer, mut is_plain) = (self.ranges.len(), true);
        if let QueryBody::Select(select) = &mut query.body {
            select.from.iter().for_each(|item| is_plain &= self.add(item));
            for item in mem::take(&mut select.items) {
                let kinds = match &item.expr.kind {
                    ExprKind::Star(parts) if parts.is_empty() && self.has_hidden(outer) => {
                        self.is_exact &= is_plain;
                        Some(self.ranges[outer..].iter().flat_map(star_of).collect())
                    }
                    ExprKind::Star(parts) => {
                        let range = self.ranges.iter().rfind(|range| Some(&range.0) == parts.last());
                        range.filter(|range| range.1.is_some()).map(star_of)
                    }
                    _ => None,
                };
                let column = |kind| SelectItem { expr: Expr { kind, pos: item.expr.pos }, alias: None };
                match kinds {
                    Some(kinds) => select.items.extend(kinds.into_iter().map(column)),
                    None => select.items.push(item),
                }
            }
        }
        walk_query(self, query);
        self.ranges.truncate(outer);
    }
}
