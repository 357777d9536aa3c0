//! The role file of a spare: settings that the cluster has assigned, and that complete the configuration file.

use std::path::{Path, PathBuf};

use lc_catalogue::growth::Spare;

use super::reading::File;
use super::{Config, Error, read_text};

/// The configuration as it would be with this text in the role file.
pub fn load_with_role(path: &Path, role: &str) -> Result<Config, Error> {
    let mut file = File::parse(path, &read_text(path)?)?;
    file.complete(File::parse(path, role)?);
    super::of_file(&file)
}

/// Adds the settings of the role file, once it exists.
pub(super) fn complete(file: &mut File) -> Result<(), Error> {
    let Some(path) = path(file)? else { return Ok(()) };
    if file.raw("node_id").is_some() {
        return Err(file.section("").together("role_file", "cannot be combined with node_id"));
    }
    if path.try_exists().unwrap_or(true) {
        file.complete(File::parse(&path, &read_text(&path)?)?);
    }
    Ok(())
}

pub(super) fn path(file: &File) -> Result<Option<PathBuf>, Error> {
    file.section("").path_if_any("role_file")
}

pub(super) fn node_id(file: &File) -> Result<u16, Error> {
    let is_idle = path(file)?.is_some() && file.raw("node_id").is_none();
    Ok(if is_idle { Spare::NODE_ID } else { file.section("").whole("node_id")? as u16 })
}
