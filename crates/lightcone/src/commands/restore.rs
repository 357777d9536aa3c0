//! `lightcone restore`: makes a data directory from a backup or an archive, before the node's first start.

mod from_archive;
mod from_backups;
pub mod tables;
pub mod time;

use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;

use lc_api::erasures::ErasureList;
use lc_env::encryption::Keys;
use lc_env::{Clock, RealClock, RealDisk};
use lc_keys::{DirectoryKeys, Provider};
use lc_node::{Draft, Lacking, Restored, Source, Target, lacking};
use serde_json::{Value, json};

use self::from_archive::{Plan, Wanted};
use super::erase::list;
use crate::Error;
use crate::archive::listing::MARKER;
use crate::cli::RestoreOptions;
use crate::commands::backup::{chain_keys, users};
use crate::commands::keys::providers;
use crate::output::terminal;
use crate::output::utc::utc;
use crate::server::config;
use crate::server::encryption::{DATA, context};

/// Makes the data directory, completely or not at all. If the future is dropped, the next restore removes its draft.
pub async fn run(options: RestoreOptions) -> Result<(), Error> {
    let is_archive = |from: &&str| from.contains("://") || Path::new(from).join(MARKER).exists();
    match options.from.as_deref().filter(|from| !is_archive(from)) {
        Some(from) => restore_backups(Path::new(from), &options).await,
        None => restore_archive(&options).await,
    }
}

async fn restore_backups(from: &Path, options: &RestoreOptions) -> Result<(), Error> {
    if options.to_time.is_some() || options.source_region.is_some() || options.source_cluster.is_some() {
        return Err(Error::Usage(format!(
            "{} is not an archive of continuous backup, which --to-time, --source-region and --source-cluster need",
            from.display()
        )));
    }
    super::backup::shards::check_is_of_one_shard(from)?;
    let chain = from_backups::chain(from)?;
    let config::Config { node, encryption, .. } = config::load(&options.config)?;
    let providers = providers(encryption.as_ref(), &options.key_config)?;
    let (key_directory, mut keys) = (chain_keys::directory(options.keys.as_deref(), from), Vec::new());
    for backup in &chain {
        keys.push(chain_keys::unlock(backup, &key_directory, &providers).await?);
    }
    let last = &chain[chain.len() - 1];
    super::backup::shards::check_target(&last.manifest, &node)?;
    let source = Source { region: last.manifest.region.clone(), location: last.manifest.region.clone() };
    let (erasures, access) = (list::read(&last.dir.join(".."))?, users::read(last, keys[keys.len() - 1].as_ref())?);
    let fill = async |draft: &mut Draft| {
        chain.iter().zip(&keys).try_for_each(|(backup, keys)| from_backups::take(draft, backup, keys.as_ref()))
    };
    let (restored, ()) =
        restore(&node, encryption.as_ref(), options, (source, &last.manifest.tables, &access, erasures), fill).await?;
    print(&node, &restored, options, json!({ "backup": last.dir.display().to_string() }), "")
}

async fn restore_archive(options: &RestoreOptions) -> Result<(), Error> {
    let config::Config { node, archive, encryption, .. } = config::load(&options.config)?;
    let providers = providers(encryption.as_ref(), &options.key_config)?;
    let (store, timelines) = super::archive::open(options.from.as_deref(), &archive, providers).await?;
    let region = options.source_region.as_ref().or(options.in_place_of.as_ref()).unwrap_or(&node.region);
    let wanted = Wanted { cluster: options.source_cluster.as_deref(), region, before_ms: options.to_time };
    let url = store.url().to_owned();
    let plan = Plan::make(store.clone(), &timelines, &wanted).await?;
    let erasures = list::read_archive(&store, &plan.timeline.cluster).await?;
    let source = Source { region: region.clone(), location: plan.location.clone() };
    let fill = async |draft: &mut Draft| plan.fill(draft).await;
    let (tables, access) = (&plan.definitions.tables, &plan.definitions.access);
    let (restored, complete_ms) =
        restore(&node, encryption.as_ref(), options, (source, tables, access, erasures), fill).await?;
    let timeline = format!("{url}/{}", plan.timeline.key(""));
    let mut notes = format!("this is the state at {} UTC, from {timeline}\n", utc(plan.time_ms));
    if complete_ms < Some(plan.time_ms) {
        let since = complete_ms.map_or(String::new(), |ms| format!(" after {} UTC", utc(ms)));
        // Writing to a String cannot fail, here and below.
        let _ = writeln!(notes, "warning: this archive may lack writes that other nodes accepted{since}");
    }
    if restored.discarded > 0 {
        let _ = writeln!(notes, "left out {} writes that a failover discarded", restored.discarded);
    }
    let details = json!({
        "backup": timeline, "time_ms": plan.time_ms, "complete_ms": complete_ms, "discarded": restored.discarded,
    });
    print(&node, &restored, options, details, &notes)
}

/// Checks the tables, lets `fill` write the records, and moves the data directory into place.
async fn restore<T>(
    node: &lc_node::Config,
    provider: Option<&Provider>,
    options: &RestoreOptions,
    (source, tables, access, mut erasures): (Source, &Value, &Value, ErasureList),
    fill: impl AsyncFnOnce(&mut Draft) -> Result<T, Error>,
) -> Result<(Restored, T), Error> {
    for file in &options.erasures {
        erasures.merge(list::read_file(file)?);
    }
    check_tables(tables, "--table", &options.table)?;
    check_tables(tables, "--may-leave-out", &options.may_leave_out)?;
    let in_place_of = options.in_place_of.as_deref().unwrap_or(&node.region);
    check_jurisdictions(tables, node, in_place_of)?;
    let (cluster, region, only) = (&node.cluster, &node.region, &options.table);
    let target = Target { cluster, node_id: node.node_id, region, in_place_of, only, erasures: &erasures, access };
    refuse_lacking(&lacking(tables, &source, &target)?, &source, in_place_of, options)?;
    let keys = match provider {
        Some(provider) => {
            Some(DirectoryKeys::create(provider, context(node, DATA), RealClock::default().wall_ms()).await?)
        }
        None => None,
    };
    let mut draft =
        Draft::begin(&node.data_dir, source, tables, keys.as_ref().map(|keys| keys.keyring() as Arc<dyn Keys>))?;
    if let Some(keys) = keys {
        keys.write(&RealDisk::open(draft.directory()).map_err(lc_keys::Error::from)?)?;
    }
    let outcome = match fill(&mut draft).await {
        Ok(filled) => draft.finish(&target).map(|restored| (restored, filled)).map_err(Error::from),
        Err(error) => {
            drop(draft);
            Err(error)
        }
    };
    // If this fails as well, the next restore removes the draft.
    outcome.inspect_err(|_| drop(lc_node::discard_draft(&node.data_dir)))
}

/// Refuses a node that would take the place of a table's region without being in that table's jurisdiction.
fn check_jurisdictions(tables: &Value, node: &lc_node::Config, in_place_of: &str) -> Result<(), Error> {
    let tables = || tables.as_array().into_iter().flatten();
    for table in tables() {
        let name = table["name"].as_str().unwrap_or_default();
        let is_held =
            table["policy"]["placement"].as_array().is_some_and(|names| names.iter().any(|it| it == in_place_of));
        let parent = tables().filter(|other| name.split_once(':').is_some_and(|(parent, _)| other["name"] == parent));
        let mut constraints = [table].into_iter().chain(parent).filter_map(|it| it["policy"]["within"].as_str());
        if let Some(within) = constraints.find(|within| is_held && !node.jurisdictions.iter().any(|it| it == within)) {
            return Err(Error::Usage(format!(
                "nothing was restored: table {name} has within={within}, and this node's `jurisdictions` setting does \
                 not include {within}\nrestore the backup on a node in that jurisdiction"
            )));
        }
    }
    Ok(())
}

fn check_tables(tables: &Value, option: &str, named: &[String]) -> Result<(), Error> {
    let known: Vec<&str> = tables.as_array().into_iter().flatten().filter_map(|table| table["name"].as_str()).collect();
    match named.iter().find(|name| !known.contains(&name.as_str())) {
        None => Ok(()),
        Some(unknown) => {
            Err(Error::Usage(format!("{option} {unknown}: the backup has no such table; it has {}", known.join(", "))))
        }
    }
}

/// Refuses to leave out tables that the operator did not name. A missing table would go unnoticed: it has no keys and causes no error.
fn refuse_lacking(lacking: &[Lacking], source: &Source, region: &str, options: &RestoreOptions) -> Result<(), Error> {
    let unnamed: Vec<&Lacking> = lacking.iter().filter(|lost| !options.may_leave_out.contains(&lost.table)).collect();
    if unnamed.is_empty() {
        return Ok(());
    }
    let backup = match source.region == source.location {
        true => format!("a backup of {}", source.region),
        false => format!("an archive of {} that is stored in {}", source.region, source.location),
    };
    let why = |lost: &&Lacking| match lost.is_in_backup {
        true => {
            format!(
                "table {}: its placement allows only {}, and this node is restored as {region}",
                lost.table, lost.placement
            )
        }
        false => format!("table {}: it is placed in {}, so {backup} does not contain it", lost.table, lost.placement),
    };
    let (lines, names): (Vec<String>, Vec<&str>) = unnamed.iter().map(|lost| (why(lost), lost.table.as_str())).unzip();
    let next = match unnamed.iter().any(|lost| lost.is_in_backup) {
        true => "if this region replaces another region, pass --in-place-of REGION",
        false => "restore from a backup of a region that stores the table",
    };
    Err(Error::Usage(format!(
        "nothing was restored, because all keys of these tables would be missing here\n  {}\n\
         {next}\nto restore without them, pass --may-leave-out {}",
        lines.join("\n  "),
        names.join(" --may-leave-out ")
    )))
}

fn print(
    node: &lc_node::Config,
    restored: &Restored,
    options: &RestoreOptions,
    mut details: Value,
    notes: &str,
) -> Result<(), Error> {
    let Restored { keys, vector, digest, incarnation, left_out, has_ledger, .. } = restored;
    let data_dir = node.data_dir.display().to_string();
    if options.json {
        if restored.erased > 0 {
            details["erased"] = restored.erased.into();
        }
        let shared = json!({
            "data_dir": data_dir, "cluster": node.cluster, "region": node.region, "node": node.node_id,
            "incarnation": incarnation, "keys": keys, "digest": digest, "vector": vector, "left_out": left_out,
            "ledger_left_out": !has_ledger,
        });
        shared.as_object().into_iter().flatten().for_each(|(name, value)| details[name] = value.clone());
        return terminal::print(&format!("{details}\n"));
    }
    let mut text =
        format!("restored {data_dir}: {keys} keys at version vector {}, digest {digest}\n{notes}", json!(vector));
    if !left_out.is_empty() {
        let why = "not named by --table, not placed in this region, or not in the backup";
        let _ = writeln!(text, "tables without records here ({why}): {}", left_out.join(", "));
    }
    if restored.erased > 0 {
        let _ = writeln!(text, "erased records that were left out: {}", restored.erased);
    }
    if !has_ledger {
        text.push_str("also left out: the conflict ledger (`lightcone conflicts` starts empty)\n");
    }
    let _ = writeln!(text, "next: start node {} of {}. It declares the backup's tables", node.node_id, node.cluster);
    terminal::print(&text)
}
