//! The classes of stored keys, and the rules that apply to each.
//!
//! Internal keys share the key space with clients' records. No rule here has a wildcard arm, so a new class does not
//! compile until it has an answer for each.

use self::KeyClass::{
    CopyStatus, ErasureList, ForwardedReply, Functions, GlobalCopy, GlobalErasureList, Locks, Record, RequestId, Sql,
    StrandedWrites,
};
use crate::erasures::ERASED;
use crate::global_copies::{STATUS, is_global_copy, owner_key};
use crate::tables::{LOCKS, STRANDED, without_mark};
use crate::{FUNCTIONS_KEY, SqlKey, id_of_mark};

/// What a stored key holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyClass {
    /// A client's record.
    Record,
    /// The function libraries: [`FUNCTIONS_KEY`].
    Functions,
    /// The stored reply to a request with a client's id: [`crate::mark_of`].
    RequestId,
    /// The stored reply to a forwarded write: [`crate::mark_of_question`].
    ForwardedReply,
    /// A table's stranded writes: [`crate::stranded_key`].
    StrandedWrites,
    /// A table's erased keys, or the tombstone of an erased request id: [`crate::erasure_list_key`].
    ErasureList,
    /// The locks on a table's keys: [`crate::Table::locks_key`].
    Locks,
    /// A record's global fields: [`crate::global_copy_key`].
    GlobalCopy,
    /// The progress of copying a table's global fields: [`crate::Table::copy_status_key`].
    CopyStatus,
    /// The list [`crate::GLOBAL_ERASURE_LIST`], or [`crate::ERASURE_INDEX_KEY`].
    GlobalErasureList,
    /// A part of a SQL database: [`SqlKey`].
    Sql,
}

/// The form in which a key's value may quote other records. An erasure of those records must redact it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Quotes {
    /// It has no values of other records.
    Nothing,
    /// It is an encoded reply.
    Reply,
    /// It is a hash of encoded entries.
    Entries,
}

impl KeyClass {
    /// The class of a [stored key](crate::stored_key).
    #[inline]
    pub fn of(key: &[u8]) -> KeyClass {
        if key.last() == Some(&0) || key.contains(&0) { KeyClass::of_binary(key) } else { KeyClass::of_text(key) }
    }

    /// The class of a key without a zero byte.
    #[inline]
    pub(crate) fn of_text(key: &[u8]) -> KeyClass {
        if key == FUNCTIONS_KEY { Functions } else { Record }
    }

    fn of_binary(key: &[u8]) -> KeyClass {
        if SqlKey::parse(key).is_some() {
            return Sql;
        }
        if is_global_copy(key) {
            return match owner_key(key) {
                owner if owner.ends_with(STATUS) => CopyStatus,
                owner if owner.ends_with(STRANDED) => GlobalErasureList,
                _ => GlobalCopy,
            };
        }
        match key.strip_suffix(STRANDED) {
            Some(start) if start.ends_with(ERASED) => ErasureList,
            Some(_) => StrandedWrites,
            None if key.ends_with(LOCKS) => Locks,
            None if without_mark(key).len() == key.len() => Record,
            None if id_of_mark(key).is_some() => RequestId,
            None => ForwardedReply,
        }
    }

    /// `rule(KeyClass::of(key))` for hot paths. If the rule is the same for all classes whose keys need not end with a
    /// zero byte, this compiles to a test of the last byte.
    #[inline]
    pub fn test(key: &[u8], rule: impl Fn(KeyClass) -> bool) -> bool {
        let usual = rule(Record);
        let is_same = rule(Functions) == usual && rule(RequestId) == usual && rule(ForwardedReply) == usual;
        if is_same && key.last() != Some(&0) {
            debug_assert_eq!(rule(KeyClass::of(key)), usual, "a class without a suffix is missing above");
            return usual;
        }
        rule(KeyClass::of(key))
    }

    /// Whether clients' commands name, read and write the key. All other keys are internal.
    #[inline]
    pub fn is_client_data(self) -> bool {
        match self {
            Record | Functions => true,
            RequestId | ForwardedReply | StrandedWrites | ErasureList | Locks => false,
            GlobalCopy | CopyStatus | GlobalErasureList | Sql => false,
        }
    }

    /// Whether the key holds what a client has written, by any protocol.
    #[inline]
    pub fn is_user_data(self) -> bool {
        match self {
            Record | Functions | Sql => true,
            RequestId | ForwardedReply | StrandedWrites | ErasureList | Locks => false,
            GlobalCopy | CopyStatus | GlobalErasureList => false,
        }
    }

    /// Whether `KEYS` and `SCAN` can show the key. They show the functions only to a pattern that names their table.
    #[inline]
    pub fn is_listed(self) -> bool {
        match self {
            Record | Functions => true,
            RequestId | ForwardedReply | StrandedWrites | ErasureList | Locks => false,
            GlobalCopy | CopyStatus | GlobalErasureList | Sql => false,
        }
    }

    /// Whether the key count in a node's checkpoint includes the key. `DBSIZE` subtracts the functions and
    /// [table state](KeyClass::is_table_state) from that count.
    #[inline]
    pub fn is_counted(self) -> bool {
        match self {
            Record | Functions | RequestId | ForwardedReply | StrandedWrites | ErasureList | Locks => true,
            // A global copy is a part of its record.
            GlobalCopy | CopyStatus | GlobalErasureList | Sql => false,
        }
    }

    /// Whether a flush that deletes keys one by one may delete the key. A global copy is deleted with its record.
    #[inline]
    pub fn is_flushed(self) -> bool {
        match self {
            Record | RequestId => true,
            Functions | ForwardedReply | StrandedWrites | ErasureList | Locks => false,
            GlobalCopy | CopyStatus | GlobalErasureList | Sql => false,
        }
    }

    /// Whether a cache table may evict the key.
    #[inline]
    pub fn is_evicted(self) -> bool {
        match self {
            Record => true,
            Functions | RequestId | ForwardedReply | StrandedWrites | ErasureList | Locks => false,
            GlobalCopy | CopyStatus | GlobalErasureList | Sql => false,
        }
    }

    /// Whether a change of the key causes keyspace notifications.
    #[inline]
    pub fn is_notified(self) -> bool {
        match self {
            Record => true,
            Functions | RequestId | ForwardedReply | StrandedWrites | ErasureList | Locks => false,
            GlobalCopy | CopyStatus | GlobalErasureList | Sql => false,
        }
    }

    /// Whether change feeds deliver the key.
    #[inline]
    pub fn is_in_feeds(self) -> bool {
        match self {
            Record => true,
            Functions | RequestId | ForwardedReply | StrandedWrites | ErasureList | Locks => false,
            GlobalCopy | CopyStatus | GlobalErasureList | Sql => false,
        }
    }

    /// What an erasure must redact in the key. If its own [record](crate::record_key) is erased, it is deleted instead.
    #[inline]
    pub fn quotes(self) -> Quotes {
        match self {
            RequestId | ForwardedReply => Quotes::Reply,
            StrandedWrites => Quotes::Entries,
            Record | Functions | ErasureList | Locks | GlobalCopy | CopyStatus | GlobalErasureList | Sql => {
                Quotes::Nothing
            }
        }
    }

    /// Whether the key belongs to the shard of its [record](crate::record_key). Otherwise every shard has its own.
    #[inline]
    pub fn has_slot(self) -> bool {
        match self {
            Record | RequestId | ForwardedReply | GlobalCopy | Sql => true,
            Functions | StrandedWrites | ErasureList | Locks | CopyStatus | GlobalErasureList => false,
        }
    }

    /// Whether every region stores the key, whatever the placement of the table in its name.
    #[inline]
    pub fn is_global(self) -> bool {
        match self {
            GlobalCopy | CopyStatus | GlobalErasureList => true,
            Record | Functions | RequestId | ForwardedReply | StrandedWrites | ErasureList | Locks | Sql => false,
        }
    }

    /// Whether the key describes its table as a whole. It has no primary: every region of the table may write it.
    #[inline]
    pub fn is_table_state(self) -> bool {
        match self {
            StrandedWrites | ErasureList | Locks | GlobalErasureList => true,
            Record | Functions | RequestId | ForwardedReply | GlobalCopy | CopyStatus | Sql => false,
        }
    }

    /// Whether the table's `merge` dial applies to the key.
    #[inline]
    pub fn follows_merge_dial(self) -> bool {
        match self {
            Record | Functions | RequestId | ForwardedReply | GlobalCopy | CopyStatus => true,
            StrandedWrites | ErasureList | Locks | GlobalErasureList | Sql => false,
        }
    }

    /// Whether a write of the key is kept when a failover discards the other writes of its node.
    #[inline]
    pub fn survives_failover(self) -> bool {
        match self {
            StrandedWrites | ErasureList | GlobalErasureList => true,
            Record | Functions | RequestId | ForwardedReply | Locks | GlobalCopy | CopyStatus | Sql => false,
        }
    }

    /// Whether a deletion may also write the key while the disk is full.
    #[inline]
    pub fn may_accompany_deletion(self) -> bool {
        match self {
            RequestId | ForwardedReply | Locks | GlobalCopy | CopyStatus | GlobalErasureList => true,
            Record | Functions | StrandedWrites | ErasureList | Sql => false,
        }
    }

    /// Whether the key may be written by itself while the disk is nearly full: an erasure cannot finish without it.
    #[inline]
    pub fn may_use_reserve(self) -> bool {
        match self {
            ErasureList | GlobalErasureList => true,
            Record | Functions | RequestId | ForwardedReply | StrandedWrites | Locks | GlobalCopy | CopyStatus
            | Sql => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::KeyClass;
    use crate::{
        ERASURE_INDEX_KEY, FUNCTIONS_KEY, GLOBAL_ERASURE_LIST, Policy, Table, erasure_list_key, global_copy_key,
        mark_of, mark_of_question, stranded_key,
    };

    #[test]
    fn each_key_has_the_class_of_the_function_that_made_it() {
        for name in ["default", "users"] {
            let policy = Policy::default();
            let table = Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None };
            let keys = [
                (Vec::new(), KeyClass::Record),
                (b"users:\0binary\0".to_vec(), KeyClass::Record),
                (FUNCTIONS_KEY.to_vec(), KeyClass::Functions),
                (mark_of(FUNCTIONS_KEY, b"id"), KeyClass::RequestId),
                (mark_of(b"users:7", b"a\0global\0"), KeyClass::RequestId),
                (mark_of_question(b"users:7", 7, 1), KeyClass::ForwardedReply),
                (mark_of_question(b"users:7", 7, 256), KeyClass::ForwardedReply),
                (stranded_key(name), KeyClass::StrandedWrites),
                (erasure_list_key(name), KeyClass::ErasureList),
                (table.locks_key(), KeyClass::Locks),
                (global_copy_key(b"users:7"), KeyClass::GlobalCopy),
                (table.copy_status_key(), KeyClass::CopyStatus),
                (erasure_list_key(GLOBAL_ERASURE_LIST), KeyClass::GlobalErasureList),
                (ERASURE_INDEX_KEY.to_vec(), KeyClass::GlobalErasureList),
            ];
            for (key, class) in keys {
                assert_eq!(KeyClass::of(&key), class, "{}", key.escape_ascii());
                assert!(KeyClass::test(&key, |found| found == class), "{}", key.escape_ascii());
            }
        }
    }
}
