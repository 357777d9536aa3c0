//! Reads a chain of backups that `lightcone backup` has taken.

use std::path::Path;

use lc_backup::{Checkpoint, Definitions, Replay};
use lc_keys::Keyring;
use lc_node::backup::Item;

use crate::Error;
use crate::commands::backup::data_files;
use crate::commands::backup::manifest::{Backup, newest};

/// The chain of backups to restore, beginning with the full one.
pub fn chain(from: &Path) -> Result<Vec<Backup>, Error> {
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

/// Adds one backup of the chain to the records, without its entries from `before_ms` on.
pub fn take(replay: &mut Replay, backup: &Backup, keys: Option<&Keyring>, before_ms: Option<u64>) -> Result<(), Error> {
    let manifest = &backup.manifest;
    let invalid = |error: serde_json::Error| Error::Usage(format!("{}: {error}", backup.dir.display()));
    if before_ms.is_some() {
        let level = serde_json::from_value(manifest.end["level"].clone()).map_err(invalid)?;
        let legacy_numbering = manifest.end["legacy_numbering"] == true;
        let definitions = Definitions { level, legacy_numbering, ..Definitions::default() };
        replay.stop_at(before_ms, &definitions)?;
    }
    let (mut rows, mut entries) = (0, 0);
    let out_of_order = || Error::Usage(format!("{}: unexpected rows after entries", backup.dir.display()));
    for file in &manifest.files {
        data_files::read(&backup.dir, file, keys, &mut |item| match item {
            Item::Row(..) if entries > 0 || manifest.kind != "full" => Err(out_of_order()),
            Item::Row(key, value) => {
                rows += 1;
                Ok(replay.row(&key, &value)?)
            }
            Item::Entry(_, entry) => {
                if entries == 0 && manifest.kind == "full" {
                    replay.rows_end(&manifest.begin)?;
                }
                entries += 1;
                Ok(replay.entry(entry)?)
            }
        })?;
    }
    if entries == 0 && manifest.kind == "full" {
        replay.rows_end(&manifest.begin)?;
    }
    if (rows, entries) != (manifest.rows, manifest.entries) {
        return Err(Error::Usage(format!(
            "{}: found {rows} rows and {entries} entries, but the manifest lists {} and {}",
            backup.dir.display(),
            manifest.rows,
            manifest.entries
        )));
    }
    if before_ms.is_some() {
        // The replay compares the digest only if no entry was left out.
        let end = &manifest.end;
        let checkpoint = serde_json::json!({
            "vector": end["vector"],
            "digest": [end["digest"], end["keys"]],
            "hlc": end["hlc"],
            "uncommitted": end["uncommitted"].as_object().cloned().unwrap_or_default(),
        });
        return Ok(replay.segment_end(&serde_json::from_value::<Checkpoint>(checkpoint).map_err(invalid)?)?);
    }
    Ok(replay.entries_end(&manifest.end)?)
}
