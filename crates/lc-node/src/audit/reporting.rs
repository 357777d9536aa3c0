//! Operators' requests about the audit log: its settings, this node's records, and the report of the whole cluster.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_api::audit::{AuditSettings, Records, Report, Search};
use lc_audit::{Summary, fingerprint, summarize};
use lc_catalogue::{AccessChange, Secret};
use lc_db::erasure::hash_of;
use lc_env::{Random, RealRandom};
use lc_policy::stored_key;
use serde_json::Value;

use super::witness::WITNESS_TOPIC;
use crate::admin::Refusal;
use crate::{Node, task};

impl Node {
    /// The audit log's settings.
    pub fn audit_settings(&self) -> AuditSettings {
        let audit = self.control_plane.catalogue().access().audit.clone();
        AuditSettings {
            enabled: audit.as_ref().is_some_and(|audit| audit.enabled),
            retain_days: Some(audit.as_ref().map_or(RETAIN_DAYS, |audit| audit.retain_days)),
            keys: Some(audit.is_some_and(|audit| audit.keys)),
        }
    }

    /// Changes the settings in all regions. If the future is dropped, the change may still be made.
    pub async fn set_audit(&self, by: &str, request: AuditSettings) -> Result<AuditSettings, Refusal> {
        let (present, mut secret) = (self.audit_settings(), [0; 32]);
        RealRandom.fill(&mut secret);
        let audit = lc_catalogue::Audit {
            enabled: request.enabled,
            retain_days: request.retain_days.or(present.retain_days).unwrap_or(RETAIN_DAYS),
            keys: request.keys.or(present.keys).unwrap_or_default(),
            secret: Secret::new(secret),
        };
        self.change_access(by, AccessChange::Audit(audit)).await?;
        Ok(self.audit_settings())
    }

    /// A page of this node's records. Safe to cancel.
    pub async fn search_audit(self: Arc<Node>, search: Search) -> Result<Records, Refusal> {
        let page = task::spawn_blocking(move || {
            self.write_audit(true);
            let catalogue = self.control_plane.catalogue();
            let secret = catalogue.access().audit.as_ref().map_or(&[0; 32], |audit| audit.secret.bytes());
            // An erasure knows only the hashes of its keys.
            let of_key = |key: &[u8]| [fingerprint(secret, key), fingerprint(secret, &hash_of(&stored_key(key)))];
            let fingerprints: Vec<String> = search.key.iter().flat_map(|key| of_key(key.as_bytes())).collect();
            match self.audit_disk()? {
                Some(disk) => lc_audit::search(disk.as_ref(), &search, &fingerprints),
                None => Ok(Records { records: Vec::new(), next: None }),
            }
        });
        let unreadable =
            |error: &dyn std::fmt::Display| Refusal::unavailable(format!("cannot read the audit log: {error}"));
        page.await.map_err(|error| unreadable(&error))?.map_err(|error| unreadable(&error))
    }

    /// Verifies every node's log, and sums up a period. Safe to cancel.
    pub async fn audit_report(self: Arc<Node>, period: Range<u64>) -> Result<Report, Refusal> {
        let (peers, query) = (self.known().peers.clone(), serde_json::to_vec(&period).unwrap_or_default());
        let others = self.query_some::<Summary>(&peers, SUMMARY_TIMEOUT, SUMMARY_TOPIC, &query);
        let (own, others) = tokio::join!(self.summarize_audit(period.clone()), others);
        let (mut summaries, mut unreachable) = (vec![own], Vec::new());
        for response in others {
            match response.body {
                Some(summary) => summaries.push(summary),
                None => unreachable.push((response.node, response.region)),
            }
        }
        let remote: BTreeSet<String> = self.known().distant.iter().map(|(peer, _)| peer.region.clone()).collect();
        let regions_omitted = remote.into_iter().collect();
        Ok(Report {
            enabled: Some(self.audit.is_on()),
            regions_omitted,
            ..lc_audit::report(summaries, unreachable, &period)
        })
    }

    async fn summarize_audit(self: &Arc<Node>, period: Range<u64>) -> Summary {
        let node = self.clone();
        let _ = task::spawn_blocking(move || node.write_audit(true)).await;
        self.witness_peers().await;
        let node = self.clone();
        let read = task::spawn_blocking(move || match node.audit_disk()? {
            Some(disk) => summarize(disk.as_ref(), &period),
            None => Ok(Summary::default()),
        });
        let read = read.await.map_err(|error| error.to_string()).and_then(|it| it.map_err(|error| error.to_string()));
        let unreadable = read.as_ref().err().map(|error| format!("the log cannot be read: {error}"));
        let unwritable = self.audit.failure.lock().as_ref().map(|error| format!("the log cannot be written: {error}"));
        let mut summary = read.unwrap_or_default();
        summary.problems.extend(unreadable.into_iter().chain(unwritable));
        (summary.node, summary.region) = (self.config.node_id, self.config.region.clone());
        summary
    }
}

/// Whether a peer's query concerns the audit log.
pub(crate) fn is_audit_topic(topic: u8) -> bool {
    matches!(topic, WITNESS_TOPIC | SUMMARY_TOPIC)
}

/// The response to such a query, which starts with its topic.
pub(crate) async fn respond(node: Arc<Node>, query: Bytes) -> Option<Value> {
    if query[0] == WITNESS_TOPIC {
        return serde_json::to_value(task::spawn_blocking(move || node.attest(&query[1..])).await.ok()?).ok();
    }
    let period = serde_json::from_slice(&query[1..]).ok()?;
    serde_json::to_value(node.summarize_audit(period).await).ok()
}

const SUMMARY_TOPIC: u8 = 11;
/// Below the time that the CLI waits.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(25);
/// A year, and time for its review.
const RETAIN_DAYS: u32 = 400;
