//! The newest backups of each region. Every node keeps a copy, so that a lost region's backups are still known.

use std::collections::BTreeMap;

use lc_api::backups::{FinishedBackup, RegionBackups};
use serde::{Deserialize, Serialize};

/// By region. Copies converge, because a merge keeps the newer backup.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct KnownBackups(BTreeMap<String, RegionBackups>);

impl KnownBackups {
    pub(super) fn record(&mut self, region: &str, backup: FinishedBackup) {
        let full_ms = backup.full.then_some(backup.finished_ms);
        self.add(RegionBackups { region: region.to_owned(), latest: Some(backup), full_ms });
    }

    pub(super) fn merge(&mut self, other: KnownBackups) {
        other.0.into_values().for_each(|backups| self.add(backups));
    }

    pub(super) fn of(&self, region: &str) -> RegionBackups {
        let none = || RegionBackups { region: region.to_owned(), ..RegionBackups::default() };
        self.0.get(region).cloned().unwrap_or_else(none)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn add(&mut self, new: RegionBackups) {
        let known = self.of(&new.region);
        let (latest, full_ms) = (known.latest.max(new.latest), known.full_ms.max(new.full_ms));
        self.0.insert(new.region, RegionBackups { region: known.region, latest, full_ms });
    }
}

#[cfg(test)]
mod tests {
    use lc_api::backups::FinishedBackup;

    use super::KnownBackups;

    #[test]
    fn a_merge_in_either_order_keeps_the_newest_backup_and_the_time_of_the_newest_full_one() {
        let known = |finished_ms, full| {
            let mut known = KnownBackups::default();
            known.record("oslo", FinishedBackup { finished_ms, full, bytes: 1, location: "/backup".to_owned() });
            known
        };
        let (mut one, mut other) = (known(10, true), known(20, false));
        one.merge(known(20, false));
        other.merge(known(10, true));
        assert_eq!(one, other);
        let oslo = one.of("oslo");
        assert_eq!((oslo.latest.map(|backup| backup.finished_ms), oslo.full_ms), (Some(20), Some(10)));
        assert_eq!(one.of("rome").latest, None);
    }
}
