//! Statements, and the parts of those that act on a session.

use super::{
    Access, AsOf, Call, DatabaseRegions, Ddl, Delete, Expr, Insert, Merge, Name, Pos, Query, RegionAction, TypeName,
    Update,
};

/// A statement. Where a name is optional, `None` stands for `ALL` or `*`.
#[derive(Clone, Debug, PartialEq)]
pub enum Statement {
    /// Also `SHOW REGIONS`, `SHOW TABLES` and the like, which read system views.
    Query(Box<Query>),
    Insert(Box<Insert>),
    Update(Box<Update>),
    Delete(Box<Delete>),
    Merge(Box<Merge>),
    Call(Box<Call>),
    /// The PL/pgSQL of a `DO`.
    Do(String),
    /// `SET TRANSACTION SNAPSHOT`.
    ImportSnapshot(String),
    /// The query of the materialized view with this oid. No text parses to it.
    ViewQuery(u32),
    Ddl(Box<Ddl>),
    Access(Box<Access>),
    Copy(Box<Copy>),
    /// `EXPLAIN ANALYZE VERBOSE` has the same options as `EXPLAIN (ANALYZE, VERBOSE)`.
    Explain {
        options: Vec<NamedOption>,
        statement: Box<Statement>,
    },
    CreateDatabase {
        name: String,
        options: Vec<NamedOption>,
        regions: DatabaseRegions,
    },
    AlterDatabaseRegions {
        name: String,
        action: RegionAction,
    },
    RestoreDatabase {
        name: String,
        time: String,
        into: String,
    },
    DropDatabase {
        name: String,
        if_exists: bool,
        force: bool,
    },
    /// `ALTER DATABASE name SET` or `RESET`; `None` is `RESET ALL`.
    AlterDatabaseSet {
        name: String,
        set: Option<Set>,
    },
    AlterDatabaseOwner {
        name: String,
        owner: super::RoleName,
    },
    Transaction(Transaction),
    Set(Set),
    /// With `session`, `SET SESSION CHARACTERISTICS AS TRANSACTION`.
    SetTransaction {
        modes: TransactionModes,
        session: bool,
    },
    /// No names means `ALL`.
    SetConstraints {
        names: Vec<Name>,
        deferred: bool,
    },
    Reset(Option<String>),
    Show(Option<String>),
    Discard(Discard),
    Lock {
        tables: Vec<Name>,
        mode: LockMode,
        nowait: bool,
    },
    /// `text` is the source of `statement`.
    Prepare {
        name: String,
        types: Vec<TypeName>,
        statement: Box<Statement>,
        text: String,
    },
    Execute {
        name: String,
        args: Vec<Expr>,
    },
    Deallocate(Option<String>),
    DeclareCursor(DeclareCursor),
    /// With `is_move`, `MOVE`.
    Fetch {
        cursor: String,
        direction: FetchDirection,
        is_move: bool,
    },
    Close(Option<String>),
    /// With `analyze_only`, `ANALYZE`. Each table may list columns. The parser has checked the options' names.
    Vacuum {
        analyze_only: bool,
        options: Vec<NamedOption>,
        tables: Vec<(Name, Vec<String>)>,
    },
    Listen(String),
    Unlisten(Option<String>),
    Notify {
        channel: String,
        payload: String,
    },
    Checkpoint,
}

impl Statement {
    /// Whether it is a query, or changes rows.
    pub fn is_preparable(&self) -> bool {
        matches!(self, Self::Query(_) | Self::Insert(_) | Self::Update(_) | Self::Delete(_) | Self::Merge(_))
    }

    /// The `AS OF SYSTEM TIME` of the query that the statement runs.
    pub fn as_of(&self) -> Option<AsOf> {
        match self {
            Statement::Query(query) | Statement::DeclareCursor(DeclareCursor { query, .. }) => query.as_of,
            Statement::Explain { statement, .. } => statement.as_of(),
            Statement::Copy(copy) => match &copy.source {
                CopySource::Statement(statement) => statement.as_of(),
                CopySource::Table { .. } => None,
            },
            _ => None,
        }
    }
}

/// An option of `COPY`, `EXPLAIN`, `VACUUM`, `CREATE DATABASE` or `WITH (fillfactor = 100)`.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedOption {
    pub name: String,
    /// A word, string, number or `*`.
    pub value: Option<String>,
    /// The names in `FORCE_QUOTE (a, b)`.
    pub columns: Vec<String>,
    pub pos: Pos,
}

impl NamedOption {
    /// The value as a Boolean, if it is one. An option without a value is true.
    pub fn as_bool(&self) -> Option<bool> {
        match self.value.as_deref().map(str::to_ascii_lowercase).as_deref() {
            None if self.columns.is_empty() => Some(true),
            Some("true" | "on" | "1") => Some(true),
            Some("false" | "off" | "0") => Some(false),
            _ => None,
        }
    }
}

/// `COPY ... FROM STDIN` or `TO STDOUT`. Options in the old syntax have their new names: `CSV` is `FORMAT csv`.
#[derive(Clone, Debug, PartialEq)]
pub struct Copy {
    pub source: CopySource,
    pub from_client: bool,
    pub options: Vec<NamedOption>,
    pub filter: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum CopySource {
    Table { name: Name, columns: Vec<String> },
    Statement(Statement),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Transaction {
    /// With `start`, `START TRANSACTION`, which has its own command tag.
    Begin {
        modes: TransactionModes,
        start: bool,
    },
    Commit {
        chain: bool,
    },
    Rollback {
        chain: bool,
    },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionModes {
    pub isolation: Option<Isolation>,
    pub read_only: Option<bool>,
    pub deferrable: Option<bool>,
    /// Implies that `read_only` is true.
    pub as_of: Option<AsOf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

/// `SET`. Here and in `SHOW` and `RESET`, special forms have the setting's name: `timezone`, `client_encoding`,
/// `search_path`, `role`, `session_authorization`, `transaction_isolation`.
#[derive(Clone, Debug, PartialEq)]
pub struct Set {
    pub name: String,
    /// Empty for `DEFAULT`.
    pub values: Vec<SetValue>,
    pub local: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum SetValue {
    /// A word or a string.
    Text(String),
    Number(String),
    /// `SET TIME ZONE INTERVAL '...'`.
    Interval(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discard {
    All,
    Plans,
    Sequences,
    Temp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockMode {
    AccessShare,
    RowShare,
    RowExclusive,
    ShareUpdateExclusive,
    Share,
    ShareRowExclusive,
    Exclusive,
    AccessExclusive,
}

#[derive(Clone, Debug, PartialEq)]
pub struct DeclareCursor {
    pub name: String,
    pub binary: bool,
    pub scroll: Option<bool>,
    pub hold: bool,
    pub query: Box<Query>,
}

/// `ALL` is `i64::MAX`, and `LAST` is `Absolute(-1)`. `Forward` and `Backward` are never negative.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchDirection {
    Forward(i64),
    Backward(i64),
    Absolute(i64),
    Relative(i64),
}
