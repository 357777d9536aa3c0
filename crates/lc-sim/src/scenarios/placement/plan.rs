//! The tables of a world of placements, and how they change while it runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_core::Level;
use lc_policy::{Ack, Placement, Policy, Preparing, Read, Table, Tables};

use crate::layout::Layout;
use crate::rng::Rng;
use crate::settings::region_name;

/// The versions of the catalogue, one after the other.
pub(super) struct Plan {
    pub versions: Vec<Arc<Tables>>,
    layout: Layout,
    /// Nodes that are ready for the change in preparation.
    ready: BTreeSet<usize>,
    /// Nodes that have told that a table of some placement is there.
    told: BTreeSet<(String, u64, usize)>,
    /// A seeded bug: the first node that has a table speaks for its region.
    pub first_speaks: bool,
    /// The node that was taken out for good, and since which version.
    pub left: Option<(usize, usize)>,
    /// Tables that only this region held, and that were reinitialized.
    pub reinitialized: BTreeSet<String>,
}

impl Plan {
    /// Some worlds begin with all tables declared, some with none, so that keys are in `default` first.
    pub(super) fn new(rng: &Rng, layout: Layout) -> Plan {
        let mut plan = Plan {
            versions: vec![at_level(layout, Tables::default())],
            layout,
            ready: BTreeSet::new(),
            told: BTreeSet::new(),
            first_speaks: false,
            left: None,
            reinitialized: BTreeSet::new(),
        };
        if rng.chance(60.0) {
            plan.versions = vec![at_level(layout, Tables::new(1, vec![plan.table(rng, "all", None, 1)]))];
            plan.place(rng, "eu");
            let last = plan.versions.pop().expect("one was just made");
            plan.versions = vec![last];
        }
        plan
    }

    pub(super) fn last(&self) -> &Arc<Tables> {
        self.versions.last().expect("there is always one")
    }

    /// The regions that are part of the cluster.
    fn names(&self) -> impl Iterator<Item = String> + use<> {
        let (layout, left) = (self.layout, self.left.map(|(node, _)| node));
        let is_there = move |region: &usize| layout.nodes_beside(*region).any(|node| Some(node) != left);
        (0..layout.regions).filter(is_there).map(region_name)
    }

    /// Removes a node. If it was its region's last one, tables continue without the region; those that only it held are reinitialized elsewhere.
    pub(super) fn lose(&mut self, rng: &Rng, node: usize) {
        let (before, name) = (self.last().clone(), self.layout.region_name_of(node));
        self.left = Some((node, self.versions.len()));
        if self.layout.nodes_per_region > 1 {
            return self.prepare(None);
        }
        let names: Vec<String> = self.names().collect();
        let anew_in = names[rng.below(names.len() as u64) as usize].clone();
        let version = before.version + 1;
        let mut tables = Vec::new();
        for old in before.iter().filter(|table| table.name != lc_policy::DEFAULT_TABLE) {
            let mut lies = without(&old.policy.placement, &name);
            if lies.as_ref().is_some_and(Vec::is_empty) {
                self.reinitialized.insert(old.name.clone());
                lies = Some(vec![anew_in.clone()]);
            }
            let target = old.target.as_ref().and_then(|target| without(target, &name));
            let mut target = target.filter(|names| !names.is_empty());
            if let (Some(names), Some(wanted)) = (&mut lies, &target)
                && wanted.iter().all(|region| names.contains(region))
            {
                (*names, target) = (wanted.clone(), None);
            }
            // The remaining regions may be too few for dials that were possible before.
            let new = self.table(rng, &old.name, lies, version);
            let target = target.map(Placement::Regions);
            let stays = (&new.policy.placement, &target) == (&old.policy.placement, &old.target);
            let placement_version = if stays { old.placement_version } else { version };
            tables.push(Table { placement_version, target, ..new });
        }
        self.versions.push(at_level(self.layout, Tables::new(version, tables)));
    }

    /// The next version. A change of placement is only being prepared by it.
    pub(super) fn change(&mut self, rng: &Rng) {
        let before = self.last().clone();
        self.turn(rng);
        let after = self.last().clone();
        let regions: Vec<String> = self.names().collect();
        let regions: Vec<&str> = regions.iter().map(String::as_str).collect();
        if after.placement_version() == before.placement_version() || before.keeps_refills(&after, &regions) {
            return;
        }
        self.versions.pop();
        if before.preparing().is_some() {
            return self.other_dials(rng, "eu");
        }
        let changed = |table: &&Arc<Table>| table.placement_version == after.placement_version();
        let table = (**after.iter().find(changed).expect("a placement has changed")).clone();
        self.ready.clear();
        self.prepare(Some(Preparing {
            version: before.version + 1,
            table,
            placement_changes: true,
            primary_changes: false,
        }));
    }

    fn prepare(&mut self, preparing: Option<Preparing>) {
        let last = self.last();
        let tables = last.iter().filter(|table| table.name != lc_policy::DEFAULT_TABLE).map(|table| (**table).clone());
        let tables = Tables::new(last.version + 1, tables.collect()).while_preparing(preparing);
        self.versions.push(at_level(self.layout, tables));
    }

    /// A node is ready; once all are, the placement changes as was asked for. Returns whether there is a new version.
    pub(super) fn ready(&mut self, node: usize, version: u64) -> bool {
        let Some(preparing) = self.last().preparing().filter(|preparing| preparing.version == version).cloned() else {
            return false;
        };
        self.ready.insert(node);
        if self.ready.len() < self.layout.node_count() - usize::from(self.left.is_some()) {
            return false;
        }
        let next = self.last().version + 1;
        self.put(Table { version: next, placement_version: next, ..preparing.table });
        true
    }

    /// Gives up a preparation for which the operator has waited long enough.
    pub(super) fn give_up(&mut self, version: u64) -> bool {
        let waits = self.last().preparing().is_some_and(|preparing| preparing.version == version);
        if waits {
            self.prepare(None);
        }
        waits
    }

    fn turn(&mut self, rng: &Rng) {
        let narrow = |plan: &Plan, name: &str| plan.last().named(name).is_some_and(|table| held(table) > 1);
        match rng.below(14) {
            10..13 if self.widen(rng, "eu") => {}
            10..14 if self.widen(rng, "us") => {}
            _ if self.last().named("eu").is_none() => self.place(rng, "eu"),
            0..6 if narrow(self, "eu") => self.narrow(rng, "eu"),
            0..8 if self.last().named("us").is_none() => self.place(rng, "us"),
            0..8 if narrow(self, "us") => self.narrow(rng, "us"),
            8 if self.last().named("all").is_none() => {
                let version = self.last().version + 2;
                let table = self.table(rng, "all", None, version);
                self.put(table);
            }
            _ => self.other_dials(rng, "eu"),
        }
    }

    /// Declares a table that some regions have, and not all.
    fn place(&mut self, rng: &Rng, name: &str) {
        let mut names: Vec<String> = self.names().collect();
        let held = 1 + rng.below(names.len() as u64 - 1) as usize;
        while names.len() > held {
            names.remove(rng.below(names.len() as u64) as usize);
        }
        let version = self.last().version + 1 + rng.below(2);
        let table = self.table(rng, name, Some(names), version);
        self.put(table);
    }

    fn narrow(&mut self, rng: &Rng, name: &str) {
        let table = self.last().named(name).expect("looked up before");
        let Placement::Regions(mut names) = table.policy.placement.clone() else { return };
        names.remove(rng.below(names.len() as u64) as usize);
        let version = self.last().version + 1 + rng.below(2);
        let table = self.table(rng, name, Some(names), version);
        self.put(table);
    }

    /// Lets other regions begin to hold a table, now and then in the place of one that does; returns whether there are any.
    fn widen(&mut self, rng: &Rng, name: &str) -> bool {
        let Some(before) = self.last().named(name).cloned() else { return false };
        let Placement::Regions(lies) = &before.policy.placement else { return false };
        let others = self.names().filter(|region| !lies.contains(region));
        let begins: Vec<String> = others.filter(|_| rng.chance(60.0)).collect();
        if begins.is_empty() {
            return false;
        }
        let stay = lies.iter().skip(usize::from(rng.chance(30.0))).cloned();
        let mut names: Vec<String> = stay.chain(begins).collect();
        names.sort_unstable();
        let version = self.last().version + 1;
        let target = Some(Placement::Regions(names));
        self.put(Table { version, placement_version: version, target, ..(*before).clone() });
        true
    }

    /// A node has all records of a table that arrives in its region. Returns whether there is a new version: the region holds the table once all its nodes do.
    pub(super) fn arrived(&mut self, name: &str, node: usize, placement_version: u64) -> bool {
        let region = &self.layout.region_name_of(node);
        let is_awaited =
            |table: &&Arc<Table>| table.placement_version == placement_version && table.is_arriving_in(region);
        let Some(before) = self.last().named(name).filter(is_awaited).cloned() else { return false };
        self.told.insert((name.to_owned(), placement_version, node));
        let has_left = |node: usize| self.left.is_some_and(|(left, _)| left == node);
        let is_there = |node: usize| has_left(node) || self.told.contains(&(name.to_owned(), placement_version, node));
        if !self.first_speaks && !self.layout.nodes_beside(node).all(is_there) {
            return false;
        }
        let (Placement::Regions(lies), Some(target)) = (&before.policy.placement, &before.target) else { return false };
        let mut names: Vec<String> = lies.iter().cloned().chain([region.clone()]).collect();
        names.sort_unstable();
        let all = self.names().all(|region| !target.holds(&region) || names.contains(&region));
        let (placement, target) =
            if all { (target.clone(), None) } else { (Placement::Regions(names), before.target.clone()) };
        let version = self.last().version + 1;
        let policy = Policy { placement, ..before.policy.clone() };
        self.put(Table { name: name.to_owned(), version, policy, placement_version: version, target });
        true
    }

    /// Whether no region is still being given a table's records, and no change is in preparation.
    pub(super) fn is_settled(&self) -> bool {
        self.last().preparing().is_none() && self.last().iter().all(|table| table.target.is_none())
    }

    /// New dials for a table, except for its placement.
    fn other_dials(&mut self, rng: &Rng, name: &str) {
        let Some(before) = self.last().named(name).cloned() else { return };
        let names = match &before.policy.placement {
            Placement::Everywhere => None,
            Placement::Regions(names) => Some(names.clone()),
        };
        let version = self.last().version + 1;
        let (placement_version, target) = (before.placement_version, before.target.clone());
        let table = Table { placement_version, target, ..self.table(rng, name, names, version) };
        self.put(table);
    }

    fn put(&mut self, table: Table) {
        let others = self.last().iter().filter(|other| other.name != lc_policy::DEFAULT_TABLE);
        let mut tables: Vec<Table> =
            others.filter(|other| other.name != table.name).map(|other| (**other).clone()).collect();
        let version = table.version.max(self.last().version);
        let (name, placement_version) = (table.name.clone(), table.placement_version);
        tables.push(table);
        // A table's preparation ends if its placement has changed in another way meanwhile.
        let moved = self.last().named(&name).is_none_or(|before| before.placement_version != placement_version);
        let preparing = self.last().preparing().filter(|preparing| !(moved && preparing.table.name == name)).cloned();
        self.versions.push(at_level(self.layout, Tables::new(version, tables).while_preparing(preparing)));
    }

    fn table(&self, rng: &Rng, name: &str, names: Option<Vec<String>>, version: u64) -> Table {
        let regions = names.as_ref().map_or_else(|| self.names().count(), Vec::len) as u64;
        let some = || (1 + rng.below(regions)) as u8;
        let write = some();
        let (ack, read) = match rng.below(10) {
            0..4 => (Ack::Regions(write), Read::Quorum(regions as u8 + 1 - write)),
            4 => (Ack::Majority, Read::Session),
            5 => (Ack::All, Read::Quorum(some())),
            6 => (Ack::Local, Read::Bounded(100 << rng.below(5))),
            7 => (Ack::Regions(write), Read::Bounded(100 << rng.below(5))),
            _ => (Ack::Local, Read::Session),
        };
        let zoned = ack == Ack::Local && self.layout.zones > 1 && rng.chance(60.0);
        let ack = if zoned { Ack::Zones(2) } else { ack };
        let restricted = names.is_some();
        let placement = names.map_or(Placement::Everywhere, Placement::Regions);
        let policy = Policy { ack, read, placement, ..Policy::default() };
        let placement_version = if restricted { version } else { 0 };
        Table { name: name.to_owned(), version, policy, placement_version, target: None }
    }
}

/// Only nodes of the newest level know of zones.
fn at_level(layout: Layout, tables: Tables) -> Arc<Tables> {
    let level = if layout.nodes_per_region > 1 { Level::NEWEST } else { tables.level() };
    Arc::new(tables.at_level(level))
}

/// The regions that a placement names but this one; `None`: everywhere.
fn without(placement: &Placement, region: &str) -> Option<Vec<String>> {
    match placement {
        Placement::Everywhere => None,
        Placement::Regions(names) => Some(names.iter().filter(|name| *name != region).cloned().collect()),
    }
}

/// How many regions a placement names; 0 for everywhere.
fn held(table: &Table) -> usize {
    match &table.policy.placement {
        Placement::Everywhere => 0,
        Placement::Regions(names) => names.len(),
    }
}

pub(super) fn shown(tables: &Tables) -> String {
    let one = |table: &Arc<Table>| {
        let Policy { ack, read, placement, .. } = &table.policy;
        let target = table.target.as_ref().map(|target| format!(" on its way to {target}")).unwrap_or_default();
        format!("{} ack={ack} read={read} placement={placement}{target}", table.name)
    };
    let preparing =
        tables.preparing().map(|preparing| format!("; preparing {}", one(&Arc::new(preparing.table.clone()))));
    let all = tables.iter().skip(1).map(one).collect::<Vec<_>>().join("; ");
    format!("version {}: {all}{}", tables.version, preparing.unwrap_or_default())
}

/// A text that every key and every value of a table contains, and no other bytes do.
pub(super) fn mark(table: &str) -> String {
    format!("@{table}@")
}

/// Whether bytes contain a key or a value of a table, and not only its name.
pub(super) fn tells(bytes: &[u8], table: &str) -> bool {
    let mark = mark(table);
    bytes.windows(mark.len()).any(|window| window == mark.as_bytes())
}

/// Tables that not every region has.
pub(super) const RESTRICTED: [&str; 2] = ["eu", "us"];
