//! Key tables with `durability=auto`: the changes of their dials that must be one step with a change of the cluster.
//!
//! Such a table gets its home in the step that admits a second node, so that two nodes never both execute its writes.
//! It gets lower dials in the step that removes a node or a region. The duty `Durabilities` of `lc-duty` raises them.

use lc_policy::{DEFAULT_TABLE, Dial, Durability, Home, Keys, Policy, Writers, sql_database};
use serde::{Deserialize, Serialize};

use super::Catalogue;
use crate::placements::Placed;
use crate::{Command, Refused};

/// How a cluster of level 16 or later begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Founding {
    /// The dials of `default` and of new key tables.
    pub keys: Keys,
    /// True if the founder was restored from a backup, which brings the dials of `default`.
    pub is_restored: bool,
}

impl Catalogue {
    /// True if one node executes every write, whatever the dials say.
    pub fn is_single_server(&self) -> bool {
        self.storing_nodes().count() == 1 && self.sharding.is_none()
    }

    /// The dials with which new key tables begin.
    pub fn keys(&self) -> Keys {
        self.cluster.as_ref().map(|cluster| cluster.keys).unwrap_or_default()
    }

    /// The first dials of the table `default`.
    pub(super) fn first_default(&self, founding: Option<Founding>) -> Policy {
        if founding != Some(Founding { keys: Keys::Consistent, is_restored: false }) {
            return Policy::default();
        }
        let policy = Policy { durability: Durability::Auto, ..Policy::default() };
        match self.with_first_home(&policy).filter(|_| !self.is_single_server()) {
            Some(policy) => policy.strongest(&self.placeless()),
            None => policy,
        }
    }

    /// Makes the key tables of a single server that is being upgraded follow their cluster, unless one of their
    /// `writers`, `ack` and `merge` dials was chosen.
    pub(super) fn follow_after_upgrade(&mut self, command: &Command) {
        let is_unchosen = |policy: &Policy| {
            let differences = Policy::default().differences(policy);
            ![Dial::Writers, Dial::Ack, Dial::Merge].iter().any(|dial| differences.contains(dial))
        };
        if self.is_single_server() && self.waiting_tables().is_empty() {
            self.change_key_tables(command, "the upgrade to level 16", |_, policy| {
                is_unchosen(policy).then(|| Policy { durability: Durability::Auto, ..policy.clone() })
            });
        }
    }

    /// Gives the tables with `durability=auto` a home once the cluster is more than a single server. Their primary is
    /// the node that has executed all their writes so far, so they need no preparation.
    pub(super) fn give_first_homes(&mut self, command: &Command) {
        if !self.is_single_server() {
            self.change_key_tables(command, "the single server became a cluster", |catalogue, policy| {
                let lacks_home = policy.durability == Durability::Auto && policy.writers == Writers::Any;
                lacks_home.then(|| catalogue.with_first_home(policy))?
            });
        }
    }

    /// Lowers the dials of the tables with `durability=auto` to what this half of a split shard allows.
    pub(super) fn fit_after_split(&mut self, command: &Command) {
        let topology = self.placeless();
        self.change_key_tables(command, "the shard was split", |_, policy| Some(policy.fitted_to(&topology)));
    }

    /// The dials of a restored table in the cluster as it is now. A table with `durability=auto` waits only for the
    /// regions whose backups may have more of its writes.
    pub(super) fn fitted_for_restore(&self, policy: &Policy) -> Policy {
        let mut fitted = policy.fitted_to(&self.placeless());
        let is_expected = |region: &String| {
            self.regions.contains_key(region) || self.origins().is_some_and(|it| it.awaited.contains(region))
        };
        if let Writers::Home(Home::Region(home)) = &mut fitted.writers
            && policy.durability == Durability::Auto
            && !is_expected(home)
            && let Some(present) = self.oldest_region_of(policy)
        {
            *home = present;
        }
        fitted
    }

    /// Refuses `durability=auto` where it could not be kept.
    pub(super) fn check_following(&self, table: &str, policy: &Policy) -> Result<(), Refused> {
        if policy.durability == Durability::Manual || policy.writers != Writers::Any || self.is_single_server() {
            return Ok(());
        }
        let why = "durability=auto gives a table a home, so it excludes writers=any".to_owned();
        Err(Refused::Policy { table: table.to_owned(), why, not_yet: false })
    }

    /// The region that `default` calls its home, also while a temporary primary has the table.
    pub fn default_home(&self) -> Option<&str> {
        let Writers::Home(Home::Region(present)) = &self.history(DEFAULT_TABLE)?.policy()?.writers else { return None };
        Some(self.primaries.declared.get(DEFAULT_TABLE).and_then(|names| names.first()).unwrap_or(present))
    }

    fn with_first_home(&self, policy: &Policy) -> Option<Policy> {
        Some(policy.with_primary(Home::Region(self.oldest_region_of(policy)?)))
    }

    /// The region of the oldest node that stores a table.
    fn oldest_region_of(&self, policy: &Policy) -> Option<String> {
        let holders = self.active_nodes().filter(|node| policy.placement.holds(&node.region));
        holders.min_by_key(|node| (node.joined_ms, node.id)).map(|node| node.region.clone())
    }

    /// Records a new version of each key table for which `change` returns other dials. A table that `command` has
    /// changed already is left out, because a command gives a table at most one version.
    fn change_key_tables(
        &mut self,
        command: &Command,
        note: &str,
        change: impl Fn(&Catalogue, &Policy) -> Option<Policy>,
    ) {
        let unchanged = self.declared().filter(|table| table.latest().catalogue_version <= self.version);
        let changed = unchanged.filter(|table| sql_database(table.name()).is_none()).filter_map(|table| {
            let policy = change(self, table.policy()?).filter(|new| Some(new) != table.policy())?;
            Some((table.name().to_owned(), Placed { policy, target: table.target().cloned() }))
        });
        for (table, placed) in changed.collect::<Vec<_>>() {
            self.push_version(&table, self.next_version(command, &table, Some(placed), note));
        }
    }
}

#[cfg(test)]
mod tests;
