//! Lists tables or presets, with a line for each.

use serde_json::Value;

use super::dials::{DIALS, of_answer};
use crate::output::shown::{shortened, shown};
use crate::output::text_table::TextTable;

/// All tables with their versions and dials, and then the partitions of SQL databases.
pub fn tables(tables: &[Value], bold: bool) -> String {
    let mut of_keys = TextTable::new(["table", "version"].into_iter().chain(DIALS));
    let mut of_databases = TextTable::new(["table", "database"].into_iter().chain(DATABASE_DIALS));
    for table in tables {
        let name = shown(&table["name"]);
        match super::database_of(table) {
            Some(database) => {
                // A node leaves out `failover` if it is manual.
                let dials = DATABASE_DIALS.map(|dial| of_answer(table).get(dial).map_or("manual".to_owned(), shown));
                of_databases.row([name, database.to_owned()].into_iter().chain(dials))
            }
            None => of_keys.row([name, shown(&table["version"])].into_iter().chain(dials(table))),
        };
    }
    let mut text = of_keys.text(bold);
    if tables.iter().any(|table| super::database_of(table).is_some()) {
        text = format!("{text}\n{}", of_databases.text(bold));
    }
    let notes = tables.iter().flat_map(|table| {
        super::temporary::sentences(table)
            .into_iter()
            .map(|sentence| format!("{}: {sentence}\n", shown(&table["name"])))
    });
    match notes.collect::<String>() {
        notes if notes.is_empty() => text,
        notes => format!("{text}\n{notes}"),
    }
}

/// All presets with their dials, the reasons why some cannot be used at the moment, and the command that prints one as a file.
pub fn presets(presets: &[Value], bold: bool) -> String {
    let mut text = TextTable::new(["preset", "now"].into_iter().chain(DIALS));
    for preset in presets {
        text.row([shown(&preset["name"]), now(preset).to_owned()].into_iter().chain(dials(preset)));
    }
    let mut text = text.text(bold);
    let refused = presets.iter().filter(|preset| preset["refusal"].is_string());
    let refused = refused.map(|preset| format!("{}: {}\n", shown(&preset["name"]), shown(&preset["refusal"])));
    let refused: String = refused.collect();
    if !refused.is_empty() {
        text.push('\n');
        text.push_str(&refused);
    }
    format!("{text}\nTo save a preset as an editable file: lightcone table presets NAME > policy.toml\n")
}

/// Whether a preset can be used at the moment.
fn now(preset: &Value) -> &'static str {
    match (preset["available"].as_bool(), preset["why"].as_str()) {
        (Some(true), _) => "yes",
        (Some(false), Some("not_yet")) => "not yet",
        (Some(false), _) => "refused",
        (None, _) => "-",
    }
}

fn dials(answer: &Value) -> impl Iterator<Item = String> {
    let dials = of_answer(answer);
    DIALS.into_iter().map(|dial| match dials.get(dial) {
        None | Some(Value::Null) => "-".to_owned(),
        Some(value) => shortened(&super::merge_function::brief(value), DIAL_CHARS),
    })
}

/// A primary orders all writes, so nothing is merged.
const DATABASE_DIALS: [&str; 4] = ["writers", "ack", "failover", "placement"];
/// Only merge rules for JSON are longer; `lightcone table show` prints them in full.
const DIAL_CHARS: usize = 32;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{presets, tables};

    #[test]
    fn a_table_is_a_line() {
        let carts = json!({ "name": "carts", "version": 4, "policy": {
            "writers": "any", "ack": "majority", "merge": "json(items: union by sku, qty: max, note: lww)",
            "placement": ["eu-west", "us-east"], "read": "quorum(2)",
        } });
        let default = json!({ "name": "default", "version": 0, "policy": {
            "writers": "any", "ack": "local", "merge": "typed", "placement": "everywhere", "read": "session",
        } });
        let expected = "\
table    version  writers  ack       merge                             placement         read
default        0  any      local     typed                             everywhere        session
carts          4  any      majority  json(items: union by sku, qty...  eu-west, us-east  quorum(2)
";
        assert_eq!(tables(&[default, carts], false), expected);
    }

    #[test]
    fn the_partitions_of_databases_are_listed_apart() {
        let policy = json!({ "writers": "home(oslo)", "ack": "local", "placement": ["oslo"] });
        let listed = tables(&["sql@shop", "sql@shop:2"].map(|name| json!({ "name": name, "policy": policy })), false);
        let lines =
            Vec::from_iter(listed.lines().skip(2).map(|line| Vec::from_iter(line.split_whitespace()).join(" ")));
        assert_eq!(lines[0], "table database writers ack failover placement");
        assert_eq!(lines[1], "sql@shop shop home(oslo) local manual oslo");
        assert_eq!(lines[2], "sql@shop:2 shop home(oslo) local manual oslo");
    }

    #[test]
    fn a_preset_is_a_line_and_what_it_leaves_open_is_a_dash() {
        let text =
            presets(&[json!({ "name": "leaderless", "dials": { "writers": "any", "ack": "regions(2)" } })], false);
        assert!(text.contains("\nleaderless    -  any      regions(2)      -          -     -\n"), "{text}");
    }

    #[test]
    fn a_preset_that_is_refused_now_says_why() {
        let crdt =
            json!({ "name": "crdt", "available": true, "refusal": null, "why": null, "dials": { "ack": "local" } });
        let external = json!({
            "name": "external", "available": false, "why": "not_yet", "dials": { "ack": "majority" },
            "refusal": "writers=consensus: not yet: tables have no consensus groups yet",
        });
        let expected = "\
preset    now      writers  ack       merge  placement  read
crdt      yes            -  local         -          -     -
external  not yet        -  majority      -          -     -

external: writers=consensus: not yet: tables have no consensus groups yet

To save a preset as an editable file: lightcone table presets NAME > policy.toml
";
        assert_eq!(presets(&[crdt, external], false), expected);
    }
}
