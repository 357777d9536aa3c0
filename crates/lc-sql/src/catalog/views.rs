//! The queries of the system relations in `views.txt`.

use lc_sql_types::Type;

/// The query that returns these columns, if the relation has one.
pub(super) fn query_of(relation: &str, columns: &[(&str, Type)]) -> Option<String> {
    let mut paragraphs = include_str!("views.txt").split("\n\n").skip(1);
    let shared = paragraphs.next()?;
    let (_, definition) =
        paragraphs.filter_map(|it| it.split_once(':')).find(|it| it.0.split(' ').any(|name| name == relation))?;
    let (given, query) = definition.split_at(definition.find("SELECT")?);
    let given = Vec::from_iter(given.split_whitespace());
    let item = |(name, ty): &(&str, Type)| match name.strip_suffix("catalog").map(|prefix| format!("{prefix}schema")) {
        _ if given.contains(name) => format!("v.{name}::{ty}"),
        Some(schema) if given.contains(&&*schema) => "current_database()".to_owned(),
        _ => format!("NULL::{ty}"),
    };
    let items = Vec::from_iter(columns.iter().map(item));
    Some(format!("{shared} SELECT {} FROM ({query}) v({})", items.join(", "), given.join(", ")))
}
