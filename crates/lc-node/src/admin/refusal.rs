//! Why the control plane refused a request.

use lc_catalogue::Refused;

/// A refused request; nothing of it was done, unless its kind is `Unknown`.
#[derive(Clone, PartialEq, Debug, thiserror::Error, serde::Serialize, serde::Deserialize)]
#[error("{text}")]
pub struct Refusal {
    /// The kind, from which the HTTP API derives its status code.
    pub kind: RefusalKind,
    /// The reason, and the remedy if there is one.
    pub text: String,
}

/// Kinds of refusals, as the HTTP API distinguishes them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub enum RefusalKind {
    /// The request is wrong and stays wrong.
    Invalid,
    /// The named item does not exist.
    NotFound,
    /// The named table is not declared.
    NoSuchTable,
    /// The item to create exists already.
    Exists,
    /// Another change came first, or something stands in the way.
    Conflict,
    /// A repair is running.
    UnderWay,
    /// A state transfer from another region is running.
    CatchingUp,
    /// The named region cannot be reached.
    Unreachable,
    /// A one-time token that was used or has expired.
    Token,
    /// A policy that cannot keep its promise.
    Policy,
    /// A policy that is not implemented yet.
    NotYet,
    /// This node cannot do it, but another may.
    NotOffered,
    /// No majority of nodes can be reached; nothing was done.
    Unavailable,
    /// The change may or may not have been made.
    Unknown,
}

impl Refusal {
    pub(crate) fn new(kind: RefusalKind, text: impl Into<String>) -> Refusal {
        Refusal { kind, text: text.into() }
    }

    pub(crate) fn invalid(reason: impl ToString) -> Refusal {
        Refusal::new(RefusalKind::Invalid, reason.to_string())
    }

    pub(crate) fn not_found(text: impl Into<String>) -> Refusal {
        Refusal::new(RefusalKind::NotFound, text)
    }

    pub(crate) fn conflict(text: impl Into<String>) -> Refusal {
        Refusal::new(RefusalKind::Conflict, text)
    }

    pub(crate) fn unavailable(reason: impl ToString) -> Refusal {
        Refusal::new(RefusalKind::Unavailable, reason.to_string())
    }

    /// Whether a later retry is of no use.
    pub(crate) fn is_final(&self) -> bool {
        !matches!(self.kind, RefusalKind::Unavailable | RefusalKind::Unknown | RefusalKind::Unreachable)
    }

    pub(crate) fn of_group(error: lc_raft::Error) -> Refusal {
        let kind = match &error {
            lc_raft::Error::OutcomeUnknown { .. } => RefusalKind::Unknown,
            lc_raft::Error::TooLarge { .. } | lc_raft::Error::Refused { .. } => RefusalKind::Invalid,
            _ => RefusalKind::Unavailable,
        };
        Refusal::new(kind, format!("catalogue: {error}; tables continue to serve requests with their current dials"))
    }

    pub(crate) fn of_catalogue(refused: Refused) -> Refusal {
        let kind = match &refused {
            Refused::NotFounded | Refused::Newer { .. } | Refused::Splitting => RefusalKind::Unavailable,
            Refused::NoSuchTable { .. } => RefusalKind::NoSuchTable,
            Refused::TableExists { .. }
            | Refused::NodeTaken { .. }
            | Refused::AddressTaken { .. }
            | Refused::InvitationExists { .. } => RefusalKind::Exists,
            Refused::NoSuchNode { .. } | Refused::NoSuchRegion { .. } => RefusalKind::NotFound,
            Refused::Founded { .. }
            | Refused::TableChanged { .. }
            | Refused::NeedsCollapse { .. }
            | Refused::KeyChanged { .. }
            | Refused::Preparing { .. }
            | Refused::NotPrepared { .. }
            | Refused::TableInTheWay { .. }
            | Refused::ZoneInTheWay { .. }
            | Refused::Reserved { .. }
            | Refused::Last { .. }
            | Refused::InvitationSpent { .. }
            | Refused::Routing { is_conflict: true, .. }
            | Refused::TwoDirectories { .. } => RefusalKind::Conflict,
            Refused::NoInvitation
            | Refused::InvitationExpired { .. }
            | Refused::InvitationRevoked
            | Refused::InvitationUsed { .. } => RefusalKind::Token,
            Refused::Policy { not_yet: true, .. } => RefusalKind::NotYet,
            Refused::Policy { .. } => RefusalKind::Policy,
            _ => RefusalKind::Invalid,
        };
        Refusal::new(kind, refused.to_string())
    }
}

impl From<lc_policy::Refusal> for Refusal {
    fn from(refusal: lc_policy::Refusal) -> Refusal {
        let kind = match refusal.why {
            lc_policy::Why::NotYet => RefusalKind::NotYet,
            lc_policy::Why::Contradiction => RefusalKind::Policy,
        };
        Refusal::new(kind, refusal.to_string())
    }
}
