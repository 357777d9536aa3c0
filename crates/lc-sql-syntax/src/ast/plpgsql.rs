//! The body of a stored function. The parser has resolved the variables that statements assign.

use lc_sql_types::SqlState;

use super::{Statement, VariableType};

/// The number of a variable. Those that the caller has declared come first.
pub type Variable = usize;
/// The position in [`Code::names`] of the innermost visible name.
pub type Scope = Option<usize>;

#[derive(Debug, Default)]
pub struct Code {
    /// The outermost block, or the statements of a function in SQL.
    pub body: Vec<Instruction>,
    /// The types of the variables that the code declares.
    pub variables: Vec<Declared>,
    pub names: Vec<VariableName>,
    /// The number of [`Sql`]s.
    pub sql_count: usize,
    pub conflict: Conflict,
    /// As in [`Script::tables`](crate::Script::tables).
    pub tables: Vec<String>,
    /// It has DDL or `EXECUTE`.
    pub may_change_schema: bool,
    pub opens_cursor: bool,
    /// The first declared variable that hides another of the same name.
    pub shadowing: Option<String>,
}

/// What a name means that is both a column and a variable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Conflict {
    #[default]
    Error,
    UseVariable,
    UseColumn,
}

#[derive(Clone, Debug)]
pub struct VariableName {
    pub name: String,
    /// That of its block, or empty.
    pub label: String,
    pub variable: Variable,
    pub outer: Scope,
}

#[derive(Debug)]
pub struct Declared {
    pub ty: VariableType,
    pub scope: Scope,
    pub is_constant: bool,
    pub not_null: bool,
    /// The parameters and the query of a bound cursor.
    pub cursor: Option<(Vec<Variable>, Source)>,
    /// `NO SCROLL`, for a bound cursor.
    pub is_forward_only: bool,
}

/// A statement, or an expression in the form of a query.
#[derive(Debug)]
pub struct Sql {
    pub id: usize,
    pub statement: Box<Statement>,
    pub text: String,
    pub scope: Scope,
}

#[derive(Debug)]
pub struct Instruction {
    pub line: u32,
    pub label: Option<String>,
    pub action: Action,
}

#[derive(Debug)]
pub enum Action {
    Block(Block),
    Assign(Target, Sql),
    If(Vec<(Sql, Vec<Instruction>)>, Vec<Instruction>),
    /// The conditions compare with the variable, which gets the operand.
    Case {
        operand: Option<(Variable, Sql)>,
        branches: Vec<(Sql, Vec<Instruction>)>,
        otherwise: Option<Vec<Instruction>>,
    },
    Loop(Loop, Vec<Instruction>),
    /// With `continues`, `CONTINUE`.
    Exit {
        continues: bool,
        label: Option<String>,
        condition: Option<Sql>,
    },
    Return(Option<Sql>),
    ReturnNext(Option<Sql>),
    ReturnQuery(Source),
    Raise(Raise),
    Assert(Sql, Option<Sql>),
    Run(Source, Option<Into>),
    Perform(Sql),
    /// `GET [STACKED] DIAGNOSTICS`.
    Diagnostics(Vec<(Target, &'static str)>),
    Open(Open),
    /// Without targets, `MOVE`. The count replaces that of the direction.
    Fetch {
        cursor: Variable,
        direction: super::FetchDirection,
        count: Option<Sql>,
        targets: Vec<Target>,
    },
    Close(Variable),
    /// `COMMIT` or `ROLLBACK`.
    EndTransaction,
    Null,
}

#[derive(Debug)]
pub struct Block {
    /// With their initial values.
    pub variables: Vec<(Variable, Option<Sql>)>,
    pub body: Vec<Instruction>,
    pub handlers: Vec<Handler>,
    /// `SQLSTATE`, if there are handlers. `SQLERRM` is the next variable.
    pub state: Variable,
}

#[derive(Debug)]
pub struct Handler {
    /// `None` is `OTHERS`.
    pub states: Vec<Option<SqlState>>,
    pub body: Vec<Instruction>,
}

#[derive(Debug)]
pub enum Loop {
    While(Option<Sql>),
    Range { variable: Variable, is_reverse: bool, first: Sql, last: Sql, step: Option<Sql> },
    Rows(Vec<Target>, Source),
    Cursor(Variable, Open),
    Elements { targets: Vec<Target>, slice: usize, array: Sql },
}

/// A variable, or a part of it.
#[derive(Debug)]
pub struct Target {
    pub variable: Variable,
    pub path: Vec<Part>,
}

#[derive(Debug)]
pub enum Part {
    Field(String),
    Element(Vec<Sql>),
}

#[derive(Debug)]
pub struct Into {
    pub is_strict: bool,
    pub targets: Vec<Target>,
}

#[derive(Debug)]
pub enum Source {
    Static(Sql),
    /// `EXECUTE text USING arguments`.
    Dynamic(Sql, Vec<Sql>),
}

#[derive(Debug)]
pub struct Open {
    pub cursor: Variable,
    /// `None` for a bound cursor.
    pub source: Option<Source>,
    pub arguments: Vec<(Variable, Sql)>,
    /// `NO SCROLL`, here or in the cursor's declaration.
    pub is_forward_only: bool,
}

/// Without any part, it raises the error again that a handler has caught.
#[derive(Debug, Default)]
pub struct Raise {
    /// `None` is `EXCEPTION`.
    pub level: Option<&'static str>,
    /// With the way in which it was written.
    pub state: Option<(SqlState, String)>,
    pub format: Option<String>,
    pub arguments: Vec<Sql>,
    pub options: Vec<(&'static str, Sql)>,
}
