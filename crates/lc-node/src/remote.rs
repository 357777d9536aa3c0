//! Remote regions: status frames over long links, bundles, and the reports that both carry.

mod export;
mod import;
mod ledger;
mod problems;
mod sync;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use lc_api::bundles::{BlockedWrite, DistantNode, NewRemote, RemoteProblem, RemoteRegions};
use lc_catalogue::{Change, Remote, Secret};
use lc_core::{Level, NodeId};
use lc_env::{Random, RealRandom};
use lc_member::bundles::BundleError;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::admin::{Refusal, RefusalKind};
use crate::{Error, Node, task};

pub(crate) use sync::on_frame;

/// This node's state of remote regions.
#[derive(Default)]
pub(crate) struct RemoteState {
    ledger: Mutex<ledger::Ledger>,
    /// The latest status of each linked remote node.
    statuses: Mutex<BTreeMap<u16, Status>>,
    /// The newest level that each remote node reads, from its last bundle that was imported here since the start.
    pub(crate) levels: Mutex<BTreeMap<NodeId, Level>>,
    problems: Mutex<problems::Problems>,
    exports: Sessions<export::Session>,
    imports: Sessions<import::Session>,
}

/// A sender's state in the control plane, in a bundle or a status frame.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Status {
    /// The number of its data directory.
    instance: u64,
    /// The version of its catalogue.
    catalogue: u64,
    /// The newest level that its release reads. Release 7458f05 neither sends nor reads the field.
    #[serde(default)]
    level: u32,
    /// The changes that a remote node asks the recipient to propose.
    proposals: Vec<Change>,
    /// The replica, sequence number and tables of the write before which a remote node's bundle had to end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    blocked: Option<(u16, u64, Vec<String>)>,
    /// In a bundle, the problems of the remote region that the sender has found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    problems: Vec<RemoteProblem>,
    /// In a remote node's bundle, the replicas and sequence numbers after which its journal begins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    journal_start: Vec<(u16, u64)>,
}

/// Exports or imports in progress, each with the time of its last request.
struct Sessions<T>(Mutex<BTreeMap<String, (Duration, Shared<T>)>>);

type Shared<T> = Arc<tokio::sync::Mutex<T>>;

impl<T> Default for Sessions<T> {
    fn default() -> Self {
        Sessions(Mutex::default())
    }
}

impl<T> Sessions<T> {
    /// Adds a session. The one that has been idle longest is evicted, because its client may have been killed.
    fn add(&self, now: Duration, session: T) -> String {
        let (id, mut all) = (format!("{:016x}", RealRandom.u64()), self.0.lock());
        let oldest = all.iter().min_by_key(|(_, (used, _))| *used).map(|(id, _)| id.clone());
        oldest.filter(|_| all.len() >= SESSIONS_MAX).and_then(|oldest| all.remove(&oldest));
        all.insert(id.clone(), (now, Arc::new(tokio::sync::Mutex::new(session))));
        id
    }

    fn get(&self, now: Duration, id: &str) -> Result<Shared<T>, Refusal> {
        let unknown = || Refusal::not_found("no such export or import; run the command again");
        let mut all = self.0.lock();
        let (used, session) = all.get_mut(id).ok_or_else(unknown)?;
        *used = now;
        Ok(session.clone())
    }

    fn remove(&self, id: &str) {
        self.0.lock().remove(id);
    }
}

/// Restores the reports from before the restart, and starts the exchange with distant nodes.
pub(crate) fn start(node: &Arc<Node>) -> Result<(), Error> {
    ledger::load(node)?;
    node.member.write().check_own_clock(node.now(), node.wall_ms(), None);
    task::spawn(sync::run(node.clone()));
    Ok(())
}

/// The settings of a new remote region.
pub(crate) fn with_new_key(new: NewRemote) -> Remote {
    let mut key = [0; 32];
    RealRandom.fill(&mut key);
    Remote {
        delay_ms: new.delay_ms,
        absence_max_ms: new.absence_max_ms.unwrap_or(ABSENCE_MAX_MS),
        key: Secret::new(key),
    }
}

/// A remote region's key, as its file holds it.
pub(crate) fn key_text(remote: &Remote) -> String {
    BASE64_STANDARD.encode(remote.key.bytes())
}

impl Node {
    /// The nodes at the other end of long links and bundles.
    pub fn remote_regions(&self) -> RemoteRegions {
        let known = self.known();
        if known.distant.is_empty() {
            return RemoteRegions {
                is_remote: known.is_remote,
                nodes: Vec::new(),
                blocked: Vec::new(),
                problems: Vec::new(),
            };
        }
        let (now_ms, problems) = (self.right_ms(), self.remote_problems());
        let member = self.member.read();
        let reports = member.reports();
        let shown = |(peer, delay): &(crate::Peer, Option<Duration>)| {
            let (node, view) = (NodeId(peer.node_id), member.peer_view(NodeId(peer.node_id)));
            let reported =
                reports.iter().filter(|it| it.watermark.origin.node() == node).map(|it| it.watermark.ended_ms);
            let remote = known.tables.remotes().get(&if known.is_remote { NodeId(self.config.node_id) } else { node });
            DistantNode {
                node: peer.node_id,
                region: peer.region.clone(),
                delay_ms: delay.map(|delay| delay.as_millis() as u64),
                is_linked: view.as_ref().is_some_and(|view| view.up),
                report_age_ms: reported.max().filter(|ms| *ms > 0).map(|ms| now_ms.saturating_sub(ms)),
                has_all: view.is_some_and(|view| view.have.covers_all(&reports[0].durable)),
                absence_max_ms: remote.map_or(ABSENCE_MAX_MS, |remote| remote.absence_max_ms),
            }
        };
        let blocked = known.tables.remotes().keys().filter_map(|node| member.blocked_write(*node));
        let blocked = blocked.map(|write| self.describe_blocked(write)).collect();
        RemoteRegions {
            is_remote: known.is_remote,
            nodes: known.distant.iter().map(shown).collect(),
            blocked,
            problems,
        }
    }

    fn describe_blocked(&self, write: lc_member::bundles::BlockedWrite) -> BlockedWrite {
        let (known, node) = (self.known(), write.dot.replica.node().0);
        let peer = known.distant.iter().find(|(peer, _)| peer.node_id == node);
        let region = peer.map_or(&self.config.region, |(peer, _)| &peer.region).clone();
        BlockedWrite { region, tables: write.tables, stored_in: write.regions, age_ms: write.age.as_millis() as u64 }
    }

    fn own_status(&self) -> Status {
        let (instance, catalogue) = (self.control_plane.instance(), self.control_plane.catalogue().version());
        Status { instance, catalogue, level: Level::NEWEST.0, proposals: self.remote_proposals(), ..Status::default() }
    }

    /// The key of the bundles between this node and another.
    fn bundle_key(&self, other: u16) -> Result<[u8; 32], Refusal> {
        let Some(remote) = &self.config.remote else {
            let catalogue = self.control_plane.catalogue();
            let found = catalogue.remote_nodes().find(|(node, _)| node.id.0 == other);
            let unknown = || Refusal::invalid(format!("node {other} was removed, or is not a remote node"));
            return found.map(|(_, remote)| *remote.key.bytes()).ok_or_else(unknown);
        };
        let unusable = |why: String| Refusal::unavailable(format!("{}: {why}", remote.key_file.display()));
        let text = lc_env::read_text(&remote.key_file).map_err(|error| unusable(error.to_string()))?;
        let key = BASE64_STANDARD.decode(text.trim()).ok().and_then(|bytes| bytes.try_into().ok());
        key.ok_or_else(|| unusable("must be 32 bytes in base64".to_owned()))
    }
}

impl From<BundleError> for Refusal {
    fn from(error: BundleError) -> Refusal {
        let kind = if error.is_temporary() { RefusalKind::Unavailable } else { RefusalKind::Conflict };
        Refusal::new(kind, error.to_string())
    }
}

impl From<lc_bundle::Error> for Refusal {
    fn from(error: lc_bundle::Error) -> Refusal {
        Refusal::invalid(error.to_string())
    }
}

const ABSENCE_MAX_MS: u64 = 90 * 86_400_000;
const SESSIONS_MAX: usize = 16;
/// How long a step may be refused before its request fails; less than the CLI's timeout.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_millis(20);
