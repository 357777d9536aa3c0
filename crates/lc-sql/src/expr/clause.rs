//! The clauses in which an expression can stand.

/// The place of an expression, which determines what it may contain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Clause {
    Default,
    Check,
    IndexKey,
    IndexPredicate,
    Generated,
    /// The `WHEN` of a trigger.
    Trigger,
    /// `ALTER COLUMN ... USING`.
    Using,
    /// An argument of `EXECUTE`.
    Argument,
    #[default]
    From,
    FromFunction,
    On,
    Where,
    GroupBy,
    Having,
    /// The select list, `ORDER BY` and `DISTINCT ON`.
    Select,
    Window,
    Frame,
    Filter,
    Limit,
    Offset,
    Values,
    /// The only row of an `INSERT`.
    InsertRow,
    Set,
    Returning,
}

impl Clause {
    pub fn name(self) -> &'static str {
        match self {
            Clause::Default => "DEFAULT expressions",
            Clause::Check => "check constraints",
            Clause::IndexKey => "index expressions",
            Clause::IndexPredicate => "index predicates",
            Clause::Generated => "column generation expressions",
            Clause::Trigger => "trigger WHEN conditions",
            Clause::Using => "transform expressions",
            Clause::Argument => "EXECUTE parameters",
            Clause::From => "FROM clause of their own query level",
            Clause::FromFunction => "functions in FROM",
            Clause::On => "JOIN conditions",
            Clause::Where => "WHERE",
            Clause::GroupBy => "GROUP BY",
            Clause::Having => "HAVING",
            Clause::Select => "SELECT",
            Clause::Window => "window definitions",
            Clause::Frame => "window frames",
            Clause::Filter => "FILTER",
            Clause::Limit => "LIMIT",
            Clause::Offset => "OFFSET",
            Clause::Values | Clause::InsertRow => "VALUES",
            Clause::Set => "UPDATE",
            Clause::Returning => "RETURNING",
        }
    }
}
