//! The tables of a world, and how their policies change while it runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_core::Level;
use lc_policy::{Home, Homes, Policy, Table, Tables, Writers};

use crate::layout::Layout;
use crate::rng::Rng;
use crate::settings::node;

/// Every version of the catalogue's copy that regions are given, oldest first.
pub(crate) struct Plan {
    pub versions: Vec<Arc<Tables>>,
    /// Tables whose `merge` was once another one.
    pub merge_changed: BTreeSet<String>,
    layout: Layout,
}

impl Plan {
    /// A world without tables.
    pub(crate) fn none(layout: Layout) -> Plan {
        let none = Tables::default().at_level(Level::NEWEST);
        Plan { versions: vec![Arc::new(none)], merge_changed: BTreeSet::new(), layout }
    }

    /// A table for every rule and every way to read and to acknowledge.
    pub(crate) fn new(rng: &Rng, layout: Layout) -> Plan {
        let tables = NAMES.iter().map(|name| Table {
            placement_version: 0,
            target: None,
            name: (*name).to_owned(),
            version: 1,
            policy: policy(rng, name, layout, &merge_at_first(rng, name)),
        });
        let home = layout.region_name_of(rng.below(layout.node_count() as u64) as usize);
        let policy = Policy { writers: Writers::Home(Home::Region(home)), ..Policy::default() };
        let homed = Table { name: HOMED.to_owned(), version: 1, policy, placement_version: 0, target: None };
        let first = Tables::new(1, tables.chain([homed]).collect()).with_homes(homes(layout));
        Plan { versions: vec![Arc::new(first)], merge_changed: BTreeSet::new(), layout }
    }

    /// The newest version.
    pub(crate) fn last(&self) -> &Arc<Tables> {
        self.versions.last().expect("a plan begins with one")
    }

    pub(crate) fn has_tables(&self) -> bool {
        self.last().version > 0
    }

    /// One more version: some dials of one table are changed.
    pub(crate) fn change(&mut self, rng: &Rng) -> String {
        let name = NAMES[rng.below(NAMES.len() as u64) as usize];
        let merge = if rng.chance(50.0) { merge_later(rng, name) } else { None };
        self.set(rng, name, merge)
    }

    /// One more version: a table that shows all values will show only the latest one.
    pub(crate) fn stop_showing_siblings(&mut self, rng: &Rng) -> String {
        self.set(rng, "sib", Some("lww".to_owned()))
    }

    fn set(&mut self, rng: &Rng, name: &str, merge: Option<String>) -> String {
        let version = self.last().version + 1;
        let mut tables: Vec<Table> = self
            .last()
            .iter()
            .filter(|table| NAMES.contains(&table.name.as_str()) || table.name == HOMED)
            .map(|table| (**table).clone())
            .collect();
        let table = tables.iter_mut().find(|table| table.name == name).expect("all of them are declared");
        let merge = merge.unwrap_or_else(|| lc_policy::merge_text::print(&table.policy.merge));
        let policy = policy(rng, name, self.layout, &merge);
        if policy.merge != table.policy.merge {
            self.merge_changed.insert(name.to_owned());
        }
        (table.policy, table.version) = (policy, version);
        // At first nobody may write what is new; regions hear at different times that they may.
        let tables = Tables::new(version, tables).at_level(Level::NEWEST).with_homes(homes(self.layout));
        self.versions.push(Arc::new(tables));
        format!("{name} {}", self.last().named(name).map_or_else(String::new, |table| shown(&table.policy)))
    }

    /// Tables that now keep one value and once kept several.
    pub(crate) fn to_collapse(&self) -> Vec<String> {
        let one_value =
            |name: &&String| self.last().named(name).is_some_and(|table| table.policy.merge == lc_crdt::Merge::Lww);
        self.merge_changed.iter().filter(|name| COLLAPSED.contains(&name.as_str())).filter(one_value).cloned().collect()
    }
}

/// The first node of each region is its primary.
fn homes(layout: Layout) -> Homes {
    let mut nodes = BTreeMap::new();
    for index in (0..layout.node_count()).rev() {
        nodes.insert(layout.region_name_of(index), node(index));
    }
    Homes { nodes, ..Homes::default() }
}

fn shown(policy: &Policy) -> String {
    policy.to_toml().lines().take(5).collect::<Vec<_>>().join(", ")
}

fn merge_at_first(rng: &Rng, name: &str) -> String {
    let merge = match name {
        "quo" | "last" => "lww",
        "sib" => "siblings",
        "top" => "max",
        "low" => "min",
        "bag" => "union",
        "doc" => "json(items: union by sku, items.n: max, qty: max)",
        _ => ["typed", "lww"][rng.below(2) as usize],
    };
    merge.to_owned()
}

/// A new rule for a table; documents keep theirs, because their values would not fit another one.
fn merge_later(rng: &Rng, name: &str) -> Option<String> {
    let choices: &[&str] = match name {
        "sib" => &["lww", "lww", "siblings"],
        "top" => &["lww", "min", "max"],
        "low" => &["siblings", "min", "lww"],
        "bag" => &["union", "siblings", "lww"],
        "ses" | "near" | "maj" | "last" => &["lww", "typed"],
        _ => return None,
    };
    Some(choices[rng.below(choices.len() as u64) as usize].to_owned())
}

fn policy(rng: &Rng, name: &str, layout: Layout, merge: &str) -> Policy {
    let regions = layout.regions as u64;
    let (mut ack, mut read) = ("local".to_owned(), "session".to_owned());
    match name {
        "near" => read = format!("bounded({}ms)", 50 << rng.below(6)),
        "quo" => {
            let write = if rng.chance(80.0) { 2 + rng.below(regions - 2) } else { 1 + rng.below(regions) };
            let more = if rng.chance(20.0) { rng.below(write) } else { 0 };
            ack = format!("regions({write})");
            read = format!("quorum({})", regions + 1 - write + more);
        }
        "maj" => ack = ["majority", "majority", "all", "regions(2)"][rng.below(4) as usize].to_owned(),
        "ses" | "last" if rng.chance(30.0) => ack = "regions(2)".to_owned(),
        "sib" if rng.chance(30.0) => read = "quorum(2)".to_owned(),
        "bag" if rng.chance(30.0) => read = "causal".to_owned(),
        "low" if rng.chance(50.0) => read = "eventual".to_owned(),
        _ => {}
    }
    if ack == "local" && layout.zones > 1 && rng.chance(50.0) {
        ack = "zones(2)".to_owned();
    }
    let words = [("ack", ack.as_str()), ("read", read.as_str()), ("merge", merge)];
    Policy::from_words(words).expect("these settings are written as the dials are")
}

/// Tables with numbered keys, see `crate::numbered`, first; then one for each other rule.
pub(crate) const NAMES: [&str; 10] = ["ses", "near", "quo", "maj", "sib", "top", "low", "bag", "doc", "last"];
/// A table with a home: it holds counters that are only ever incremented.
pub(crate) const HOMED: &str = "own";
/// The first of [`NAMES`].
pub(crate) const NUMBERED: [&str; 4] = ["ses", "near", "quo", "maj"];
/// Tables that hold strings only and nothing that expires.
const COLLAPSED: [&str; 4] = ["sib", "top", "low", "bag"];
