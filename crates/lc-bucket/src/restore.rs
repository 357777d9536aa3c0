//! A prefix that a restore fills. No node can use it until it is complete, and another attempt clears it.

use std::sync::Arc;
use std::time::Duration;

use lc_env::Disk;
use lc_store::Store;

use crate::background::Background;
use crate::lease::{Failure, Lease};
use crate::ownership::{claim_with_retries, clear_incomplete};
use crate::{Bucket, Error, Options};

/// Deletes the records if it is dropped before [`Restore::finish`], because they may include erased ones. Drop the
/// store first. All functions block the thread.
pub struct Restore {
    bucket: Bucket,
    options: Options,
    disk: Arc<dyn Disk>,
    lease: Lease,
}

impl Restore {
    /// Takes an empty prefix, or that of an interrupted restore of the same node, for the data directory `disk`.
    pub fn begin(bucket: &Bucket, options: Options, disk: Arc<dyn Disk>) -> Result<(Restore, Arc<dyn Store>), Error> {
        let options = Options { is_restore: true, is_new: false, ..options };
        let lease = Lease::take(bucket)?;
        let store = crate::open(bucket, &options, disk.clone())?;
        Ok((Restore { bucket: bucket.clone(), options, disk, lease }, store))
    }

    /// Closes the store, and marks the prefix as complete. `needs_purge`: no trace of its deleted rows may stay.
    pub fn finish(mut self, store: Arc<dyn Store>, needs_purge: bool) -> Result<(), Error> {
        let (background, failure) = (Background::start()?, self.lease.failure.clone());
        match needs_purge {
            true => background.wait(purge(store, failure)).map_err(|error| Error::Refused(error.to_string()))?,
            false => drop(store),
        }
        let (bucket, disk) = (self.bucket.clone(), self.disk.clone());
        let options = Options { is_restore: false, ..self.options.clone() };
        background.wait(async move { claim_with_retries(&bucket, &options, disk.as_ref()).await })?;
        self.options.is_restore = false;
        Ok(())
    }
}

/// The lease's `failure` reveals a bucket that rejects only writes.
async fn purge(store: Arc<dyn Store>, failure: Failure) -> Result<(), lc_store::Error> {
    store.purge()?;
    let mut outage_s = 0;
    while !store.is_purged()? {
        outage_s = match store.remote_stats().and_then(|stats| stats.outage).or_else(|| failure.lock().clone()) {
            Some(why) if outage_s >= OUTAGE_S_MAX => return Err(lc_store::Error::Passing { doing: "purge rows", why }),
            Some(_) => outage_s + 1,
            None => 0,
        };
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

impl Drop for Restore {
    fn drop(&mut self) {
        let (bucket, disk) = (self.bucket.clone(), self.disk.clone());
        let clear = async move { clear_incomplete(&bucket, disk.as_ref()).await };
        if self.options.is_restore
            && let Err(error) = Background::start().and_then(|background| background.wait(clear))
        {
            tracing::warn!(url = self.bucket.url(), %error, "cannot delete the records of the failed restore");
        }
    }
}

const OUTAGE_S_MAX: u32 = 600;
