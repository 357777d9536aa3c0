//! The error of every SQL crate, with the fields of PostgreSQL's `ErrorResponse`.

use std::fmt;
use std::ops::{Deref, DerefMut};

/// The result of anything that a statement does.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Returns an error with the named [`SqlState`] and a formatted message.
#[macro_export]
macro_rules! bail {
    ($($arguments:tt)+) => { return Err($crate::error!($($arguments)+)) };
}

/// Makes an error: `error!(UNDEFINED_TABLE, "relation \"{name}\" does not exist")`.
#[macro_export]
macro_rules! error {
    ($state:ident, $($message:tt)+) => {
        $crate::Error::formatted($crate::SqlState::$state, format_args!($($message)+))
    };
}

/// An error or a notice. It is boxed to keep results small, and dereferences to its [`ErrorFields`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(Box<ErrorFields>);

/// What a client is told about an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorFields {
    /// The code by which programs recognize the error.
    pub state: SqlState,
    /// One line, without a full stop.
    pub message: String,
    /// The place in the statement's text, in characters, counted from 1.
    pub position: Option<u32>,
    /// Further facts, in sentences.
    pub detail: Option<String>,
    /// What to do next.
    pub hint: Option<String>,
    /// What was being done, such as the line of a `COPY`.
    pub context: Option<String>,
    /// The schema of the object concerned.
    pub schema: Option<String>,
    /// The table concerned.
    pub table: Option<String>,
    /// The column concerned.
    pub column: Option<String>,
    /// The violated constraint.
    pub constraint: Option<String>,
    /// The type concerned.
    pub data_type: Option<String>,
    /// The name of PostgreSQL's function that reports this error, where drivers look for it.
    pub routine: Option<&'static str>,
}

impl Error {
    /// An error with only a code and a message.
    #[cold]
    pub fn new(state: SqlState, message: impl Into<String>) -> Error {
        Error(Box::new(ErrorFields {
            state,
            message: message.into(),
            position: None,
            detail: None,
            hint: None,
            context: None,
            schema: None,
            table: None,
            column: None,
            constraint: None,
            data_type: None,
            routine: None,
        }))
    }

    /// The function behind [`error!`].
    #[cold]
    pub fn formatted(state: SqlState, message: fmt::Arguments) -> Error {
        Error::new(state, fmt::format(message))
    }

    /// 0A000: "`what` is not supported".
    pub fn unsupported(what: impl fmt::Display) -> Error {
        error!(FEATURE_NOT_SUPPORTED, "{what} is not supported")
    }

    /// XX000: a violated invariant, which fails only the statement.
    pub fn internal(message: impl Into<String>) -> Error {
        Error::new(SqlState::INTERNAL_ERROR, message)
    }

    /// Sets the position, unless the error has one or `position` is 0.
    pub fn at(mut self, position: u32) -> Error {
        self.position = self.position.or((position > 0).then_some(position));
        self
    }

    /// The size of its texts.
    pub fn text_bytes(&self) -> usize {
        let parts =
            [&self.detail, &self.hint, &self.context, &self.schema, &self.table, &self.column, &self.constraint];
        self.message.len() + parts.into_iter().chain([&self.data_type]).flatten().map(String::len).sum::<usize>()
    }

    /// Sets [`ErrorFields::detail`].
    pub fn with_detail(mut self, detail: impl Into<String>) -> Error {
        self.detail = Some(detail.into());
        self
    }

    /// Sets [`ErrorFields::hint`].
    pub fn with_hint(mut self, hint: impl Into<String>) -> Error {
        self.hint = Some(hint.into());
        self
    }

    /// Sets [`ErrorFields::context`].
    pub fn with_context(mut self, context: impl Into<String>) -> Error {
        self.context = Some(context.into());
        self
    }

    /// Adds a line to [`ErrorFields::context`], for a caller of the code that has failed.
    pub fn called_from(mut self, caller: impl fmt::Display) -> Error {
        const CONTEXT_BYTES_MAX: usize = 64 << 10;
        self.context = Some(match self.context.take() {
            Some(inner) if inner.len() > CONTEXT_BYTES_MAX => inner,
            Some(inner) => format!("{inner}\n{caller}"),
            None => caller.to_string(),
        });
        self
    }

    /// Sets [`ErrorFields::schema`].
    pub fn with_schema(mut self, schema: impl Into<String>) -> Error {
        self.schema = Some(schema.into());
        self
    }

    /// Sets [`ErrorFields::table`].
    pub fn with_table(mut self, table: impl Into<String>) -> Error {
        self.table = Some(table.into());
        self
    }

    /// Sets [`ErrorFields::column`].
    pub fn with_column(mut self, column: impl Into<String>) -> Error {
        self.column = Some(column.into());
        self
    }

    /// Sets [`ErrorFields::constraint`].
    pub fn with_constraint(mut self, constraint: impl Into<String>) -> Error {
        self.constraint = Some(constraint.into());
        self
    }
}

impl Deref for Error {
    type Target = ErrorFields;

    fn deref(&self) -> &ErrorFields {
        &self.0
    }
}

impl DerefMut for Error {
    fn deref_mut(&mut self) -> &mut ErrorFields {
        &mut self.0
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}: {}", self.state.code(), self.message)
    }
}

impl std::error::Error for Error {}

/// A SQLSTATE. The constants have PostgreSQL's condition names.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct SqlState([u8; 5]);

impl SqlState {
    /// The five characters.
    pub fn code(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }

    /// The code, unless it is a warning or stored code has invented it.
    pub fn known_code(self) -> Option<&'static str> {
        include_str!("conditions.txt").lines().filter_map(|line| line.get(..5)).find(|code| *code == self.code())
    }

    /// The state with this code, which stored code may invent: five digits or capital letters.
    pub fn from_code(code: &str) -> Option<SqlState> {
        let is_valid = code.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
        code.as_bytes().try_into().ok().filter(|_| is_valid).map(SqlState)
    }

    /// The states that PL/pgSQL knows by this name.
    pub fn named(name: &str) -> impl Iterator<Item = SqlState> {
        let conditions = include_str!("conditions.txt").lines().filter_map(|line| line.split_once(' '));
        conditions.filter(move |(_, known)| *known == name).filter_map(|(code, _)| SqlState::from_code(code))
    }

    /// Whether this is the other state, or the name of its class.
    pub fn covers(self, other: SqlState) -> bool {
        self == other || self.0[2..] == *b"000" && self.0[..2] == other.0[..2]
    }
}

impl fmt::Debug for SqlState {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(self.code())
    }
}

macro_rules! states {
    ($($code:literal $name:ident)+) => {
        impl SqlState {
            $(#[doc = $code] pub const $name: SqlState = SqlState(*$code.as_bytes().first_chunk().unwrap());)+
        }
    };
}

states! {
    "00000" SUCCESSFUL_COMPLETION
    "01000" WARNING
    "01006" PRIVILEGE_NOT_REVOKED
    "01007" PRIVILEGE_NOT_GRANTED
    "08000" CONNECTION_EXCEPTION
    "08003" CONNECTION_DOES_NOT_EXIST
    "08006" CONNECTION_FAILURE
    "08007" TRANSACTION_RESOLUTION_UNKNOWN
    "08P01" PROTOCOL_VIOLATION
    "0A000" FEATURE_NOT_SUPPORTED
    "0LP01" INVALID_GRANT_OPERATION
    "0Z002" STACKED_DIAGNOSTICS_ACCESSED_WITHOUT_ACTIVE_HANDLER
    "20000" CASE_NOT_FOUND
    "21000" CARDINALITY_VIOLATION
    "22000" DATA_EXCEPTION
    "22001" STRING_DATA_RIGHT_TRUNCATION
    "22003" NUMERIC_VALUE_OUT_OF_RANGE
    "22004" NULL_VALUE_NOT_ALLOWED
    "22005" ERROR_IN_ASSIGNMENT
    "22007" INVALID_DATETIME_FORMAT
    "22008" DATETIME_FIELD_OVERFLOW
    "22009" INVALID_TIME_ZONE_DISPLACEMENT_VALUE
    "2200C" INVALID_USE_OF_ESCAPE_CHARACTER
    "2200H" SEQUENCE_GENERATOR_LIMIT_EXCEEDED
    "2200F" ZERO_LENGTH_CHARACTER_STRING
    "22011" SUBSTRING_ERROR
    "22012" DIVISION_BY_ZERO
    "22013" INVALID_PRECEDING_OR_FOLLOWING_SIZE
    "22014" INVALID_ARGUMENT_FOR_NTILE
    "22015" INTERVAL_FIELD_OVERFLOW
    "22016" INVALID_ARGUMENT_FOR_NTH_VALUE
    "2201B" INVALID_REGULAR_EXPRESSION
    "2201E" INVALID_ARGUMENT_FOR_LOG
    "2201F" INVALID_ARGUMENT_FOR_POWER_FUNCTION
    "2201G" INVALID_ARGUMENT_FOR_WIDTH_BUCKET_FUNCTION
    "2201W" INVALID_ROW_COUNT_IN_LIMIT_CLAUSE
    "2201X" INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE
    "22021" CHARACTER_NOT_IN_REPERTOIRE
    "22023" INVALID_PARAMETER_VALUE
    "22025" INVALID_ESCAPE_SEQUENCE
    "22026" STRING_DATA_LENGTH_MISMATCH
    "2202E" ARRAY_SUBSCRIPT_ERROR
    "22033" INVALID_SQL_JSON_SUBSCRIPT
    "22036" NON_NUMERIC_SQL_JSON_ITEM
    "22038" SINGLETON_SQL_JSON_ITEM_REQUIRED
    "22039" SQL_JSON_ARRAY_NOT_FOUND
    "2203A" SQL_JSON_MEMBER_NOT_FOUND
    "2203B" SQL_JSON_NUMBER_NOT_FOUND
    "2203C" SQL_JSON_OBJECT_NOT_FOUND
    "22P02" INVALID_TEXT_REPRESENTATION
    "22P03" INVALID_BINARY_REPRESENTATION
    "22P04" BAD_COPY_FILE_FORMAT
    "22P05" UNTRANSLATABLE_CHARACTER
    "23001" RESTRICT_VIOLATION
    "23502" NOT_NULL_VIOLATION
    "23503" FOREIGN_KEY_VIOLATION
    "23505" UNIQUE_VIOLATION
    "23514" CHECK_VIOLATION
    "23P01" EXCLUSION_VIOLATION
    "24000" INVALID_CURSOR_STATE
    "25000" INVALID_TRANSACTION_STATE
    "25001" ACTIVE_SQL_TRANSACTION
    "25006" READ_ONLY_SQL_TRANSACTION
    "25P01" NO_ACTIVE_SQL_TRANSACTION
    "25P02" IN_FAILED_SQL_TRANSACTION
    "25P03" IDLE_IN_TRANSACTION_SESSION_TIMEOUT
    "26000" INVALID_SQL_STATEMENT_NAME
    "27000" TRIGGERED_DATA_CHANGE_VIOLATION
    "28000" INVALID_AUTHORIZATION_SPECIFICATION
    "28P01" INVALID_PASSWORD
    "2BP01" DEPENDENT_OBJECTS_STILL_EXIST
    "2D000" INVALID_TRANSACTION_TERMINATION
    "2F005" FUNCTION_EXECUTED_NO_RETURN_STATEMENT
    "34000" INVALID_CURSOR_NAME
    "39000" EXTERNAL_ROUTINE_INVOCATION_EXCEPTION
    "3B001" INVALID_SAVEPOINT_SPECIFICATION
    "3D000" INVALID_CATALOG_NAME
    "3F000" INVALID_SCHEMA_NAME
    "40001" SERIALIZATION_FAILURE
    "40003" STATEMENT_COMPLETION_UNKNOWN
    "40P01" DEADLOCK_DETECTED
    "42501" INSUFFICIENT_PRIVILEGE
    "42601" SYNTAX_ERROR
    "42602" INVALID_NAME
    "42611" INVALID_COLUMN_DEFINITION
    "42622" NAME_TOO_LONG
    "42701" DUPLICATE_COLUMN
    "42702" AMBIGUOUS_COLUMN
    "42703" UNDEFINED_COLUMN
    "42704" UNDEFINED_OBJECT
    "42710" DUPLICATE_OBJECT
    "42712" DUPLICATE_ALIAS
    "42723" DUPLICATE_FUNCTION
    "42725" AMBIGUOUS_FUNCTION
    "42803" GROUPING_ERROR
    "42804" DATATYPE_MISMATCH
    "42809" WRONG_OBJECT_TYPE
    "42830" INVALID_FOREIGN_KEY
    "42846" CANNOT_COERCE
    "42883" UNDEFINED_FUNCTION
    "428C9" GENERATED_ALWAYS
    "42939" RESERVED_NAME
    "42P01" UNDEFINED_TABLE
    "42P02" UNDEFINED_PARAMETER
    "42P03" DUPLICATE_CURSOR
    "42P04" DUPLICATE_DATABASE
    "42P05" DUPLICATE_PREPARED_STATEMENT
    "42P06" DUPLICATE_SCHEMA
    "42P07" DUPLICATE_TABLE
    "42P08" AMBIGUOUS_PARAMETER
    "42P09" AMBIGUOUS_ALIAS
    "42P10" INVALID_COLUMN_REFERENCE
    "42P11" INVALID_CURSOR_DEFINITION
    "42P13" INVALID_FUNCTION_DEFINITION
    "42P16" INVALID_TABLE_DEFINITION
    "42P17" INVALID_OBJECT_DEFINITION
    "42P18" INDETERMINATE_DATATYPE
    "42P19" INVALID_RECURSION
    "42P20" WINDOWING_ERROR
    "42P21" COLLATION_MISMATCH
    "42P22" INDETERMINATE_COLLATION
    "44000" WITH_CHECK_OPTION_VIOLATION
    "53000" INSUFFICIENT_RESOURCES
    "53100" DISK_FULL
    "53200" OUT_OF_MEMORY
    "53300" TOO_MANY_CONNECTIONS
    "53400" CONFIGURATION_LIMIT_EXCEEDED
    "54000" PROGRAM_LIMIT_EXCEEDED
    "54001" STATEMENT_TOO_COMPLEX
    "54011" TOO_MANY_COLUMNS
    "54023" TOO_MANY_ARGUMENTS
    "55000" OBJECT_NOT_IN_PREREQUISITE_STATE
    "55006" OBJECT_IN_USE
    "55P02" CANT_CHANGE_RUNTIME_PARAM
    "55P03" LOCK_NOT_AVAILABLE
    "55P04" UNSAFE_NEW_ENUM_VALUE_USAGE
    "57014" QUERY_CANCELED
    "57P01" ADMIN_SHUTDOWN
    "57P03" CANNOT_CONNECT_NOW
    "57P04" DATABASE_DROPPED
    "57P05" IDLE_SESSION_TIMEOUT
    "58000" SYSTEM_ERROR
    "58030" IO_ERROR
    "72000" SNAPSHOT_TOO_OLD
    "P0001" RAISE_EXCEPTION
    "P0002" NO_DATA_FOUND
    "P0003" TOO_MANY_ROWS
    "P0004" ASSERT_FAILURE
    "XX000" INTERNAL_ERROR
    "XX001" DATA_CORRUPTED
    "XX002" INDEX_CORRUPTED
}
