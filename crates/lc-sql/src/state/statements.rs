//! A client's statements and cursors, without their plans.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use lc_sql_syntax::ast::Statement;
use lc_sql_types::Type;

use crate::memory::Reservation;

/// A statement with its text.
pub struct Parsed {
    pub(crate) text: Arc<str>,
    /// The text for other sessions. It has no values if one of them is a password.
    pub(crate) shown: Arc<str>,
    /// `None` for an empty query.
    pub(crate) statement: Option<Statement>,
    /// The bare names of the relations whose rows it reads or changes.
    pub(crate) tables: Vec<String>,
    pub(crate) shape: Shape,
    /// Shared by the statements of one text.
    pub(crate) memory: Arc<Reservation>,
}

/// A statement's bytes in its query, and their normalized text.
pub(crate) struct Shape(pub Range<usize>, pub OnceLock<String>);

impl Shape {
    pub fn new(bytes: Range<usize>) -> Shape {
        Shape(bytes, OnceLock::new())
    }
}

/// A statement of a `Parse` message or of `PREPARE`. One from another node is parsed and planned at its first use.
pub(crate) struct Prepared {
    pub text: Arc<str>,
    pub parameters: Vec<Type>,
    pub from_sql: bool,
    /// Whether the client's node has kept the text, because it names a restricted table.
    pub is_withheld: bool,
    /// The client relies on these types, so a new plan must keep them.
    pub result_oids: Vec<u32>,
    pub parsed: Option<Arc<Parsed>>,
}

/// A row of `pg_cursors`.
pub(crate) struct DeclaredCursor {
    pub name: String,
    pub text: String,
    pub is_held: bool,
    pub is_binary: bool,
    pub scrolls: bool,
    pub created_micros: i64,
}

/// The description of a column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultColumn {
    /// The name that the client sees.
    pub name: String,
    /// The type of the values.
    pub ty: Type,
    /// PostgreSQL's type modifier, or -1.
    pub typmod: i32,
    /// The oid of the table or view whose column this one repeats, or 0.
    pub table: u32,
    /// The number of that column, or 0.
    pub attribute: i16,
}
