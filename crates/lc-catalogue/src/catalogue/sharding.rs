//! Applies changes of this shard's identity and of its hints about other shards.

use std::collections::BTreeMap;

use lc_core::Level;
use lc_policy::Shard;

use super::{Catalogue, Done};
use crate::{Copied, OtherShard, Outcome, Refused, ShardChange, ShardNode, Sharding};

impl Catalogue {
    /// This shard and the hints about the others; `None` while shards are not enabled.
    pub fn sharding(&self) -> Option<&Sharding> {
        self.sharding.as_ref()
    }

    /// This shard; `None` while shards are not enabled.
    pub fn shard(&self) -> Option<Shard> {
        self.sharding.as_ref().map(|sharding| sharding.shard)
    }

    /// This shard as the other shards store it.
    pub fn shard_for_others(&self) -> Option<OtherShard> {
        let node = |it: &crate::Node| ShardNode { id: it.id.0, region: it.region.clone(), address: it.address.clone() };
        let nodes = self.active_nodes().map(node).collect();
        Some(OtherShard { version: self.version, slots: self.shard()?.slots, nodes })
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
                *unset = Some(Sharding { shard: *shard, others: BTreeMap::new(), copied: Copied::default() });
            }
            (ShardChange::Enable(shard), Some(Sharding { shard: own, .. })) if *shard != *own => {
                return Err(refused(format!("this is already shard {} with slots {}", own.number, own.slots)));
            }
            (ShardChange::Enable(_), Some(_)) => {}
            (_, None) => return Err(refused("shards are not enabled; run `lightcone shard enable`")),
            (ShardChange::Learn(number, other), Some(sharding)) => {
                if *number != sharding.shard.number {
                    sharding.others.insert(*number, other.clone());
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
