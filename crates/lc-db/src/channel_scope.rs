//! The tables that the name of a subscription can reveal. Channel names often repeat key names, so a name is announced
//! only to regions that hold these tables.

use lc_policy::{DEFAULT_TABLE, Table, Tables};

use crate::Topic;
use crate::arguments::database;
use crate::databases::{COUNT_OF_DATABASES, prefix};

/// The restricted tables whose keys may appear in the name of a subscription.
pub fn tables_named_by<'t>(tables: &'t Tables, topic: Topic, name: &[u8]) -> Vec<&'t Table> {
    if tables.restricted().is_empty() {
        return Vec::new();
    }
    let mut names = vec![name.to_vec()];
    names.extend(keyspace_keys(name));
    let is_named = |table: &Table, name: &[u8]| match topic {
        Topic::Channel | Topic::Shard => tables.of_key(name).name == table.name,
        Topic::Pattern => may_match(tables, table, name),
    };
    let restricted = tables.restricted().iter().map(AsRef::as_ref);
    restricted.filter(|table| names.iter().any(|name| is_named(table, name))).collect()
}

/// The start of a pattern, up to its first special character.
pub(crate) fn literal_prefix(pattern: &[u8]) -> &[u8] {
    &pattern[..pattern.iter().position(|byte| b"*?[\\".contains(byte)).unwrap_or(pattern.len())]
}

/// The key in a name such as `__keyspace@0__:key`, with the prefix of each database that the name may mean.
fn keyspace_keys(name: &[u8]) -> Vec<Vec<u8>> {
    let is_keyspace = name.starts_with(b"__key") && !name.starts_with(b"__keyevent");
    let Some(colon) = name.iter().position(|byte| *byte == b':').filter(|_| is_keyspace) else { return Vec::new() };
    let (head, key) = (&name[..colon], &name[colon + 1..]);
    if is_only_stars(key) {
        return Vec::new();
    }
    let number = head.strip_prefix(b"__keyspace@").and_then(|rest| database(rest.strip_suffix(b"__")?).ok());
    let numbers = number.map_or(0..COUNT_OF_DATABASES, |number| number..number + 1);
    numbers.map(|number| [prefix(number), key].concat()).collect()
}

/// True if a pattern has text of its own and may match a key of `table`.
fn may_match(tables: &Tables, table: &Table, pattern: &[u8]) -> bool {
    let literal = literal_prefix(pattern);
    let is_selected = literal.contains(&b':') || literal.len() == pattern.len();
    if is_selected && tables.of_key(literal).name == table.name {
        return true;
    }
    if is_selected && (literal.len() == pattern.len() || !tables.spans_partitions(literal)) {
        return false;
    }
    let name = &table.name;
    let starts =
        [format!("{name}:"), format!("{{{name}}}:"), format!("{{{name}:"), format!("{{{}:", name.replace(':', "}:"))];
    let is_start =
        |start: &String| start.as_bytes().starts_with(literal) && tables.of_key(start.as_bytes()).name == table.name;
    !is_only_stars(pattern) && (table.name == DEFAULT_TABLE && !is_selected || starts.iter().any(is_start))
}

fn is_only_stars(pattern: &[u8]) -> bool {
    pattern.iter().all(|byte| *byte == b'*')
}

#[cfg(test)]
mod tests {
    use super::tables_named_by;
    use crate::Topic;
    use crate::testing::placed;

    fn named(topic: Topic, name: &str) -> String {
        let tables = placed(&[("papers", "oslo"), ("db1", "oslo")]);
        let named = tables_named_by(&tables, topic, name.as_bytes());
        named.iter().map(|table| table.name.as_str()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_channel_names_the_table_of_its_prefix_or_of_its_key() {
        for (name, tables) in [
            ("papers:anna", "papers"),
            ("papers", ""),
            ("pap*", ""),
            ("__keyspace@0__:papers:anna", "papers"),
            ("__keyspace@0__:open:1", ""),
            ("__keyspace@1__:anna", "db1"),
            ("__keyspace@2__:papers:anna", ""),
            ("__keyevent@1__:expired", ""),
        ] {
            assert_eq!([named(Topic::Channel, name), named(Topic::Shard, name)], [tables; 2], "{name}");
        }
    }

    #[test]
    fn a_pattern_over_a_partitioned_table_names_its_restricted_partitions() {
        let tables = placed(&[("users", "everywhere"), ("users:eu", "oslo")]);
        for (pattern, count) in [("users:*:anna", 1), ("users:e?:anna", 1), ("users:eu:a*", 1), ("users:us:*", 0)] {
            assert_eq!(tables_named_by(&tables, Topic::Pattern, pattern.as_bytes()).len(), count, "{pattern}");
        }
    }

    #[test]
    fn a_pattern_names_every_table_that_it_may_match() {
        for (pattern, tables) in [
            ("*", ""),
            ("news*", ""),
            ("open:*:papers", ""),
            ("papers:anna*", "papers"),
            ("pap?rs:anna", "papers"),
            ("p\\apers:anna", "papers"),
            ("*:anna", "db1 papers"),
            ("__keyspace@0__:papers:a*", "papers"),
            ("__keyspace@*__:papers:anna", "db1 papers"),
            ("__key*__:*", ""),
        ] {
            assert_eq!(named(Topic::Pattern, pattern), tables, "{pattern}");
        }
    }
}
