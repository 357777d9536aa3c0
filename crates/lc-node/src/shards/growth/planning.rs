//! Turns a request into steps, and refuses it if a step is bound to fail. Changes nothing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_api::growth::NewOperation;
use lc_catalogue::growth::{Growth, Plan, SpareClaim, Step};
use lc_core::{Level, Slot};
use lc_policy::SlotSet;

use super::balance::{self, Layout, Transfer, Weights};
use super::orders::{self, Order};
use super::probes::{self, Probe, ShardState};
use super::signer::Signer;
use crate::admin::Refusal;
use crate::{Node, task};

/// All shards, with every node reachable and upgraded.
struct Survey<'a> {
    node: &'a Arc<Node>,
    shards: BTreeMap<u16, ShardState>,
    layout: Layout,
}

pub(super) async fn plan(node: &Arc<Node>, growth: &Growth, request: &NewOperation) -> Result<Plan, Refusal> {
    check_request(node, growth, request)?;
    super::check_level(node).await?;
    if let NewOperation::Restore { shard, source_regions, allow_partial_transactions } = request {
        return super::restoring::plan(node, *shard, source_regions, *allow_partial_transactions).await;
    }
    let lost = if let NewOperation::Remove { shard, discard: true, .. } = request { Some(*shard) } else { None };
    let survey = Survey::take(node, lost).await?;
    let (kind, steps) = match request {
        NewOperation::Restore { .. } => unreachable!("a restore needs no survey"),
        NewOperation::Add {} => ("add", vec![survey.add(growth).await?]),
        NewOperation::Move { slots, to, max_pause_ms } => {
            ("move", survey.moves(survey.gather(slots, *to)?, *max_pause_ms).await?)
        }
        NewOperation::Rebalance { max_pause_ms } => {
            let transfers = balance::rebalance(&survey.layout, &survey.weights().await?);
            ("rebalance", survey.moves(transfers, *max_pause_ms).await?)
        }
        &NewOperation::Remove { shard, discard, max_pause_ms } => {
            survey.check_removal(shard, discard).await?;
            let moves = survey.moves(balance::empty(&survey.layout, shard), max_pause_ms).await?;
            ("remove", [moves, vec![Step::Retire { shard, discard }]].concat())
        }
    };
    let is_first_split = matches!(request, NewOperation::Add {}) && !node.has_other_shards();
    let warnings = if is_first_split { survey.warnings() } else { Vec::new() };
    Ok(Plan { kind: kind.to_owned(), steps, warnings })
}

/// The checks that need no other node.
fn check_request(node: &Node, growth: &Growth, request: &NewOperation) -> Result<(), Refusal> {
    let (named, pause_ms) = match request {
        NewOperation::Add {} => (None, None),
        NewOperation::Restore { shard, .. } => (Some(*shard), None),
        NewOperation::Rebalance { max_pause_ms } => (None, *max_pause_ms),
        NewOperation::Move { to: shard, max_pause_ms, .. } | NewOperation::Remove { shard, max_pause_ms, .. } => {
            (Some(*shard), *max_pause_ms)
        }
    };
    if pause_ms.is_some_and(|ms| !(1..=PAUSE_MS_MAX).contains(&ms)) {
        return Err(Refusal::invalid("the longest pause must be from 1 ms to 10 minutes"));
    }
    if let Some(number) = named.filter(|number| !probes::shard_numbers(node).contains(number)) {
        return Err(probes::no_shard(number));
    }
    let why = match request {
        NewOperation::Restore { .. } if growth.running().is_none_or(|it| !it.plan.is_restore()) => return Ok(()),
        _ if growth.running().is_some() => "another operation is running; see `lightcone shard status`",
        NewOperation::Remove { shard: 0, .. } => "shard 0 has the cluster's definitions, and cannot be removed",
        NewOperation::Add {} if growth.spares.is_empty() => {
            "the cluster has no spares; add them with `lightcone join --spare`"
        }
        NewOperation::Add {} => return crate::shards::admin::check_no_reports(node),
        _ if growth.is_automatic && named.is_some() => {
            "balance=auto would undo this; run `lightcone shard balance manual` first"
        }
        _ if node.shard().is_none() => "the cluster has only one shard; add another with `lightcone shard add`",
        _ => return Ok(()),
    };
    Err(Refusal::conflict(why))
}

impl<'a> Survey<'a> {
    /// The shard `lost` may be unreachable if the others have all slots.
    async fn take(node: &'a Arc<Node>, lost: Option<u16>) -> Result<Survey<'a>, Refusal> {
        let (mut tasks, mut shards, mut missing) = (Vec::new(), BTreeMap::new(), None);
        for number in probes::shard_numbers(node) {
            let node = node.clone();
            tasks.push((number, task::spawn(async move { ShardState::of(&node, number).await })));
        }
        for (number, task) in tasks {
            match task.await.map_err(Refusal::unavailable)? {
                Ok(state) if state.newest().level < Level::LIFECYCLE.0 => {
                    return Err(Refusal::conflict(format!("shard {number} is not upgraded yet")));
                }
                Ok(state) => drop(shards.insert(number, state)),
                Err(refusal) if lost == Some(number) => missing = Some(refusal.text),
                Err(refusal) => return Err(Refusal::conflict(refusal.text)),
            }
        }
        let layout: Layout = shards.iter().map(|(number, state)| (*number, state.slots())).collect();
        if layout.values().map(|slots| u32::from(slots.count())).sum::<u32>() != u32::from(Slot::COUNT) {
            return Err(Refusal::conflict(missing.unwrap_or("some slots are changing their shard".to_owned())));
        }
        Ok(Survey { node, shards, layout })
    }

    fn probes(&self) -> impl Iterator<Item = &Probe> {
        self.shards.values().flat_map(|state| &state.0)
    }

    /// Empty while a shard cannot measure its slots.
    async fn weights(&self) -> Result<Weights, Refusal> {
        let can_measure = self.shards.values().all(|state| state.newest().level >= Level::APPLICATIONS.0);
        if can_measure { super::weights::of_cluster(self.node, self.shards.values()).await } else { Ok(Weights::new()) }
    }

    /// What a second shard changes for applications.
    fn warnings(&self) -> Vec<String> {
        let broken: BTreeSet<&String> = self.probes().flat_map(|probe| &probe.cross_slot).collect();
        let warning = |command| format!("a recent command will fail with several shards: {command}");
        broken.into_iter().take(WARNINGS_MAX).map(warning).chain([super::SCRIPTS_WARNING.to_owned()]).collect()
    }

    /// Splits the widest shard onto as many spares as it has nodes.
    async fn add(&self, growth: &Growth) -> Result<Step, Refusal> {
        let widest = self.layout.iter().min_by_key(|(_, slots)| Reverse(slots.count()));
        let from = widest.map_or(0, |(number, _)| *number);
        let source = self.shards.get(&from).ok_or_else(|| probes::no_shard(from))?;
        let (mut usable, mut unusable) = (Vec::new(), BTreeMap::new());
        for (spare, probe) in probes::of_spares(self.node, growth.spares.iter()).await {
            match check_spare(self.node, source, probe).await {
                Ok(claim) => usable.push(claim),
                Err(why) => {
                    drop(unusable.insert(spare.region, format!("spare {} cannot be used: {why}", spare.address)))
                }
            }
        }
        let mut chosen: Vec<SpareClaim> = Vec::new();
        for region in source.0.iter().map(|probe| &probe.claim.region) {
            let shares_zone = |it: &SpareClaim| {
                !it.zone.is_empty() && chosen.iter().any(|other| (&other.region, &other.zone) == (region, &it.zone))
            };
            let here = (0..usable.len()).filter(|at| usable[*at].region == *region);
            let Some(best) = here.min_by_key(|at| shares_zone(&usable[*at])) else {
                let count = source.0.iter().filter(|probe| probe.claim.region == *region).count();
                let step = unusable.get(region).map_or("add more with `lightcone join --spare`", String::as_str);
                return Err(Refusal::conflict(format!(
                    "too few spares in {region}, where a shard needs {count}; {step}"
                )));
            };
            chosen.push(usable.remove(best));
        }
        Signer::find(self.node).await?;
        let spares = chosen.iter().map(|spare| spare.address.clone()).collect();
        let new = orders::send(self.node, &source.newest().claim.address, Order::PlanSplit(chosen)).await;
        Ok(Step::Split { from, new: new.map_err(|refusal| Refusal::conflict(refusal.text))?, spares })
    }

    /// Takes these slots from their owners.
    fn gather(&self, slots: &str, to: u16) -> Result<Vec<Transfer>, Refusal> {
        let slots: SlotSet = slots.parse().map_err(|why| Refusal::invalid(format!("slots: {why}")))?;
        let owners = self.layout.iter().filter(|(number, owned)| **number != to && owned.overlaps(&slots));
        let transfer = |(from, owned): (&u16, &SlotSet)| match *from == 0 && slots.includes(owned) {
            true => Err(Refusal::conflict("shard 0 would have no slot left")),
            false => Ok((*from, to, owned.intersection(&slots))),
        };
        owners.map(transfer).collect()
    }

    async fn moves(&self, transfers: Vec<Transfer>, max_pause_ms: Option<u64>) -> Result<Vec<Step>, Refusal> {
        let mut steps = Vec::new();
        for (from, to, slots) in transfers {
            let regions = |shard: u16| {
                probes::nodes_of(self.node, shard).into_iter().map(|it| it.region).collect::<BTreeSet<_>>()
            };
            if let Some(region) = regions(from).symmetric_difference(&regions(to)).next() {
                return Err(Refusal::conflict(format!(
                    "only one of the shards {from} and {to} has a node in {region}"
                )));
            }
            if let Some((source, target)) = self.shards.get(&from).zip(self.shards.get(&to)) {
                source.check_encryption_of(target)?;
            }
            let checked = orders::to_shard::<()>(self.node, from, Order::CheckMove { to, slots: slots.clone() }).await;
            checked.map_err(|refusal| Refusal::conflict(refusal.text))?;
            steps.push(Step::Move { from, to, slots, max_pause_ms });
        }
        Ok(steps)
    }

    async fn check_removal(&self, shard: u16, discard: bool) -> Result<(), Refusal> {
        let holders: BTreeSet<u16> = self.probes().filter(|it| it.has_authority).filter_map(Probe::number).collect();
        if holders == BTreeSet::from([shard]) {
            return Err(Refusal::conflict(format!(
                "only shard {shard} has the CA key; copy it to another shard's node"
            )));
        }
        let why = if discard { None } else { super::moving::why_kept(self.node, shard).await? };
        why.map_or(Ok(()), |why| Err(Refusal::conflict(why)))
    }
}

/// A spare must protect the records as the nodes of its region do.
pub(super) async fn check_spare(
    node: &Arc<Node>,
    source: &ShardState,
    probe: Result<Probe, Refusal>,
) -> Result<SpareClaim, Refusal> {
    let spare = probe?;
    let why = match () {
        () if !spare.is_idle() => "it has a role already",
        () if spare.level < source.newest().level => "it runs an earlier release",
        () => {
            let offer = Order::Offer(source.settings_in(&spare.claim.region));
            return orders::send::<String>(node, &spare.claim.address, offer).await.map(|_| spare.claim);
        }
    };
    Err(Refusal::conflict(why))
}

const WARNINGS_MAX: usize = 16;
const PAUSE_MS_MAX: u64 = 600_000;
