//! Measures the bytes of each slot, for a rebalance. A measurement reads all rows, and so can outlast a request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lc_core::Slot;
use lc_policy::slot_of;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::balance::Weights;
use super::orders::{self, Order};
use super::probes::ShardState;
use crate::admin::Refusal;
use crate::{Node, task};

/// The measurement that no request has taken yet.
pub(crate) type Weighing = Mutex<Option<watch::Receiver<Option<Measured>>>>;

/// When a measurement has ended, and its result.
type Measured = (Duration, Result<Weights, String>);

/// The largest size of each slot in any region, since regions differ in their restricted tables.
pub(super) async fn of_cluster(
    node: &Arc<Node>,
    shards: impl Iterator<Item = &ShardState>,
) -> Result<Weights, Refusal> {
    let mut tasks = Vec::new();
    for shard in shards {
        let mut regions = BTreeSet::new();
        for probe in shard.0.iter().filter(|probe| regions.insert(&probe.claim.region)) {
            let (node, address) = (node.clone(), probe.claim.address.clone());
            tasks.push(task::spawn(async move { orders::send::<Weights>(&node, &address, Order::Weigh).await }));
        }
    }
    let mut weights = vec![0; Slot::COUNT.into()];
    for task in tasks {
        let measured = task.await.map_err(Refusal::unavailable)??;
        weights.iter_mut().zip(measured).for_each(|(weight, bytes)| *weight = bytes.max(*weight));
    }
    Ok(weights)
}

/// The bytes of this node's slots. If the measurement takes too long, it continues for a later request.
pub(super) async fn of_node(node: &Arc<Node>) -> Result<Weights, Refusal> {
    let is_recent =
        |it: &watch::Receiver<Option<Measured>>| it.borrow().as_ref().is_none_or(|it| node.now() < it.0 + KEPT_FOR);
    let mut running = {
        let mut weighing = node.shards.weighing.lock();
        weighing.take_if(|it| !is_recent(it));
        weighing.get_or_insert_with(|| begin(node.clone())).clone()
    };
    let began = node.now();
    let has_ended = running.borrow().is_some();
    let ended = tokio::time::timeout(WAIT_MAX, running.wait_for(Option::is_some)).await;
    let Some((_, measured)) = ended.ok().and_then(|ended| ended.ok()?.clone()) else {
        return Err(Refusal::unavailable(
            "the nodes are still measuring their slots; run the command again in a while",
        ));
    };
    // Other nodes may not have finished, so a slow measurement also serves the next request.
    if measured.is_err() || !has_ended && node.now() < began + WAIT_MAX / 4 {
        *node.shards.weighing.lock() = None;
    }
    measured.map_err(Refusal::unavailable)
}

fn begin(node: Arc<Node>) -> watch::Receiver<Option<Measured>> {
    let (sender, receiver) = watch::channel(None);
    task::spawn(async move {
        let measured = measure(&node).await;
        sender.send_replace(Some((node.now(), measured)));
    });
    receiver
}

async fn measure(node: &Node) -> Result<Weights, String> {
    let (mut weights, mut from) = (vec![0; Slot::COUNT.into()], None);
    loop {
        let add = &mut |key: &[u8], bytes: usize, _| {
            slot_of(key).into_iter().for_each(|it| weights[usize::from(it)] += bytes as u64)
        };
        from = node.census_step(true, from.as_deref(), add).map_err(|error| error.to_string())?;
        if from.is_none() || node.is_stopping() {
            return Ok(weights);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Shorter than the timeout of an order.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// A move changes a slot's shard, but not its size.
const KEPT_FOR: Duration = Duration::from_secs(3600);
/// Writers get the member's lock between two steps.
const PAUSE: Duration = Duration::from_millis(1);
