//! The options and the output formats of `EXPLAIN`.

use std::time::Duration;

use lc_sql_syntax::ast::NamedOption;
use lc_sql_types::{Error, Result, Type, bail, error};
use serde_json::{Map, Value as Json, json};

use super::describe::{Entry, describe};
use super::route::{Distance, is_forwarded};
use crate::exec::{Cursor, Machine};
use crate::plan::Program;
use crate::state::ResultColumn;

/// Keeps the text of a very deep plan from growing quadratically.
const INDENT_MAX: usize = 600;

pub(super) struct Explain {
    pub analyze: bool,
    pub timing: bool,
    verbose: bool,
    costs: bool,
    summary: bool,
    json: bool,
}

fn milliseconds(time: Duration, runs: u64) -> f64 {
    (time.as_micros() as f64 / runs.max(1) as f64).round() / 1000.0
}

impl Explain {
    pub fn new(options: &[NamedOption]) -> Result<Explain> {
        let mut json = false;
        for option @ NamedOption { name, value, pos, .. } in options {
            match (name.as_str(), value.as_deref().map(str::to_ascii_lowercase).as_deref()) {
                ("format", Some(format @ ("text" | "json"))) => json = format == "json",
                ("format", Some("xml" | "yaml")) => return Err(Error::unsupported("EXPLAIN in XML or YAML").at(pos.0)),
                ("format", _) => {
                    return Err(
                        error!(INVALID_PARAMETER_VALUE, "unrecognized value for EXPLAIN option \"format\"").at(pos.0)
                    );
                }
                // PostgreSQL leaves out counters that are zero and settings that are unchanged, as all are here.
                ("analyze" | "verbose" | "costs" | "timing" | "summary" | "buffers" | "wal" | "settings", _) => {
                    option.as_bool().ok_or_else(|| error!(SYNTAX_ERROR, "{name} requires a Boolean value"))?;
                }
                _ => return Err(error!(SYNTAX_ERROR, "unrecognized EXPLAIN option \"{name}\"").at(pos.0)),
            }
        }
        let flag = |name: &str, default| {
            options.iter().rfind(|option| option.name == name).and_then(NamedOption::as_bool).unwrap_or(default)
        };
        let analyze = flag("analyze", false);
        if let Some(name) = ["timing", "wal"].iter().find(|name| !analyze && flag(name, false)) {
            bail!(INVALID_PARAMETER_VALUE, "EXPLAIN option {} requires ANALYZE", name.to_uppercase());
        }
        Ok(Explain {
            analyze,
            timing: flag("timing", analyze),
            verbose: flag("verbose", false),
            costs: flag("costs", true),
            summary: analyze && flag("summary", true),
            json,
        })
    }

    pub fn column(&self) -> ResultColumn {
        ResultColumn {
            name: "QUERY PLAN".to_owned(),
            ty: if self.json { Type::JSON } else { Type::TEXT },
            typmod: -1,
            table: 0,
            attribute: 0,
        }
    }

    /// The statement began at the time `started`, after `earlier_trips` round trips of the session.
    pub fn lines(
        &self,
        program: &Program,
        cursor: &Cursor,
        m: &mut Machine,
        (started, earlier_trips): (Duration, u64),
        expected: Option<Distance>,
    ) -> Result<Vec<String>> {
        let elapsed = self.summary.then(|| milliseconds(m.cx.session.now().saturating_sub(started), 1));
        let mut totals = Vec::new();
        if let Some(Distance { regions, round_trips }) = expected {
            let actual = m.cx.txn.round_trips() - earlier_trips + u64::from(is_forwarded(m.cx)?);
            totals.extend([("Regions", json!(regions.join(", "))), ("Round Trips", json!(round_trips))]);
            totals.extend(self.analyze.then(|| ("Actual Round Trips", json!(actual))));
        }
        let root = describe(program, cursor, m, self.verbose)?;
        if self.json {
            let mut document = json!([{ "Plan": self.object(root) }]);
            elapsed.iter().for_each(|elapsed| document[0]["Execution Time"] = json!(elapsed));
            totals.into_iter().for_each(|(name, value)| document[0][name] = value);
            return Ok(vec![document.to_string()]);
        }
        let mut lines = Vec::new();
        self.text(&root, 0, &mut lines);
        let text = |value: &Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        lines.extend(totals.iter().map(|(name, value)| format!("{name}: {}", text(value))));
        lines.extend(elapsed.map(|elapsed| format!("Execution Time: {elapsed:.3} ms")));
        Ok(lines)
    }

    fn text(&self, entry: &Entry, mut indent: usize, lines: &mut Vec<String>) {
        if let Some(name) = &entry.subplan {
            lines.push(format!("{:indent$}{name}", ""));
            indent += 2;
        }
        let mut line = format!("{:indent$}{}{}", "", if indent == 0 { "" } else { "->  " }, entry.title);
        if self.costs {
            line += &format!("  (cost=0.00..{:.2} rows={:.0} width=0)", entry.estimate.cost, entry.estimate.rows);
        }
        match entry.cursor.filter(|cursor| cursor.runs > 0 || cursor.inputs.iter().any(|input| input.runs > 0)) {
            Some(&Cursor { runs, rows, times, .. }) => {
                let [first, total] = times.map(|time| milliseconds(time, runs));
                let time = if self.timing { format!("time={first:.3}..{total:.3} ") } else { String::new() };
                line += &format!(" (actual {time}rows={:.0} loops={runs})", rows as f64 / runs.max(1) as f64);
            }
            None if self.analyze => line += " (never executed)",
            None => {}
        }
        lines.push(line);
        indent = if indent == 0 { 2 } else { (indent + 6).min(INDENT_MAX) };
        lines.extend(entry.details.iter().map(|(name, items)| format!("{:indent$}{name}: {}", "", items.join(", "))));
        lines.extend(entry.rejected().map(|rows| format!("{:indent$}Rows Removed by Filter: {rows}", "")));
        entry.children.iter().for_each(|child| self.text(child, indent, lines));
    }

    fn object(&self, entry: Entry) -> Json {
        let mut fields: Vec<_> = entry.identity.iter().map(|(name, value)| (*name, json!(value))).collect();
        fields.extend(entry.rejected().map(|rows| ("Rows Removed by Filter", json!(rows))));
        fields.extend(entry.subplan.map(|name| ("Subplan Name", json!(name))));
        if self.costs {
            let (cost, rows) = ((entry.estimate.cost * 100.0).round() / 100.0, entry.estimate.rows.round() as u64);
            fields.extend([
                ("Startup Cost", json!(0.0)),
                ("Total Cost", json!(cost)),
                ("Plan Rows", json!(rows)),
                ("Plan Width", json!(0)),
            ]);
        }
        let (runs, rows, times) =
            entry.cursor.map(|cursor| (cursor.runs, cursor.rows, cursor.times)).unwrap_or_default();
        if self.analyze {
            fields.extend([("Actual Rows", json!((rows + runs / 2) / runs.max(1))), ("Actual Loops", json!(runs))]);
        }
        if self.timing {
            fields.extend(
                ["Actual Startup Time", "Actual Total Time"]
                    .into_iter()
                    .zip(times.map(|time| json!(milliseconds(time, runs)))),
            );
        }
        for (name, items) in entry.details {
            fields.push((
                name,
                if name.ends_with("Key") || name == "Output" { json!(items) } else { json!(items.join(", ")) },
            ));
        }
        if !entry.children.is_empty() {
            fields.push(("Plans", entry.children.into_iter().map(|child| self.object(child)).collect()));
        }
        fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect::<Map<_, _>>().into()
    }
}
