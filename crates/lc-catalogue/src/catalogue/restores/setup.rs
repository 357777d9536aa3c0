//! Declares the services, DNS records and reports of a backup.

use std::collections::BTreeMap;

use crate::catalogue::parts::RestoredParts;
use crate::{Catalogue, Command, DatabaseState, Edition, Report, Setup};

impl Catalogue {
    /// Every backup brings rows, so each one counts here. The drop of an earlier database must not delete its successor.
    pub(super) fn restore_databases(&mut self, setup: &Setup) {
        for (name, database) in &setup.databases {
            let known = self.databases.entry(name.clone()).or_insert_with(|| database.clone());
            if database.state == DatabaseState::Open && database.created_ms > known.created_ms {
                known.clone_from(database);
            }
        }
    }

    /// Takes the setup of the newest backup, so that an older one brings nothing back that was deleted. `newest` is `None`
    /// for any other backup, and `known` is the newest edition before this report.
    pub(super) fn restore_setup(&mut self, command: &Command, newest: Option<&Setup>, known: Edition) {
        if self.copied().is_some() || self.restored.as_ref().is_some_and(|restored| restored.has_own_setup) {
            return;
        }
        if let Some(setup) = newest {
            let is_newer = self.restored_edition() > known;
            let mut parts = self.restored_parts();
            if is_newer {
                parts.traffic.services.clear();
                parts.traffic.records.retain(|record| record.expires_ms.is_some());
                parts.reports.clear();
            }
            parts.add_missing(setup, command.at_ms);
        }
        let replaced: Vec<(String, String)> =
            self.replacements().map(|(old, new)| (old.to_owned(), new.to_owned())).collect();
        for (old, new) in &replaced {
            self.traffic.services.values_mut().for_each(|service| service.rename_region(old, new));
        }
    }

    /// Makes a change, and notes in a restored cluster whether it has changed the setup.
    pub(in crate::catalogue) fn change_setup(&mut self, change: impl FnOnce(&mut Catalogue)) {
        let before = self.restored.as_ref().filter(|restored| !restored.has_own_setup).map(|_| self.setup());
        change(self);
        if before.is_some_and(|before| before != self.setup()) {
            self.restored.get_or_insert_default().has_own_setup = true;
        }
    }
}

impl RestoredParts<'_> {
    /// A service may name regions that have not joined yet. They have no effect until they do.
    fn add_missing(&mut self, setup: &Setup, at_ms: u64) {
        let Setup { services, records, reports, databases } = setup;
        for (name, database) in databases.iter().filter(|(_, it)| it.state == DatabaseState::Open) {
            let known = self.databases.entry(name.clone()).or_insert_with(|| database.clone());
            (known.owner, known.settings) = (database.owner.clone(), database.settings.clone());
        }
        for (name, service) in services {
            self.traffic.services.entry(name.clone()).or_insert_with(|| service.clone());
        }
        for record in records {
            self.traffic.records.retain(|known| !known.is_same_value(record));
            self.traffic.records.push(record.clone());
        }
        self.traffic.records.sort_unstable();
        for (name, definition) in reports {
            let new = || Report { definition: definition.clone(), requested_ms: at_ms, results: BTreeMap::new() };
            self.reports.entry(name.clone()).or_insert_with(new);
        }
    }
}
