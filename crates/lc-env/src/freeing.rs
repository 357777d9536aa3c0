//! Returns the space of a deleted file to the file system gradually.
//!
//! ext4 discards freed blocks when it commits its own journal, and every sync on the disk waits for that commit. Freeing
//! 64 MiB at once delayed other syncs by 30 ms; steps of 8 MiB delayed them by 5 ms.

use std::fs::File;
use std::os::unix::fs::MetadataExt;

/// Shrinks a file that has no name any more, and closes it. A file that still has a name is only closed. Nobody else may
/// be reading the file. After an error, closing it frees the rest.
pub fn free_in_steps(file: File) {
    let mut length = file.metadata().ok().filter(|found| found.nlink() == 0).map_or(0, |found| found.len());
    while length > STEP_BYTES {
        length -= STEP_BYTES;
        if file.set_len(length).and_then(|()| file.sync_all()).is_err() {
            return;
        }
    }
}

pub(crate) const STEP_BYTES: u64 = 8 << 20;
