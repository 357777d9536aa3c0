//! Notices an outage of the bucket. SlateDB retries its requests for ever, so they report none.

use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStoreExt;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::Bucket;
use crate::ownership::OWNER_OBJECT;

/// The outcome of the latest probes. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct Outage(Arc<Mutex<Failures>>);

/// The probes that have failed in a row.
#[derive(Default)]
struct Failures {
    count: u32,
    last: String,
}

impl Outage {
    /// Probes the bucket until the runtime ends.
    pub(super) fn watch(bucket: Bucket, runtime: &Handle) -> Outage {
        let outage = Outage::default();
        let shared = outage.clone();
        runtime.spawn(async move {
            let owner = bucket.prefix.clone().join(OWNER_OBJECT);
            loop {
                tokio::time::sleep(PROBE_INTERVAL).await;
                shared.note(match tokio::time::timeout(PROBE_TIMEOUT, bucket.client.head(&owner)).await {
                    Ok(outcome) => outcome.map(drop).map_err(|error| crate::Error::from(error).to_string()),
                    Err(_) => Err(format!("no successful response within {} s", PROBE_TIMEOUT.as_secs())),
                });
            }
        });
        outage
    }

    /// Why the bucket cannot be used; `None` while it can.
    pub(super) fn cause(&self) -> Option<String> {
        let failures = self.0.lock();
        (failures.count >= FAILURES_MIN).then(|| failures.last.clone())
    }

    fn note(&self, probe: Result<(), String>) {
        let mut failures = self.0.lock();
        *failures = match probe {
            Ok(()) => Failures::default(),
            Err(last) => Failures { count: failures.count.saturating_add(1), last },
        };
    }
}

const PROBE_INTERVAL: Duration = Duration::from_secs(2);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Services fail single requests now and then.
const FAILURES_MIN: u32 = 3;

#[cfg(test)]
mod tests {
    use super::Outage;

    #[test]
    fn three_failures_in_a_row_are_an_outage_and_one_success_ends_it() {
        let outage = Outage::default();
        let seen = [false, false, true, false, false, false, true].map(|has_succeeded| {
            outage.note(if has_succeeded { Ok(()) } else { Err("503".to_owned()) });
            outage.cause().is_some()
        });
        assert_eq!(seen, [false, false, false, false, false, true, false]);
    }
}
