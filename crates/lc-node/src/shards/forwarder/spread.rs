//! Commands that need several shards. They are not atomic: each shard executes its part by itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_db::{Combine, Divided, Error, Reply, Scan, Words};
use lc_policy::SlotSet;

use super::{Forwarder, SEARCH_MAX, Target};
use crate::shards::command_frames::{Call, Caller};

impl Forwarder {
    /// Sends each shard its keys.
    pub(super) async fn divide(&mut self, caller: &Arc<Caller>, divided: &Divided) -> Result<Reply, Error> {
        let (deadline, mut parts) = (self.node.now() + SEARCH_MAX, Vec::new());
        let mut left: Vec<usize> = (0..divided.keys.len()).collect();
        loop {
            let mut groups: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
            {
                let map = self.node.shards.map.read();
                let owner = |at: &usize| map.owner(divided.keys[*at].0);
                left.retain(|at| owner(at).map(|(shard, _)| groups.entry(shard).or_default().push(*at)).is_none());
            }
            let (tables, mut sent) = (self.node.tables(), Vec::new());
            for (shard, of_shard) in groups {
                for positions in divided.groups(of_shard, &tables, caller.database) {
                    self.push_part(shard, caller, divided.part(&positions), None, divided.writes);
                    self.last_slot = positions.first().map(|at| divided.keys[*at].0);
                    sent.push(positions);
                }
            }
            for positions in sent {
                match self.next_reply().await {
                    Reply::Error(Error::Moved(_)) => left.extend(positions),
                    reply => parts.push((positions, reply)),
                }
            }
            let Some(&first) = left.first() else { break };
            if let Err(error) = self.wait_until(deadline, divided.keys[first].0).await {
                parts.push((Vec::new(), Reply::Error(error)));
                break;
            }
        }
        let is_partial = divided.writes && parts.iter().any(|(_, reply)| matches!(reply, Reply::Int(1..)));
        self.checked(divided.join(parts), is_partial)
    }

    /// Sends a command to every shard, until the shards that have executed it cover all slots.
    pub(super) async fn send_to_every(
        &mut self,
        caller: &Arc<Caller>,
        words: &Words,
        combine: Combine,
    ) -> Result<Reply, Error> {
        let (deadline, writes) = (self.node.now() + SEARCH_MAX, combine == Combine::Same);
        // The hints have a gap or an overlap for a moment after each move.
        while self.node.shards.map.read().flaw().is_some() && self.wait_until(deadline, 0).await.is_ok() {}
        if writes && let Some(why) = crate::shards::shard_outage(&self.node).await {
            return Err(Error::Unavailable(format!("{why}; the command was not executed")));
        }
        let (mut done, mut replies) = (SlotSet::default(), Vec::new());
        for is_first in std::iter::once(true).chain(std::iter::repeat(false)) {
            if !writes {
                // Replies from before and after a move would have its keys twice.
                (done, replies) = Default::default();
            }
            let mut round: Vec<(u16, SlotSet)> = Vec::new();
            for (number, shard) in &self.node.shards.map.read().shards {
                // A shard without slots needs the functions and scripts too.
                let is_due = writes && is_first || !done.includes(&shard.slots);
                if is_due && !round.iter().any(|(_, slots)| slots.overlaps(&shard.slots)) {
                    round.push((*number, shard.slots.clone()));
                }
            }
            round
                .iter()
                .for_each(|(shard, slots)| self.push_part(*shard, caller, words.clone(), Some(slots.clone()), writes));
            for (_, slots) in round {
                let reply = self.next_reply().await;
                if !matches!(reply, Reply::Error(Error::Moved(_))) {
                    done = done.union(&slots);
                    replies.push(reply);
                }
            }
            let Some(slot) = done.complement().first() else { break };
            if let Err(error) = self.wait_until(deadline, slot).await {
                replies.push(Reply::Error(error));
                break;
            }
        }
        let is_partial = writes && replies.iter().any(|reply| !matches!(reply, Reply::Error(_)));
        self.checked(combine.join(replies, self.node.seed() >> 32), is_partial)
    }

    /// Gets one page of a scan from the shard that its cursor names.
    pub(super) async fn scan(&mut self, caller: &Arc<Caller>, scan: &Scan) -> Result<Reply, Error> {
        let deadline = self.node.now() + SEARCH_MAX;
        loop {
            let owner = {
                let map = self.node.shards.map.read();
                map.owner(scan.slot).map(|(shard, slots)| (shard, slots, map.shards[&shard].epoch))
            };
            if let Some((shard, slots, epoch)) = owner
                && let Some(range) = slots.range_of(scan.slot)
            {
                let scan = scan.in_epoch(epoch.map_or(0, u64::from));
                self.push_part(shard, caller, scan.words.clone(), Some(slots), false);
                match self.next_reply().await {
                    Reply::Error(Error::Moved(_)) => {}
                    reply => return Ok(scan.page(reply, range)),
                }
            }
            self.wait_until(deadline, scan.slot).await?;
        }
    }

    fn push_part(&mut self, shard: u16, caller: &Arc<Caller>, words: Words, slots: Option<SlotSet>, writes: bool) {
        let call = Call { caller: caller.clone(), slots, commands: vec![words], ..Call::default() };
        self.push(Target::Shard(shard), call, writes);
    }

    async fn wait_until(&mut self, deadline: std::time::Duration, slot: u16) -> Result<(), Error> {
        self.deadline = deadline;
        if self.wait_for_map().await { Ok(()) } else { Err(self.node.no_owner(slot)) }
    }

    /// Applies the limits for replies, and tells the client if some shards have executed a command that failed.
    fn checked(&self, reply: Reply, is_partial: bool) -> Result<Reply, Error> {
        match reply {
            Reply::Error(error) if is_partial => Err(Error::Unavailable(format!(
                "only some shards have executed the command; repeat it. Another shard answered: {}",
                error.line()
            ))),
            reply => self.node.config.bounds.check(&reply).map(|()| reply),
        }
    }
}
