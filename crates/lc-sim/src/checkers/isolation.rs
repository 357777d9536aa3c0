//! The guarantees of SQL's isolation levels, for transactions that append to lists and read them.
//!
//! A list is a row that its first append inserts. A read with a predicate reports every list that could match, and a
//! missing row as an empty list. So a phantom is an ordinary dependency for [`super::serializability`].

use std::collections::BTreeMap;

use lc_sql_txn::Isolation;

use super::serializability::check_models;
use crate::report::Violation;

/// What a client has done and seen. Times are numbers that only grow.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transaction {
    pub steps: Vec<Step>,
    /// `None` if the client does not know.
    pub is_committed: Option<bool>,
    pub began: u64,
    pub ended: u64,
    /// A follower read, which may miss the latest commits.
    pub is_stale: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// No two appends have the same element.
    Append { list: i64, element: i64 },
    /// The result of one statement.
    Read { began: u64, lists: BTreeMap<i64, Vec<i64>> },
}

/// The history must have reads of all lists after `settled_at`. A violation names a transaction as `T` and its position in the history.
pub(crate) fn check(history: &[Transaction], level: Isolation, settled_at: u64) -> Vec<Violation> {
    let (checker, models): (_, &[&str]) = match level {
        Isolation::ReadCommitted => ("read committed", &["read-committed"]),
        // This is snapshot isolation, except that two readers may disagree about the order of independent commits.
        Isolation::RepeatableRead => ("repeatable read", &[WHOLE_TRANSACTIONS, "parallel-snapshot-isolation"]),
        Isolation::Serializable => ("serializable", &["serializable"]),
    };
    let (mut transactions, mut statements) = (String::new(), String::new());
    let known_since = known_since(history, settled_at);
    for (number, transaction) in history.iter().enumerate() {
        let (reads, appends) = transaction.take_apart();
        let was_seen = || appends.iter().flat_map(Step::elements).any(|element| known_since.contains_key(&element));
        let is_committed = transaction.is_committed.unwrap_or_else(was_seen);
        if !transaction.is_stale {
            transactions += &lines(number, is_committed, &transaction.steps);
        }
        // Each read also counts by itself, even if its transaction fails later.
        statements += &lines(number, is_committed, &appends);
        statements.extend(reads.chunks(1).map(|read| lines(number, true, read)));
    }
    let mut violations = check_models(checker, &transactions, models);
    violations.extend(check_models("statements", &statements, &[WHOLE_TRANSACTIONS]));
    violations.extend(stale_read(history, level, &known_since).map(|what| Violation { checker: "strong reads", what }));
    violations
}

/// Adya's name for the absence of G0, G1 and G-single.
const WHOLE_TRANSACTIONS: &str = "consistent-view";

impl Transaction {
    /// The reads without the transaction's own elements, and the appends.
    fn take_apart(&self) -> (Vec<Step>, Vec<Step>) {
        let (mut reads, appends): (Vec<Step>, Vec<Step>) =
            self.steps.iter().cloned().partition(|step| matches!(step, Step::Read { .. }));
        let own: Vec<i64> = appends.iter().flat_map(Step::elements).map(|(_, element)| element).collect();
        for read in &mut reads {
            if let Step::Read { lists, .. } = read {
                lists.values_mut().for_each(|elements| elements.retain(|element| !own.contains(element)));
            }
        }
        (reads, appends)
    }
}

impl Step {
    /// Each with its list.
    fn elements(&self) -> Vec<(i64, i64)> {
        match self {
            Step::Append { list, element } => vec![(*list, *element)],
            Step::Read { lists, .. } => {
                lists.iter().flat_map(|(list, all)| all.iter().map(|it| (*list, *it))).collect()
            }
        }
    }

    fn operations(&self) -> Vec<String> {
        match self {
            Step::Append { list, element } => vec![format!(r#"["append",{list},{element}]"#)],
            Step::Read { lists, .. } => lists.iter().map(|(list, all)| format!(r#"["r",{list},{all:?}]"#)).collect(),
        }
    }
}

fn lines(number: usize, is_committed: bool, steps: &[Step]) -> String {
    let value = steps.iter().flat_map(Step::operations).collect::<Vec<_>>().join(",");
    let line = |kind| format!(r#"{{"index":{number},"type":"{kind}","process":0,"value":[{value}]}}"#) + "\n";
    line("invoke") + &line(if is_committed { "ok" } else { "fail" })
}

/// By list and element: from when on every strong read must have it.
type KnownSince = BTreeMap<(i64, i64), u64>;

/// A commit that is not acknowledged can show on one node before another, until the cluster has settled.
fn known_since(history: &[Transaction], settled_at: u64) -> KnownSince {
    let mut known_since = KnownSince::new();
    for transaction in history {
        let (reads, appends) = transaction.take_apart();
        let acknowledged = appends.iter().filter(|_| transaction.is_committed == Some(true));
        known_since.extend(acknowledged.flat_map(Step::elements).map(|element| (element, transaction.ended)));
        for element in reads.iter().flat_map(Step::elements) {
            known_since.entry(element).or_insert(settled_at);
        }
    }
    known_since
}

/// A strong read has every element that was known before its snapshot.
fn stale_read(history: &[Transaction], level: Isolation, known_since: &KnownSince) -> Option<String> {
    history.iter().enumerate().filter(|(_, it)| !it.is_stale).find_map(|(number, transaction)| {
        transaction.steps.iter().find_map(|step| {
            let Step::Read { began, lists } = step else { return None };
            let began = if level == Isolation::ReadCommitted { *began } else { transaction.began };
            let mut known = lists.keys().flat_map(|&list| known_since.range((list, 0)..(list + 1, 0)));
            let ((list, element), _) =
                known.find(|((list, it), since)| **since < began && !lists[list].contains(it))?;
            Some(format!("T{number} has read list {list} as {:?}, without {element}", lists[list]))
        })
    })
}
