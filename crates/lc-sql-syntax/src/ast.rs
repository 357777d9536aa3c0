//! The syntax tree. Identifiers are already folded to lower case and truncated to 63 bytes.
//!
//! Two trees are equal if they differ only in positions.
#![allow(missing_docs, reason = "most fields and variants are named after the SQL clause that they hold")]

mod access;
mod code;
mod ddl;
mod expr;
pub mod plpgsql;
mod query;
mod regions;
mod statement;

pub use access::{Access, Grant, GrantTarget, Grantee, Privilege, RoleName};
pub use code::{
    CreateAggregate, CreateDomain, CreateFunction, CreateTrigger, Event, FunctionBody, FunctionOption, Parameter,
    ParameterMode, Policy, Returns, RoutineName, Timing, TriggerMode, VariableType,
};
pub use ddl::{
    AlterAction, BoundValues, CollationSource, ColumnAction, ColumnDef, Constraint, ConstraintKind, CreateIndex,
    CreateTable, CreateTableAs, CreateView, Ddl, Deferral, ForeignKey, Identity, IndexElement, KeyConstraint, Like,
    ObjectKind, OnCommit, PartitionBound, ReferentialAction, ReindexScope, SequenceOption, Strategy,
};
pub use expr::{
    Call, Expr, ExprKind, Frame, FrameBound, FrameExclusion, FrameUnit, IsTest, Literal, OrderBy, Quantifier,
    Subscript, TypeName, Window, split_operator,
};
pub use query::{
    Alias, Assignment, ConflictAction, ConflictTarget, Cte, Delete, Distinct, FromFunction, FromItem, Insert, Join,
    JoinCondition, JoinKind, LockStrength, LockWait, Locking, Merge, MergeAction, MergeWhen, OnConflict, Overriding,
    Query, QueryBody, Select, SelectItem, SetOperator, TableRef, Target, Update, With,
};
pub use regions::{AsOf, DatabaseRegions, Locality, RegionAction, Survival, ZoneConfig};
pub use statement::{
    Copy, CopySource, DeclareCursor, Discard, FetchDirection, Isolation, LockMode, NamedOption, Set, SetValue,
    Statement, Transaction, TransactionModes,
};

/// A position as an error message reports it: in characters from 1, in the whole text that was parsed. 0 is unknown.
#[derive(Clone, Copy, Debug, Default, Eq)]
pub struct Pos(pub u32);

impl PartialEq for Pos {
    fn eq(&self, _: &Pos) -> bool {
        true
    }
}

/// An identifier at which an error can point.
#[derive(Clone, Debug, PartialEq)]
pub struct Ident {
    pub name: String,
    pub pos: Pos,
}

/// `[[database.]schema.]name`. Name lookup must refuse a database other than the current one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Name {
    pub database: Option<String>,
    pub schema: Option<String>,
    pub name: String,
    pub pos: Pos,
    /// `ONLY`: a table without its partitions.
    pub is_only: bool,
}

impl Name {
    /// A name without a position.
    pub fn new(schema: Option<&str>, name: &str) -> Name {
        Name { schema: schema.map(str::to_owned), name: name.to_owned(), ..Name::default() }
    }
}
