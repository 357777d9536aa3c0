//! `lightcone dev --encrypt`: a key file for each region.

use super::frontends::write_secret;
use super::plan::Plan;
use crate::Error;

/// The section `[encryption]` of a node. A region that has a key from an earlier run stays encrypted.
pub(super) fn section(plan: &Plan, region: &str) -> Result<String, Error> {
    let name = format!("{region}.region-key");
    let path = plan.directory.join(&name);
    if plan.encrypts {
        write_secret(&path).map_err(Error::system(format!("write {}", path.display())))?;
    }
    Ok(if path.exists() {
        format!("\n[encryption]\nprovider = \"file\"\nkey_file = \"../{name}\"\n")
    } else {
        String::new()
    })
}
