//! Which tables an edge may hold, from a node's `INFO tables`.

use std::collections::BTreeMap;

use lc_policy::{DEFAULT_TABLE, partition_of, table_of, tagged_table_of};

/// What the edge may do with the keys of one table. The default allows nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Rule {
    pub may_cache: bool,
    pub may_write_behind: bool,
    /// Whether the table's placement names regions.
    pub is_restricted: bool,
    hash_tags: bool,
}

/// The rules of all tables.
#[derive(Default)]
pub(crate) struct Tables {
    default: Rule,
    declared: BTreeMap<Vec<u8>, Rule>,
    has_partitions: bool,
}

impl Tables {
    /// `counts_as` is the region whose restricted tables the edge may hold. `node_region` is that of its node.
    pub(crate) fn parse(info: &str, counts_as: Option<&str>, node_region: &str) -> Tables {
        let mut tables = Tables::default();
        for (_, fields) in info.lines().filter_map(|line| line.split_once(':')).filter(|(_, rest)| rest.contains('=')) {
            let field = |name: &str| {
                fields.split(',').find_map(|field| field.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
            };
            let is_restricted = field("regions") != "*";
            let is_held_in = |region| !is_restricted || field("regions").split('|').any(|it| Some(it) == region);
            // A node that fetches a table from another region sends no invalidations for it.
            let may_cache = is_held_in(counts_as)
                && is_held_in(Some(node_region))
                && matches!(field("read"), "eventual" | "causal" | "session");
            let rule = Rule {
                may_cache,
                // Any other table promises more for an acknowledged write than one disk at an edge can keep.
                may_write_behind: may_cache && field("primary") == "0" && field("ack") == "local",
                is_restricted,
                hash_tags: field("hash_tags") == "1",
            };
            tables.has_partitions |= field("name").contains(':');
            match field("name") {
                DEFAULT_TABLE => tables.default = rule,
                name => drop(tables.declared.insert(name.as_bytes().to_vec(), rule)),
            }
        }
        tables
    }

    pub(crate) fn of_key(&self, key: &[u8]) -> Rule {
        let tagged = || self.declared.get(tagged_table_of(key)?).filter(|rule| rule.hash_tags);
        let partition =
            if self.has_partitions { partition_of(key).and_then(|name| self.declared.get(&name)) } else { None };
        *partition.or_else(|| self.declared.get(table_of(key))).or_else(tagged).unwrap_or(&self.default)
    }
}

#[cfg(test)]
mod tests {
    use super::Tables;

    const INFO: &str = "# Tables\r\ntables_version:7\r\n\
        table0:name=default,regions=*,primary=0,ack=local,read=session,hash_tags=0\r\n\
        table1:name=eu,regions=eu-north|eu-west,primary=0,ack=local,read=session,hash_tags=1\r\n\
        table2:name=stock,regions=*,primary=0,ack=local,read=quorum(2),hash_tags=0\r\n\
        table3:name=orders,regions=*,primary=1,ack=local,read=session,hash_tags=0\r\n";

    #[test]
    fn a_restricted_table_needs_one_of_its_regions() {
        for (counts_as, allowed) in [(None, false), (Some("eu"), false), (Some("eu-west"), true)] {
            for key in ["eu:1", "{eu}:1", "{eu:1}:cart"] {
                let rule = Tables::parse(INFO, counts_as, "eu-north").of_key(key.as_bytes());
                assert_eq!((rule.may_cache, rule.may_write_behind), (allowed, allowed), "{key} {counts_as:?}");
            }
        }
    }

    #[test]
    fn a_write_that_the_node_would_refuse_is_not_queued() {
        assert!(!Tables::parse(INFO, Some("eu-west"), "us-east").of_key(b"eu:1").may_write_behind);
    }

    #[test]
    fn a_partition_has_its_own_rule_and_fetched_replies_are_not_cached() {
        let info = "table0:name=users,regions=*,primary=0,ack=local,read=session,hash_tags=1\r\n\
            table1:name=users:eu,regions=eu-west,primary=0,ack=local,read=session,hash_tags=1\r\n";
        for counts_as in [None, Some("eu-west")] {
            let tables = Tables::parse(info, counts_as, "us-east");
            assert!(tables.of_key(b"users:us:1").may_cache && !tables.of_key(b"{users:eu}:1").may_cache);
        }
    }

    #[test]
    fn stronger_guarantees_are_left_to_the_region() {
        let tables = Tables::parse(INFO, None, "eu-north");
        assert!(tables.of_key(b"a").may_write_behind && !tables.of_key(b"stock:1").may_cache);
        assert!(tables.of_key(b"orders:1").may_cache && !tables.of_key(b"orders:1").may_write_behind);
        assert!(!Tables::default().of_key(b"a").may_cache);
    }
}
