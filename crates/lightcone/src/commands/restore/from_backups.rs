//! Reads a chain of backups that `lightcone backup` has taken.

use std::path::Path;

use lc_keys::Keyring;
use lc_node::Draft;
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

/// Adds one backup of the chain to the draft.
pub fn take(draft: &mut Draft, backup: &Backup, keys: Option<&Keyring>) -> Result<(), Error> {
    let manifest = &backup.manifest;
    let (mut rows, mut entries) = (0, 0);
    let out_of_order = || Error::Usage(format!("{}: unexpected rows after entries", backup.dir.display()));
    for file in &manifest.files {
        data_files::read(&backup.dir, file, keys, &mut |item| match item {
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
