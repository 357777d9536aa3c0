//! List-append transactions, and their history for the serializability checker.
//!
//! A list is a Redis list, or a string of numbers so that `MGET` can read several. Keys are replaced as they grow.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use lc_db::Reply;

use super::{GROUPS, Outcome, Purpose, eval, key_in, multi, outcome};
use crate::checkers::serializability;
use crate::clients::{Words, words};
use crate::cluster::call::Call;
use crate::rng::Rng;
use crate::scenarios::failover::FailoverScenario;
use crate::scenarios::failover::control::FAR;
use crate::scenarios::failover::workload::{About, number_of};

#[derive(Default)]
pub(super) struct Appends {
    /// The keys of a group that are in use at one time. Even slots have strings, and odd ones lists.
    pub slots: u64,
    sent: Vec<Transaction>,
    /// For each group and slot, the appends so far. They determine the slot's current key.
    appended: BTreeMap<(usize, u64), u64>,
    elements: u64,
    /// One line for each request and each reply.
    history: String,
}

#[derive(Clone)]
struct Transaction {
    steps: Vec<Step>,
    form: Form,
    is_open: bool,
    is_done: bool,
}

#[derive(Clone)]
struct Step {
    key: String,
    /// The element to append; `None` for a read.
    element: Option<u64>,
}

/// How a client sends a transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Command,
    Mget,
    Multi,
    Script,
    /// The first step is a read of a watched key, before `MULTI`.
    Watch,
    /// Each key is watched and then read from the node's own rows, and an empty transaction confirms the reads.
    Confirmed,
    /// A pattern of `SORT` reads one string.
    Sort,
}

impl FailoverScenario {
    pub(super) fn send_appends(&mut self, index: usize) {
        let appends = &mut self.transactions.as_mut().expect("only the transaction workload asks").appends;
        let transaction = appends.draw(&self.sim.rng);
        self.send_history_transaction(index, transaction);
    }

    /// Reads the lists with the latest acknowledged appends. A node that trusts an expired lease returns them stale,
    /// which random requests rarely reveal. With shards, the node would forward most of these reads.
    pub(in crate::scenarios::failover) fn read_latest_appends(&mut self, index: usize) {
        if self.sharded.is_some() || !self.accepts_clients(index) {
            return;
        }
        let acknowledged = self.transactions().appends.sent.iter().rev().filter(|sent| sent.is_done);
        let appends = acknowledged.flat_map(|sent| &sent.steps).filter(|step| step.element.is_some());
        let keys: BTreeSet<String> = appends.take(2 * GROUPS).map(|step| step.key.clone()).collect();
        for key in keys {
            self.send_history_transaction(index, Transaction::new(vec![Step { key, element: None }], Form::Command));
        }
    }

    fn send_history_transaction(&mut self, index: usize, transaction: Transaction) {
        let (commands, appends) = (transaction.commands(), &mut self.transactions().appends);
        let number = appends.sent.len();
        appends.sent.push(transaction);
        appends.record(number, "invoke", &[]);
        self.begin(index, commands, About::Transactions(Purpose::Append(number)));
    }

    pub(super) fn on_appends_answer(&mut self, number: usize, call: &Call<About>) {
        let transaction = self.transactions().appends.sent[number].clone();
        let (kind, lists) = match outcome(call) {
            Outcome::Done(reply) if transaction.has_failed_read(&reply, &call.replies) => ("fail", Vec::new()),
            Outcome::Done(reply) => match transaction.lists(reply, &call.replies) {
                Some(lists) => ("ok", lists),
                None => return self.sim.violation("replies", format!("{}: {:?}", call.shown(), call.replies)),
            },
            Outcome::NotApplied => ("fail", Vec::new()),
            Outcome::Unknown => ("info", Vec::new()),
        };
        let line = self.transactions().appends.record(number, kind, &lists);
        self.sim.note(format_args!("history {line}"));
        if kind == "ok" {
            let primary = |step: &Step| format!("{:?}", call.tables.primary(step.key.as_bytes()));
            let primaries: BTreeSet<String> = transaction.steps.iter().map(primary).collect();
            let is_own = |step: &Step| call.tables.shard().is_some_and(|shard| shard.owns(step.key.as_bytes()));
            let sides: BTreeSet<bool> = transaction.steps.iter().map(is_own).collect();
            self.report.across_shards += u64::from(sides.len() > 1);
            self.report.transactions += 1;
            self.report.spanning += u64::from(primaries.len() > 1);
            self.report.strong_reads += u64::from(transaction.steps.iter().all(|step| step.element.is_none()));
        }
    }

    /// Reads every list once more and appends to it, which no lock may prevent.
    pub(super) fn check_unlocked(&mut self) {
        let (first, keys) = self.used_lists();
        keys.into_iter().for_each(|key| self.send_last_append(key));
        self.await_answers();
        self.check_appended(first);
    }

    /// The number of transactions so far, and their keys.
    pub(in crate::scenarios::failover) fn used_lists(&mut self) -> (usize, BTreeSet<String>) {
        let sent = &self.transactions().appends.sent;
        (sent.len(), sent.iter().flat_map(|sent| &sent.steps).map(|step| step.key.clone()).collect())
    }

    pub(in crate::scenarios::failover) fn send_last_append(&mut self, key: String) {
        let element = Some(self.transactions().appends.next_element());
        let steps = vec![Step { key: key.clone(), element: None }, Step { key, element }];
        let holders = self.holders_of(FAR);
        let index = holders[self.sim.rng.below(holders.len() as u64) as usize];
        self.send_history_transaction(index, Transaction::new(steps, Form::Multi));
    }

    /// All transactions from this number on have succeeded.
    pub(in crate::scenarios::failover) fn check_appended(&mut self, first: usize) {
        let blocked = self.transactions().appends.sent[first..].iter().filter(|sent| !sent.is_done);
        let blocked: Vec<String> = blocked.map(|sent| sent.steps[0].key.clone()).collect();
        if !blocked.is_empty() {
            self.sim.violation("locks", format!("{blocked:?} cannot be written in a healthy cluster"));
        }
    }

    pub(in crate::scenarios::failover) fn check_history(&mut self) {
        let appends = &mut self.transactions().appends;
        for number in 0..appends.sent.len() {
            if appends.sent[number].is_open {
                appends.record(number, "info", &[]);
            }
        }
        let found = serializability::check(&appends.history);
        self.sim.violations(found);
    }
}

impl Appends {
    fn draw(&mut self, rng: &Rng) -> Transaction {
        let form = match rng.below(23) {
            0..7 => Form::Command,
            7..9 => Form::Mget,
            9..14 => Form::Multi,
            14..17 => Form::Script,
            17..20 => Form::Watch,
            20..22 => Form::Confirmed,
            _ => Form::Sort,
        };
        let count = if matches!(form, Form::Command | Form::Sort) { 1 } else { 2 + rng.below(3) };
        let (first_group, is_spread) = (rng.below(GROUPS as u64), rng.chance(60.0));
        let only_reads = matches!(form, Form::Mget | Form::Confirmed | Form::Sort);
        let writes_percent = if only_reads || rng.chance(20.0) { 0.0 } else { 60.0 };
        let step = |position| {
            let group = if is_spread { rng.below(GROUPS as u64) } else { first_group } as usize;
            let slot = rng.below(self.slots) & if matches!(form, Form::Mget | Form::Sort) { !1 } else { !0 };
            let appends = rng.chance(writes_percent) && (form, position) != (Form::Watch, 0);
            let appended = self.appended.entry((group, slot)).or_default();
            let kind = if slot.is_multiple_of(2) { "string" } else { "list" };
            let key = key_in(group, &format!("{slot}.{}.{kind}", *appended / APPENDS_PER_KEY));
            *appended += u64::from(appends);
            Step { key, element: appends.then(|| self.next_element()) }
        };
        Transaction::new((0..count).map(step).collect(), form)
    }

    fn next_element(&mut self) -> u64 {
        self.elements += 1;
        self.elements
    }

    /// Adds a line to the history, and returns it. `lists` has each step's result, or is empty.
    fn record(&mut self, number: usize, kind: &str, lists: &[Option<Vec<i64>>]) -> String {
        let transaction = &mut self.sent[number];
        let is_first = kind == "invoke";
        let index = 2 * number + usize::from(!is_first);
        (transaction.is_open, transaction.is_done) = (is_first, kind == "ok");
        let steps = transaction.steps.iter().enumerate().filter_map(|(position, Step { key, element })| {
            match (element, lists.get(position)) {
                (Some(element), _) => Some(format!(r#"["append","{key}",{element}]"#)),
                (None, Some(list)) => Some(format!(r#"["r","{key}",{:?}]"#, list.as_ref()?)),
                (None, None) => Some(format!(r#"["r","{key}",null]"#)),
            }
        });
        let value = steps.collect::<Vec<_>>().join(",");
        let line = format!(r#"{{"index":{index},"type":"{kind}","process":{number},"value":[{value}]}}"#);
        writeln!(self.history, "{line}").expect("writing to a string cannot fail");
        line
    }
}

impl Transaction {
    fn new(steps: Vec<Step>, form: Form) -> Transaction {
        Transaction { steps, form, is_open: true, is_done: false }
    }

    fn commands(&self) -> Vec<Words> {
        let keys: Vec<&str> = self.steps.iter().map(|step| step.key.as_str()).collect();
        let mut commands = self.steps.iter().map(Step::command);
        match self.form {
            Form::Command => commands.collect(),
            Form::Mget => vec![words(&format!("MGET {}", keys.join(" ")))],
            Form::Multi => multi(commands),
            Form::Script => {
                let elements: Vec<String> =
                    self.steps.iter().map(|step| step.element.unwrap_or(0).to_string()).collect();
                vec![eval(SCRIPT, &keys, &elements.join(" "))]
            }
            Form::Watch => {
                let read = [words(&format!("WATCH {}", keys[0]))].into_iter().chain(commands.next());
                read.chain(multi(commands)).collect()
            }
            Form::Confirmed => {
                let read = |(key, command): (&&str, Words)| {
                    [words(&format!("WATCH {key}")), [words("WITH READ eventual"), command].concat()]
                };
                keys.iter().zip(commands).flat_map(read).chain(multi([])).collect()
            }
            Form::Sort => {
                // The names of strings end with a "g". The sorted list often has another primary.
                let (list, pattern) = (key_in(0, "sorted"), keys[0].trim_end_matches('g'));
                let sort = format!("SORT {list} BY nosort GET {pattern}*");
                multi([format!("DEL {list}"), format!("RPUSH {list} g"), sort].map(|line| words(&line)))
            }
        }
    }

    /// Whether a transaction that only reads has succeeded although one of its reads was refused.
    fn has_failed_read(&self, last: &Reply, replies: &[Reply]) -> bool {
        match (self.form, last) {
            (Form::Confirmed, _) => replies.iter().any(is_error),
            (Form::Sort, Reply::Array(results)) => results.iter().any(is_error),
            _ => false,
        }
    }

    /// The list that each step has read; `None` if the replies do not fit the commands.
    fn lists(&self, last: Reply, replies: &[Reply]) -> Option<Vec<Option<Vec<i64>>>> {
        let results = match (self.form, last) {
            (Form::Command, reply) => vec![reply],
            (Form::Watch, Reply::Array(results)) => [vec![replies[1].clone()], results].concat(),
            (Form::Confirmed, _) => replies.iter().skip(1).step_by(2).take(self.steps.len()).cloned().collect(),
            (Form::Sort, Reply::Array(mut results)) => match results.pop()? {
                Reply::Array(values) => values,
                _ => return None,
            },
            (_, Reply::Array(results)) => results,
            _ => return None,
        };
        let list = |(position, (step, result)): (usize, (&Step, &Reply))| match (step.element, result) {
            (Some(_), Reply::Int(_)) => Some(None),
            // A read before `MULTI` can fail by itself, and without its `WATCH` it is no part of the transaction.
            (None, _) if (self.form, position) == (Form::Watch, 0) && replies[..2].iter().any(is_error) => Some(None),
            (None, result) => elements_of(result).map(Some),
            _ => None,
        };
        let lists: Option<Vec<_>> = self.steps.iter().zip(&results).enumerate().map(list).collect();
        lists.filter(|_| results.len() == self.steps.len())
    }
}

impl Step {
    fn command(&self) -> Words {
        let key = &self.key;
        words(&match (key.ends_with("string"), self.element) {
            (true, Some(element)) => format!("APPEND {key} {element},"),
            (true, None) => format!("GET {key}"),
            (false, Some(element)) => format!("RPUSH {key} {element}"),
            (false, None) => format!("LRANGE {key} 0 -1"),
        })
    }
}

fn is_error(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(_))
}

fn elements_of(reply: &Reply) -> Option<Vec<i64>> {
    let element = |reply: &Reply| if let Reply::Bulk(text) = reply { Some(number_of(text)) } else { None };
    match reply {
        Reply::Nil => Some(Vec::new()),
        Reply::Bulk(text) => {
            Some(text.split(|byte| *byte == b',').filter(|part| !part.is_empty()).map(number_of).collect())
        }
        Reply::Array(elements) => elements.iter().map(element).collect(),
        _ => None,
    }
}

const APPENDS_PER_KEY: u64 = 12;

/// The argument 0 stands for a read.
const SCRIPT: &str = "local results = {}
for i, key in ipairs(KEYS) do
    local is_string = key:sub(-6) == 'string'
    if ARGV[i] == '0' and is_string then results[i] = redis.call('GET', key)
    elseif ARGV[i] == '0' then results[i] = redis.call('LRANGE', key, 0, -1)
    elseif is_string then results[i] = redis.call('APPEND', key, ARGV[i] .. ',')
    else results[i] = redis.call('RPUSH', key, ARGV[i]) end
end
return results";
