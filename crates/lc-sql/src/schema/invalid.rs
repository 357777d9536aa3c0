//! The stored form of an invalid index: a predicate that nodes of release 76bd8ea obey without knowing of invalid ones.
//!
//! No query implies the predicate, so they do not read the index. It is false, so they add no entries. They cannot
//! enforce an invalid unique index, so there it fails instead, and with it their writes to the table.

use super::{Expression, Index};

/// These are stored. They are written as the printer writes them, because a rename prints the predicate again.
fn guard(index: &Index) -> &'static str {
    match index.unique {
        true => "COALESCE(CAST(CAST('a unique index of this table needs an upgraded node' AS text) AS bool)",
        false => "COALESCE('this index is invalid' IS NULL",
    }
}

pub(super) fn stored_predicate(index: &Index) -> Option<Expression> {
    match &index.predicate {
        own if !index.is_invalid => own.clone(),
        Some(own) => Some(Expression { sql: format!("{}, {})", guard(index), own.sql), ..own.clone() }),
        None => Some(Expression { sql: format!("{})", guard(index)), columns: Vec::new(), objects: Vec::new() }),
    }
}

/// Undoes [`stored_predicate`].
pub(super) fn recognize(index: Index) -> Index {
    let Some(stored) = &index.predicate else { return index };
    let Some(rest) = stored.sql.strip_prefix(guard(&index)).and_then(|it| it.strip_suffix(')')) else { return index };
    let predicate = rest.strip_prefix(", ").map(|sql| Expression { sql: sql.to_owned(), ..stored.clone() });
    Index { predicate, is_invalid: true, ..index }
}
