//! `lightcone alarms`: lists and silences alarms, and tests the webhooks.

use std::path::Path;

use lc_api::alarms::{Alarm, Alarms, Silence, Silenced};
use lc_api::to_json;
use lc_api::webhooks::WebhookTests;
use lc_env::{Clock, RealClock};

use crate::Error;
use crate::cli::{AlarmsAction, AlarmsOptions, EndpointOptions};
use crate::client::endpoint::NodeEndpoint;
use crate::client::http::segment;
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;
use crate::server::{alarms, config, startup};

/// Lists alarms, or changes whether an alarm is silenced.
pub async fn run(options: AlarmsOptions) -> Result<(), Error> {
    let (method, path, body) = match options.action.unwrap_or(AlarmsAction::List) {
        AlarmsAction::Test { config } => return test(&options.endpoint, config.as_deref()).await,
        AlarmsAction::List => ("GET", "/v1/alarms".to_owned(), None),
        AlarmsAction::Silence { id, for_ms } => {
            ("POST", format!("/v1/alarms/{}/silence", segment(&id)), Some(to_json(&Silence { for_ms })))
        }
        AlarmsAction::Unsilence { id } => ("DELETE", format!("/v1/alarms/{}/silence", segment(&id)), None),
    };
    let answer = NodeEndpoint::open(&options.endpoint)?.ask(method, &path, body.as_ref(), &[]).await?;
    let text = match (options.endpoint.json, method) {
        (true, _) => format!("{}\n", answer.text),
        (false, "GET") => text(&answer.parse::<Alarms>()?.alarms, terminal::bold()),
        (false, _) => changed(&answer.parse()?),
    };
    terminal::print(&text)
}

async fn test(options: &EndpointOptions, file: Option<&Path>) -> Result<(), Error> {
    let (tests, json): (WebhookTests, String) = match file {
        Some(file) => {
            let webhooks = startup::webhooks(&config::load(file)?)?;
            let tests = alarms::test_all(&webhooks, RealClock::default().wall_ms()).await;
            let json = to_json(&tests).to_string();
            (tests, json)
        }
        None => {
            let answer = NodeEndpoint::open(options)?.ask("POST", "/v1/webhooks/test", None, &[]).await?;
            (answer.parse()?, answer.text)
        }
    };
    if tests.webhooks.is_empty() {
        return Err(Error::Asked("no webhook is configured; add [[webhooks]] to node.toml and restart".to_owned()));
    }
    let mut table = TextTable::new(["webhook", "format", "result"]);
    for test in &tests.webhooks {
        table.row([test.name.as_str(), &test.format, test.error.as_deref().unwrap_or("delivered")].map(printable));
    }
    terminal::print(&if options.json { format!("{json}\n") } else { table.text(terminal::bold()) })?;
    match tests.webhooks.iter().filter(|test| test.error.is_some()).count() {
        0 => Ok(()),
        failed => Err(Error::Asked(format!("the test failed for {failed} of {} webhooks", tests.webhooks.len()))),
    }
}

fn changed(answer: &Silenced) -> String {
    let id = printable(&answer.id);
    match answer.silenced_until_ms {
        Some(until_ms) => format!("{id} is silenced until {} UTC\n", &utc(until_ms)[..MINUTE]),
        None => format!("{id} is no longer silenced\n"),
    }
}

fn text(alarms: &[Alarm], bold: bool) -> String {
    if alarms.is_empty() {
        return "no active alarms\n".to_owned();
    }
    let mut table = TextTable::new(["alarm", "severity", "since (UTC)", "description"]);
    for alarm in alarms {
        let severity = match (alarm.silenced_until_ms, alarm.state.as_str()) {
            (Some(_), _) => "silenced",
            (None, "unknown") => "unknown",
            (None, _) => &alarm.severity,
        };
        let since = utc(alarm.since_ms)[..MINUTE].to_owned();
        table.row([printable(&alarm.id), printable(severity), since, printable(&alarm.text)]);
    }
    let mut text = table.text(bold);
    for alarm in alarms.iter().filter(|alarm| alarm.silenced_until_ms.is_none()) {
        text += &format!("\n{}: {}\n", printable(&alarm.id), printable(&alarm.action));
    }
    text
}

/// The length of `2026-12-21 10:15`.
const MINUTE: usize = 16;

#[cfg(test)]
mod tests {
    use lc_cli::commands::top::headline;
    use serde_json::json;

    use super::{Alarm, text};

    #[test]
    fn alarms_are_listed_with_the_next_step() {
        let alarms = json!([
            { "id": "region-lost:oslo", "kind": "region-lost", "subject": "oslo", "severity": "critical", "state": "firing", "since_ms": 1_766_300_000_000_u64, "text": "oslo is unreachable from this node", "action": "see rpo", "silenced_until_ms": null },
            { "id": "disk", "kind": "disk", "subject": "", "severity": "warning", "state": "firing", "since_ms": 1_766_300_000_000_u64, "text": "200 MB are free", "action": "free space", "silenced_until_ms": 5 },
        ]);
        let alarms: Vec<Alarm> = serde_json::from_value(alarms).expect("alarms");
        let right = "\
alarm             severity  since (UTC)       description
region-lost:oslo  critical  2025-12-21 06:53  oslo is unreachable from this node
disk              silenced  2025-12-21 06:53  200 MB are free

region-lost:oslo: see rpo
";
        assert_eq!(text(&alarms, false), right);
        assert_eq!(headline(&alarms, 1_766_300_070_000), "CRITICAL for 70 s: oslo is unreachable from this node");
        assert_eq!((text(&[], false).lines().count(), headline(&[], 0).as_str()), (1, "no alarms"));
    }
}
