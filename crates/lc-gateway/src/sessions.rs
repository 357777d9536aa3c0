//! Read-your-writes: takes a session token after a write, and waits for a token before a later request.

use std::collections::HashSet;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use lc_api::sessions::{NewSession, SessionWait, SessionWaited};
use parking_lot::Mutex;

use crate::cluster::Cluster;

/// Whether this region has the writes of a token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Coverage {
    Covered,
    /// Not yet, or no local node responds.
    Behind,
    /// Waiting cannot help: for example, the token's key has expired, or its writes were lost with a removed node.
    Unknown,
}

/// The tokens that this region is known to cover, so that each is checked only once.
#[derive(Default)]
pub(crate) struct Sessions {
    covered: Mutex<RecentTokens>,
}

impl Sessions {
    /// Waits until every node of the region has the token's writes. Safe to cancel.
    pub(crate) async fn wait(&self, cluster: &Cluster, token: &str, limit: Duration) -> Coverage {
        if self.covered.lock().contains(token) {
            return Coverage::Covered;
        }
        let Some(node) = cluster.view().local_node else { return Coverage::Behind };
        let body = SessionWait { session: token.to_owned(), timeout_ms: Some(limit.as_millis() as u64) };
        let body = Some(lc_api::to_json(&body).to_string().into());
        match Box::pin(cluster.call::<SessionWaited>(node, "/v1/sessions/wait", body, limit)).await {
            Ok(SessionWaited { covered: true }) => {
                self.covered.lock().insert(token);
                Coverage::Covered
            }
            Err(error) if error.status == Some(StatusCode::BAD_REQUEST) => Coverage::Unknown,
            _ => Coverage::Behind,
        }
    }
}

/// A token for all writes that the region's nodes have applied. Safe to cancel.
pub(crate) async fn take_token(cluster: &Cluster) -> Option<String> {
    let node = cluster.view().local_node?;
    let call = cluster.call::<NewSession>(node, "/v1/sessions?scope=region", Some(Bytes::new()), Duration::ZERO);
    Box::pin(call).await.ok().map(|new| new.session)
}

/// Two generations of tokens. When the newer one is full, the older one is dropped.
#[derive(Default)]
struct RecentTokens {
    newer: HashSet<Box<str>>,
    older: HashSet<Box<str>>,
    newer_bytes: usize,
}

impl RecentTokens {
    fn contains(&self, token: &str) -> bool {
        self.newer.contains(token) || self.older.contains(token)
    }

    fn insert(&mut self, token: &str) {
        if self.newer_bytes > GENERATION_BYTES_MAX {
            self.older = std::mem::take(&mut self.newer);
            self.newer_bytes = 0;
        }
        self.newer.insert(token.into());
        self.newer_bytes += token.len();
    }
}

/// About 30,000 tokens of a cluster with five regions.
const GENERATION_BYTES_MAX: usize = 2 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::{GENERATION_BYTES_MAX, RecentTokens};

    #[test]
    fn old_tokens_are_forgotten() {
        let (mut recent, token) = (RecentTokens::default(), |number: usize| format!("{number:02048}"));
        let count = 3 * GENERATION_BYTES_MAX / 2048;
        (0..count).for_each(|number| recent.insert(&token(number)));
        assert!(!recent.contains(&token(0)) && recent.contains(&token(count - GENERATION_BYTES_MAX / 2048)));
    }
}
