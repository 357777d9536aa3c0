//! `lightcone bundle`: replication with remote regions through files.

pub mod transfer;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use lc_api::bundles::{AcceptedClock, Imported, NewExport, RemoteRegions};
use serde_json::json;

use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::client::options::EndpointOptions;
use crate::output::text_table::TextTable;
use crate::output::{terminal, utc};

/// `lightcone bundle`.
#[derive(Args, Debug)]
pub struct BundleOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub node: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: BundleAction,
}

/// Actions on bundles.
#[derive(Subcommand, Debug)]
pub enum BundleAction {
    /// Write a file with the writes that a region has not confirmed.
    Export {
        /// The recipient: a remote region, or on a remote node any other region.
        #[arg(long = "for", value_name = "REGION")]
        region: String,
        /// The directory for the file. Created if it does not exist.
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
        /// Leave out the writes of this node's earlier bundles. The recipient must import those first.
        #[arg(long)]
        since_last: bool,
        /// Send all records, for a new remote region or one that the journal no longer covers.
        #[arg(long, conflicts_with = "since_last")]
        full: bool,
    },
    /// Verify and apply bundles, oldest first. Exits with status 1 if any of them was not imported completely.
    Import {
        /// The files, in any order. They are not changed or removed.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
        /// Also import the writes that a remote node made while its clock was ahead. They win against concurrent writes.
        #[arg(long)]
        accept_future_timestamps: bool,
    },
    /// List the remote regions, their links, the age of their confirmations, and their problems.
    Status,
    /// Tell a remote node that its machine's clock is correct, after a jump or a long stop.
    AcceptClock,
}

/// Runs the command.
pub async fn run(options: BundleOptions) -> Result<(), Error> {
    let (node, is_json) = (NodeEndpoint::open(&options.node)?, options.node.json);
    match options.action {
        BundleAction::Export { region, to, since_last, full } => {
            let (file, done) = transfer::export(&node, &NewExport { region, since_last, full }, &to).await?;
            let mut body = lc_api::to_json(&done);
            body["file"] = json!(file);
            done.held_back.iter().for_each(|why| eprintln!("warning: later writes were left out: {why}"));
            let records = if full { "all records and " } else { "" };
            let text = format!("{}: {records}{} writes, {} bytes", file.display(), done.writes, done.bytes);
            terminal::print(&format!("{}\n", if is_json { body.to_string() } else { text }))
        }
        BundleAction::Import { files, accept_future_timestamps } => {
            import(&node, &files, accept_future_timestamps, is_json).await
        }
        BundleAction::AcceptClock => {
            let body = node.ask("POST", "/v1/bundles/accept-clock", None, &[]).await?;
            let AcceptedClock { now_ms } = body.parse()?;
            let text = format!("this node's time is now {}", utc::utc(now_ms));
            terminal::print(&format!("{}\n", if is_json { &body.text } else { &text }))
        }
        BundleAction::Status => {
            let body = node.ask("GET", "/v1/remote-regions", None, &[]).await?;
            terminal::print(&if is_json { format!("{}\n", body.text) } else { status(&body.parse()?) })
        }
    }
}

/// A bad file does not keep the others from being imported.
async fn import(node: &NodeEndpoint, files: &[PathBuf], accepts_future: bool, is_json: bool) -> Result<(), Error> {
    let mut checked: Vec<_> = files.iter().map(|file| (file, transfer::check(file))).collect();
    checked.sort_by_key(|(_, checked)| checked.as_ref().map_or(0, |it| it.created_ms));
    let (mut results, mut failures) = (Vec::new(), 0);
    for (file, checked) in checked {
        let outcome = match checked {
            Ok(checked) => transfer::import(node, file, checked, accepts_future).await,
            Err(error) => Err(error),
        };
        failures += usize::from(!outcome.as_ref().is_ok_and(|done| done.blocked.is_none()));
        match outcome {
            Ok(done) if is_json => results.push(json!({ "file": file, "imported": done })),
            Err(error) if is_json => results.push(json!({ "file": file, "error": error.to_string() })),
            Ok(done) => {
                terminal::print(&imported(file, &done))?;
                done.blocked.iter().for_each(|why| eprintln!("{}: {why}", file.display()));
            }
            Err(error) => eprintln!("{}: {error}", file.display()),
        }
    }
    if is_json {
        terminal::print(&format!("{}\n", json!({ "files": results })))?;
    }
    match failures {
        0 => Ok(()),
        _ => Err(Error::Asked(format!("{failures} of {} bundles were not imported completely", files.len()))),
    }
}

fn imported(file: &Path, done: &Imported) -> String {
    let writes = match done.has_records {
        true => "merged all records".to_owned(),
        false => format!("applied {} new writes", done.applied),
    };
    let digests = match done.digests_agree {
        Some(true) => "; both regions have the same records",
        Some(false) => "; warning: both regions have the same writes but different records",
        None => "",
    };
    let (file, at) = (file.display(), utc::utc(done.created_ms));
    let skipped = match done.skipped_lost_writes_of.as_slice() {
        [] => String::new(),
        regions => format!(
            "{file}: warning: skipped the lost writes of a removed node in {}; send each remote region a bundle made \
             with --full, which removes them there\n",
            regions.join(" and ")
        ),
    };
    format!("{file}: {writes} from {} as of {at}{digests}\n{skipped}", done.region)
}

fn status(regions: &RemoteRegions) -> String {
    if regions.nodes.is_empty() {
        return "no remote regions; add one with `lightcone region invite NAME --remote`\n".to_owned();
    }
    let mut table = TextTable::new(["region", "node", "link", "last report", "has this node's writes"]);
    for node in &regions.nodes {
        let link = |ms| format!("{}, {ms} ms one way", if node.is_linked { "up" } else { "down" });
        table.row([
            node.region.clone(),
            node.node.to_string(),
            node.delay_ms.map_or("bundles only".to_owned(), link),
            node.report_age_ms.map_or("unknown".to_owned(), |ms| format!("{} s ago", ms / 1000)),
            if node.has_all { "yes" } else { "not confirmed" }.to_owned(),
        ]);
    }
    let blocked = regions.blocked.iter().map(|it| format!("{it}; {}\n", it.action()));
    let problems = regions.problems.iter().map(|it| format!("{}; {}\n", it.text, it.action));
    table.text(terminal::bold()) + &blocked.chain(problems).collect::<String>()
}
