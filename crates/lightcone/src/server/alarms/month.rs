//! The bytes that each table has sent to other regions in this calendar month (UTC), over restarts.

use std::collections::BTreeMap;

use lc_node::TableTraffic;
use serde::{Deserialize, Serialize};

use crate::output::utc::utc;

/// The present month.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Month {
    /// Such as `2026-12`.
    name: String,
    tables: BTreeMap<String, Sent>,
    /// The process's counts as of the last note.
    #[serde(skip)]
    counted: BTreeMap<String, Sent>,
}

/// A table's writes and their bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Sent {
    pub writes: u64,
    pub bytes: u64,
}

impl Month {
    /// Adds what has been counted since the last note. A write belongs to the month in which it is noted.
    pub fn note(&mut self, now_ms: u64, traffic: &[TableTraffic]) {
        let name = utc(now_ms)[..YEAR_AND_MONTH].to_owned();
        if self.name != name {
            (self.name, self.tables) = (name, BTreeMap::new());
        }
        for of_table in traffic {
            let now = Sent { writes: of_table.writes, bytes: of_table.sent_bytes };
            let before = self.counted.insert(of_table.table.clone(), now).unwrap_or_default();
            // The bytes are an estimate by the regions that hold the table now, and shrink with their number.
            let (writes, bytes) = (now.writes.saturating_sub(before.writes), now.bytes.saturating_sub(before.bytes));
            if writes > 0 {
                let sum = self.tables.entry(of_table.table.clone()).or_default();
                (sum.writes, sum.bytes) = (sum.writes + writes, sum.bytes + bytes);
            }
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn tables(&self) -> impl Iterator<Item = (&str, Sent)> {
        self.tables.iter().map(|(name, sent)| (name.as_str(), *sent))
    }

    pub fn of(&self, table: &str) -> Sent {
        self.tables.get(table).copied().unwrap_or_default()
    }
}

/// The length of `2026-12`.
const YEAR_AND_MONTH: usize = 7;

#[cfg(test)]
mod tests {
    use lc_node::TableTraffic;

    use super::{Month, Sent};

    fn traffic(writes: u64) -> [TableTraffic; 1] {
        [TableTraffic { table: "orders".to_owned(), writes, sent_bytes: writes * 100 }]
    }

    #[test]
    fn a_month_goes_on_over_a_restart_and_ends_with_the_calendar() {
        let mut month = Month::default();
        let december = 1_766_300_000_000;
        month.note(december, &traffic(3));
        month.note(december + 1000, &traffic(5));
        assert_eq!((month.name(), month.of("orders")), ("2025-12", Sent { writes: 5, bytes: 500 }));
        let kept = serde_json::to_string(&month).expect("JSON");
        let mut again: Month = serde_json::from_str(&kept).expect("its own");
        again.note(december + 2000, &traffic(1));
        assert_eq!(again.of("orders"), Sent { writes: 6, bytes: 600 });
        again.note(december + 31 * 86_400_000, &traffic(1));
        assert_eq!((again.name(), again.of("orders")), ("2026-01", Sent::default()));
    }
}
