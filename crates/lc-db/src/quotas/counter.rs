//! Bounded counters: creation, reservations, additions, write-offs and the report.

use std::collections::BTreeSet;

use lc_core::ReplicaId;

use super::UNITS_MAX;
use super::account::{Definition, Pool};
use super::allocation::share_out;
use super::book::{Book, equal_shares};
use super::context::Holder;
use super::shortage::Shortage;
use super::stored::{HOME, Stored, own_account, queue, reachable, write_accounts, write_definition, writer};
use crate::{Error, Reply, Txn, View};

/// A counter that exists.
struct Counter {
    book: Book,
    holders: Vec<Holder>,
    pools: Vec<Pool>,
}

impl Counter {
    fn of(stored: Stored) -> Result<Option<Counter>, Error> {
        if stored.is_rate_limit() {
            return Err(Error::WrongType);
        }
        let Stored { definitions, accounts, holders, heirs, .. } = stored;
        let pools: Vec<Pool> = definitions.iter().map(|definition| definition.pool).collect();
        let Some(first) = definitions.first() else { return Ok(None) };
        Ok(Some(Counter { book: Book::new(accounts, pools.clone(), &first.shares).inherited(&heirs), holders, pools }))
    }

    fn for_write(txn: &Txn<'_>, key: &[u8]) -> Result<Counter, Error> {
        Counter::of(Stored::for_write(txn, key)?)?.ok_or_else(|| {
            Error::Raised("NOQUOTA no such counter in this region; create it with QUOTA.CREATE".to_owned())
        })
    }

    fn save(&mut self, txn: &mut Txn<'_>, key: &[u8]) -> Result<(), Error> {
        let account = own_account(&mut self.book.accounts, writer(txn, key));
        account.ledgers.retain(|pool, _| self.pools.contains(pool));
        account.limit = 0;
        write_accounts(txn, key, &self.book.accounts)
    }

    fn holder(&self, replica: ReplicaId) -> Option<&Holder> {
        self.holders.iter().find(|holder| holder.replica == replica)
    }

    fn is_frozen(&self, replica: ReplicaId) -> bool {
        self.holder(replica).is_none_or(|holder| !holder.is_available())
    }

    fn frozen(&self) -> u64 {
        self.units_of(|replica| self.is_frozen(replica))
    }

    fn retired(&self) -> u64 {
        self.units_of(|replica| self.holder(replica).is_none())
    }

    fn units_of(&self, is_counted: impl Fn(ReplicaId) -> bool) -> u64 {
        self.book.replicas().into_iter().filter(|it| is_counted(*it)).map(|it| self.book.share(it)).sum()
    }

    fn describe_share(&self, replica: ReplicaId) -> Reply {
        let state = match self.holder(replica) {
            _ if replica == HOME => "home",
            _ if self.holders.is_empty() => "unknown",
            None => "retired",
            Some(holder) if holder.rtt_ms.is_none() => "unreachable",
            Some(holder) if holder.is_read_only => "read_only",
            Some(holder) if holder.is_local => "local",
            Some(_) => "reachable",
        };
        let node = self.holders.iter().find(|holder| holder.replica.node() == replica.node() && replica != HOME);
        Reply::fields([
            ("node", number(replica.node().0.into())),
            ("incarnation", number(replica.incarnation().into())),
            ("region", node.map_or(Reply::Nil, |holder| Reply::bulk(&holder.region))),
            ("state", Reply::bulk(state)),
            ("units", number(self.book.share(replica))),
        ])
    }
}

/// Creates a counter with equal shares for the nodes that store its table. False if it exists.
pub(crate) fn create(txn: &mut Txn<'_>, key: &[u8], units: u64) -> Result<bool, Error> {
    let stored = Stored::for_write(txn, key)?;
    let shares = equal_shares(units, stored.holders.iter().map(|holder| holder.replica));
    if Counter::of(stored)?.is_some() {
        return Ok(false);
    }
    txn.delete(key)?;
    let pool = Pool::Stock { hlc: txn.stamp().hlc.0, creator: txn.stamp().dot.replica };
    write_definition(txn, key, &Definition { pool, shares }).map(|()| true)
}

/// Takes units from the local share, and returns the units that are left in all shares. `None` if the request
/// `may_wait`, and reachable nodes have the units that it lacks.
pub(crate) fn reserve(txn: &mut Txn<'_>, key: &[u8], units: u64, may_wait: bool) -> Result<Option<u64>, Error> {
    let (mut counter, (me, now_ms)) = (Counter::for_write(txn, key)?, writer(txn, key));
    let available = counter.book.available();
    if available < units {
        return Err(Error::Raised(format!(
            "SOLDOUT {units} requested, and {available} left in all regions; nothing was reserved"
        )));
    }
    if !counter.book.spend(me, units) {
        queue(txn, key, Some(Shortage::new(&counter.book, me, units, None)));
        let (share, frozen) = (counter.book.share(me), counter.frozen());
        let next_step = match () {
            () if available - frozen >= units && may_wait => return Ok(None),
            () if available - frozen >= units => "retry on this node shortly",
            () if available - counter.retired() >= units => "retry when the frozen shares are back; see QUOTA.INFO",
            () => "the shares of retired nodes never come back; see QUOTA.INFO and QUOTA.WRITEOFF key RETIRED",
        };
        return Err(Error::Raised(format!(
            "NOSHARE {units} requested, and this node's share has {share} of the {available} left ({frozen} frozen); \
                nothing was reserved, {next_step}"
        )));
    }
    own_account(&mut counter.book.accounts, (me, now_ms)).demand.grant(units);
    counter.save(txn, key).map(|()| Some(available - units))
}

/// Adds units to the local share, and returns the units in all shares.
pub(crate) fn add(txn: &mut Txn<'_>, key: &[u8], units: u64) -> Result<u64, Error> {
    let mut counter = Counter::for_write(txn, key)?;
    if counter.book.total().saturating_add(units) > UNITS_MAX {
        return Err(Error::caller(format!("a counter can get at most {UNITS_MAX} units in total; nothing was added")));
    }
    counter.book.add(writer(txn, key).0, units);
    counter.save(txn, key)?;
    queue(txn, key, None);
    Ok(counter.book.available())
}

/// Writes off the frozen shares of a region, or without a region those of retired replicas. Returns their units.
pub(crate) fn write_off(txn: &mut Txn<'_>, key: &[u8], region: Option<&[u8]>) -> Result<u64, Error> {
    let mut counter = Counter::for_write(txn, key)?;
    if region.is_some() && writer(txn, key).0 == HOME {
        return Err(Error::caller(
            "the counter's table has a home, so no region has a share; nothing was written off, see QUOTA.INFO",
        ));
    }
    let nodes = Stored::read(&txn.view(), key)?.holders;
    let in_region = |name: &[u8]| nodes.iter().filter(|it| it.region.as_bytes() == name).map(|it| it.replica).collect();
    let retired = || counter.book.replicas().into_iter().filter(|it| counter.holder(*it).is_none()).collect();
    let mut replicas: Vec<ReplicaId> = region.map_or_else(retired, in_region);
    if region.is_some() && replicas.is_empty() {
        let regions: BTreeSet<&str> = nodes.iter().map(|it| it.region.as_str()).collect();
        return Err(Error::caller(format!(
            "the counter is stored only in {}; nothing was written off, use RETIRED for a region that was removed",
            Vec::from_iter(regions).join(", ")
        )));
    }
    replicas.retain(|replica| counter.is_frozen(*replica));
    if region.is_some() && replicas.is_empty() {
        return Err(Error::caller(
            "that region has no frozen share, because its nodes are reachable; nothing was written off, see QUOTA.INFO",
        ));
    }
    let units = replicas.into_iter().map(|replica| counter.book.write_off(writer(txn, key).0, replica)).sum();
    if units > 0 {
        counter.save(txn, key)?;
    }
    Ok(units)
}

/// The reply of `QUOTA.INFO`.
pub(crate) fn describe(view: &View<'_>, key: &[u8]) -> Result<Reply, Error> {
    let Some(counter) = Counter::of(Stored::read(view, key)?)? else { return Ok(Reply::Nil) };
    let (book, (written_off, used)) = (&counter.book, counter.book.written_off());
    let mut replicas = book.replicas();
    replicas.retain(|replica| book.share(*replica) > 0);
    replicas.extend(counter.holders.iter().map(|holder| holder.replica));
    Ok(Reply::fields([
        ("total", number(book.total())),
        ("reserved", number(book.spent())),
        ("available", number(book.available())),
        ("frozen", if counter.holders.is_empty() { Reply::Nil } else { number(counter.frozen()) }),
        ("written_off", number(written_off)),
        ("used_after_write_off", number(used)),
        ("shares", Reply::Array(replicas.into_iter().map(|replica| counter.describe_share(replica)).collect())),
    ]))
}

pub(super) fn rebalance(txn: &mut Txn<'_>, key: &[u8], stored: Stored, refused: Option<Shortage>) -> Result<(), Error> {
    let (Some(mut counter), (me, now_ms)) = (Counter::of(stored)?, writer(txn, key)) else { return Ok(()) };
    let mut has_changed = counter.book.unconfirmed(me) > 0;
    counter.book.settle(me);
    has_changed |= refused.is_some_and(|it| it.record(&mut counter.book, (me, now_ms)));
    let reachable = reachable(&counter.holders, &counter.book.accounts, now_ms);
    has_changed |= share_out(&mut counter.book, me, &reachable, u64::MAX);
    if has_changed { counter.save(txn, key) } else { Ok(()) }
}

fn number(units: u64) -> Reply {
    Reply::Int(units as i64)
}
