//! The course of a drill, led by a node of another region.

use std::sync::Arc;
use std::time::Duration;

use lc_api::drills::{DONE, Drill, DrilledTable, RUNNING, STOPPED};
use lc_api::failover::{RegionRpo, TableRpo};
use lc_core::NodeId;
use serde_json::{Value, json};

use super::away::{self, Phase};
use super::failures::Failures;
use super::plan::{Plan, Planned, is_executed_in, plan};
use super::probe::Probe;
use crate::admin::Refusal;
use crate::admin::moves::move_to;
use crate::{Node, task};

impl Node {
    /// Begins a drill, or only checks whether it could begin. `body` is a `DrillOrder`.
    pub async fn begin_drill(self: &Arc<Node>, body: &Value) -> Result<Drill, Refusal> {
        let region = body["region"]
            .as_str()
            .ok_or_else(|| Refusal::invalid("region: required; name the region whose failure is simulated"))?;
        let for_ms = body["for_ms"].as_u64().unwrap_or(USUAL_MS);
        if !(SHORTEST_MS..=LONGEST_MS).contains(&for_ms) {
            return Err(Refusal::invalid(format!("for_ms={for_ms}: must be from {SHORTEST_MS} to {LONGEST_MS}")));
        }
        let [dry_run, accept_stop] = ["dry_run", "accept_stop"].map(|flag| body[flag].as_bool().unwrap_or(false));
        let mut plan = plan(self, region, for_ms, accept_stop)?;
        let unreplicated = self.rpo(Some(region), false).await?.regions.pop();
        plan.drill.would_have_lost = unreplicated.map(|all| self.only_acknowledged(all));
        if self.drills.away.is_led_elsewhere(self.now()) {
            return Err(Refusal::conflict("another node is running a drill; wait until it has finished"));
        }
        if !dry_run {
            away::tell_of_lead(self, LEAD_TOLD_FOR);
            let mut led = self.drills.led.lock();
            if led.as_ref().is_some_and(|drill| drill.ended_ms.is_none()) {
                return Err(Refusal::conflict("a drill is already running"));
            }
            RUNNING.clone_into(&mut plan.drill.state);
            plan.drill.began_ms = Some(self.right_ms());
            let begun = led.insert(plan.drill.clone()).clone();
            drop(led);
            tracing::warn!(region, "drill started");
            task::spawn(lead(self.clone(), plan));
            task::spawn(tell_of_lead(self.clone()));
            return Ok(begun);
        }
        Ok(plan.drill)
    }

    /// Removes the tables whose writes wait for a second region: their unreplicated writes are not acknowledged yet.
    fn only_acknowledged(&self, mut unreplicated: RegionRpo) -> RegionRpo {
        let (tables, topology) = (self.tables(), self.control_plane.catalogue().topology());
        let waits = |of: &mut TableRpo| {
            let policy = tables.named(&of.table).map(|table| &table.policy);
            policy.is_some_and(|policy| policy.ack.copies(policy.region_count(&topology)).regions() > 1)
        };
        let unacknowledged: u64 = unreplicated.tables.extract_if(.., waits).filter_map(|of| of.writes).sum();
        unreplicated.oldest_ms = unreplicated.tables.iter().filter_map(|of| of.oldest_ms).min();
        unreplicated.writes = unreplicated.writes.map(|all| all.saturating_sub(unacknowledged));
        unreplicated
    }

    /// The last drill that this node has led.
    pub fn drill(&self) -> Option<Drill> {
        self.drills.led.lock().clone()
    }

    /// Calls the region of a running drill back.
    pub fn end_drill(&self) -> Result<Drill, Refusal> {
        let mut led = self.drills.led.lock();
        let running = led.as_mut().filter(|drill| drill.state == RUNNING);
        let drill = running.ok_or_else(|| Refusal::not_found("no drill is running"))?;
        STOPPED.clone_into(&mut drill.state);
        "stopped by an operator".clone_into(&mut drill.step);
        Ok(drill.clone())
    }

    fn drill_step(&self, step: &str) {
        if let Some(drill) = self.drills.led.lock().as_mut().filter(|drill| drill.state == RUNNING) {
            step.clone_into(&mut drill.step);
        }
    }

    fn stop_drill(&self, why: &str) {
        self.drill_step(why);
        self.note_drill(|drill| STOPPED.clone_into(&mut drill.state));
    }

    fn is_drill_running(&self) -> bool {
        self.drills.led.lock().as_ref().is_some_and(|drill| drill.state == RUNNING)
    }

    fn note_drill(&self, note: impl FnOnce(&mut Drill)) {
        if let Some(drill) = self.drills.led.lock().as_mut() {
            note(drill);
        }
    }
}

/// Keeps others from beginning a second drill.
async fn tell_of_lead(node: Arc<Node>) {
    while node.drills.led.lock().as_ref().is_some_and(|drill| drill.ended_ms.is_none()) {
        away::tell_of_lead(&node, LEAD_TOLD_FOR);
        tokio::time::sleep(LEAD_TOLD_FOR / 3).await;
    }
    away::tell_of_lead(&node, Duration::ZERO);
}

async fn lead(node: Arc<Node>, plan: Plan) {
    let Plan { drill: Drill { region, for_ms, .. }, nodes, probes: planned } = plan;
    let failures_before = Failures::count(&node).await;
    let probes: Vec<Arc<Probe>> = planned.iter().map(|planned| Arc::new(Probe::new(planned.key.clone()))).collect();
    for probe in &probes {
        task::spawn(probe.clone().run(node.clone()));
    }
    tokio::time::sleep(WARM_UP).await;
    let lasts = Duration::from_millis(for_ms);
    if empty(&node, &region, &nodes).await {
        be_away(&node, &region, &nodes, lasts, &planned, &probes).await;
    }
    node.drill_step("bringing the region back");
    let called = node.now();
    let is_back = all(&node, &nodes, Phase::Here, RETURN).await && hears_again(&node, &nodes).await;
    node.note_drill(|drill| {
        drill.returned_ms = is_back.then(|| ms(node.now().saturating_sub(called)));
    });
    give_back_together(&node, &planned, &region).await;
    let give_back = planned.iter().map(|planned| give_back(&node, planned, &region));
    let mut returned = Vec::new();
    for table in give_back {
        returned.push(table.await);
    }
    probes.iter().for_each(|probe| probe.stop());
    tokio::time::sleep(WARM_UP).await;
    for (index, probe) in probes.iter().enumerate() {
        let (seen, lost) = (probe.seen(), probe.lost(&node).await);
        node.note_drill(|drill| {
            let table = &mut drill.tables[index];
            table.longest_pause_ms = ms(seen.longest_pause);
            table.first_write_ms = seen.first_write.map(ms);
            (table.writes, table.refused, table.unknown) = (seen.writes, seen.refused, seen.unknown);
            (table.reads, table.stale_reads, table.lost) = (seen.reads, seen.stale_reads, lost);
            table.is_back = returned[index];
        });
    }
    let failed_commands = Failures::count(&node).await.since(&failures_before);
    node.note_drill(|drill| {
        drill.failed_commands = failed_commands;
        finish(drill);
        drill.ended_ms = Some(node.right_ms());
    });
    tracing::warn!(region, "drill finished");
}

/// Lets the region answer no clients, and waits until others have all that it has. Returns whether they do.
async fn empty(node: &Arc<Node>, region: &str, nodes: &[u16]) -> bool {
    node.drill_step("the region has stopped serving clients and is replicating its remaining writes");
    if !all(node, nodes, Phase::Quiet, EMPTIED_WITHIN + RETURN).await {
        node.stop_drill("some nodes of the region did not respond");
        return false;
    }
    let began = node.now();
    while node.is_drill_running() {
        let told = node.rpo(Some(region), false).await;
        if told.is_ok_and(|told| told.regions.first().is_some_and(|it| it.known && it.writes == Some(0))) {
            return true;
        }
        if node.now().saturating_sub(began) > EMPTIED_WITHIN {
            node.stop_drill("the region still had unreplicated writes, so the drill was cancelled");
        }
        tokio::time::sleep(LOOK).await;
    }
    false
}

/// Lets the region be away for its time, or until too much goes wrong.
async fn be_away(
    node: &Arc<Node>,
    region: &str,
    nodes: &[u16],
    lasts: Duration,
    planned: &[Planned],
    probes: &[Arc<Probe>],
) {
    if !all(node, nodes, Phase::Away, lasts + RETURN).await {
        return node.stop_drill("some nodes of the region did not respond");
    }
    node.drill_step("the region is isolated, to simulate a failure");
    let gone = node.now();
    probes.iter().for_each(|probe| probe.region_went(gone));
    let mut away = Duration::ZERO;
    let round_of = |lost: &u16| node.tables().homes().round_of(NodeId(*lost));
    let rounds: Vec<u64> = nodes.iter().map(round_of).collect();
    while node.is_drill_running() && away < lasts {
        tokio::time::sleep(LOOK.min(lasts.saturating_sub(away))).await;
        away = node.now().saturating_sub(gone);
        let tables = node.tables();
        let is_fenced =
            |lost: &u16| tables.homes().rounds.get(&NodeId(*lost)).is_some_and(|round| !round.fenced.is_empty());
        let is_detected = nodes.iter().any(is_fenced) || nodes.iter().map(round_of).ne(rounds.iter().copied());
        let is_rerouted = node.route_map().regions.get(region).is_some_and(|it| node.routing.is_unreachable(it));
        let ttl_ms = node.control_plane.catalogue().traffic().ttl_ms(region);
        node.note_drill(|drill| {
            drill.away_ms = Some(ms(away));
            if is_rerouted {
                drill.dns_moved_ms = Some(*drill.rerouted_ms.get_or_insert(ms(away)) + ttl_ms);
            }
            if is_detected {
                drill.detected_ms.get_or_insert(ms(away));
            }
            for (table, planned) in drill.tables.iter_mut().zip(planned) {
                let primary = tables.primary(planned.key.as_bytes());
                if let Ok(lc_policy::Primary::Node(_, at)) = primary
                    && at != region
                {
                    table.decided_by = Some(at.to_owned());
                }
            }
        });
        let waits =
            |(table, probe): (&DrilledTable, &Arc<Probe>)| table.takes_over && probe.seen().first_write.is_none();
        let waits = node.drills.led.lock().as_ref().is_some_and(|drill| drill.tables.iter().zip(probes).any(waits));
        if away > GIVEN_UP_AFTER && waits {
            node.stop_drill("the failover did not complete in time, so the region was brought back");
        }
    }
}

/// Asks nodes to enter a phase until all have confirmed it.
async fn all(node: &Arc<Node>, nodes: &[u16], phase: Phase, lasts: Duration) -> bool {
    let away = &node.drills.away;
    nodes.iter().for_each(|other| away.forget(*other));
    for _ in 0..ORDERS {
        for other in nodes.iter().filter(|other| !away.has_confirmed(**other, phase)) {
            away::order(node, *other, phase, lasts);
        }
        tokio::time::sleep(ANSWERED_WITHIN).await;
        if nodes.iter().all(|other| away.has_confirmed(*other, phase)) {
            return true;
        }
    }
    false
}

async fn hears_again(node: &Arc<Node>, nodes: &[u16]) -> bool {
    let began = node.now();
    while node.now().saturating_sub(began) < RETURN {
        let now = node.now();
        let silent = |other: &u16| {
            node.member.read().silent_for(now, NodeId(*other)).is_some_and(|silence| silence > ANSWERED_WITHIN * 2)
        };
        if !nodes.iter().any(silent) {
            return true;
        }
        tokio::time::sleep(LOOK).await;
    }
    false
}

/// Returns the tables whose only home is the region at one moment, so that transactions over them do not wait.
async fn give_back_together(node: &Node, planned: &[Planned], region: &str) {
    let is_home = |planned: &&Planned| planned.writers == format!("home({region})");
    let changes = planned.iter().filter(is_home).map(|planned| move_to(&planned.table, region, None, "after a drill"));
    // The tables that remain are moved one by one.
    let _ = node.move_homes(changes.collect()).await;
}

/// Lets the region execute the table's writes as before. Returns whether it does.
async fn give_back(node: &Arc<Node>, planned: &Planned, region: &str) -> bool {
    let began = node.now();
    loop {
        if is_executed_in(&node.tables(), &planned.key, region) {
            return true;
        }
        node.note_drill(|drill| {
            if drill.state == RUNNING {
                drill.step = format!("moving the home of {} back to {region}", planned.table);
            }
        });
        let back = json!({ "writers": planned.writers, "note": "after a drill" });
        let refused = node.alter_table(&planned.table, &back, false).await.err();
        if node.now().saturating_sub(began) > RETURN {
            if let Some(refusal) = refused {
                tracing::error!(table = planned.table, %refusal, "a table has not failed back after the drill; run `lightcone home move`");
            }
            return is_executed_in(&node.tables(), &planned.key, region);
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Sets what was measured beside what is promised.
fn finish(drill: &mut Drill) {
    let mut missed = Vec::new();
    if drill.rerouted_ms.or(drill.away_ms).is_some_and(|ms| ms >= REROUTED_WITHIN_MS) {
        missed.push(format!("traffic was still routed to {} after {REROUTED_WITHIN_MS} ms", drill.region));
    }
    for of in &drill.tables {
        let table = &of.table;
        match (of.promised_ms, of.first_write_ms) {
            (Some(promised), Some(first)) if first > promised => {
                missed.push(format!(
                    "{table}: the first write after failover took {first} ms, but the target is {promised} ms"
                ));
            }
            (Some(_), None) if drill.away_ms.is_some() => missed.push(format!("{table}: the table did not fail over")),
            _ => {}
        }
        match of.lost {
            Some(0) => {}
            Some(lost) => missed.push(format!("{table}: {lost} acknowledged writes are missing")),
            None => missed.push(format!("{table}: its test counter could not be read after the drill")),
        }
        if !of.is_back {
            missed.push(format!(
                "{table}: the table has not failed back to {}; run `lightcone home move {table}`",
                drill.region
            ));
        }
    }
    drill.missed = missed;
    if drill.state == RUNNING {
        DONE.clone_into(&mut drill.state);
        drill.step = format!("{} executes writes as before", drill.region);
    }
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

const LEAD_TOLD_FOR: Duration = Duration::from_secs(3);
const REROUTED_WITHIN_MS: u64 = 5_000;
const USUAL_MS: u64 = 60_000;
/// A failover takes a few seconds.
const SHORTEST_MS: u64 = 5_000;
const LONGEST_MS: u64 = 1_800_000;
const LOOK: Duration = Duration::from_millis(100);
const WARM_UP: Duration = Duration::from_millis(500);
const EMPTIED_WITHIN: Duration = Duration::from_secs(10);
const GIVEN_UP_AFTER: Duration = Duration::from_secs(15);
const RETURN: Duration = Duration::from_secs(30);
/// Longer than the largest round trip.
const ANSWERED_WITHIN: Duration = Duration::from_millis(500);
const ORDERS: u32 = 10;
