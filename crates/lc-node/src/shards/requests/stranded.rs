//! The replay of a stranded write whose keys have moved. Only their shard can tell whether they have later values.

use lc_crdt::Entry;

use super::{Request, while_alive};
use crate::Node;
use crate::admin::Refusal;
use crate::admin::stranded::after_failover::replay::{Outcome, Replay};
use crate::shards::admin::RELAY_MAX;

impl Replay {
    /// Like [`Replay::run`], on a node of this region in the slot's shard.
    pub(crate) async fn run_in_shard_of(self, node: &Node, slot: u16, entry: &Entry) -> Result<Outcome, Refusal> {
        crate::shards::discovery::poll_missing(node).await;
        let address = {
            let map = node.shards.map.read();
            map.owner(slot).and_then(|(shard, _)| map.addresses(shard, false).into_iter().next())
        };
        let address = address.ok_or_else(|| Refusal::unavailable("the shard of the write's keys is unreachable"))?;
        let (request, mut body) = (Request::Replay(self), Vec::new());
        entry.encode(&mut body);
        let response = node.exchange_with_shard(&address, &request, &body, RELAY_MAX);
        while_alive(node, &address, response).await.map(|(outcome, _)| outcome)
    }
}
