//! Staleness of keys: how old the records here may be, for `bounded` reads and receipts.
//!
//! A key has two upper bounds, and the lower one counts. Every node in its table's placement may have written it, so
//! the stalest of those nodes is one bound. If the table has a home, the key's current primary alone is another. While a
//! transaction has locked the key, its coordinator counts too, because that node writes the key.

use lc_core::{Level, NodeId};
use lc_db::{LockMode, View};
use lc_policy::{Home, Primary, Table, Tables, Writers};
use lc_repl::{Replicator, Time};

use crate::member::Member;
use crate::member::slices::batches::Received;
use crate::member::storage::records::Records;
use crate::settings::{Peer, Settings};

impl Records {
    /// The nodes whose transactions have locked one of these keys for writing.
    fn coordinators_of<K: AsRef<[u8]>>(&self, tables: &Tables, keys: &[K]) -> Vec<NodeId> {
        let view = View::new(self, 0, 0).under(tables);
        let keys = if self.may_have_locks { keys } else { &[] };
        // The read itself reports rows that cannot be read.
        let locks = keys.iter().filter_map(|key| view.lock_on(key.as_ref()).ok()?);
        let holders = locks.filter(|lock| lock.mode == LockMode::Exclusive).flat_map(|lock| lock.holders);
        holders.filter(|holder| holder.foreign.is_none()).map(|holder| holder.attempt.node).collect()
    }
}

impl Settings {
    /// True in a cluster of two nodes: the other node is no majority, and so cannot fail this one over.
    fn is_irreplaceable(&self) -> bool {
        self.peers.len() <= 1
    }

    fn holders_of<'a>(&'a self, table: &'a Table) -> impl Iterator<Item = &'a Peer> {
        self.peers.iter().filter(|peer| table.is_held_in(&peer.region))
    }
}

impl Shard<'_> {
    fn staleness(
        &self,
        settings: &Settings,
        tables: &Tables,
        replicator: &Replicator<Received>,
        now: Time,
    ) -> Option<Time> {
        let of_holders = worst(
            settings.holders_of(self.table).map(|peer| staleness_that_counts(settings, tables, replicator, now, peer)),
        );
        // The floor lists the last writes of earlier primaries.
        let floor = tables.homes().floors.get(&self.table.name);
        let primary = self.primary.filter(|_| floor.is_none_or(|floor| replicator.applied().covers_all(floor)));
        // The previous primary of an unfinished move may still be writing.
        let primary = primary.filter(|_| !tables.homes().moving.contains_key(&self.table.name));
        let of_primary = primary.and_then(|node| replicator.staleness_of_primary(now, node));
        // Until a move is complete, the previous primary may still be writing.
        let previous = tables.homes().moving.get(&self.table.name).map(|moving| NodeId(moving.from));
        let of_previous = previous.filter(|node| *node != settings.node).map(|node| replicator.staleness(now, node));
        let of_primaries = worst([of_primary].into_iter().chain(of_previous));
        of_holders.into_iter().chain(of_primaries).min()
    }
}

impl Member {
    /// How old any data here may be: the worst staleness of all other nodes, including removed ones; `None`: unknown.
    pub fn staleness(&self, now: Time) -> Option<Time> {
        worst(
            self.settings
                .peers
                .iter()
                .map(|peer| staleness_that_counts(&self.settings, &self.tables, &self.replicator, now, peer)),
        )
        .and_then(|age| Some(age.max(staleness_of_departed(&self.settings, &self.replicator, now)?)))
    }

    /// How old the data that came from one node may be; `None`: unknown.
    pub fn staleness_of(&self, now: Time, node: NodeId) -> Option<Time> {
        self.replicator.staleness(now, node)
    }

    /// Each peer with its region. Remote nodes are left out.
    pub fn peer_regions(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.settings.peers.iter().map(|peer| (peer.node, peer.region.as_str()))
    }

    /// [`View::importing_nodes`] of this node's records.
    pub fn importing_nodes(&self) -> Option<Vec<(NodeId, String)>> {
        View::new(&self.records, 0, 0).importing_nodes()
    }

    /// How old the records of these keys may be; `None`: unknown. No keys stand for all keys of this region.
    pub fn staleness_of_keys<K: AsRef<[u8]>>(&self, now: Time, keys: &[K]) -> Option<Time> {
        let of_shards = worst(
            shards(&self.settings, &self.tables, keys)
                .iter()
                .map(|shard| shard.staleness(&self.settings, &self.tables, &self.replicator, now)),
        )?;
        let of_coordinators = worst(
            self.records.coordinators_of(&self.tables, keys).into_iter().map(|node| self.staleness_of(now, node)),
        )?;
        // The region of a removed node is not known any more, so its last writes count for every table.
        Some(of_shards.max(of_coordinators).max(staleness_of_departed(&self.settings, &self.replicator, now)?))
    }

    /// Names the sources of writes that make these keys staler than `limit`, for an error message.
    pub fn stale_sources<K: AsRef<[u8]>>(&self, now: Time, keys: &[K], limit: Time) -> String {
        let is_stale = |age: Option<Time>| age.is_none_or(|age| age > limit);
        let mut sources = vec![(
            "removed or reinitialized nodes".to_owned(),
            staleness_of_departed(&self.settings, &self.replicator, now),
        )];
        for shard in shards(&self.settings, &self.tables, keys)
            .iter()
            .filter(|shard| is_stale(shard.staleness(&self.settings, &self.tables, &self.replicator, now)))
        {
            match shard.primary.filter(|_| self.tables.level() >= Level::HANDOVER) {
                Some(node) => sources.push((
                    primary_name(&self.settings, &self.tables, node),
                    shard.staleness(&self.settings, &self.tables, &self.replicator, now),
                )),
                None => sources.extend(self.settings.holders_of(shard.table).map(|peer| {
                    (
                        peer.region.clone(),
                        staleness_that_counts(&self.settings, &self.tables, &self.replicator, now, peer),
                    )
                })),
            }
        }
        for node in self.records.coordinators_of(&self.tables, keys) {
            let name = format!("the coordinator of a transaction in {}", self.region_of(node));
            sources.push((name, self.staleness_of(now, node)));
        }
        let mut texts: Vec<String> = Vec::new();
        for (source, age) in sources.into_iter().filter(|(_, age)| is_stale(*age)) {
            let age = age.map_or("an unknown time".to_owned(), |age| format!("{} ms", age.as_millis()));
            let text = format!("{age} behind {source}");
            if !texts.contains(&text) {
                texts.push(text);
            }
        }
        texts.join(", ")
    }

    /// Records whether this node is certain that no failover has replaced it. Heartbeats report that to the peers.
    /// Call it before a bounded read too, whose bound may be shorter than a tick.
    pub(crate) fn note_standing(&mut self, now: Time) {
        self.note_time(now);
        let stands = self.tables.level() >= Level::HANDOVER
            && self.lease().is_some_and(|holds| holds || self.settings.is_irreplaceable());
        self.replicator.set_standing(now, self.tables.version, stands);
    }

    /// True if no table has a home or a placement, so that all keys are equally stale.
    pub(crate) fn all_plain(&self) -> bool {
        self.tables.all_plain()
    }
}

/// The staleness of the tables that transactions across shards can write; `None`: unknown. Their primaries fail over
/// automatically, so the loss of another region raises it only briefly.
pub fn staleness_of_transactions(member: &Member, now: Time) -> Option<Time> {
    let mut shards = shards::<&[u8]>(&member.settings, &member.tables, &[]);
    shards.retain(|it| it.table.policy.writers != Writers::Any && it.table.policy.failover.is_auto());
    worst(shards.iter().map(|shard| shard.staleness(&member.settings, &member.tables, &member.replicator, now)))
}

/// For so few keys, picking samples would take longer than it saves.
const UNSAMPLED_KEYS_MAX: usize = 16;

/// Keys of one table that have the same primary.
struct Shard<'a> {
    table: &'a Table,
    /// `None`: the table has no home, or its home is moving.
    primary: Option<NodeId>,
}

/// The greatest staleness; `None` if any is unknown.
fn worst(mut ages: impl Iterator<Item = Option<Time>>) -> Option<Time> {
    ages.try_fold(Time::ZERO, |worst, age| Some(worst.max(age?)))
}

fn primary_name(settings: &Settings, tables: &Tables, node: NodeId) -> String {
    match node == settings.node {
        true => "the cluster, as a primary without a lease".to_owned(),
        false => format!("the primary in {}", settings.region_of(tables, node)),
    }
}

/// The primaries of all keys of a table; `None` stands for keys without a known primary.
fn primaries_of(tables: &Tables, table: &Table) -> Vec<Option<NodeId>> {
    let homes = tables.homes();
    let is_moving = tables.preparing().is_some_and(|preparing| preparing.primary_changes);
    let regions: Vec<&String> = match &table.policy.writers {
        Writers::Home(Home::Segment(_)) if !is_moving => {
            homes.nodes.keys().filter(|region| table.is_held_in(region)).collect()
        }
        Writers::Home(home) if !is_moving => home.named().iter().collect(),
        _ => Vec::new(),
    };
    let heirs = homes.heirs.get(&table.name);
    let primary = |region: &String| {
        let region = heirs.and_then(|heirs| heirs.get(region)).unwrap_or(region);
        let (_, node) = homes.node_in(&table.name, region)?;
        (!homes.is_handing_over(node, &table.name)).then_some(node)
    };
    if regions.is_empty() { vec![None] } else { regions.into_iter().map(primary).collect() }
}

/// The distinct shards of these keys, or all shards of this region if there are no keys.
fn shards<'a, K: AsRef<[u8]>>(settings: &'a Settings, tables: &'a Tables, keys: &[K]) -> Vec<Shard<'a>> {
    let mut shards: Vec<Shard<'_>> = Vec::new();
    if keys.is_empty() {
        for table in tables.iter().filter(|table| table.is_held_in(&settings.region)) {
            shards.extend(primaries_of(tables, table).into_iter().map(|primary| Shard { table, primary }));
        }
    }
    let mut is_sample = tables.sample_filter();
    for key in keys.iter().map(AsRef::as_ref).filter(|key| keys.len() <= UNSAMPLED_KEYS_MAX || is_sample(key)) {
        let table: &Table = tables.of_key(key);
        let primary = if let Ok(Primary::Node(node, _)) = tables.primary(key) { Some(node) } else { None };
        if !shards.iter().any(|shard| std::ptr::eq(shard.table, table) && shard.primary == primary) {
            shards.push(Shard { table, primary });
        }
    }
    shards
}

/// The staleness of one node's writes. A node that has long been silent does not block reads while another node of
/// its region is reachable, because this node has all of its writes that the other node has.
fn staleness_that_counts(
    settings: &Settings,
    tables: &Tables,
    replicator: &Replicator<Received>,
    now: Time,
    peer: &Peer,
) -> Option<Time> {
    // This node is such a witness for its own region, provided that it is not the isolated one: any peer proves that.
    let witness = |node: NodeId| peer.region == settings.region || settings.region_of(tables, node) == peer.region;
    let is_done_without = replicator.is_done_without(now, peer.node, witness);
    if is_done_without { Some(Time::ZERO) } else { replicator.staleness_of_counting(now, peer.node) }
}

fn staleness_of_departed(settings: &Settings, replicator: &Replicator<Received>, now: Time) -> Option<Time> {
    let is_present = |node: NodeId| settings.peers.iter().any(|peer| peer.node == node);
    replicator.staleness_of_departed(now, is_present)
}
