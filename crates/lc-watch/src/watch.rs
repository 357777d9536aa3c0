//! Alarms over time: a condition becomes one once it has held for a while, and is over once it has been gone for a while.

use std::collections::BTreeMap;

use crate::alarm::{Alarm, News, State};
use crate::rates::Rates;
use crate::reading::Reading;
use crate::rules::{self, Finding};
use crate::success::Success;

/// The alarms of one node.
#[derive(Debug, Default)]
pub struct Watch {
    conditions: BTreeMap<String, Condition>,
    /// Until when alarms are silenced, Unix ms, by id.
    silenced: BTreeMap<String, u64>,
    lately: Success,
    rates: Rates,
}

/// A condition that was found, and perhaps is an alarm already.
#[derive(Debug)]
struct Condition {
    alarm: Alarm,
    seen_ms: u64,
    delay_ms: u64,
    /// The severity and state that were told of last; `None`: nothing was.
    told: Option<(crate::Severity, State)>,
}

impl Watch {
    /// Looks at a new reading; returns the news about alarms that are not silenced.
    pub fn step(&mut self, reading: &Reading) -> Vec<News> {
        let now_ms = reading.now_ms;
        self.lately.note(now_ms, reading.writes, reading.writes_failed);
        self.silenced.retain(|_, until_ms| *until_ms > now_ms);
        self.conditions.values_mut().for_each(|condition| condition.move_back_to(now_ms));
        let lately = self.lately.share(reading.writes, reading.writes_failed);
        let mut found = rules::findings(reading, lately);
        found.extend(self.rates.findings(reading));
        rules::shards::complete(&reading.routing.shards, &mut found);
        for (id, finding) in rules::by_id(found) {
            self.note(now_ms, id, finding);
        }
        let mut news = Vec::new();
        let silenced = &self.silenced;
        self.conditions.retain(|id, condition| {
            let is_over = condition.seen_ms + QUIET_MS <= now_ms;
            let was_told = condition.told.is_some();
            if is_over && was_told && !silenced.contains_key(id) {
                news.push(News::Ends(condition.alarm.clone()));
            }
            !is_over
        });
        for (id, condition) in &mut self.conditions {
            let now = (condition.alarm.severity, condition.alarm.state);
            if condition.is_alarm() && condition.told != Some(now) && !silenced.contains_key(id) {
                condition.told = Some(now);
                news.push(News::Begins(condition.alarm.clone()));
            }
        }
        news
    }

    fn note(&mut self, now_ms: u64, id: String, finding: Finding) {
        let Finding { kind, severity, state, subject, text, action, delay_ms } = finding;
        let known = self.conditions.get(&id);
        let since_ms = known.map_or(now_ms, |condition| condition.alarm.since_ms);
        let told = known.and_then(|condition| condition.told);
        let alarm =
            Alarm { id: id.clone(), kind, severity, state, subject, since_ms, text, action, silenced_until_ms: None };
        self.conditions.insert(id, Condition { alarm, seen_ms: now_ms, delay_ms, told });
    }

    /// All alarms, the gravest first, silenced ones last.
    pub fn alarms(&self) -> Vec<Alarm> {
        let shown = self.conditions.iter().filter(|(_, condition)| condition.is_alarm());
        let mut alarms: Vec<Alarm> = shown
            .map(|(id, condition)| Alarm {
                silenced_until_ms: self.silenced.get(id).copied(),
                ..condition.alarm.clone()
            })
            .collect();
        alarms.sort_by_key(|alarm| {
            (alarm.silenced_until_ms.is_some(), std::cmp::Reverse(alarm.severity), alarm.since_ms)
        });
        alarms
    }

    /// Goes on with the alarms that an earlier process had told of: one that is still there began when it began, and one that is gone ends.
    pub fn resume(&mut self, alarms: Vec<Alarm>, now_ms: u64) {
        for alarm in alarms {
            let told = Some((alarm.severity, alarm.state));
            let condition = Condition { alarm, seen_ms: now_ms, delay_ms: 0, told };
            self.conditions.insert(condition.alarm.id.clone(), condition);
        }
    }

    /// Tells nobody of an alarm until then, Unix ms; also one that is not there yet.
    pub fn silence(&mut self, id: &str, until_ms: u64) {
        self.silenced.insert(id.to_owned(), until_ms);
        while self.silenced.len() > SILENCES_MAX {
            self.silenced.pop_first();
        }
    }

    /// Tells of an alarm again; false: it was not silenced.
    pub fn unsilence(&mut self, id: &str) -> bool {
        if let Some(condition) = self.conditions.get_mut(id) {
            condition.told = None;
        }
        self.silenced.remove(id).is_some()
    }

    /// Every silence with its end, Unix ms, to be kept over a restart.
    pub fn silences(&self) -> impl Iterator<Item = (&str, u64)> {
        self.silenced.iter().map(|(id, until_ms)| (id.as_str(), *until_ms))
    }
}

impl Condition {
    /// Follows a clock that was set back. Otherwise the alarm would last until the clock has caught up.
    fn move_back_to(&mut self, now_ms: u64) {
        let waited_ms = self.seen_ms.saturating_sub(self.alarm.since_ms).min(self.delay_ms);
        self.seen_ms = self.seen_ms.min(now_ms);
        self.alarm.since_ms = self.alarm.since_ms.min(self.seen_ms.saturating_sub(waited_ms));
    }

    fn is_alarm(&self) -> bool {
        self.seen_ms.saturating_sub(self.alarm.since_ms) >= self.delay_ms
    }
}

/// A condition that comes back sooner is still the same.
const QUIET_MS: u64 = 10_000;
/// More than there are regions, tables and files in a large cluster.
const SILENCES_MAX: usize = 1000;

#[cfg(test)]
mod tests {
    use super::Watch;
    use crate::alarm::{News, Severity};
    use crate::reading::{Peer, Reading};

    fn reading(second: u64, is_up: bool) -> Reading {
        let lag_ms = Some(if is_up { 100 } else { 1000 });
        let peer = Peer { node: 2, region: "oslo".to_owned(), is_up, lag_ms, ..Peer::default() };
        Reading {
            now_ms: second * 1000,
            peers: vec![peer],
            has_leader: true,
            disk_free_bytes: Some(1 << 40),
            ..Reading::default()
        }
    }

    /// The seconds at which something was told, while the region is away as `is_away` says.
    fn events_during(watch: &mut Watch, seconds: std::ops::Range<u64>, is_away: impl Fn(u64) -> bool) -> Vec<String> {
        let mut told = Vec::new();
        for second in seconds {
            for news in watch.step(&reading(second, !is_away(second))) {
                let word = if matches!(news, News::Begins(_)) { "begins" } else { "ends" };
                told.push(format!("{second} {} {word}", news.alarm().id));
            }
        }
        told
    }

    #[test]
    fn a_region_is_lost_after_five_seconds_and_back_after_ten() {
        let told = events_during(&mut Watch::default(), 0..60, |second| (10..30).contains(&second));
        assert_eq!(told, ["15 region-lost:oslo begins", "39 region-lost:oslo ends"]);
    }

    #[test]
    fn the_outage_of_a_region_begins_with_its_last_message() {
        let mut watch = Watch::default();
        let has_news = |second: &u64| {
            // The link times out after four seconds.
            let mut reading = reading(*second, *second < 4);
            reading.peers[0].silent_ms = Some(second * 1000);
            !watch.step(&reading).is_empty()
        };
        assert_eq!((0..20).filter(has_news).collect::<Vec<u64>>(), [5]);
    }

    #[test]
    fn a_link_that_flaps_is_one_alarm() {
        let told = events_during(&mut Watch::default(), 0..100, |second| (10..60).contains(&second) && second % 4 != 0);
        assert_eq!(told, ["15 region-lost:oslo begins", "69 region-lost:oslo ends"]);
        assert_eq!(events_during(&mut Watch::default(), 0..60, |second| second == 20), [""; 0]);
    }

    #[test]
    fn an_alarm_from_a_clock_that_was_ahead_gets_a_past_start_and_ends() {
        let mut watch = Watch::default();
        events_during(&mut watch, 9000..9030, |_| true);
        assert_eq!(events_during(&mut watch, 100..101, |_| false), [""; 0]);
        assert!(watch.alarms()[0].since_ms <= 100_000);
        assert_eq!(events_during(&mut watch, 101..120, |_| false), ["110 region-lost:oslo ends"]);
    }

    #[test]
    fn alarms_outlive_a_restart() {
        for (comes_back, told) in [(false, vec![]), (true, vec!["50 region-lost:oslo ends".to_owned()])] {
            let mut watch = Watch::default();
            events_during(&mut watch, 0..30, |second| second >= 10);
            let mut again = Watch::default();
            again.resume(watch.alarms(), 40_000);
            assert_eq!(events_during(&mut again, 40..60, |_| !comes_back), told);
            assert!(comes_back || again.alarms()[0].since_ms == 10_000, "{:?}", again.alarms());
        }
    }

    #[test]
    fn a_silenced_alarm_is_shown_and_not_told_of_until_its_time_is_over() {
        let mut watch = Watch::default();
        watch.silence("region-lost:oslo", 30_000);
        assert_eq!(events_during(&mut watch, 10..30, |_| true), [""; 0]);
        let alarms = watch.alarms();
        assert_eq!((alarms.len(), alarms[0].silenced_until_ms), (1, Some(30_000)));
        assert_eq!(alarms[0].severity, Severity::Critical);
        assert_eq!(events_during(&mut watch, 30..40, |_| true), ["30 region-lost:oslo begins"]);
        watch.silence("region-lost:oslo", 1_000_000);
        assert!(watch.unsilence("region-lost:oslo") && !watch.unsilence("region-lost:oslo"));
        assert_eq!(events_during(&mut watch, 40..42, |_| true), ["40 region-lost:oslo begins"]);
    }
}
