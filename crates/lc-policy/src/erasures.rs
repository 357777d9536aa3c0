//! The hidden keys that an erasure uses, and the hidden keys that it removes with a record.

use crate::global_copies::{GLOBAL_COPIES_TABLE, global_copy_key, owner_key};
use crate::tables::{stranded_key, without_mark};

/// The name of the list that every region has. It lists the erased keys that have a global copy.
pub const GLOBAL_ERASURE_LIST: &str = GLOBAL_COPIES_TABLE;

/// The key of the hash whose fields name the tables that have a list of erased keys, dropped ones too. Every region
/// has it.
pub const ERASURE_INDEX_KEY: &[u8] = b"\0erased tables\0stranded\0\0global\0";

/// The key of the hash that lists a table's erased keys. It ends like [`stranded_key`], because the same rules apply:
/// it follows the table's placement, every holder may write it, and no failover discards its writes.
pub fn erasure_list_key(table: &str) -> Vec<u8> {
    if table == GLOBAL_ERASURE_LIST {
        return global_copy_key(&erasure_list_key(crate::DEFAULT_TABLE));
    }
    let suffix = stranded_key(crate::DEFAULT_TABLE);
    let stranded = stranded_key(table);
    [&stranded[..stranded.len() - suffix.len()], ERASED, &suffix].concat()
}

/// The client's key that a stored key belongs to: the key itself, or the record of a stored reply or a global copy.
pub fn record_key(key: &[u8]) -> &[u8] {
    without_mark(owner_key(key))
}

pub(crate) const ERASED: &[u8] = b"\0erased";

#[cfg(test)]
mod tests {
    use lc_core::{Dot, Level, ReplicaId};

    use super::{ERASURE_INDEX_KEY, GLOBAL_ERASURE_LIST, erasure_list_key, record_key};
    use crate::{DiscardedRange, Homes, KeyClass, Policy, Primary, Table, Tables, mark_of, table_of};

    #[test]
    fn the_global_lists_do_not_depend_on_the_primary_of_the_default_table() {
        let policy = Policy::from_words([("writers", "home(oslo)")]).unwrap();
        let table = Table { name: "default".to_owned(), version: 1, policy, placement_version: 0, target: None };
        let range = DiscardedRange { replica: ReplicaId(1), after: 4, upto: 9 };
        let homes = Homes { discards: [(table.name.clone(), vec![range])].into(), ..Homes::default() };
        let at = |level| Tables::new(1, vec![table.clone()]).with_homes(homes.clone()).at_level(level);
        let (tables, late) = (at(Level::LIFECYCLE), Dot::new(ReplicaId(1), 5));
        assert!(tables.is_discarded(b"record", late));
        for key in [erasure_list_key("default"), erasure_list_key(GLOBAL_ERASURE_LIST), ERASURE_INDEX_KEY.to_vec()] {
            assert!(!tables.is_discarded(&key, late), "{}", key.escape_ascii());
            assert_eq!(tables.primary(&key), Ok(Primary::Anybody), "{}", key.escape_ascii());
        }
        assert!(at(Level::CONSENSUS).is_discarded(&erasure_list_key(GLOBAL_ERASURE_LIST), late));
    }

    #[test]
    fn the_list_is_hidden_in_its_table_and_a_stored_reply_belongs_to_its_record() {
        assert_eq!(erasure_list_key("users"), b"users:\0erased\0stranded\0");
        assert!(!KeyClass::of(&erasure_list_key("users")).is_client_data());
        assert!(table_of(&erasure_list_key("default")).is_empty());
        assert!(KeyClass::of(ERASURE_INDEX_KEY).is_global() && crate::slot_of(ERASURE_INDEX_KEY).is_none());
        assert_eq!(record_key(&mark_of(b"users:7", b"request")), b"users:7");
    }
}
