//! Reports between nodes, so that one of them can show the whole cluster. A node asks for them while somebody looks, and not otherwise.
//!
//! ```text
//! 20                    asks for a report
//! 21  JSON: the rest    a report
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use lc_api::overview::Resources;
use lc_core::{Level, NodeId};
use lc_member::Outgoing;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::monitoring::overview::resources;
use crate::peers::Tag;
use crate::{Node, PeerStatus, Status};

/// A node's state and links, as it tells them to others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub takes_writes: bool,
    pub trouble: String,
    pub links: Vec<Link>,
    #[serde(default)]
    pub resources: Option<Resources>,
}

/// A link, as the node at one end measures it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Link {
    pub to: u16,
    pub up: bool,
    pub rtt_ms: Option<f64>,
    /// Upper bound for the age of the other node's writes that are missing at this end.
    pub lag_ms: Option<u64>,
    /// Writes executed at this end that the other one has not confirmed.
    pub unconfirmed: u64,
    pub sent_bytes: u64,
}

/// The last report of each node, and when it came.
#[derive(Default)]
pub(crate) struct Reports {
    by_node: Mutex<BTreeMap<u16, (Duration, Report)>>,
    asked: Mutex<Option<Duration>>,
}

impl Report {
    pub(crate) fn of(status: &Status) -> Report {
        let links = status.peers.iter().map(|peer| Link {
            to: peer.node_id,
            up: is_heard(peer),
            rtt_ms: peer.rtt_ms,
            lag_ms: peer.staleness_ms,
            unconfirmed: peer.unconfirmed_entries,
            sent_bytes: peer.wire_sent_bytes,
        });
        Report {
            takes_writes: status.takes_writes,
            trouble: status.trouble.clone(),
            links: links.collect(),
            resources: None,
        }
    }
}

/// Whether a node is linked and was heard lately. A link that is cut counts as up until its time is over, which is too long for somebody who watches.
pub(crate) fn is_heard(peer: &PeerStatus) -> bool {
    let timeout_ms = SILENT_MS + peer.rtt_ms.unwrap_or_default() as u64;
    peer.up && peer.silent_ms.is_some_and(|ms| ms < timeout_ms)
}

impl Reports {
    pub(crate) fn receive(&self, peer: u16, now: Duration, report: Report) {
        self.by_node.lock().insert(peer, (now, report));
    }

    /// The last report of a node, with its age.
    pub(crate) fn of(&self, node: u16, now: Duration) -> Option<(Duration, Report)> {
        let by_node = self.by_node.lock();
        by_node.get(&node).map(|(at, report)| (now.saturating_sub(*at), report.clone()))
    }
}

impl Node {
    /// Asks all other nodes for reports, at most so often; the answers come later.
    pub(crate) fn ask_for_reports(&self) {
        let now = self.now();
        let mut asked = self.reports.asked.lock();
        if asked.is_some_and(|at| now.saturating_sub(at) < APART) {
            return;
        }
        *asked = Some(now);
        drop(asked);
        let peers = self.known().peers.clone();
        let understand = peers.iter().filter(|peer| self.links.speaks(peer.node_id, Level::LISTS));
        let frame = Bytes::from_static(&[Tag::ReportRequest as u8]);
        self.send(understand.map(|peer| Outgoing::metadata(NodeId(peer.node_id), frame.clone())).collect());
    }
}

pub(crate) fn on_request(node: &Node, peer: u16) {
    let status = node.status();
    let report = Report { resources: Some(resources(node, &status)), ..Report::of(&status) };
    node.send(vec![Outgoing::metadata(NodeId(peer), Tag::Report.with_json(&report))]);
}

/// Ten heartbeats of an idle node.
const SILENT_MS: u64 = 1000;
/// People see a change within half a second, however many of them look.
const APART: Duration = Duration::from_millis(400);

#[cfg(test)]
mod tests {
    use super::{Link, Report, Tag};

    #[test]
    fn a_report_is_read_as_it_was_written_and_may_have_more_than_is_known() {
        let link = Link { to: 2, up: true, rtt_ms: None, lag_ms: Some(120), unconfirmed: 1, sent_bytes: 7 };
        let report = Report { takes_writes: true, trouble: String::new(), links: vec![link], resources: None };
        let frame = Tag::Report.with_json(&report);
        assert_eq!((frame[0], Tag::of(&frame)), (21, Some(Tag::Report)));
        assert_eq!(serde_json::from_slice::<Report>(&frame[1..]).expect("its own"), report);
        let newer = r#"{"takes_writes":true,"trouble":"","links":[],"mood":"good"}"#;
        assert!(serde_json::from_str::<Report>(newer).expect("readable").links.is_empty());
    }
}
