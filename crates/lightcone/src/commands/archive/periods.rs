//! The periods in which the timelines of an archive cover every slot.

use std::collections::BTreeSet;

use lc_node::SlotSet;
use serde::Serialize;

use crate::output::utc::utc;

/// Times in Unix ms, both included.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct Period {
    /// The first time.
    pub start_ms: u64,
    /// The last time.
    pub end_ms: u64,
}

/// The periods in which some of the timelines together have every slot once.
pub fn covered_periods(timelines: &[(SlotSet, Period)]) -> Vec<Period> {
    let changes = timelines.iter().flat_map(|(_, period)| [period.start_ms, period.end_ms + 1]);
    let changes = Vec::from_iter(changes.collect::<BTreeSet<u64>>());
    let mut periods: Vec<Period> = Vec::new();
    for pair in changes.windows(2).filter(|pair| is_covered(timelines, pair[0])) {
        match periods.last_mut() {
            Some(last) if last.end_ms + 1 == pair[0] => last.end_ms = pair[1] - 1,
            _ => periods.push(Period { start_ms: pair[0], end_ms: pair[1] - 1 }),
        }
    }
    periods
}

fn is_covered(timelines: &[(SlotSet, Period)], ms: u64) -> bool {
    let present = timelines.iter().filter(|(_, period)| (period.start_ms..=period.end_ms).contains(&ms));
    // The sets that can be formed from timelines without common slots, adding the lowest missing slot each time.
    let mut unions = BTreeSet::from([SlotSet::default()]);
    for slots in present.map(|(slots, _)| slots).collect::<BTreeSet<_>>() {
        let fitting = unions.iter().filter(|it| it.complement().first() == slots.first() && !it.overlaps(slots));
        unions.extend(Vec::from_iter(fitting.map(|it| it.union(slots))));
    }
    unions.contains(&SlotSet::all())
}

/// One line for each period.
pub fn text(periods: &[Period]) -> String {
    let line = |it: &Period| format!("all slots can be restored from {} until {}\n", utc(it.start_ms), utc(it.end_ms));
    match periods {
        [] => "at no time does this archive have all slots; the other shards may use other archives\n".to_owned(),
        _ => periods.iter().map(line).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::{Period, covered_periods};

    #[test]
    fn a_split_leaves_a_gap_until_both_halves_have_a_snapshot() {
        let period = |start_ms, end_ms| Period { start_ms, end_ms };
        let timelines = [("0-16383", 10, 20), ("0-16383", 15, 30), ("0-8191", 32, 90), ("8192-16383", 35, 80)];
        let timelines = timelines.map(|(slots, start, end)| (slots.parse().expect("a range"), period(start, end)));
        assert_eq!(covered_periods(&timelines), [period(10, 30), period(35, 80)]);
        assert_eq!(covered_periods(&timelines[2..3]), []);
    }
}
