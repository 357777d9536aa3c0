//! The definitions that shard 0 gives out, and the changes that make another shard's catalogue agree with them.

use std::collections::{BTreeMap, BTreeSet};

use lc_catalogue::{
    Access, Alteration, Catalogue, Change, Edition, RequiredErasures, SessionKeys, ShardChange, SharedParts, Traffic,
    TrafficChange,
};
use lc_policy::{DEFAULT_TABLE, Durability, Home, Placement, Policy, PolicyChange, Writers, parent_of};
use serde::{Deserialize, Serialize};

/// What all shards have in common. It contains secrets, and goes only to nodes of the cluster.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::shards) struct Definitions {
    #[serde(rename = "founded_ms")]
    generation: u64,
    version: u64,
    /// Whether the sender has compared its definitions with another shard's: by a copy, or in shard 0 by an adoption.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_reconciled: bool,
    /// See [`Catalogue::common_id`].
    #[serde(default)]
    pub cluster: Option<String>,
    tables: BTreeMap<String, Policy>,
    access: Access,
    traffic: Traffic,
    session_keys: SessionKeys,
    /// The ids and tables of the erasures in the sender's catalogue. They are not copied: a restored shard must have them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    erasures: Vec<(u64, BTreeSet<String>)>,
}

impl Definitions {
    pub(super) fn of(catalogue: &Catalogue) -> Option<Definitions> {
        let SharedParts { access, traffic, session_keys, erasures } = catalogue.shared_parts()?;
        let Edition { generation, version } = catalogue.edition();
        let erasures = erasures.iter().filter(|it| it.is_listed());
        Some(Definitions {
            erasures: erasures.map(|it| (it.id, it.tables.clone())).collect(),
            generation,
            version,
            is_reconciled: catalogue.copied().is_some(),
            cluster: catalogue.common_id(),
            tables: declared_tables(catalogue),
            access: access.clone(),
            traffic,
            session_keys: session_keys.clone(),
        })
    }

    pub(super) fn edition(&self) -> Edition {
        Edition { generation: self.generation, version: self.version }
    }

    /// The erasures of each table.
    pub(super) fn required_erasures(&self) -> Vec<RequiredErasures> {
        let required = |table: &String| RequiredErasures {
            table: table.clone(),
            placement: self.tables.get(table).map_or(Placement::Everywhere, |policy| policy.placement.clone()),
            ids: self.erasures.iter().filter(|(_, tables)| tables.contains(table)).map(|(id, _)| *id).collect(),
        };
        let tables: BTreeSet<&String> = self.erasures.iter().flat_map(|(_, tables)| tables).collect();
        tables.into_iter().map(required).collect()
    }

    /// The same definitions with the users of `other`.
    pub(super) fn with_users_of(&self, other: &Definitions) -> Definitions {
        Definitions { access: other.access.clone(), ..self.clone() }
    }

    /// The dials that a table needs before it can be dropped, if it lacks them: those of the table that gets its keys.
    fn dials_for_drop(&self, name: &str, present: &Policy) -> Option<Policy> {
        let heir = parent_of(name).and_then(|parent| self.tables.get(parent)).or(self.tables.get(DEFAULT_TABLE))?;
        let mut policy = Policy { hash_tags: present.hash_tags, merge: present.merge.clone(), ..heir.clone() };
        policy.residency = Default::default();
        let is_ready = (&present.placement, &present.writers, &present.residency)
            == (&policy.placement, &policy.writers, &policy.residency);
        (!is_ready).then_some(policy)
    }

    /// A checksum of the home of each table that has one.
    pub(super) fn homes(&self) -> BTreeMap<String, u32> {
        let homed = self.tables.iter().filter(|(_, policy)| policy.writers != Writers::Any);
        homed.map(|(name, policy)| (name.clone(), checksum(&policy.writers))).collect()
    }

    /// The changes for another shard, each with its subject in words.
    pub(super) fn changes_for(&self, catalogue: &Catalogue, homes: &[String]) -> Vec<(String, Change)> {
        let Some(own) = Definitions::of(catalogue) else { return Vec::new() };
        let Definitions {
            access,
            session_keys,
            tables,
            traffic,
            generation: _,
            version: _,
            is_reconciled: _,
            cluster: _,
            erasures: _,
        } = self;
        let mut changes = Vec::new();
        if own.access != *access {
            changes.push(("the users".to_owned(), Change::Shard(ShardChange::Access(access.clone()))));
        }
        if own.session_keys != *session_keys {
            let keys = ShardChange::SessionKeys(session_keys.clone());
            changes.push(("the session keys".to_owned(), Change::Shard(keys)));
        }
        let copied = catalogue.sharding().map(|sharding| &sharding.copied.homes);
        let note = || "copied from shard 0".to_owned();
        // A partition's name sorts after that of its table: it is created later, and dropped earlier.
        for (name, present) in own.tables.iter().rev().filter(|(name, _)| !tables.contains_key(*name)) {
            // A restored shard has missed the changes that preceded the drop.
            if let Some(policy) = self.dials_for_drop(name, present) {
                let (name, alteration) = (name.clone(), Alteration::Replace(policy));
                let subject = format!("the removal of table {name}");
                let change =
                    Change::AlterTable { name, alteration, expect_version: None, collapse: true, note: note() };
                changes.push((subject, change));
            }
            let change = Change::DropTable { name: name.clone(), expect_version: None, note: note() };
            changes.push((format!("the removal of table {name}"), change));
        }
        for (name, policy) in tables {
            let mut policy = for_shard(policy, own.tables.get(name), catalogue);
            let (name, subject) = (name.clone(), format!("table {name}"));
            let Some(present) = own.tables.get(&name) else {
                changes.push((subject, Change::CreateTable { name, policy, note: note() }));
                continue;
            };
            let is_named = homes.contains(&name);
            // A new shard has founded its `default` with a home of its own.
            let is_first = || name == DEFAULT_TABLE && catalogue.history(&name).is_some_and(|it| it.version() == 1);
            let copied = copied.and_then(|homes| homes.get(&name));
            let has_moved = copied.map_or_else(is_first, |it| *it != checksum(&policy.writers));
            if !is_named && !has_moved && is_same_rule(&present.writers, &policy) {
                policy.writers = present.writers.clone();
            }
            if policy != *present || is_named {
                let change = PolicyChange::between(present, &policy).filter(|_| !is_named);
                let alteration = change.map_or(Alteration::Replace(policy), Alteration::Change);
                let change =
                    Change::AlterTable { name, alteration, expect_version: None, collapse: true, note: note() };
                changes.push((subject, change));
            }
        }
        let routing = routing_changes(&own.traffic, traffic, catalogue).into_iter();
        changes.extend(routing.map(|change| ("the routing".to_owned(), Change::Traffic(change))));
        changes
    }
}

/// The dials of shard 0 for this shard. A table that follows its cluster has the durability that its own shard allows.
fn for_shard(source: &Policy, present: Option<&Policy>, catalogue: &Catalogue) -> Policy {
    let is_alike = |own: &&Policy| own.durability == Durability::Auto && own.placement == source.placement;
    match present.filter(is_alike).filter(|own| source.durability == Durability::Auto && own.writers != Writers::Any) {
        Some(own) => {
            Policy { consensus: own.consensus, ack: own.ack, failover: own.failover.clone(), ..source.clone() }
        }
        None => source.fitted_to(&catalogue.topology()),
    }
}

/// The tables as the operator wants them: with their target placements, and without temporary primaries.
fn declared_tables(catalogue: &Catalogue) -> BTreeMap<String, Policy> {
    let tables = catalogue.tables();
    // A SQL database exists only in the shard of its slot.
    let declared = tables.iter().filter(|table| lc_policy::sql_database(&table.name).is_none()).map(|table| {
        let mut policy = table.policy.clone();
        policy.placement = table.target.clone().unwrap_or(policy.placement);
        match (&mut policy.writers, tables.homes().declared.get(&table.name)) {
            (Writers::Home(Home::Region(region)), Some(names)) if !names.is_empty() => region.clone_from(&names[0]),
            (Writers::Home(Home::Hash(regions)), Some(names)) => regions.clone_from(names),
            _ => {}
        }
        (table.name.clone(), policy)
    });
    declared.collect()
}

/// Whether a shard's own home differs from shard 0's at most as a failover or `rehome=auto` makes it differ.
fn is_same_rule(own: &Writers, source: &Policy) -> bool {
    let (Writers::Home(own), Writers::Home(home)) = (own, &source.writers) else { return false };
    let is_held = own.named().iter().all(|region| source.placement.holds(region));
    let is_alike = matches!((own, home), (Home::Region(_), Home::Region(_)) | (Home::Hash(_), Home::Hash(_)));
    is_held && is_alike && own.named().len() == home.named().len()
}

/// FNV-1a. It is stored, so it must not change between releases.
fn checksum(writers: &Writers) -> u32 {
    writers.to_string().bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

fn routing_changes(own: &Traffic, source: &Traffic, catalogue: &Catalogue) -> Vec<TrafficChange> {
    let removed = own.services.keys().filter(|name| !source.services.contains_key(*name));
    let mut changes: Vec<_> = removed.map(|name| TrafficChange::DeleteService { name: name.clone() }).collect();
    // Before the services, whose names an outdated record may still occupy.
    if own.records != source.records {
        changes.push(TrafficChange::ReplaceRecords(source.records.clone()));
    }
    let undrained = own.drains.keys().filter(|region| !source.drains.contains_key(*region));
    changes.extend(undrained.map(|region| TrafficChange::Undrain { region: region.clone() }));
    for (name, service) in source.services.iter().filter(|(name, it)| own.services.get(*name) != Some(*it)) {
        let replaces = own.services.get(name).cloned().map(Box::new);
        changes.push(TrafficChange::PutService { name: name.clone(), service: Box::new(service.clone()), replaces });
    }
    for region in catalogue.regions().map(|region| &region.name) {
        if own.weight(region) != source.weight(region) {
            changes.push(TrafficChange::Weight { region: region.clone(), weight: source.weight(region) });
        }
        if let Some(drain) = source.drains.get(region).filter(|_| !own.drains.contains_key(region)) {
            changes.push(TrafficChange::Drain { region: region.clone(), earlier: drain.earlier.clone() });
        }
    }
    changes
}
