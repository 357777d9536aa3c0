//! Applies changes of this shard's identity and of its hints about other shards.

use std::collections::BTreeMap;

use lc_core::Level;
use lc_policy::Shard;

use super::{Catalogue, Done};
use crate::{Copied, Edition, OtherShard, Outcome, Refused, ShardChange, ShardNode, Sharding};

impl Catalogue {
    /// This shard and the hints about the others; `None` while shards are not enabled.
    pub fn sharding(&self) -> Option<&Sharding> {
        self.sharding.as_ref()
    }

    /// This shard; `None` while shards are not enabled.
    pub fn shard(&self) -> Option<Shard> {
        self.sharding.as_ref().map(|sharding| sharding.shard.clone())
    }

    /// The latest copy of shard 0's definitions, if there is one.
    pub fn copied(&self) -> Option<&Copied> {
        self.sharding.as_ref().map(|sharding| &sharding.copied).filter(|copied| copied.version > 0)
    }

    /// When this shard was founded or restored, Unix ms. The halves of a split keep it.
    pub fn generation(&self) -> u64 {
        self.cluster.as_ref().map_or(0, |cluster| cluster.founded_ms)
    }

    /// The short id under which all shards archive: that of the first shard 0.
    pub fn common_id(&self) -> Option<String> {
        self.copied().and_then(|copied| copied.cluster.clone()).or(self.cluster().map(|cluster| cluster.id.short()))
    }

    /// Whether this is a restored shard whose definitions may be older than those of another shard.
    pub fn awaits_definitions(&self) -> bool {
        self.is_restored_shard() && self.copied().is_none()
    }

    /// Whether this was restored from the backup of a shard, by a release after 7458f05.
    pub fn is_restored_shard(&self) -> bool {
        self.origins().is_some_and(|origins| origins.is_shard)
    }

    /// The edition of the backup from which the tables and users were restored; the default if there is none.
    pub fn restored_edition(&self) -> Edition {
        self.origins().map(|origins| origins.edition).unwrap_or_default()
    }

    /// The edition of the tables and users in this catalogue. The first generation is the time of founding, which
    /// release 7458f05 compares.
    pub fn edition(&self) -> Edition {
        let is_source = self.shard().is_none_or(|shard| shard.number == 0);
        match self.copied() {
            Some(copied) if is_source => Edition { generation: copied.generation, version: self.version },
            Some(copied) => Edition { generation: copied.generation, version: copied.version },
            None if self.awaits_definitions() => self.restored_edition(),
            None if is_source => {
                let founded_ms = self.cluster.as_ref().map_or(0, |cluster| cluster.founded_ms);
                let generation = founded_ms.max(self.restored_edition().generation.saturating_add(1));
                Edition { generation, version: self.version }
            }
            None => Edition::default(),
        }
    }

    /// The active nodes, as other shards know them.
    pub fn shard_nodes(&self) -> Vec<ShardNode> {
        let node = |it: &crate::Node| ShardNode { id: it.id.0, region: it.region.clone(), address: it.address.clone() };
        self.active_nodes().map(node).collect()
    }

    /// This shard as the other shards store it.
    pub fn shard_for_others(&self) -> Option<OtherShard> {
        let nodes = self.shard_nodes();
        Some(OtherShard {
            version: self.version,
            slots: self.shard()?.slots,
            epoch: self.slot_moves.epoch.try_into().ok(),
            nodes,
        })
    }

    pub(super) fn change_sharding(&mut self, change: &ShardChange) -> Result<Done, Refused> {
        if self.level() < Level::CONSENSUS {
            return Err(refused("shards need every node to run a release that supports them"));
        }
        if self.remote_nodes().next().is_some() {
            return Err(refused("a cluster with remote regions cannot have shards"));
        }
        let before = (self.sharding.clone(), self.access.clone(), self.cluster.clone());
        match (change, &mut self.sharding) {
            (ShardChange::Enable(Shard { number, .. }) | ShardChange::Learn(number, _), _)
                if *number >= Shard::COUNT_MAX =>
            {
                return Err(Refused::bounds("shard", number, format!("numbers are below {}", Shard::COUNT_MAX)));
            }
            (ShardChange::Enable(shard), unset @ None) => {
                *unset = Some(Sharding {
                    shard: shard.clone(),
                    others: BTreeMap::new(),
                    copied: Copied::default(),
                    generations: BTreeMap::new(),
                });
            }
            (ShardChange::Enable(shard), Some(Sharding { shard: own, .. })) if *shard != *own => {
                return Err(refused(format!("this is already shard {} with slots {}", own.number, own.slots)));
            }
            (ShardChange::Enable(_), Some(_)) => {}
            (_, None) => return Err(refused("shards are not enabled; run `lightcone shard enable`")),
            (ShardChange::Learn(number, other), Some(sharding)) => {
                if *number != sharding.shard.number && !self.growth.removed.contains(number) {
                    sharding.others.insert(*number, other.clone());
                }
            }
            (ShardChange::Restored(number, generation, other), Some(sharding)) => {
                if *number != sharding.shard.number && sharding.generations.get(number) < Some(generation) {
                    sharding.generations.insert(*number, *generation);
                    sharding.others.insert(*number, other.clone());
                    self.settle_move_with(*number, *generation, &other.slots);
                }
            }
            (ShardChange::Copied(copied), Some(sharding)) => sharding.copied = copied.clone(),
            (ShardChange::Access(access), Some(_)) => self.access = access.clone(),
            (ShardChange::SessionKeys(keys), Some(_)) => {
                self.cluster.as_mut().ok_or(Refused::NotFounded)?.session_keys = keys.clone();
            }
        }
        let changed = (&self.sharding, &self.access, &self.cluster) != (&before.0, &before.1, &before.2);
        Ok(Done { changed, outcome: Outcome::Noted })
    }
}

pub(super) fn refused(why: impl Into<String>) -> Refused {
    Refused::Shards { why: why.into() }
}
