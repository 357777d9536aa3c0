//! The writes of clients, and how much of them has been told to anybody.

use std::collections::BTreeMap;

use lc_db::Error;

use super::control::FAR;
use crate::clients::{Words, words};

/// A write that a client wants done, over however many attempts.
pub(super) struct Write {
    pub table: &'static str,
    pub key: String,
    /// The client's id for the request, or the set's member.
    pub name: String,
    pub kind: Kind,
    /// The highest number that anybody had been told of this key when the client first asked.
    pub least: i64,
    pub attempts: u64,
    /// True if the write cannot be retried, and its client was told that it was not applied.
    pub is_refused: bool,
    /// The number that the client was told; for a set how many members were added.
    pub acknowledged: Option<i64>,
    /// The node at which the client retries until it gets an answer, if it does.
    pub insists_at: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// An increment with an id, so that it can be repeated.
    Count,
    /// A new member of a set; whether with an id.
    Add { with_id: bool },
    /// An increment of a hash field of its own, without an id: only the nodes can keep it from running twice.
    Increment,
    /// The same in several keys, as one transaction or script.
    Transaction { keys: usize },
    /// A job for a queue.
    Push,
}

/// Everything that clients know of one key of the table whose writes several regions hold.
#[derive(Default)]
pub(super) struct Shown {
    /// The highest number that was told.
    pub highest: i64,
    /// For each number that was the reply to an increment: the write.
    pub told: BTreeMap<i64, usize>,
    /// Members whose writes were acknowledged, the oldest first.
    pub members: Vec<String>,
}

impl Write {
    pub(super) fn words(&self) -> Words {
        let Write { key, name, .. } = self;
        words(&match self.kind {
            Kind::Count => format!("WITH ID {name} INCR {key}"),
            Kind::Add { with_id: true } => format!("WITH ID {name} SADD {key} {name}"),
            Kind::Add { with_id: false } => format!("SADD {key} {name}"),
            Kind::Increment | Kind::Transaction { .. } => format!("HINCRBY {key} {name} 1"),
            Kind::Push => format!("RPUSH {key} {name}"),
        })
    }

    pub(super) fn is_repeatable(&self) -> bool {
        matches!(self.kind, Kind::Count | Kind::Add { with_id: true })
    }

    /// Whether another region has to hold it before it is acknowledged.
    pub(super) fn is_held(&self) -> bool {
        self.table == FAR
    }
}

/// True for the errors that promise a client that its write had no effect.
pub(super) fn was_not_applied(error: &Error) -> bool {
    ["NOHOME", "CROSSHOME", "DISKFULL"].contains(&error.code())
}
