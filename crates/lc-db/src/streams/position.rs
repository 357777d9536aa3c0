//! A consumer group's position: for each writer, the last of its entries that the group has delivered.
//!
//! Each delivery is recorded under a scope, which says for which regions it counts. The scope depends on the table's
//! policy at that time, and a read merges all scopes that count for it. So no change of policy rewrites a group.
//!
//! | scope | written | counts for |
//! |---|---|---|
//! | empty | while the table has a home | every region |
//! | a region | by that region, without a home | that region; every region while the table has a home |
//! | `!` and regions | without a home, under a restricted placement | every region outside of that placement |
//!
//! A region that has delivered nothing itself also continues from regions that no longer hold the table.

use std::collections::BTreeMap;

use lc_core::{Level, ReplicaId};
use lc_crdt::Kind;
use lc_policy::{Placement, Primary, Table, Tables};

use super::{GroupNames, Id};
use crate::{Error, View};

/// The position of one group, as one region reads and advances it.
pub(crate) struct Position {
    /// The id after which the group began.
    began: Id,
    /// The scopes under which this region records deliveries.
    scopes: Vec<Vec<u8>>,
    /// The stored rows of those scopes, by writer and scope.
    stored: BTreeMap<(u16, Vec<u8>), Id>,
    delivered: BTreeMap<u16, Id>,
}

impl Position {
    /// Reads the position of a group for a consumer in `region`.
    pub(crate) fn read(
        view: &View<'_>,
        (key, names): (&[u8], &GroupNames),
        began: Id,
        (tables, region): (Option<&Tables>, &str),
    ) -> Result<Position, Error> {
        let mut stored = BTreeMap::new();
        let (from, to) = names.span(2, 3);
        view.each_named(key, Kind::Group, (&from, &to), false, &mut |name, cell| {
            // Nodes may record deliveries concurrently. The furthest one counts, not the newest.
            let furthest = cell.siblings.iter().map(|sibling| Id::of(&sibling.value)).max();
            if let (Some((writer, scope)), Some(id)) = (names.rest(name).split_first_chunk(), furthest) {
                stored.insert((u16::from_be_bytes(*writer), scope.to_vec()), id);
            }
            true
        })?;
        let has_home = tables.is_some_and(|tables| tables.primary(key) != Ok(Primary::Anybody));
        let is_new_here = stored.keys().all(|(_, scope)| scope != region.as_bytes());
        let counts = |scope: &[u8]| match scope.strip_prefix(OUTSIDE) {
            _ if has_home || scope.is_empty() || scope == region.as_bytes() => true,
            Some(placement) => placement.split(|&byte| byte == b',').all(|holder| holder != region.as_bytes()),
            None => is_new_here && tables.is_some_and(|tables| has_left(tables, key, scope)),
        };
        let mut delivered = BTreeMap::new();
        for ((writer, _), id) in stored.iter().filter(|((_, scope), _)| counts(scope)) {
            let last = delivered.entry(*writer).or_insert(began);
            *last = (*id).max(*last);
        }
        let scopes = match has_home {
            true => vec![Vec::new()],
            false => std::iter::once(region.into()).chain(tables.and_then(|tables| outside(tables, key))).collect(),
        };
        stored.retain(|(_, scope), _| scopes.contains(scope));
        Ok(Position { began, scopes, stored, delivered })
    }

    /// Whether an id is above all that were delivered.
    pub(crate) fn is_before(&self, id: Id) -> bool {
        self.delivered.values().chain([&self.began]).all(|last| *last < id)
    }

    /// Moves the position past an entry. Returns false if the entry was delivered before.
    pub(crate) fn advance(&mut self, writer: u16, id: Id) -> bool {
        let is_new = id > self.delivered.get(&writer).copied().unwrap_or(self.began);
        if is_new {
            self.delivered.insert(writer, id);
        }
        is_new
    }

    /// The rows to store: names and ids. They include what was taken over from other scopes, which may stop counting.
    pub(crate) fn changes(&self, names: &GroupNames) -> Vec<(Vec<u8>, Id)> {
        let mut changes = Vec::new();
        for (&writer, &id) in &self.delivered {
            let is_behind = |scope: &&Vec<u8>| self.stored.get(&(writer, (*scope).clone())).is_none_or(|old| *old < id);
            changes.extend(self.scopes.iter().filter(is_behind).map(|scope| (names.given(writer, scope), id)));
        }
        changes
    }
}

/// The bytes that follow the id in a node's cursor, which is valid only while they stay the same.
///
/// The cursor refers to the order in which entries arrived at that node. A node that gets the table's records again,
/// after a change of placement, a failover or a restore, has them in another order. A restored or reinitialized node is
/// another `replica` than the one that left the cursor.
pub(crate) fn cursor_epoch(tables: Option<&Tables>, key: &[u8], replica: ReplicaId) -> Vec<u8> {
    let Some(tables) = tables.filter(|tables| tables.level() >= Level::HANDOVER) else { return Vec::new() };
    let table = tables.of_key(key);
    let failovers = tables.homes().discards.get(&table.name).map_or(0, Vec::len);
    let is_reinitialized = tables.level() >= Level::CONSENSUS && replica != ReplicaId::new(replica.node(), 0);
    match table.placement_version + failovers as u64 {
        epoch if is_reinitialized => [epoch.to_be_bytes().as_slice(), &replica.0.to_be_bytes()].concat(),
        0 => Vec::new(),
        epoch => epoch.to_be_bytes().to_vec(),
    }
}

/// The scope of all regions that are outside of the table's placement, or are leaving it; `None` if there are none.
fn outside(tables: &Tables, key: &[u8]) -> Option<Vec<u8>> {
    let (now, next) = (&tables.of_key(key).policy.placement, next_placement(tables, key));
    let ((Placement::Regions(regions), other) | (other, Placement::Regions(regions))) = (now, next) else {
        return None;
    };
    let staying: Vec<&str> = regions.iter().map(String::as_str).filter(|region| other.holds(region)).collect();
    (tables.level() >= Level::HANDOVER).then(|| [OUTSIDE, staying.join(",").as_bytes()].concat())
}

/// True if a region has left the cluster or the placement of the key's table, or is leaving that placement.
fn has_left(tables: &Tables, key: &[u8], region: &[u8]) -> bool {
    let (region, members) = (String::from_utf8_lossy(region), &tables.homes().nodes);
    !next_placement(tables, key).holds(&region) || !members.is_empty() && !members.contains_key(region.as_ref())
}

/// The key's placement once a change in progress is complete. Consumers may move as soon as `table alter` returns,
/// which can be before this node sees the end of the change.
fn next_placement<'a>(tables: &'a Tables, key: &[u8]) -> &'a Placement {
    let is_of_key = |table: &&Table| {
        table.name == tables.of_key(key).name
            || lc_policy::names_table(key, &table.name, false)
                && lc_policy::parent_of(&tables.of_key(key).name).is_none()
    };
    let prepared = tables.preparing().map(|preparing| &preparing.table).filter(is_of_key);
    let table = prepared.unwrap_or(tables.of_key(key));
    table.target.as_ref().unwrap_or(&table.policy.placement)
}

/// No region's name begins with this.
const OUTSIDE: &[u8] = b"!";

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_core::{Level, NodeId};
    use lc_policy::{Homes, Policy, Preparing, Table, Tables};

    use crate::testing::{Replica, settle};

    /// Paris and Tokyo, with the stream `t:log` and its group `g`.
    struct Regions {
        replicas: Vec<Replica>,
        version: u64,
    }

    const PARIS: usize = 0;
    const TOKYO: usize = 1;

    impl Regions {
        fn new(writers: &str, placement: &str) -> Regions {
            let replicas = vec![Replica::new(1).in_region("paris"), Replica::new(2).in_region("tokyo")];
            let mut regions = Regions { replicas, version: 0 };
            regions.alter(writers, placement);
            regions.run(PARIS, "XGROUP CREATE t:log g 0 MKSTREAM");
            regions
        }

        fn alter(&mut self, writers: &str, placement: &str) {
            self.version += 1;
            let (writers, placement) = (writers.parse().unwrap(), placement.parse().unwrap());
            let (policy, version) = (Policy { writers, placement, ..Policy::default() }, self.version);
            let table = Table { name: "t".to_owned(), version, policy, placement_version: version, target: None };
            self.adopt(Tables::new(version, vec![table]));
        }

        fn adopt(&mut self, tables: Tables) {
            let nodes = [("paris".to_owned(), NodeId(1)), ("tokyo".to_owned(), NodeId(2))].into();
            let tables = tables.at_level(Level::NEWEST);
            let tables = Arc::new(tables.with_homes(Homes { nodes, ..Homes::default() }));
            self.replicas = self.replicas.drain(..).map(|replica| replica.under(tables.clone())).collect();
        }

        fn run(&mut self, region: usize, line: &str) -> String {
            let reply = self.replicas[region].run(line);
            settle(&mut self.replicas.iter_mut().collect::<Vec<_>>());
            reply
        }

        /// Adds an entry, and returns the ids that a consumer in the same region then gets.
        fn add_and_read(&mut self, region: usize, id: u8) -> String {
            self.run(region, &format!("XADD t:log {id}-0 f v"));
            let reply = self.run(region, "XREADGROUP GROUP g me STREAMS t:log >");
            reply.split([' ', '[']).filter_map(|word| word.strip_suffix("-0")).collect::<Vec<_>>().join(" ")
        }
    }

    #[test]
    fn nothing_is_delivered_again_when_a_home_is_given_moved_and_removed() {
        let mut regions = Regions::new("any", "everywhere");
        assert_eq!(regions.add_and_read(PARIS, 1), "1");
        let steps = [("home(tokyo)", TOKYO), ("home(paris)", PARIS), ("any", TOKYO), ("home(paris)", PARIS)];
        for (id, (writers, region)) in (2..).zip(steps) {
            regions.alter(writers, "everywhere");
            assert_eq!(regions.add_and_read(region, id), id.to_string(), "{writers}");
        }
        assert_eq!(regions.run(PARIS, "XPENDING t:log g"), "[5 1-0 5-0 [[me 5]]]");
    }

    #[test]
    fn a_new_primary_does_not_scan_the_entries_that_were_delivered() {
        let mut regions = Regions::new("home(paris)", "everywhere");
        let mut ids = 1..;
        for (old, new, writers) in [(PARIS, TOKYO, "home(tokyo)"), (TOKYO, PARIS, "home(paris)")] {
            for id in ids.by_ref().take(3000) {
                regions.replicas[old].run(&format!("XADD t:log {id}-0 f v"));
                regions.replicas[old].run("XREADGROUP GROUP g me NOACK STREAMS t:log >");
            }
            let id = ids.next().unwrap();
            regions.run(old, &format!("XADD t:log {id}-0 f v"));
            regions.alter(writers, "everywhere");
            let before = regions.replicas[new].rows.visited();
            let reply = regions.run(new, "XREADGROUP GROUP g me NOACK STREAMS t:log >");
            assert_eq!(reply, format!("[[t:log [[{id}-0 [f v]]]]]"));
            let visited = regions.replicas[new].rows.visited() - before;
            assert!(visited < 600, "{visited} rows");
        }
    }

    #[test]
    fn a_late_entry_that_was_not_delivered_stays_above_the_low_water_mark() {
        let mut regions = Regions::new("any", "everywhere");
        regions.replicas[TOKYO].run("XADD t:log 1-0 f late");
        (2..2000).for_each(|id| _ = regions.replicas[PARIS].run(&format!("XADD t:log {id}-0 f v")));
        regions.run(PARIS, "PING");
        regions.alter("home(paris)", "everywhere");
        regions.run(PARIS, "XREADGROUP GROUP g me COUNT 1998 NOACK STREAMS t:log >");
        regions.alter("home(tokyo)", "everywhere");
        assert_eq!(regions.run(TOKYO, "XREADGROUP GROUP g me STREAMS t:log >"), "[[t:log [[1-0 [f late]]]]]");
    }

    #[test]
    fn the_position_follows_the_table_to_other_regions_and_back() {
        let mut regions = Regions::new("any", "everywhere");
        assert_eq!(regions.add_and_read(PARIS, 1), "1");
        for (id, (placement, region)) in (2..).zip([("tokyo", TOKYO), ("paris", PARIS), ("everywhere", TOKYO)]) {
            regions.alter("any", placement);
            assert_eq!(regions.add_and_read(region, id), id.to_string(), "{placement}");
        }
    }

    #[test]
    fn a_region_that_is_being_removed_passes_its_position_on() {
        let mut regions = Regions::new("any", "everywhere");
        assert_eq!(regions.add_and_read(PARIS, 1), "1");
        let policy = Policy { placement: "tokyo".parse().unwrap(), ..Policy::default() };
        let table = Table { name: "t".to_owned(), version: 2, policy, placement_version: 2, target: None };
        let preparing = Preparing { version: 2, table, placement_changes: true, primary_changes: false };
        regions.adopt(Tables::new(2, Vec::new()).while_preparing(Some(preparing)));
        assert_eq!(regions.add_and_read(TOKYO, 2), "2");
        regions.alter("any", "paris");
        assert_eq!(regions.add_and_read(PARIS, 3), "3");
    }

    #[test]
    fn a_region_that_lags_keeps_its_own_position_when_another_one_leaves() {
        let mut regions = Regions::new("any", "paris,tokyo");
        assert_eq!(regions.add_and_read(TOKYO, 1), "1");
        assert_eq!(regions.add_and_read(PARIS, 2), "1 2");
        regions.alter("any", "tokyo");
        assert_eq!(regions.add_and_read(TOKYO, 3), "2 3");
    }

    #[test]
    fn setid_rewinds_the_position_of_every_scope() {
        let mut regions = Regions::new("home(paris)", "everywhere");
        assert_eq!(regions.add_and_read(PARIS, 1), "1");
        regions.alter("any", "everywhere");
        regions.run(PARIS, "XGROUP SETID t:log g 0");
        assert_eq!(regions.add_and_read(PARIS, 2), "1 2");
    }
}
