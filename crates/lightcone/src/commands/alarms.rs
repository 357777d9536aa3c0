//! `lightcone alarms`: what needs a person, and silencing it.

use serde_json::{Value, json};

use super::status::duration;
use crate::Error;
use crate::cli::{AlarmsAction, AlarmsOptions};
use crate::client::endpoint::NodeDoor;
use crate::client::http::segment;
use crate::output::shown::{printable, shown};
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

/// Lists alarms, or changes whom they are told.
pub async fn run(options: AlarmsOptions) -> Result<(), Error> {
    let door = NodeDoor::open(&options.door)?;
    let (method, path, body) = match options.action.unwrap_or(AlarmsAction::List) {
        AlarmsAction::List => ("GET", "/v1/alarms".to_owned(), None),
        AlarmsAction::Silence { id, for_ms } => {
            ("POST", format!("/v1/alarms/{}/silence", segment(&id)), Some(json!({ "for_ms": for_ms })))
        }
        AlarmsAction::Unsilence { id } => ("DELETE", format!("/v1/alarms/{}/silence", segment(&id)), None),
    };
    let answer = door.ask(method, &path, body.as_ref(), &[]).await?;
    let text = match (options.door.json, method) {
        (true, _) => format!("{}\n", answer.text),
        (false, "GET") => text(&answer.list("alarms")?, terminal::bold()),
        (false, _) => changed(&answer.json()?),
    };
    terminal::print(&text)
}

fn changed(answer: &Value) -> String {
    let id = shown(&answer["id"]);
    match answer["silenced_until_ms"].as_u64() {
        Some(until_ms) => format!("{id} is silenced until {} UTC\n", &utc(until_ms)[..MINUTE]),
        None => format!("{id} is no longer silenced\n"),
    }
}

fn text(alarms: &[Value], bold: bool) -> String {
    if alarms.is_empty() {
        return "no active alarms\n".to_owned();
    }
    let mut table = TextTable::new(["alarm", "severity", "since (UTC)", "description"]);
    for alarm in alarms {
        let how_soon = match (alarm["silenced_until_ms"].as_u64(), alarm["state"].as_str()) {
            (Some(_), _) => "silenced".to_owned(),
            (None, Some("unknown")) => "unknown".to_owned(),
            (None, _) => shown(&alarm["severity"]),
        };
        let since = alarm["since_ms"].as_u64().map_or_else(String::new, |ms| utc(ms)[..MINUTE].to_owned());
        table.row([shown(&alarm["id"]), how_soon, since, printable(&shown(&alarm["text"]))]);
    }
    let mut text = table.text(bold);
    for alarm in alarms.iter().filter(|alarm| alarm["silenced_until_ms"].is_null()) {
        text += &format!("\n{}: {}\n", shown(&alarm["id"]), printable(&shown(&alarm["action"])));
    }
    text
}

/// The length of `2026-12-21 10:15`.
const MINUTE: usize = 16;

/// For the first line of other pages: the gravest alarm, and how many more there are.
pub fn headline(alarms: &Value, now_ms: u64) -> String {
    let told = alarms.as_array().into_iter().flatten().filter(|alarm| alarm["silenced_until_ms"].is_null());
    let told: Vec<&Value> = told.collect();
    let Some(first) = told.first() else { return "no alarms".to_owned() };
    let since = first["since_ms"].as_u64().map_or(0, |ms| now_ms.saturating_sub(ms) / 1000);
    let more = if told.len() > 1 { format!("; {} more: lightcone alarms", told.len() - 1) } else { String::new() };
    let (severity, text) = (shown(&first["severity"]).to_uppercase(), printable(&shown(&first["text"])));
    format!("{severity} for {}: {text}{more}", duration(&json!(since)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{headline, text};

    #[test]
    fn alarms_are_listed_with_the_next_step() {
        let alarms = json!([
            { "id": "region-lost:oslo", "severity": "critical", "state": "firing", "since_ms": 1_766_300_000_000_u64, "text": "oslo is unreachable from this node", "action": "see rpo", "silenced_until_ms": null },
            { "id": "disk", "severity": "warning", "state": "firing", "since_ms": 1_766_300_000_000_u64, "text": "200 MB are free", "action": "make room", "silenced_until_ms": 5 },
        ]);
        let right = "\
alarm             severity  since (UTC)       description
region-lost:oslo  critical  2025-12-21 06:53  oslo is unreachable from this node
disk              silenced  2025-12-21 06:53  200 MB are free

region-lost:oslo: see rpo
";
        assert_eq!(text(alarms.as_array().expect("a list"), false), right);
        assert_eq!(headline(&alarms, 1_766_300_070_000), "CRITICAL for 70 s: oslo is unreachable from this node");
        assert_eq!((text(&[], false).lines().count(), headline(&json!([]), 0).as_str()), (1, "no alarms"));
    }
}
