//! Every backup of a restored shard must obey the erasures that the other shards know.
//!
//! Nodes report their backups before and after the leader has reached the other shards. So the catalogue keeps both
//! sides, and refuses whichever comes second: the shard stays closed, or the late node is rejected. A shard whose first
//! node starts empty requires the erasures too, because a later node may bring a backup.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::Level;
use lc_policy::erasure_list_key;
use serde::{Deserialize, Serialize};

use crate::catalogue::Done;
use crate::{Catalogue, Origin, Outcome, Refused, RequiredErasures};

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::catalogue) struct ShardErasures {
    /// For each region, the erasures that all its accepted backups obey.
    obeyed: BTreeMap<String, BTreeSet<u64>>,
    /// By table.
    required: BTreeMap<String, RequiredErasures>,
}

impl ShardErasures {
    pub(super) fn add_backup(&mut self, origin: &Origin) {
        let obeyed = self.obeyed.entry(origin.region.clone()).or_insert_with(|| origin.erasures.clone());
        obeyed.retain(|id| origin.erasures.contains(id));
    }
}

impl Catalogue {
    /// Whether a new shard has yet to require these erasures. Fails if an accepted backup does not obey one.
    pub fn must_require(&self, required: &RequiredErasures) -> Result<bool, Refused> {
        let RequiredErasures { table, placement, ids } = required;
        let Some(known) = &self.shard_erasures else { return Ok(self.level() >= Level::LIFECYCLE) };
        if known.required.get(table).is_some_and(|it| ids.is_subset(&it.ids)) {
            return Ok(false);
        }
        for (region, obeyed) in known.obeyed.iter().filter(|(region, _)| placement.holds(region)) {
            let needed = ids.iter().map(|id| (*id, table));
            self.check_obeys(region, obeyed, needed, "create this shard again, and restore each node")?;
        }
        Ok(true)
    }

    pub(in crate::catalogue) fn require_erasures(&mut self, required: &RequiredErasures) -> Result<Done, Refused> {
        let changed = self.must_require(required)?;
        if changed {
            let known = self.shard_erasures.get_or_insert_default();
            known.required.entry(required.table.clone()).or_insert_with(|| required.clone()).ids.extend(&required.ids);
        }
        Ok(Done { changed, outcome: Outcome::Noted })
    }

    /// Refuses a backup that lacks a required erasure, or one that this shard has made itself.
    pub(super) fn check_erasures(&self, origin: &Origin) -> Result<(), Refused> {
        if self.shard_erasures.is_none() && !origin.is_shard {
            return Ok(());
        }
        let required = self.shard_erasures.iter().flat_map(|known| known.required.values());
        let required = required.filter(|it| it.placement.holds(&origin.region));
        let required = required.flat_map(|it| it.ids.iter().map(|id| (*id, &it.table)));
        let own = self.erasures().iter().filter(|it| it.is_listed());
        let needed = required.chain(own.flat_map(|it| it.tables.iter().map(|table| (it.id, table))));
        let remedy = "stop this node, move its data directory away, and restore it";
        self.check_obeys(&origin.region, &origin.erasures, needed, remedy)
    }

    /// `needed` has each erasure's id with each of its tables.
    fn check_obeys<'a>(
        &self,
        region: &str,
        obeyed: &BTreeSet<u64>,
        mut needed: impl Iterator<Item = (u64, &'a String)>,
        remedy: &str,
    ) -> Result<(), Refused> {
        let tables = self.tables();
        let missing =
            needed.find(|(id, table)| !obeyed.contains(id) && tables.may_hold(region, &erasure_list_key(table)));
        let Some((id, _)) = missing else { return Ok(()) };
        let why = format!(
            "a restore in {region} did not know erasure {id:016x}; run `lightcone erase export > FILE` at another \
             shard's node in {region}, then {remedy} with --erasures FILE"
        );
        Err(Refused::Shards { why })
    }
}
