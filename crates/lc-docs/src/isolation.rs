//! Runs yrs so that no document can end the process.

use std::io;
use std::thread::{Builder, scope};

/// Runs `work` on a thread with a large stack, and waits for it. yrs recurses once for each level of nested types, and
/// panics on some updates; after an error, whatever `work` has changed must be dropped.
pub(crate) fn isolated<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    tokio::task::block_in_place(|| {
        scope(|scope| {
            let thread =
                Builder::new().name("document".to_owned()).stack_size(STACK_BYTES).spawn_scoped(scope, work)?;
            thread.join().map_err(|_| io::Error::other("the document cannot be processed"))
        })
    })
}

/// Over 5 KiB for each of a document's 100,000 nested types. Only the part that is used takes memory.
const STACK_BYTES: usize = 512 << 20;
