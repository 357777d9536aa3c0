//! Reports the local application's successes and failures to a node, for canaries and drains.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use hyper::StatusCode;
use lc_api::routing::RequestReport;

use crate::cluster::Cluster;

/// The requests since the last report.
#[derive(Default)]
pub(crate) struct Outcomes {
    succeeded: AtomicU32,
    failed: AtomicU32,
}

impl Outcomes {
    pub(crate) fn count(&self, has_failed: bool) {
        if has_failed { &self.failed } else { &self.succeeded }.fetch_add(1, Ordering::Relaxed);
    }

    /// Reports until it is cancelled. A report that fails is not repeated.
    pub(crate) async fn report(self: Arc<Self>, cluster: Arc<Cluster>) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let [succeeded, failed] = [&self.succeeded, &self.failed].map(|count| count.swap(0, Ordering::Relaxed));
            let Some(node) = cluster.view().local_node.filter(|_| succeeded > 0 || failed > 0) else { continue };
            let body = lc_api::to_json(&RequestReport { succeeded, failed }).to_string();
            let sent = cluster.call::<()>(node, "/v1/routes/requests", Some(body.into()), Duration::ZERO).await;
            if sent.is_err_and(|error| error.status == Some(StatusCode::FORBIDDEN)) {
                return tracing::info!("the token is read-only, so canaries do not see the application's errors");
            }
        }
    }
}

const INTERVAL: Duration = Duration::from_secs(1);
