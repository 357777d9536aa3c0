//! The body of a notification, in each format.

use lc_watch::{Alarm, News, Severity};
use serde_json::{Value, json};

use crate::output::utc::utc;
use crate::server::config::Format;

/// The node that sends notifications.
#[derive(Clone, Debug)]
pub struct Sender {
    pub cluster: String,
    pub region: String,
    pub node: u16,
}

impl Sender {
    pub fn of(config: &lc_node::Config) -> Sender {
        Sender { cluster: config.cluster.clone(), region: config.region.clone(), node: config.node_id }
    }

    fn shown(&self) -> String {
        format!("{} of {}, node {}", self.region, self.cluster, self.node)
    }
}

/// Alertmanager ends an alert that is not sent again. This interval allows for four failed repetitions.
pub const ALERTMANAGER_REPEAT_MS: u64 = 60_000;
const ALERTMANAGER_EXPIRY_MS: u64 = 5 * ALERTMANAGER_REPEAT_MS;

pub fn body(format: &Format, sender: &Sender, news: &News, now_ms: u64) -> Value {
    let (alarm, is_resolved) = (news.alarm(), matches!(news, News::Ends(_)));
    match format {
        Format::Json => json!({
            "text": format!("{}{} ({})", if is_resolved { "resolved: " } else { "" }, alarm.text, sender.shown()),
            "cluster": sender.cluster,
            "region": sender.region,
            "node": sender.node,
            "event": if is_resolved { "ends" } else { "begins" },
            "alarm": alarm,
        }),
        Format::Slack => slack(sender, alarm, is_resolved),
        Format::Alertmanager => alertmanager(sender, alarm, is_resolved, now_ms),
        Format::PagerDuty { routing_key } => pagerduty(routing_key, sender, alarm, is_resolved),
    }
}

fn slack(sender: &Sender, alarm: &Alarm, is_resolved: bool) -> Value {
    let (id, from) = (&alarm.id, sender.shown());
    let text = match is_resolved {
        true => format!("*RESOLVED* `{id}` ({from})\n{}", alarm.text),
        false => {
            format!("*{}* `{id}` ({from})\n{}\n{}", alarm.severity.name().to_uppercase(), alarm.text, alarm.action)
        }
    };
    // Slack reads text in angle brackets as a link or a mention.
    json!({ "text": text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;") })
}

/// The labels identify an alert, so each severity is an alert of its own. The alarm's end resolves both.
fn alertmanager(sender: &Sender, alarm: &Alarm, is_resolved: bool, now_ms: u64) -> Value {
    let words = alarm.kind.name().split('-').map(|word| word[..1].to_uppercase() + &word[1..]);
    let name = format!("Lightcone{}", words.collect::<String>());
    let ends_ms = now_ms.max(alarm.since_ms) + if is_resolved { 0 } else { ALERTMANAGER_EXPIRY_MS };
    let alert = |severity: Severity| {
        json!({
            "labels": {
                "alertname": name,
                "alarm": alarm.id,
                "severity": severity.name(),
                "cluster": sender.cluster,
                "region": sender.region,
                "node": sender.node.to_string(),
            },
            "annotations": { "summary": alarm.text, "description": alarm.action },
            "startsAt": rfc3339(alarm.since_ms),
            "endsAt": rfc3339(ends_ms),
        })
    };
    let severities = [Severity::Warning, Severity::Critical].into_iter();
    severities.filter(|severity| is_resolved || *severity == alarm.severity).map(alert).collect()
}

/// The key names the node, because one node's alarm can end while another node still has it.
fn pagerduty(routing_key: &str, sender: &Sender, alarm: &Alarm, is_resolved: bool) -> Value {
    let dedup_key = cut(&format!("lightcone/{}/{}/{}", sender.cluster, sender.node, alarm.id), DEDUP_KEY_BYTES_MAX);
    if is_resolved {
        return json!({ "routing_key": routing_key, "event_action": "resolve", "dedup_key": dedup_key });
    }
    json!({
        "routing_key": routing_key,
        "event_action": "trigger",
        "dedup_key": dedup_key,
        "client": "Lightcone",
        "payload": {
            "summary": cut(&format!("{} ({})", alarm.text, sender.shown()), SUMMARY_BYTES_MAX),
            "source": format!("node-{}.{}.{}", sender.node, sender.region, sender.cluster),
            "severity": alarm.severity.name(),
            "timestamp": rfc3339(alarm.since_ms),
            "group": sender.cluster,
            "class": alarm.kind.name(),
            "custom_details": alarm,
        },
    })
}

fn cut(text: &str, bytes_max: usize) -> String {
    text.char_indices().take_while(|(at, letter)| at + letter.len_utf8() <= bytes_max).map(|(_, it)| it).collect()
}

fn rfc3339(ms: u64) -> String {
    format!("{}Z", utc(ms).replace(' ', "T"))
}

/// PagerDuty's limits.
const DEDUP_KEY_BYTES_MAX: usize = 255;
const SUMMARY_BYTES_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use lc_watch::{Alarm, Kind, News, Severity, State};
    use serde_json::{Value, json};

    use super::{Format, Sender, body};

    /// The bodies for the beginning and the end of an alarm.
    fn bodies(format: &Format, text: &str) -> [Value; 2] {
        let alarm = Alarm {
            id: "region-lost:rome".to_owned(),
            kind: Kind::RegionLost,
            severity: Severity::Critical,
            state: State::Firing,
            subject: "rome".to_owned(),
            since_ms: 1_000_000_000_000,
            text: text.to_owned(),
            action: "look".to_owned(),
            silenced_until_ms: None,
        };
        let sender = Sender { cluster: "shop".to_owned(), region: "oslo".to_owned(), node: 1 };
        [News::Begins(alarm.clone()), News::Ends(alarm)].map(|news| body(format, &sender, &news, 1_000_000_005_000))
    }

    #[test]
    fn a_slack_message_cannot_mention_anybody() {
        let [begins, ends] = bodies(&Format::Slack, "<!channel> & co");
        let text = "*CRITICAL* `region-lost:rome` (oslo of shop, node 1)\n&lt;!channel&gt; &amp; co\nlook";
        assert_eq!(begins, json!({ "text": text }));
        assert!(ends["text"].as_str().is_some_and(|text| text.starts_with("*RESOLVED* ")));
    }

    #[test]
    fn an_alertmanager_alert_expires_unless_repeated_and_its_end_has_the_same_labels() {
        let [begins, ends] = bodies(&Format::Alertmanager, "gone");
        assert_eq!(begins[0]["labels"]["alertname"], "LightconeRegionLost");
        assert_eq!(begins[0]["startsAt"], "2001-09-09T01:46:40.000Z");
        assert_eq!(begins[0]["endsAt"], "2001-09-09T01:51:45.000Z");
        assert_eq!(
            (&ends[1]["labels"], &ends[1]["endsAt"]),
            (&begins[0]["labels"], &json!("2001-09-09T01:46:45.000Z"))
        );
    }

    #[test]
    fn a_pagerduty_event_has_a_short_summary_and_is_resolved_by_its_key() {
        let [begins, ends] = bodies(&Format::PagerDuty { routing_key: "key".to_owned() }, &"€".repeat(400));
        assert_eq!(begins["payload"]["summary"].as_str().map(str::len), Some(1023));
        let key = "lightcone/shop/1/region-lost:rome";
        assert_eq!((&begins["dedup_key"], &begins["event_action"]), (&json!(key), &json!("trigger")));
        assert_eq!(ends, json!({ "routing_key": "key", "event_action": "resolve", "dedup_key": key }));
    }
}
