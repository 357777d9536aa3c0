//! `lightcone timestamps`: lists values whose stamp lies in the future, and rewrites them with a current stamp.

pub(crate) mod options;

use lc_api::stamps::{RewriteStamps, RewrittenStamps};
use lc_api::to_json;
use serde_json::{Value, json};

use self::options::{StampsAction, StampsOptions};
use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::client::http::segment;
use crate::output::shown::{UNKNOWN, printable, shortened, shown};
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

/// Lists such values or rewrites them. Each page is a request of its own, so the future can be dropped at any time.
pub async fn run(options: StampsOptions) -> Result<(), Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    match &options.action {
        None => terminal::print(&list(&endpoint, &options).await?),
        Some(StampsAction::Rewrite { keys, all }) => {
            let outcome = match all {
                true => rewrite_all(&endpoint, &options).await?,
                false => rewrite(&endpoint, keys.iter().map(|key| json!(key)).collect(), options.ahead).await?,
            };
            let text = if options.endpoint.json { format!("{}\n", outcome.json()) } else { outcome.text() };
            terminal::print(&text)
        }
    }
}

async fn list(endpoint: &NodeEndpoint, options: &StampsOptions) -> Result<String, Error> {
    let (mut stamps, mut after, mut node_ahead_ms) = (Vec::new(), None, 0);
    while let Some(page) = page(endpoint, options, &mut after).await? {
        stamps.extend(page.stamps);
        node_ahead_ms = page.node_ahead_ms;
        if after.is_none() || stamps.len() >= options.limit as usize {
            break;
        }
    }
    stamps.truncate(options.limit as usize);
    if options.endpoint.json {
        return Ok(stamps.iter().map(|stamp| format!("{stamp}\n")).collect());
    }
    let mut text = match stamps.is_empty() {
        true => format!("no value has a timestamp more than {} ms ahead\n", options.ahead),
        false => table(&stamps).text(terminal::bold()),
    };
    text.push_str(&of_the_node(node_ahead_ms, options.ahead));
    Ok(text)
}

/// Rewrites all pages in order. Rewritten values are not listed again.
async fn rewrite_all(endpoint: &NodeEndpoint, options: &StampsOptions) -> Result<Rewritten, Error> {
    let (mut total, mut after) = (Rewritten::default(), None);
    while let Some(page) = page(endpoint, options, &mut after).await? {
        let mut keys: Vec<Value> = page.stamps.into_iter().map(|stamp| stamp["key"].clone()).collect();
        keys.dedup();
        if !keys.is_empty() {
            total.add(rewrite(endpoint, keys, options.ahead).await?);
        }
        if after.is_none() {
            break;
        }
    }
    total.hidden.dedup();
    Ok(total)
}

async fn rewrite(endpoint: &NodeEndpoint, keys: Vec<Value>, ahead_ms: u64) -> Result<Rewritten, Error> {
    let mut total = Rewritten { ahead_ms, ..Rewritten::default() };
    for keys in keys.chunks(KEYS_PER_REQUEST) {
        let order = to_json(&RewriteStamps { keys: keys.to_vec(), ahead_ms: Some(ahead_ms) });
        let body = endpoint.ask("POST", "/v1/stamps/rewrite", Some(&order), &[]).await?;
        let RewrittenStamps { rewritten: values, hidden, node_ahead_ms } = body.parse()?;
        let hidden = hidden.iter().map(to_json).collect();
        total.add(Rewritten { cluster: body.cluster(), values, hidden, node_ahead_ms, ahead_ms });
    }
    Ok(total)
}

/// The numbers of rewritten and failed values.
#[derive(Default)]
struct Rewritten {
    cluster: Option<String>,
    values: u64,
    hidden: Vec<Value>,
    node_ahead_ms: u64,
    ahead_ms: u64,
}

impl Rewritten {
    fn add(&mut self, more: Rewritten) {
        self.cluster = more.cluster.or(self.cluster.take());
        self.values += more.values;
        self.hidden.extend(more.hidden);
        (self.node_ahead_ms, self.ahead_ms) = (more.node_ahead_ms, more.ahead_ms);
    }

    fn json(&self) -> Value {
        json!({ "rewritten": self.values, "hidden": self.hidden, "node_ahead_ms": self.node_ahead_ms })
    }

    fn text(&self) -> String {
        let values = if self.values == 1 { "value" } else { "values" };
        let cluster = self.cluster.as_ref().map_or(String::new(), |cluster| format!("cluster {cluster}: "));
        let mut text = format!("{cluster}{} {values} rewritten\n", self.values);
        for key in &self.hidden {
            text.push_str(&format!("{}: skipped, because a value of another type hides it\n", bytes(key)));
        }
        text + &of_the_node(self.node_ahead_ms, self.ahead_ms)
    }
}

/// A warning if the next ordinary write would get a stamp in the future as well.
fn of_the_node(node_ahead_ms: u64, ahead_ms: u64) -> String {
    if node_ahead_ms <= ahead_ms {
        return String::new();
    }
    format!(
        "this node has seen timestamps {node_ahead_ms} ms ahead; until its clock catches up, its ordinary \
         writes get even later timestamps\n\
         "
    )
}

struct Page {
    stamps: Vec<Value>,
    node_ahead_ms: u64,
}

/// The next page. `after` is its beginning, and is advanced to the beginning of the following page.
async fn page(
    endpoint: &NodeEndpoint,
    options: &StampsOptions,
    after: &mut Option<String>,
) -> Result<Option<Page>, Error> {
    let mut path = format!("/v1/stamps?ahead_ms={}&limit={PAGE_STAMPS}", options.ahead);
    for (name, value) in [("table", options.table.as_deref()), ("after", after.as_deref())] {
        if let Some(value) = value {
            path.push_str(&format!("&{name}={}", segment(value)));
        }
    }
    let body = endpoint.ask("GET", &path, None, &[]).await?;
    let (stamps, answer) = (body.list("stamps")?, body.json()?);
    let next = answer["next"].as_str().map(str::to_owned);
    // A cursor that does not advance would return the same page for ever.
    if next.is_some() && next == *after {
        return Err(Error::Asked(format!("the response from {} has no cursor for the next page", endpoint.shown())));
    }
    *after = next;
    Ok(Some(Page { stamps, node_ahead_ms: answer["node_ahead_ms"].as_u64().unwrap_or_default() }))
}

fn table(stamps: &[Value]) -> TextTable {
    let mut table = TextTable::new(["table/key/field", "type", "timestamp (UTC)", "ahead", "by"]);
    for stamp in stamps {
        let field = Some(&stamp["field"]).filter(|field| !field.is_null()).map(bytes);
        let parts = [Some(shown(&stamp["table"])), Some(bytes(&stamp["key"])), field];
        table.row([
            shortened(&parts.into_iter().flatten().collect::<Vec<_>>().join("/"), PLACE_CHARS),
            shown(&stamp["type"]),
            stamp["at_ms"].as_u64().map_or(UNKNOWN.to_owned(), utc),
            ahead(&stamp["ahead_ms"]),
            format!("{} ({})", shown(&stamp["region"]), shown(&stamp["replica"])),
        ]);
    }
    table
}

fn ahead(ms: &Value) -> String {
    match ms.as_u64() {
        None => UNKNOWN.to_owned(),
        Some(ms) if ms < 120_000 => format!("{:.1} s", ms as f64 / 1000.0),
        Some(ms) if ms < 7_200_000 => format!("{} min", ms / 60_000),
        Some(ms) => format!("{} h", ms / 3_600_000),
    }
}

/// Bytes as text, or in base64 if they are not UTF-8.
fn bytes(value: &Value) -> String {
    match value.get("base64").and_then(Value::as_str) {
        Some(coded) => format!("base64:{}", printable(coded)),
        None => shown(value),
    }
}

const PAGE_STAMPS: usize = 500;
const KEYS_PER_REQUEST: usize = 500;
const PLACE_CHARS: usize = 60;

#[cfg(test)]
mod tests;
