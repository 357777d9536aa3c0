//! Rate limits: a pool for each fixed window, which starts with equal shares and needs no creation.
//!
//! An account has ledgers only for the current and the next window, and the key expires after them. Windows follow the
//! hybrid logical clock, so a node that sees a window's ledger removed has left that window itself.

use lc_core::ReplicaId;

use super::account::Pool;
use super::allocation::share_out;
use super::book::{Accounts, Book, equal_shares};
use super::context::Holder;
use super::shortage::Shortage;
use super::stored::{Stored, own_account, queue, reachable, write_accounts, writer};
use crate::{Error, Txn};

/// At most `limit` units in each window of `length_ms`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rule {
    pub limit: u64,
    pub length_ms: u64,
}

/// The outcome of a request.
pub(crate) struct Verdict {
    /// `allowed`, `exhausted` or `noshare`.
    pub reason: &'static str,
    /// The units left in this window, as far as this node knows.
    pub remaining: u64,
    /// 0 if the request is allowed.
    pub retry_after_ms: u64,
    pub reset_after_ms: u64,
    /// Whether the request is refused although reachable nodes have the units.
    pub can_arrive: bool,
}

impl Rule {
    fn start_ms(self, now_ms: u64) -> u64 {
        now_ms - now_ms % self.length_ms
    }

    fn pool(self, at_ms: u64) -> Pool {
        Pool::Window { start_ms: self.start_ms(at_ms), length_ms: self.length_ms }
    }

    fn book(self, accounts: Accounts, holders: &[Holder], heirs: &[(ReplicaId, ReplicaId)], at_ms: u64) -> Book {
        let shares = equal_shares(self.limit, holders.iter().map(|it| it.replica));
        Book::new(accounts, vec![self.pool(at_ms)], &shares).inherited(heirs)
    }

    /// The rule of a replica's account, unless all its windows are over.
    fn of(accounts: &Accounts, replica: ReplicaId, now_ms: u64) -> Option<Rule> {
        let account = accounts.get(&replica)?;
        account.ledgers.keys().find_map(|pool| match *pool {
            Pool::Window { start_ms, length_ms } if start_ms.saturating_add(length_ms) > now_ms => {
                Some(Rule { limit: account.limit, length_ms })
            }
            _ => None,
        })
    }

    /// The window length that the key is in use with, unless it is this rule's. After concurrent first uses with
    /// different lengths, a node keeps its own.
    fn conflict(self, accounts: &Accounts, me: ReplicaId, now_ms: u64) -> Option<u64> {
        let length_of = |owner: &ReplicaId| Rule::of(accounts, *owner, now_ms).map(|rule| rule.length_ms);
        let of_others = || accounts.keys().filter_map(length_of).min_by_key(|it| *it != self.length_ms);
        length_of(&me).or_else(of_others).filter(|it| *it != self.length_ms)
    }
}

/// Takes units from the local share of the current window. A refusal writes nothing, and neither do 0 units.
pub(crate) fn take(txn: &mut Txn<'_>, key: &[u8], rule: Rule, units: u64) -> Result<Verdict, Error> {
    let (Stored { definitions, accounts, holders, heirs, .. }, (me, now_ms)) =
        (Stored::for_write(txn, key)?, writer(txn, key));
    if !definitions.is_empty() {
        return Err(Error::WrongType);
    }
    if let Some(length_ms) = rule.conflict(&accounts, me, now_ms) {
        return Err(Error::caller(format!(
            "the rate limit is in use with a window of {length_ms} ms; use a separate key for each window length"
        )));
    }
    let mut book = rule.book(accounts, &holders, &heirs, now_ms);
    let remaining = book.available().min(rule.limit.saturating_sub(book.spent()));
    let reset_after_ms = rule.start_ms(now_ms) + rule.length_ms - now_ms;
    let allowed = Verdict { reason: "allowed", remaining, retry_after_ms: 0, reset_after_ms, can_arrive: false };
    if remaining < units.max(1) {
        return Ok(Verdict { reason: "exhausted", retry_after_ms: reset_after_ms, ..allowed });
    }
    if units == 0 {
        return Ok(allowed);
    }
    if !book.spend(me, units) {
        queue(txn, key, Some(Shortage::new(&book, me, units, Some(rule))));
        let linked = || holders.iter().filter(|holder| holder.is_available());
        let can_arrive = linked().map(|holder| book.share(holder.replica)).sum::<u64>() >= units;
        let rtt_ms = linked().filter_map(|holder| holder.rtt_ms).max().filter(|_| can_arrive);
        let retry_after_ms = rtt_ms.map_or(reset_after_ms, |rtt_ms| reset_after_ms.min(rtt_ms + TRANSFER_MS));
        return Ok(Verdict { reason: "noshare", retry_after_ms, can_arrive, ..allowed });
    }
    own_account(&mut book.accounts, (me, now_ms)).demand.grant(units);
    save(txn, key, book.accounts, rule)?;
    Ok(Verdict { remaining: remaining - units, ..allowed })
}

pub(super) fn rebalance(txn: &mut Txn<'_>, key: &[u8], stored: Stored, refused: Option<Shortage>) -> Result<(), Error> {
    let (Stored { accounts, holders, heirs, .. }, (me, now_ms)) = (stored, writer(txn, key));
    let requested = refused.and_then(|it| it.rule).filter(|rule| rule.conflict(&accounts, me, now_ms).is_none());
    let Some(rule) = requested.or_else(|| rule_in_use(&accounts, me, now_ms)) else { return Ok(()) };
    // Other nodes need the rule of a refused request to transfer units, also if this node has not used any.
    let mut has_changed = requested.is_some() && requested != Rule::of(&accounts, me, now_ms);
    let mut book = rule.book(accounts, &holders, &heirs, now_ms);
    book.settle(me);
    has_changed |= refused.is_some_and(|it| it.record(&mut book, (me, now_ms)));
    let reachable = reachable(&holders, &book.accounts, now_ms);
    let next_ms = rule.start_ms(now_ms) + rule.length_ms;
    has_changed |= share_out(&mut book, me, &reachable, next_ms - now_ms);
    let mut accounts = book.accounts;
    // Otherwise a busy node would start every window with an equal share, and wait for more.
    if next_ms - now_ms <= PREPARE_MS {
        let mut next = rule.book(accounts, &holders, &heirs, next_ms);
        has_changed |= share_out(&mut next, me, &reachable, rule.length_ms);
        accounts = next.accounts;
    }
    if has_changed { save(txn, key, accounts, rule) } else { Ok(()) }
}

/// The rule of the latest account. A node keeps its own window length, or it would drop a ledger that is in use.
fn rule_in_use(accounts: &Accounts, me: ReplicaId, now_ms: u64) -> Option<Rule> {
    let own = Rule::of(accounts, me, now_ms);
    let rules = accounts.iter().filter_map(|(&owner, it)| Some((it.demand.at_ms, Rule::of(accounts, owner, now_ms)?)));
    let fitting = rules.filter(|(_, rule)| own.is_none_or(|own| own.length_ms == rule.length_ms));
    fitting.max_by_key(|(at_ms, _)| *at_ms).map(|(_, rule)| rule)
}

fn save(txn: &mut Txn<'_>, key: &[u8], mut accounts: Accounts, rule: Rule) -> Result<(), Error> {
    let (me, now_ms) = writer(txn, key);
    let account = own_account(&mut accounts, (me, now_ms));
    let (current, next) = (rule.pool(now_ms), rule.pool(now_ms + rule.length_ms));
    account.ledgers.retain(|pool, _| [current, next].contains(pool));
    account.limit = rule.limit;
    let windows = if account.ledgers.contains_key(&next) { 2 } else { 1 };
    write_accounts(txn, key, &accounts)?;
    // Every write sets the expiry, so that an account that survives a concurrent removal expires too.
    let end_ms = rule.start_ms(now_ms) + windows * rule.length_ms + LINGER_MS;
    let known_ms = txn.view().head(key)?.and_then(|head| head.expires_ms());
    txn.expire(key, known_ms.max(Some(end_ms)))
}

/// The time that a transfer takes beside the round trip: two ticks and two syncs.
const TRANSFER_MS: u64 = 50;
/// How long before a window its shares begin to move.
const PREPARE_MS: u64 = 2000;
/// The key outlives its last window by this long, so that steady use keeps its record of demand.
const LINGER_MS: u64 = 2000;
