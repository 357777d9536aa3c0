//! One table for people: a summary, its dials, and all their guarantees, costs and limits.

use std::fmt::Write;

use serde_json::{Map, Value};

use super::dials::{BOUNDS, DIALS, OPTIONAL, named, of_answer};
use super::{merge_function, summary, temporary};
use crate::commands::status::{bytes, duration};
use crate::output::shown::{UNKNOWN, label, printable, shown};
use crate::output::text_table::TextTable;

/// The page. Members of the explanation that this program does not know are shown at the end under their own names, so that those of
/// a newer node are not lost.
pub fn text(table: &Value, bold: bool) -> String {
    let mut page = Page { text: String::new(), bold };
    page.heading(&title(table));
    if page.summary(table) {
        page.text.push('\n');
        page.heading("Dials");
    }
    let dials = of_answer(table);
    // The primary of a database orders all writes, so nothing is merged.
    let applies = |name: &str| super::database_of(table).is_none() || name != "merge" && !name.starts_with("ledger");
    let dialled =
        DIALS.into_iter().chain(OPTIONAL).chain(BOUNDS).filter(|name| !dials[name].is_null() && applies(name));
    let facts = dialled.map(|name| (spoken(name), dial(name, &dials[name])));
    let rehoming = table.get("rehoming").map(|trend| ("write trend".to_owned(), shown(trend)));
    page.facts(1, &facts.chain(rehoming).chain(moving(table)).collect::<Vec<_>>());
    if let Some(source) = merge_function::source(&dials["merge"]) {
        page.text.push('\n');
        page.heading("Merge function");
        page.text.push_str(&merge_function::listing(source));
    }
    for (name, heading) in SECTIONS {
        if let Some(value) = table.get(name) {
            page.text.push('\n');
            page.heading(heading);
            page.value(1, &for_people(value));
        }
    }
    page.text
}

/// The page's first part, for a table that has just been changed.
pub fn summary(table: &Value) -> String {
    let mut page = Page { text: String::new(), bold: false };
    page.summary(table);
    page.text
}

/// A dial's value, with its unit where the number alone would be hard to read.
fn dial(name: &str, value: &Value) -> String {
    match (name, value.as_u64()) {
        ("ledger_bytes_max", Some(_)) => bytes(value),
        ("ledger_age_max_s", Some(seconds)) if seconds.is_multiple_of(DAY_S) => format!("{} days", seconds / DAY_S),
        ("ledger_age_max_s", Some(_)) => duration(value),
        ("ack_timeout_ms" | "wait_ms", Some(ms)) => format!("{ms} ms"),
        _ => merge_function::brief(value),
    }
}

/// Properties of the table that may surprise its user.
fn warnings(table: &Value) -> Vec<String> {
    let warnings = table["explanation"]["warnings"].as_array().map(Vec::as_slice).unwrap_or_default();
    temporary::sentences(table).into_iter().chain(warnings.iter().map(shown)).collect()
}

/// A section without members that only programs need, because another one says the same in words.
fn for_people(value: &Value) -> Value {
    let mut value = value.clone();
    let Some(members) = value.as_object_mut() else { return value };
    // These are shown further up.
    members.remove("warnings");
    if let (Some(words), Some(class)) = (members.remove("pacelc_words"), members.get_mut("pacelc")) {
        *class = format!("{}: {}", shown(class), shown(&words)).into();
    }
    if members.contains_key("rpo") {
        members.retain(|name, _| !matches!(name.as_str(), "rpo_writes" | "rpo_ms"));
    }
    let is_least = members.remove("unheld_at_least") == Some(Value::Bool(true));
    match members.get_mut("unheld_writes") {
        Some(count) if count.as_u64() == Some(0) => drop(members.remove("unheld_ms")),
        Some(count) if is_least => *count = format!("at least {}", shown(count)).into(),
        _ => {}
    }
    value
}

/// The regions that are receiving the table's records, and those that will remove theirs afterwards.
fn moving(table: &Value) -> impl Iterator<Item = (String, String)> {
    let about = |name: &str, words: &str| Some((name.to_owned(), format!("{} ({words})", named(table, name)?)));
    let arriving = about("arriving", "records are being copied; joins the placement when the copy is complete");
    arriving.into_iter().chain(about("leaving", "removes its copies when the new regions have the records"))
}

fn title(table: &Value) -> String {
    let mut title = shown(&table["name"]);
    for (name, what) in [("version", "version"), ("preset", "preset")] {
        if !table[name].is_null() {
            let _ = write!(title, ", {what} {}", shown(&table[name]));
        }
    }
    title
}

struct Page {
    text: String,
    bold: bool,
}

impl Page {
    /// The most important of it in sentences. Returns false if the node did not tell enough for any.
    fn summary(&mut self, table: &Value) -> bool {
        let short = summary::sentences(table);
        let short: Vec<_> = short.into_iter().map(|(name, text)| (name.to_owned(), text)).collect();
        if !short.is_empty() {
            self.facts(1, &short);
            warnings(table).iter().for_each(|warning| self.line(1, &format!("warning: {warning}")));
        }
        !short.is_empty()
    }

    fn heading(&mut self, heading: &str) {
        // Writing to a String cannot fail.
        let _ = match self.bold {
            true => writeln!(self.text, "\x1b[1m{heading}\x1b[0m"),
            false => writeln!(self.text, "{heading}"),
        };
    }

    fn facts(&mut self, depth: usize, facts: &[(String, String)]) {
        let width = facts.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
        for (name, value) in facts {
            self.line(depth, &format!("{name:<width$}  {value}"));
        }
    }

    fn line(&mut self, depth: usize, line: &str) {
        let _ = writeln!(self.text, "{}{}", "  ".repeat(depth), line.trim_end());
    }

    /// Formats any value: text as lines, lists of objects as tables, everything else as names with values.
    fn value(&mut self, depth: usize, value: &Value) {
        match value {
            Value::Object(members) => self.members(depth, members),
            Value::Array(items) if items.is_empty() => self.line(depth, "none"),
            Value::Array(items) if items.iter().all(Value::is_object) => self.table(depth, &rows_of_list(items)),
            Value::Array(items) => items.iter().for_each(|item| self.line(depth, &shown(item))),
            Value::String(text) => text.lines().for_each(|line| self.line(depth, &printable(line))),
            other => self.line(depth, &shown(other)),
        }
    }

    fn members(&mut self, depth: usize, members: &Map<String, Value>) {
        if !members.is_empty() && members.values().all(Value::is_object) {
            return self.table(depth, &rows_of_map(members));
        }
        let mut members: Vec<(&String, &Value)> = members.iter().collect();
        members.sort_by_key(|(name, _)| KNOWN.iter().position(|(known, _)| known == name).unwrap_or(KNOWN.len()));
        let (short, long): (Vec<_>, Vec<_>) = members.into_iter().partition(|(_, value)| is_short(value));
        self.facts(depth, &short.iter().map(|(name, value)| (spoken(name), shown(value))).collect::<Vec<_>>());
        for (name, value) in long {
            self.line(depth, &format!("{}:", spoken(name)));
            self.value(depth + 1, value);
        }
    }

    fn table(&mut self, depth: usize, rows: &[Vec<(String, String)>]) {
        let mut columns: Vec<&str> = Vec::new();
        for (name, _) in rows.iter().flatten() {
            if !columns.contains(&name.as_str()) {
                columns.push(name);
            }
        }
        let mut table = TextTable::new(columns.iter().map(|name| spoken(name)));
        for row in rows {
            let cell = |column: &&str| row.iter().find(|(name, _)| name == column).map(|(_, value)| value.clone());
            table.row(columns.iter().map(|column| cell(column).unwrap_or_else(|| UNKNOWN.to_owned())));
        }
        table.text(false).lines().for_each(|line| self.line(depth, line));
    }
}

fn rows_of_list(items: &[Value]) -> Vec<Vec<(String, String)>> {
    items.iter().filter_map(Value::as_object).map(cells).collect()
}

/// Rows for objects by name. In answers of a node such names are always regions.
fn rows_of_map(members: &Map<String, Value>) -> Vec<Vec<(String, String)>> {
    let row = |(name, value): (&String, &Value)| {
        let first = ("region".to_owned(), printable(name));
        std::iter::once(first).chain(value.as_object().map(cells).unwrap_or_default()).collect()
    };
    members.iter().map(row).collect()
}

/// The cells of a row, with its subject first.
fn cells(members: &Map<String, Value>) -> Vec<(String, String)> {
    let mut cells: Vec<(String, String)> = members.iter().map(|(name, value)| (name.clone(), shown(value))).collect();
    let order = |name: &str| SUBJECTS.iter().position(|subject| *subject == name).unwrap_or(SUBJECTS.len());
    cells.sort_by_key(|(name, _)| order(name));
    cells
}

fn is_short(value: &Value) -> bool {
    match value {
        Value::String(text) => !text.contains('\n'),
        Value::Array(items) => {
            items.is_empty() || (items.iter().all(Value::is_string) && shown(value).len() <= SHORT_CHARS)
        }
        Value::Object(_) => false,
        _ => true,
    }
}

fn spoken(name: &str) -> String {
    KNOWN.iter().find(|(known, _)| *known == name).map_or_else(|| label(name), |(_, spoken)| (*spoken).to_owned())
}

/// Further sections of a node's answer about a table, in this order.
const SECTIONS: [(&str, &str); 2] = [("explanation", "Guarantees"), ("measured", "Measured")];

/// Names of members in reading order, with their headings.
const KNOWN: &[(&str, &str)] = &[
    ("pacelc", "PACELC"),
    ("decides", "writes executed by"),
    ("decider", "writes executed by"),
    ("regions", "regions (N)"),
    ("not_held_in", "not stored in"),
    ("write_acks", "acks per write (W)"),
    ("read_answers", "responses per read (R)"),
    ("overlap", "W + R > N"),
    ("quorum", "W + R > N"),
    ("sees_every_write", "reads see every acknowledged write"),
    ("write_waits", "a write waits for"),
    ("read_waits", "a read waits for"),
    ("failures_write", "region failures that writes tolerate"),
    ("failures_read", "region failures that reads tolerate"),
    ("rpo", "lost if a region fails now"),
    ("rpo_machine", "lost if one machine fails"),
    ("rpo_ms", "lost if a region fails now, ms"),
    ("wan_bytes_per_write", "WAN bytes per write"),
    ("floors", "cross-region latency (at least: the speed of light in fibre)"),
    ("floors_ms", "minimum cross-region latency, ms"),
    ("write_floor_ms", "write, at least ms"),
    ("write_measured_ms", "write, measured ms"),
    ("read_floor_ms", "read, at least ms"),
    ("read_measured_ms", "read, measured ms"),
    ("unheld_writes", "writes not yet replicated to another region"),
    ("unheld_ms", "age of the oldest such write, ms"),
    ("entry_bytes", "bytes per write to each other region"),
    ("heartbeat_ms", "heartbeat interval between regions, ms"),
    ("locked_keys", "keys locked at this node"),
    ("lock_waits", "lock waits at this node since its start"),
    ("lock_wait_ms", "total time of those waits, ms"),
    ("excludes", "excluded"),
    ("ledger_bytes_max", "ledger size"),
    ("ledger_age_max_s", "ledger age"),
    ("ack_timeout_ms", "ack timeout"),
    ("wait_ms", "read wait"),
];
/// Columns that come first in a row.
const SUBJECTS: [&str; 4] = ["region", "dial", "setting", "name"];
const DAY_S: u64 = 24 * 60 * 60;
/// A list no longer than this is printed on the same line as its name.
const SHORT_CHARS: usize = 60;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::text;

    #[test]
    fn a_table_is_explained_on_a_page() {
        let table = json!({
            "name": "carts", "version": 4, "preset": "leaderless",
            "policy": { "writers": "any", "ack": "regions(2)", "merge": "siblings", "placement": "everywhere",
                        "read": "quorum(2)", "ack_timeout_ms": 2000 },
            "explanation": {
                "excludes": [
                    { "dial": "writers", "setting": "any", "excludes": "one order of all writes" },
                    { "dial": "ack", "setting": "regions(2)", "excludes": "writing while cut off from every other region" },
                ],
                "floors": { "us-east": { "read_floor_ms": 82.0, "write_floor_ms": 82.0 }, "tokyo": { "read_floor_ms": 154.5 } },
                "pacelc": "PC/EC",
                "decides": "the receiving region",
                "rpo": "nothing that was acknowledged",
                "warnings": ["nobody said where tokyo stands"],
                "wan_bytes_per_write": 212,
                "newer": "a fact of tomorrow",
            },
            "measured": null,
        });
        let expected = "\
carts, version 4, preset leaderless
  concurrent writes  are all kept as siblings until a write resolves them
  warning: nobody said where tokyo stands

Dials
  writers      any
  ack          regions(2)
  merge        siblings
  placement    everywhere
  read         quorum(2)
  ack timeout  2000 ms

Guarantees
  PACELC                      PC/EC
  writes executed by          the receiving region
  lost if a region fails now  nothing that was acknowledged
  WAN bytes per write         212
  newer                       a fact of tomorrow
  cross-region latency (at least: the speed of light in fibre):
    region   read, at least ms  write, at least ms
    tokyo                154.5  unknown
    us-east                 82  82
  excluded:
    dial     setting     excluded
    writers  any         one order of all writes
    ack      regions(2)  writing while cut off from every other region

Measured
  unknown
";
        assert_eq!(text(&table, false), expected);
    }

    #[test]
    fn what_programs_need_is_told_in_words_or_left_out() {
        let table = |measured: serde_json::Value| {
            let told = json!({ "pacelc": "PA/EL", "pacelc_words": "takes writes while cut off", "sees_every_write": false,
                               "rpo": "nothing at this moment", "rpo_writes": 0, "rpo_ms": 0 });
            text(&json!({ "name": "carts", "policy": {}, "explanation": told, "measured": measured }), false)
        };
        let quiet = json!({ "unheld_writes": 0, "unheld_ms": null, "unheld_at_least": false, "entry_bytes": 91 });
        let expected = "\
carts

Guarantees
  PACELC                              PA/EL: takes writes while cut off
  reads see every acknowledged write  no
  lost if a region fails now          nothing at this moment

Measured
  writes not yet replicated to another region  0
  bytes per write to each other region         91
";
        assert_eq!(table(quiet), expected);
        let busy = table(json!({ "unheld_writes": 4096, "unheld_ms": 70, "unheld_at_least": true }));
        assert!(busy.ends_with("\n  writes not yet replicated to another region  at least 4096\n  age of the oldest such write, ms             70\n"), "{busy}");
    }

    #[test]
    fn a_table_that_moves_names_who_is_arriving_and_who_is_leaving() {
        let table = json!({
            "name": "carts", "version": 4, "policy": { "ack": "local", "placement": ["eu-west", "us-east"] },
            "target": ["eu-west", "tokyo"], "arriving": ["tokyo"], "leaving": ["us-east"],
        });
        let expected = "\
carts, version 4
  ack        local
  placement  eu-west, us-east
  arriving   tokyo (records are being copied; joins the placement when the copy is complete)
  leaving    us-east (removes its copies when the new regions have the records)
";
        assert_eq!(text(&table, false), expected);
        let still =
            json!({ "name": "carts", "policy": { "ack": "local" }, "arriving": [], "leaving": [], "target": null });
        assert_eq!(text(&still, false), "carts\n  ack  local\n");
    }

    #[test]
    fn bold_is_only_for_headings_and_only_if_asked() {
        let table = json!({ "name": "carts\u{1b}[31m", "policy": { "ack": "local" }, "explanation": "one\ntwo" });
        assert_eq!(text(&table, false), "carts\u{fffd}[31m\n  ack  local\n\nGuarantees\n  one\n  two\n");
        let bold = text(&table, true);
        assert_eq!(bold.matches("\x1b[1m").count(), 2);
    }
}
