//! Sentences about a table's temporary primaries.

use serde_json::Value;

use crate::output::shown::shown;

/// One sentence for each temporary primary in a node's answer about a table.
pub fn sentences(table: &Value) -> Vec<String> {
    let sentence = |it: &Value| {
        let next = match it["returns"] == true {
            true => "the table returns once that node is healthy and has caught up".to_owned(),
            false => {
                format!("to fail back: lightcone home move {} --to '{}'", shown(&it["table"]), shown(&it["move_to"]))
            }
        };
        format!("{} is the temporary primary for {}; {next}", node(it, "node", "region"), node(it, "home_node", "home"))
    };
    listed(table, "temporary_primaries").iter().map(sentence).collect()
}

/// One line for each temporary primary that a change has ended.
pub fn ended(answer: &Value) -> String {
    let line = |it: &Value| {
        format!(
            "{} is no longer a temporary primary for the keys of {}\n",
            node(it, "node", "region"),
            shown(&it["home"])
        )
    };
    listed(answer, "ended_temporary_primaries").iter().map(line).collect()
}

fn listed<'a>(answer: &'a Value, name: &str) -> &'a [Value] {
    answer[name].as_array().map(Vec::as_slice).unwrap_or_default()
}

fn node(temporary: &Value, id: &str, region: &str) -> String {
    format!("{} (node {})", shown(&temporary[region]), shown(&temporary[id]))
}
