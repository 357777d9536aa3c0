//! `lightcone conflicts`: writes that lost to concurrent ones.

mod ledger_page;
mod loss;
pub(crate) mod options;

use std::collections::VecDeque;
use std::time::Duration;

use serde_json::Value;

use self::ledger_page::Ledger;
use self::options::{ConflictsAction, ConflictsOptions};
use crate::Error;
use crate::client::endpoint::{NextSteps, NodeEndpoint};
use crate::client::http::segment;
use crate::output::shown::shown;
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// Lists, follows, shows or restores conflicts. Each page is a request of its own, so the future can be dropped at any time.
pub async fn run(options: ConflictsOptions) -> Result<(), Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let mut ledger = Ledger::new(&endpoint, options.table.as_deref());
    match &options.action {
        Some(ConflictsAction::Show { id }) => terminal::print(&show(&mut ledger, id, options.endpoint.json).await?),
        Some(ConflictsAction::Restore { id }) => terminal::print(&restore(&endpoint, id, options.endpoint.json).await?),
        None => list(&mut ledger, &options).await,
    }
}

async fn list(ledger: &mut Ledger<'_>, options: &ConflictsOptions) -> Result<(), Error> {
    let newest = newest(ledger, options.limit as usize).await?;
    let mut rows = Rows { json: options.endpoint.json, bold: terminal::bold(), widths: Vec::new() };
    match newest.is_empty() && !options.endpoint.json {
        true => terminal::print("the conflict ledger is empty\n")?,
        false => terminal::print(&rows.text(&newest))?,
    }
    if !options.follow {
        return Ok(());
    }
    loop {
        tokio::time::sleep(FOLLOW_PAUSE).await;
        match ledger.rest().await {
            Ok(losses) => terminal::print(&rows.text(&losses))?,
            // The node may be restarting. No conflict is missed meanwhile, because the cursor stays.
            Err(error) => eprintln!("lightcone: {error}\nretrying"),
        }
    }
}

/// The newest conflicts. The ledger can only be read from its oldest conflict on, so older ones are dropped while reading.
async fn newest(ledger: &mut Ledger<'_>, limit: usize) -> Result<Vec<Value>, Error> {
    let mut newest = VecDeque::new();
    while let Some(page) = ledger.page().await? {
        newest.extend(page);
        newest.drain(..newest.len().saturating_sub(limit));
    }
    Ok(newest.into())
}

async fn show(ledger: &mut Ledger<'_>, id: &str, json: bool) -> Result<String, Error> {
    while let Some(page) = ledger.page().await? {
        if let Some(loss) = page.iter().find(|loss| loss["id"].as_str() == Some(id)) {
            return Ok(if json { format!("{loss}\n") } else { loss::text(loss) });
        }
    }
    Err(Error::Asked(format!(
        "conflict {id} is not in this node's ledger; `lightcone conflicts` lists the ledger, which evicts old \
         conflicts at the table's limits"
    )))
}

async fn restore(endpoint: &NodeEndpoint, id: &str, json: bool) -> Result<String, Error> {
    let path = format!("/v1/conflicts/{}/restore", segment(id));
    let body = endpoint.ask("POST", &path, None, NEXT_STEPS).await?;
    if json {
        return Ok(format!("{}\n", body.text));
    }
    let answer = body.json()?;
    let of = |name: &str| answer.get(name).filter(|value| !value.is_null()).map(|value| format!(" {}", shown(value)));
    let what = of("key").map(|key| format!(" of{key}{}", of("field").unwrap_or_default())).unwrap_or_default();
    Ok(body.in_cluster(format!("restored the losing value{what} as a new write\n")))
}

/// Prints conflicts as rows of one table, across several batches, or as lines of JSON.
struct Rows {
    json: bool,
    bold: bool,
    widths: Vec<usize>,
}

impl Rows {
    fn text(&mut self, losses: &[Value]) -> String {
        if losses.is_empty() || self.json {
            return losses.iter().map(|loss| format!("{loss}\n")).collect();
        }
        let mut table = TextTable::new(loss::HEADINGS);
        losses.iter().for_each(|loss| table.row(loss::row(loss)));
        table.text_below(&mut self.widths, self.bold)
    }
}

const NEXT_STEPS: NextSteps<'static> = &[
    (
        "not_found",
        "`lightcone conflicts` lists this node's ledger; a node in another region may still have the conflict",
    ),
    ("invalid_request", "`lightcone conflicts` lists the ids"),
];

/// Upper bound for the delay before a new conflict is shown.
const FOLLOW_PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
