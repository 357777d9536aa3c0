//! A node that was removed from the cluster: how it learns of its removal, and how it remembers it.
//!
//! A region that was removed while it was down comes back with a catalogue that still lists it. The nodes that refuse its links tell it that it was
//! removed, and which of its writes they have. From then on it takes no writes, after a restart either, until its operator moves the data
//! directory away.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use lc_catalogue::{Answer, Catalogue, Change, NodeState, Outcome};
use lc_core::{NodeId, ReplicaId, VersionVector};
use lc_env::Disk;
use lc_net::{Farewell, PeerAddress};
use parking_lot::Mutex;

use super::{ControlPlane, newcomer, split};
use crate::admin::Witness;
use crate::{Error, Node, task};

/// This node's removal, as far as other nodes have reported it.
#[derive(Default)]
pub(crate) struct Removal {
    notice: Mutex<Option<Notice>>,
    /// Set while a reported removal is being verified.
    checking: AtomicBool,
    /// Description of a node that goes on in a cluster of its own, and when it was last heard.
    apart: Mutex<Option<(String, Duration)>>,
}

/// The nodes that reported this node's removal, and what they had. Stored in the file `removed`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Notice {
    /// Reports by node id; empty if the catalogue itself says it.
    from: BTreeMap<u16, Word>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Word {
    region: String,
    /// The part of this node's writes that the other node had; `None`: not reported.
    has: Option<VersionVector>,
}

impl Removal {
    /// Reads the notice stored before a restart.
    pub(super) fn open(disk: &dyn Disk) -> Result<Removal, Error> {
        let is_there = disk.list()?.iter().any(|name| name == FILE);
        let notice = if is_there { Some(Notice::parse(&String::from_utf8_lossy(&disk.read(FILE)?))) } else { None };
        Ok(Removal { notice: Mutex::new(notice), ..Removal::default() })
    }

    /// Refuses a client if this node was removed.
    pub(crate) fn check(&self) -> Result<(), lc_db::Error> {
        if self.is_known() { Err(lc_db::Error::removed_node()) } else { Ok(()) }
    }

    /// Why this node takes no writes, if it was removed.
    pub(crate) fn why(&self) -> Option<String> {
        self.notice.lock().as_ref().map(Notice::why)
    }

    /// A warning that there are two clusters of this name, if that was reported lately.
    pub(crate) fn apart(&self, now: Duration) -> Option<String> {
        let apart = self.apart.lock();
        apart.as_ref().filter(|(_, at)| now.saturating_sub(*at) < APART_MAX).map(|(why, _)| why.clone())
    }

    /// The version vectors of the nodes that reported the removal.
    pub(crate) fn witnesses(&self) -> Vec<Witness> {
        let notice = self.notice.lock();
        let words = notice.iter().flat_map(|notice| notice.from.values());
        words.filter_map(|word| Some(Witness { region: word.region.clone(), has: word.has.clone()? })).collect()
    }

    /// Whether another node has refused a link because this node was removed.
    pub(super) fn was_reported(&self) -> bool {
        self.notice.lock().as_ref().is_some_and(|notice| !notice.from.is_empty())
    }

    /// Whether this node knows that it was removed.
    pub(crate) fn is_known(&self) -> bool {
        self.notice.lock().is_some()
    }

    /// Records a report. Returns the notice if the report changed it.
    fn hear(&self, said: Option<(u16, Word)>) -> Option<Notice> {
        let mut notice = self.notice.lock();
        let before = notice.clone();
        let after = notice.get_or_insert_default();
        after.from.extend(said);
        (before.as_ref() != Some(&*after)).then(|| after.clone())
    }
}

impl Notice {
    fn why(&self) -> String {
        let regions: Vec<&str> = self.from.values().map(|word| word.region.as_str()).collect();
        let who = if regions.is_empty() { String::new() } else { format!(" (reported by {})", regions.join(", ")) };
        format!(
            "it was removed from the cluster{who}; to rejoin, invite its region again and use an empty data directory"
        )
    }

    fn text(&self) -> String {
        let mut text = format!("lightcone {VERSION}\n");
        for (node, Word { region, has }) in &self.from {
            let has = has.as_ref().map_or(String::new(), |has| format!(" {has}"));
            // Writing to a String cannot fail.
            let _ = writeln!(text, "told-by {node} {region}{has}");
        }
        text
    }

    /// The file's existence says that this node was removed, so unreadable lines are skipped.
    fn parse(text: &str) -> Notice {
        let word = |line: &str| {
            let mut words = line.strip_prefix("told-by ")?.splitn(3, ' ');
            let (node, region) = (words.next()?.parse().ok()?, words.next()?.to_owned());
            Some((node, Word { region, has: words.next().and_then(vector) }))
        };
        Notice { from: text.lines().filter_map(word).collect() }
    }
}

/// Tells removed nodes of their removal.
pub(super) struct Words(pub Weak<Node>);

impl Farewell for Words {
    fn met(&self, node_id: u16, region: &str, from: SocketAddr) {
        if let Some(node) = self.0.upgrade() {
            newcomer::meet(&node, node_id, region, from);
        }
    }

    fn words(&self, node_id: u16, region: &str) -> Option<String> {
        let node = self.0.upgrade()?;
        let catalogue = node.control_plane.catalogue();
        let left = catalogue.node(NodeId(node_id)).filter(|left| !left.is_active() && left.region == region)?;
        if let Some(words) = split::farewell(&catalogue, node_id) {
            return Some(words);
        }
        // This runs on the links' runtime, which must not wait for a long command. The removed node dials again.
        let durable = node.member.try_read_for(std::time::Duration::from_millis(50))?.snapshot().durable;
        let own = |&(replica, _): &(ReplicaId, u64)| replica.node() == left.id;
        let has = if durable.len() <= SAID_MAX { durable } else { durable.iter().filter(own).collect() };
        Some(format!("node {node_id} in {region} was removed from the cluster; {} has {has}", node.config.region))
    }
}

/// Nodes that were removed lately and may not know it: this node keeps dialling them.
pub(super) fn lost(node: &Node, catalogue: &Catalogue) -> Vec<PeerAddress> {
    let (now_ms, known) = (node.wall_ms(), node.known());
    let recently = |left: &&lc_catalogue::Node| match left.state {
        NodeState::Left(_) if known.removed_voters.iter().any(|voter| voter.node_id == left.id.0) => false,
        NodeState::Left(_) if left.remote.is_some() || node.config.remote.is_some() => false,
        NodeState::Left(_) if node.control_plane.split_news.is_informed(left.id.0) => false,
        NodeState::Left(at_ms) => now_ms.saturating_sub(at_ms) < LOOKED_FOR_MS,
        NodeState::Active => false,
    };
    // A region that was invited again may have the address of its predecessor.
    let is_free = |left: &&lc_catalogue::Node| catalogue.storing_nodes().all(|other| other.address != left.address);
    let address = |left: &lc_catalogue::Node| {
        Some(PeerAddress {
            node_id: left.id.0,
            region: left.region.clone(),
            addresses: vec![left.address.parse().ok()?],
        })
    };
    if !has_place(catalogue, node.config.node_id) {
        return Vec::new();
    }
    catalogue.nodes().filter(recently).filter(is_free).filter_map(address).collect()
}

/// The catalogue or another node says that this node was removed.
pub(super) fn remove(node: &Node, said: Option<(u16, &str)>) {
    let removal = &node.control_plane.removal;
    let word = said.map(|(from, words)| {
        let applied = node.member.read().snapshot().applied;
        // Writes of others since then do not matter, and would change the file with every report.
        let known = |has: VersionVector| {
            has.iter().map(|(replica, seq)| (replica, seq.min(applied.get(replica)))).collect::<VersionVector>()
        };
        let has = words.rfind('{').and_then(|at| vector(&words[at..])).map(known);
        (from, Word { region: node.region_of(from), has })
    });
    let was_known = removal.is_known();
    let Some(notice) = removal.hear(word) else { return };
    if let Err(error) = node.control_plane.disk.write_atomic(FILE, notice.text().as_bytes()) {
        tracing::warn!(%error, "cannot record that this node was removed; its peers will report the removal again");
    }
    if !was_known {
        retire(node, notice.why());
    }
}

/// Refuses clients from now on. The journal is not truncated any more: it may hold the only copy of some writes, and it does not grow.
pub(super) fn retire(node: &Node, why: String) {
    tracing::error!(why, "this node rejects reads and writes");
    node.truncate_again_at.store(u64::MAX, Ordering::Relaxed);
    lc_member::retire(&mut node.member.write(), why);
    node.clients.kill_passive();
}

/// A node reports that this one was removed. The report may be wrong: the other node may have been cut off and have begun a control plane of its own.
pub(crate) fn on_farewell(node: &Arc<Node>, from: u16, words: String) {
    if split::on_farewell(node, from, &words) {
        return;
    }
    let removal = &node.control_plane.removal;
    if removal.is_known() {
        return remove(node, Some((from, &words)));
    }
    if node.control_plane.catalogue().node(NodeId(from)).is_some_and(|other| !other.is_active()) {
        return part(node, from);
    }
    if removal.checking.swap(true, Ordering::Relaxed) {
        return;
    }
    let node = node.clone();
    task::spawn(async move {
        if !super::has_majority(&node).await {
            remove(&node, Some((from, &words)));
        } else if has_place(&node.control_plane.catalogue(), node.config.node_id) {
            part(&node, from);
        }
        // Otherwise the catalogue has just confirmed the removal, and `apply` follows it.
        node.control_plane.removal.checking.store(false, Ordering::Relaxed);
    });
}

/// A requested removal that includes this node.
pub(super) struct Leaving(Vec<NodeId>);

impl Leaving {
    /// `None`: the change does not remove this node, or it was removed before.
    pub(super) fn of(catalogue: &Catalogue, node_id: u16, change: &Change) -> Option<Leaving> {
        let leaves = |node: &&lc_catalogue::Node| match change {
            Change::RemoveRegion { region } | Change::LoseRegion { region, .. } => node.region == *region,
            Change::RemoveNode { node: id } => node.id == *id,
            _ => false,
        };
        let nodes: Vec<NodeId> = catalogue.active_nodes().filter(leaves).map(|node| node.id).collect();
        nodes.contains(&NodeId(node_id)).then_some(Leaving(nodes))
    }
}

/// Returns once this node's copy of the catalogue or another node says that this one was removed as requested; never, if nobody requested that.
pub(super) async fn confirmed(control_plane: &ControlPlane, leaving: Option<Leaving>) -> Answer {
    let Some(Leaving(nodes)) = leaving.filter(|_| !control_plane.removal.is_known()) else {
        return std::future::pending().await;
    };
    while has_place(&control_plane.catalogue(), control_plane.node_id) && !control_plane.removal.is_known() {
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Answer { changed: true, version: control_plane.catalogue().version(), outcome: Outcome::Removed { nodes } }
}

fn has_place(catalogue: &Catalogue, node: u16) -> bool {
    catalogue.node(NodeId(node)).is_some_and(lc_catalogue::Node::is_active)
}

/// Records that two control planes go on, each without the other's node. Only people can say which one is right.
pub(super) fn part(node: &Node, from: u16) {
    let region = node.control_plane.catalogue().node(NodeId(from)).map(|other| other.region.clone());
    let region = region.unwrap_or_else(|| format!("node {from}"));
    let why = format!(
        "there are two clusters with this name: {region} continues without this node, under a reinitialized \
         control plane. Keep one cluster, stop the nodes of the other, and invite their regions again"
    );
    let removal = &node.control_plane.removal;
    if removal.apart(node.now()).as_ref() != Some(&why) {
        tracing::error!(why, "two control planes");
    }
    *removal.apart.lock() = Some((why, node.now()));
}

/// Reads `{r1:40 r2:17}`.
fn vector(text: &str) -> Option<VersionVector> {
    let pairs = text.strip_prefix('{')?.strip_suffix('}')?.split_whitespace().map(|pair| {
        let (replica, seq) = pair.strip_prefix('r')?.split_once(':')?;
        Some((ReplicaId(replica.parse().ok()?), seq.parse().ok()?))
    });
    pairs.collect()
}

const LOOK_EVERY: Duration = Duration::from_millis(50);
const FILE: &str = "removed";
const VERSION: u32 = 1;
/// The other node repeats its report every few seconds.
const APART_MAX: Duration = Duration::from_secs(60);
/// The most replicas that a farewell names; more would not fit into its packet.
const SAID_MAX: usize = 40;
/// How long removed nodes are dialled. A machine that was off for longer learns of its removal when it dials, or from its links' status.
const LOOKED_FOR_MS: u64 = 30 * 24 * 3_600_000;

#[cfg(test)]
mod tests {
    use lc_catalogue::Change;
    use lc_core::{NodeId, ReplicaId, VersionVector};
    use lc_env::{Disk, MemoryDisk};

    use super::{FILE, Leaving, Notice, Removal, Word, vector};
    use crate::control_plane::voters::tests::cluster;

    fn some(pairs: &[(u16, u64)]) -> VersionVector {
        pairs.iter().map(|&(replica, seq)| (ReplicaId(replica), seq)).collect()
    }

    #[test]
    fn a_vector_is_read_as_it_is_said() {
        for known in [some(&[]), some(&[(1, 40), (2, 17), (66, 1 << 40)])] {
            assert_eq!(vector(&known.to_string()), Some(known));
        }
        for wrong in ["", "{r1:40", "{r1}", "{1:40}", "{r1:40 r99999:1}"] {
            assert_eq!(vector(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_removed_node_remembers_who_said_so_and_what_they_had() {
        let removal = Removal::default();
        assert!(removal.hear(None).is_some() && removal.hear(None).is_none());
        let word = Word { region: "us-east".to_owned(), has: Some(some(&[(1, 40), (2, 17)])) };
        assert!(removal.hear(Some((1, word.clone()))).is_some());
        assert!(removal.hear(Some((1, word))).is_none(), "the same again is no news");
        let notice = removal.hear(Some((3, Word { region: "oslo".to_owned(), has: None }))).unwrap();
        assert_eq!(notice.text(), "lightcone 1\ntold-by 1 us-east {r1:40 r2:17}\ntold-by 3 oslo\n");
        assert_eq!(Notice::parse(&notice.text()), notice);
        assert!(notice.why().contains("(reported by us-east, oslo)"), "{}", notice.why());
    }

    /// A node of the removed region reported an unknown outcome after five seconds, because the others had stopped talking to it.
    #[test]
    fn a_node_knows_which_removals_include_it() {
        let catalogue = cluster(&[(1, "oslo"), (2, "oslo"), (3, "kyiv")]);
        let of = |node, change| Leaving::of(&catalogue, node, &change).map(|leaving| leaving.0);
        let oslo = || Change::RemoveRegion { region: "oslo".to_owned() };
        assert_eq!(of(1, oslo()), Some(vec![NodeId(1), NodeId(2)]));
        assert_eq!((of(3, oslo()), of(1, Change::RemoveNode { node: NodeId(2) })), (None, None));
        assert_eq!(of(2, Change::RemoveNode { node: NodeId(2) }), Some(vec![NodeId(2)]));
    }

    #[test]
    fn a_file_that_cannot_be_read_still_says_that_the_node_was_removed() {
        let disk = MemoryDisk::new();
        assert_eq!(Removal::open(&disk).unwrap().why(), None);
        disk.write_atomic(FILE, b"lightcone 9\n\xff\n").unwrap();
        assert!(Removal::open(&disk).unwrap().why().unwrap().contains("was removed from the cluster"));
    }
}
