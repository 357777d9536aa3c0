//! Read leases: a node that holds one serves strong reads of a primary's keys in tables with `ack=leases`.
//!
//! ```text
//! holder ── request, sent at t ──► primary     only with its own lease, and only if the holder keeps up
//!        ◄─ grant, after entry n ──            valid until t + 1 s, once the holder has applied entry n
//! ```
//!
//! The primary commits an entry after n only when the holder has applied it, or when the grant has expired. A holder
//! therefore has every committed write. A new primary or process does not know the earlier grants, and assumes for
//! one lease period that every node has one. Clocks are never compared, but their rates must not differ by more
//! than 1 %.

use std::collections::{BTreeMap, VecDeque};

use lc_core::{NodeId, VersionVector};
use lc_db::{LockMode, is_among, needs_read_locks, primary_of};
use lc_policy::{Ack, Primary, Tables};
use lc_repl::Time;

use super::Commits;
use crate::Settings;
use crate::member::Member;
use crate::wire::{CommitRule, ReadGrant};

/// The read leases that this node holds, and those that it has granted.
pub(super) struct ReadLeases {
    process: u64,
    /// The unexpired grants of each primary, the oldest first.
    held: BTreeMap<NodeId, VecDeque<ReadGrant>>,
    holders: BTreeMap<NodeId, Holder>,
    unknown: UnknownGrants,
    /// The last own entry at two recent times, the earlier time first. A node that has the earlier entry keeps up.
    marks: [(Time, u64); 2],
}

#[derive(Default)]
struct Holder {
    /// The last own entry that the node has applied.
    applied: u64,
    /// For each unexpired grant the last own entry at that time, and when it expires; the oldest first.
    grants: VecDeque<(u64, Time)>,
}

/// Grants of an earlier primary or process.
#[derive(Clone, Copy, PartialEq, Eq)]
enum UnknownGrants {
    /// The wait for them begins with the next tick.
    Suspected,
    Until(Time),
    Expired,
}

impl ReadLeases {
    pub(super) fn of_process(process: u64) -> ReadLeases {
        let (held, holders) = (BTreeMap::new(), BTreeMap::new());
        ReadLeases { process, held, holders, unknown: UnknownGrants::Suspected, marks: Default::default() }
    }

    /// From now on, any node may hold a grant that is unknown here.
    pub(super) fn forget_holders(&mut self) {
        self.unknown = UnknownGrants::Suspected;
    }

    /// True if all grants from before the last change of primaries have expired.
    pub(super) fn knows_holders(&self) -> bool {
        self.unknown == UnknownGrants::Expired
    }

    /// Removes expired grants. Returns true if the unknown grants have just expired.
    pub(super) fn tick(&mut self, now: Time, last_seq: u64) -> bool {
        if now.saturating_sub(self.marks[1].0) >= KEEPS_UP_WITHIN {
            self.marks = [self.marks[1], (now, last_seq)];
        }
        self.holders.values_mut().for_each(|holder| holder.grants.retain(|(_, until)| now < *until));
        let was_known = self.knows_holders();
        self.unknown = match self.unknown {
            UnknownGrants::Suspected => UnknownGrants::Until(now + PROMISE),
            UnknownGrants::Until(until) if now < until => self.unknown,
            _ => UnknownGrants::Expired,
        };
        !was_known && self.knows_holders()
    }

    pub(super) fn request(&self, now: Time) -> (u64, u64) {
        (self.process, now.as_nanos() as u64)
    }

    pub(super) fn accept(&mut self, now: Time, primary: NodeId, grant: ReadGrant) {
        let grants = self.held.entry(primary).or_default();
        grants.retain(|grant| is_valid(grant, now));
        if grant.request.0 == self.process && grants.len() < GRANTS_MAX {
            grants.push_back(grant);
        }
    }

    fn holds(&self, now: Time, primary: NodeId, version: u64, applied: &VersionVector) -> bool {
        let is_usable =
            |grant: &ReadGrant| is_valid(grant, now) && grant.version == version && applied.covers_all(&grant.after);
        self.held.get(&primary).is_some_and(|grants| grants.iter().any(is_usable))
    }

    pub(super) fn acknowledged(&mut self, from: NodeId, seq: u64) {
        let holder = self.holders.entry(from).or_default();
        holder.applied = holder.applied.max(seq);
    }

    /// Records a grant. Returns false if the node lags, because writes would have to wait for it.
    fn grant(&mut self, now: Time, to: NodeId, last_seq: u64) -> bool {
        let holder = self.holders.entry(to).or_default();
        let grants = holder.applied >= self.marks[0].1 && holder.grants.len() < GRANTS_MAX;
        if grants {
            holder.grants.push_back((last_seq, now + PROMISE));
        }
        grants
    }

    /// The last own entry that no read lease of this node holds up.
    fn reached_by(&self, node: NodeId) -> u64 {
        let holder = self.holders.get(&node);
        let first_grant = holder.and_then(|holder| holder.grants.front()).map_or(u64::MAX, |(after, _)| *after);
        let unleased = if self.knows_holders() { first_grant } else { 0 };
        unleased.max(holder.map_or(0, |holder| holder.applied))
    }
}

fn is_valid(grant: &ReadGrant, now: Time) -> bool {
    now < Time::from_nanos(grant.request.1) + LEASE
}

impl Commits {
    fn has_leased_table(&self, settings: &Settings, tables: &Tables, primary: NodeId, reader_region: &str) -> bool {
        let leased = self.guards.iter().filter(|(_, guard)| guard.rule.has_leases);
        leased.filter_map(|(name, _)| tables.named(name)).any(|table| {
            table.is_held_in(reader_region)
                && tables.homes().is_primary(&table.name, &table.policy, settings.region_of(tables, primary), primary)
        })
    }

    /// Whether a node is a primary of a table with `ack=leases` that this region stores.
    pub(super) fn wants_read_lease_of(&self, settings: &Settings, tables: &Tables, node: NodeId) -> bool {
        self.has_leased_table(settings, tables, node, &settings.region)
    }

    /// The last own entry that every possible holder of a read lease has, among the regions of a rule.
    pub(super) fn reached_by_lease_holders(&self, settings: &Settings, rule: &CommitRule) -> u64 {
        let leases = &self.leases;
        let peers = settings.peers.iter().filter(|peer| is_among(&rule.among, &peer.region));
        let granted = leases.holders.iter().filter(|(_, holder)| !holder.grants.is_empty()).map(|(node, _)| *node);
        // A node that was removed, or whose region has lost the table, may not know that yet.
        let is_left_over = |node: &NodeId| !leases.knows_holders() || settings.left.contains(node);
        let nodes = peers.map(|peer| peer.node).chain(granted.filter(is_left_over));
        nodes.map(|node| leases.reached_by(node)).min().unwrap_or(u64::MAX)
    }
}

impl Member {
    /// Whether this node may serve a strong read of these keys under a read lease.
    pub(crate) fn holds_read_lease(&self, keys: &[&[u8]]) -> bool {
        let Ok(Primary::Node(primary, _)) = primary_of(&self.tables, keys) else { return false };
        keys.iter().all(|key| self.tables.of_key(key).policy.ack == Ack::Leases && self.is_ready(key))
            && self.commits.leases.holds(
                self.failover.last_time(),
                primary,
                self.tables.version,
                self.replicator.applied(),
            )
            && !needs_read_locks(&self.tables, keys)
            && self.readable().is_ok()
            && self.beyond(keys).is_none()
            && self.check_unlocked(keys, LockMode::Shared).is_ok()
    }

    /// Answers a request for a read lease.
    pub(super) fn grant_read_lease(&mut self, now: Time, to: NodeId, request: (u64, u64)) -> Option<ReadGrant> {
        self.note_time(now);
        // A node that has lost its data does not know its last entry.
        let knows_last = !self.health.is_unconfirmed() && self.readable().is_ok();
        let may_grant = knows_last
            && self.failover.holds_lease()
            && self.commits.has_leased_table(&self.settings, &self.tables, self.settings.node, self.region_of(to));
        if !may_grant || !self.commits.leases.grant(now, to, self.write_path.last_seq) {
            return None;
        }
        let after = self.replicator.applied().iter().filter(|(replica, _)| replica.node() == self.settings.node);
        Some(ReadGrant { request, after: after.collect(), version: self.tables.version })
    }
}

/// A read lease lasts this long after its request was sent.
const LEASE: Time = Time::from_millis(1000);
/// The primary honours a grant for this long after the request arrived.
pub(super) const PROMISE: Time = Time::from_millis(1012);
/// A node that lags by less than one to two times this keeps up.
const KEEPS_UP_WITHIN: Time = Time::from_millis(500);
/// A node requests ten grants in a lease period; delayed requests can arrive together.
const GRANTS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use lc_core::{NodeId, ReplicaId, VersionVector};
    use lc_repl::Time;

    use super::ReadLeases;
    use crate::wire::ReadGrant;

    const MS: fn(u64) -> Time = Time::from_millis;
    const OTHER: NodeId = NodeId(2);

    fn upto(seq: u64) -> VersionVector {
        [(ReplicaId(2), seq)].into_iter().collect()
    }

    /// A primary that has waited out the grants of its earlier process.
    fn primary() -> ReadLeases {
        let mut leases = ReadLeases::of_process(1);
        leases.tick(MS(0), 0);
        assert_eq!(leases.reached_by(OTHER), 0, "the node may hold an unknown grant");
        assert!(!leases.tick(MS(1011), 0) && leases.tick(MS(1012), 0));
        leases
    }

    #[test]
    fn a_lease_counts_from_its_request_and_only_with_the_primarys_entries_and_catalogue() {
        let mut leases = ReadLeases::of_process(1);
        leases.accept(MS(400), OTHER, ReadGrant { request: leases.request(MS(100)), after: upto(5), version: 3 });
        assert!(leases.holds(MS(1099), OTHER, 3, &upto(5)) && !leases.holds(MS(1100), OTHER, 3, &upto(5)));
        assert!(!leases.holds(MS(500), OTHER, 3, &upto(4)) && !leases.holds(MS(500), OTHER, 4, &upto(5)));
        let mut restarted = ReadLeases::of_process(2);
        restarted.accept(MS(0), OTHER, ReadGrant { request: leases.request(MS(100)), after: upto(5), version: 3 });
        assert!(!restarted.holds(MS(0), OTHER, 3, &upto(5)), "the grant is for an earlier process");
    }

    #[test]
    fn an_entry_waits_only_for_the_grants_that_were_given_before_it() {
        let mut leases = primary();
        assert_eq!(leases.reached_by(OTHER), u64::MAX);
        assert!(leases.grant(MS(1100), OTHER, 5) && leases.grant(MS(1200), OTHER, 9));
        assert_eq!(leases.reached_by(OTHER), 5);
        leases.acknowledged(OTHER, 7);
        leases.tick(MS(2111), 12);
        assert_eq!(leases.reached_by(OTHER), 7);
        leases.tick(MS(2112), 12);
        assert_eq!(leases.reached_by(OTHER), 9);
    }

    #[test]
    fn a_node_that_lags_gets_no_lease_until_it_has_caught_up() {
        let mut leases = primary();
        leases.tick(MS(2000), 20);
        leases.tick(MS(2500), 30);
        leases.acknowledged(OTHER, 19);
        assert!(!leases.grant(MS(2600), OTHER, 30));
        leases.acknowledged(OTHER, 20);
        assert!(leases.grant(MS(2700), OTHER, 30));
    }
}
