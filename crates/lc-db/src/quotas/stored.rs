//! Reads and writes the elements of a quota. Every write of a quota passes the checks here.

use std::cmp::Reverse;

use lc_core::{Dot, Level, ReplicaId};
use lc_crdt::{Kind, RowError};
use lc_policy::{Cache, Tables, Writers};

use super::account::{Account, Definition};
use super::book::{Accounts, Heirs};
use super::context::{Holder, QuotaContext};
use super::shortage::Shortage;
use super::summary::FORMER_SHARD;
use crate::{Error, Txn, View};

/// Owns the units of a quota while its table has a home. Whichever node is the primary writes this account, so a failover
/// freezes nothing. No node has the id 0, and this is its incarnation 1.
pub(super) const HOME: ReplicaId = ReplicaId(64);

/// The elements of one key, and the nodes that store it.
#[derive(Default)]
pub(super) struct Stored {
    /// The largest first. Empty for a rate limit, and for accounts that were written concurrently with a deletion.
    pub definitions: Vec<Definition>,
    pub accounts: Accounts,
    /// Empty if the reader does not know the nodes. Only [`HOME`] if the table has a home.
    pub holders: Vec<Holder>,
    pub heirs: Heirs,
    /// The writes of the definitions.
    created_by: Vec<Dot>,
    /// The replica that has last written units of [`HOME`]. It inherits them once the table has no home.
    last_primary: Option<ReplicaId>,
}

impl Stored {
    pub(super) fn read(view: &View<'_>, key: &[u8]) -> Result<Stored, Error> {
        let (mut stored, mut cells) = (Stored::default(), Vec::new());
        view.each_element(key, Kind::Quota, 0, &mut |_, name, cell| {
            cells.push((<[u8; 2]>::try_from(name).ok().map(u16::from_be_bytes), cell));
            true
        })?;
        // Elements come in the order of their names: the definition, the account of a former shard, and later that of `HOME`.
        for (owner, cell) in cells {
            for sibling in cell.siblings {
                let names_home = if let Some(owner) = owner.map(ReplicaId) {
                    stored.accounts.insert(owner, Account::decode(sibling.value).map_err(RowError::from)?);
                    [FORMER_SHARD, HOME].contains(&owner)
                } else {
                    let definition = Definition::decode(sibling.value).map_err(RowError::from)?;
                    let names_home = definition.shares.contains_key(&HOME);
                    stored.definitions.push(definition);
                    stored.created_by.push(sibling.dot);
                    names_home
                };
                stored.last_primary = names_home.then_some(sibling.dot.replica).or(stored.last_primary);
            }
        }
        stored.definitions.sort_by_key(|definition| (Reverse(definition.total()), definition.pool));
        let is_held_in = |region: &str| view.tables().is_none_or(|tables| tables.of_key(key).is_held_in(region));
        stored.holders = view.quotas().map(|context| context.holders(is_held_in)).unwrap_or_default();
        stored.heirs = view.quotas().map(QuotaContext::heirs).unwrap_or_default();
        if has_home(view.tables(), key) {
            stored.heirs.extend(stored.holders.iter().map(|holder| (holder.replica, HOME)));
            stored.holders = vec![local_holder(HOME)];
        } else if let Some(heir) = stored.last_primary {
            stored.heirs.insert(0, (HOME, heir));
        }
        Ok(stored)
    }

    /// Like [`Stored::read`], and refuses a key where the bound could not be kept.
    pub(super) fn for_write(txn: &Txn<'_>, key: &[u8]) -> Result<Stored, Error> {
        if txn.level() < Level::CONSENSUS {
            return Err(Error::NotYet(
                "quotas can be used once every node of the cluster runs this release".to_owned(),
            ));
        }
        if let Some(table) = txn.catalogue.map(|tables| tables.of_key(key))
            && table.policy.cache != Cache::Off
        {
            return Err(Error::caller(format!(
                "table '{}' is a cache table, and an eviction could undo reservations; nothing was written, keep quotas \
                    in a table with cache=off",
                table.name
            )));
        }
        let is_at_home = has_home(txn.tables(), key);
        if is_at_home && txn.level() < Level::SAFE_DEFAULTS {
            return Err(Error::NotYet(
                "quotas can be used in a table with a home once every node of the cluster runs this release".to_owned(),
            ));
        }
        let replica = txn.stamp().dot.replica;
        // Other nodes give no shares to a remote node, and would count its account as retired.
        if txn.is_in_remote_region() {
            return Err(Error::caller(
                "a remote region holds no shares of quotas or rate limits; nothing was written, use another region",
            ));
        }
        txn.check_elements(key, Kind::Quota, [])?;
        let mut stored = Stored::read(&txn.view(), key)?;
        // Otherwise a deletion could see this write without the definition, and remove only the account.
        if !stored.created_by.iter().all(|&dot| txn.saw(dot)) {
            return Err(Error::arriving());
        }
        if is_at_home {
            // The primary has every write that nodes made before the table got its home, so their shares are final.
            stored.heirs.push((replica, HOME));
            return Ok(stored);
        }
        stored.holders.retain(|holder| holder.replica.node() != replica.node());
        stored.holders.push(local_holder(replica));
        stored.holders.sort_by_key(|holder| holder.replica.node());
        if !stored.has_writes_of_home(txn, key) {
            return Err(Error::arriving());
        }
        Ok(stored)
    }

    /// Whether the writer has every write from the time when the table had a home. Otherwise it could use units
    /// that a primary has used up.
    fn has_writes_of_home(&self, txn: &Txn<'_>, key: &[u8]) -> bool {
        let Some(floor) = txn.catalogue.and_then(|tables| tables.floor(key)) else { return true };
        let others = self.holders.iter().map(|it| it.replica).filter(|it| *it != txn.stamp().dot.replica);
        others.map(|replica| Dot::new(replica, floor.get(replica))).all(|last| last.seq == 0 || txn.saw(last))
    }

    pub(super) fn is_rate_limit(&self) -> bool {
        self.definitions.is_empty() && self.accounts.values().any(|account| account.limit > 0)
    }
}

pub(super) fn has_home(tables: Option<&Tables>, key: &[u8]) -> bool {
    tables.is_some_and(|tables| tables.of_key(key).policy.writers != Writers::Any)
}

fn local_holder(replica: ReplicaId) -> Holder {
    Holder { replica, region: String::new(), is_local: true, rtt_ms: Some(0), is_read_only: false }
}

/// The replicas that transfers may go to. A recent request shows that a node is alive, even without a direct link.
pub(super) fn reachable(holders: &[Holder], accounts: &Accounts, now_ms: u64) -> Vec<ReplicaId> {
    let is_asking = |holder: &Holder| accounts.get(&holder.replica).is_some_and(|it| it.demand.is_asking(now_ms));
    holders
        .iter()
        .filter(|holder| holder.is_available() || holder.rtt_ms.is_none() && is_asking(holder))
        .map(|it| it.replica)
        .collect()
}

/// The owner of the writer's share, and its time. The hybrid logical clock never goes back, and is ahead of every applied
/// write.
pub(super) fn writer(txn: &Txn<'_>, key: &[u8]) -> (ReplicaId, u64) {
    let owner = if has_home(txn.tables(), key) { HOME } else { txn.stamp().dot.replica };
    (owner, txn.stamp().hlc.ms())
}

/// The writer's account, with its demand as of now.
pub(super) fn own_account(accounts: &mut Accounts, (me, now_ms): (ReplicaId, u64)) -> &mut Account {
    let account = accounts.entry(me).or_default();
    account.demand = account.demand.at(now_ms);
    account
}

/// Stores the writer's account, and those whose shares it has just inherited.
pub(super) fn write_accounts(txn: &mut Txn<'_>, key: &[u8], accounts: &Accounts) -> Result<(), Error> {
    let (me, _) = writer(txn, key);
    let is_inherited = |account: &Account| account.unsaved_for.is_some_and(|heir| heir == me || me == HOME);
    for (owner, account) in accounts.iter().filter(|(owner, it)| **owner == me || is_inherited(it)) {
        txn.put_element(key, Kind::Quota, &owner.0.to_be_bytes(), &account.encode())?;
    }
    Ok(())
}

/// The definition's name is empty and so comes first: a deletion in several steps removes it before any account.
pub(super) fn write_definition(txn: &mut Txn<'_>, key: &[u8], definition: &Definition) -> Result<(), Error> {
    txn.put_element(key, Kind::Quota, b"", &definition.encode()).map(drop)
}

/// Queues the quota for the member's next tick.
pub(super) fn queue(txn: &Txn<'_>, key: &[u8], refused: Option<Shortage>) {
    if let Some(context) = txn.view().quotas().filter(|_| !has_home(txn.tables(), key)) {
        context.note(key, refused);
    }
}
