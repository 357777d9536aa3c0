//! The reasons for refusing a command, in Redis' words where Redis has the same error.

use std::borrow::Cow;

use lc_core::Fault;
use lc_crdt::RowError;
use lc_policy::{Placement, Table};

/// A refused command. Nothing of it was done.
#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub enum Error {
    /// The key holds another type.
    #[error("Operation against a key holding the wrong kind of value")]
    WrongType,
    /// Arguments in the wrong shape.
    #[error("syntax error")]
    Syntax,
    /// Text that should be a whole number of 64 bits.
    #[error("value is not an integer or out of range")]
    NotInteger,
    /// Text that should be a float.
    #[error("value is not a valid float")]
    NotFloat,
    /// Too many or too few arguments.
    #[error("wrong number of arguments for '{0}' command")]
    Arity(Cow<'static, str>),
    /// A command that is not offered, whether Redis has it or not.
    #[error("{0}")]
    NotOffered(String),
    /// An error of the caller, described by the text.
    #[error("{0}")]
    Caller(Cow<'static, str>),
    /// An error that a script has raised or returned: its code, and the text.
    #[error("{0}")]
    Raised(String),
    /// A key, field, value or transaction above its limit.
    #[error("{what} of {bytes} bytes is above the limit of {max} bytes")]
    TooLarge {
        /// The kind of value.
        what: &'static str,
        /// The size, bytes.
        bytes: usize,
        /// The limit, bytes.
        max: usize,
    },
    /// A reply that is not built, because it would exceed the limit.
    #[error(
        "the reply would exceed the limit of {max} {unit}; request less at a time, with SCAN, HSCAN, SSCAN, ZSCAN, a \
            LIMIT or fewer keys"
    )]
    ReplyTooLarge {
        /// `bytes` or `elements`.
        unit: &'static str,
        /// The limit.
        max: usize,
    },
    /// The journal's disk is so far behind that no more writes are accepted for the moment. The write had no effect.
    #[error("the disk is too slow: {pending_bytes_max} bytes of writes are already waiting for it")]
    JournalFull {
        /// The limit for waiting entries, bytes.
        pending_bytes_max: usize,
    },
    /// A transaction that had an error while it was queued.
    #[error("Transaction discarded because of previous errors.")]
    ExecAbort,
    /// Not authenticated.
    #[error("Authentication required.")]
    NoAuth,
    /// Wrong user or password.
    #[error("invalid username-password pair or user is disabled.")]
    WrongPass,
    /// The user lacks a permission; with the rule.
    #[error("{0}")]
    NoPerm(String),
    /// A protocol version that is not supported.
    #[error("unsupported protocol version")]
    NoProto,
    /// The node cannot take writes now; with the reason.
    #[error("{0}")]
    Unavailable(String),
    /// The disk has no space for this write; with the reason. Reads still work.
    #[error("{0}")]
    DiskFull(String),
    /// The command has no reply yet, because the data that it needs is on its way. This value never leaves the node.
    #[error("the command is waiting for another region")]
    Later,
    /// Too few regions or zones acknowledged a write in time.
    #[error(
        "{have} of the {need} {places} that ack={ack} requires have this write after {waited_ms} ms; it is not undone and \
            replication continues, but if its table has a home, a failover can discard it (in a consensus table it \
            then has no effect, and there is nothing to replay)",
        places = if ack.starts_with("zones") { "zones" } else { "regions" }
    )]
    NoAck {
        /// Regions or zones that have the write, including the one that executed it.
        have: u16,
        /// Regions or zones that should have the write.
        need: u16,
        /// The `ack` setting.
        ack: Box<str>,
        /// The time waited, ms.
        waited_ms: u32,
    },
    /// Too few regions answered a quorum read.
    #[error("{have} of the {need} regions that quorum({need}) requires answered within {waited_ms} ms{silent}")]
    NoQuorum {
        /// Regions that answered, including the asked one.
        have: u16,
        /// Regions that should have answered.
        need: u16,
        /// The time waited, ms.
        waited_ms: u32,
        /// The regions that did not answer, as text to append to the message.
        silent: Box<str>,
    },
    /// No reachable region is known to be fresh enough.
    #[error("{0}")]
    Stale(String),
    /// Writes that the session has seen or made are missing here and in every reachable region.
    #[error("{0}")]
    Behind(String),
    /// The key does not fulfil the condition.
    #[error("{0}")]
    Conflict(String),
    /// A session token that is not valid here.
    #[error("session token: {0}")]
    Token(String),
    /// A key of a table that this region does not hold.
    #[error(
        "table {table} is stored only in {held_by}, and its placement excludes {here}; connect to a region that \
        stores it"
    )]
    Elsewhere {
        /// The table.
        table: Box<str>,
        /// The regions that hold the table.
        held_by: Box<str>,
        /// The region that was asked, followed by the residency rules that apply, if there are any.
        here: Box<str>,
    },
    /// The key's primary is unreachable, or has changed. Nothing was done.
    #[error("{0}")]
    NoHome(String),
    /// The write was forwarded, and no answer says whether it was applied.
    #[error("{0}")]
    Unknown(String),
    /// One write to keys whose primaries are in different regions.
    #[error("{0}")]
    CrossHome(String),
    /// A key in this slot belongs to another shard. Nothing was done.
    #[error("slot {0} belongs to another shard; the command was not executed, retry")]
    Moved(u16),
    /// A setting that needs a feature which does not exist yet.
    #[error("{0}")]
    NotYet(String),
    /// The rows cannot be read.
    #[error("{0}")]
    Rows(#[from] RowError),
}

impl Error {
    /// The error for a key whose table the asked region does not hold.
    pub fn elsewhere(table: &Table, here: &str) -> Error {
        Error::elsewhere_by(table, here, None)
    }

    /// Like [`Error::elsewhere`], and names a further rule that forbids the command.
    pub(crate) fn elsewhere_by(table: &Table, here: &str, rule: Option<&str>) -> Error {
        let within = table.policy.residency.within.as_ref().map(|within| format!("within={within}"));
        let rules: Vec<&str> = within.as_deref().into_iter().chain(rule).collect();
        let here = if rules.is_empty() { here.to_owned() } else { format!("{here} ({})", rules.join(", ")) };
        let held_by = match &table.policy.placement {
            Placement::Everywhere => "every region".to_owned(),
            Placement::Regions(names) => names.join(", "),
        };
        Error::Elsewhere { table: table.name.as_str().into(), held_by: held_by.into(), here: here.into() }
    }

    /// The error for a read whose records are at different version vectors.
    pub fn arriving() -> Error {
        Error::Unavailable("this region is still copying these records from another region; retry shortly".to_owned())
    }

    /// The refusal of a node that is no longer a member.
    pub fn removed_node() -> Error {
        Error::Unavailable("this node was removed from its cluster; connect to another node".to_owned())
    }

    /// A caller's error with a fixed text.
    pub fn caller(text: impl Into<Cow<'static, str>>) -> Error {
        Error::Caller(text.into())
    }

    /// Whether the command has met a key that a long write has locked. It can be executed again later.
    pub fn is_locked(&self) -> bool {
        matches!(self, Error::Rows(error) if error.is_locked())
    }

    /// Whether the command was stopped because it is long. It can be executed again on a snapshot.
    pub fn is_over_budget(&self) -> bool {
        matches!(self, Error::Rows(RowError::OverBudget))
    }

    /// The error of a script that `SCRIPT KILL` has stopped.
    pub fn script_killed() -> Error {
        Error::caller("Script killed by user with SCRIPT KILL; its writes were not applied")
    }

    /// The error code before the text in RESP.
    pub fn code(&self) -> &'static str {
        match self {
            Error::WrongType => "WRONGTYPE",
            Error::ExecAbort => "EXECABORT",
            Error::NoAuth => "NOAUTH",
            Error::WrongPass => "WRONGPASS",
            Error::NoPerm(_) => "NOPERM",
            Error::NoProto => "NOPROTO",
            Error::Unavailable(_) | Error::JournalFull { .. } => "UNAVAILABLE",
            Error::DiskFull(_) => "DISKFULL",
            Error::Later => "LATER",
            Error::NoAck { .. } => "NOACK",
            Error::NoQuorum { .. } => "NOQUORUM",
            Error::Stale(_) => "STALE",
            Error::Behind(_) => "BEHIND",
            Error::Conflict(_) => "CONFLICT",
            Error::Token(_) => "TOKEN",
            Error::NotYet(_) => "NOTYET",
            Error::NoHome(_) => "NOHOME",
            Error::Unknown(_) => "UNKNOWN",
            Error::CrossHome(_) => "CROSSHOME",
            Error::Moved(_) => "TRYAGAIN",
            Error::Elsewhere { .. } => "ELSEWHERE",
            Error::Rows(error) if error.is_temporary() => "UNAVAILABLE",
            Error::Rows(_) => "CORRUPT",
            Error::TooLarge { .. } | Error::ReplyTooLarge { .. } => "TOOLARGE",
            Error::Syntax
            | Error::NotInteger
            | Error::NotFloat
            | Error::Arity(_)
            | Error::NotOffered(_)
            | Error::Caller(_)
            | Error::Raised(_) => "ERR",
        }
    }

    /// The code and the text, as Redis clients get them.
    pub fn line(&self) -> String {
        match self {
            Error::Raised(line) => line.clone(),
            other => format!("{} {other}", other.code()),
        }
    }

    /// Whether the error comes from the node's state and not from the command, so that a retry may succeed. Such an error aborts a
    /// whole transaction or script.
    pub(crate) fn is_temporary(&self) -> bool {
        matches!(self.fault(), Fault::Unavailable | Fault::Retry | Fault::Stop)
    }

    /// This error as the outcome of a write that a failed primary may have executed. A refusal holds only for the retry,
    /// and a client that took it for the whole write would apply that twice.
    #[cold]
    #[must_use]
    pub fn after_lost_attempt(self) -> Error {
        match self {
            Error::DiskFull(_)
            | Error::JournalFull { .. }
            | Error::Unavailable(_)
            | Error::NoHome(_)
            | Error::CrossHome(_)
            | Error::Elsewhere { .. } => Error::Unknown(format!(
                "the primary failed before it answered, and the retry got {}: the write may have been applied",
                self.code()
            )),
            other => other,
        }
    }

    /// The remedy that the caller has.
    pub fn fault(&self) -> Fault {
        match self {
            Error::Unavailable(_)
            | Error::JournalFull { .. }
            | Error::DiskFull(_)
            | Error::NoAck { .. }
            | Error::Unknown(_)
            | Error::NoQuorum { .. } => Fault::Unavailable,
            Error::Later | Error::Moved(_) | Error::NoHome(_) | Error::Stale(_) | Error::Behind(_) => Fault::Retry,
            Error::Conflict(_) => Fault::Conflict,
            Error::Rows(error) if error.is_temporary() => Fault::Unavailable,
            Error::Rows(_) => Fault::Stop,
            Error::ExecAbort
            | Error::WrongType
            | Error::Syntax
            | Error::NotInteger
            | Error::NotFloat
            | Error::Arity(_)
            | Error::NotOffered(_)
            | Error::Caller(_)
            | Error::Raised(_)
            | Error::TooLarge { .. }
            | Error::ReplyTooLarge { .. }
            | Error::NoAuth
            | Error::WrongPass
            | Error::NoPerm(_)
            | Error::NoProto
            | Error::Token(_)
            | Error::Elsewhere { .. }
            | Error::CrossHome(_)
            | Error::NotYet(_) => Fault::Caller,
        }
    }
}
