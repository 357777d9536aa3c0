//! The participant: a primary whose keys a transaction has locked. It unlocks them when the outcome of the attempt is
//! final and applied here. No lock expires by a clock.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Dot, VersionVector};
use lc_db::across::Step;
use lc_db::{AttemptId, LockHolder, LockRequest, Reply};
use lc_policy::{Table, Tables, Writers};
use lc_repl::{Replicator, Time};

use super::across::calls::{self, Purpose};
use super::across::{decisions, owns};
use crate::member::Member;
use crate::member::commit::CommitState;
use crate::member::forwarding::pacing::pass_interval;
use crate::member::forwarding::primary_lookup::Executor;
use crate::member::slices::batches::Received;
use crate::wire::Forwarding as Message;
use crate::{Label, Outgoing, Write};

/// The attempts that hold locks here. The rows are the truth, and this is rebuilt from them.
#[derive(Default)]
pub(super) struct Participant {
    holders: BTreeMap<AttemptId, Holder>,
    /// The attempts that have ended.
    released: BTreeMap<AttemptId, Outcome>,
    next_search: Time,
}

struct Holder {
    holder: LockHolder,
    /// The locked keys, each with the hash that stores its lock.
    keys: BTreeSet<(Bytes, Bytes)>,
    next_query: Time,
    /// When this node granted or found the first lock.
    since: Time,
    /// True if an older request waits for one of the locks.
    is_wounded: bool,
}

/// What this node must have before it unlocks: the attempt's entry if there is one, or else its rollback.
#[derive(Default)]
pub(in crate::member::forwarding) struct Outcome {
    pub covers: VersionVector,
    pub failover_version: u64,
    /// True if the entry may not be committed yet.
    pub is_pending: bool,
}

impl Participant {
    pub(super) fn is_idle(&self) -> bool {
        self.holders.is_empty()
    }

    /// The locked keys, once for each holder.
    pub(super) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.holders.values().flat_map(|holder| &holder.keys).map(|(key, _)| key)
    }

    pub(super) fn key_count_of(&self, table: &Table) -> usize {
        let locks_key = table.locks_key();
        self.holders.values().flat_map(|holder| &holder.keys).filter(|(_, stored_in)| *stored_in == locks_key).count()
    }

    pub(super) fn oldest_since(&self) -> Option<Time> {
        self.holders.values().map(|holder| holder.since).min()
    }

    /// Makes the next query tell a holder's coordinator of an older waiter. Returns whether that is news.
    pub(super) fn wound(&mut self, attempt: AttemptId) -> bool {
        let Some(holder) = self.holders.get_mut(&attempt).filter(|holder| !holder.is_wounded) else { return false };
        (holder.is_wounded, holder.next_query) = (true, Time::ZERO);
        true
    }

    pub(super) fn has(&self, attempt: AttemptId) -> bool {
        self.holders.contains_key(&attempt)
    }

    /// Another shard has answered a query.
    pub(super) fn query_again(&mut self, now: Time, attempt: AttemptId) {
        self.holders.entry(attempt).and_modify(|holder| holder.next_query = now + QUERY_INTERVAL);
    }

    pub(super) fn untrack(&mut self, attempt: AttemptId, (key, table): (&Bytes, &Table)) {
        let Some(holder) = self.holders.get_mut(&attempt) else { return };
        holder.keys.remove(&(key.clone(), table.locks_key().into()));
        if holder.keys.is_empty() {
            self.holders.remove(&attempt);
        }
    }

    fn track(&mut self, holder: &LockHolder, (key, table): (&Bytes, &Table), (since, next_query): (Time, Time)) {
        let new = || Holder { holder: holder.clone(), keys: BTreeSet::new(), next_query, since, is_wounded: false };
        self.holders.entry(holder.attempt).or_insert_with(new).keys.insert((key.clone(), table.locks_key().into()));
    }

    /// Remembers the locks that are about to be granted.
    pub(super) fn track_locks(
        &mut self,
        tables: &Tables,
        replicator: &Replicator<Received>,
        now: Time,
        request: &LockRequest,
    ) {
        let rtt = if request.holder.foreign.is_some() {
            FOREIGN_RTT
        } else {
            replicator.rtt(request.holder.attempt.node).unwrap_or_default()
        };
        let next_query = now + rtt * 2 + QUERY_INTERVAL;
        for (key, _) in &request.keys {
            self.track(&request.holder, (key, tables.of_key(key)), (now, next_query));
        }
    }
}

impl Member {
    fn participant(&mut self) -> &mut Participant {
        &mut self.exchange.forwarding.transactions.participant
    }

    /// Finds the locks that an earlier primary or an earlier process has granted.
    pub(super) fn find_inherited_locks(&mut self, now: Time) {
        if !self.records.may_have_locks
            || now < self.participant().next_search
            || self.records.are_pinned_rows_cold(&self.tables)
        {
            return;
        }
        let (tables, mut has_locks, mut found) = (self.tables.clone(), false, 0);
        for table in tables.iter().filter(|table| table.policy.writers != Writers::Any) {
            if self.lock_view().exists(&table.locks_key()) == Ok(false) {
                continue;
            }
            has_locks = true;
            if !tables.homes().is_primary(&table.name, &table.policy, &self.settings.region, self.settings.node) {
                continue;
            }
            for (key, lock) in self.lock_view().locks_of(table).unwrap_or_default() {
                found += 1;
                if matches!(self.executor_of(&[&key]), Ok(Executor::Here)) {
                    lock.holders.iter().for_each(|holder| inherit(self, now, holder, (&key, table)));
                }
            }
            found += decisions::search(self, table);
        }
        self.participant().next_search = now + pass_interval(SEARCH_INTERVAL, found);
        self.records.may_have_locks = has_locks;
    }

    /// Queries the coordinators of old locks, and releases the locks of coordinators that have been replaced.
    pub(super) fn query_coordinators(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let Participant { holders, released, .. } = &self.exchange.forwarding.transactions.participant;
        let is_open = |attempt| released.get(attempt).is_none_or(|outcome| outcome.is_pending);
        let old = holders.values().filter(|it| now >= it.next_query && is_open(&it.holder.attempt));
        let old: Vec<(LockHolder, bool)> = old.map(|it| (it.holder.clone(), it.is_wounded)).collect();
        for (holder, is_wounded) in old {
            if holder.foreign.is_some() {
                query_shard(self, now, holder.attempt);
                continue;
            }
            let AttemptId { node, process, number } = holder.attempt;
            if self.is_coordinator_replaced(&holder) {
                self.counts().orphans_released += 1;
                self.participant().released.insert(holder.attempt, Outcome::default());
                continue;
            }
            self.exchange.forwarding.routes.want(now, node);
            if let Some((route, _)) = self.route_to(now, node, &Label::Metadata) {
                route.send_message(
                    &self.settings,
                    &self.tables,
                    &Message::LockQuery { process, number, anchor: holder.anchor, is_wounded },
                    out,
                );
                self.participant().holders.entry(holder.attempt).and_modify(|it| it.next_query = now + QUERY_INTERVAL);
            }
        }
    }

    /// Whether an attempt can no longer commit, and this node has applied its entry unless that was discarded.
    fn is_coordinator_replaced(&self, holder: &LockHolder) -> bool {
        let node = holder.attempt.node;
        let has_left = self.settings.left.contains(&node);
        let Some(table) = self.tables.named(&holder.anchor) else { return has_left };
        let is_replaced = || {
            self.settings.peers.iter().any(|peer| peer.node == node)
                && !self.tables.homes().is_primary(&table.name, &table.policy, self.region_of(node), node)
        };
        // During a move the coordinator may still commit, and the floor lacks its last entry.
        self.tables.version >= holder.version
            && (has_left || is_replaced())
            && !self.tables.homes().moving.contains_key(&table.name)
            && self.has_floor(&table.locks_key())
    }

    /// The coordinator reports that an attempt has ended.
    pub(in crate::member::forwarding) fn on_lock_release(&mut self, attempt: AttemptId, outcome: Outcome) {
        // A lock that is granted after its attempt has ended would block its key until the next query.
        self.exchange.forwarding.transactions.queue.cancel_lock_requests(attempt);
        let Participant { holders, released, .. } = self.participant();
        if holders.contains_key(&attempt) && !(outcome.is_pending && released.contains_key(&attempt)) {
            released.insert(attempt, outcome);
        }
    }

    /// Appends one entry that unlocks the keys of ended attempts, and wakes their waiters.
    pub(super) fn unlock_released(&mut self, (now, wall_ms): (Time, u64)) {
        let Participant { holders, released, .. } = &self.exchange.forwarding.transactions.participant;
        let (mut ended, mut unlocked) = (Vec::new(), Vec::new());
        for (attempt, outcome) in released {
            let Some(holder) = holders.get(attempt).filter(|holder| self.may_unlock(holder, outcome)) else { continue };
            ended.push(*attempt);
            // The next primary of a key finds the lock in its rows.
            let own = holder.keys.iter().filter(|(key, _)| matches!(self.executor_of(&[key]), Ok(Executor::Here)));
            unlocked.extend(own.map(|(key, locks_key)| (key.clone(), locks_key.clone(), *attempt)));
            if unlocked.len() >= UNLOCKS_PER_ENTRY {
                break;
            }
        }
        if ended.is_empty() {
            return;
        }
        let unlock = &mut |txn: &mut lc_db::Txn<'_>| {
            unlocked.iter().try_for_each(|(key, locks_key, attempt)| txn.unlock(locks_key, key, *attempt).map(drop))?;
            Ok(Reply::OK)
        };
        // After an error the next tick tries again.
        if unlocked.is_empty() || self.run_write(Write::immediate(wall_ms, 0), unlock).result().is_ok() {
            let transactions = &mut self.exchange.forwarding.transactions;
            for attempt in ended {
                transactions.participant.holders.remove(&attempt);
                transactions.participant.released.remove(&attempt);
            }
            unlocked.iter().for_each(|(key, ..)| transactions.queue.on_unlock(now, key));
        }
    }

    fn may_unlock(&self, holder: &Holder, outcome: &Outcome) -> bool {
        let LockHolder { anchor, version, .. } = &holder.holder;
        let is_committed = |(replica, seq)| self.commit_state(anchor, Dot::new(replica, seq)) == CommitState::Committed;
        self.has_applied(&outcome.covers)
            && (!outcome.is_pending || self.tables.version >= *version && outcome.covers.iter().all(is_committed))
            && self.tables.placement_version() >= outcome.failover_version
            && self.has_rolled_back()
            && !holder.keys.iter().any(|(key, _)| matches!(self.executor_of(&[key]), Ok(Executor::Nobody)))
    }
}

/// Tracks a lock that is in the rows. A split leaves each lock in both halves, and only the key's owner needs it.
fn inherit(member: &mut Member, now: Time, holder: &LockHolder, (key, table): (&Bytes, &Table)) {
    if holder.foreign.is_none() || owns(&member.tables, key) {
        return member.participant().track(holder, (key, table), (now, now));
    }
    let write = Write::immediate(member.exchange.forwarding.transactions.wall_ms(now), 0);
    // After an error the next search tries again.
    let _ = member.run_write(write, &mut |txn| txn.unlock(&table.locks_key(), key, holder.attempt).map(|_| Reply::OK));
}

/// Asks another shard about an attempt's locks, except those that are no longer this node's.
fn query_shard(member: &mut Member, now: Time, attempt: AttemptId) {
    let Some(mut held) = member.participant().holders.remove(&attempt) else { return };
    held.keys.retain(|(key, _)| {
        let is_held = matches!(member.lock_view().lock_on(key), Ok(Some(lock)) if lock.is_held_by(attempt));
        is_held && owns(&member.tables, key) && matches!(member.executor_of(&[key]), Ok(Executor::Here))
    });
    let keys: Vec<Bytes> = held.keys.iter().map(|(key, _)| key.clone()).collect();
    if !keys.is_empty() {
        let step = Step::Query { holder: held.holder.clone(), keys: keys.clone(), is_wounded: held.is_wounded };
        member.participant().holders.insert(attempt, Holder { next_query: Time::MAX, ..held });
        calls::start(member, now, step, Purpose::Query(attempt, keys));
    }
}

/// Assumed for the coordinators of other shards.
const FOREIGN_RTT: Time = Time::from_millis(150);
/// How often a coordinator is queried, starting two round trips after the grant.
const QUERY_INTERVAL: Time = Time::from_millis(200);
/// How often the rows are searched for locks, while any table has some.
const SEARCH_INTERVAL: Time = Time::from_millis(100);
/// An entry unlocks the keys of further attempts until it has this many.
const UNLOCKS_PER_ENTRY: usize = 1000;
