//! Checkouts, which record a payment in a consensus table and push an order to a `writers=any` list, and workers, which take
//! orders from that list. No worker may see or copy the order of a checkout that a failover discards.

use std::collections::BTreeSet;

use lc_db::Reply;

use super::{GROUPS, Outcome, Purpose, TransactionBug, key_in, multi, outcome};
use crate::clients::words;
use crate::cluster::call::Call;
use crate::scenarios::failover::FailoverScenario;
use crate::scenarios::failover::control::FAR;
use crate::scenarios::failover::workload::{About, number_of};

#[derive(Default)]
pub(super) struct Checkouts {
    last_order: u64,
    /// The orders in the replies to workers.
    seen: BTreeSet<i64>,
    /// Set once the payments have been read.
    paid: Option<BTreeSet<i64>>,
}

impl FailoverScenario {
    pub(super) fn send_checkout(&mut self, index: usize) {
        self.transactions().checkouts.last_order += 1;
        let (order, group) = (self.transactions().checkouts.last_order, self.sim.rng.below(GROUPS as u64));
        let both = [format!("RPUSH orders {order}"), format!("SADD {} {order}", payments(group as usize))];
        let both = both.map(|line| words(&line));
        let is_split = self.transaction_bug() == Some(TransactionBug::OrderBeforePayment);
        self.begin(index, if is_split { both.into() } else { multi(both) }, About::Transactions(Purpose::Checkout));
    }

    pub(super) fn send_worker(&mut self, index: usize) {
        let line =
            ["LPOP orders", "LMOVE orders packed RIGHT LEFT", "LRANGE orders -3 -1"][self.sim.rng.below(3) as usize];
        self.begin(index, vec![words(line)], About::Transactions(Purpose::Worker));
    }

    pub(super) fn on_worker_answer(&mut self, call: &Call<About>) {
        self.transactions().checkouts.seen.extend(orders_in(call).unwrap_or_default());
    }

    pub(super) fn on_payments_answer(&mut self, call: &Call<About>) {
        self.transactions().checkouts.paid = orders_in(call);
    }

    /// Every order that a worker has seen, or that is still in a list, was paid.
    pub(super) fn check_orders(&mut self) {
        let index = self.holders_of(FAR)[0];
        for list in ["orders", "packed"] {
            self.begin(index, vec![words(&format!("LRANGE {list} 0 -1"))], About::Transactions(Purpose::Worker));
        }
        let read = format!("WITH READ eventual SUNION {}", (0..GROUPS).map(payments).collect::<Vec<_>>().join(" "));
        self.begin(index, vec![words(&read)], About::Transactions(Purpose::Payments));
        self.await_answers();
        let Checkouts { seen, paid, .. } = std::mem::take(&mut self.transactions().checkouts);
        let Some(paid) = paid else {
            return self.sim.violation("orders", "a node of a healthy cluster cannot read the payments".to_owned());
        };
        let unpaid: Vec<&i64> = seen.difference(&paid).collect();
        if !unpaid.is_empty() {
            self.sim.violation("orders", format!("the orders {unpaid:?} were seen, but have no payment"));
        }
    }
}

fn payments(group: usize) -> String {
    key_in(group, "payments")
}

/// The numbers in a call's reply; `None` after an error.
fn orders_in(call: &Call<About>) -> Option<BTreeSet<i64>> {
    let number = |reply: &Reply| if let Reply::Bulk(text) = reply { Some(number_of(text)) } else { None };
    match outcome(call) {
        Outcome::Done(Reply::Array(replies) | Reply::Set(replies)) => Some(replies.iter().filter_map(number).collect()),
        Outcome::Done(reply) => Some(number(&reply).into_iter().collect()),
        Outcome::NotApplied | Outcome::Unknown => None,
    }
}
