//! The file of a backup that has the users, the roles and the audit log's settings. It is apart from the manifest,
//! because password hashes must be encrypted with the records.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use lc_catalogue::Access;
use lc_env::encryption::{decrypt_file, encrypt_file};
use lc_keys::Keyring;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::manifest::{Backup, DataFile, hex};
use crate::Error;

/// Writes the file durably. `None` for a cluster that has neither users nor an audit log.
pub fn write(dir: &Path, access: &Value, keys: Option<&Keyring>) -> Result<Option<DataFile>, Error> {
    if access.is_null() {
        return Ok(None);
    }
    let (path, text) = (dir.join(NAME), access.to_string().into_bytes());
    let bytes = keys.map_or_else(|| text.clone(), |keys| encrypt_file(keys, NAME.as_bytes(), &text));
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
    let written = file.and_then(|mut file| file.write_all(&bytes).and_then(|()| file.sync_all()));
    written.map_err(Error::system(format!("write {}", path.display())))?;
    Ok(Some(DataFile { name: NAME.to_owned(), bytes: bytes.len() as u64, sha256: hex(&Sha256::digest(&bytes)) }))
}

/// The verified content of a backup's file; empty if its manifest lists none.
pub fn read(backup: &Backup, keys: Option<&Keyring>) -> Result<Access, Error> {
    let Some(listed) = &backup.manifest.users else { return Ok(Access::default()) };
    let path = backup.dir.join(NAME);
    let bytes = fs::read(&path).map_err(Error::system(format!("read {}", path.display())))?;
    let intact = Some(bytes).filter(|bytes| hex(&Sha256::digest(bytes)) == listed.sha256);
    let text = intact.and_then(|bytes| match keys {
        Some(keys) => decrypt_file(keys, NAME.as_bytes(), bytes),
        None => Some(bytes),
    });
    let corrupt = || Error::Usage(format!("{} is corrupt: it does not match the manifest", path.display()));
    let invalid = |error| lc_backup::Error::Invalid(format!("invalid users in the backup: {error}"));
    Ok(serde_json::from_slice(&text.ok_or_else(corrupt)?).map_err(invalid)?)
}

const NAME: &str = "users";
