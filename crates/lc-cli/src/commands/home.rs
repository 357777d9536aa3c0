//! `lightcone home`: moves a table's home region, or fails over manually.

pub(crate) mod options;

use lc_api::failover::{TakeOver, TakenOver};
use lc_api::to_json;

use self::options::{HomeAction, HomeOptions};
use super::table;
use crate::Error;
use crate::client::endpoint::{NextSteps, NodeEndpoint};
use crate::client::http::segment;
use crate::output::terminal;

/// Sends the request and prints the answer.
pub async fn run(options: HomeOptions) -> Result<(), Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let (table, to, from, accept_loss) = match options.action {
        HomeAction::Failover { table, to, from, accept_loss } => (table, to, from, accept_loss),
        HomeAction::Move { ref table, ref to, ref with } => {
            let mut warnings = Vec::new();
            for table in std::iter::once(table).chain(with) {
                warnings.extend(writers_of(&endpoint, table).await.and_then(|writers| warning(table, &writers, to)));
            }
            table::run(options.into_table()).await?;
            warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
            return Ok(());
        }
    };
    let path = format!("/v1/tables/{}/take-over", segment(&table));
    let order = to_json(&TakeOver { to: to.clone(), from, accept_loss });
    let body = endpoint.ask("POST", &path, Some(&order), NEXT_STEPS).await?;
    let TakenOver { instead_of: lost, .. } = body.parse()?;
    let text = format!(
        "table {table} failed over to {to} from {lost}; when {lost} is back, `lightcone stranded list` shows \
         its unreplicated writes\n"
    );
    terminal::print(&if options.endpoint.json { format!("{}\n", body.text) } else { body.in_cluster(text) })
}

/// `None` after an error, which the move itself reports.
async fn writers_of(endpoint: &NodeEndpoint, table: &str) -> Option<String> {
    let body = endpoint.ask("GET", &format!("/v1/tables/{}", segment(table)), None, &[]).await.ok()?;
    body.json().ok()?["policy"]["writers"].as_str().map(str::to_owned)
}

/// The warning for a move that replaces a rule with a home for each key by one region.
fn warning(table: &str, writers: &str, to: &str) -> Option<String> {
    let is_rule = |home: &str| home == "hash" || home.starts_with("hash(") || home.starts_with("segment(");
    let home = writers.split_once('(')?.1.strip_suffix(')')?;
    (is_rule(home) && !is_rule(to)).then(|| {
        format!(
            "table {table} had a home for each key, by {home}, and now has one home for all keys; to undo that, run \
                `lightcone home move {table} --to '{home}'`"
        )
    })
}

const NEXT_STEPS: NextSteps<'static> = &[
    (
        "policy_refused",
        "wait until the missing nodes respond, or accept that acknowledged writes may be lost (--accept-loss)",
    ),
    (
        "unavailable",
        "`lightcone region continue-alone` continues without one of two regions; if more have failed permanently, run `lightcone region remove REGION \
         --without-majority` so that the remaining regions can continue",
    ),
];

#[cfg(test)]
mod tests {
    use super::warning;

    #[test]
    fn only_a_move_from_a_home_for_each_key_to_one_region_warns() {
        let undo = warning("users", "consensus(segment(2))", "oslo");
        assert!(undo.is_some_and(|text| text.ends_with("`lightcone home move users --to 'segment(2)'`")));
        assert!(warning("users", "home(hash(oslo,rome))", "oslo").is_some());
        for (writers, to) in [("home(segment(2))", "hash"), ("home(hashville)", "oslo"), ("any", "oslo")] {
            assert_eq!(warning("users", writers, to), None);
        }
    }
}
