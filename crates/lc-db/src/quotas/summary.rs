//! A quota as a [portable record](crate::portable): its totals, and its shares by region instead of by replica.
//!
//! The receiver stores one account of a replica that never exists. That account has claimed all units, and has
//! transferred each region's share to the receiver's nodes there. It keeps the retired shares, which so stay retired.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::ReplicaId;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_crdt::RowError;

use super::account::{Account, Definition, Ledger, Pool, numbers};
use super::book::{Book, equal_shares};
use super::context::Holder;
use super::stored::Stored;
use crate::{Error, Txn, View};

/// No node has the id 0.
pub(super) const FORMER_SHARD: ReplicaId = ReplicaId(0);

/// The summary of a counter, or of each window of a rate limit.
pub(crate) fn read(view: &View<'_>, key: &[u8]) -> Result<Bytes, Error> {
    let Stored { definitions, accounts, holders, heirs, .. } = with_holders(view, key)?;
    let latest = accounts.values().max_by_key(|account| account.demand.at_ms);
    let limit = latest.filter(|_| definitions.is_empty()).map_or(0, |account| account.limit);
    let books: Vec<Book> = match definitions.first() {
        Some(first) => vec![Book::new(accounts, definitions.iter().map(|it| it.pool).collect(), &first.shares)],
        None => {
            let pools: BTreeSet<Pool> = accounts.values().flat_map(|it| it.ledgers.keys().copied()).collect();
            let shares = equal_shares(limit, holders.iter().map(|holder| holder.replica));
            let windows = pools.into_iter().filter(|pool| matches!(pool, Pool::Window { .. }));
            windows.map(|pool| Book::new(accounts.clone(), vec![pool], &shares)).collect()
        }
    };
    let mut out = Vec::new();
    put_varint(&mut out, limit);
    for book in books.into_iter().map(|book| book.inherited(&heirs)) {
        let mut shares: BTreeMap<&str, u64> = BTreeMap::new();
        holders.iter().for_each(|it| *shares.entry(&it.region).or_default() += book.share(it.replica));
        let (forfeited, used) = book.written_off();
        book.pool().encode(&mut out);
        for number in [book.total(), book.spent(), forfeited, forfeited + used, shares.len() as u64] {
            put_varint(&mut out, number);
        }
        for (region, units) in shares {
            put_bytes(&mut out, region.as_bytes());
            put_varint(&mut out, units);
        }
    }
    Ok(out.into())
}

/// The elements that a summary becomes in this shard, by name.
pub(crate) fn elements(txn: &Txn<'_>, key: &[u8], summary: Bytes) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, Error> {
    let holders = with_holders(&txn.view(), key)?.holders;
    let account = decode(Reader::new(summary), &holders).map_err(RowError::from)?;
    let mut elements = BTreeMap::new();
    if let Some((&pool, ledger)) = account.ledgers.first_key_value() {
        elements.insert(FORMER_SHARD.0.to_be_bytes().to_vec(), account.encode());
        if matches!(pool, Pool::Stock { .. }) {
            elements.insert(Vec::new(), Definition { pool, shares: [(FORMER_SHARD, ledger.claimed)].into() }.encode());
        }
    }
    Ok(elements)
}

/// Without the list of nodes, every share would become a retired one.
fn with_holders(view: &View<'_>, key: &[u8]) -> Result<Stored, Error> {
    let unknown = || Error::Unavailable("this node does not know the holders of quota shares yet; retry".to_owned());
    Some(Stored::read(view, key)?).filter(|stored| !stored.holders.is_empty()).ok_or_else(unknown)
}

fn decode(mut reader: Reader, holders: &[Holder]) -> Result<Account, Malformed> {
    let mut account = Account { limit: reader.varint("limit")?, ..Account::default() };
    while reader.remaining() > 0 {
        let pool = Pool::decode(&mut reader)?;
        let [claimed, spent, forfeited, confirmed, regions] = numbers(&mut reader)?;
        let written_off = [(FORMER_SHARD, confirmed)].into();
        let mut ledger = Ledger { claimed, spent, forfeited, confirmed, written_off, ..Ledger::default() };
        for _ in 0..regions {
            let region = reader.bytes(reader.remaining(), "region")?;
            let nodes = holders.iter().filter(|holder| holder.region == region).map(|holder| holder.replica);
            ledger.transferred.extend(equal_shares(reader.varint("share")?, nodes));
        }
        account.ledgers.insert(pool, ledger);
    }
    Ok(account)
}
