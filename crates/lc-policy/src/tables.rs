//! The tables as the data path sees them: a copy of the catalogue that is looked up for each command and never waits.

use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use lc_core::{Dot, Level, NodeId, ReplicaId, VersionVector};
use lc_crdt::Merge;

use crate::global_copies::{GLOBAL_COPIES_TABLE, is_global_copy, owner_key};
use crate::hash_tags::tagged_name;
use crate::partitions::{names_table, parent_of, second_segment};
use crate::{
    Ack, Home, Homes, KeyClass, LastEntries, Placement, Policy, Read, Remotes, Shard, SlotMoves, Splits, SqlKey,
    Writers, sql_partition_table,
};

/// The name of the table for keys that belong to no declared table.
pub const DEFAULT_TABLE: &str = "default";

/// A table's policy, with its placement now and its target.
#[derive(Clone, PartialEq, Debug)]
pub struct Table {
    /// Its name.
    pub name: String,
    /// Grows with each change of its policy.
    pub version: u64,
    /// Its dials.
    pub policy: Policy,
    /// The catalogue's version at which its placement or target changed last; 0: it was never restricted.
    pub placement_version: u64,
    /// The placement that takes effect once every region in it has the table's records; `None`: no move is in progress.
    pub target: Option<Placement>,
}

impl Table {
    /// Whether the region of this name has the table's records and answers for them.
    pub fn is_held_in(&self, region: &str) -> bool {
        self.policy.placement.holds(region)
    }

    /// The key of the hidden hash that stores the locks on this table's keys. Every primary of the table writes it.
    pub fn locks_key(&self) -> Vec<u8> {
        hidden_key(&self.name, LOCKS)
    }

    /// Whether its reads and writes need nothing but this node.
    pub fn is_plain(&self) -> bool {
        let policy = &self.policy;
        policy.writers == Writers::Any
            && policy.merge == Merge::Typed
            && !self.is_restricted()
            && !self.has_write_rules()
            && policy.ack == Ack::Local
            && matches!(policy.read, Read::Eventual | Read::Causal | Read::Session)
    }

    /// Whether the table's bytes may go to the region of this name: it holds the table or is arriving.
    pub fn receives(&self, region: &str) -> bool {
        self.is_held_in(region) || self.is_wanted_in(region)
    }

    /// Whether the region of this name is receiving the table's records. Until it has all of them, it answers no client
    /// for this table and counts in no acknowledgement.
    pub fn is_arriving_in(&self, region: &str) -> bool {
        !self.is_held_in(region) && self.is_wanted_in(region)
    }

    /// Whether `from` can send `region` everything of this table that it needs, under the current placement and under
    /// the target.
    fn is_refilled(&self, from: &str, region: &str) -> bool {
        let wants = |target: &Placement| !target.holds(region) || target.holds(from);
        (!self.receives(region) || self.is_held_in(from)) && self.target.as_ref().is_none_or(wants)
    }

    fn is_wanted_in(&self, region: &str) -> bool {
        self.target.as_ref().is_some_and(|target| target.holds(region))
    }

    fn has_write_rules(&self) -> bool {
        self.policy.residency.is_partitioned || !self.policy.residency.global_fields.is_empty()
    }

    fn is_restricted(&self) -> bool {
        self.policy.placement != Placement::Everywhere || self.target.is_some()
    }
}

/// All declared tables, and the default table for all other keys. Cheap to look up, replaced as a whole.
#[derive(Clone, Debug)]
pub struct Tables {
    /// The version of the catalogue that this copy was made from; 0: no table was ever declared.
    pub version: u64,
    default: Arc<Table>,
    declared: ByName,
    /// The [`length_bit`] of each declared name. It spares most keys of the default table a lookup.
    name_lengths: u64,
    /// The partitions of each table that has any, by their second segment. They are in `declared` too.
    partitions: HashMap<String, ByName, RandomState>,
    /// The built-in table of all global copies.
    global_copies: Arc<Table>,
    has_write_rules: bool,
    has_caches: bool,
    has_homes: bool,
    plain: bool,
    restricted: Vec<Arc<Table>>,
    /// The catalogue's version at which any placement changed last.
    placed: u64,
    preparing: Option<Preparing>,
    draining: Option<String>,
    level: Level,
    homes: Homes,
    shard: Option<Shard>,
    splits: Splits,
    slot_moves: SlotMoves,
    /// The restricted partitions of [`SlotMoves::departed`]. They have no rows here, and only filter old entries.
    departed: ByName,
    sealed: VersionVector,
    remotes: Remotes,
}

type ByName = HashMap<Vec<u8>, Arc<Table>, RandomState>;

/// The node that executes a write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Primary<'a> {
    /// The node that is asked, whichever it is.
    Anybody,
    /// This one.
    Node(NodeId, &'a str),
    /// No node for a moment, because the table's primary is changing.
    Changing,
}

/// A key that has no home region by its table's rule.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NoHome {
    /// The table.
    pub table: String,
    /// The name in the key that should be a region's; `None`: the key has no such part.
    pub named: Option<String>,
    /// Regions that it may name.
    pub right: Vec<String>,
    /// The condition for which a restored table waits, in words.
    pub awaited: Option<String>,
}

/// A change of placement that is applied once every region is ready for it.
#[derive(Clone, PartialEq, Debug)]
pub struct Preparing {
    /// The catalogue's version at which the change was requested.
    pub version: u64,
    /// The table after the change. Until then its keys keep their placement.
    pub table: Table,
    /// Whether its placement changes.
    pub placement_changes: bool,
    /// Whether the table's primary changes. No node executes its writes until the change is complete.
    pub primary_changes: bool,
}

impl Default for Tables {
    fn default() -> Tables {
        Tables::new(0, Vec::new())
    }
}

impl Tables {
    /// A copy of the catalogue at `version`. If no table is named `default`, that table has the default dials.
    pub fn new(version: u64, tables: Vec<Table>) -> Tables {
        let mut default = Arc::new(Table {
            name: DEFAULT_TABLE.to_owned(),
            version: 0,
            policy: Policy::default(),
            placement_version: 0,
            target: None,
        });
        let placed = tables.iter().map(|table| table.placement_version).max().unwrap_or(0);
        let global_copies = Arc::new(Table { name: GLOBAL_COPIES_TABLE.to_owned(), ..Table::clone(&default) });
        let has_caches = tables.iter().any(|table| table.policy.cache != crate::Cache::Off);
        let has_write_rules = tables.iter().any(Table::has_write_rules);
        let has_homes = tables.iter().any(|table| table.policy.writers != Writers::Any);
        let (mut declared, mut partitions) = (ByName::default(), HashMap::<String, ByName, RandomState>::default());
        for table in tables.into_iter().map(Arc::new) {
            if let Some((parent, segment)) = table.name.split_once(':') {
                partitions.entry(parent.to_owned()).or_default().insert(segment.into(), table.clone());
            }
            if table.name == DEFAULT_TABLE {
                default = table;
            } else {
                declared.insert(table.name.clone().into_bytes(), table);
            }
        }
        let plain = declared.values().chain([&default]).all(|table| table.is_plain());
        let restricted = declared.values().chain([&default]).filter(|table| table.is_restricted()).cloned();
        let mut restricted: Vec<Arc<Table>> = restricted.collect();
        restricted.sort_by(|a, b| a.name.cmp(&b.name));
        let (preparing, level, homes) = (None, Level::FIRST, Homes::default());
        Tables {
            version,
            default,
            plain,
            restricted,
            name_lengths: declared.keys().fold(0, |bits, name| bits | length_bit(name)),
            declared,
            partitions,
            global_copies,
            has_write_rules,
            has_caches,
            has_homes,
            placed,
            preparing,
            draining: None,
            level,
            homes,
            shard: None,
            splits: Splits::default(),
            slot_moves: SlotMoves::default(),
            departed: ByName::default(),
            sealed: VersionVector::new(),
            remotes: Remotes::new(),
        }
    }

    /// The same tables, while regions prepare for a change of placement or primary.
    pub fn while_preparing(self, preparing: Option<Preparing>) -> Tables {
        let plain = self.plain && !preparing.as_ref().is_some_and(|preparing| preparing.primary_changes);
        Tables { preparing, plain, ..self }
    }

    /// The same tables, while a prepared change waits for this table's transactions across shards.
    pub fn while_draining(self, draining: Option<String>) -> Tables {
        Tables { draining, ..self }
    }

    /// The table that gets no new lock and no decision record, because the change being prepared would lose them.
    pub fn draining(&self) -> Option<&Arc<Table>> {
        self.draining.as_deref().map(|name| self.named_or_enclosing(name))
    }

    /// The same tables, in a cluster with these remote regions.
    pub fn with_remotes(self, remotes: Remotes) -> Tables {
        Tables { remotes, ..self }
    }

    /// The nodes of remote regions.
    pub fn remotes(&self) -> &Remotes {
        &self.remotes
    }

    /// The same tables, in this shard.
    pub fn in_shard(self, shard: Option<Shard>) -> Tables {
        Tables { shard, ..self }
    }

    /// This node's shard; `None` while shards are not enabled.
    pub fn shard(&self) -> Option<&Shard> {
        self.shard.as_ref()
    }

    /// The same tables, in a shard with these splits. A split changes which rows a node stores, as a placement does.
    pub fn with_splits(self, splits: Splits) -> Tables {
        let (plain, placed) = (self.plain && splits.pause.is_none(), self.placed.max(splits.last_version));
        Tables { splits, plain, placed, ..self }
    }

    /// The running split of this node's shard, and its last one.
    pub fn splits(&self) -> &Splits {
        &self.splits
    }

    /// The same tables, in a shard with these moves of slots.
    pub fn with_slot_moves(self, slot_moves: SlotMoves) -> Tables {
        let mut departed = ByName::default();
        for (database, former) in &slot_moves.departed {
            for (number, placement) in &former.placements {
                let name = sql_partition_table(database, *number);
                let policy = Policy { placement: placement.clone(), ..Policy::default() };
                let table = Table { name: name.clone(), version: 0, policy, placement_version: 0, target: None };
                departed.insert(name.into_bytes(), Arc::new(table));
            }
        }
        Tables { plain: self.plain && slot_moves.frozen().is_none(), slot_moves, departed, ..self }
    }

    /// The same tables, with these entries sealed.
    pub fn with_sealed(self, entries: &LastEntries) -> Tables {
        Tables { sealed: entries.iter().map(|(&replica, &seq)| (ReplicaId(replica), seq)).collect(), ..self }
    }

    /// The entries that no journal may send, because some have restricted rows whose placement no longer exists.
    pub fn sealed(&self) -> &VersionVector {
        &self.sealed
    }

    /// The shard's running move of slots, and its earlier ones.
    #[inline]
    pub fn slot_moves(&self) -> &SlotMoves {
        &self.slot_moves
    }

    /// The shard, if it was split and no move has followed. Its nodes then drop all other slots' rows by themselves.
    pub fn half(&self) -> Option<&Shard> {
        let split = self.splits.last_version;
        self.shard().filter(|_| split > 0 && !self.slot_moves.splits.contains_key(&split))
    }

    /// Whether a command's view of the rows depends on these tables: by a dial, or by the shard's slots.
    pub fn affect_views(&self) -> bool {
        !self.plain || self.shard.is_some()
    }

    /// The same tables with these primaries.
    pub fn with_homes(self, homes: Homes) -> Tables {
        Tables { homes, ..self }
    }

    /// The node that executes writes of this key.
    ///
    /// # Errors
    /// The key has no home.
    pub fn primary(&self, key: &[u8]) -> Result<Primary<'_>, NoHome> {
        let table = self.of_key(key);
        if table.policy.writers == Writers::Any && !self.is_any_changing() {
            return Ok(Primary::Anybody);
        }
        let key = without_mark(key);
        if self.splits.pause.is_some()
            || self.slot_moves.is_frozen(key)
            || self.is_changing(key, &table.name) && !is_global_copy(key)
        {
            return Ok(Primary::Changing);
        }
        let Writers::Home(home) = &table.policy.writers else { return Ok(Primary::Anybody) };
        if KeyClass::test(key, KeyClass::is_table_state) {
            return Ok(Primary::Anybody);
        }
        let named = home.of_key(key).map(String::from_utf8_lossy);
        let no_home = |right, awaited| NoHome {
            table: table.name.clone(),
            named: named.as_deref().map(str::to_owned),
            right,
            awaited,
        };
        if let Some(awaited) = self.homes.waiting.get(&table.name) {
            return Err(no_home(Vec::new(), Some(awaited.clone())));
        }
        let heirs = self.homes.heirs.get(&table.name);
        let region = named.as_deref().map(|name| heirs.and_then(|heirs| heirs.get(name)).map_or(name, String::as_str));
        let primary = region.and_then(|region| self.homes.node_in(&table.name, region));
        match primary.filter(|(region, _)| table.is_held_in(region)) {
            Some((_, node)) if self.homes.is_handing_over(node, &table.name) => Ok(Primary::Changing),
            Some((region, node)) => Ok(Primary::Node(node, region)),
            None => {
                let right = self.homes.nodes.keys().filter(|region| table.is_held_in(region)).cloned().collect();
                Err(no_home(right, None))
            }
        }
    }

    /// The region that a key's table names as its home, even while a temporary primary in another region has the key.
    pub fn declared_home(&self, key: &[u8]) -> Option<Vec<u8>> {
        let (table, key) = (self.of_key(key), without_mark(key));
        let Writers::Home(home) = &table.policy.writers else { return None };
        // A hash over one region is that region.
        let declared = self.homes.declared.get(&table.name).map(|names| Home::Hash(names.clone()));
        let has_home = !KeyClass::test(key, KeyClass::survives_failover);
        declared.as_ref().unwrap_or(home).of_key(key).filter(|_| has_home).map(<[u8]>::to_vec)
    }

    /// Whether the primary of this key's table is changing. The table may not be declared yet.
    fn is_changing(&self, key: &[u8], table: &str) -> bool {
        let changing = self.preparing.as_ref().filter(|preparing| preparing.primary_changes);
        changing.is_some_and(|preparing| {
            let name = &preparing.table.name;
            // The keys of a declared partition do not follow a change of its parent.
            let is_in_other_partition = parent_of(table) == Some(name);
            name == table || !is_in_other_partition && names_table(key, name, preparing.table.policy.hash_tags)
        })
    }

    /// Whether any table has homes, or is getting or losing them.
    pub fn has_primaries(&self) -> bool {
        !self.plain && (self.has_homes || self.is_any_changing())
    }

    /// Whether some writes are paused, because their primary or their shard is changing.
    fn is_any_changing(&self) -> bool {
        self.preparing.as_ref().is_some_and(|preparing| preparing.primary_changes)
            || self.splits.pause.is_some()
            || self.slot_moves.frozen().is_some()
    }

    /// The rule by which concurrent values of this key merge.
    pub fn merge_of(&self, key: &[u8]) -> &Merge {
        if KeyClass::test(key, KeyClass::follows_merge_dial) { &self.of_key(key).policy.merge } else { &Merge::Typed }
    }

    /// The primaries of home regions.
    pub fn homes(&self) -> &Homes {
        &self.homes
    }

    /// Whether a write of this key is discarded, because the primary that committed it had been replaced.
    pub fn is_discarded(&self, key: &[u8], dot: Dot) -> bool {
        if self.homes.discards.is_empty() {
            return false;
        }
        // Release 7458f05 discards writes of the global erasure list, and all nodes must agree.
        let is_exempt =
            |class: KeyClass| class.survives_failover() && (!class.is_global() || self.level >= Level::LIFECYCLE);
        if KeyClass::test(key, is_exempt) {
            return false;
        }
        // A global copy is written in the same entry as its record.
        let table = &self.of_key(owner_key(key)).name;
        let exempt = self.homes.untagged_discards.get(table).filter(|_| key.starts_with(b"{")).copied().unwrap_or(0);
        self.homes
            .discards
            .get(table)
            .is_some_and(|discards| discards.iter().skip(exempt).any(|discard| discard.has(dot)))
    }

    /// Like [`Tables::is_discarded`], for an op of an entry that may have an anchor. Only the anchor's table counts then.
    pub fn is_op_discarded(&self, anchor: Option<&str>, key: &[u8], dot: Dot) -> bool {
        match anchor {
            Some(table) => self.homes.discards.get(table).is_some_and(|ranges| ranges.iter().any(|it| it.has(dot))),
            None => self.is_discarded(key, dot),
        }
    }

    /// Whether primaries need leases: for automatic failover, or for strong reads, which any request may ask for.
    pub fn needs_leases(&self) -> bool {
        self.has_homes && self.level >= Level::FAILOVER
    }

    /// The entries that this key's primary must have applied.
    pub fn floor(&self, key: &[u8]) -> Option<&VersionVector> {
        self.homes.floors.get(&self.of_key(key).name)
    }

    /// The change of placement that regions are preparing for.
    pub fn preparing(&self) -> Option<&Preparing> {
        self.preparing.as_ref()
    }

    /// The same tables, in a cluster of this level.
    pub fn at_level(self, level: Level) -> Tables {
        Tables { level, ..self }
    }

    /// The newest format level that every node reads. A write that needs a later level uses the earlier format, or is
    /// refused.
    pub fn level(&self) -> Level {
        self.level
    }

    /// The same tables, after a table that is not declared any more changed its placement at `version`.
    pub fn placed_since(self, version: u64) -> Tables {
        Tables { placed: self.placed.max(version), ..self }
    }

    /// Whether every table is local, typed and everywhere, so that commands need no table lookup.
    pub fn all_plain(&self) -> bool {
        self.plain
    }

    /// The table that a key belongs to.
    pub fn of_key(&self, key: &[u8]) -> &Arc<Table> {
        if self.declared.is_empty() {
            return &self.default;
        }
        if is_global_copy(key) {
            return &self.global_copies;
        }
        let table = self.of_prefix(table_of(key));
        if self.partitions.is_empty() {
            return table;
        }
        let partition = self.partitions.get(&table.name).and_then(|of_table| of_table.get(&key[second_segment(key)?]));
        partition.unwrap_or(table)
    }

    /// Whether the keys that begin with this text, which contains a `:`, may be in several partitions of their table.
    pub fn spans_partitions(&self, prefix: &[u8]) -> bool {
        second_segment(prefix).is_none() && self.partitions.contains_key(&self.of_key(prefix).name)
    }

    /// The table that has the keys of `name`: that table, or while it is not declared its parent or the default table.
    pub fn named_or_enclosing(&self, name: &str) -> &Arc<Table> {
        self.named(name).or_else(|| self.named(parent_of(name)?)).unwrap_or(&self.default)
    }

    /// Whether any table has `partitioned=on` or global fields, so that writes must look up their tables.
    pub fn has_write_rules(&self) -> bool {
        self.has_write_rules
    }

    /// Whether any table is a cache.
    pub fn has_caches(&self) -> bool {
        self.has_caches
    }

    /// The same tables, all placed everywhere. For tests that must show that they would notice a leak.
    pub fn without_placements(&self) -> Tables {
        let everywhere = |table: &Arc<Table>| {
            let policy = Policy { placement: Placement::Everywhere, ..table.policy.clone() };
            Table { policy, target: None, ..Table::clone(table) }
        };
        let tables = Tables::new(self.version, self.iter().map(everywhere).collect());
        tables.at_level(self.level).with_homes(self.homes.clone()).in_shard(self.shard.clone())
    }

    /// The table of keys that begin with this text and a `:`, apart from those in its partitions.
    pub fn of_prefix(&self, prefix: &[u8]) -> &Arc<Table> {
        let tagged = || self.declared.get(tagged_name(prefix)?).filter(|table| table.policy.hash_tags);
        let named = (self.name_lengths & length_bit(prefix) != 0).then(|| self.declared.get(prefix)).flatten();
        named.or_else(tagged).unwrap_or(&self.default)
    }

    /// Tables whose placement names regions or is about to change, by name.
    pub fn restricted(&self) -> &[Arc<Table>] {
        &self.restricted
    }

    /// Tables that the region of this name does not hold. An arriving region does not hold its tables yet.
    pub fn withheld_from<'a>(&'a self, region: &'a str) -> impl Iterator<Item = &'a Arc<Table>> {
        self.restricted.iter().filter(move |table| !table.is_held_in(region))
    }

    /// Tables whose bytes must not be in the region of this name: it neither holds them nor is arriving.
    pub fn not_received_in<'a>(&'a self, region: &'a str) -> impl Iterator<Item = &'a Arc<Table>> {
        self.restricted.iter().filter(move |table| !table.receives(region))
    }

    /// Tables for which the region of this name is arriving.
    pub fn arriving_in<'a>(&'a self, region: &'a str) -> impl Iterator<Item = &'a Arc<Table>> {
        self.restricted.iter().filter(move |table| table.is_arriving_in(region))
    }

    /// Whether a region of this name has this key's records and answers for them.
    pub fn may_hold(&self, region: &str, key: &[u8]) -> bool {
        self.restricted.is_empty() || self.of_key(key).is_held_in(region)
    }

    /// Whether this key's bytes may go to a region of this name: it holds them or is arriving.
    pub fn may_receive(&self, region: &str, key: &[u8]) -> bool {
        self.restricted.is_empty() && self.departed.is_empty() || self.placing(key).receives(region)
    }

    /// The table whose placement applies to a key in an entry, which may be older than its database's departure.
    pub fn placing(&self, key: &[u8]) -> &Arc<Table> {
        // Clients' keys with the same prefix have other slots.
        let is_internal = || SqlKey::parse(key).is_some() || KeyClass::test(key, KeyClass::is_table_state);
        let partition = if self.departed.is_empty() || !is_internal() { None } else { second_segment(key) };
        partition.and_then(|number| self.departed(&key[..number.end])).unwrap_or_else(|| self.of_key(key))
    }

    /// A restricted partition of a SQL database that has left this shard.
    pub fn departed(&self, name: &[u8]) -> Option<&Arc<Table>> {
        self.departed.get(name)
    }

    /// Whether an entry can have ops that this region must not receive.
    pub fn filters_entries_for(&self, region: &str) -> bool {
        self.restricted.iter().chain(self.departed.values()).any(|table| !table.receives(region))
    }

    /// Whether `from` holds every table of which `region` gets anything, so that it can send records in place of entries.
    pub fn can_refill(&self, from: &str, region: &str) -> bool {
        self.restricted.iter().all(|table| !table.receives(region) || table.is_held_in(from))
    }

    /// Whether two regions store the same tables.
    pub fn hold_same(&self, [one, other]: [&str; 2]) -> bool {
        self.restricted.iter().all(|table| table.is_held_in(one) == table.is_held_in(other))
    }

    /// Whether `from` can send `region` records in place of entries under the current placements, under the targets,
    /// and after the change being prepared. Only then may journals drop those entries.
    pub fn stays_refillable(&self, from: &str, region: &str) -> bool {
        let prepared = self.preparing.as_ref().map(|preparing| &preparing.table);
        self.refills(from, region) && prepared.is_none_or(|table| table.is_refilled(from, region))
    }

    /// Whether each region keeps every source of records that it has now, once `after` is in force: for all its tables,
    /// and for each single table. If not, journals may drop entries that a region could then get from nowhere.
    pub fn keeps_refills(&self, after: &Tables, regions: &[&str]) -> bool {
        // `preparing` is ignored, because not every node knows of the change being prepared.
        let gives = |table: &Table, from: &str, to: &str| table.is_held_in(from) && table.receives(to);
        let moved = after.restricted.iter().map(|now| (self.named_or_enclosing(&now.name), now));
        let moved: Vec<(&Arc<Table>, &Arc<Table>)> = moved.collect();
        let keeps = |from: &str, to: &str| {
            let has_less = |(then, now): &(&Arc<Table>, &Arc<Table>)| {
                gives(then, from, to) && !gives(now, from, to) && now.receives(to)
            };
            (!self.refills(from, to) || after.refills(from, to)) && !moved.iter().any(has_less)
        };
        regions.iter().all(|from| regions.iter().all(|to| from == to || keeps(from, to)))
    }

    fn refills(&self, from: &str, region: &str) -> bool {
        self.restricted.iter().all(|table| table.is_refilled(from, region))
    }

    /// The catalogue's version at which any placement changed last; 0: none ever did. It never decreases, even when a
    /// table's placement becomes `everywhere`.
    pub fn placement_version(&self) -> u64 {
        self.placed
    }

    /// The table of this name.
    pub fn named(&self, name: &str) -> Option<&Arc<Table>> {
        if name == DEFAULT_TABLE { Some(&self.default) } else { self.declared.get(name.as_bytes()) }
    }

    /// Every table, the default one first, then by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Table>> {
        let mut declared: Vec<&Arc<Table>> = self.declared.values().collect();
        declared.sort_by(|a, b| a.name.cmp(&b.name));
        std::iter::once(&self.default).chain(declared)
    }
}

/// The key of the note that a request with an id was carried out. The note stands beside the record that the request wrote first.
pub fn mark_of(key: &[u8], id: &[u8]) -> Vec<u8> {
    [key, MARK, id].concat()
}

/// The key under which the reply to a forwarded write is stored. It contains the random number of the sending process,
/// and the number of its request.
pub fn mark_of_question(key: &[u8], asker: u64, number: u64) -> Vec<u8> {
    [key, MARK, OF_NODE, &asker.to_be_bytes(), &number.to_be_bytes()].concat()
}

/// The key of the hash in which the stranded writes of a table stand: they were executed, and do not count. It belongs to the table, so it lies in the same
/// regions. Every region may write it, wherever the table's home is.
pub fn stranded_key(table: &str) -> Vec<u8> {
    hidden_key(table, STRANDED)
}

fn hidden_key(table: &str, name: &[u8]) -> Vec<u8> {
    match table {
        DEFAULT_TABLE => name.to_vec(),
        table => [table.as_bytes(), b":", name].concat(),
    }
}

/// The client's id of a request, if a key is that of the note about it.
pub fn id_of_mark(key: &[u8]) -> Option<&[u8]> {
    let key_bytes = without_mark(key).len();
    let id = key.get(key_bytes + MARK.len()..).filter(|_| key_bytes < key.len() && !is_global_copy(key));
    id.filter(|id| !id.starts_with(OF_NODE) || id.len() != OF_NODE.len() + 16)
}

/// The record beside which a note stands; any other key as it is.
pub(crate) fn without_mark(key: &[u8]) -> &[u8] {
    // Hardly any key has a zero byte.
    let zeros = key.iter().enumerate().filter(|(_, byte)| **byte == 0);
    // A record's key may end like the beginning of the separator.
    let is_separator = |&at: &usize| key[at..].starts_with(MARK) && !key[at + MARK.len() - 1..].starts_with(MARK);
    let mark = zeros.map(|(at, _)| at).find(is_separator);
    mark.map_or(key, |at| &key[..at])
}

pub(crate) const MARK: &[u8] = b"\0id\0";
/// Begins the ids that nodes give.
const OF_NODE: &[u8] = b"\x01";
pub(crate) const STRANDED: &[u8] = b"\0stranded\0";
pub(crate) const LOCKS: &[u8] = b"\0locks\0";

fn length_bit(name: &[u8]) -> u64 {
    1 << (name.len() % 64)
}

/// The part of a key before its first `:`; empty if there is none.
pub fn table_of(key: &[u8]) -> &[u8] {
    key.iter().position(|&byte| byte == b':').map_or(&[], |at| &key[..at])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use lc_core::NodeId;

    use super::{DEFAULT_TABLE, Preparing, Primary, Table, Tables};
    use crate::{Homes, Placement, Policy};

    fn table(name: &str, placement: &str, target: Option<&str>, placement_version: u64) -> Table {
        let parsed = |text: &str| text.parse::<Placement>().expect("a placement");
        let policy = Policy { placement: parsed(placement), ..Policy::default() };
        Table { name: name.to_owned(), version: 1, policy, placement_version, target: target.map(parsed) }
    }

    fn names<'a>(tables: impl Iterator<Item = &'a std::sync::Arc<Table>>) -> Vec<&'a str> {
        tables.map(|table| table.name.as_str()).collect()
    }

    #[test]
    fn an_arriving_region_is_given_bytes_and_holds_nothing() {
        let carts = table("carts", "oslo", Some("kyiv,oslo"), 3);
        assert!(carts.is_held_in("oslo") && carts.receives("oslo") && !carts.is_arriving_in("oslo"));
        assert!(!carts.is_held_in("kyiv") && carts.receives("kyiv") && carts.is_arriving_in("kyiv"));
        assert!(!carts.is_held_in("rome") && !carts.receives("rome") && !carts.is_arriving_in("rome"));
        // A region that the target leaves out holds the table until the others have arrived.
        let moving = table("carts", "oslo", Some("kyiv"), 3);
        assert!(moving.is_held_in("oslo") && moving.receives("oslo") && !moving.is_arriving_in("oslo"));
        let everywhere = table("carts", "oslo", Some("everywhere"), 3);
        assert!(everywhere.is_arriving_in("rome"), "and a region that joins later too");
    }

    #[test]
    fn the_data_path_asks_who_holds_a_key_and_who_may_be_given_it() {
        let tables = Tables::new(
            9,
            vec![
                table(DEFAULT_TABLE, "everywhere", None, 0),
                table("carts", "oslo", Some("kyiv,oslo"), 3),
                table("users", "oslo", None, 4),
                table("bids", "everywhere", None, 0),
            ],
        );
        assert_eq!(names(tables.restricted().iter()), ["carts", "users"]);
        assert!(!tables.all_plain());
        assert_eq!(names(tables.withheld_from("kyiv")), ["carts", "users"]);
        assert_eq!(names(tables.not_received_in("kyiv")), ["users"]);
        assert_eq!(names(tables.arriving_in("kyiv")), ["carts"]);
        assert_eq!(names(tables.not_received_in("rome")), ["carts", "users"]);
        assert!(names(tables.arriving_in("oslo")).is_empty() && names(tables.not_received_in("oslo")).is_empty());
        for (key, held, received) in [("carts:1", false, true), ("users:1", false, false), ("plain", true, true)] {
            assert_eq!(tables.may_hold("kyiv", key.as_bytes()), held, "{key}");
            assert_eq!(tables.may_receive("kyiv", key.as_bytes()), received, "{key}");
        }
        let wide = Tables::new(9, vec![table("bids", "everywhere", None, 0)]);
        assert!(wide.may_hold("kyiv", b"bids:1") && wide.may_receive("kyiv", b"bids:1"));
    }

    #[test]
    fn a_region_gives_another_one_records_only_if_it_holds_all_that_that_one_gets_now_and_later() {
        let tables = |target| Tables::new(3, vec![table("carts", "oslo,rome", target, 3)]);
        let stays = |tables: &Tables| {
            [("oslo", "rome"), ("oslo", "kyiv"), ("kyiv", "oslo")].map(|(from, to)| tables.stays_refillable(from, to))
        };
        assert_eq!(stays(&tables(None)), [true, true, false]);
        assert_eq!(stays(&tables(Some("kyiv,rome"))), [false, false, false], "oslo will not have it any more");
        let preparing = |placement| {
            Some(Preparing {
                version: 4,
                table: table("carts", placement, None, 4),
                placement_changes: true,
                primary_changes: false,
            })
        };
        assert_eq!(stays(&tables(None).while_preparing(preparing("kyiv,rome"))), [false, false, false]);
        assert_eq!(stays(&tables(None).while_preparing(preparing("everywhere"))), [true, true, false], "not yet");
    }

    #[test]
    fn tables_that_take_nobodys_source_of_records_away_need_no_preparation() {
        let regions = ["kyiv", "oslo", "rome"];
        let tables = |placement, target| Tables::new(3, vec![table("carts", placement, target, 3)]);
        let keeps = |before: &Tables, after: &Tables| before.keeps_refills(after, &regions);
        let (everywhere, narrow) = (tables("everywhere", None), tables("oslo,rome", None));
        assert!(!keeps(&everywhere, &narrow), "kyiv can give the others nothing any more");
        assert!(keeps(&narrow, &everywhere) && keeps(&narrow, &narrow));
        assert!(!keeps(&narrow, &tables("oslo,rome", Some("kyiv,oslo"))), "rome's records will come from nowhere");
        let moved = tables("oslo,rome", None).while_preparing(Some(Preparing {
            version: 4,
            table: table("carts", "kyiv", None, 4),
            placement_changes: true,
            primary_changes: false,
        }));
        assert!(!keeps(&moved, &tables("kyiv", None)), "what is being prepared does not count as done");
        let two = |users| Tables::new(3, vec![table("carts", "oslo", None, 3), table("users", users, None, 3)]);
        assert!(!keeps(&two("kyiv,oslo"), &two("oslo")), "kyiv could give oslo only this one, and that counts too");
    }

    #[test]
    fn a_home_table_has_one_primary_and_none_while_that_changes() {
        let homed = |name: &str, writers: &str| {
            let policy = Policy { writers: writers.parse().expect("a setting"), ..Policy::default() };
            Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None }
        };
        let nodes = BTreeMap::from([("kyiv".to_owned(), NodeId(1)), ("oslo".to_owned(), NodeId(2))]);
        let heirs = BTreeMap::from([("rome".to_owned(), "kyiv".to_owned())]);
        let heirs = BTreeMap::from([("users".to_owned(), heirs)]);
        let homes = Homes { nodes, heirs, ..Homes::default() };
        let all = || vec![homed("orders", "home(oslo)"), homed("users", "home(segment(2))")];
        let tables = Tables::new(3, all()).with_homes(homes);
        let by = |key: &str| tables.primary(key.as_bytes());
        assert_eq!(by("orders:1"), Ok(Primary::Node(NodeId(2), "oslo")));
        assert_eq!(by("users:kyiv:1"), Ok(Primary::Node(NodeId(1), "kyiv")));
        assert_eq!(
            by("users:rome:1"),
            Ok(Primary::Node(NodeId(1), "kyiv")),
            "another region stands in for one that is gone"
        );
        assert_eq!(by("visits"), Ok(Primary::Anybody));
        let wrong = by("users:mars:1").expect_err("no region");
        assert_eq!((wrong.named.as_deref(), wrong.right), (Some("mars"), vec!["kyiv".to_owned(), "oslo".to_owned()]));
        let preparing = Preparing {
            version: 4,
            table: homed("visits", "home(oslo)"),
            placement_changes: false,
            primary_changes: true,
        };
        let changing = tables.clone().while_preparing(Some(preparing));
        assert_eq!(changing.primary(b"visits:1"), Ok(Primary::Changing));
        assert_eq!(changing.primary(b"orders:1"), by("orders:1"));
        assert!(!Tables::default().while_preparing(changing.preparing().cloned()).all_plain());
    }

    #[test]
    fn when_placements_changed_last_is_known_after_the_last_one_is_lifted() {
        assert_eq!(Tables::default().placement_version(), 0);
        let narrow = Tables::new(4, vec![table("carts", "oslo", None, 4)]);
        let wide = Tables::new(7, vec![table("carts", "everywhere", None, 7), table("users", "oslo", None, 5)]);
        assert_eq!((narrow.placement_version(), wide.placement_version()), (4, 7));
        let dropped = Tables::new(8, vec![table("users", "oslo", None, 5)]).placed_since(7);
        assert_eq!((dropped.placement_version(), dropped.placed_since(2).placement_version()), (7, 7));
        assert_eq!(names(wide.restricted().iter()), ["users"]);
    }
}
