//! The id with which a machine presents an invitation. The cluster admits the same id again, so a file beside the
//! node's directory keeps it for as long as the outcome is unknown.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use lc_env::{Random, RealRandom};

use crate::Error;

pub(super) struct Attempt {
    /// Random, so that the cluster can distinguish two machines with the same token.
    pub instance: String,
    file: PathBuf,
    is_repeated: bool,
}

impl Attempt {
    /// Continues the unfinished attempt for this absolute path, or begins one.
    pub(super) fn open(directory: &Path) -> Result<Attempt, Error> {
        let name = directory.file_name().unwrap_or_default().to_string_lossy();
        let file = directory.with_file_name(format!(".lightcone-join-{name}"));
        if let Some(instance) = fs::read_to_string(&file).ok().filter(|text| u128::from_str_radix(text, 16).is_ok()) {
            return Ok(Attempt { instance, file, is_repeated: true });
        }
        let mut bytes = [0; 16];
        RealRandom.fill(&mut bytes);
        let instance = format!("{:032x}", u128::from_le_bytes(bytes));
        store(&file, &instance).map_err(Error::system(format!("write {}", file.display())))?;
        Ok(Attempt { instance, file, is_repeated: false })
    }

    /// Forgets the id, unless the cluster may have admitted it.
    pub(super) fn failed(&self, error: &Error) {
        let is_refused = matches!(error, Error::Refused { code, .. } if !UNKNOWN_OUTCOMES.contains(&code.as_str()));
        if is_refused && !self.is_repeated {
            self.end();
        }
    }

    pub(super) fn end(&self) {
        let _ = fs::remove_file(&self.file);
    }
}

fn store(path: &Path, instance: &str) -> io::Result<()> {
    // A crash may have left an empty file.
    let _ = fs::remove_file(path);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(instance.as_bytes())?;
    file.sync_all()?;
    File::open(path.parent().unwrap_or(path))?.sync_all()
}

/// The error of a proxy has no code.
const UNKNOWN_OUTCOMES: [&str; 5] = ["unavailable", "unreachable", "timeout", "stopped", ""];
