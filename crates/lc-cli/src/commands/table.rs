//! `lightcone table`: shows and changes tables and their dials.

mod dials;
mod explanation;
mod history;
mod listing;
mod merge_function;
pub(crate) mod options;
mod preset;
mod summary;
mod temporary;

use std::fmt::Write;

use serde_json::{Value, json};

use self::dials::Policy;
use self::options::{DialOptions, TableAction, TableOptions};
use crate::Error;
use crate::client::endpoint::{Body, NextSteps, NodeEndpoint};
use crate::client::http::segment;
use crate::output::shown::shown;
use crate::output::terminal;

/// Sends the request and prints the answer.
pub async fn run(options: TableOptions) -> Result<(), Error> {
    terminal::print(&said(options, terminal::bold()).await?)
}

async fn said(options: TableOptions, bold: bool) -> Result<String, Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let (body, text) = match options.action {
        TableAction::List => {
            let body = endpoint.ask("GET", "/v1/tables", None, &[]).await?;
            let text = listing::tables(&body.list("tables")?, bold);
            (body, text)
        }
        TableAction::Show { name } => {
            let body = endpoint.ask("GET", &path(&name), None, &[]).await?;
            let text = explanation::text(&body.json()?, bold);
            (body, text)
        }
        TableAction::Create { name, dials, dry_run, collapse } => {
            let mut wish = Policy::of(&dials)?.json();
            wish["name"] = json!(name);
            if collapse {
                wish["collapse"] = json!(true);
            }
            create(&endpoint, &name, &wish, dry_run, bold).await?
        }
        TableAction::Alter { name, dials, dry_run, expect_version, collapse } => {
            let change = Change { name, dials: *dials, expect_version, collapse };
            if dry_run { change.preview(&endpoint, bold).await? } else { change.make(&endpoint).await? }
        }
        TableAction::Drop { name } => {
            let body = endpoint.ask("DELETE", &path(&name), None, &[]).await?;
            let heir = name.split_once(':').map_or("default", |(parent, _)| parent);
            (body, format!("table {name} was dropped; its keys are kept and now belong to '{heir}'\n"))
        }
        TableAction::History { name } => {
            let body = endpoint.ask("GET", &format!("{}/history", path(&name)), None, &[]).await?;
            let text = history::text(&body.list("history")?, bold);
            (body, text)
        }
        TableAction::Presets { name } => {
            let body = endpoint.ask("GET", "/v1/presets", None, &[]).await?;
            let presets = body.list("presets")?;
            let text = match name {
                None => listing::presets(&presets, bold),
                Some(name) => preset::toml(&presets, &name)?,
            };
            (body, text)
        }
    };
    Ok(if options.endpoint.json { format!("{}\n", body.text) } else { body.in_cluster(text) })
}

async fn create(
    endpoint: &NodeEndpoint,
    name: &str,
    wish: &Value,
    dry_run: bool,
    bold: bool,
) -> Result<(Body, String), Error> {
    let path = if dry_run { "/v1/tables?dry_run=true" } else { "/v1/tables" };
    let body = endpoint.ask("POST", path, Some(wish), CREATE_NEXT_STEPS).await?;
    let answer = body.json()?;
    let moved = effect_lines(name, &answer, dry_run);
    let text = match dry_run {
        true => {
            let page = explanation::text(&answer, bold);
            let merges = merge_function::preview(&answer);
            format!("table {name} would be created; nothing was changed\n\n{page}{moved}{merges}")
        }
        false => {
            format!("table {name} was created; `lightcone table show {name}` shows its guarantees and costs\n{moved}")
        }
    };
    Ok((body, text))
}

/// A change of a table's dials.
struct Change {
    name: String,
    dials: DialOptions,
    expect_version: Option<u64>,
    collapse: bool,
}

impl Change {
    /// Describes the result of the change, and the values that it would collapse, without making it.
    async fn preview(&self, endpoint: &NodeEndpoint, bold: bool) -> Result<(Body, String), Error> {
        let body = self.dry_run(endpoint).await?;
        let answer = body.json()?;
        let collapse = match dials::collapsed(&answer) {
            None => "it would collapse nothing".to_owned(),
            Some(counts) => {
                format!("it would collapse {counts}; to confirm, add --collapse")
            }
        };
        let page = explanation::text(&answer, bold);
        let moved = effect_lines(&self.name, &answer, true);
        let would = if answer["would_change"] == false { "already has these dials" } else { "would be changed" };
        let merges = merge_function::preview(&answer);
        let text = format!("table {} {would}; nothing was changed\n\n{page}{moved}{merges}\n{collapse}\n", self.name);
        Ok((body, text))
    }

    /// Makes the change. If it would collapse values, the operator has to agree first.
    async fn make(&self, endpoint: &NodeEndpoint) -> Result<(Body, String), Error> {
        if !self.collapse
            && let Some(counts) = dials::collapsed(&self.dry_run(endpoint).await?.json()?)
        {
            return Err(Error::Usage(format!(
                "this change would collapse {counts}: each key keeps one of its concurrent values, and the \
                 rest go to the conflict ledger\n\
                 nothing was changed; to confirm, add --collapse"
            )));
        }
        let body = endpoint.ask("PATCH", &path(&self.name), Some(&self.wish()?), ALTER_NEXT_STEPS).await?;
        let answer = body.json()?;
        let version = answer.get("version").map(|version| format!(", version {}", shown(version))).unwrap_or_default();
        // Nodes of earlier releases do not tell this.
        if answer["changed"] == false {
            let collapsed = answer["collapsed_keys"].as_u64().filter(|keys| *keys > 0);
            let outcome = collapsed.map_or("nothing was changed".to_owned(), |keys| format!("keys collapsed: {keys}"));
            return Ok((body, format!("table {} already has these dials{version}; {outcome}\n", self.name)));
        }
        let collapsed = dials::collapsed(&answer).map(|counts| format!("; it collapses {counts}")).unwrap_or_default();
        let (name, summary) = (&self.name, explanation::summary(&answer));
        let moved = effect_lines(name, &answer, false);
        let more = format!("`lightcone table show {name}` shows its dials, guarantees and costs");
        let ended = temporary::ended(&answer);
        let purge = dials::removed(&answer).map_or("", |_| PURGE_HINT);
        let text = format!("table {name} was changed{version}{collapsed}\n{ended}{summary}{more}\n{moved}{purge}");
        Ok((body, text))
    }

    async fn dry_run(&self, endpoint: &NodeEndpoint) -> Result<Body, Error> {
        let path = format!("{}?dry_run=true", path(&self.name));
        endpoint.ask("PATCH", &path, Some(&self.wish()?), ALTER_NEXT_STEPS).await
    }

    fn wish(&self) -> Result<Value, Error> {
        let policy = Policy::of(&self.dials)?;
        if policy.is_empty() {
            return Err(Error::Usage(format!(
                "nothing to change: pass at least one dial, such as --ack majority; `lightcone table show {}` \
                 shows the current dials",
                self.name
            )));
        }
        let mut wish = policy.json();
        if let Some(version) = self.expect_version {
            wish["expect_version"] = json!(version);
        }
        if !self.dials.with.is_empty() {
            wish["with"] = json!(self.dials.with);
        }
        if self.collapse {
            wish["collapse"] = json!(true);
        }
        Ok(wish)
    }
}

/// The guarantees that a change gives up, the regions that remove their copies and those that receive some, to follow the
/// page; empty if there are none.
fn effect_lines(name: &str, answer: &Value, dry_run: bool) -> String {
    let mut lines = String::new();
    if let Some(losses) = answer["gives_up"].as_array().filter(|losses| !losses.is_empty()) {
        lines += "\nwith these dials, unlike with the default ones:\n";
        lines.extend(losses.iter().map(|loss| format!("  {}\n", shown(loss))));
    }
    lines.extend(dials::removed(answer).map(|removed| format!("\n{removed}\n")));
    if let Some(arriving) = dials::named(answer, "arriving") {
        // Writing to a String cannot fail.
        let _ = match dry_run {
            true => writeln!(lines, "\nits records would be copied to {arriving}"),
            false => writeln!(
                lines,
                "\nits records are being copied to {arriving}; `lightcone table show {name}` shows when the \
                 copy is complete"
            ),
        };
    }
    lines
}

const PURGE_HINT: &str = "a purge removes the old values from their files; `lightcone erase status` shows it\n";

fn path(table: &str) -> String {
    format!("/v1/tables/{}", segment(table))
}

const CREATE_NEXT_STEPS: NextSteps<'static> = &[
    ("already_exists", "change its dials with `lightcone table alter`; `lightcone table show` shows the current dials"),
    ("refused", "nothing was changed; `lightcone table presets` shows valid combinations of dials"),
    ("not_offered", "nothing was changed; select a node of that region with --at"),
];
const ALTER_NEXT_STEPS: NextSteps<'static> = &[
    (
        "conflict",
        "nothing was changed; `lightcone table show` shows the current dials, and `lightcone table history` \
         shows recent changes",
    ),
    ("not_offered", "nothing was changed; select a node of that region with --at"),
];

#[cfg(test)]
mod tests;

/// The database of which a table is a partition.
fn database_of(table: &Value) -> Option<&str> {
    let name = table["name"].as_str()?.strip_prefix("sql@")?;
    name.split(':').next()
}
