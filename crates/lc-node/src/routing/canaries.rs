//! Runs canaries. The leader of the catalogue measures and judges, so a canary outlives the node that started it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Canary, CanaryState, TrafficChange};
use lc_route::{Health, Requests, RouteMap, Verdict};

use crate::Node;

/// The measurements of one step. A new leader begins the step again.
#[derive(Default)]
struct Step {
    version: u64,
    began: Duration,
    /// The latest counts of each node.
    counts: BTreeMap<u16, Requests>,
    own: Requests,
    others: Requests,
    unhealthy_since: Option<Duration>,
}

pub(super) async fn run(node: Arc<Node>) {
    let mut measured: Option<Step> = None;
    while !node.is_stopping() {
        *node.routing.usage.canary_requests.lock() = measured.as_ref().map(|step| step.own.count());
        node.next_tick(INTERVAL).await;
        let catalogue = node.control_plane.catalogue();
        let running = catalogue.traffic().canaries.iter().find(|(_, canary)| canary.state == CanaryState::Running);
        let is_leader = || node.control_plane.status().leader == Some(node.config.node_id);
        let Some((region, canary)) = running.filter(|_| is_leader()) else {
            measured = None;
            continue;
        };
        measured.take_if(|step| step.version != canary.version);
        let step =
            measured.get_or_insert_with(|| Step { version: canary.version, began: node.now(), ..Step::default() });
        step.measure(&node, region).await;
        let failure = match step.judge(node.now(), canary, trouble(&node.route_map(), region)) {
            Verdict::Unknown => continue,
            Verdict::Good => None,
            Verdict::Worse(why) => Some(why),
        };
        let end = TrafficChange::EndStep { region: region.clone(), version: canary.version, failure: failure.clone() };
        match (node.change_traffic(end).await, failure) {
            (Ok(()), Some(why)) => tracing::warn!(region, why, "rolled a canary back: the region's weight is now 0"),
            (Ok(()), None) => tracing::info!(region, step = canary.step + 1, "a canary passed a step"),
            (Err(refusal), _) => tracing::warn!(region, %refusal, "cannot end the step of a canary; retrying"),
        }
    }
}

impl Step {
    async fn measure(&mut self, node: &Node, region: &str) {
        for response in node.loads().await {
            let Some(load) = response.body else { continue };
            if let Some(before) = self.counts.insert(response.node, load.requests.clone()) {
                let sum = if response.region == region { &mut self.own } else { &mut self.others };
                sum.add_between(&before, &load.requests);
            }
        }
    }

    fn judge(&mut self, now: Duration, canary: &Canary, trouble: Option<String>) -> Verdict {
        self.unhealthy_since = trouble.as_ref().map(|_| self.unhealthy_since.unwrap_or(now));
        if let Some((why, since)) = trouble.zip(self.unhealthy_since) {
            return if now >= since + UNHEALTHY_MAX { Verdict::Worse(why) } else { Verdict::Unknown };
        }
        match self.own.judge(&self.others, &canary.earlier, canary.plan.requests_min) {
            Verdict::Good if now < self.began + Duration::from_millis(canary.plan.step_ms) => Verdict::Unknown,
            verdict => verdict,
        }
    }
}

/// How the database or a service is unhealthy in `region`, while it is healthy in another region.
fn trouble(map: &RouteMap, region: &str) -> Option<String> {
    let state = map.regions.get(region)?;
    let services = state.services.keys().map(|name| Some(name.as_str()));
    [None].into_iter().chain(services).find_map(|service| {
        let (health, why) = state.health_of(service);
        let mut running = map.regions.values().filter(|it| service.is_none_or(|name| it.services.contains_key(name)));
        let is_worse = health != Health::Healthy && running.any(|other| other.health_of(service).0 == Health::Healthy);
        let subject = service.map_or("the region".to_owned(), |name| format!("service {name}"));
        is_worse.then(|| format!("{subject} is {health}: {why}"))
    })
}

const INTERVAL: Duration = Duration::from_secs(1);
const UNHEALTHY_MAX: Duration = Duration::from_secs(3);
