//! Partitions: tables with a two-segment name, such as `users:eu`. A partition has the keys of its parent table whose
//! second segment is the partition's.

use std::ops::Range;

use crate::{table_of, tagged_table_of};

/// The name of a partition's parent table; `None` if this is not the name of a partition.
pub fn parent_of(table: &str) -> Option<&str> {
    table.split_once(':').map(|(parent, _)| parent)
}

/// The name of the partition that a key belongs to if that partition is declared: `users:eu` for `users:eu:42`,
/// `{users:eu}:42` and `{users}:eu:42`.
pub fn partition_of(key: &[u8]) -> Option<Vec<u8>> {
    let segment = &key[second_segment(key)?];
    Some([tagged_table_of(key).unwrap_or(table_of(key)), b":", segment].concat())
}

/// The position of the segment that selects a key's partition. Like a table's name, it must be followed by a `:`.
pub(crate) fn second_segment(key: &[u8]) -> Option<Range<usize>> {
    let start = key.iter().position(|&byte| byte == b':')? + 1;
    let end = start + key[start..].iter().position(|&byte| byte == b':')?;
    let closes_tag = key.starts_with(b"{") && key[start..end].ends_with(b"}");
    Some(start..end - usize::from(closes_tag))
}

/// The start of a key that selects its table under any catalogue: up to its second `:`, or else its first.
pub fn table_prefix(key: &[u8]) -> &[u8] {
    let colons = key.iter().enumerate().filter(|(_, byte)| **byte == b':');
    &key[..colons.take(2).last().map_or(0, |(at, _)| at + 1)]
}

/// Whether a key's name selects a table, even if that table is not declared yet.
pub fn names_table(key: &[u8], table: &str, hash_tags: bool) -> bool {
    match parent_of(table) {
        Some(_) => partition_of(key).is_some_and(|name| name == table.as_bytes()),
        None => table_of(key) == table.as_bytes() || hash_tags && tagged_table_of(key) == Some(table.as_bytes()),
    }
}

/// The name that a key of `table` gets in `target`. Each of the two is the same parent table, or one of its partitions.
pub fn key_in_partition(key: &[u8], table: &str, target: &str) -> Vec<u8> {
    let start = table_of(key).len() + 1;
    let old = second_segment(key).filter(|_| parent_of(table).is_some());
    match (old, target.split_once(':')) {
        (Some(old), Some((_, new))) => [&key[..start], new.as_bytes(), &key[old.end..]].concat(),
        (Some(old), None) => [&key[..start - 1], &key[old.end..]].concat(),
        (None, Some((_, new))) => [&key[..start], new.as_bytes(), &key[start - 1..]].concat(),
        (None, None) => key.to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::{key_in_partition, partition_of, table_prefix};
    use crate::{Policy, Table, Tables};

    #[test]
    fn the_longest_declared_prefix_wins() {
        let table = |name: &str| {
            let policy = Policy { hash_tags: true, ..Policy::default() };
            Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None }
        };
        let tables = Tables::new(1, ["users", "users:eu", "orders"].map(table).into());
        for (key, name) in [
            ("users:eu:42", "users:eu"),
            ("users:eu:", "users:eu"),
            ("{users:eu}:42", "users:eu"),
            ("{users}:eu:42", "users:eu"),
            ("{users:eu:42}:cart", "users:eu"),
            ("users:eu", "users"),
            ("users:eu}:42", "users"),
            ("users:europe:42", "users"),
            ("orders:eu:42", "orders"),
            ("other:eu:42", "default"),
        ] {
            let key = key.as_bytes();
            assert_eq!([&tables.of_key(key).name, &tables.of_key(table_prefix(key)).name], [name; 2]);
            assert_eq!(partition_of(key).as_deref() == Some(b"users:eu".as_slice()), name == "users:eu");
        }
        assert!(tables.spans_partitions(b"users:") && tables.spans_partitions(b"users:e"));
        assert!(!tables.spans_partitions(b"users:eu:") && !tables.spans_partitions(b"orders:"));
    }

    #[test]
    fn a_moved_key_keeps_its_id_and_its_hash_tag() {
        for (key, table, target, moved) in [
            ("users:eu:42", "users:eu", "users:us", "users:us:42"),
            ("{users:eu}:42", "users:eu", "users:us", "{users:us}:42"),
            ("{users:42}:cart", "users", "users:eu", "{users:eu:42}:cart"),
            ("users:42", "users", "users:eu", "users:eu:42"),
            ("users:eu:42", "users:eu", "users", "users:42"),
        ] {
            assert_eq!(key_in_partition(key.as_bytes(), table, target), moved.as_bytes());
        }
    }
}
