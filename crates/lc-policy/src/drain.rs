//! Whether a change of the merge rule would change what readers see, so that conflicts must be collapsed first.
//!
//! Rows keep every concurrent value whatever the rule, so a change by itself loses nothing. But values hidden under one
//! rule would show under the next, and visible values would vanish, without any write. Collapsing first replaces the
//! concurrent values by the visible one, as an ordinary write does, and the losing values go to the conflict ledger.

use std::fmt;

use lc_crdt::Merge;
use serde::Serialize;

use crate::merge_text;

/// The conflicts that a change of the merge rule collapses.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Drain {
    /// The rule until now, as text.
    pub from: String,
    /// The rule afterwards, as text.
    pub to: String,
    /// How the visible values change, a sentence without its full stop.
    pub words: String,
}

impl Drain {
    /// The conflicts to collapse when the rule changes; `None`: none, because readers see the same values as under the
    /// old rule.
    pub fn between(old: &Merge, new: &Merge) -> Option<Drain> {
        if old == new {
            return None;
        }
        let words = match (old, new) {
            // Strings follow one rule under both, and a plain value is where a counter starts.
            (Merge::Lww, Merge::Typed) => return None,
            // The new rule shows all values, including the one visible under the old rule.
            (Merge::Lww | Merge::Max | Merge::Min | Merge::Union | Merge::Json(_), Merge::Siblings) => return None,
            // The ledger has every input of a function. The inputs stay in the row, so a corrected function corrects reads.
            (Merge::Function(_), Merge::Function(_) | Merge::Siblings) => return None,
            (Merge::Typed, Merge::Lww) => {
                "each counter becomes a plain value with its current sum; later concurrent increments no longer add \
                    up, and the latest wins"
                    .to_owned()
            }
            (Merge::Typed, _) => format!(
                "each counter becomes a plain value with its current sum; for concurrent strings, {}; sets, hashes and \
                    sorted sets are not supported by {}",
                stays(new),
                name(new)
            ),
            (Merge::Siblings, _) => format!("where a key has several concurrent values, {}", stays(new)),
            (_, _) => {
                format!("concurrent values were resolved by {}; now {}", name(old), stays(new))
            }
        };
        let text = |rule: &Merge| match rule {
            Merge::Function(_) => name(rule).to_owned(),
            _ => merge_text::print(rule),
        };
        Some(Drain { from: text(old), to: text(new), words })
    }
}

impl fmt::Display for Drain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "merge={} to {}: {}; losing values go to the conflict ledger", self.from, self.to, self.words)
    }
}

fn stays(rule: &Merge) -> &'static str {
    match rule {
        Merge::Typed | Merge::Lww => "the latest wins",
        Merge::Siblings => "all are kept",
        Merge::Max => "the highest wins",
        Merge::Min => "the lowest wins",
        Merge::Union => "the union of the lists is kept",
        Merge::Json(_) => "the documents are merged by the rules",
        Merge::Function(_) => "the result of the function is kept",
    }
}

fn name(rule: &Merge) -> &'static str {
    match rule {
        Merge::Typed => "typed",
        Merge::Lww => "lww",
        Merge::Siblings => "siblings",
        Merge::Max => "max",
        Merge::Min => "min",
        Merge::Union => "union",
        Merge::Json(_) => "json",
        Merge::Function(_) => "lua",
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_crdt::{JsonRules, Merge};

    use super::Drain;
    use crate::{Ack, Policy, PolicyChange, Read};

    fn all() -> [Merge; 7] {
        let json = Merge::Json(Arc::new(JsonRules::default()));
        [Merge::Typed, Merge::Lww, Merge::Siblings, Merge::Max, Merge::Min, Merge::Union, json]
    }

    #[test]
    fn a_change_drains_unless_readers_go_on_seeing_what_they_saw() {
        let grid = all().map(|old| all().map(|new| if Drain::between(&old, &new).is_some() { 'x' } else { '.' }));
        let lines = grid.map(|line| line.iter().collect::<String>());
        //               typed lww siblings max min union json
        assert_eq!(lines, [".xxxxxx", "...xxxx", "xx.xxxx", "xx..xxx", "xx.x.xx", "xx.xx.x", "xx.xxx."]);
    }

    #[test]
    fn other_dials_drain_nothing() {
        let old = Policy { merge: Merge::Siblings, ..Policy::default() };
        let new = Policy { ack: Ack::All, read: Read::Quorum(2), wait_ms: 1, ..old.clone() };
        assert_eq!(PolicyChange::drain(&old, &new), None);
        assert!(PolicyChange::drain(&old, &Policy::default()).is_some());
    }

    #[test]
    fn it_says_what_becomes_of_what() {
        let said = |old: &Merge, new: &Merge| Drain::between(old, new).expect("a drain").to_string();
        let ends = "; losing values go to the conflict ledger";
        assert_eq!(
            said(&Merge::Siblings, &Merge::Lww),
            format!("merge=siblings to lww: where a key has several concurrent values, the latest wins{ends}")
        );
        assert_eq!(
            said(&Merge::Max, &Merge::Lww),
            format!("merge=max to lww: concurrent values were resolved by max; now the latest wins{ends}")
        );
        assert_eq!(
            said(&Merge::Typed, &Merge::Union),
            format!(
                "merge=typed to union: each counter becomes a plain value with its current sum; for concurrent \
                    strings, the union of the lists is kept; sets, hashes and sorted sets are not supported by \
                    union{ends}"
            )
        );
    }
}
