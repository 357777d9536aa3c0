//! The definitions of functions, triggers, policies and domains.

use lc_sql_types::Volatility;

use super::{Constraint, Deferral, Expr, Grantee, Name, Query, Set, TypeName};

/// The name of a function, procedure or aggregate, with the parameters if they were written.
#[derive(Clone, Debug, PartialEq)]
pub struct RoutineName {
    pub name: Name,
    pub parameters: Option<Vec<Parameter>>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Parameter {
    /// Empty if it has none.
    pub name: String,
    pub mode: ParameterMode,
    pub ty: VariableType,
    pub default: Option<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterMode {
    In,
    Out,
    InOut,
    Variadic,
    /// A column of `RETURNS TABLE`.
    Table,
}

impl ParameterMode {
    /// Whether a caller passes a value for it.
    pub fn is_input(self) -> bool {
        !matches!(self, ParameterMode::Out | ParameterMode::Table)
    }

    /// Whether the result has its value.
    pub fn is_output(self) -> bool {
        !matches!(self, ParameterMode::In | ParameterMode::Variadic)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum VariableType {
    /// Also `name%ROWTYPE`.
    Named(TypeName),
    /// `a.b%TYPE`.
    Of(Vec<String>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct CreateFunction {
    pub name: Name,
    pub or_replace: bool,
    pub is_procedure: bool,
    pub parameters: Vec<Parameter>,
    pub returns: Returns,
    pub language: Option<String>,
    pub body: FunctionBody,
    pub options: Vec<FunctionOption>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Returns {
    pub ty: Option<VariableType>,
    pub is_set: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum FunctionBody {
    Text(String),
    /// `RETURN expression`, or `BEGIN ATOMIC` with one query.
    Query(Box<Query>),
}

#[derive(Clone, Debug, PartialEq)]
pub enum FunctionOption {
    Volatility(Volatility),
    Strict(bool),
    SecurityDefiner(bool),
    /// `COST`, `ROWS`, `PARALLEL` or `LEAKPROOF`, with its value. The planner ignores them.
    Hint(&'static str, String),
    /// Without values, it is `RESET`.
    Set(Set),
    SetFromCurrent(String),
    ResetAll,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CreateAggregate {
    pub name: Name,
    pub or_replace: bool,
    pub parameters: Vec<Parameter>,
    pub transition: Name,
    pub state: TypeName,
    pub finish: Option<Name>,
    pub initial: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CreateTrigger {
    pub name: String,
    pub or_replace: bool,
    pub timing: Timing,
    pub events: Vec<Event>,
    /// `UPDATE OF`.
    pub columns: Vec<String>,
    pub table: Name,
    /// Only a constraint trigger has one.
    pub deferral: Option<Deferral>,
    pub old_table: Option<String>,
    pub new_table: Option<String>,
    pub for_each_row: bool,
    pub condition: Option<Expr>,
    pub function: Name,
    pub arguments: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    Before,
    After,
    InsteadOf,
}

/// The kind of a change. PostgreSQL lists them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    Insert,
    Delete,
    Update,
    Truncate,
}

impl Timing {
    /// As SQL writes it.
    pub fn keyword(self) -> &'static str {
        ["BEFORE", "AFTER", "INSTEAD OF"][self as usize]
    }
}

impl Event {
    /// As SQL writes it.
    pub fn keyword(self) -> &'static str {
        ["INSERT", "DELETE", "UPDATE", "TRUNCATE"][self as usize]
    }
}

/// For which values of `session_replication_role` a trigger fires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TriggerMode {
    #[default]
    Origin,
    Replica,
    Always,
    Disabled,
}

/// `CREATE POLICY`, or the changes of `ALTER POLICY`.
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    pub name: String,
    pub table: Name,
    pub is_restrictive: bool,
    /// `None` is `ALL`.
    pub command: Option<super::Privilege>,
    pub roles: Vec<Grantee>,
    pub using: Option<Expr>,
    pub check: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CreateDomain {
    /// Has the type, the collation, the default and `NOT NULL`.
    pub value: super::ColumnDef,
    pub name: Name,
    pub constraints: Vec<Constraint>,
}
