use std::ops::Range;

use super::{Deliveries, Failure, Outbox, RUNNING_MAX};
use crate::{Alarm, Kind, News, Severity, State};

fn alarm(id: &str) -> Alarm {
    Alarm {
        id: id.to_owned(),
        kind: Kind::Disk,
        severity: Severity::Warning,
        state: State::Firing,
        subject: String::new(),
        since_ms: 0,
        text: String::new(),
        action: String::new(),
        silenced_until_ms: None,
    }
}

fn refusal(retry_after_ms: Option<u64>) -> Result<(), Failure> {
    Err(Failure { why: "HTTP status 500".to_owned(), retry_after_ms })
}

/// The attempts in these seconds. The receiver takes the notifications for whose alarm `takes` is true.
fn attempts(outbox: &mut Outbox, seconds: Range<u64>, alarms: &[&Alarm], takes: fn(&str) -> bool) -> Vec<String> {
    let mut lines = Vec::new();
    for second in seconds {
        outbox.update(second * 1000, alarms, None);
        for news in outbox.start_due(second * 1000) {
            let id = &news.alarm().id;
            lines.push(format!("{second} {id} {}", if matches!(news, News::Begins(_)) { "begins" } else { "ends" }));
            outbox.finish(second * 1000, id, if takes(id) { Ok(()) } else { refusal(None) });
        }
    }
    lines
}

#[test]
fn a_rejected_alarm_is_retried_by_itself() {
    let (mut outbox, [a, b]) = (Outbox::default(), ["a", "b"].map(alarm));
    let lines = attempts(&mut outbox, 0..10, &[&a, &b], |id| id == "b");
    assert_eq!(lines, ["0 a begins", "0 b begins", "1 a begins", "3 a begins", "7 a begins"]);
    assert_eq!(attempts(&mut outbox, 10..12, &[&a], |id| id == "b"), ["10 b ends"]);
    assert_eq!((outbox.failure(), outbox.pending()), (Some("HTTP status 500"), 1));
}

#[test]
fn an_alarm_that_ended_during_an_outage_is_delivered_in_order() {
    let mut outbox = Outbox::default();
    attempts(&mut outbox, 0..1, &[&alarm("a")], |_| false);
    assert_eq!(attempts(&mut outbox, 1..9, &[], |_| true), ["1 a begins", "2 a ends"]);
    assert_eq!((outbox.failure(), outbox.counts()), (None, Deliveries { delivered: 2, failed: 1, dropped: 0 }));
}

#[test]
fn a_flapping_alarm_has_a_bounded_queue_while_its_request_hangs() {
    let (mut outbox, a) = (Outbox::default(), alarm("a"));
    outbox.update(0, &[&a], None);
    assert_eq!(outbox.start_due(0).len(), 1);
    for second in 1..100 {
        outbox.update(second * 1000, &[&a][..usize::from(second % 2 == 0)], None);
        assert!(outbox.start_due(second * 1000).is_empty() && outbox.pending() <= 3);
    }
    outbox.finish(100_000, "a", Ok(()));
    assert_eq!(attempts(&mut outbox, 100..110, &[], |_| true), ["100 a begins", "101 a ends"]);
}

#[test]
fn a_higher_severity_is_announced_and_a_new_text_is_not() {
    let (mut outbox, a) = (Outbox::default(), alarm("a"));
    attempts(&mut outbox, 0..1, &[&a], |_| true);
    assert_eq!(attempts(&mut outbox, 1..3, &[&Alarm { text: "worse".into(), ..a.clone() }], |_| true), [""; 0]);
    assert_eq!(attempts(&mut outbox, 3..5, &[&Alarm { severity: Severity::Critical, ..a }], |_| true), ["3 a begins"]);
}

#[test]
fn the_end_of_a_silenced_alarm_is_sent_only_if_its_beginning_was() {
    let mut outbox = Outbox::default();
    attempts(&mut outbox, 0..1, &[&alarm("a")], |_| true);
    let [a, b] = ["a", "b"].map(|id| Alarm { silenced_until_ms: Some(99_000), ..alarm(id) });
    assert_eq!(attempts(&mut outbox, 1..3, &[&a, &b], |_| true), [""; 0]);
    assert_eq!(attempts(&mut outbox, 3..5, &[], |_| true), ["3 a ends"]);
}

#[test]
fn an_active_alarm_is_repeated_if_the_receiver_needs_that() {
    let (mut outbox, a) = (Outbox::default(), alarm("a"));
    let is_sent = |second: &u64| {
        outbox.update(second * 1000, &[&a], Some(60_000));
        let is_due = !outbox.start_due(second * 1000).is_empty();
        is_due && outbox.finish(second * 1000, "a", Ok(())).is_none()
    };
    assert_eq!((0..130).filter(is_sent).collect::<Vec<u64>>(), [0, 60, 120]);
}

#[test]
fn delays_follow_the_receiver_and_ended_alarms_are_given_up_after_a_day() {
    let mut outbox = Outbox::default();
    outbox.update(0, &[&alarm("a")], None);
    for (asked_ms, delay_ms) in [(30_000, 30_000), (u64::MAX, 300_000)] {
        assert_eq!(outbox.finish(0, "a", refusal(Some(asked_ms))), Some(delay_ms));
    }
    outbox.update(1000, &[], None);
    outbox.update(86_402_000, &[], None);
    assert_eq!((outbox.pending(), outbox.counts().dropped), (0, 2));
}

#[test]
fn requests_are_limited_and_critical_alarms_go_first() {
    let mut alarms: Vec<Alarm> = (10..30).map(|number| alarm(&number.to_string())).collect();
    alarms[19].severity = Severity::Critical;
    let mut outbox = Outbox::default();
    outbox.update(0, &alarms.iter().collect::<Vec<_>>(), None);
    let started = outbox.start_due(0);
    assert_eq!((started.len(), started[0].alarm().id.as_str()), (RUNNING_MAX, "29"));
    assert!(outbox.start_due(1000).is_empty());
}
