//! The token of a node without `http.token_file`. Its HTTP API is open only until clients need a password, and the
//! operator must not be locked out then.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use lc_env::{Random, RealRandom};

use super::config::HttpConfig;

/// The token's file in a data directory.
pub fn file_in(data_dir: &Path) -> PathBuf {
    data_dir.join("operator.token")
}

/// The token, if the node has created one and this process may read it.
pub fn read(data_dir: &Path) -> Option<String> {
    lc_env::read_first_line(&file_in(data_dir)).ok().filter(|token| token.len() >= 2 * TOKEN_BYTES)
}

/// The token of a starting node that needs one. It is created at the first start, unless the disk is full.
pub fn of_node(http: &HttpConfig, data_dir: &Path) -> Option<String> {
    if http.token.is_some() {
        return None;
    }
    read(data_dir).or_else(|| {
        create(&file_in(data_dir)).inspect_err(|error| tracing::warn!(%error, "cannot write operator.token")).ok()
    })
}

fn create(file: &Path) -> std::io::Result<String> {
    let mut bytes = [0; TOKEN_BYTES];
    RealRandom.fill(&mut bytes);
    let token = bytes.map(|byte| format!("{byte:02x}")).concat();
    let mut file = std::fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(file)?;
    writeln!(file, "{token}")?;
    Ok(token)
}

const TOKEN_BYTES: usize = 32;
