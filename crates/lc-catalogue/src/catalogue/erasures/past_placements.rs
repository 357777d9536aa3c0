//! Where the keys of a table have been stored, according to the kept versions of its dials.

use lc_policy::{DEFAULT_TABLE, Table, parent_of};

use crate::{Catalogue, Node, TableHistory, Version};

impl Catalogue {
    /// The names of the declared tables, and of the dropped ones that are still remembered.
    pub fn table_names(&self) -> impl Iterator<Item = &str> {
        self.tables.keys().map(String::as_str)
    }

    /// Whether a kept version of a table places it in a region.
    pub fn has_stored(&self, region: &str, table: &str) -> bool {
        self.versions_of(table).any(|version| places_in(version, region))
    }

    /// Whether it is certain that a region, and so its backups, never had a table. A restored cluster does not know the
    /// placements of its predecessor.
    pub fn has_never_stored(&self, region: &str, table: &str) -> bool {
        self.restored.is_none() && self.history(table).is_some_and(is_complete) && !self.has_stored(region, table)
    }

    /// Whether a table has left some region, and every region has stored it at some time.
    pub fn was_narrowed_from_all(&self, table: &Table) -> bool {
        let mut outside = self.storing_nodes().filter(|node| !table.receives(&node.region)).peekable();
        outside.peek().is_some() && outside.all(|node| self.has_stored(&node.region, &table.name))
    }

    /// A table under each of its kept dials that have global fields.
    pub fn with_past_global_fields(&self, table: &Table) -> Vec<Table> {
        let policies = self.versions_of(&table.name).filter_map(|version| version.policy.as_ref());
        let global = policies.filter(|policy| !policy.residency.global_fields.is_empty());
        global.map(|policy| Table { policy: policy.clone(), ..table.clone() }).collect()
    }

    /// The table to which a key of `table` belonged at `written_ms`, if `table` was declared later.
    pub fn table_before_declaration(&self, table: &str, written_ms: u64) -> Option<&str> {
        let history = self.history(table).filter(|history| history.forgotten() == 0 && table != DEFAULT_TABLE)?;
        // A restore declares its tables after all restored writes.
        let is_restored = self.restored.is_some() && self.cluster().is_some_and(|it| written_ms < it.founded_ms);
        let parent = parent_of(table).and_then(|parent| self.history(parent)).filter(|it| it.policy().is_some());
        let enclosing = parent.map_or(DEFAULT_TABLE, TableHistory::name);
        (written_ms < history.created().at_ms && !is_restored).then_some(enclosing)
    }

    /// False only if every version of the table since the node joined is known, and excludes its region.
    pub(super) fn may_have_stored(&self, node: &Node, table: &str) -> bool {
        // The node's backup may be from before a narrowing that the restore has kept.
        if self.restored.is_some() && node.remote.is_none() {
            return true;
        }
        let Some(history) = self.history(table).filter(|history| is_complete(history)) else { return true };
        let ends = history.versions().skip(1).map(|next| next.at_ms).chain([u64::MAX]);
        history.versions().zip(ends).any(|(it, end_ms)| end_ms >= node.joined_ms && places_in(it, &node.region))
    }

    pub(super) fn had_global_fields(&self, table: &str) -> bool {
        let mut policies = self.versions_of(table).filter_map(|version| version.policy.as_ref());
        policies.any(|policy| !policy.residency.global_fields.is_empty())
    }

    /// The tables that some node does not store, and whose placement has changed after a version of the catalogue.
    pub(super) fn restricted_after(&self, version: u64) -> impl Iterator<Item = &str> {
        let is_restricted = move |it: &Version| self.storing_nodes().any(|node| !places_in(it, &node.region));
        let changed = self.declared().filter(move |table| table.latest().placement_version > version);
        changed.filter(move |table| is_restricted(table.latest())).map(TableHistory::name)
    }

    fn versions_of<'a>(&'a self, table: &str) -> impl Iterator<Item = &'a Version> + use<'a> {
        self.history(table).into_iter().flat_map(TableHistory::versions)
    }
}

/// While a table is dropped, its keys follow the placement of another one.
fn is_complete(history: &TableHistory) -> bool {
    history.forgotten() == 0 && history.versions().all(|version| version.policy.is_some())
}

/// Whether a version places its table in a region, or is moving it there.
pub(super) fn places_in(version: &Version, region: &str) -> bool {
    version.policy.iter().map(|policy| &policy.placement).chain(&version.target).any(|it| it.holds(region))
}
