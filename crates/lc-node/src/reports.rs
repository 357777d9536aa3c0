//! Reports between nodes, so that one of them can show the whole cluster. A node asks for them while somebody looks, and not otherwise.
//!
//! ```text
//! 20                    asks for a report
//! 21  JSON: the rest    a report
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Level, NodeId};
use lc_member::Outgoing;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{Node, PeerStatus, Status};

/// A node's state and links, as it tells them to others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub takes_writes: bool,
    pub trouble: String,
    pub links: Vec<Link>,
}

/// A link, as the node at one end measures it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Link {
    pub to: u16,
    pub up: bool,
    pub rtt_ms: Option<f64>,
    /// Upper bound for the age of the other node's writes that are missing at this end.
    pub lag_ms: Option<u64>,
    /// Writes decided at this end that the other one has not confirmed.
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
        Report { takes_writes: status.takes_writes, trouble: status.trouble.clone(), links: links.collect() }
    }
}

/// Whether a node is linked and was heard lately. A link that is cut counts as up until its time is over, which is too long for somebody who watches.
pub(crate) fn is_heard(peer: &PeerStatus) -> bool {
    let patience_ms = SILENT_MS + peer.rtt_ms.unwrap_or_default() as u64;
    peer.up && peer.silent_ms.is_some_and(|ms| ms < patience_ms)
}

impl Reports {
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
        let Some(wired) = self.links.get() else { return };
        let peers = self.known().peers.clone();
        let understand = peers.iter().filter(|peer| wired.links.speaks(peer.node_id, Level::LISTS.0));
        let frame = Bytes::from_static(&[ASK_FRAME]);
        self.send(understand.map(|peer| Outgoing::metadata(NodeId(peer.node_id), frame.clone())).collect());
    }
}

/// Whether a frame is one of those in this file.
pub(crate) fn is_report_frame(frame: &[u8]) -> bool {
    matches!(frame.first(), Some(&(ASK_FRAME | REPORT_FRAME)))
}

pub(crate) fn on_frame(node: &Node, peer: u16, frame: &Bytes) {
    if frame.first() == Some(&ASK_FRAME) {
        let report = encode(&Report::of(&node.status()));
        return node.send(vec![Outgoing::metadata(NodeId(peer), report)]);
    }
    match serde_json::from_slice(&frame[1..]) {
        Ok(report) => drop(node.reports.by_node.lock().insert(peer, (node.now(), report))),
        Err(error) => tracing::warn!(peer, %error, "ignored a malformed report from a peer"),
    }
}

fn encode(report: &Report) -> Bytes {
    let mut frame = vec![REPORT_FRAME];
    // Numbers and text always become JSON, and a vector takes all bytes.
    let _ = serde_json::to_writer(&mut frame, report);
    frame.into()
}

const ASK_FRAME: u8 = 20;
const REPORT_FRAME: u8 = 21;
/// Ten heartbeats of an idle node.
const SILENT_MS: u64 = 1000;
/// People see a change within half a second, however many of them look.
const APART: Duration = Duration::from_millis(400);

#[cfg(test)]
mod tests {
    use super::{Link, Report, encode, is_report_frame};

    #[test]
    fn a_report_is_read_as_it_was_written_and_may_have_more_than_is_known() {
        let link = Link { to: 2, up: true, rtt_ms: None, lag_ms: Some(120), unconfirmed: 1, sent_bytes: 7 };
        let report = Report { takes_writes: true, trouble: String::new(), links: vec![link] };
        let frame = encode(&report);
        assert!(is_report_frame(&frame) && !is_report_frame(&[19]));
        assert_eq!(serde_json::from_slice::<Report>(&frame[1..]).expect("its own"), report);
        let newer = r#"{"takes_writes":true,"trouble":"","links":[],"mood":"good"}"#;
        assert!(serde_json::from_str::<Report>(newer).expect("readable").links.is_empty());
    }
}
