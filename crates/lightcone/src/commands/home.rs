//! `lightcone home`: gives the decision on a table's writes to another region.

pub(crate) mod options;

use serde_json::json;

use super::table;
use crate::Error;
use crate::cli::{HomeAction, HomeOptions};
use crate::client::endpoint::{NextSteps, NodeDoor};
use crate::client::http::segment;
use crate::output::terminal;

/// Sends the request and prints the answer.
pub async fn run(options: HomeOptions) -> Result<(), Error> {
    let HomeAction::Take { table, to, from, accept_loss } = options.action else {
        return table::run(options.into_table()).await;
    };
    let door = NodeDoor::open(&options.door)?;
    let path = format!("/v1/tables/{}/take-over", segment(&table));
    let order = match from {
        Some(from) => json!({ "to": to, "from": from, "accept_loss": accept_loss }),
        None => json!({ "to": to, "accept_loss": accept_loss }),
    };
    let body = door.ask("POST", &path, Some(&order), NEXT_STEPS).await?;
    let answer = body.json()?;
    let lost = answer["instead_of"].as_str().unwrap_or("the failed region").to_owned();
    let text = format!(
        "table {table} failed over to {to} from {lost}; when {lost} is back, `lightcone stranded list` shows \
         its unreplicated writes\n"
    );
    terminal::print(&if options.door.json { format!("{}\n", body.text) } else { body.in_cluster(text) })
}

const NEXT_STEPS: NextSteps<'static> = &[
    (
        "policy_refused",
        "wait until the missing nodes respond, or accept that acknowledged writes may be lost (--accept-loss)",
    ),
    (
        "unavailable",
        "if half of the regions or more have failed permanently, run `lightcone region remove REGION \
         --without-majority` so that the remaining regions can continue",
    ),
];
