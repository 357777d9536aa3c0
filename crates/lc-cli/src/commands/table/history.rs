//! The versions of a table's dials, with the changes of each.

use serde_json::Value;

use super::dials::{BOUNDS, DIALS, OPTIONAL, of_answer};
use super::merge_function::brief;
use crate::output::shown::{UNKNOWN, shown};
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

/// A line for each version, the oldest first.
pub fn text(history: &[Value], bold: bool) -> String {
    let mut versions: Vec<&Value> = history.iter().collect();
    versions.sort_by_key(|version| version["version"].as_u64());
    let mut table = TextTable::new(["version", "when (UTC)", "requested at", "change"]);
    let mut before = None;
    for version in versions {
        let when = ["at_ms", "changed_ms"].into_iter().find_map(|name| version[name].as_u64());
        let by = ["by", "region"].into_iter().map(|name| &version[name]).find(|by| !by.is_null());
        table.row([
            shown(&version["version"]),
            when.map_or(UNKNOWN.to_owned(), utc),
            by.map_or("-".to_owned(), shown),
            change(version, before),
        ]);
        before = Some(version);
    }
    table.text(bold)
}

fn change(version: &Value, before: Option<&Value>) -> String {
    if version["dropped"] == true {
        return "dropped".to_owned();
    }
    let now = of_answer(version);
    let Some((last, before)) = before.filter(|before| before["dropped"] != true).map(|last| (last, of_answer(last)))
    else {
        let dials = DIALS.map(|dial| format!("{dial} {}", brief(&now[dial]))).join(", ");
        return std::iter::once(format!("created: {dials}"))
            .chain(moved(version, &Value::Null))
            .collect::<Vec<_>>()
            .join(", ");
    };
    let changed = DIALS.into_iter().chain(BOUNDS).filter(|dial| now[dial] != before[dial]);
    let changed = changed.map(|dial| format!("{dial} {} -> {}", brief(&before[dial]), brief(&now[dial])));
    // A policy leaves these dials out while they have their default.
    let setting =
        |dials: &Value, dial: &str| if dials[dial].is_null() { "default".to_owned() } else { shown(&dials[dial]) };
    let optional = OPTIONAL.into_iter().filter(|dial| now[dial] != before[dial]);
    let optional = optional.map(|dial| format!("{dial} {} -> {}", setting(before, dial), setting(now, dial)));
    let texts: Vec<String> = changed.chain(optional).chain(moved(version, &last["target"])).collect();
    if texts.is_empty() { "nothing".to_owned() } else { texts.join(", ") }
}

/// The change of the table's target in this version, if there is one.
fn moved(version: &Value, before: &Value) -> Option<String> {
    match &version["target"] {
        now if now == before => None,
        // The table has reached its target, which the change of its placement shows.
        Value::Null if of_answer(version)["placement"] == *before => None,
        Value::Null => Some(format!("no longer being copied to {}", shown(before))),
        now => Some(format!("being copied to {}", shown(now))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::text;

    #[test]
    fn a_table_s_way_to_other_regions_is_told_step_by_step() {
        let version = |number: u64, placement: Value, target: Value| {
            let policy =
                json!({ "writers": "any", "ack": "local", "merge": "lww", "placement": placement, "read": "session" });
            json!({ "version": number, "at_ms": 0, "by": "oslo", "policy": policy, "target": target })
        };
        let everywhere = || json!("everywhere");
        let history = [
            version(1, json!(["oslo"]), Value::Null),
            version(2, json!(["oslo"]), everywhere()),
            version(3, json!(["oslo", "rome"]), everywhere()),
            version(4, json!(["oslo", "rome"]), json!(["kyiv", "rome"])),
            version(5, json!(["kyiv", "rome"]), Value::Null),
            version(6, json!(["kyiv", "rome"]), everywhere()),
            version(7, json!(["kyiv", "rome"]), Value::Null),
            version(8, json!(["kyiv", "rome"]), Value::Null),
        ];
        let text = text(&history, false);
        let lines: Vec<&str> =
            text.lines().skip(2).map(|line| line.rsplit("oslo      ").next().expect("a line").trim_start()).collect();
        assert_eq!(
            lines,
            [
                "being copied to everywhere",
                "placement oslo -> oslo, rome",
                "being copied to kyiv, rome",
                "placement oslo, rome -> kyiv, rome",
                "being copied to everywhere",
                "no longer being copied to everywhere",
                "nothing",
            ]
        );
    }

    #[test]
    fn each_version_says_what_it_changed() {
        let policy = |ack: &str, wait_ms: u64| json!({ "writers": "any", "ack": ack, "merge": "lww", "placement": "everywhere", "read": "session", "wait_ms": wait_ms });
        let history = [
            json!({ "version": 3, "at_ms": 1_234_567_890_123_u64, "by": "eu-west", "policy": policy("majority", 500) }),
            json!({ "version": 1, "at_ms": 0, "by": "us-east", "policy": policy("local", 1000) }),
        ];
        let expected = "\
version  when (UTC)               requested at  change
      1  1970-01-01 00:00:00.000  us-east       created: writers any, ack local, merge lww, placement everywhere, read session
      3  2009-02-13 23:31:30.123  eu-west       ack local -> majority, wait_ms 1000 -> 500
";
        assert_eq!(text(&history, false), expected);
    }
}
