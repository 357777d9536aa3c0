//! `lightcone plan`: reads a plan, asks a cluster for its measurements if told to, and prints the forecast. lc-plan reckons.

pub(crate) mod options;

use std::path::Path;
use std::time::Duration;

use lc_api::table_sizes::TableSizes;
use lc_env::{Clock, RealClock};
use lc_plan::{Answers, Cluster, Plan, Section};
use lc_route::{RouteMap, Service};

use self::options::PlanOptions;
use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// Reckons and prints.
pub async fn run(options: PlanOptions) -> Result<(), Error> {
    terminal::print(&said(&options, terminal::bold()).await?)
}

async fn said(options: &PlanOptions, bold: bool) -> Result<String, Error> {
    let cluster = if options.from_cluster { Some(measured(options).await?) } else { None };
    let (text, source) = match (&options.file, &cluster) {
        (Some(path), _) => (read(path)?, path.display().to_string()),
        (None, Some(cluster)) => (cluster.plan_text()?, "the cluster's plan".to_owned()),
        (None, None) if options.example => (lc_plan::EXAMPLE.to_owned(), String::new()),
        (None, None) => return Err(Error::Usage(NO_PLAN.to_owned())),
    };
    if options.example {
        return Ok(text);
    }
    let plan = Plan::parse(&text).map_err(|error| wrong(&source, &text, &error))?;
    let forecast = lc_plan::forecast(&Plan { cluster, ..plan });
    if options.endpoint.json {
        return Ok(format!("{}\n", serde_json::to_string(&forecast).expect("a forecast has no odd keys")));
    }
    Ok(forecast.page().iter().map(|section| shown(section, bold)).collect::<Vec<_>>().join("\n"))
}

/// Asks one node. Two looks at its status tell how much is written meanwhile.
async fn measured(options: &PlanOptions) -> Result<Cluster, Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let regions = endpoint.ask("GET", "/v1/regions", None, &[]).await?.text;
    let tables = endpoint.ask("GET", "/v1/tables", None, &[]).await?.text;
    // This starts a count, which may end during the sample. Earlier releases do not have the route.
    let sizes = async || endpoint.ask("GET", "/v1/table-sizes", None, &[]).await?.parse::<TableSizes>();
    let first_sizes = sizes().await.unwrap_or_default();
    let clock = RealClock::default();
    let (began, before) = (clock.monotonic(), endpoint.ask("GET", "/status", None, &[]).await?.text);
    tokio::time::sleep(Duration::from_secs(options.sample_s)).await;
    let after = endpoint.ask("GET", "/status", None, &[]).await?.text;
    let answers = Answers {
        before: &before,
        after: &after,
        between_s: (clock.monotonic() - began).as_secs_f64(),
        regions: &regions,
        tables: &tables,
    };
    // The node is at fault here, not the command line.
    let cluster = Cluster::of(answers).map_err(|error| Error::Asked(error.to_string()))?;
    let sizes = if first_sizes.counting { sizes().await? } else { first_sizes };
    let sizes = sizes.tables.into_iter().map(|size| (size.table, (size.records, size.bytes))).collect();
    let routes = endpoint.ask_if_found("GET", "/v1/routes").await?.map(|body| body.parse::<RouteMap>()).transpose()?;
    Ok(Cluster { sizes, dns_ttl_s: routes.as_ref().and_then(dns_ttl_s), ..cluster })
}

/// The longest TTL of a service's name, or else the database's; `None` if no node is a name server.
fn dns_ttl_s(routes: &RouteMap) -> Option<u32> {
    let has_name_server = routes.regions.values().flat_map(|region| &region.nodes).any(|node| node.dns_zone.is_some());
    let named = routes.services.values().filter(|service| service.dns_name.is_some());
    has_name_server.then(|| named.map(|service| service.ttl_s).max().unwrap_or(Service::default().ttl_s))
}

/// A plan that cannot be read is bad input, whatever the cause.
fn read(path: &Path) -> Result<String, Error> {
    lc_env::read_text(path).map_err(|error| Error::Usage(format!("read {}: {error}", path.display())))
}

/// The error with the file's name, and any character of its line that looks right and is not.
fn wrong(source: &str, text: &str, error: &lc_plan::Error) -> Error {
    let lines_before = match error {
        lc_plan::Error::Line { line, .. } => line - 1,
        _ => return Error::Usage(format!("{source}: {error}")),
    };
    let start = text.split_inclusive('\n').take(lines_before).map(str::len).sum();
    let cause = lc_env::look_alike(text, start).map_or(String::new(), |cause| format!("\n{cause}"));
    Error::Usage(format!("{source}: {error}{cause}"))
}

fn shown(section: &Section, bold: bool) -> String {
    let title = &section.title;
    let mut text = if bold { format!("\x1b[1m{title}\x1b[0m\n") } else { format!("{title}\n") };
    let indented = |line: &str| format!("  {line}\n");
    text.extend(section.intro.iter().map(|line| indented(line)));
    if !section.rows.is_empty() {
        let mut table = TextTable::new(&section.headings);
        section.rows.iter().for_each(|row| table.row(row));
        text.extend(table.text(false).lines().map(indented));
    }
    text.extend(section.notes.iter().map(|line| indented(line)));
    text
}

const NO_PLAN: &str = "no plan file given; create one with `lightcone plan --example > plan.toml` and evaluate it with `lightcone \
    plan plan.toml`, or pass --from-cluster to use a running cluster";

#[cfg(test)]
mod tests;
