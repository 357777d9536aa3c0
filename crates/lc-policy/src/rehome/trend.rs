//! Determines when a table's home follows its writes.
//!
//! The primary counts the writes by their clients' regions, in periods of a fifth of the dial's time. A region that has
//! most writes in five periods in a row becomes the home. A region that was the home recently needs four times as long
//! for each time that it lost the home, so a load that alternates between regions soon stops moving the table.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::Table;

/// A table's writes in one period.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WriteCounts {
    /// The number of writes, by the region of their clients.
    pub by_region: BTreeMap<String, u64>,
    /// The other tables with a home that were written in the same transactions.
    pub partners: BTreeSet<String>,
}

/// The recent periods of one table at its present home.
#[derive(Debug, Default)]
pub struct Trend {
    /// The region that has had most writes, its share of the last period in percent, and for how many periods.
    lead: Option<(String, u64, u32)>,
    /// The partners, each with the number of periods since their last shared transaction.
    partners: BTreeMap<String, u32>,
}

/// The conclusion from a table's recent writes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// No other region that may become the home has most writes.
    Stay,
    /// Another region has most writes.
    Leads {
        /// That region.
        region: String,
        /// Its share of the last period's writes.
        percent: u64,
        /// How much longer it must lead; zero if the home should move now.
        remaining: Duration,
    },
}

impl Trend {
    /// The length of a period for the dial's time.
    pub fn period(window: Duration) -> Duration {
        window / PERIODS
    }

    /// Adds a period.
    pub fn record(&mut self, counts: WriteCounts) {
        let total: u64 = counts.by_region.values().sum();
        let has_most = |(_, writes): &(String, u64)| *writes >= WRITES_MIN && writes * 100 >= total * PERCENT_MIN;
        let before = self.lead.take();
        self.lead = counts.by_region.into_iter().find(has_most).map(|(region, writes)| {
            let periods = before.filter(|(led, ..)| *led == region).map_or(0, |(.., periods)| periods);
            (region, writes * 100 / total, periods.saturating_add(1))
        });
        self.partners.values_mut().for_each(|age| *age += 1);
        self.partners.extend(counts.partners.into_iter().map(|partner| (partner, 0)));
        self.partners.retain(|_, age| *age < PARTNER_PERIODS);
    }

    /// The verdict for a table whose primary is in `home`. `departures` are the regions that the home has left, each
    /// with the time since then.
    pub fn verdict(&self, table: &Table, home: &str, departures: &[(String, Duration)]) -> Verdict {
        let (Some(window), Some((region, percent, periods))) = (table.policy.rehome.window(), &self.lead) else {
            return Verdict::Stay;
        };
        if region == home || !table.is_held_in(region) || table.target.as_ref().is_some_and(|it| !it.holds(region)) {
            return Verdict::Stay;
        }
        let recent = departures.iter().filter(|(left, ago)| left == region && *ago < window * REMEMBERED_WINDOWS);
        let needed = PERIODS * BACKOFF.pow(recent.take(BACKOFF_STEPS_MAX).count() as u32);
        let remaining = Trend::period(window) * needed.saturating_sub(*periods);
        Verdict::Leads { region: region.clone(), percent: *percent, remaining }
    }

    /// The tables that must move together with `table`, itself first, so that their transactions keep one primary.
    /// `trend_of` gives the trend of another table of the same primary.
    pub fn group<'a>(&'a self, table: &'a str, trend_of: impl Fn(&str) -> Option<&'a Trend>) -> Vec<&'a str> {
        let (mut group, mut next) = (vec![table], vec![self]);
        while let Some(trend) = next.pop() {
            for partner in trend.partners.keys() {
                if !group.contains(&partner.as_str()) {
                    group.push(partner);
                    next.extend(trend_of(partner));
                }
            }
        }
        group
    }
}

const PERIODS: u32 = 5;
/// A clear majority, so that two regions with similar loads do not trade the home.
const PERCENT_MIN: u64 = 60;
/// Fewer writes in a period are no reason to move.
const WRITES_MIN: u64 = 5;
const BACKOFF: u32 = 4;
const BACKOFF_STEPS_MAX: usize = 3;
/// Six hours by default, so that a home can follow the working day around the world.
const REMEMBERED_WINDOWS: u32 = 72;
const PARTNER_PERIODS: u32 = PERIODS * REMEMBERED_WINDOWS;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{PARTNER_PERIODS, Trend, Verdict, WriteCounts};
    use crate::{Policy, Table};

    fn table(placement: &str) -> Table {
        let dials = [("writers", "home(oslo)"), ("rehome", "auto"), ("placement", placement)];
        let policy = Policy::from_words(dials).expect("valid");
        Table { name: "orders".to_owned(), version: 1, policy, placement_version: 0, target: None }
    }

    fn counts(oslo: u64, rome: u64) -> WriteCounts {
        let by_region = [("oslo".to_owned(), oslo), ("rome".to_owned(), rome)].into();
        WriteCounts { by_region, ..WriteCounts::default() }
    }

    /// The minutes at which the home moves, under a load that is given for each minute.
    fn moves(table: &Table, minutes: u64, load: impl Fn(u64) -> WriteCounts) -> Vec<u64> {
        let (mut trend, mut home, mut left) = (Trend::default(), "oslo".to_owned(), Vec::<(String, u64)>::new());
        for minute in 1..=minutes {
            trend.record(load(minute - 1));
            let ago = |(region, at): &(String, u64)| (region.clone(), Duration::from_mins(minute - at));
            let departures: Vec<_> = left.iter().map(ago).collect();
            if let Verdict::Leads { region, remaining: Duration::ZERO, .. } = trend.verdict(table, &home, &departures) {
                left.push((std::mem::replace(&mut home, region), minute));
                trend = Trend::default();
            }
        }
        left.into_iter().map(|(_, minute)| minute).collect()
    }

    #[test]
    fn the_home_moves_once_another_region_has_had_most_writes_for_five_minutes() {
        assert_eq!(moves(&table("everywhere"), 600, |_| counts(40, 60)), [5]);
    }

    #[test]
    fn bursts_even_loads_and_trickles_move_nothing() {
        let table = table("everywhere");
        assert_eq!(moves(&table, 600, |minute| counts(10, if minute % 5 < 4 { 100_000 } else { 0 })), [0; 0]);
        assert_eq!(moves(&table, 600, |_| counts(41, 59)), [0; 0]);
        assert_eq!(moves(&table, 600, |_| counts(0, 4)), [0; 0]);
    }

    #[test]
    fn the_home_stays_within_the_placement() {
        assert_eq!(moves(&table("[oslo, kyiv]"), 600, |_| counts(0, 100)), [0; 0]);
        let leaving = Table { target: Some(table("[oslo, kyiv]").policy.placement), ..table("[oslo, rome]") };
        assert_eq!(moves(&leaving, 600, |_| counts(0, 100)), [0; 0]);
    }

    #[test]
    fn an_alternating_load_does_not_move_the_home_back_and_forth_but_a_daily_one_is_followed() {
        let every = |length: u64| {
            move |minute: u64| if (minute / length).is_multiple_of(2) { counts(0, 100) } else { counts(100, 0) }
        };
        let table = table("everywhere");
        assert_eq!(moves(&table, 360, every(10)), [5]);
        assert_eq!(moves(&table, 360, every(30)), [5, 50, 80]);
        assert_eq!(moves(&table, 2880, every(720)), [5, 725, 1445, 2165]);
    }

    #[test]
    fn tables_that_share_transactions_form_a_group_until_they_stop_doing_so() {
        let with = |partner: &str| {
            let mut trend = Trend::default();
            trend.record(WriteCounts { partners: [partner.to_owned()].into(), ..counts(0, 100) });
            trend
        };
        let (mut orders, stock) = (with("stock"), with("prices"));
        let trend_of = |name: &str| (name == "stock").then_some(&stock);
        assert_eq!(orders.group("orders", trend_of), ["orders", "stock", "prices"]);
        (0..PARTNER_PERIODS).for_each(|_| orders.record(counts(0, 100)));
        assert_eq!(orders.group("orders", |_| None), ["orders"]);
    }
}
