//! Writes of active-active keys in the slots that move. Each must count exactly once if it was acknowledged, and not at
//! all if it was refused.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use lc_db::{Reply, View};

use super::TAGS;
use crate::clients::words;
use crate::cluster::Nodes;
use crate::cluster::call::Call;
use crate::scenarios::failover::FailoverScenario;
use crate::scenarios::failover::transactions::{Outcome, Purpose, outcome};
use crate::scenarios::failover::workload::{About, number_of};

#[derive(Default)]
pub(in crate::scenarios::failover) struct ActiveWrites(Vec<Write>);

/// An increment of a hash field, or of a string if the field is empty.
struct Write {
    key: String,
    field: String,
    /// Whether it deletes the field instead. Such a field is incremented only once.
    is_deletion: bool,
    /// `None` while the outcome is unknown.
    is_applied: Option<bool>,
}

impl FailoverScenario {
    pub(in crate::scenarios::failover) fn send_active_write(&mut self, index: usize) {
        let [tag, form, age] = [TAGS, 5, 40].map(|bound| self.sim.rng.below(bound) as usize);
        let writes = &mut self.transactions().active.0;
        let number = writes.len();
        let earlier =
            writes.iter().rev().filter(|it| it.is_applied == Some(true) && it.field.starts_with('f')).nth(age);
        let (key, field, is_deletion) = match (form, earlier) {
            (0, Some(earlier)) => (earlier.key.clone(), earlier.field.clone(), true),
            (1, _) => (format!("{{{tag}}}counter{}", number / WRITES_PER_KEY), String::new(), false),
            (2, _) => (format!("{{{tag}}}hash0"), "shared".to_owned(), false),
            _ => (format!("{{{tag}}}hash{}", number / WRITES_PER_KEY), format!("f{number}"), false),
        };
        let command = match is_deletion {
            true => format!("HDEL {key} {field}"),
            false if field.is_empty() => format!("INCR {key}"),
            false => format!("HINCRBY {key} {field} 1"),
        };
        writes.push(Write { key, field, is_deletion, is_applied: None });
        self.begin(index, vec![words(&command)], About::Transactions(Purpose::ActiveWrite(number)));
    }

    pub(in crate::scenarios::failover) fn on_active_answer(&mut self, number: usize, call: &Call<About>) {
        let is_applied = match outcome(call) {
            Outcome::Done(reply) => Some(reply != Reply::Int(0)),
            Outcome::NotApplied => Some(false),
            Outcome::Unknown => None,
        };
        self.report.acknowledged += u64::from(is_applied == Some(true));
        self.transactions().active.0[number].is_applied = is_applied;
    }

    /// Compares this shard's keys with their writes. Its nodes have equal digests, so one of them is read.
    pub(super) fn check_active_writes(&mut self) {
        let mut expected = self.transactions().active.expected();
        expected.retain(|(key, _), _| self.control.last().shard().is_some_and(|it| it.owns(key.as_bytes())));
        for ((key, field), range) in expected {
            let Some(member) = &self.machine(0).member else { return };
            let read = &mut |view: &View<'_>| {
                let (key, field) = (key.as_bytes(), field.as_bytes());
                let value = if field.is_empty() { view.string(key)? } else { view.field(key, field)? };
                Ok(Reply::Int(value.map_or(0, |text| number_of(&text))))
            };
            let (found, _) = member.read(self.clocks(0).1, 0, &[key.as_bytes()], read);
            if !matches!(found, Ok(Reply::Int(number)) if range.contains(&number)) {
                self.sim.violation("active writes", format!("{key} {field} is {found:?}, not in {range:?}"));
            }
        }
    }
}

impl ActiveWrites {
    /// The possible values by key and field.
    fn expected(&self) -> BTreeMap<(String, String), RangeInclusive<i64>> {
        let mut expected = BTreeMap::new();
        for Write { key, field, is_deletion, is_applied } in &self.0 {
            let range = expected.entry((key.clone(), field.clone())).or_insert(0..=0);
            let (least, most) = (*range.start(), *range.end());
            *range = match (is_deletion, is_applied) {
                (_, Some(false)) => least..=most,
                (true, Some(true)) => 0..=0,
                (true, None) => 0..=most,
                (false, Some(true)) => least + 1..=most + 1,
                (false, None) => least..=most + 1,
            };
        }
        expected
    }
}

const WRITES_PER_KEY: usize = 100;
