//! Alarms about how fast a counter grows: refused clients, failed sign-ins, conflicts and lost packets.

use std::collections::{BTreeMap, VecDeque};

use crate::alarm::{Kind, Severity};
use crate::reading::{Peer, Reading};
use crate::rules::Finding;

/// The recent values of the counters.
#[derive(Debug, Default)]
pub(crate) struct Rates {
    refused_clients: Counter,
    failed_sign_ins: Counter,
    conflicts: BTreeMap<String, Counter>,
    /// Sent and lost packets, by peer.
    packets: BTreeMap<u16, (Counter, Counter)>,
}

/// Samples of a counter: time in ms, and value.
#[derive(Debug, Default)]
struct Counter(VecDeque<(u64, u64)>);

impl Counter {
    /// Adds a sample, and returns the counter's increase within the window.
    fn increase(&mut self, now_ms: u64, value: u64, window_ms: u64) -> u64 {
        // Samples from the future are left from a clock that was set back.
        self.0.retain(|&(at_ms, _)| at_ms < now_ms && now_ms - at_ms <= window_ms);
        self.0.push_back((now_ms, value));
        value.saturating_sub(self.0[0].1)
    }
}

impl Rates {
    /// Records a reading, and returns the rates that are too high.
    pub(crate) fn findings(&mut self, reading: &Reading) -> Vec<Finding> {
        self.conflicts.retain(|table, _| reading.conflicts_by_table.contains_key(table));
        self.packets.retain(|node, _| reading.peers.iter().any(|peer| peer.node == *node && peer.is_up));
        let mut found: Vec<Finding> = self.refused_clients(reading).into_iter().collect();
        found.extend(self.failed_sign_ins(reading));
        for (table, total) in &reading.conflicts_by_table {
            found.extend(self.conflicts(reading, table, *total));
        }
        for peer in reading.peers.iter().filter(|peer| peer.is_up) {
            found.extend(self.packet_loss(reading, peer));
        }
        found
    }

    fn refused_clients(&mut self, reading: &Reading) -> Option<Finding> {
        let refused = self.refused_clients.increase(reading.now_ms, reading.clients_refused, MINUTE_MS);
        (refused > 0).then(|| {
            let text = format!("the connection limit is reached: {refused} refused in the last minute");
            let action = "find leaked connections with CLIENT LIST, or raise resp.clients_max and the open file limit";
            Finding::new(Kind::Clients, Severity::Critical, "", text, action)
        })
    }

    fn failed_sign_ins(&mut self, reading: &Reading) -> Option<Finding> {
        let failed = self.failed_sign_ins.increase(reading.now_ms, reading.sign_ins_failed, MINUTE_MS);
        (failed >= SIGN_INS_PER_MINUTE).then(|| {
            let text = format!("{failed} sign-ins failed in the last minute");
            let action = "the node's log names the addresses and users: correct the client's password, or block it";
            Finding::new(Kind::SignIns, Severity::Warning, "", text, action)
        })
    }

    fn conflicts(&mut self, reading: &Reading, table: &str, total: u64) -> Option<Finding> {
        let lost = self.conflicts.entry(table.to_owned()).or_default().increase(reading.now_ms, total, MINUTE_MS);
        let limit = reading.thresholds.conflicts_per_minute;
        (limit > 0 && lost > limit).then(|| {
            let text = format!("table {table}: {lost} writes lost a conflict in the last minute; the limit is {limit}");
            let action = "`lightcone conflicts` lists them; give the table a home or another merge rule: \
                docs/concepts/conflicts.md";
            Finding::new(Kind::Conflicts, Severity::Warning, table, text, action)
        })
    }

    fn packet_loss(&mut self, reading: &Reading, peer: &Peer) -> Option<Finding> {
        let (sent, lost) = self.packets.entry(peer.node).or_default();
        let sent = sent.increase(reading.now_ms, peer.sent_packets, LOSS_WINDOW_MS);
        let lost = lost.increase(reading.now_ms, peer.lost_packets, LOSS_WINDOW_MS);
        let (percent, limit) =
            (100.0 * lost as f64 / sent.max(lost).max(1) as f64, reading.thresholds.packet_loss_percent);
        (limit > 0.0 && lost >= LOST_PACKETS_MIN && percent > limit).then(|| {
            let text = format!("{percent:.1} % of the packets to node {} of {} are lost", peer.node, peer.region);
            let action =
                "check the network path and its UDP rate limits; lost packets delay replication and forwarding";
            let subject = format!("{}/{}", peer.region, peer.node);
            Finding::new(Kind::PacketLoss, Severity::Warning, &subject, text, action).after(LOSS_LASTS_MS)
        })
    }
}

/// More than a person mistypes.
const SIGN_INS_PER_MINUTE: u64 = 10;
const MINUTE_MS: u64 = 60_000;
const LOSS_WINDOW_MS: u64 = 10_000;
/// Longer than the window, so that one burst of losses raises no alarm.
const LOSS_LASTS_MS: u64 = 20_000;
/// An idle link sends so few packets that one or two losses would exceed the limit.
const LOST_PACKETS_MIN: u64 = 3;

#[cfg(test)]
mod tests {
    use crate::{News, Peer, Reading, Thresholds, Watch};

    /// The news of two minutes, in which `fill` sets the counters for each second.
    fn news(thresholds: Thresholds, fill: impl Fn(u64, &mut Reading)) -> Vec<String> {
        let (mut watch, mut lines) = (Watch::default(), Vec::new());
        for second in 0..120 {
            let mut reading = Reading { now_ms: second * 1000, has_leader: true, thresholds, ..Reading::default() };
            fill(second, &mut reading);
            for news in watch.step(&reading) {
                let word = if matches!(news, News::Begins(_)) { "begins" } else { "ends" };
                lines.push(format!("{second} {} {word}", news.alarm().id));
            }
        }
        lines
    }

    const USUAL: Thresholds = Thresholds { conflicts_per_minute: 100, packet_loss_percent: 3.0 };

    #[test]
    fn a_refused_client_is_an_alarm_for_a_minute() {
        let lines = news(USUAL, |second, reading| reading.clients_refused = u64::from(second >= 5));
        assert_eq!(lines, ["5 clients begins", "74 clients ends"]);
    }

    #[test]
    fn guessing_is_an_alarm_and_an_occasional_typo_is_not() {
        assert_eq!(news(USUAL, |second, reading| reading.sign_ins_failed = second / 10), [""; 0]);
        assert_eq!(news(USUAL, |second, reading| reading.sign_ins_failed = second), ["10 sign-ins begins"]);
    }

    #[test]
    fn conflicts_are_judged_by_their_rate_and_not_by_their_total() {
        let with_rate = |thresholds, per_second: u64| {
            news(thresholds, |second, reading| {
                reading.conflicts_by_table.insert("carts".to_owned(), 1_000_000 + second * per_second);
            })
        };
        assert_eq!(with_rate(USUAL, 1), [""; 0]);
        assert_eq!(with_rate(USUAL, 10), ["11 conflicts:carts begins"]);
        assert_eq!(with_rate(Thresholds::default(), 10), [""; 0], "0 turns the alarm off");
    }

    #[test]
    fn steady_packet_loss_is_an_alarm_and_one_burst_is_not() {
        let with_losses = |lost: fn(u64) -> u64| {
            news(USUAL, |second, reading| {
                let link = Peer { node: 2, region: "oslo".into(), is_up: true, lag_ms: Some(1), ..Peer::default() };
                reading.peers.push(Peer { sent_packets: second * 100, lost_packets: lost(second), ..link });
            })
        };
        assert_eq!(with_losses(|second| second * 5), ["21 packet-loss:oslo/2 begins"]);
        assert_eq!(with_losses(|second| second * 2), [""; 0]);
        assert_eq!(with_losses(|second| if second < 30 { 0 } else { 300 }), [""; 0]);
    }
}
