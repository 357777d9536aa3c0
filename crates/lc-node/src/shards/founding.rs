//! Makes a new cluster the shard that its nodes' configuration names.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Catalogue, Change, ShardChange};
use lc_core::Level;
use lc_db::Reply;
use lc_member::Member;

use crate::{Config, Error, Node};

/// Refuses to start if the configuration would hide records, because they are outside the shard that it founds.
pub(crate) fn check_records(config: &Config, catalogue: &Catalogue, member: &Member) -> Result<(), Error> {
    let Some(shard) = config.shard.founds.filter(|_| catalogue.shard().is_none()) else { return Ok(()) };
    // Keys are stored in the order of a hash, so the first ones are a random sample.
    let scan: [&[u8]; 4] = [b"SCAN", b"0", b"COUNT", b"1000"];
    let (page, _) = member.read(0, 0, &[], &mut |view| lc_db::read_command(&scan, view));
    let Ok(Reply::Array(page)) = page else { return Ok(()) };
    let is_foreign = |key: &Reply| matches!(key, Reply::Bulk(key) if !shard.owns(key));
    match page.last() {
        Some(Reply::Array(keys)) if keys.iter().any(is_foreign) => Err(Error::ForeignKeys { slots: shard.slots }),
        _ => Ok(()),
    }
}

/// Proposes the configured shard until the catalogue has one.
pub(super) async fn enable(node: Arc<Node>) {
    let Some(shard) = node.config.shard.founds else { return };
    while !node.is_stopping() && node.control_plane.catalogue().shard().is_none() {
        if node.control_plane.catalogue().level() >= Level::CONSENSUS {
            let change = Change::Shard(ShardChange::Enable(shard));
            if let Err(refusal) = node.control_plane.propose(node.right_ms(), node.actor(), change).await {
                tracing::debug!(%refusal, "cannot record this node's shard yet; retrying");
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

const PAUSE: Duration = Duration::from_millis(100);
