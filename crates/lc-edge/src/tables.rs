//! Which tables an edge may hold, from a node's `INFO tables`.

use std::collections::BTreeMap;

use lc_policy::{Policy, Table, table_prefix};

use crate::Settings;

/// What the edge may do with the keys of one table. The default allows nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Rule {
    pub may_cache: bool,
    pub may_write_behind: bool,
    /// Whether the table has `read=strong`.
    pub is_strong: bool,
    /// Whether the table's placement names regions.
    pub is_restricted: bool,
}

/// The rules of all tables.
#[derive(Default)]
pub(crate) struct Tables {
    /// Only maps keys to names: the tables have no dial but `hash_tags`.
    names: lc_policy::Tables,
    rules: BTreeMap<String, Rule>,
}

impl Tables {
    /// `counts_as` is the region whose restricted tables the edge may hold. `node_region` is that of its node.
    pub(crate) fn parse(info: &str, counts_as: Option<&str>, node_region: &str, caches_strong: bool) -> Tables {
        let (mut tables, mut rules) = (Vec::new(), BTreeMap::new());
        for (_, fields) in info.lines().filter_map(|line| line.split_once(':')).filter(|(_, rest)| rest.contains('=')) {
            let field = |name: &str| {
                fields.split(',').find_map(|field| field.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
            };
            let is_restricted = field("regions") != "*";
            let is_held_in = |region| !is_restricted || field("regions").split('|').any(|it| Some(it) == region);
            let is_strong = field("read") == "strong";
            // A node that fetches a table from another region sends no invalidations for it.
            let may_cache = is_held_in(counts_as)
                && is_held_in(Some(node_region))
                && (matches!(field("read"), "eventual" | "causal" | "session") || is_strong && caches_strong);
            let rule = Rule {
                may_cache,
                // Any other table promises more for an acknowledged write than one disk at an edge can keep.
                may_write_behind: may_cache && field("primary") == "0" && field("ack") == "local",
                is_strong,
                is_restricted,
            };
            let name = field("name").to_owned();
            let policy = Policy { hash_tags: field("hash_tags") == "1", ..Policy::default() };
            rules.insert(name.clone(), rule);
            tables.push(Table { name, version: 0, policy, placement_version: 0, target: None });
        }
        Tables { names: lc_policy::Tables::new(0, tables), rules }
    }

    /// Logs the options that have no effect, because of the tables that their patterns belong to.
    pub(crate) fn log_unused_options(&self, settings: &Settings) {
        let all = ["*".to_owned()];
        for pattern in if settings.patterns.is_empty() { &all[..] } else { &settings.patterns } {
            if self.of_key(pattern.as_bytes()).is_strong && !settings.caches_strong {
                tracing::warn!(pattern, "forwarding reads of a table with read=strong; --cache-strong caches them");
            }
        }
        for pattern in settings.write_behind.iter().flat_map(|queue| &queue.patterns) {
            if !self.of_key(pattern.as_bytes()).may_write_behind {
                tracing::warn!(
                    pattern,
                    "forwarding writes; --write-behind needs an active-active table with ack=local"
                );
            }
        }
    }

    pub(crate) fn of_key(&self, key: &[u8]) -> Rule {
        // The end of a client's key may look like that of an internal key.
        self.rules.get(&self.names.of_key(table_prefix(key)).name).copied().unwrap_or_default()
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
            for key in ["eu:1", "{eu}:1", "{eu:1}:cart", "eu:1\0global\0"] {
                let rule = Tables::parse(INFO, counts_as, "eu-north", false).of_key(key.as_bytes());
                assert_eq!((rule.may_cache, rule.may_write_behind), (allowed, allowed), "{key} {counts_as:?}");
            }
        }
    }

    #[test]
    fn a_write_that_the_node_would_refuse_is_not_queued() {
        assert!(!Tables::parse(INFO, Some("eu-west"), "us-east", false).of_key(b"eu:1").may_write_behind);
    }

    #[test]
    fn a_partition_has_its_own_rule_and_fetched_replies_are_not_cached() {
        let info = "table0:name=users,regions=*,primary=0,ack=local,read=session,hash_tags=1\r\n\
            table1:name=users:eu,regions=eu-west,primary=0,ack=local,read=session,hash_tags=1\r\n";
        for counts_as in [None, Some("eu-west")] {
            let tables = Tables::parse(info, counts_as, "us-east", false);
            assert!(tables.of_key(b"users:us:1").may_cache && !tables.of_key(b"{users:eu}:1").may_cache);
        }
    }

    #[test]
    fn stronger_guarantees_are_left_to_the_region() {
        let tables = Tables::parse(INFO, None, "eu-north", false);
        assert!(tables.of_key(b"a").may_write_behind && !tables.of_key(b"stock:1").may_cache);
        assert!(tables.of_key(b"orders:1").may_cache && !tables.of_key(b"orders:1").may_write_behind);
        assert!(!Tables::default().of_key(b"a").may_cache);
    }

    #[test]
    fn strong_reads_are_cached_only_on_request_and_their_writes_never_queued() {
        let info = "table0:name=default,regions=*,primary=1,ack=local,read=strong,hash_tags=0\r\n\
            table1:name=stock,regions=*,primary=0,ack=local,read=quorum(2),hash_tags=0\r\n";
        for caches_strong in [false, true] {
            let tables = Tables::parse(info, None, "eu-north", caches_strong);
            assert_eq!(tables.of_key(b"a").may_cache, caches_strong);
            assert!(!tables.of_key(b"a").may_write_behind && !tables.of_key(b"stock:1").may_cache);
        }
    }
}
