//! Applies the changes of spares and of operations on shards.

use std::collections::BTreeSet;

use lc_core::{Level, NodeId};
use lc_policy::Shard;

use super::membership::check_claim;
use super::sharding::refused;
use super::{Catalogue, Done};
use crate::growth::{Growth, GrowthChange, Operation, OperationState, Plan, Progress, Spare, SpareClaim, Step};
use crate::{NodeClaim, Outcome, Refused, ShardChange, TokenHash, limits, names};

impl Catalogue {
    /// The spares, the operations on shards, and the removed shards.
    pub fn growth(&self) -> &Growth {
        &self.growth
    }

    /// Whether this shard was removed from its cluster.
    pub fn is_removed_shard(&self) -> bool {
        self.sharding().is_some_and(|sharding| self.growth.removed.contains(&sharding.shard.number))
    }

    /// The shard that these spares would become if they joined this one and were split off.
    ///
    /// # Errors
    /// Why shards cannot be enabled, a spare cannot join, or the split would be refused.
    pub fn plan_split_onto(&self, spares: &[SpareClaim], at_ms: u64) -> Result<Shard, Refused> {
        let (mut trial, mut nodes) = (self.clone(), BTreeSet::new());
        if self.sharding.is_none() {
            trial.change_sharding(&ShardChange::Enable(Shard::whole()))?;
        }
        for spare in spares {
            let NodeId(id) = trial.admit_spare(spare, at_ms)?;
            trial.nodes.entry(id).and_modify(|node| node.instance = Some(0));
            nodes.insert(id);
        }
        Ok(trial.plan_split(&nodes, at_ms)?.new)
    }

    pub(super) fn change_growth(&mut self, change: &GrowthChange, at_ms: u64) -> Result<Done, Refused> {
        if self.level() < Level::LIFECYCLE {
            return Err(refused("spares and operations on shards need every node to run a release that supports them"));
        }
        let (before, nodes, mut outcome) = (self.growth.clone(), self.nodes.len(), Outcome::Noted);
        let own = self.sharding().map_or(0, |sharding| sharding.shard.number);
        match change {
            GrowthChange::Admit(spare) => {
                outcome = Outcome::Joined { node: self.admit_spare(spare, at_ms)?, region: spare.region.clone() };
            }
            GrowthChange::Forget(number) => self.forget_shard(*number)?,
            _ if own != 0 => {
                return Err(refused(format!("this is shard {own}; use a node of shard 0, which keeps the spares")));
            }
            GrowthChange::AddSpare { token_hash, instance, address } => {
                let region = self.add_spare((*token_hash, *instance), address, at_ms)?;
                outcome = Outcome::Joined { node: NodeId(Spare::NODE_ID), region };
            }
            GrowthChange::RemoveSpare { address } => self.growth.remove_spare(address)?,
            GrowthChange::Begin { id, plan } => self.growth.begin(*id, plan, at_ms)?,
            GrowthChange::Report { id, step, progress } => self.growth.report(*id, *step, progress, at_ms)?,
            GrowthChange::Seat(id, seat, address) => {
                if let [Step::Restore(plan)] = running(&mut self.growth.operations, *id)?.plan.steps.as_mut_slice()
                    && self.growth.spares.iter().any(|spare| spare.address == *address)
                {
                    plan.seat(*seat, address);
                }
            }
            GrowthChange::Cancel(id) => running(&mut self.growth.operations, *id)?.state = OperationState::Cancelling,
            GrowthChange::Automatic(is_automatic) => self.growth.is_automatic = *is_automatic,
            GrowthChange::Reserve { number, by } => self.reserve_shard_number(*number, *by, at_ms)?,
        }
        Ok(Done { changed: self.growth != before || self.nodes.len() != nodes, outcome })
    }

    /// Returns the spare's region.
    fn add_spare(&mut self, admission: (TokenHash, u64), address: &str, at_ms: u64) -> Result<String, Refused> {
        if let Some(known) = self.growth.spares.iter().find(|it| it.admission == admission && it.address == address) {
            return Ok(known.region.clone());
        }
        let invitation = self.invitations.get(&admission.0).ok_or(Refused::NoInvitation)?;
        super::admission::check_open(invitation, at_ms)?;
        if invitation.remote.is_some() {
            return Err(refused("a remote region cannot have spares"));
        }
        let region = invitation.region.clone();
        names::check_address(address)?;
        // The addresses of other shards are allowed: the machines of a lost shard return as spares.
        self.check_address_free(&NodeClaim::new(invitation.node, &region, address))?;
        if self.growth.spares.len() >= SPARES_MAX {
            return Err(refused(format!("a cluster has at most {SPARES_MAX} spares at a time")));
        }
        self.growth.remove_spare(address)?;
        self.growth.spares.push(Spare { address: address.to_owned(), region: region.clone(), admission });
        // A used invitation would name a node id, which the spare does not take.
        self.invitations.remove(&admission.0);
        Ok(region)
    }

    fn admit_spare(&mut self, spare: &SpareClaim, at_ms: u64) -> Result<NodeId, Refused> {
        let is_same = |node: &&crate::Node| (&node.address, &node.region) == (&spare.address, &spare.region);
        if let Some(node) = self.active_nodes().find(is_same).filter(|node| node.instance.is_none()) {
            return Ok(node.id);
        }
        let claim = NodeClaim {
            coordinates: spare.coordinates,
            jurisdictions: spare.jurisdictions.clone(),
            zone: Some(spare.zone.clone()),
            ..NodeClaim::new(self.free_node_id(None, false, at_ms)?, &spare.region, &spare.address)
        };
        check_claim(&claim, self.numbering_max())?;
        self.check_address_free(&claim)?;
        self.check_new_node(&claim)?;
        self.check_capacity_for(claim.node)?;
        self.check_remote_region(&claim.region, None)?;
        self.admit(at_ms, &claim);
        Ok(claim.node)
    }

    fn forget_shard(&mut self, number: u16) -> Result<(), Refused> {
        let may_forget = |own: &Shard| number != 0 && (own.number != number || own.slots.is_empty());
        let sharding = self.sharding.as_mut().filter(|sharding| may_forget(&sharding.shard));
        sharding.ok_or_else(|| refused(format!("shard {number} still has slots")))?.others.remove(&number);
        self.growth.removed.insert(number);
        Ok(())
    }

    fn reserve_shard_number(&mut self, number: u16, by: u16, at_ms: u64) -> Result<(), Refused> {
        let is_recent = |since_ms: u64| at_ms.saturating_sub(since_ms) < RESERVATION_MS;
        let is_held = self.growth.reserved.get(&number).is_some_and(|&(holder, ms)| holder != by && is_recent(ms));
        if is_held || self.sharding().is_some_and(|sharding| sharding.others.contains_key(&number)) {
            return Err(refused(format!("another split is creating shard {number}")));
        }
        self.growth.reserved.retain(|_, (_, since_ms)| is_recent(*since_ms));
        self.growth.reserved.insert(number, (by, at_ms));
        Ok(())
    }
}

impl Growth {
    fn remove_spare(&mut self, address: &str) -> Result<(), Refused> {
        if self.is_assigned(address) {
            return Err(refused(format!("spare {address} is becoming a node; run `lightcone shard cancel` first")));
        }
        self.spares.retain(|spare| spare.address != address);
        Ok(())
    }

    fn begin(&mut self, id: u64, plan: &Plan, at_ms: u64) -> Result<(), Refused> {
        if self.operations.last().is_some_and(|last| (last.id, last.started_ms, &last.plan) == (id, at_ms, plan)) {
            return Ok(());
        }
        let is_spare = |address: &String| self.spares.iter().any(|spare| spare.address == *address);
        let is_busy = self.running().is_some_and(|it| it.plan.is_restore() || !plan.is_restore());
        if is_busy || id != self.next_id() || !plan.steps.iter().flat_map(Step::spares).all(is_spare) {
            return Err(refused("another change of the shards came first; see `lightcone shard status`"));
        }
        if let Some(&Operation { id, steps_done, .. }) = self.running() {
            self.report(id, steps_done, &Progress::Failed("a shard was lost".to_owned()), at_ms)?;
        }
        self.operations.drain(..self.operations.len().saturating_sub(OPERATIONS_MAX - 1));
        self.operations.push(Operation::new(id, plan.clone(), at_ms));
        Ok(())
    }

    fn report(&mut self, id: u64, step: usize, progress: &Progress, at_ms: u64) -> Result<(), Refused> {
        let operation = running(&mut self.operations, id)?;
        let present = operation.plan.steps.get(step).filter(|_| step == operation.steps_done);
        let present = present.ok_or_else(|| refused(format!("operation {id} is at another step")))?;
        let (text, end) = match progress {
            Progress::Working(text) => (text.as_str(), None),
            Progress::Failed(why) => (why.as_str(), Some(OperationState::Failed)),
            Progress::Cancelled => ("", Some(OperationState::Cancelled)),
            Progress::Done => {
                self.spares.retain(|spare| !present.spares().contains(&spare.address));
                operation.steps_done += 1;
                ("", (operation.steps_done == operation.plan.steps.len()).then_some(OperationState::Done))
            }
        };
        operation.progress = text.chars().take(limits::NOTE_BYTES_MAX).collect();
        (operation.state, operation.ended_ms) = (end.unwrap_or(operation.state), end.map(|_| at_ms));
        Ok(())
    }
}

impl Operation {
    /// An operation that begins now. Without steps it is done at once.
    pub fn new(id: u64, plan: Plan, started_ms: u64) -> Operation {
        let ended_ms = plan.steps.is_empty().then_some(started_ms);
        let state = if ended_ms.is_some() { OperationState::Done } else { OperationState::Running };
        Operation { id, plan, state, steps_done: 0, progress: String::new(), started_ms, ended_ms }
    }
}

fn running(operations: &mut [Operation], id: u64) -> Result<&mut Operation, Refused> {
    let last = operations.last_mut().filter(|operation| operation.id == id && operation.ended_ms.is_none());
    last.ok_or_else(|| refused(format!("operation {id} is not running")))
}

const SPARES_MAX: usize = 256;
/// A client that follows an operation still finds it after the next ones have begun.
const OPERATIONS_MAX: usize = 3;
/// Longer than all attempts of a split, and the news of its outcome.
const RESERVATION_MS: u64 = 120_000;

#[cfg(test)]
mod tests;
