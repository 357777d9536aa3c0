//! Keeps the salted keys of this node's password in the catalogue, so that nodes without a password demand it too.

use std::sync::Arc;
use std::time::Duration;

use lc_acl::{DEFAULT_USER, ScramKeys};
use lc_catalogue::{AccessChange, Catalogue, Change};
use lc_core::{Level, NodeId};

use super::SignIns;
use crate::Node;

/// Compares until the node stops, because the password's file is reloaded. A failed proposal is repeated.
pub(crate) async fn run(node: Arc<Node>) {
    let id = NodeId(node.config.node_id);
    while !node.is_stopping() {
        let catalogue = node.control_plane.catalogue();
        // Other shards copy the users from shard 0, and must be able to read them.
        let may_propose = catalogue.shard().is_none_or(|shard| shard.number == 0)
            && node.control_plane.has_place(&catalogue)
            && crate::shards::lowest_level(&node) >= Level::SAFE_DEFAULTS;
        if may_propose && let Some(change) = difference(node.sign_ins(), &catalogue, id) {
            match node.control_plane.propose(node.right_ms(), node.actor(), Change::Access(change)).await {
                Ok(answer) => _ = node.control_plane.wait_for(answer.version).await,
                Err(refusal) => tracing::debug!(%refusal, "cannot publish this node's password yet"),
            }
        }
        match node.now() < START && !may_propose {
            true => node.next_tick(PAUSE_AT_START).await,
            false => node.activity.next_poll(node.now(), PAUSE).await,
        }
    }
}

/// All node passwords get one salt, so that equal passwords have equal keys.
fn difference(sign_ins: &SignIns, catalogue: &Catalogue, node: NodeId) -> Option<AccessChange> {
    let access = catalogue.access();
    let salt = access.node_passwords.values().map(|it| it.keys.salt).next();
    let salt = salt
        .or_else(|| access.directory.user(DEFAULT_USER)?.salt(DEFAULT_USER))
        .or_else(|| Some(ScramKeys::salt(catalogue.session_keys().first()?.secret.bytes(), DEFAULT_USER)))?;
    let keys = sign_ins.own_keys(salt);
    let published = access.node_passwords.get(&node.0).map(|it| it.keys);
    (keys != published).then_some(AccessChange::NodePassword { node: node.0, keys })
}

const PAUSE: Duration = Duration::from_secs(1);
/// The interval while a new node waits for its catalogue, which is for at most [`START`].
const PAUSE_AT_START: Duration = Duration::from_millis(50);
const START: Duration = Duration::from_secs(10);
