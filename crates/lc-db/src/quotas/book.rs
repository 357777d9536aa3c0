//! The arithmetic of shares, over the accounts that one replica has. Pure logic.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::ReplicaId;

use super::account::{Account, Ledger, Pool, Units};

/// The accounts of a quota, by their only writer.
pub(super) type Accounts = BTreeMap<ReplicaId, Account>;

/// Each replica that can no longer use its shares, and the one that has inherited them: after a split, or after the table
/// has got or lost its home. An heir may be followed by its own heir.
pub(super) type Heirs = Vec<(ReplicaId, ReplicaId)>;

/// The shares of a counter, or of one window.
pub(super) struct Book {
    pub accounts: Accounts,
    /// The pools that count. New units go to the first. A counter has several only after concurrent creations.
    pools: Vec<Pool>,
    /// The initial shares that their owners have not claimed yet.
    unclaimed: Units,
}

/// Divides units equally. The first replicas get the remainder.
pub(super) fn equal_shares(units: u64, replicas: impl IntoIterator<Item = ReplicaId>) -> Units {
    let replicas: Vec<ReplicaId> = replicas.into_iter().collect();
    let count = replicas.len() as u64;
    replicas
        .into_iter()
        .zip(0..)
        .map(|(replica, at)| (replica, units / count + u64::from(at < units % count)))
        .collect()
}

impl Book {
    /// A node claims its initial share once over all `pools`, so concurrent creations do not multiply the units.
    pub(super) fn new(accounts: Accounts, pools: Vec<Pool>, shares: &Units) -> Book {
        let mut book = Book { accounts, pools, unclaimed: Units::new() };
        let mut left = sum(shares.values().copied()).saturating_sub(book.total_of(|ledger| ledger.claimed));
        for (&replica, &share) in shares {
            let is_sibling = |other: ReplicaId| other != replica && other.node() == replica.node();
            if !book.ledgers().any(|(other, _, ledger)| is_sibling(other) && ledger.claimed > 0) {
                let units = share.saturating_sub(sum(book.ledgers_of(replica).map(|it| it.claimed))).min(left);
                left -= units;
                book.unclaimed.insert(replica, units);
            }
        }
        book
    }

    /// Transfers the shares of replicas to their heirs. Those replicas no longer write this quota, and all their writes are
    /// here, so every node computes the same transfers. Only the heir stores
    /// them, together with its own account.
    pub(super) fn inherited(mut self, heirs: &[(ReplicaId, ReplicaId)]) -> Book {
        for &(gone, heir) in heirs {
            let units = self.share(gone);
            if units > 0 && self.transfer(gone, heir, units) {
                self.accounts.entry(gone).or_default().unsaved_for = Some(heir);
            }
        }
        self
    }

    /// The units that a replica may still use.
    pub(super) fn share(&self, replica: ReplicaId) -> u64 {
        self.balance(replica).saturating_sub(self.unconfirmed(replica))
    }

    /// Every replica that has or had units.
    pub(super) fn replicas(&self) -> BTreeSet<ReplicaId> {
        let named = self.ledgers().flat_map(|(owner, _, ledger)| ledger.transferred.keys().copied().chain([owner]));
        named.chain(self.unclaimed.keys().copied()).collect()
    }

    /// The sum of all shares.
    pub(super) fn available(&self) -> u64 {
        sum(self.replicas().into_iter().map(|replica| self.share(replica)))
    }

    /// The initial and the added units.
    pub(super) fn total(&self) -> u64 {
        let supplied = self.total_of(|ledger| ledger.claimed.saturating_add(ledger.added));
        supplied.saturating_add(sum(self.unclaimed.values().copied()))
    }

    pub(super) fn spent(&self) -> u64 {
        self.total_of(|ledger| ledger.spent)
    }

    pub(super) fn spent_by(&self, replica: ReplicaId) -> u64 {
        sum(self.ledgers_of(replica).map(|ledger| ledger.spent))
    }

    /// The pool that gets new units.
    pub(super) fn pool(&self) -> Pool {
        self.pools[0]
    }

    /// The units that write-offs have removed, and those that their owners turned out to have used already.
    pub(super) fn written_off(&self) -> (u64, u64) {
        let pending = self.replicas().into_iter().map(|it| self.balance(it).min(self.unconfirmed(it)));
        let removed = sum(pending).saturating_add(self.total_of(|ledger| ledger.forfeited));
        let ordered = sum(self.replicas().into_iter().map(|replica| self.write_offs_against(replica)));
        (removed, ordered.saturating_sub(removed))
    }

    /// The units of write-offs that a replica has not processed yet.
    pub(super) fn unconfirmed(&self, replica: ReplicaId) -> u64 {
        let confirmed = self.ledgers_of(replica).map(|ledger| ledger.confirmed).max().unwrap_or(0);
        self.write_offs_against(replica).saturating_sub(confirmed)
    }

    /// Claims a replica's initial share and processes the write-offs against it. Changes no share.
    pub(super) fn settle(&mut self, me: ReplicaId) {
        let units = self.unclaimed.remove(&me).unwrap_or(0);
        self.ledger(me, self.pools[0]).claimed += units;
        let unconfirmed = self.unconfirmed(me);
        if unconfirmed > 0 {
            self.withdraw(me, unconfirmed, |ledger| &mut ledger.forfeited);
            self.ledger(me, self.pools[0]).confirmed = self.write_offs_against(me);
        }
    }

    /// Uses units of a replica's share. False if the share is too small.
    pub(super) fn spend(&mut self, me: ReplicaId, units: u64) -> bool {
        self.settle(me);
        self.share(me) >= units && self.withdraw(me, units, |ledger| &mut ledger.spent)
    }

    /// Moves units of a replica's share to another replica. False if the share is too small.
    pub(super) fn transfer(&mut self, me: ReplicaId, to: ReplicaId, units: u64) -> bool {
        self.settle(me);
        let fits = |ledger: &Ledger| ledger.transferred.get(&to).is_none_or(|sent| sent.checked_add(units).is_some());
        self.share(me) >= units
            && self.ledgers_of(me).all(fits)
            && self.withdraw(me, units, |ledger| ledger.transferred.entry(to).or_default())
    }

    /// Adds new units to a replica's share.
    pub(super) fn add(&mut self, me: ReplicaId, units: u64) {
        self.settle(me);
        self.ledger(me, self.pools[0]).added += units;
    }

    /// Removes another replica's share from the stock, and returns its size.
    pub(super) fn write_off(&mut self, me: ReplicaId, replica: ReplicaId) -> u64 {
        let units = self.share(replica);
        if units > 0 {
            let total = self.write_offs_against(replica) + units;
            self.ledger(me, self.pools[0]).written_off.insert(replica, total);
        }
        units
    }

    fn withdraw(&mut self, me: ReplicaId, mut units: u64, total: impl Fn(&mut Ledger) -> &mut u64) -> bool {
        for pool in self.pools.clone() {
            let part = self.balance_in(me, pool).min(units);
            if part > 0 {
                *total(self.ledger(me, pool)) += part;
                units -= part;
            }
        }
        units == 0
    }

    fn balance(&self, replica: ReplicaId) -> u64 {
        sum(self.pools.iter().map(|&pool| self.balance_in(replica, pool)))
    }

    fn balance_in(&self, replica: ReplicaId, pool: Pool) -> u64 {
        let unclaimed = self.unclaimed.get(&replica).filter(|_| pool == self.pools[0]);
        let mut balance = i128::from(unclaimed.copied().unwrap_or(0));
        for (owner, _, ledger) in self.ledgers().filter(|(_, other, _)| *other == pool) {
            balance += i128::from(ledger.transferred.get(&replica).copied().unwrap_or(0));
            if owner == replica {
                let gone = ledger.transferred.values().chain([&ledger.spent, &ledger.forfeited]);
                balance += i128::from(ledger.claimed) + i128::from(ledger.added);
                balance -= gone.map(|&units| i128::from(units)).sum::<i128>();
            }
        }
        u64::try_from(balance).unwrap_or(0)
    }

    fn write_offs_against(&self, replica: ReplicaId) -> u64 {
        self.ledgers().filter_map(|(_, _, ledger)| ledger.written_off.get(&replica).copied()).max().unwrap_or(0)
    }

    fn total_of(&self, units: impl Fn(&Ledger) -> u64) -> u64 {
        sum(self.ledgers().map(|(_, _, ledger)| units(ledger)))
    }

    fn ledgers(&self) -> impl Iterator<Item = (ReplicaId, Pool, &Ledger)> {
        let all =
            self.accounts.iter().flat_map(|(&owner, it)| it.ledgers.iter().map(move |(&pool, it)| (owner, pool, it)));
        all.filter(|(_, pool, _)| self.pools.contains(pool))
    }

    fn ledgers_of(&self, replica: ReplicaId) -> impl Iterator<Item = &Ledger> {
        let account = self.accounts.get(&replica);
        self.pools.iter().filter_map(move |pool| account?.ledgers.get(pool))
    }

    fn ledger(&mut self, me: ReplicaId, pool: Pool) -> &mut Ledger {
        self.accounts.entry(me).or_default().ledgers.entry(pool).or_default()
    }
}

fn sum(units: impl Iterator<Item = u64>) -> u64 {
    units.fold(0, u64::saturating_add)
}
