//! Strict serializability of list-append histories, in the format of Jepsen's Elle.
//!
//! Every append has its own element, so each read shows the order of a key's writes. The crate `adya` derives the
//! dependencies between transactions from that, adds their order in real time, and searches for cycles.

use std::collections::BTreeSet;

use adya::history::{Mop, OpType, ReadValue};
use adya::{History, Opts, Workload};

use crate::report::Violation;

const EXAMPLES_PER_ANOMALY: usize = 2;

/// Checks a history with one JSON object per line, in the order of real time.
///
/// An object has a `type` (`invoke`, then `ok`, `fail` or `info`), a `process`, and a `value` such as
/// `[["append", "x", 3], ["r", "y", [1, 2]]]`. A history that allows no conclusion is a violation too.
pub fn check(lines: &str) -> Vec<Violation> {
    check_models("serializability", lines, &["strict-serializable"])
}

/// Checks such a history against consistency models, by the names that Elle gives them.
pub(crate) fn check_models(checker: &'static str, lines: &str, models: &[&str]) -> Vec<Violation> {
    let violation = |what| Violation { checker, what };
    let history = match History::from_json(lines) {
        Ok(history) => history,
        Err(error) => return vec![violation(format!("the history is malformed: {error}"))],
    };
    let options = Opts { models: models.iter().map(ToString::to_string).collect(), ..Opts::default() };
    let report = adya::check(&history, Workload::ListAppend, &options);
    let examples = report.anomalies.values().flat_map(|found| found.iter().take(EXAMPLES_PER_ANOMALY));
    let anomalies = examples.map(|anomaly| format!("{}: {}", anomaly.kind, anomaly.explanation));
    invented_element(&history).into_iter().chain(anomalies).map(violation).collect()
}

/// `adya` accepts a read of an element that no transaction appended to that key.
fn invented_element(history: &History) -> Option<String> {
    let of_kind = |kind| history.ops.iter().filter(move |op| op.kind == kind).flat_map(|op| &op.value);
    let appended = of_kind(OpType::Invoke).filter_map(|step| match step {
        Mop::Append { key, value } => Some((*key, *value)),
        _ => None,
    });
    let appended: BTreeSet<_> = appended.collect();
    of_kind(OpType::Ok).find_map(|step| {
        let Mop::Read { key, value: ReadValue::List(elements) } = step else { return None };
        let element = elements.iter().find(|element| !appended.contains(&(*key, **element)))?;
        Some(format!("invented-element: {} was read with {}", history.show(*key), history.show(*element)))
    })
}

#[cfg(test)]
mod tests {
    use super::check;

    /// The anomalies of transactions that run one after another, each with its outcome.
    fn anomalies(transactions: &[(&str, &str)]) -> Vec<String> {
        let line = |kind: &str, value: &str| format!(r#"{{"type":"{kind}","process":0,"value":[{value}]}}"#) + "\n";
        let lines: String =
            transactions.iter().map(|(kind, value)| line("invoke", value) + &line(kind, value)).collect();
        check(&lines).iter().map(|found| found.what.split(':').next().unwrap_or_default().to_owned()).collect()
    }

    const BOTH: &str = r#"["append","x",1],["append","y",1]"#;

    #[test]
    fn a_transaction_with_an_unknown_outcome_may_show_late_or_never() {
        let (empty, full) = (r#"["r","x",[]],["r","y",[]]"#, r#"["r","x",[1]],["r","y",[1]]"#);
        assert_eq!(anomalies(&[("info", BOTH), ("ok", empty), ("ok", empty)]), [""; 0]);
        assert_eq!(anomalies(&[("info", BOTH), ("ok", empty), ("ok", full)]), [""; 0]);
    }

    #[test]
    fn a_stale_read_is_found() {
        assert_eq!(anomalies(&[("ok", BOTH), ("ok", r#"["r","x",[]]"#)]), ["G-single-item-realtime"]);
    }

    #[test]
    fn half_a_transaction_is_found() {
        assert_eq!(anomalies(&[("info", BOTH), ("ok", r#"["r","x",[1]],["r","y",[]]"#)]), ["G-single-item"]);
    }

    #[test]
    fn a_refused_write_that_shows_is_found() {
        assert!(anomalies(&[("fail", BOTH), ("ok", r#"["r","x",[1]]"#)]).contains(&"G1a".to_owned()));
    }

    #[test]
    fn an_element_that_was_never_appended_is_found() {
        assert_eq!(anomalies(&[("ok", BOTH), ("ok", r#"["r","x",[1,7]]"#)]), ["invented-element"]);
    }

    #[test]
    fn a_history_that_proves_nothing_is_refused() {
        assert!(!check("").is_empty());
        assert!(!check("{").is_empty());
    }
}
