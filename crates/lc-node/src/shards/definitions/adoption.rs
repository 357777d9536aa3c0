//! A shard 0 that is restored, or founded again, adopts the newest definitions that any shard has.
//!
//! Its own may be older, and publishing them would lift restrictions and enable users in every shard. So it asks all
//! shards for their copies, takes the newest, and begins a generation above all of them. The other shards accept a new
//! generation only after that. A restored shard 0 serves no key until then, and so neither does a restored cluster in
//! which some slot has no owner.

use std::collections::BTreeMap;

use lc_catalogue::{Change, Copied, Edition, ShardChange};
use lc_core::Level;

use super::{Definitions, FETCH_MAX, RETRY_PAUSE};
use crate::Node;
use crate::admin::Refusal;
use crate::shards::generations;
use crate::shards::requests::Request;

/// Makes one attempt, if this node leads a shard 0 that has yet to adopt. If the future is dropped, the next call
/// completes the adoption.
pub(super) async fn adopt_if_due(node: &Node) -> Result<(), String> {
    let catalogue = node.control_plane.catalogue();
    let was_founded = node.config.shard.founds.as_ref().is_some_and(|shard| !shard.slots.is_all());
    let is_due = (was_founded || catalogue.awaits_definitions())
        && catalogue.shard().is_some_and(|shard| shard.number == 0)
        && catalogue.copied().is_none()
        && catalogue.level() >= Level::LIFECYCLE
        && !node.control_plane.restored.is_pending();
    if !is_due || !node.leads_catalogue() {
        return Ok(());
    }
    let copies = collect(node).await?;
    generations::check_accepted(node)?;
    for copy in &copies {
        node.require_erasures(copy).await?;
    }
    let catalogue = node.control_plane.catalogue();
    let Some(own) = Definitions::of(&catalogue) else { return Ok(()) };
    // The copies of this shard's own generation come from here.
    let published = (!catalogue.awaits_definitions()).then(|| own.edition().generation);
    let others: Vec<Definitions> = copies.into_iter().filter(|it| Some(it.edition().generation) != published).collect();
    let founded_ms = catalogue.cluster().map_or(0, |cluster| cluster.founded_ms);
    let editions = others.iter().map(Definitions::edition).chain([catalogue.restored_edition()]);
    let generation = editions.map(|edition| edition.generation.saturating_add(1)).fold(founded_ms, u64::max);
    let changes = newest(&own, catalogue.restored_edition(), &others).changes_for(&catalogue, &[]);
    if let Err(why) = node.copy_changes(changes).await {
        // A placement may name a region that has not joined this shard yet.
        tokio::time::sleep(RETRY_PAUSE).await;
        return Err(why);
    }
    let generation = generation.max(published.unwrap_or(0));
    let cluster = others.iter().filter(|other| other.is_reconciled).find_map(|other| other.cluster.clone());
    let adopted = Copied { generation, version: catalogue.version(), homes: BTreeMap::new(), cluster };
    node.copy_change(Change::Shard(ShardChange::Copied(adopted))).await.map_err(|refusal| refusal.text)
}

/// The definitions to adopt. `restored` is the edition of `own`.
///
/// All but the users come from a shard that was not restored: a restore may have taken tables back in time, and no
/// backup has the drains or the session keys. Users also change while a shard is unreachable, so a backup's may be newer.
fn newest(own: &Definitions, restored: Edition, others: &[Definitions]) -> Definitions {
    let newer = others.iter().filter(|other| other.edition() > restored);
    let newest = newer.max_by_key(|other| other.edition()).unwrap_or(own);
    let survivor = others.iter().filter(|other| other.is_reconciled).max_by_key(|other| other.edition());
    survivor.unwrap_or(newest).with_users_of(newest)
}

/// The copies of all other shards, from their leaders.
async fn collect(node: &Node) -> Result<Vec<Definitions>, String> {
    if let Some(flaw) = node.shard_map_flaw() {
        return Err(flaw);
    }
    let mut copies = Vec::new();
    for number in node.shard_numbers().into_iter().filter(|number| *number != 0) {
        let (leader, level) = {
            let map = node.shards.map.read();
            (map.leader_of(number), map.nodes(number).filter_map(|it| map.live(number, it)).map(|it| it.level).max())
        };
        let address = leader.ok_or_else(|| format!("shard {number} is unreachable, or has no leader"))?;
        if level < Some(Level::LIFECYCLE.0) {
            return Err(format!("shard {number} runs an earlier release; upgrade it"));
        }
        let copy = node.request_shard::<Definitions>(&address, &Request::KeptDefinitions, FETCH_MAX).await;
        copies.push(copy.map_err(|refusal| format!("shard {number}: {refusal}"))?);
    }
    Ok(copies)
}

impl Node {
    /// This shard's copy of the definitions, for a shard 0 that adopts.
    pub(in crate::shards) fn kept_definitions(&self) -> Result<Definitions, Refusal> {
        self.check_is_restored()?;
        Definitions::of(&self.control_plane.catalogue()).ok_or_else(|| Refusal::unavailable("its shard is starting"))
    }
}
