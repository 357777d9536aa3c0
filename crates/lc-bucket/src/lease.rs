//! Tells a running restore from a killed one: it keeps rewriting an object. No clocks are compared.

use std::sync::Arc;
use std::time::Duration;

use lc_env::{Random, RealRandom};
use object_store::path::Path;
use object_store::{ObjectStoreExt, PutMode, UpdateVersion};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::background::Background;
use crate::ownership::ATTEMPTS;
use crate::{Bucket, Error, probe};

/// Why the latest renewal has failed, if it has.
pub(crate) type Failure = Arc<Mutex<Option<String>>>;

/// Released when it is dropped. All functions block the thread.
pub(crate) struct Lease {
    pub failure: Failure,
    renewal: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
    background: Background,
}

impl Lease {
    pub(crate) fn take(bucket: &Bucket) -> Result<Lease, Error> {
        let (background, failure) = (Background::start()?, Failure::default());
        background.wait(acquire_with_retries(bucket.clone()))?;
        let (stop, stopped) = oneshot::channel();
        let task = background.handle.spawn(renew(bucket.clone(), failure.clone(), stopped));
        Ok(Lease { failure, renewal: Some((stop, task)), background })
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some((stop, task)) = self.renewal.take() {
            drop(stop);
            self.background.wait(async move { timeout(EXPIRY, task).await.is_ok() });
        }
    }
}

/// Like the leftover of a probe, the object does not make a prefix used.
pub(crate) fn path(bucket: &Bucket) -> Path {
    bucket.prefix.clone().join("probe-restore")
}

async fn acquire_with_retries(bucket: Bucket) -> Result<(), Error> {
    for _ in 1..ATTEMPTS {
        match acquire(&bucket).await {
            Err(Error::Unavailable(_)) => sleep(INTERVAL).await,
            outcome => return outcome,
        }
    }
    acquire(&bucket).await
}

async fn acquire(bucket: &Bucket) -> Result<(), Error> {
    probe::check(bucket.client.as_ref(), &bucket.prefix).await?;
    let mode = match bucket.client.head(&path(bucket)).await {
        Err(object_store::Error::NotFound { .. }) => PutMode::Create,
        found => {
            let found = found?;
            sleep(EXPIRY).await;
            PutMode::Update(UpdateVersion { e_tag: found.e_tag, version: found.version })
        }
    };
    match write(bucket, mode).await? {
        true => Ok(()),
        false => Err(Error::Refused("another restore is running in this prefix".to_owned())),
    }
}

async fn renew(bucket: Bucket, failure: Failure, mut stopped: oneshot::Receiver<()>) {
    while timeout(INTERVAL, &mut stopped).await.is_err() {
        let written = write(&bucket, PutMode::Overwrite).await;
        *failure.lock() = written.err().map(|error| error.to_string());
    }
    // If this fails, the lease expires.
    let _ = bucket.client.delete(&path(&bucket)).await;
}

async fn write(bucket: &Bucket, mode: PutMode) -> Result<bool, Error> {
    let (object, text) = (path(bucket), RealRandom.u64().to_string());
    Ok(probe::put(bucket.client.as_ref(), &object, &text, mode).await?.is_some())
}

const INTERVAL: Duration = Duration::from_secs(1);
const EXPIRY: Duration = Duration::from_secs(15);
