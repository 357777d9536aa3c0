//! After a heal, waits until each node has the writes that the others had made by then, so that the next reader sees both sides.

use std::time::Duration;

use serde_json::Value;

use crate::dev::WorldView;
use crate::dev::node_api::NodeApi;

/// Whether all nodes caught up in time. Nodes that are not running, or are still cut off from each other, do not count.
pub async fn reached(world: &WorldView) -> bool {
    let waiting = async {
        let wanted = statuses(world).await;
        while !all_have(world, &statuses(world).await, &wanted) {
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::time::timeout(TIMEOUT, waiting).await.is_ok()
}

/// The status of each region's node, in the world's order; null: the node is not running or does not answer.
async fn statuses(world: &WorldView) -> Vec<Value> {
    let mut statuses = Vec::new();
    for region in &world.regions {
        let node = NodeApi::new(region.http_port, region.directory.as_ref());
        let answer = match region.process == "running" {
            true => node.target().ask("GET", "/status", None, ANSWER_MAX).await.ok(),
            false => None,
        };
        statuses.push(answer.and_then(|answer| serde_json::from_str(&answer.body).ok()).unwrap_or_default());
    }
    statuses
}

/// Whether both ends of each open link have applied the other's writes up to the statuses `wanted`.
fn all_have(world: &WorldView, now: &[Value], wanted: &[Value]) -> bool {
    let position = |name: String| world.regions.iter().position(|node| node.name() == name);
    let has = |reader: usize, writer: usize| {
        let Some(replica) = wanted[writer]["replica"].as_str() else { return true };
        // After a split, the links of the dev cluster also join nodes of different shards.
        let lacks_writer = |peers: &Vec<Value>| peers.iter().all(|peer| peer["node_id"] != wanted[writer]["node_id"]);
        if wanted[reader]["peers"].as_array().is_some_and(lacks_writer) {
            return true;
        }
        let written = wanted[writer]["applied"][replica].as_u64().unwrap_or(0);
        wanted[reader].is_null() || now[reader]["applied"][replica].as_u64().unwrap_or(0) >= written
    };
    world.links.iter().filter(|link| !link.cut).all(|link| match link.ends().map(position) {
        [Some(a), Some(b)] => has(a, b) && has(b, a),
        _ => true,
    })
}

const PAUSE: Duration = Duration::from_millis(50);
/// Time limit for one answer of a node.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// A link is dialled again within about two seconds; catching up with many writes takes longer.
const TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::all_have;
    use crate::dev::WorldView;

    fn world(cut: bool) -> WorldView {
        let region = |name: &str| json!({ "region": name, "place": "", "node_id": 1, "process": "running", "pid": 1, "resp_port": 1, "http_port": 1, "directory": "" });
        let link = json!({ "a": "oslo", "b": "rome", "rtt_ms": 1.0, "usual_rtt_ms": 1.0, "floor_ms": 1.0, "loss_percent": 0.0, "cut": cut });
        serde_json::from_value(json!({ "regions": [region("oslo"), region("rome")], "links": [link] }))
            .expect("a world")
    }

    #[test]
    fn nobody_waits_for_a_node_of_another_shard() {
        let status = |id: u16, peer: u16| {
            let replica = format!("r{id}");
            json!({ "node_id": id, "replica": replica, "applied": { &replica: 5 }, "peers": [{ "node_id": peer }] })
        };
        let (together, split) = ([status(1, 2), status(2, 1)], [status(1, 3), status(2, 4)]);
        assert!(!all_have(&world(false), &together, &together) && all_have(&world(false), &split, &split));
    }

    #[test]
    fn both_sides_have_to_see_what_the_other_had_written() {
        let status = |replica: &str, r1: u64, r2: u64| json!({ "replica": replica, "applied": { "r1": r1, "r2": r2 } });
        let healed = [status("r1", 5, 0), status("r2", 1, 7)];
        let half = [status("r1", 9, 7), status("r2", 4, 7)];
        let whole = [status("r1", 9, 7), status("r2", 5, 7)];
        assert!(!all_have(&world(false), &healed, &healed) && !all_have(&world(false), &half, &healed));
        assert!(all_have(&world(false), &whole, &healed));
        assert!(all_have(&world(true), &healed, &healed), "nobody waits for a link that is cut");
        assert!(all_have(&world(false), &[status("r1", 5, 0), Value::Null], &[status("r1", 5, 0), Value::Null]));
    }
}
