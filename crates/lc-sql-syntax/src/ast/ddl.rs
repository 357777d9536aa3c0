//! Statements that change the schema of a database.

use super::{
    CreateAggregate, CreateDomain, CreateFunction, CreateTrigger, Expr, FunctionOption, Ident, Locality, Name,
    NamedOption, Policy, Pos, Query, RoutineName, TriggerMode, TypeName, ZoneConfig,
};

#[derive(Clone, Debug, PartialEq)]
pub enum Ddl {
    CreateSchema {
        name: String,
        if_not_exists: bool,
        owner: super::RoleName,
    },
    CreateTable(CreateTable),
    CreateTableAs(CreateTableAs),
    CreateIndex(CreateIndex),
    CreateSequence {
        name: Name,
        if_not_exists: bool,
        temporary: bool,
        options: Vec<SequenceOption>,
    },
    CreateView(CreateView),
    CreateEnum {
        name: Name,
        labels: Vec<String>,
    },
    CreateComposite {
        name: Name,
        columns: Vec<ColumnDef>,
    },
    CreateDomain(Box<CreateDomain>),
    CreateExtension {
        name: String,
        if_not_exists: bool,
        schema: Option<String>,
    },
    CreateStatistics {
        name: Name,
        if_not_exists: bool,
        columns: Vec<Expr>,
        table: Name,
    },
    CreateCollation {
        name: Name,
        if_not_exists: bool,
        source: CollationSource,
    },
    CreateFunction(Box<CreateFunction>),
    CreateAggregate(Box<CreateAggregate>),
    CreateTrigger(Box<CreateTrigger>),
    CreatePolicy(Box<Policy>),
    AlterPolicy(Box<Policy>),
    AlterRoutine {
        kind: ObjectKind,
        name: RoutineName,
        action: AlterAction,
    },
    DropRoutines {
        kind: ObjectKind,
        names: Vec<RoutineName>,
        if_exists: bool,
        cascade: bool,
    },
    /// This and the next are for a trigger or policy.
    RenameMember {
        kind: ObjectKind,
        table: Name,
        from: String,
        to: String,
    },
    DropMember {
        kind: ObjectKind,
        table: Name,
        name: String,
        if_exists: bool,
    },
    /// The parser admits only the actions that the grammar has for `kind`. `ALTER TABLE` may name any relation.
    Alter {
        kind: ObjectKind,
        name: Name,
        if_exists: bool,
        actions: Vec<AlterAction>,
    },
    Drop {
        kind: ObjectKind,
        names: Vec<Name>,
        if_exists: bool,
        cascade: bool,
        concurrently: bool,
    },
    Refresh {
        name: Name,
        concurrently: bool,
        with_data: bool,
    },
    RestoreTable {
        name: Name,
        time: String,
        into: Name,
    },
    Truncate {
        tables: Vec<Name>,
        restart_identity: bool,
        cascade: bool,
    },
    Reindex {
        scope: ReindexScope,
        name: Name,
        concurrently: bool,
    },
    /// For a column, constraint, trigger or policy, `name` is its table and `member` its own name.
    Comment {
        kind: ObjectKind,
        name: Name,
        member: Option<String>,
        text: Option<String>,
    },
}

/// What `REINDEX` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReindexScope {
    Index,
    Table,
    Schema,
    Database,
    /// The system tables of a database.
    System,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    Schema,
    Table,
    Index,
    Sequence,
    View,
    Type,
    Domain,
    Extension,
    Statistics,
    Collation,
    MaterializedView,
    Function,
    Procedure,
    Aggregate,
    /// Any of the three before it.
    Routine,
    Trigger,
    Policy,
    /// This and the next occur only in `COMMENT ON`.
    Column,
    Constraint,
}

impl ObjectKind {
    /// Whether its name can have parameters.
    pub fn is_routine(self) -> bool {
        matches!(self, Self::Function | Self::Procedure | Self::Aggregate | Self::Routine)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct CreateTable {
    pub name: Name,
    pub if_not_exists: bool,
    pub temporary: bool,
    pub columns: Vec<ColumnDef>,
    /// The constraints of the columns and of the table, in the order of the text.
    pub constraints: Vec<Constraint>,
    pub like: Vec<Like>,
    pub options: Vec<NamedOption>,
    pub on_commit: Option<OnCommit>,
    pub locality: Option<Locality>,
    /// With `PARTITION OF`, the columns have no types, and only add to those of the parent.
    pub partition_of: Option<Box<(Name, PartitionBound)>>,
    pub partition_by: Option<(Strategy, Vec<IndexElement>)>,
}

/// How a partitioned table assigns rows to its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    Range,
    List,
    Hash,
}

/// `DEFAULT` or `FOR VALUES`.
#[derive(Clone, Debug, PartialEq)]
pub struct PartitionBound {
    pub values: BoundValues,
    pub pos: Pos,
}

/// `MINVALUE` and `MAXVALUE` are parsed as columns.
#[derive(Clone, Debug, PartialEq)]
pub enum BoundValues {
    Default,
    List(Vec<Expr>),
    Range { from: Vec<Expr>, to: Vec<Expr> },
    Hash { modulus: i64, remainder: i64 },
}

/// What `CREATE COLLATION` makes its collation from.
#[derive(Clone, Debug, PartialEq)]
pub enum CollationSource {
    Options(Vec<NamedOption>),
    Copy(Name),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnCommit {
    PreserveRows,
    Drop,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Like {
    pub table: Name,
    /// The number of column definitions before it.
    pub at: usize,
    /// The words after `INCLUDING` in lower case, with `ALL` and `EXCLUDING` applied.
    pub including: Vec<&'static str>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CreateTableAs {
    pub name: Name,
    pub if_not_exists: bool,
    pub temporary: bool,
    pub columns: Vec<String>,
    pub options: Vec<NamedOption>,
    pub query: Box<Query>,
    pub with_data: bool,
    /// `CREATE MATERIALIZED VIEW`.
    pub is_view: bool,
    pub on_commit: Option<OnCommit>,
}

/// A column. The parser has refused conflicting clauses; `serial` is still a type name.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnDef {
    pub name: Ident,
    pub ty: TypeName,
    pub collation: Option<Name>,
    pub not_null: bool,
    pub default: Option<Expr>,
    pub identity: Option<Identity>,
    /// `GENERATED ALWAYS AS (expression) STORED`.
    pub generated: Option<Expr>,
    /// `NOT VISIBLE`.
    pub hidden: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Identity {
    pub always: bool,
    pub options: Vec<SequenceOption>,
}

/// A constraint in the form that it has for a table, also if it was written after a column.
#[derive(Clone, Debug, PartialEq)]
pub struct Constraint {
    pub name: Option<String>,
    pub kind: ConstraintKind,
    pub deferral: Deferral,
    pub not_valid: bool,
    pub pos: Pos,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ConstraintKind {
    Check(Expr),
    /// `PRIMARY KEY` or `UNIQUE`.
    Key(KeyConstraint),
    ForeignKey(ForeignKey),
    /// `EXCLUDE`: its index, and an operator for each key.
    Exclusion(Box<CreateIndex>, Vec<String>),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeyConstraint {
    pub primary: bool,
    pub columns: Vec<String>,
    pub include: Vec<String>,
    pub nulls_not_distinct: bool,
    pub options: Vec<NamedOption>,
    /// `USING INDEX name`, instead of columns.
    pub using_index: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ForeignKey {
    pub columns: Vec<String>,
    pub table: Name,
    /// Empty for the primary key.
    pub referenced: Vec<String>,
    pub match_full: bool,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReferentialAction {
    NoAction,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deferral {
    NotDeferrable,
    InitiallyImmediate,
    InitiallyDeferred,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct CreateIndex {
    pub name: Option<String>,
    pub table: Name,
    pub unique: bool,
    pub concurrently: bool,
    pub if_not_exists: bool,
    pub method: Option<String>,
    pub elements: Vec<IndexElement>,
    pub include: Vec<String>,
    pub nulls_not_distinct: bool,
    pub options: Vec<NamedOption>,
    pub predicate: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct IndexElement {
    /// A plain column is an `ExprKind::Column`.
    pub expr: Expr,
    pub collation: Option<Name>,
    pub operator_class: Option<Name>,
    pub class_options: Vec<NamedOption>,
    pub descending: bool,
    /// Equals `descending` unless the text says otherwise.
    pub nulls_first: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CreateView {
    pub name: Name,
    pub or_replace: bool,
    pub temporary: bool,
    pub columns: Vec<String>,
    /// `WITH CHECK OPTION` is the option `check_option`.
    pub options: Vec<NamedOption>,
    pub query: Box<Query>,
}

/// An option of a sequence. The parser has refused repeated ones.
#[derive(Clone, Debug, PartialEq)]
pub enum SequenceOption {
    As(TypeName),
    Increment(i64),
    MinValue(Option<i64>),
    MaxValue(Option<i64>),
    Start(i64),
    Restart(Option<i64>),
    Cache(i64),
    Cycle(bool),
    /// A table and its column, or `NONE`.
    OwnedBy(Option<(Name, String)>),
    /// `SEQUENCE NAME`, of an identity column.
    Name(Name),
}

#[derive(Clone, Debug, PartialEq)]
pub enum AlterAction {
    Rename(String),
    SetSchema(String),
    SetLocality(Locality),
    ConfigureZone(ZoneConfig),
    /// For an index it has no bound.
    AttachPartition(Name, Option<PartitionBound>),
    DetachPartition(Name),
    Owner(super::RoleName),
    SetOptions(Vec<NamedOption>),
    ResetOptions(Vec<NamedOption>),
    AddColumn {
        column: Box<ColumnDef>,
        constraints: Vec<Constraint>,
        if_not_exists: bool,
    },
    DropColumn {
        name: String,
        if_exists: bool,
        cascade: bool,
    },
    RenameColumn {
        from: String,
        to: String,
    },
    AlterColumn {
        name: String,
        action: ColumnAction,
    },
    AddConstraint(Constraint),
    DropConstraint {
        name: String,
        if_exists: bool,
        cascade: bool,
    },
    RenameConstraint {
        from: String,
        to: String,
    },
    AlterConstraint {
        name: String,
        deferral: Deferral,
    },
    ValidateConstraint(String),
    Sequence(Vec<SequenceOption>),
    Function(Vec<FunctionOption>),
    /// `COMMENT ON` a routine.
    Comment(Option<String>),
    /// Without a name, it is for all triggers; with `includes_keys`, also for those of foreign keys.
    SetTriggers {
        name: Option<String>,
        includes_keys: bool,
        mode: TriggerMode,
    },
    EnableRowSecurity(bool),
    ForceRowSecurity(bool),
    /// Advice on storage that has no effect, such as `SET LOGGED`. It may name an index.
    Tune(Option<String>),
    /// The label goes before or after `neighbor`, or else at the end.
    AddLabel {
        label: String,
        if_not_exists: bool,
        neighbor: Option<String>,
        before: bool,
    },
    RenameLabel {
        from: String,
        to: String,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub enum ColumnAction {
    SetType {
        ty: Box<TypeName>,
        collation: Option<Name>,
        using: Option<Expr>,
    },
    /// `None` is `DROP DEFAULT`.
    SetDefault(Option<Expr>),
    SetNotNull(bool),
    /// `SET NOT VISIBLE` or `SET VISIBLE`.
    SetHidden(bool),
    /// Advice that has no effect, such as `SET STATISTICS`.
    Tune,
    AddIdentity(Identity),
    SetIdentity {
        always: Option<bool>,
        options: Vec<SequenceOption>,
    },
    DropIdentity {
        if_exists: bool,
    },
    DropExpression {
        if_exists: bool,
    },
}
