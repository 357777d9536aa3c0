//! The node's part of the control plane: its copy of the catalogue, kept by consensus, and the consequences of each change for this node.
//!
//! Clients' commands never wait for consensus. They use [`Known`], which is replaced whenever the catalogue changes. Without a reachable
//! leader the last known state stays in force.

pub(crate) mod bootstrap;
mod clone_detection;
mod elections;
mod frames;
mod handovers;
mod instance;
mod level;
mod newcomer;
mod outlived;
pub(crate) mod quorum_recovery;
mod rehoming;
pub(crate) mod relay;
mod remote;
mod removal;
mod removed_voters;
mod restored_tables;
pub(crate) mod split;
mod stuck_leader;
mod voters;
mod whereabouts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lc_catalogue::{Answer, Catalogue, Change, Command, decode_answer, encode_command};
use lc_core::NodeId;
use lc_db::SessionKey;
use lc_env::Disk;
use lc_member::Member;
use lc_policy::Tables;
use lc_raft::{Group, Machine};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

pub(crate) use frames::on_raft_frame;
pub(crate) use level::{link_version_min, of_records, wait_if_alone};
pub use newcomer::BEGINS_CLUSTER;
pub(crate) use quorum_recovery::{Kinship, LINK_VERSION};
pub(crate) use relay::is_reachable;
pub(crate) use removal::on_farewell;
pub(crate) use removed_voters::is_ignored;
pub(crate) use restored_tables::RESTORED_TABLES;

use frames::LinkCarrier;

use crate::{Config, Error, Node, Peer, admin, task};
use instance::Directory;
pub(crate) use instance::directory_number;
use newcomer::Newcomer;
use quorum_recovery::Kin;
use removal::Removal;
use restored_tables::RestoredTables;
use whereabouts::Whereabouts;

/// The parts of the catalogue that the data path uses.
pub(crate) struct Known {
    /// The tables and their dials.
    pub tables: Arc<Tables>,
    /// The other nodes that count: none that is remote, and none at all on a remote node.
    pub peers: Vec<Peer>,
    /// The nodes at the other end of long links and bundles: the remote ones, or on a remote node all others. Each has
    /// the one-way delay of its link, if it has a link.
    pub distant: Vec<(Peer, Option<Duration>)>,
    /// Whether this node is a remote one.
    pub is_remote: bool,
    /// Nodes that were removed from the cluster.
    pub left: Vec<NodeId>,
    /// The removed nodes that still vote. Their links carry only Raft frames.
    pub removed_voters: Vec<Peer>,
    /// How many regions there are.
    pub regions: usize,
    /// Whether this node's region has other nodes.
    pub has_neighbours: bool,
    /// How many zones of this node's region have nodes.
    pub zones: usize,
    /// Keys of session tokens; the first one signs.
    pub session_keys: Vec<SessionKey>,
    /// Keys of the cursors of change feeds; the first one signs.
    pub cursor_keys: Vec<SessionKey>,
}

impl Known {
    /// Takes the catalogue, completed by the configuration and by the peers that this node has met where the catalogue says nothing yet.
    pub(crate) fn of(catalogue: &Catalogue, config: &Config, control_plane: &ControlPlane) -> Known {
        let met = control_plane.met(catalogue);
        let peer = |node: &lc_catalogue::Node| {
            let configured = config.peers.iter().find(|peer| peer.node_id == node.id.0);
            let addresses = whereabouts::of_peer(configured, &node.address);
            Peer { node_id: node.id.0, region: node.region.clone(), zone: node.zone_name(), addresses }
        };
        let mut peers: Vec<Peer> = catalogue.peers_of(NodeId(config.node_id)).map(peer).collect();
        // A peer that the catalogue names as left stays away, whatever an old file says.
        let unknown = |peer: &&Peer| !catalogue.nodes().any(|node| node.id.0 == peer.node_id);
        peers.extend(config.peers.iter().filter(unknown).cloned());
        let unnamed = |peer: &&Peer| unknown(peer) && config.peers.iter().all(|other| other.node_id != peer.node_id);
        peers.extend(met.iter().filter(unnamed).cloned());
        let names: BTreeSet<&str> = peers.iter().map(|peer| peer.region.as_str()).collect();
        let regions = names.len() + usize::from(!names.contains(config.region.as_str()) && config.remote.is_none());
        let neighbours: Vec<&Peer> = peers.iter().filter(|peer| peer.region == config.region).collect();
        let zones = neighbours.iter().filter_map(|peer| peer.zone.clone()).chain([config.zone_name()]);
        let session_keys: Vec<_> =
            catalogue.session_keys().iter().map(|key| SessionKey::new(*key.secret.bytes())).collect();
        let has_neighbours = !neighbours.is_empty();
        let zones = zones.collect::<BTreeSet<String>>().len();
        let distant = match &config.remote {
            Some(remote) => peers.drain(..).map(|peer| (peer, remote.delay)).collect(),
            None => {
                let remotes = catalogue.remote_nodes();
                remotes.map(|(node, remote)| (peer(node), remote.delay_ms.map(Duration::from_millis))).collect()
            }
        };
        let voters = control_plane.status().voters;
        Known {
            removed_voters: removed_voters::among(catalogue, &voters, config.node_id).map(peer).collect(),
            distant,
            is_remote: config.remote.is_some(),
            has_neighbours,
            zones,
            tables: crate::test_hooks::enforced_tables(config, control_plane.restored.or_those_of(catalogue)),
            regions,
            left: catalogue.nodes().filter(|node| !node.is_active()).map(|node| node.id).collect(),
            cursor_keys: crate::request::changes::cursor_keys(catalogue, &session_keys),
            session_keys,
            peers,
        }
    }

    /// The other nodes, in the form that the member needs.
    pub(crate) fn members(&self) -> Vec<lc_member::Peer> {
        let member = |peer: &Peer| lc_member::Peer {
            node: NodeId(peer.node_id),
            region: peer.region.clone(),
            zone: peer.zone.clone(),
        };
        let distant = self.distant.iter().filter(|_| self.is_remote).map(|(peer, _)| peer);
        self.peers.iter().chain(distant).map(member).collect()
    }

    /// Every other node, distant ones too.
    pub(crate) fn all_peers(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().chain(self.distant.iter().map(|(peer, _)| peer))
    }

    pub(crate) fn is_distant(&self, node: u16) -> bool {
        self.distant.iter().any(|(peer, _)| peer.node_id == node)
    }

    /// The addresses of the nodes that have links with this one.
    pub(crate) fn link_addresses(&self) -> Vec<lc_net::PeerAddress> {
        let distant = self.distant.iter().filter(|(_, delay)| delay.is_some()).map(|(peer, _)| peer);
        self.peers.iter().chain(distant).chain(&self.removed_voters).map(Peer::link_address).collect()
    }

    /// Starts the links to these nodes, each with its delay, and ends all others.
    pub(crate) fn set_links(&self, links: &lc_net::Links) -> Result<(), lc_net::Error> {
        links.set_delays(self.distant.iter().filter_map(|(peer, delay)| Some((peer.node_id, (*delay)?))).collect());
        links.set_peers(self.link_addresses())
    }
}

/// The consensus group, and the catalogue as it was last applied here.
pub(crate) struct ControlPlane {
    /// This node's member of the group. Replaced when the group is reinitialized.
    group: RwLock<Group>,
    node_id: u16,
    kin: Kin,
    split_news: split::SplitNews,
    publish: Arc<watch::Sender<Arc<Catalogue>>>,
    published: watch::Receiver<Arc<Catalogue>>,
    /// The version of the catalogue that is in force on this node.
    pub(crate) followed: watch::Sender<u64>,
    links: Arc<LinkCarrier>,
    /// Set while a peer reports a link with another process of this node's id.
    pub(crate) turned_away: AtomicBool,
    /// Peers that reported that they know of no cluster either.
    unfounded: Mutex<BTreeSet<u16>>,
    pub(crate) removal: Removal,
    /// For each table with `rehome=auto` of which this node is the primary, the trend of its writes in words.
    rehoming: Mutex<BTreeMap<String, String>>,
    whereabouts: Whereabouts,
    newcomer: Newcomer,
    pub(crate) restored: RestoredTables,
    /// Set on a remote node.
    remote: Option<remote::Remote>,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) audit: Arc<crate::audit::Audit>,
}

impl ControlPlane {
    /// Opens the control plane's files. When it returns, everything that was committed and known here before is known again.
    pub(crate) async fn start(config: &Config, disk: Arc<dyn Disk>) -> Result<ControlPlane, Error> {
        let directory = Directory::open(disk.as_ref(), &config.data_dir)?;
        let (publish, published) = watch::channel(Arc::new(Catalogue::default()));
        let publish = Arc::new(publish);
        let audit = Arc::<crate::audit::Audit>::default();
        let machine = CatalogueMachine::empty(&publish, &audit);
        let links = Arc::new(LinkCarrier::default());
        let removal = Removal::open(disk.as_ref())?;
        let newcomer = Newcomer::open(config, disk.as_ref())?;
        let group = Group::start(settings(config.node_id), disk.clone(), machine, links.clone()).await?;
        if config.remote.is_some() {
            publish.send_replace(Arc::new(remote::stored(disk.as_ref())?));
        }
        // With `only_copy`, this directory is the one that the catalogue knows, whatever its files look like.
        let known = published.borrow().node(NodeId(config.node_id)).and_then(|node| node.instance);
        let instance = known.filter(|_| config.only_copy).unwrap_or(directory.number);
        links.instance.store(instance, Ordering::Relaxed);
        *links.doubt.lock() = (directory.moved || instance != directory.number).then_some(clone_detection::ASKING);
        Ok(ControlPlane {
            group: RwLock::new(group),
            node_id: config.node_id,
            kin: Kin::default(),
            split_news: split::SplitNews::default(),
            publish,
            published,
            followed: watch::Sender::new(0),
            links,
            turned_away: AtomicBool::new(false),
            unfounded: Mutex::default(),
            removal,
            rehoming: Mutex::default(),
            whereabouts: Whereabouts::default(),
            newcomer,
            audit,
            remote: config.remote.as_ref().map(remote::Remote::new),
            restored: RestoredTables::open(disk.as_ref())?,
            disk,
        })
    }

    fn settings(&self) -> lc_raft::Settings {
        settings(self.node_id)
    }

    /// This node's member of the group.
    pub(crate) fn group(&self) -> Group {
        self.group.read().clone()
    }

    /// The number that tells this data directory from every other one.
    pub(crate) fn instance(&self) -> u64 {
        self.links.instance.load(Ordering::Relaxed)
    }

    /// Whether the data directory may be a clone of another one, so that this node executes no write and does not vote.
    pub(crate) fn is_doubtful(&self) -> bool {
        self.links.doubt.lock().is_some()
    }

    /// The catalogue as this node knows it.
    pub(crate) fn catalogue(&self) -> Arc<Catalogue> {
        self.published.borrow().clone()
    }

    /// Proposes a change. If the future is dropped, the change may still be committed.
    pub(crate) async fn propose(&self, at_ms: u64, actor: String, change: Change) -> Result<Answer, admin::Refusal> {
        if let Some(remote) = &self.remote {
            return remote.propose(&self.catalogue(), Command { at_ms, actor, change });
        }
        let leaves = removal::Leaving::of(&self.catalogue(), self.node_id, &change);
        let command = encode_command(&Command { at_ms, actor, change });
        let group = self.group();
        let answer = tokio::select! {
            biased;
            answer = group.propose(command) => answer.map_err(admin::Refusal::of_group)?,
            // The others do not answer a node that they have removed.
            answer = removal::confirmed(self, leaves) => return Ok(answer),
        };
        // An unreadable answer does not tell whether the change was committed.
        let answer = decode_answer(&answer).map_err(|error| {
            admin::Refusal::new(admin::RefusalKind::Unknown, format!("cannot decode the catalogue's response: {error}"))
        })?;
        answer.map_err(admin::Refusal::of_catalogue)
    }

    /// Returns once version `version` or a later one of the catalogue is in force here, and after two seconds in any case.
    pub(crate) async fn wait_for(&self, version: u64) {
        let mut followed = self.followed.subscribe();
        let reached = followed.wait_for(|&followed| followed >= version);
        let _ = tokio::time::timeout(Duration::from_secs(2), reached).await;
    }

    /// The version of the catalogue that the member follows.
    pub(crate) fn followed(&self) -> watch::Receiver<u64> {
        self.followed.subscribe()
    }

    /// Waits until the catalogue known here meets a condition. Returns false if it does not do so within `within`.
    pub(crate) async fn wait_until(&self, within: Duration, is_so: impl Fn(&Catalogue) -> bool) -> bool {
        let mut published = self.published.clone();
        let reached = published.wait_for(|catalogue| is_so(catalogue));
        tokio::time::timeout(within, reached).await.is_ok()
    }

    /// The leader and the voters, as this node knows them.
    pub(crate) fn status(&self) -> lc_raft::Status {
        self.group().status()
    }

    pub(crate) async fn stop(&self) {
        self.group().stop().await;
    }
}

fn settings(node_id: u16) -> lc_raft::Settings {
    lc_raft::Settings { newcomers_wait: true, ..lc_raft::Settings::new(node_id) }
}

/// Why a node takes no write yet.
pub(crate) fn why_wait(node: &Node) -> Option<String> {
    why_wait_of(node, &node.member.read())
}

/// Why a node takes no write yet: its data directory may be a clone or is a copy, or its id may belong to another node. Once the directory stands
/// in the catalogue, the node does not wait for its id any more. A new directory does not wait either if the cluster has no other node.
pub(crate) fn why_wait_of(node: &Node, member: &Member) -> Option<String> {
    let control_plane = &node.control_plane;
    if let Some(doubt) = *control_plane.links.doubt.lock() {
        return Some(doubt.to_owned());
    }
    let known = control_plane.catalogue().node(NodeId(node.config.node_id)).and_then(|node| node.instance);
    let is_alone = || node.config.remote.is_none() && !control_plane.newcomer.founds && node.known().peers.is_empty();
    match known {
        None if control_plane.restored.is_pending() && is_alone() => Some(restored_tables::ALONE.to_owned()),
        _ if control_plane.restored.is_pending() => Some(control_plane.restored.why_pending()),
        Some(known) if known == control_plane.instance() => None,
        Some(_) if node.config.remote.is_some() => Some(format!("{COPIED}; {}", remote::COPY_REMEDY)),
        Some(_) => Some(format!("{COPIED}; {AMENDS}")),
        None if control_plane.founds_alone(&node.config) || member.last_dot().seq > 0 => None,
        None if control_plane.has_place(&control_plane.catalogue()) => None,
        None => Some(newcomer::why(node)),
    }
}

/// Starts the tasks that apply changes of the catalogue to the node, and report this node's state to the catalogue.
pub(crate) fn follow(node: &Arc<Node>) {
    // Set once, by Node::start.
    let _ = node.control_plane.links.node.set(Arc::downgrade(node));
    if let Some(why) = node.control_plane.removal.why() {
        removal::retire(node, why);
    }
    task::spawn(whereabouts::look(node.clone()));
    task::spawn(apply_changes(node.clone()));
    clone_detection::begin(node);
    task::spawn(clone_detection::settle(node.clone()));
    if node.config.remote.is_some() {
        return;
    }
    task::spawn(bootstrap::take_part(node.clone()));
    crate::duties::start(node, Box::new(lc_duty::Arrivals));
    crate::duties::start(node, Box::new(lc_duty::Readiness));
    crate::duties::start(node, Box::new(lc_duty::Durabilities::default()));
    crate::duties::start(node, Box::new(lc_duty::Failovers));
    crate::duties::start(node, Box::new(lc_duty::Handovers::default()));
    crate::duties::start(node, Box::new(lc_duty::Excuses::default()));
    task::spawn(restored_tables::report_merges(node.clone()));
    task::spawn_until_stop(node, split::follow(node.clone()));
    task::spawn(elections::watch(node.clone()));
    task::spawn(rehoming::follow(node.clone()));
    task::spawn(removed_voters::watch(node.clone()));
    task::spawn(stuck_leader::watch(node.clone()));
    task::spawn(level::raise(node.clone()));
    task::spawn_until_stop(node, outlived::record(node.clone()));
    task::spawn_until_stop(node, crate::request::sign_in::publication::run(node.clone()));
}

/// The answer to nodes that were removed from the cluster and come back.
pub(crate) fn farewell(node: &Arc<Node>) -> Arc<dyn lc_net::Farewell> {
    Arc::new(removal::Words(Arc::downgrade(node)))
}

/// Whether this node reaches no majority of the voters. Its catalogue may then lack any change, even its own removal.
pub(crate) fn is_cut_off(node: &Node) -> bool {
    let voters = node.control_plane.status().voters;
    voters.iter().filter(|voter| is_reachable(node, **voter)).count() <= voters.len() / 2
}

/// Whether this node reaches a majority of the group, and the group can commit changes.
pub(crate) async fn has_majority(node: &Node) -> bool {
    !is_cut_off(node) && node.control_plane.group().read_barrier().await.is_ok()
}

async fn apply_changes(node: Arc<Node>) {
    let mut published = node.control_plane.published.clone();
    let mut applied = None;
    published.mark_changed();
    while published.changed().await.is_ok() && !node.is_stopping() {
        let catalogue = published.borrow_and_update().clone();
        if let Some(before) = applied.replace(catalogue.clone()) {
            crate::shards::log_slot_move(&before, &catalogue);
            crate::archive::TimelineEnd::advance(&node, before);
        }
        apply(&node, &catalogue);
        if node.config.remote.is_some() {
            remote::follow(&node);
        } else if let Err(error) = node.control_plane.group().announce_commit().await {
            tracing::debug!(%error, "cannot announce this change; other nodes will receive it with the next change");
        }
    }
}

fn apply(node: &Node, catalogue: &Catalogue) {
    catalogue.numbering().adopt();
    let known = Arc::new(Known::of(catalogue, &node.config, &node.control_plane));
    let plain = known.tables.all_plain();
    let before = node.known();
    let peers_changed = (&before.peers, &before.distant, &before.removed_voters)
        != (&known.peers, &known.distant, &known.removed_voters);
    {
        let mut member = node.member.write();
        let tables = level::noted(&mut member, &known.tables);
        // First, because the member notifies clients of the change, and they read the tables without its lock.
        *node.known.write() = known.clone();
        node.plain.store(plain, Ordering::Relaxed);
        member.set_tables(tables);
        member.set_peers(known.members(), known.left.clone());
    }
    node.refresh_access();
    node.refresh_shard(catalogue);
    if peers_changed
        && let Some(wired) = node.links.get()
        && let Err(error) = known.set_links(&wired.links)
    {
        tracing::error!(%error, "cannot create links to all nodes in the catalogue");
    }
    level::follow(node, link_version_min(node));
    if let Some(wired) = node.links.get()
        && let Err(error) = wired.links.look_for_left(removal::lost(node, catalogue))
    {
        tracing::warn!(%error, "cannot notify all removed nodes");
    }
    let has_left = catalogue.nodes().any(|other| other.id.0 == node.config.node_id && !other.is_active());
    if has_left || catalogue.is_removed_shard() {
        removal::remove(node, None);
    }
    follow_incarnation(node, catalogue);
    // Waiting writes follow a change of primary with the next tick.
    node.activity.stir(node.now());
    node.control_plane.followed.send_replace(catalogue.version());
}

/// Continues as the incarnation in the catalogue, once the catalogue knows this data directory. Until then the node executes no write, because another
/// directory may have used the same dots.
fn follow_incarnation(node: &Node, catalogue: &Catalogue) {
    let Some(known) = catalogue.node(NodeId(node.config.node_id)) else { return };
    let mut member = node.member.write();
    let has_place = node.control_plane.has_place(catalogue);
    if known.incarnation <= member.incarnation() {
        if has_place {
            member.confirm_membership();
        }
        return;
    }
    if !has_place {
        member.wait_with_writes(Some(
            "it is being reinitialized, and the catalogue has not confirmed its data directory yet".to_owned(),
        ));
        return;
    }
    let begun = member.begin_incarnation(known.incarnation);
    match begun {
        Ok(()) => {
            tracing::info!(incarnation = known.incarnation, "this node is reinitialized");
            member.await_records();
            let wait = why_wait_of(node, &member);
            member.wait_with_writes(wait);
        }
        Err(error) => member.refuse_writes(format!("cannot save its new incarnation: {error}")),
    }
}

impl Node {
    /// The name under which this node's proposals stand in the catalogue's history.
    pub(crate) fn actor(&self) -> String {
        format!("node {} in {}", self.config.node_id, self.config.region)
    }

    /// A change as this node would propose it now. Takes the member's lock.
    pub(crate) fn catalogue_command(&self, change: Change) -> Command {
        Command { at_ms: self.right_ms(), actor: self.actor(), change }
    }

    /// Proposes a change, and waits until it is in force on this node. If the future is dropped, it may still be committed.
    pub(crate) async fn change_catalogue(&self, change: Change) -> Result<Answer, admin::Refusal> {
        let answer = self.control_plane.propose(self.right_ms(), self.actor(), change).await?;
        self.control_plane.wait_for(answer.version).await;
        Ok(answer)
    }

    /// The control plane's own state, for operators.
    pub(crate) fn control_plane_status(&self) -> crate::monitoring::status::ControlPlaneStatus {
        let status = self.control_plane.status();
        crate::monitoring::status::ControlPlaneStatus {
            leader: status.leader.map(|leader| self.region_of(leader)),
            voters: status.voters.iter().map(|&voter| self.region_of(voter)).collect(),
            voter_nodes: status.voters.iter().copied().collect(),
            catalogue_version: self.control_plane.catalogue().version(),
            level: self.control_plane.catalogue().level().0,
            trouble: status.stopped.unwrap_or_default(),
            warning: self.removed_voter_warning(),
        }
    }
}

/// The catalogue as consensus applies it.
struct CatalogueMachine {
    audit: Arc<crate::audit::Audit>,
    catalogue: Catalogue,
    publish: Arc<watch::Sender<Arc<Catalogue>>>,
}

impl CatalogueMachine {
    fn empty(publish: &Arc<watch::Sender<Arc<Catalogue>>>, audit: &Arc<crate::audit::Audit>) -> Box<CatalogueMachine> {
        Box::new(CatalogueMachine { catalogue: Catalogue::default(), publish: publish.clone(), audit: audit.clone() })
    }
}

impl Machine for CatalogueMachine {
    fn apply(&mut self, _index: u64, command: &[u8]) -> Vec<u8> {
        let is_audited = |catalogue: &Catalogue| catalogue.access().active_audit().is_some();
        let (version, was_audited) = (self.catalogue.version(), is_audited(&self.catalogue));
        let primaries = was_audited.then(|| crate::audit::Primaries::before(command, &self.catalogue)).flatten();
        let answer = self.catalogue.apply_bytes(command);
        if self.catalogue.version() != version && (was_audited || is_audited(&self.catalogue)) {
            crate::audit::note_change(&self.audit, command, primaries.as_ref(), &self.catalogue);
        }
        answer
    }

    fn snapshot(&self) -> Vec<u8> {
        self.catalogue.snapshot()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.catalogue = Catalogue::restore(snapshot).map_err(|error| error.to_string())?;
        Ok(())
    }

    fn applied(&mut self, _index: u64) {
        let version = self.catalogue.version();
        self.publish.send_if_modified(|published| {
            let news = published.version() != version;
            if news {
                *published = Arc::new(self.catalogue.clone());
            }
            news
        });
    }
}

const COPIED: &str =
    "its data directory is a copy or an outdated version, so other nodes may have later writes from this node";
/// The operator's ways out for such a directory.
const AMENDS: &str = "if the directory has no other copy, start the node once with `lightcone server --only-copy`; otherwise \
    reinitialize the node (lightcone region reinitialize-node) and restart it";
