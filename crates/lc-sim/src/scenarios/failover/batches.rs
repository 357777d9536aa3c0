//! Several writes on one connection: transactions, scripts and pipelines, and the checkers for atomicity and order.
//!
//! Each write increments a hash field that is named after it, so the journals show every execution.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use lc_crdt::Entry;
use lc_db::Reply;
use lc_policy::KeyClass;

use super::FailoverScenario;
use super::checkers::Executed;
use super::control::tagged_key;
use super::workload::About;
use super::writes::Kind;
use crate::clients::{Words, words};
use crate::cluster::Calls;
use crate::cluster::call::Call;

impl FailoverScenario {
    /// A client changes two or three keys with `MULTI` or with a script.
    pub(super) fn send_transaction(&mut self, index: usize, table: &'static str) {
        let (group, first, count) =
            (self.sim.rng.below(2) as usize, self.sim.rng.below(HASHES), 2 + self.sim.rng.below(2) as usize);
        let keys: Vec<String> = (first..).take(count).map(|number| hash_key(table, group, number % HASHES)).collect();
        let write = self.add_write(table, keys[0].clone(), Kind::Transaction { keys: count });
        let name = &self.writes[write].name;
        let steps = if self.sim.rng.chance(75.0) {
            let increments = keys.iter().map(|key| words(&format!("HINCRBY {key} {name} 1")));
            [words("MULTI")].into_iter().chain(increments).chain([words("EXEC")]).collect()
        } else {
            vec![[words("EVAL"), vec![SCRIPT.into()], words(&format!("{count} {} {name}", keys.join(" ")))].concat()]
        };
        self.begin(index, steps, About::Transaction(write));
    }

    /// A client sends up to eight writes with one primary, without waiting for replies in between.
    pub(super) fn send_pipeline(&mut self, index: usize, table: &'static str) {
        let (group, first) = (self.sim.rng.below(2) as usize, self.writes.len());
        for _ in 0..=self.sim.rng.below(8) {
            self.add_write(table, hash_key(table, group, self.sim.rng.below(HASHES)), Kind::Increment);
        }
        let writes = first..self.writes.len();
        let steps: Vec<Words> = self.writes[writes.clone()].iter().map(|write| write.words()).collect();
        self.pipelines.push(writes.clone());
        self.begin(index, steps, About::Pipeline(writes));
    }

    /// Forwards the commands behind one that waits for its primary, as a node's RESP listener does.
    pub(super) fn forward_pipeline(&mut self, index: usize, call: &mut Call<About>) {
        for step in call.replies.len() + 1..call.steps.len() {
            let words = call.steps[step].clone();
            let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
            if self.with_client(index, call, |session, client| session.forward_ahead(&words, client)) != Some(true) {
                return;
            }
            self.report.pipelined += 1;
        }
    }

    pub(super) fn on_transaction_reply(&mut self, write: usize, reply: &Reply) {
        match reply {
            Reply::Array(replies) if replies.iter().all(|reply| *reply == Reply::Int(1)) => {
                self.report.transactions += 1;
                self.on_write_reply(write, &Reply::Int(1));
            }
            Reply::Error(_) => self.on_write_reply(write, reply),
            // No command of these transactions can fail by itself. If all failed, the client must be told so as a whole.
            _ => self.sim.violation("atomicity", format!("{} was answered with {reply:?}", self.writes[write].name)),
        }
    }

    /// Every entry of a transaction changes all of its keys.
    pub(super) fn check_atomicity(&mut self, all: &[Executed]) {
        let sizes = self.writes.iter().filter_map(|write| match write.kind {
            Kind::Transaction { keys } => Some((write.name.as_str(), keys)),
            _ => None,
        });
        let sizes: BTreeMap<&str, usize> = sizes.collect();
        let partial = all.iter().filter_map(|one| {
            let (name, changed) = (one.name.as_deref()?, changed_keys(&self.executed[&one.dot]));
            let keys = sizes.get(name).filter(|keys| **keys != changed)?;
            Some(format!("{name} changed {changed} of its {keys} keys in {}", one.dot))
        });
        partial.collect::<Vec<_>>().into_iter().for_each(|what| self.sim.violation("atomicity", what));
    }

    /// The writes of one connection that count were executed in the order in which they were sent.
    pub(super) fn check_order(&mut self, all: &[Executed]) {
        let counting = all.iter().filter(|one| !one.is_discarded);
        let entries: BTreeMap<&str, &Entry> =
            counting.filter_map(|one| Some((one.name.as_deref()?, &self.executed[&one.dot]))).collect();
        let first_swap = |pipeline: &Range<usize>| {
            let names = self.writes[pipeline.clone()].iter().map(|write| write.name.as_str());
            let executed: Vec<(&str, &Entry)> = names.filter_map(|name| Some((name, *entries.get(name)?))).collect();
            // A primary has applied every earlier write that counts, so timestamps give the order across failovers too.
            let pair = executed.windows(2).find(|pair| pair[0].1.hlc > pair[1].1.hlc)?;
            Some(format!("{} ({}) ran after {} ({})", pair[0].0, pair[0].1.dot, pair[1].0, pair[1].1.dot))
        };
        let swaps: Vec<String> = self.pipelines.iter().filter_map(first_swap).collect();
        swaps.into_iter().for_each(|what| self.sim.violation("order", what));
    }
}

fn changed_keys(entry: &Entry) -> usize {
    let keys = entry.ops.iter().filter_map(|op| op.key()).filter(|key| KeyClass::of(key).is_client_data());
    keys.collect::<BTreeSet<_>>().len()
}

fn hash_key(table: &str, group: usize, number: u64) -> String {
    tagged_key(table, group, &format!("h{number}"))
}

/// Enough keys that a failover usually strands writes to some of them, and not to all.
const HASHES: u64 = 12;
/// Catches errors, as `EXEC` does, so that it goes on after a command that failed.
const SCRIPT: &str =
    "local r = {} for i, key in ipairs(KEYS) do r[i] = redis.pcall('HINCRBY', key, ARGV[1], 1) end return r";
