//! Transfers between accounts. The balances start at 0, so every read of all accounts must add up to 0.
//!
//! Some transfers also increment two counters, one with a primary and one in a `writers=any` table. Every node must
//! show the same number in both.

use lc_db::Reply;

use super::{GROUPS, Outcome, Purpose, TransactionBug, eval, key_in, multi, outcome};
use crate::clients::words;
use crate::cluster::call::Call;
use crate::scenarios::failover::FailoverScenario;
use crate::scenarios::failover::control::FAR;
use crate::scenarios::failover::workload::{About, number_of};

impl FailoverScenario {
    pub(super) fn send_transfer(&mut self, index: usize) {
        let rng = &self.sim.rng;
        let first = rng.below(ACCOUNTS);
        let (from, to) = (account(first), account((first + 1 + rng.below(ACCOUNTS - 1)) % ACCOUNTS));
        let amount = 1 + rng.below(50);
        let both = [words(&format!("DECRBY {from} {amount}")), words(&format!("INCRBY {to} {amount}"))];
        let (steps, purpose) = match rng.below(4) {
            _ if self.transaction_bug() == Some(TransactionBug::TransferInTwoWrites) => {
                (both.into(), Purpose::Transfer)
            }
            0 => (multi(both), Purpose::Transfer),
            1 => (vec![eval(TRANSFER, &[&from, &to], &amount.to_string())], Purpose::Transfer),
            2 if self.sharded.is_none() => (
                vec![eval(TRANSFER, &[&from, &to, &counter_beside(first), COUNTER], &amount.to_string())],
                Purpose::Transfer,
            ),
            _ => {
                let steps = vec![words(&format!("WATCH {from} {to}")), words(&format!("MGET {from} {to}"))];
                (steps, Purpose::WatchedTransfer { from, to })
            }
        };
        self.begin(index, steps, About::Transactions(purpose));
    }

    /// Overwrites both balances, which loses any transfer that `WATCH` has missed.
    pub(super) fn continue_transfer(&mut self, index: usize, [from, to]: [String; 2], call: Call<About>) {
        let Some(balances) = balances(&call).filter(|_| call.errors().next().is_none()) else { return };
        if self.accepts_clients(index) {
            let write = words(&format!("MSET {from} {} {to} {}", balances[0] - 7, balances[1] + 7));
            self.continue_call(index, call, multi([write]), Purpose::Transfer);
        }
    }

    pub(in crate::scenarios::failover) fn send_audit(&mut self, index: usize, is_local: bool) {
        let accounts = (0..ACCOUNTS).map(account);
        let counters = (0..GROUPS as u64).map(counter_beside).chain([COUNTER.to_owned()]).filter(|_| is_local);
        let keys: Vec<String> = accounts.chain(counters).collect();
        let read = format!("MGET {}", keys.join(" "));
        let steps = match is_local {
            true if self.sim.rng.chance(50.0) => [vec![words("SESSION READ eventual")], multi([words(&read)])].concat(),
            true => vec![words(&format!("WITH READ eventual {read}"))],
            false => vec![words(&read)],
        };
        self.begin(index, steps, About::Transactions(Purpose::Audit { is_local }));
    }

    pub(super) fn on_audit_answer(&mut self, index: usize, is_local: bool, call: &Call<About>) {
        if is_local && call.errors().any(|error| error.to_string().contains("a transaction has locked")) {
            self.sim.violation("locks", format!("a lock has failed a weak read at {index}: {}", call.shown()));
        }
        let Some(numbers) = balances(call) else { return };
        self.report.audits += 1;
        let (accounts, counters) = numbers.split_at(ACCOUNTS as usize);
        let counters_agree = counters.split_last().is_none_or(|(all, parts)| parts.iter().sum::<i64>() == *all);
        if accounts.iter().sum::<i64>() != 0 || !counters_agree {
            let checker = if is_local { "half a transaction" } else { "bank" };
            self.sim
                .violation(checker, format!("{index} shows the balances {accounts:?} and the counters {counters:?}"));
        }
    }

    /// Every node that stores all accounts answers an audit.
    pub(super) fn check_balances(&mut self) {
        let (before, nodes) = (self.report.audits, self.holders_of(FAR));
        nodes.iter().for_each(|index| self.send_audit(*index, true));
        self.await_answers();
        if self.report.audits - before != nodes.len() as u64 {
            self.sim.violation("bank", "a node of a healthy cluster cannot read the accounts".to_owned());
        }
    }
}

/// The reply of a call's `MGET`, which may be the only command of a transaction.
fn balances(call: &Call<About>) -> Option<Vec<i64>> {
    let Outcome::Done(Reply::Array(values)) = outcome(call) else { return None };
    let values = match values.as_slice() {
        [Reply::Array(values)] => values,
        [Reply::Error(_)] => return None,
        _ => &values,
    };
    Some(values.iter().map(|value| if let Reply::Bulk(text) = value { number_of(text) } else { 0 }).collect())
}

fn account(number: u64) -> String {
    key_in(number as usize % GROUPS, &format!("account{number}"))
}

/// A counter with the same primary as an account.
fn counter_beside(account: u64) -> String {
    key_in(account as usize % GROUPS, "transfers")
}

const ACCOUNTS: u64 = 2 * GROUPS as u64;
const COUNTER: &str = "transfers";
/// Writes nothing if the account is too far overdrawn.
const TRANSFER: &str = "if tonumber(redis.call('GET', KEYS[1]) or 0) < -60 then return 0 end
redis.call('DECRBY', KEYS[1], ARGV[1])
redis.call('INCRBY', KEYS[2], ARGV[1])
for i = 3, #KEYS do redis.call('INCR', KEYS[i]) end
return 1";
