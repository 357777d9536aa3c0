//! `lightcone audit`: turns the audit log on and off, verifies it, and prints its records and reports.

pub(crate) mod options;
mod text;

use std::ops::Range;
use std::path::PathBuf;

use lc_api::audit::{AuditSettings, Records, Report, Search};
use lc_env::{Disk, RealDisk};

use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::client::options::EndpointOptions;
use crate::output::terminal;
use options::{AuditAction, AuditOptions};

/// Runs the action and prints its result.
pub async fn run(options: AuditOptions) -> Result<(), Error> {
    let node = &options.endpoint;
    match options.action {
        AuditAction::Enable { retain_days, keys } => {
            set(node, AuditSettings { enabled: true, retain_days, keys }).await
        }
        AuditAction::Disable => set(node, AuditSettings { enabled: false, retain_days: None, keys: None }).await,
        AuditAction::Verify { directories } => report(node, &directories, 0..0, text::verification).await,
        AuditAction::Report { period, directories } => report(node, &directories, period.range()?, text::report).await,
        AuditAction::Log { period, user, key } => {
            let period = period.range()?;
            print_records(node, Search { after: 0, from_ms: period.start, to_ms: Some(period.end), user, key }).await
        }
    }
}

async fn set(options: &EndpointOptions, request: AuditSettings) -> Result<(), Error> {
    let body = NodeEndpoint::open(options)?.ask("PUT", "/v1/audit", Some(&lc_api::to_json(&request)), &[]).await?;
    let text = match body.parse()? {
        _ if options.json => format!("{}\n", body.text),
        AuditSettings { enabled: true, retain_days: Some(days), keys } => {
            let keys = if keys == Some(true) { "all keys of restricted tables" } else { "refused keys only" };
            body.in_cluster(format!("the audit log is on. It is kept for {days} days, with fingerprints of {keys}\n"))
        }
        _ => body.in_cluster("the audit log is off; its records stay\n".to_owned()),
    };
    terminal::print(&text)
}

async fn report(
    options: &EndpointOptions,
    directories: &[PathBuf],
    period: Range<u64>,
    text: fn(&Report) -> String,
) -> Result<(), Error> {
    let (report, json): (Report, String) = if directories.is_empty() {
        let path = format!("/v1/audit/report?from_ms={}&to_ms={}", period.start, period.end);
        let body = NodeEndpoint::open(options)?.ask("GET", &path, None, &[]).await?;
        (body.parse()?, body.text)
    } else {
        let report = report_of_copies(directories, &period)?;
        let json = lc_api::to_json(&report).to_string();
        (report, json)
    };
    if report.enabled == Some(false) && report.nodes.iter().all(|log| log.records == Some(0) && log.problems.is_empty())
    {
        return Err(Error::Asked("the cluster has no audit log; start it with `lightcone audit enable`".to_owned()));
    }
    terminal::print(&if options.json { format!("{json}\n") } else { text(&report) })?;
    match report.nodes.iter().filter(|log| log.status != "verified").count() {
        0 => Ok(()),
        count => Err(Error::Asked(format!("{count} of {} audit logs are damaged or unreachable", report.nodes.len()))),
    }
}

fn report_of_copies(directories: &[PathBuf], period: &Range<u64>) -> Result<Report, Error> {
    let unreadable = |error: lc_env::Error| Error::Asked(error.to_string());
    let open = |directory: &PathBuf| match directory.is_dir() {
        true => RealDisk::open(directory).map_err(unreadable),
        false => Err(Error::Usage(format!("--dir {}: not a directory", directory.display()))),
    };
    let disks = directories.iter().map(open).collect::<Result<Vec<_>, _>>()?;
    let disks: Vec<&dyn Disk> = disks.iter().map(|disk| disk as &dyn Disk).collect();
    let summaries = lc_audit::summarize_copies(&disks, period).map_err(unreadable)?;
    let mut nodes: Vec<u16> = summaries.iter().map(|summary| summary.node).filter(|node| *node > 0).collect();
    nodes.sort_unstable();
    if let Some(pair) = nodes.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(Error::Usage(format!("--dir: two directories have the log of node {}", pair[0])));
    }
    Ok(lc_audit::report(summaries, Vec::new(), period))
}

async fn print_records(options: &EndpointOptions, mut search: Search) -> Result<(), Error> {
    let node = NodeEndpoint::open(options)?;
    loop {
        let page: Records =
            node.ask("POST", "/v1/audit/search", Some(&lc_api::to_json(&search)), &[]).await?.parse()?;
        terminal::print(&page.records.iter().map(|record| format!("{record}\n")).collect::<String>())?;
        let Some(next) = page.next else { return Ok(()) };
        search.after = next;
    }
}
