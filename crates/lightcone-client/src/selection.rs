//! Chooses a node from its health and its round-trip time. No I/O and no clock.

use std::time::Duration;

/// A node's health, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Health {
    /// It serves clients.
    Healthy,
    /// It is far behind, or cut off from most regions.
    Degraded,
    /// An operator is moving clients away from its region.
    Draining,
    /// It answers, but cannot serve clients.
    Down,
    /// It does not answer.
    #[default]
    Unreachable,
}

/// What the client knows about one node.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct NodeStatus {
    /// Its address, without credentials.
    pub address: String,
    /// Its region; `None` until it has answered.
    pub region: Option<String>,
    /// Its health at the last probe.
    pub health: Health,
    /// The median of its recent round trips; `None` while it is unreachable.
    pub round_trip: Option<Duration>,
    /// The number of consecutive probes with this health.
    pub(crate) steady_probes: u32,
}

/// The best of the nodes that `is_allowed` accepts. The client stays with `current` unless another node is healthier,
/// or has been clearly faster for a while.
pub(crate) fn choose(
    nodes: &[NodeStatus],
    current: Option<usize>,
    is_allowed: impl Fn(&NodeStatus) -> bool,
) -> Option<usize> {
    let is_usable = |at: &usize| nodes[*at].health != Health::Unreachable && is_allowed(&nodes[*at]);
    let best = (0..nodes.len()).filter(is_usable).min_by_key(|at| (nodes[*at].health, nodes[*at].round_trip))?;
    let Some(current) = current.filter(is_usable) else { return Some(best) };
    let (new, old) = (&nodes[best], &nodes[current]);
    let is_faster = new.round_trip.zip(old.round_trip).is_some_and(|(new, old)| new + GAIN_MIN.max(old / 5) < old);
    Some(if new.health < old.health || is_faster && new.steady_probes >= STEADY_PROBES { best } else { current })
}

const GAIN_MIN: Duration = Duration::from_millis(5);
/// Two seconds at the default interval, so that a flapping node attracts no clients.
const STEADY_PROBES: u32 = 8;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Health::{Draining, Healthy, Unreachable};
    use super::{Health, NodeStatus, choose};

    fn node(health: Health, ms: u64, steady_probes: u32) -> NodeStatus {
        NodeStatus { health, round_trip: Some(Duration::from_millis(ms)), steady_probes, ..NodeStatus::default() }
    }

    #[test]
    fn health_comes_before_latency_and_any_answering_node_before_none() {
        let nodes = [node(Draining, 1, 9), node(Healthy, 90, 1), node(Healthy, 70, 1), node(Unreachable, 1, 9)];
        assert_eq!(choose(&nodes, Some(0), |_| true), Some(2));
        assert_eq!(choose(&nodes, Some(2), |node| node.health != Healthy), Some(0));
        assert_eq!(choose(&nodes[3..], Some(0), |_| true), None);
    }

    #[test]
    fn only_a_clear_and_lasting_gain_moves_the_client() {
        for (other, chosen) in [(node(Healthy, 70, 99), 0), (node(Healthy, 1, 2), 0), (node(Healthy, 1, 8), 1)] {
            assert_eq!(choose(&[node(Healthy, 80, 99), other], Some(0), |_| true), Some(chosen));
        }
    }
}
