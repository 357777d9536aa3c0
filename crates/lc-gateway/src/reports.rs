//! Reports to a node: the local application's successes and failures for canaries, and activity for drains.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use lc_api::routing::RequestReport;

use crate::cluster::Cluster;

/// The requests since the last report.
#[derive(Default)]
pub(crate) struct Outcomes {
    succeeded: AtomicU32,
    failed: AtomicU32,
    /// The requests that stopping this gateway would break, including those that it forwards.
    pub running: AtomicU32,
}

impl Outcomes {
    pub(crate) fn count(&self, has_failed: bool) {
        if has_failed { &self.failed } else { &self.succeeded }.fetch_add(1, Ordering::Relaxed);
    }

    /// Reports until it is cancelled. A report that fails is not repeated.
    pub(crate) async fn report(self: Arc<Self>, cluster: Arc<Cluster>, region: String) {
        let mut may_count = true;
        loop {
            tokio::time::sleep(INTERVAL).await;
            let [succeeded, failed] = [&self.succeeded, &self.failed].map(|count| count.swap(0, Ordering::Relaxed));
            let (view, has_served) = (cluster.view(), succeeded > 0 || failed > 0);
            let Some(node) = view.local_node else { continue };
            let is_drained = view.map.regions.get(&region).is_some_and(|own| own.drained);
            if is_drained && (has_served || self.running.load(Ordering::Relaxed) > 0) {
                // A node of an older release lacks this route, and sees only the counts.
                let _ = cluster.call::<()>(node, "/v1/routes/activity", Some(Bytes::new()), Duration::ZERO).await;
            }
            if may_count && has_served {
                let body = lc_api::to_json(&RequestReport { succeeded, failed }).to_string();
                let sent = cluster.call::<()>(node, "/v1/routes/requests", Some(body.into()), Duration::ZERO).await;
                may_count = !sent.is_err_and(|error| error.status == Some(StatusCode::FORBIDDEN));
                if !may_count {
                    tracing::info!("the token is read-only, so canaries do not see the application's errors");
                }
            }
        }
    }
}

/// Well below the 2 s after which a drained node counts as idle.
const INTERVAL: Duration = Duration::from_millis(500);
