//! Tables with a home region: which node is the primary, and from which entry on.
//!
//! A planned change of a table's primary needs a preparation. While it runs no node executes the table's writes, and
//! every node reports its last entry that may have changed the table. These entries are the table's floor: the next
//! primary starts once it has applied them, so it has every write that was acknowledged before.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Level, NodeId, ReplicaId, VersionVector};
use lc_policy::{
    Ack, Durability, Failback, Handover, Home, Homes, Moving, Placement, Policy, Read, RemoteCutoff, Uncounted,
    Witnesses, Writers,
};
use serde::{Deserialize, Serialize};

use super::Catalogue;
use super::failovers::{Attempt, StoredRange};
use crate::{Change, Refused};

/// The state of homes beside the dials of their tables.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Primaries {
    /// For each table with homes, the last entries that earlier primaries committed.
    pub(super) floors: BTreeMap<String, Vec<(u16, u64)>>,
    /// For tables whose keys name their home: the regions that replace others, which have left the cluster.
    heirs: BTreeMap<String, BTreeMap<String, String>>,
    /// For a table and a region: the primary that replaced the region's first one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) seats: BTreeMap<String, BTreeMap<String, u16>>,
    /// For each table, the writes that former primaries committed after a failover.
    #[serde(rename = "voids", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) discards: BTreeMap<String, Vec<StoredRange>>,
    /// For each table how many of its first `discards` are from before it had hash tags.
    #[serde(rename = "untagged_voids", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) untagged_discards: BTreeMap<String, usize>,
    /// Where the late writes of remote nodes begin, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) remote_cutoffs: Vec<RemoteCutoff>,
    /// For each consensus table the last entries from before it became one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) before_consensus: BTreeMap<String, Vec<(u16, u64)>>,
    /// For nodes that were replaced or may be: the latest attempt.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) attempts: BTreeMap<u16, Attempt>,
    /// The catalogue's version at which a node was replaced last; 0: never.
    #[serde(default, skip_serializing_if = "is_never")]
    pub(super) taken_at: u64,
    /// The handovers in progress, by the present primary.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) handovers: BTreeMap<u16, Handover>,
    /// The unfinished direct moves, by table.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) moving: BTreeMap<String, Moving>,
    /// For tables whose `writers` dial names a temporary primary's region: the regions that it named before.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) declared: BTreeMap<String, Vec<String>>,
    /// For each table the home regions whose usual primary handed over in an orderly stop.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) stopped: BTreeMap<String, BTreeSet<String>>,
    /// The latest report of each node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) witnesses: BTreeMap<u16, Witnesses>,
    /// The nodes that do not count as copies.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) uncounted: BTreeMap<u16, Uncounted>,
    /// When a joining node last began to count, Unix ms; 0: never.
    #[serde(default, skip_serializing_if = "is_never")]
    pub(super) filled_ms: u64,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde gives a reference")]
fn is_never(version: &u64) -> bool {
    *version == 0
}

impl Primaries {
    pub(super) fn is_empty(&self) -> bool {
        *self == Primaries::default()
    }

    /// Another region takes over the keys of a table that name this one as their home.
    pub(super) fn inherit(&mut self, table: &str, gone: &str, heir: &str) {
        let heirs = self.heirs.entry(table.to_owned()).or_default();
        heirs
            .values_mut()
            .filter(|primary_region| *primary_region == gone)
            .for_each(|primary_region| heir.clone_into(primary_region));
        heirs.insert(gone.to_owned(), heir.to_owned());
    }

    /// A region executes the writes of the keys that name it again.
    pub(super) fn disinherit(&mut self, table: &str, region: &str) {
        self.heirs.entry(table.to_owned()).or_default().remove(region);
        self.heirs.retain(|_, heirs| !heirs.is_empty());
    }

    /// Ends the handovers of a table whose primary has changed by other means.
    pub(super) fn forget_moves(&mut self, table: &str) {
        self.handovers.values_mut().for_each(|handover| handover.moves.retain(|step| step.table != table));
        self.handovers.retain(|_, handover| !handover.moves.is_empty());
    }

    /// Forgets a node that has left the cluster.
    pub(super) fn forget(&mut self, node: u16) {
        self.attempts.remove(&node);
        self.handovers.remove(&node);
        self.moving.retain(|_, moving| moving.from != node);
        for moving in self.moving.values_mut() {
            moving.to = moving.to.filter(|to| *to != node);
            moving.witnesses.remove(&node);
        }
        self.uncounted.remove(&node);
        self.witnesses.remove(&node);
        for witnesses in self.witnesses.values_mut() {
            witnesses.known.remove(&node);
            witnesses.excluded.remove(&node);
        }
        self.attempts.values_mut().for_each(|attempt| attempt.forget(node));
        self.seats.values_mut().for_each(|seats| seats.retain(|_, seat| *seat != node));
        self.seats.retain(|_, seats| !seats.is_empty());
    }
}

impl Catalogue {
    /// The primaries that substitute for home regions.
    pub(super) fn homes(&self) -> Homes {
        let primary = |region: &String| {
            let here = self.active_nodes().filter(|node| node.region == *region);
            // A node that joins later does not take over.
            Some((region.clone(), here.min_by_key(|node| (node.joined_ms, node.id))?.id))
        };
        let nodes = self.regions.keys().filter_map(primary).collect();
        let floor = |entries: &Vec<(u16, u64)>| -> VersionVector {
            entries.iter().map(|&(replica, seq)| (ReplicaId(replica), seq)).collect()
        };
        let floors = self.primaries.floors.iter().map(|(table, entries)| (table.clone(), floor(entries)));
        let before = self.primaries.before_consensus.iter().map(|(table, entries)| (table.clone(), floor(entries)));
        let seats = |seats: &BTreeMap<String, u16>| {
            seats.iter().map(|(region, node)| (region.clone(), NodeId(*node))).collect::<BTreeMap<_, _>>()
        };
        let seats = self.primaries.seats.iter().map(|(table, of_table)| (table.clone(), seats(of_table)));
        let renewed = self.active_nodes().filter(|node| node.incarnation > 0);
        Homes {
            nodes,
            is_single_node: self.active_nodes().count() == 1,
            incarnations: renewed.map(|node| (node.id, node.incarnation)).collect(),
            seats: seats.collect(),
            heirs: self.primaries.heirs.clone(),
            floors: floors.collect(),
            before_consensus: before.collect(),
            remote_cutoffs: self.primaries.remote_cutoffs.clone(),
            uncounted: self.primaries.uncounted.iter().map(|(node, it)| (NodeId(*node), it.clone())).collect(),
            restored_ms: if self.restored.is_some() { self.generation() } else { 0 },
            ..Homes::default()
        }
    }

    /// The dials as they are kept: a hash without regions is over those that have the table now.
    pub(super) fn with_homes(&self, policy: &Policy) -> Policy {
        let mut policy = policy.clone();
        if policy.writers == Writers::Home(Home::Hash(Vec::new())) {
            let holds = |region: &&String| policy.placement.holds(region);
            policy.writers = Writers::Home(Home::Hash(self.regions.keys().filter(holds).cloned().collect()));
        }
        policy
    }

    /// The table's next `writers` dial, if the change gives it other primaries, or must be prepared as if it did.
    pub(super) fn new_writers(&self, change: &Change) -> Option<Writers> {
        let (name, placed) = self.placed_by(change)?;
        let before = self.history(&name).and_then(|table| table.policy());
        let before = before.map_or_else(|| self.enclosing(&name).1.policy.writers, |policy| policy.writers.clone());
        let moves_tagged_keys = self.tagged_by(change).is_some() && self.default_placed().policy.writers != before;
        let gains_consensus = placed.policy.consensus && !self.is_consensus(&name);
        let drains = self.drained_by(change).is_some();
        // The enclosing table may have a temporary primary, and the new table needs a floor of its own.
        let leaves_primary = self.level() >= Level::SAFE_DEFAULTS
            && before != Writers::Any
            && self.history(&name).is_none_or(|table| table.policy().is_none());
        let is_other =
            before != placed.policy.writers || self.gives_back(change) || moves_tagged_keys || leaves_primary;
        (is_other || gains_consensus || drains).then_some(placed.policy.writers)
    }

    /// Whether the table has `writers=consensus`. It gets that only through a preparation, so that the catalogue knows
    /// which writes came before.
    pub(super) fn is_consensus(&self, table: &str) -> bool {
        self.history(table).and_then(|table| table.policy()).is_some_and(|policy| policy.consensus)
    }

    /// Whether the change gives keys back to regions that had left the cluster and have returned: it says again that keys name their home. From
    /// [`Level::HANDOVER`] on, naming the home ends every temporary primary of the table.
    pub(super) fn gives_back(&self, change: &Change) -> bool {
        let Change::AlterTable { name, alteration, .. } = change else { return false };
        let heirs = self.primaries.heirs.get(name);
        let is_temporary = || self.level() >= Level::HANDOVER && !self.temporary_of(&self.homes(), name).is_empty();
        alteration.names_writers()
            && (heirs.is_some_and(|heirs| heirs.keys().any(|gone| self.regions.contains_key(gone))) || is_temporary())
    }

    /// Refuses homes while some node cannot read what they need.
    pub(super) fn check_homes(&self, table: &str, policy: &Policy) -> Result<(), Refused> {
        let needs_lease = policy.failover.is_auto() || policy.read == Read::Strong;
        let (level, dial) = match &policy.writers {
            _ if policy.durability == Durability::Auto => (Level::SAFE_DEFAULTS, "durability=auto".to_owned()),
            _ if policy.ack == Ack::InSync => (Level::SAFE_DEFAULTS, format!("ack={}", policy.ack)),
            _ if policy.consensus => (Level::CONSENSUS, "writers=consensus".to_owned()),
            _ if policy.rehome.window().is_some() => (Level::CONSENSUS, format!("rehome={}", policy.rehome)),
            _ if policy.cache.bytes_max().is_some() => (Level::CONSENSUS, format!("cache={}", policy.cache)),
            _ if policy.hash_tags => (Level::HANDOVER, "hash_tags=on".to_owned()),
            _ if policy.failback != Failback::Manual => (Level::HANDOVER, format!("failback={}", policy.failback)),
            Writers::Home(_) if needs_lease && policy.read == Read::Strong => {
                (Level::FAILOVER, "read=strong".to_owned())
            }
            Writers::Home(_) if needs_lease => (Level::FAILOVER, format!("failover={}", policy.failover)),
            Writers::Home(_) => (Level::HOMES, format!("writers={}", policy.writers)),
            _ => return Ok(()),
        };
        if self.level() >= level {
            return Ok(());
        }
        let why = format!(
            "{dial}: not yet: the cluster has not reached the format level for this setting, which happens shortly \
                after every node runs a release that supports it"
        );
        Err(Refused::Policy { table: table.to_owned(), why, not_yet: true })
    }

    /// A table has other primaries from now on, and they must have applied these entries. A table without a home merges
    /// late writes. It has a floor only if it has lost its home, because quotas need the last primary's writes.
    pub(super) fn set_floor(&mut self, table: &str, entries: Vec<(u16, u64)>) {
        self.primaries.seats.remove(table);
        self.primaries.declared.remove(table);
        self.primaries.stopped.remove(table);
        self.primaries.forget_moves(table);
        self.primaries.moving.remove(table);
        let policy = self.history(table).and_then(|table| table.policy());
        let writers = policy.map_or(Writers::Any, |policy| policy.writers.clone());
        let has_lost_home = policy.is_some() && !entries.is_empty() && self.level() >= Level::SAFE_DEFAULTS;
        match writers != Writers::Any || has_lost_home {
            true => self.primaries.floors.insert(table.to_owned(), entries),
            false => self.primaries.floors.remove(table),
        };
        let regions = &self.regions;
        if let Some(heirs) = self.primaries.heirs.get_mut(table) {
            heirs.retain(|gone, _| matches!(writers, Writers::Home(Home::Segment(_))) && !regions.contains_key(gone));
        }
        self.primaries.heirs.retain(|_, heirs| !heirs.is_empty());
    }

    /// Refuses to drop a table while its keys would get another primary by that.
    pub(super) fn check_same_primaries(&self, table: &str) -> Result<(), Refused> {
        let (heir, Primaries { seats, moving, handovers, .. }) = (self.enclosing(table).0, &self.primaries);
        let is_moving = |name: &str| {
            moving.contains_key(name) || handovers.values().flat_map(|it| &it.moves).any(|step| step.table == name)
        };
        if seats.get(table) == seats.get(heir) && !is_moving(table) && !is_moving(heir) {
            return Ok(());
        }
        let why = format!(
            "its keys would return to table {heir:?}, which has another primary at the moment; retry after the \
                failback, or run `lightcone home move` for both tables"
        );
        Err(Refused::Policy { table: table.to_owned(), why, not_yet: false })
    }

    /// Makes the table that gets a dropped table's keys wait for the writes of their earlier primaries.
    pub(super) fn bequeath_floor(&mut self, dropped: &str) {
        let (heir, entries) = (self.enclosing(dropped).0.to_owned(), self.primaries.floors.get(dropped).cloned());
        for (replica, seq) in entries.into_iter().flatten() {
            let floor = self.primaries.floors.entry(heir.clone()).or_default();
            match floor.iter_mut().find(|(other, _)| *other == replica) {
                Some((_, last)) => *last = seq.max(*last),
                None => floor.push((replica, seq)),
            }
        }
        self.set_floor(dropped, Vec::new());
    }

    /// The regions that can replace a home which leaves the cluster, best first: those whose primary can write.
    pub(super) fn heirs_of(&self, gone: &str) -> Vec<String> {
        let primaries = self.homes().nodes;
        let has_data =
            |id: NodeId| self.nodes.get(&id.0).is_some_and(|it| it.instance.is_some() || it.incarnation == 0);
        let serves = |region: &String| primaries.get(region).is_some_and(|id| has_data(*id) && self.can_write(*id));
        let mut heirs = Vec::from_iter(self.regions.keys().filter(|region| *region != gone).cloned());
        // The logs of earlier releases must give the same catalogue here.
        if self.level() >= Level::APPLICATIONS {
            let lacks = |region: &String| primaries.get(region).is_some_and(|id| self.uncounted(*id).is_some());
            heirs.sort_by_key(|region| (lacks(region), !serves(region)));
        }
        heirs
    }

    /// A region has left: another one takes over the keys that name it as their home.
    pub(super) fn inherit(&mut self, gone: &str) {
        let by_name = |policy: &Policy| matches!(policy.writers, Writers::Home(Home::Segment(_)));
        let tables = self.declared().filter_map(|table| Some((table.name(), table.policy()?)));
        let heirs = self.heirs_of(gone);
        let heir = |policy: &Policy| heirs.iter().find(|region| policy.placement.holds(region)).cloned();
        let inherited = tables.filter(|(_, policy)| by_name(policy));
        let inherited: Vec<_> =
            inherited.filter_map(|(table, policy)| Some((table.to_owned(), heir(policy)?))).collect();
        inherited.iter().for_each(|(table, heir)| self.primaries.inherit(table, gone, heir));
    }
}

/// The dials of a table after a region has left: the first heir that has the table takes the place of its home.
pub(crate) fn without_home(writers: &Writers, gone: &str, placement: &Placement, heirs: &[String]) -> Writers {
    let heir = heirs.iter().find(|region| placement.holds(region));
    match (writers, heir) {
        (Writers::Home(home), Some(heir)) => Writers::Home(home.inherited(gone, heir)),
        _ => writers.clone(),
    }
}

#[cfg(test)]
mod tests {
    use lc_core::{Dot, Level, NodeId, ReplicaId};
    use lc_policy::Primary;

    use crate::catalogue::testing::{alter, apply, claim, create, three_regions};
    use crate::{Catalogue, Change, Outcome, Refused};

    /// Three regions whose nodes all know homes.
    fn cluster() -> Catalogue {
        let mut catalogue = three_regions();
        let nodes = [1, 2, 3].map(NodeId).to_vec();
        apply(&mut catalogue, 11, Change::Level { level: Level::HOMES.0, nodes }).expect("never refused");
        catalogue
    }

    /// Carries a change out once each node has told its last entry: ten times its id.
    fn prepared(catalogue: &mut Catalogue, at_ms: u64, change: &Change) -> Result<(), Refused> {
        let change = Box::new(change.clone());
        let Outcome::Prepared { version } =
            apply(catalogue, at_ms, Change::Prepare { change: change.clone() })?.outcome
        else {
            panic!("a preparation")
        };
        let nodes: Vec<u16> = catalogue.active_nodes().map(|node| node.id.0).collect();
        for node in nodes {
            let silent = Change::Ready { node: NodeId(node), version, decided: None };
            assert!(!apply(catalogue, at_ms, silent)?.changed, "what it has committed is not known");
            let decided = Some((node, 10 * u64::from(node)));
            assert!(apply(catalogue, at_ms, Change::Ready { node: NodeId(node), version, decided })?.changed);
        }
        apply(catalogue, at_ms, Change::Prepared { version, change }).map(drop)
    }

    fn primary(catalogue: &Catalogue, key: &str) -> Option<(u16, String)> {
        match catalogue.tables().primary(key.as_bytes()).expect("a home") {
            Primary::Node(node, region) => Some((node.0, region.to_owned())),
            Primary::Anybody | Primary::Changing => None,
        }
    }

    #[test]
    fn a_table_gets_a_home_once_every_node_has_told_what_it_has_executed() {
        let orders = create("orders", &[("writers", "home(oslo)")]);
        let early = apply(&mut three_regions(), 20, Change::Prepare { change: Box::new(orders.clone()) });
        assert!(matches!(early, Err(Refused::Policy { not_yet: true, .. })), "{early:?}");
        let mut catalogue = cluster();
        let unprepared = apply(&mut catalogue, 20, orders.clone());
        assert_eq!(unprepared, Err(Refused::NotPrepared { table: "orders".to_owned() }));
        prepared(&mut catalogue, 21, &orders).expect("right");
        assert_eq!(primary(&catalogue, "orders:1"), Some((2, "oslo".to_owned())));
        let tables = catalogue.tables();
        let floor = tables.floor(b"orders:1").expect("a home begins with what was committed before");
        assert_eq!([1, 2, 3].map(|replica| floor.get(ReplicaId(replica))), [10, 20, 30]);
        assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
        // Other dials change as ever, and the home stays.
        apply(&mut catalogue, 22, alter("orders", &[("ack", "regions(2)")], None)).expect("no other primary");
        assert!(catalogue.tables().floor(b"orders:1").is_some());
        let dropped = Change::DropTable { name: "orders".to_owned(), expect_version: None, note: String::new() };
        assert!(matches!(apply(&mut catalogue, 23, dropped), Err(Refused::Policy { .. })));
        prepared(&mut catalogue, 24, &alter("orders", &[("writers", "any")], None)).expect("right");
        assert_eq!((primary(&catalogue, "orders:1"), catalogue.tables().floor(b"orders:1")), (None, None));
    }

    #[test]
    fn a_consensus_table_needs_its_level_and_three_regions() {
        let accounts = create("accounts", &[("writers", "consensus(oslo)")]);
        let mut catalogue = cluster();
        let early = prepared(&mut catalogue, 20, &accounts);
        assert!(matches!(early, Err(Refused::Policy { not_yet: true, .. })), "{early:?}");
        let nodes = [1, 2, 3].map(NodeId).to_vec();
        apply(&mut catalogue, 21, Change::Level { level: Level::CONSENSUS.0, nodes }).expect("never refused");
        prepared(&mut catalogue, 22, &accounts).expect("valid");
        prepared(&mut catalogue, 23, &alter("accounts", &[("writers", "home(kyiv)")], None)).expect("a move");
        assert!(catalogue.tables().named("accounts").expect("declared").policy.consensus);
        assert_eq!((accounts.level(), catalogue.snapshot()[0]), (Level::CONSENSUS, 13));
        assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
        let removal = Change::RemoveRegion { region: "oslo".to_owned() };
        let refused = apply(&mut catalogue, 24, removal.clone());
        assert!(matches!(refused, Err(Refused::TableInTheWay { .. })), "{refused:?}");
        // This needs no preparation, so it works while the region is down.
        apply(&mut catalogue, 25, alter("accounts", &[("writers", "home")], None)).expect("the same primary");
        apply(&mut catalogue, 26, removal).expect("a home table can have two regions");
        assert_eq!(primary(&catalogue, "accounts:1"), Some((3, "kyiv".to_owned())));
    }

    #[test]
    fn only_writes_from_before_consensus_can_be_stranded() {
        let mut catalogue = cluster();
        let nodes = [1, 2, 3].map(NodeId).to_vec();
        apply(&mut catalogue, 20, Change::Level { level: Level::CONSENSUS.0, nodes }).expect("never refused");
        prepared(&mut catalogue, 21, &create("orders", &[("writers", "home(oslo)")])).expect("valid");
        let listed = |catalogue: &Catalogue| {
            [20, 21].map(|seq| catalogue.tables().lists_as_stranded("orders", Dot::new(ReplicaId(2), seq)))
        };
        assert_eq!(listed(&catalogue), [true, true]);
        let consensus = alter("orders", &[("writers", "consensus")], None);
        assert!(matches!(apply(&mut catalogue, 22, consensus.clone()), Err(Refused::NotPrepared { .. })));
        prepared(&mut catalogue, 23, &consensus).expect("valid");
        assert_eq!(listed(&catalogue), [true, false]);
        assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
        apply(&mut catalogue, 24, alter("orders", &[("writers", "home")], None)).expect("the same primary");
        assert_eq!(listed(&catalogue), [true, true]);
    }

    #[test]
    fn a_region_that_cannot_write_does_not_replace_a_removed_home() {
        let (known, excluded) = Default::default();
        let report = lc_policy::Report { node: 3, version: 0, known, excluded, last: (3, 0), can_write: false };
        for is_reinitialized in [false, true] {
            let mut catalogue = cluster();
            let nodes = [1, 2, 3].map(NodeId).to_vec();
            apply(&mut catalogue, 12, Change::Level { level: Level::APPLICATIONS.0, nodes }).expect("never refused");
            prepared(&mut catalogue, 20, &create("orders", &[("writers", "home(oslo)")])).expect("right");
            prepared(&mut catalogue, 21, &create("users", &[("writers", "home(segment(2))")])).expect("right");
            match is_reinitialized {
                true => assert!(catalogue.renew_node(NodeId(3), 0).is_ok()),
                false => assert!(catalogue.note_report(&report)),
            }
            apply(&mut catalogue, 30, Change::RemoveRegion { region: "oslo".to_owned() }).expect("others are left");
            for key in ["orders:1", "users:oslo:1"] {
                assert_eq!(primary(&catalogue, key).expect("a home").1, "paris", "{key}");
            }
        }
    }

    #[test]
    fn another_region_becomes_the_home_for_one_that_was_removed() {
        let mut catalogue = cluster();
        prepared(&mut catalogue, 20, &create("orders", &[("writers", "home(oslo)")])).expect("right");
        prepared(&mut catalogue, 21, &create("users", &[("writers", "home(segment(2))")])).expect("right");
        prepared(&mut catalogue, 22, &create("jobs", &[("writers", "home(hash)")])).expect("right");
        let hash = catalogue.tables().named("jobs").expect("declared").policy.writers.to_string();
        assert_eq!(hash, "home(hash(kyiv, oslo, paris))");
        apply(&mut catalogue, 30, Change::RemoveRegion { region: "oslo".to_owned() }).expect("others are left");
        for key in ["orders:1", "users:oslo:1"] {
            assert_eq!(primary(&catalogue, key), Some((3, "kyiv".to_owned())), "{key}");
        }
        let hash = catalogue.tables().named("jobs").expect("declared").policy.writers.to_string();
        assert_eq!(hash, "home(hash(kyiv, kyiv, paris))", "no other key has moved");
        // A region of that name gets its keys back when somebody says so.
        apply(&mut catalogue, 40, Change::RegisterNode(claim(4, "oslo"))).expect("an id that is free");
        assert_eq!(primary(&catalogue, "users:oslo:1"), Some((3, "kyiv".to_owned())));
        prepared(&mut catalogue, 41, &alter("users", &[("writers", "home(segment(2))")], None)).expect("right");
        assert_eq!(primary(&catalogue, "users:oslo:1"), Some((4, "oslo".to_owned())));
        assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue));
    }
}
