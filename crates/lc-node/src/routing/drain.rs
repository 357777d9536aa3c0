//! A node's part in the drain of its region: it hands its tables over, and later closes idle connections.

use std::sync::Arc;
use std::time::Duration;

use super::load::{self, IDLE_AFTER};
use crate::Node;

pub(super) async fn run(node: Arc<Node>) {
    let (mut was_drained, mut batch) = (false, 1);
    while !node.is_stopping() {
        let catalogue = node.control_plane.catalogue();
        let drain = catalogue.traffic().drains.get(&node.config.region);
        if std::mem::replace(&mut was_drained, drain.is_some()) != was_drained {
            tracing::info!(drained = was_drained, "the drain of this region changed");
            node.member.write().set_draining(was_drained);
            *node.routing.usage.last_request.lock() = None;
            batch = 1;
        }
        if let Some(drain) = drain {
            let load = node.load();
            let count = load::total(&load.requests);
            let mut last = node.routing.usage.last_request.lock();
            *last = last.filter(|(before, _)| *before == count).or(Some((count, node.now())));
            drop(last);
            batch = batch.max(load.connections.div_ceil(BATCHES) as usize);
            close_idle(&node, drain.dns_expires_ms, batch);
        }
        node.activity.next_poll(node.now(), INTERVAL).await;
    }
}

/// Closes some idle connections, once DNS sends their clients elsewhere. A client that connects later has chosen this
/// region by its address, and would only come back.
fn close_idle(node: &Node, dns_expires_ms: u64, batch: usize) {
    let now_ms = node.wall_ms();
    if now_ms < dns_expires_ms {
        return;
    }
    let idle_since_ms = now_ms.saturating_sub(IDLE_AFTER.as_millis() as u64);
    let clients = node.clients.all();
    let old = clients.iter().filter(|client| client.is_redis() && client.since_ms < dns_expires_ms);
    for client in old.filter(|client| client.is_idle_since(idle_since_ms)).take(batch) {
        node.clients.kill(client.id);
    }
}

const INTERVAL: Duration = Duration::from_millis(250);
/// The connections are closed over five seconds, so that the other regions are not hit by all of them at once.
const BATCHES: u64 = 20;
