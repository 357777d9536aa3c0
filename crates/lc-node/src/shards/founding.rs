//! Makes a new cluster the shard that its nodes' configuration names.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Catalogue, Change, ShardChange};
use lc_core::Level;
use lc_db::Reply;
use lc_member::Member;

use crate::{Config, Error, Node};

/// Refuses to start if the configuration would hide records, because they are outside the shard that it founds.
pub(crate) fn check_records(
    config: &Config,
    catalogue: &Catalogue,
    tables: &lc_policy::Tables,
    member: &Member,
) -> Result<(), Error> {
    let Some(shard) = config.shard.founds.clone().filter(|_| catalogue.shard().is_none()) else { return Ok(()) };
    let databases = tables.iter().filter(|table| lc_policy::sql_database(&table.name).is_some());
    let mut schemas = databases.map(|table| lc_policy::SqlKey::SCHEMA.in_table(&table.name));
    if schemas.any(|key| !shard.owns(&key) && member.is_gone(&key) == Ok(false)) {
        return Err(Error::ForeignKeys { slots: shard.slots });
    }
    // Keys are stored in the order of a hash, so the first ones are a random sample.
    let (mut examined, mut has_foreign) = (0, false);
    // Rows that cannot be read are reported elsewhere.
    let _ = member.read(0, 0, &[], &mut |view| {
        let scanned = view.each_key(0, &mut |_, key, _| {
            (examined, has_foreign) = (examined + 1, !shard.owns(key));
            examined < 1000 && !has_foreign
        });
        scanned.map(|()| Reply::Nil)
    });
    if has_foreign { Err(Error::ForeignKeys { slots: shard.slots }) } else { Ok(()) }
}

/// Proposes the configured shard until the catalogue has one.
pub(super) async fn enable(node: Arc<Node>) {
    let Some(shard) = node.config.shard.founds.clone() else { return };
    while !node.is_stopping() && node.control_plane.catalogue().shard().is_none() {
        // A restore names the slots itself, because a move may have changed them.
        if node.control_plane.catalogue().level() >= Level::CONSENSUS && !node.control_plane.restored.is_pending() {
            let change = Change::Shard(ShardChange::Enable(shard.clone()));
            if let Err(refusal) = node.control_plane.propose(node.right_ms(), node.actor(), change).await {
                tracing::debug!(%refusal, "cannot record this node's shard yet; retrying");
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

const PAUSE: Duration = Duration::from_millis(100);
