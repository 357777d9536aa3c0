//! The step in which spares restore shards, and the plan for one lost shard.

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_catalogue::RestorePlan;
use lc_catalogue::growth::{GrowthChange, Plan, Progress, Spare, Step};
use lc_core::Level;
use lc_policy::{Shard, SlotSet};

use super::driver::Run;
use super::orders::{self, Order};
use super::planning::check_spare;
use super::probes::{self, ShardState};
use super::propose;
use super::signer::Signer;
use super::spares::{Seat, assign};
use super::standby::Divided;
use crate::Node;
use crate::admin::Refusal;

/// Plans the restore of a shard whose nodes are all gone. `sources` are the regions whose archives must have it; by
/// default those in which shard 0 archives.
pub(super) async fn plan(node: &Arc<Node>, number: u16, sources: &[String], may_divide: bool) -> Result<Plan, Refusal> {
    if number == 0 {
        return Err(Refusal::conflict("shard 0 is running; see docs/operate/shard-restore.md if it is ever lost"));
    }
    if let Some(running) = ShardState::responding(node, number).await.0.first() {
        let address = &running.claim.address;
        return Err(Refusal::conflict(format!(
            "a node of shard {number} still runs at {address}; stop it for good first"
        )));
    }
    let mut slots = SlotSet::all();
    for (other, hint) in node.shards.map.read().shards.iter().filter(|(other, _)| **other != number) {
        slots = slots.without(&hint.slots);
        if slots.is_empty() {
            return Err(Refusal::conflict(format!(
                "shard {other} has its slots; run `lightcone shard remove {number} --discard`"
            )));
        }
    }
    if let Some(old) = node.list_shards().shards.iter().find(|it| it.level.is_some_and(|it| it < Level::LIFECYCLE.0)) {
        return Err(Refusal::conflict(format!("shard {} is not upgraded yet", old.shard)));
    }
    // A failed attempt may have left the shard with fewer regions, so shard 0 is the model.
    let regions = Vec::from_iter(probes::nodes_of(node, 0).into_iter().map(|it| it.region));
    if let Some(unknown) = sources.iter().find(|source| !regions.contains(source)) {
        return Err(Refusal::invalid(format!("source regions: the cluster has no region {unknown}")));
    }
    let first = ShardState::responding(node, 0).await;
    let is_source =
        |it: &&String| if sources.is_empty() { first.settings_in(it).archive.is_some() } else { sources.contains(it) };
    let sources = Vec::from_iter(regions.iter().filter(is_source).cloned().collect::<BTreeSet<_>>());
    check_sources(node, &sources)?;
    let cluster = format!("{}.{}", node.config.cluster, node.control_plane.catalogue().common_id().unwrap_or_default());
    let mut plan = RestorePlan::new(cluster, vec![Shard { number, slots }], sources, regions);
    if let Some(why) = fill_seats(node, &mut plan).await {
        return Err(Refusal::conflict(why));
    }
    for (region, address) in plan.regions.iter().zip(&plan.spares).take(plan.sources) {
        let order = Order::FindArchive { archive: first.settings_in(region).archive, plan: Box::new(plan.clone()) };
        if let Some(why) = orders::send::<Option<String>>(node, address, order).await? {
            return Err(Refusal::conflict(format!(
                "spare {address} finds no archive of shard {number} in {region}; correct its settings, or name other \
                 regions with --source-regions: {why}"
            )));
        }
    }
    Signer::find(node).await?;
    let warnings = Vec::from_iter(division(number, find_divided(node, &plan, &first).await));
    if let Some(why) = warnings.first().filter(|_| !may_divide) {
        return Err(Refusal::conflict(format!(
            "{why}; restore the whole cluster, which divides none, or pass --allow-partial-transactions and correct \
             their keys afterwards"
        )));
    }
    Ok(Plan { kind: "restore".to_owned(), steps: vec![Step::Restore(plan)], warnings })
}

/// What the restore of a shard does to transactions across shards, unless it keeps them whole.
fn division(number: u16, found: Result<Divided, Refusal>) -> Option<String> {
    match found {
        Ok(Divided { count: 0, .. }) => None,
        Ok(Divided { count, period: (from, to), .. }) => Some(format!(
            "this restore divides transactions across shards: {count} journal entries of other shards, from {from} \
             to {to} UTC, rely on writes that shard {number} has lost"
        )),
        Err(why) => Some(format!("this restore may divide transactions across shards, which cannot be checked: {why}")),
    }
}

/// Each region adds the writes of its archive, so the last one compares with all that will be restored.
async fn find_divided(node: &Arc<Node>, plan: &RestorePlan, model: &ShardState) -> Result<Divided, Refusal> {
    let mut divided = Divided::default();
    for (region, address) in plan.regions.iter().zip(&plan.spares).take(plan.sources) {
        let (archive, plan) = (model.settings_in(region).archive, Box::new(plan.clone()));
        divided = orders::send(node, address, Order::FindDivided { archive, plan, archived: divided.archived }).await?;
    }
    Ok(divided)
}

fn check_sources(node: &Node, sources: &[String]) -> Result<(), Refusal> {
    let tables = node.tables();
    let lacking = tables.iter().find(|table| !sources.iter().any(|region| table.is_held_in(region)));
    lacking.map_or(Ok(()), |table| {
        Err(Refusal::conflict(format!(
            "no region that stores table {} is known to have an archive; name them with --source-regions",
            table.name
        )))
    })
}

/// Gives free seats to idle spares, in different zones if it can. Returns what is still missing.
async fn fill_seats(node: &Arc<Node>, plan: &mut RestorePlan) -> Option<String> {
    plan.free_seats().next()?;
    let (catalogue, model) = (node.control_plane.catalogue(), ShardState::responding(node, 0).await);
    let (mut claims, mut remedy) = (Vec::new(), "add them with `lightcone join --spare`".to_owned());
    for (spare, probe) in
        probes::of_spares(node, catalogue.growth().spares.iter().filter(|_| !model.0.is_empty())).await
    {
        if plan.spares.contains(&spare.address) {
            claims.extend(probe.map(|probe| probe.claim));
            continue;
        }
        match check_spare(node, &model, probe).await {
            Ok(claim) => claims.push(claim),
            Err(why) => remedy = format!("spare {} cannot be used: {why}", spare.address),
        }
    }
    for (seat, region) in plan.clone().free_seats() {
        let first = seat - seat % plan.regions.len();
        let seated = claims.iter().filter(|it| (first..seat).any(|other| plan.spare(other) == Some(&it.address)));
        let own = model.0.iter().map(|it| &it.claim).filter(|_| plan.shards[seat / plan.regions.len()].number == 0);
        let zones = Vec::from_iter(seated.chain(own).filter(|it| it.region == *region).map(|it| &it.zone));
        let idle = claims.iter().filter(|it| it.region == *region && !plan.spares.contains(&it.address));
        if let Some(best) = idle.min_by_key(|it| !it.zone.is_empty() && zones.contains(&&it.zone)) {
            plan.seat(seat, &best.address);
        }
    }
    plan.free_seats().next().map(|_| format!("the restore needs more spares: {}; {remedy}", plan.missing_spares()))
}

/// One round. A seat is recorded before its spare gets the role, so that two leaders cannot found a shard twice.
pub(super) async fn restore(run: &Run<'_>, plan: &RestorePlan) -> Result<Progress, Refusal> {
    let (node, catalogue) = (run.node, run.node.control_plane.catalogue());
    let seated = Vec::from_iter(catalogue.growth().spares.iter().filter(|it| plan.spares.contains(&it.address)));
    if run.is_cancelling() {
        return cancel(run, seated).await;
    }
    let mut filled = plan.clone();
    let mut waits = Vec::from_iter(fill_seats(node, &mut filled).await);
    for (seat, address) in plan.free_seats().filter_map(|(seat, _)| Some((seat, filled.spare(seat)?))) {
        propose(node, GrowthChange::Seat(run.operation.id, seat, address.clone())).await?;
        waits.push(format!("assigning {address}"));
    }
    for (index, shard) in plan.shards.iter().enumerate() {
        let mut running = vec![true; (shard.number == 0).into()];
        for (at, region) in plan.regions.iter().enumerate().skip(running.len()) {
            // A node that starts empty before the restored ones would take its tables for empty.
            let needs = |other: usize| {
                other == 0 || other < plan.sources && at >= plan.sources || plan.regions[other] == *region
            };
            let is_due = (0..at).all(|other| running[other] || !needs(other));
            let spare =
                seated.iter().find(|it| is_due && plan.spare(index * plan.regions.len() + at) == Some(&it.address));
            running.push(false);
            let Some(spare) = spare else { continue };
            match start(run, plan, shard, at, spare).await.unwrap_or_else(|refusal| Some(refusal.text)) {
                Some(why) => waits.push(format!("shard {} on {}: {why}", shard.number, spare.address)),
                None => running[at] = true,
            }
        }
    }
    Ok(match waits.is_empty() {
        true => why_closed(node, plan).map_or(Progress::Done, Progress::Working),
        false => Progress::Working(waits.join("; ")),
    })
}

/// Stops the spares that are restoring. One that misses this never gets [`Order::Start`]. Those that run as nodes may
/// have accepted writes, so only the operator may stop them.
async fn cancel(run: &Run<'_>, seated: Vec<&Spare>) -> Result<Progress, Refusal> {
    run.announce("stopping the spares").await?;
    let (mut used, mut running) = (Vec::new(), Vec::new());
    for (Spare { address, .. }, probe) in probes::of_spares(run.node, seated.into_iter()).await {
        if probe.as_ref().is_ok_and(|probe| probe.is_idle()) {
            continue;
        }
        if probe.is_ok()
            && let Err(refusal) = orders::send::<()>(run.node, &address, Order::CancelRestore).await
        {
            tracing::warn!(%address, %refusal, "cannot stop a machine of the cancelled restore");
            running.push(address.clone());
        }
        used.push(address);
    }
    for address in used {
        propose(run.node, GrowthChange::RemoveSpare { address }).await?;
    }
    if running.is_empty() {
        return Ok(Progress::Cancelled);
    }
    Ok(Progress::Failed(format!(
        "it was cancelled after some spares had started as nodes; before another restore, stop them and empty their \
         directories: {}",
        running.join(", ")
    )))
}

/// Gives a spare the role of a shard's node number `at`. Returns what it is doing, until it runs as that node.
async fn start(
    run: &Run<'_>,
    plan: &RestorePlan,
    shard: &Shard,
    at: usize,
    spare: &Spare,
) -> Result<Option<String>, Refusal> {
    let (node, probe) = (run.node, probes::probe(run.node, &spare.address).await?);
    if probe.is_idle() {
        let seat = if at == 0 { Seat::Found(shard.clone()) } else { Seat::Join(shard.number) };
        let order = (!plan.regions[..at].contains(&spare.region)).then_some(plan);
        run.announce(format!("assigning {}", spare.address)).await?;
        assign(node, spare, seat, order).await?;
    } else if probe.is_restored {
        run.announce(format!("starting {}", spare.address)).await?;
        orders::send::<()>(node, &spare.address, Order::Start).await?;
    }
    let is_listed = probes::nodes_of(node, shard.number).iter().any(|it| it.address == spare.address);
    Ok(match probe.is_spare {
        true => Some(probe.trouble.unwrap_or("restoring its records".to_owned())),
        false => (!is_listed || !probe.has_started).then(|| "starting; see its alarms if that lasts".to_owned()),
    })
}

/// Why a restored shard serves no keys yet. It is not awaited while a further shard is lost, which it needs.
fn why_closed(node: &Node, plan: &RestorePlan) -> Option<String> {
    if node.control_plane.catalogue().awaits_definitions() {
        return Some(format!("shard 0 {}", node.shards.copier.trouble().unwrap_or("is opening".to_owned())));
    }
    let map = node.shards.map.read();
    let is_lost = |number: &u16| !map.is_heard(*number) && plan.shards.iter().all(|shard| shard.number != *number);
    let awaited = plan.shards.iter().map(|shard| shard.number).filter(|it| *it != 0 && !map.shards.keys().any(is_lost));
    awaited.into_iter().find_map(|number| {
        let heard = map.nodes(number).find_map(|it| map.live(number, it));
        let why = heard.and_then(|it| it.copy_trouble.as_deref()).unwrap_or("is opening");
        heard.is_none_or(|it| it.generations.is_new).then(|| format!("shard {number} {why}"))
    })
}
