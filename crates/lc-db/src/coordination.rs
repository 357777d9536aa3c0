//! Which commands run as a transaction over several primaries, and which of their keys can be its anchor.
//!
//! The primary of the *anchor* key coordinates the transaction: it locks the other keys at their primaries, and then
//! writes one entry. A failover of the anchor's table keeps or discards that entry as a whole.

use lc_core::{Level, NodeId};
use lc_policy::{Ack, Placement, Primary, Read, Table, Tables, Writers};

use crate::forwarded_write::shown;
use crate::{Error, View, primary_of};

/// How current the values that a command reads must be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Isolation {
    /// A read below the level `strong`. It takes this node's copy, and ignores locks.
    Weak,
    /// A part of a write. It waits for locks, and needs the latest values of tables with `read=strong`.
    Write,
    /// A strong read. It waits for locks, and needs the latest values of all tables with a home.
    Strong,
}

/// A key whose primary can coordinate a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Anchor<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Its primary.
    pub node: NodeId,
    /// The primary's region.
    pub region: &'a str,
    /// The number of regions that store the key's table. Fewer is better: an entry that a failover keeps must be in a
    /// region that stores all its tables.
    pub regions: usize,
}

/// Whether these keys have several primaries, or some have none, and a coordinator can run a command on them.
pub fn needs_coordinator(tables: &Tables, keys: &[&[u8]]) -> bool {
    keys.len() > 1 && tables.has_primaries() && have_several_primaries(tables, keys) && obstacle(tables, keys).is_none()
}

/// Whether a write of these keys needs a coordinator even if they have one primary, because their tables can fail over
/// separately. One of them could otherwise keep its part of the entry, and the other discard its part.
pub fn fail_over_separately(tables: &Tables, keys: &[&[u8]]) -> bool {
    if keys.len() < 2 || !tables.has_primaries() {
        return false;
    }
    let mut with_home = keys.iter().map(|key| tables.of_key(key)).filter(|table| table.policy.writers != Writers::Any);
    let Some(first) = with_home.next().filter(|table| supports_locks(tables, table)) else { return false };
    with_home.any(|table| !table.policy.fails_over_with(&first.policy)) && obstacle(tables, keys).is_none()
}

/// Whether a strong read of these keys needs a coordinator even if they have one primary. It may see a write that the
/// holder of a read lease lacks. Unless its other keys stay locked, a later write of one could be committed first.
pub fn needs_read_locks(tables: &Tables, keys: &[&[u8]]) -> bool {
    // An earlier release forwards such a read without an anchor.
    tables.level() >= Level::LIFECYCLE
        && fail_over_separately(tables, keys)
        && keys.iter().any(|key| tables.of_key(key).policy.ack == Ack::Leases)
}

/// The keys whose primaries store the tables of all keys.
pub fn anchors<'a>(tables: &'a Tables, keys: &'a [&'a [u8]]) -> impl Iterator<Item = Anchor<'a>> {
    let is_used = |table: &&std::sync::Arc<Table>| keys.iter().any(|key| tables.of_key(key).name == table.name);
    let restricted: Vec<_> = tables.restricted().iter().filter(is_used).collect();
    keys.iter().filter_map(move |key| match tables.primary(key) {
        Ok(Primary::Node(node, region)) if restricted.iter().all(|table| table.is_held_in(region)) => {
            Some(Anchor { key, node, region, regions: region_count(tables, tables.of_key(key)) })
        }
        _ => None,
    })
}

/// Whether a table's locks survive the failure of its primary, and the failure of a coordinator ends its transactions.
pub fn supports_locks(tables: &Tables, table: &Table) -> bool {
    table.policy.failover.is_auto() && table.policy.ack.needed(region_count(tables, table)) > 1
}

/// Why no coordinator can run a command on these keys, and what would work.
pub(crate) fn obstacle(tables: &Tables, keys: &[&[u8]]) -> Option<String> {
    if keys.iter().any(|key| tables.primary(key).is_err()) {
        return Some("a key has no home".to_owned());
    }
    let mut with_home = keys.iter().map(|key| tables.of_key(key)).filter(|table| table.policy.writers != Writers::Any);
    if let Some(table) = with_home.find(|table| !supports_locks(tables, table)) {
        return Some(format!(
            "a transaction over several primaries requires failover=auto and an ack of at least two regions, and table \
                {} has failover={} and ack={}; use writers=consensus, or write the keys separately",
            table.name, table.policy.failover, table.policy.ack
        ));
    }
    if tables.level() < Level::CONSENSUS {
        return Some(format!(
            "a transaction over several primaries requires format level {}; upgrade every node, or write the keys \
                separately",
            Level::CONSENSUS.0
        ));
    }
    let is_changing = || keys.iter().any(|key| tables.primary(key) == Ok(Primary::Changing));
    (anchors(tables, keys).next().is_none() && !is_changing()).then(|| {
        "none of these primaries may store the tables of all keys; widen a placement, or write the keys separately"
            .to_owned()
    })
}

/// Checks the keys that a script or a pattern of `SORT` uses. No node has routed or locked those that are not `declared`,
/// so they are refused if this node may lack their latest values or cannot write them.
pub(crate) fn check_undeclared(view: &View<'_>, keys: &[&[u8]], declared: &[&[u8]], writes: bool) -> Result<(), Error> {
    let Some(tables) = view.tables().filter(|tables| tables.has_primaries() && !declared.is_empty()) else {
        return Ok(());
    };
    let is_coordinated = view.attempt().is_some();
    for key in keys.iter().filter(|key| tables.primary(key) != Ok(Primary::Anybody) && !declared.contains(key)) {
        let needs_latest = match view.isolation() {
            Isolation::Weak => false,
            Isolation::Write => is_coordinated || writes || tables.of_key(key).policy.read == Read::Strong,
            Isolation::Strong => true,
        };
        if !needs_latest {
            continue;
        }
        let is_apart = |other: &&[u8]| match primary_of(tables, &[other, key]) {
            // Another primary of the same table is handing the key over.
            Ok(Primary::Changing) => {
                tables.of_key(other).name == tables.of_key(key).name
                    && matches!(tables.primary(other), Ok(Primary::Node(..)))
            }
            primary => matches!(primary, Err(Error::CrossHome(_))),
        };
        // Waiting for a changing primary helps only if the key has the home of every declared key.
        let is_changing = primary_of(tables, &[declared[0], key]) == Ok(Primary::Changing);
        if is_coordinated || declared.iter().take(if is_changing { usize::MAX } else { 1 }).any(is_apart) {
            return Err(Error::CrossHome(format!(
                "the command accesses {} without declaring it, and its keys have different primaries; declare every \
                    key in KEYS, or read the keys of a SORT pattern with MGET",
                shown(key)
            )));
        }
        primary_of(tables, &[key])?;
    }
    view.check_readable(keys)
}

/// Whether the node that executes a command on the key `named` may also use `key`, which is in another table.
pub(crate) fn is_routed_with(tables: &Tables, key: &[u8], named: &[u8]) -> bool {
    is_covered_by(tables, key, named)
        && tables.primary(key) == tables.primary(named)
        // The new primary may still lack the table's last writes.
        && !tables.homes().moving.contains_key(&tables.of_key(key).name)
}

/// Whether two keys have the same home, and the dials of `named` promise all that those of `key` do.
pub(crate) fn is_covered_by(tables: &Tables, key: &[u8], named: &[u8]) -> bool {
    let (table, other) = (tables.of_key(key), tables.of_key(named));
    let (policy, covering) = (&table.policy, &other.policy);
    (policy.ack, policy.consensus, policy.failover.is_auto())
        == (covering.ack, covering.consensus, covering.failover.is_auto())
        && (policy.read == covering.read || covering.read == Read::Strong)
        && (&policy.placement, &table.target) == (&covering.placement, &other.target)
        && (policy.placement == Placement::Everywhere || policy.residency == covering.residency)
        && tables.declared_home(key).is_some_and(|home| tables.declared_home(named) == Some(home))
}

/// Keys whose primary is changing do not count.
fn have_several_primaries(tables: &Tables, keys: &[&[u8]]) -> bool {
    let primaries = keys.iter().filter_map(|key| tables.primary(key).ok());
    let mut primaries = primaries.filter(|primary| *primary != Primary::Changing);
    primaries.next().is_some_and(|first| primaries.any(|other| other != first))
}

fn region_count(tables: &Tables, table: &Table) -> usize {
    match &table.policy.placement {
        Placement::Everywhere => tables.homes().nodes.len(),
        Placement::Regions(regions) => regions.len(),
    }
}

#[cfg(test)]
mod tests {
    use lc_core::{Level, NodeId};
    use lc_policy::{Homes, Policy, Preparing, Primary, Table, Tables};

    use super::{anchors, fail_over_separately, needs_coordinator, needs_read_locks, obstacle};

    fn tables(level: Level) -> Tables {
        let table = |name: &str, dials: &[(&str, &str)]| {
            let policy = Policy::from_words(dials.iter().copied()).expect("valid dials");
            Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None }
        };
        let all = vec![
            table("bank", &[("writers", "consensus(segment(2))")]),
            table("west", &[("writers", "consensus(a)"), ("placement", "a,b,c")]),
            table("east", &[("writers", "consensus(d)"), ("placement", "b,c,d")]),
            table("stock", &[("writers", "consensus(a)")]),
            table("prices", &[("writers", "consensus(a)"), ("ack", "leases")]),
            table("fast", &[("writers", "home(a)")]),
        ];
        let nodes = ["a", "b", "c", "d"].map(str::to_owned).into_iter().zip((1..).map(NodeId)).collect();
        Tables::new(1, all).at_level(level).with_homes(Homes { nodes, ..Homes::default() })
    }

    fn keys(text: &str) -> Vec<&[u8]> {
        text.split(' ').map(str::as_bytes).collect()
    }

    #[test]
    fn a_coordinator_is_needed_only_if_the_primaries_differ() {
        let tables = tables(Level::NEWEST);
        for (text, is_needed) in
            [("bank:a:1 bank:b:1", true), ("bank:a:1 cart", true), ("bank:a:1 west:1", false), ("cart other", false)]
        {
            assert_eq!(needs_coordinator(&tables, &keys(text)), is_needed, "{text}");
        }
    }

    #[test]
    fn tables_fail_over_separately_if_they_differ_in_placement_or_ack_and_support_locks() {
        for (text, expected) in [
            ("bank:a:1 stock:1", false),
            ("stock:1 west:1", true),
            ("stock:1 prices:1", true),
            ("stock:1 fast:1", false),
        ] {
            assert_eq!(fail_over_separately(&tables(Level::NEWEST), &keys(text)), expected, "{text}");
            assert!(!fail_over_separately(&tables(Level::HANDOVER), &keys(text)));
        }
    }

    #[test]
    fn a_read_of_one_primary_locks_only_if_it_mixes_read_leases_with_another_commit_rule() {
        for (text, expected) in [("stock:1 prices:1", true), ("prices:1 prices:2", false), ("stock:1 west:1", false)] {
            assert_eq!(needs_read_locks(&tables(Level::NEWEST), &keys(text)), expected, "{text}");
        }
    }

    #[test]
    fn an_anchors_primary_stores_every_table() {
        let (tables, keys) = (tables(Level::NEWEST), keys("bank:d:1 bank:b:1 west:1 cart"));
        let found: Vec<_> = anchors(&tables, &keys).map(|anchor| (anchor.region, anchor.regions)).collect();
        assert_eq!(found, [("b", 4), ("a", 3)]);
    }

    #[test]
    fn a_transaction_waits_while_its_only_possible_coordinator_changes() {
        let tables = tables(Level::NEWEST);
        let table = Table::clone(tables.named("west").expect("a table"));
        let preparing = Preparing { version: 1, table, placement_changes: false, primary_changes: true };
        let (tables, keys) = (tables.while_preparing(Some(preparing)), keys("bank:d:1 cart west:1"));
        assert_eq!(anchors(&tables, &keys).next(), None);
        assert_eq!(crate::primary_of(&tables, &keys), Ok(Primary::Changing));
    }

    #[test]
    fn each_obstacle_is_named() {
        for (level, text, reason) in [
            (Level::NEWEST, "bank:b:1 fast:1", "table fast has failover=manual and ack=local"),
            (Level::NEWEST, "west:1 east:1", "widen a placement"),
            (Level::HANDOVER, "bank:a:1 bank:b:1", "upgrade every node"),
        ] {
            let (tables, keys) = (tables(level), keys(text));
            assert!(obstacle(&tables, &keys).is_some_and(|why| why.contains(reason)), "{text}");
            assert!(!needs_coordinator(&tables, &keys));
        }
    }
}
