//! The definition of a view that the printer cannot handle: its stored text, made independent of its descriptor.

use std::collections::BTreeMap;

use lc_sql_syntax::ast::{Alias, Name, Query};
use lc_sql_syntax::{quote_ident, visit};
use lc_sql_types::Result;

use super::{identifiers, stars};
use crate::context::Context;
use crate::schema::{Column, View};
use crate::system::names;

/// A relation whose columns have changed since the view was created is replaced with a CTE that has the old ones.
pub(super) fn definition(cx: &Context, view: &View, mut query: Query) -> Result<String> {
    let (mut ctes, mut visible) = (BTreeMap::new(), BTreeMap::new());
    visit::relations(&mut query, |table| {
        let Some(object) = names::relation_named(cx, &table.name).ok().and_then(|it| cx.schema.object(it.oid())) else {
            return;
        };
        let (oid, columns) = (object.header().oid, object.columns());
        let old_name = |column: &Column| {
            let source = view.sources.iter().find(|it| (it.relation, it.id) == (oid, column.id))?;
            (source.used || !column.hidden).then_some(&source.name)
        };
        let (hidden, shown): (Vec<_>, Vec<_>) = columns.iter().partition(|column| column.hidden);
        // The names of an alias skip hidden columns, so those must come last.
        let is_reordered = !hidden.is_empty() && table.alias.as_ref().is_some_and(|it| !it.columns.is_empty());
        if is_reordered || columns.iter().any(|column| old_name(column) != Some(&column.name)) {
            let item = |it: &Column| Some(format!("{} AS {}", quote_ident(&it.name), quote_ident(old_name(it)?)));
            let items = Vec::from_iter(shown.iter().chain(&hidden).copied().filter_map(item)).join(", ");
            ctes.insert(oid, format!("source_{oid} AS NOT MATERIALIZED (SELECT {items} FROM {})", table.name));
            let name = std::mem::replace(&mut table.name, Name::new(None, &format!("source_{oid}"))).name;
            table.alias.get_or_insert(Alias { name, columns: Vec::new() });
        }
        if hidden.iter().any(|column| old_name(column).is_some()) {
            visible.insert(table.name.to_string(), shown.into_iter().filter_map(old_name).cloned().collect());
        }
    });
    stars::expand(&view.name, &mut query, visible)?;
    let ctes = Vec::from_iter(ctes.into_values()).join(", ");
    let with = if ctes.is_empty() { ctes } else { format!(" WITH {ctes}") };
    let columns = identifiers(view.columns.iter().map(|column| &column.name));
    let columns = super::parenthesized_if(!columns.is_empty(), &columns);
    Ok(format!("{with} SELECT * FROM ({query}) {}{columns};", quote_ident(&view.name)))
}
