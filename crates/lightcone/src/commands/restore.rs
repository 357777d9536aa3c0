//! `lightcone restore`: makes a data directory from a backup, before the node's first start; `lightcone restore-tables`: restores the tables' dials.

use std::path::Path;

use lc_node::backup::Item;
use lc_node::{Draft, Lacking, Restored, lacking};
use serde_json::{Value, json};

use super::backup::data_files;
use super::backup::manifest::{Backup, newest};
use crate::Error;
use crate::cli::{RestoreOptions, RestoreTablesOptions};
use crate::client::endpoint::NodeDoor;
use crate::output::terminal;
use crate::server::config;

/// Makes the data directory, completely or not at all.
pub fn run(options: &RestoreOptions) -> Result<(), Error> {
    let chain = chain(&options.from)?;
    let node = config::load(&options.config)?.node;
    let (first, last) = (&chain[0].manifest, &chain[chain.len() - 1].manifest);
    check_tables(&last.tables, "--table", &options.table)?;
    check_tables(&last.tables, "--may-leave-out", &options.may_leave_out)?;
    let region = options.in_place_of.as_deref().unwrap_or(&node.region);
    refuse_lacking(&lacking(&last.tables, &first.region, region, &options.table)?, &first.region, region, options)?;
    let draft = Draft::begin(&node.data_dir, &first.region, &last.tables)?;
    let restored = filled(draft, &chain, &node, options).inspect_err(|_| {
        // If this fails as well, the next restore removes the draft.
        let _ = lc_node::discard_draft(&node.data_dir);
    })?;
    let told = json!({
        "data_dir": node.data_dir.display().to_string(),
        "cluster": node.cluster,
        "region": node.region,
        "node": node.node_id,
        "incarnation": restored.incarnation,
        "keys": restored.keys,
        "digest": restored.digest,
        "vector": last.end["vector"],
        "left_out": restored.left_out,
        "ledger_left_out": !restored.has_ledger,
        "backup": chain[chain.len() - 1].dir.display().to_string(),
    });
    terminal::print(&if options.json { format!("{told}\n") } else { text(&told, &restored, options) })
}

/// The chain of backups to restore, beginning with the full one.
fn chain(from: &Path) -> Result<Vec<Backup>, Error> {
    let newest = newest(from)?.ok_or_else(|| {
        Error::Usage(format!(
            "{} contains no complete backup; a directory that ends in .draft is an interrupted backup",
            from.display()
        ))
    })?;
    let chain = newest.chain()?;
    let whole = chain.windows(2).all(|pair| pair[0].manifest.end["vector"] == pair[1].manifest.begin["vector"]);
    match chain[0].manifest.kind == "full" && whole {
        true => Ok(chain),
        false => Err(Error::Usage(format!("{}: the incremental backups are not consecutive", from.display()))),
    }
}

fn filled(
    mut draft: Draft,
    chain: &[Backup],
    node: &lc_node::Config,
    options: &RestoreOptions,
) -> Result<Restored, Error> {
    for backup in chain {
        take(&mut draft, backup)?;
    }
    let region = options.in_place_of.as_deref().unwrap_or(&node.region);
    Ok(draft.finish(&node.cluster, node.node_id, region, &options.table)?)
}

fn take(draft: &mut Draft, backup: &Backup) -> Result<(), Error> {
    let manifest = &backup.manifest;
    let (mut rows, mut entries) = (0, 0);
    let out_of_order = || Error::Usage(format!("{}: unexpected rows after entries", backup.dir.display()));
    for file in &manifest.files {
        data_files::read(&backup.dir, file, &mut |item| match item {
            Item::Row(..) if entries > 0 || manifest.kind != "full" => Err(out_of_order()),
            Item::Row(key, value) => {
                rows += 1;
                Ok(draft.row(&key, &value)?)
            }
            Item::Entry(_, entry) => {
                if entries == 0 && manifest.kind == "full" {
                    draft.rows_end(&manifest.begin)?;
                }
                entries += 1;
                Ok(draft.entry(entry)?)
            }
        })?;
    }
    if entries == 0 && manifest.kind == "full" {
        draft.rows_end(&manifest.begin)?;
    }
    if (rows, entries) != (manifest.rows, manifest.entries) {
        return Err(Error::Usage(format!(
            "{}: found {rows} rows and {entries} entries, but the manifest lists {} and {}",
            backup.dir.display(),
            manifest.rows,
            manifest.entries
        )));
    }
    Ok(draft.entries_end(&manifest.end)?)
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
fn refuse_lacking(lacking: &[Lacking], made_in: &str, region: &str, options: &RestoreOptions) -> Result<(), Error> {
    let unnamed: Vec<&Lacking> = lacking.iter().filter(|lost| !options.may_leave_out.contains(&lost.table)).collect();
    if unnamed.is_empty() {
        return Ok(());
    }
    let why = |lost: &&Lacking| match lost.is_in_backup {
        true => {
            format!(
                "table {}: its placement allows only {}, and this node is restored as {region}",
                lost.table, lost.placement
            )
        }
        false => format!(
            "table {}: it is placed in {}, so a backup of {made_in} does not contain it",
            lost.table, lost.placement
        ),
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

fn text(told: &Value, restored: &Restored, options: &RestoreOptions) -> String {
    let mut text = format!(
        "restored {}: {} keys at version vector {}, digest {}\nnode {} of {} starts with incarnation {}\n",
        told["data_dir"].as_str().unwrap_or_default(),
        restored.keys,
        told["vector"],
        restored.digest,
        told["node"],
        told["cluster"],
        restored.incarnation,
    );
    if !restored.left_out.is_empty() {
        text.push_str(&format!(
            "tables left out (not named by --table, not placed in this region, or not in the backup): {}\n",
            restored.left_out.join(", ")
        ));
    }
    if !restored.has_ledger {
        text.push_str("also left out: the conflict ledger (`lightcone conflicts` starts empty)\n");
    }
    text.push_str(&format!(
        "next: restore every other region from the same backup and start all nodes. Then, before clients \
         connect, run:\n  lightcone restore-tables --from {}\n\
         ",
        options.from.display()
    ));
    text
}

/// Declares those tables of a backup that are not declared yet.
pub async fn declare_tables(options: RestoreTablesOptions) -> Result<(), Error> {
    let backup = newest(&options.from)?
        .ok_or_else(|| Error::Usage(format!("{} contains no complete backup", options.from.display())))?;
    let door = NodeDoor::open(&options.door)?;
    let mut refused = Vec::new();
    for table in backup.manifest.tables.as_array().into_iter().flatten() {
        let name = table["name"].as_str().unwrap_or_default();
        // No dial of the default table was ever changed.
        if name == DEFAULT && table["version"] == 0 {
            continue;
        }
        let outcome =
            if options.dry_run { Ok("would be created".to_owned()) } else { declare(&door, name, table).await };
        match outcome {
            Ok(done) => terminal::print(&format!("table {name}: {done}\n"))?,
            Err(error) => refused
                .push(format!("table {name}: {error}\n  placement in the backup: {}", table["policy"]["placement"])),
        }
    }
    match refused.is_empty() {
        true => Ok(()),
        false => Err(Error::Asked(format!(
            "{}\ncreate these tables manually: their dials may need regions or nodes that this cluster does not have",
            refused.join("\n")
        ))),
    }
}

async fn declare(door: &NodeDoor, name: &str, table: &Value) -> Result<String, Error> {
    let mut body = table["policy"].clone();
    let (verb, path, done) = match name {
        DEFAULT => ("PATCH", "/v1/tables/default", "dials updated"),
        _ => {
            body["name"] = json!(name);
            body["restored"] = json!(true);
            ("POST", "/v1/tables", "created")
        }
    };
    match door.ask(verb, path, Some(&body), &[("already_exists", ALREADY)]).await {
        Ok(body) => {
            Ok(done.to_owned() + &body.cluster().map_or(String::new(), |cluster| format!(" in cluster {cluster}")))
        }
        Err(error) if error.to_string().ends_with(ALREADY) => Ok("already exists and was not changed".to_owned()),
        Err(error) => Err(error),
    }
}

const DEFAULT: &str = "default";
const ALREADY: &str = "the table was not changed";
