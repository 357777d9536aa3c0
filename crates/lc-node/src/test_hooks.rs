//! Hooks for the residency tests. They work only on a node with `emulation_allowed`, such as those of a dev cluster.

use std::fs::File;
use std::io::Write;
use std::sync::Arc;

use lc_policy::Tables;

use crate::Config;

/// Appends every frame that this node receives, decrypted and decompressed, to a file in the directory
/// `LIGHTCONE_TEST_FRAMES`.
pub(crate) struct FrameCapture(File);

impl FrameCapture {
    pub(crate) fn open(config: &Config) -> Option<FrameCapture> {
        let directory = std::env::var_os("LIGHTCONE_TEST_FRAMES").filter(|_| config.emulation)?;
        let path = std::path::Path::new(&directory).join(format!("{}.{}.frames", config.region, config.node_id));
        tracing::warn!(path = %path.display(), "LIGHTCONE_TEST_FRAMES is set: received data is written to a file");
        let file = File::options().create(true).append(true).open(path);
        file.inspect_err(|error| tracing::error!(%error, "cannot capture frames")).ok().map(FrameCapture)
    }

    pub(crate) fn record(&mut self, frame: &[u8]) {
        if let Err(error) = self.0.write_all(frame) {
            tracing::error!(%error, "cannot capture a frame");
        }
    }
}

/// The tables that this node enforces. With `LIGHTCONE_TEST_IGNORE_PLACEMENT` they are all placed everywhere, so that a
/// test can show that it would notice a leak.
pub(crate) fn enforced_tables(config: &Config, tables: Arc<Tables>) -> Arc<Tables> {
    if !config.emulation || std::env::var_os("LIGHTCONE_TEST_IGNORE_PLACEMENT").is_none() {
        return tables;
    }
    tracing::warn!("LIGHTCONE_TEST_IGNORE_PLACEMENT is set: every table is replicated to every region");
    Arc::new(tables.without_placements())
}
