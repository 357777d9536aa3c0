//! Finds cycles among waiting sessions, in one partition or in several.

use std::collections::{BTreeMap, BTreeSet};

use crate::locks::Owner;

/// Tells a wait from the other ones of its session. A later wait has a greater one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct WaitId {
    pub began_ms: u64,
    pub number: u64,
}

/// A session that waits, and those that it waits for.
#[derive(Clone, Debug)]
pub(crate) struct Wait {
    pub id: WaitId,
    pub waiter: Owner,
    /// They hold the lock in a conflicting mode.
    pub holders: Vec<Owner>,
    /// They are earlier in the queue, with a conflicting request.
    pub ahead: Vec<Owner>,
}

impl Wait {
    pub(crate) fn blockers(&self) -> impl Iterator<Item = Owner> {
        self.holders.iter().chain(&self.ahead).copied()
    }
}

/// The waits that are part of a cycle, or lead to one, by their session.
pub(crate) struct WaitGraph(BTreeMap<Owner, Wait>);

impl WaitGraph {
    pub(crate) fn new(waits: impl IntoIterator<Item = Wait>) -> WaitGraph {
        let mut waits: BTreeMap<Owner, Wait> = waits.into_iter().map(|wait| (wait.waiter, wait)).collect();
        let (mut blocked_by, mut counts) = (BTreeMap::<Owner, Vec<Owner>>::new(), BTreeMap::new());
        for wait in waits.values() {
            let blockers = wait.blockers().filter(|blocker| waits.contains_key(blocker));
            let count = blockers.map(|blocker| blocked_by.entry(blocker).or_default().push(wait.waiter)).count();
            counts.insert(wait.waiter, count);
        }
        let mut free: Vec<Owner> = counts.iter().filter(|(_, count)| **count == 0).map(|(owner, _)| *owner).collect();
        while let Some(owner) = free.pop() {
            waits.remove(&owner);
            for blocked in blocked_by.remove(&owner).unwrap_or_default() {
                counts.entry(blocked).and_modify(|count| *count -= 1);
                free.extend((counts[&blocked] == 0).then_some(blocked));
            }
        }
        WaitGraph(waits)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// What is still the same in a later look. Partitions answer at different times, so one look can show a cycle that
    /// never existed. These waits all existed between the two looks.
    pub(crate) fn confirmed_by(&self, later: WaitGraph) -> WaitGraph {
        WaitGraph::new(later.0.into_values().filter_map(|mut wait| {
            let earlier = self.0.get(&wait.waiter).filter(|earlier| earlier.id == wait.id)?;
            wait.holders.retain(|holder| earlier.holders.contains(holder));
            wait.ahead.retain(|ahead| earlier.ahead.contains(ahead));
            Some(wait)
        }))
    }

    /// Whether a session is in a cycle that only an abort can end.
    pub(crate) fn is_deadlocked(&self, session: Owner) -> bool {
        self.0.get(&session).is_some_and(|wait| self.leads_to(session, &wait.holders, |it| it.holders.clone()))
    }

    /// The latest wait of each such cycle. All nodes choose the same.
    pub(crate) fn victims(&self) -> impl Iterator<Item = &Wait> {
        self.0.values().filter(|wait| {
            let is_earlier = |other: &Wait| (other.id, other.waiter) < (wait.id, wait.waiter);
            self.leads_to(wait.waiter, &wait.holders, |it| if is_earlier(it) { it.holders.clone() } else { Vec::new() })
        })
    }

    /// The waits that are in a cycle because of their place in a queue. Passing the queue aborts nobody.
    pub(crate) fn stuck_in_queue(&self) -> impl Iterator<Item = &Wait> {
        self.0.values().filter(|wait| self.leads_to(wait.waiter, &wait.ahead, |it| it.blockers().collect()))
    }

    fn leads_to(&self, target: Owner, first: &[Owner], next: impl Fn(&Wait) -> Vec<Owner>) -> bool {
        let (mut visited, mut pending) = (BTreeSet::new(), first.to_vec());
        while let Some(owner) = pending.pop() {
            if owner == target {
                return true;
            }
            pending.extend(self.0.get(&owner).filter(|_| visited.insert(owner)).map(&next).unwrap_or_default());
        }
        false
    }
}
