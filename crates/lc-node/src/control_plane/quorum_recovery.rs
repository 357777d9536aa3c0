//! Reinitializes the control plane after most of its nodes are lost, and lets the remaining nodes follow.
//!
//! A group's lineage lists its beginnings. When two nodes notice that their groups began differently, they exchange lineages. The node with the earlier
//! group receives the beginning of the later one and continues from there, unless its own group still has a majority: then the other node was
//! cut off, and only people can say which of the two groups is right.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_catalogue::Catalogue;
use lc_core::wire::{Malformed, Reader, put_varint};
use lc_env::{Random, RealRandom};
use lc_raft::{Group, Machine};
use parking_lot::Mutex;

use super::frames::{STAMP_BYTES, directory_in};
use super::{CatalogueMachine, ControlPlane, bootstrap, has_majority, relay, removal};
use crate::peers::Tag;
use crate::{Node, task};

/// The control-plane groups of this node's peers, as far as they are known.
#[derive(Default)]
pub(crate) struct Kin {
    words: Mutex<BTreeMap<u16, Word>>,
    /// When this node last described its group to each peer.
    told: Mutex<BTreeMap<u16, Duration>>,
    /// Held while this node's group changes.
    turn: tokio::sync::Mutex<()>,
}

/// A node's description of its group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Word {
    /// The sender asks for this node's description in return.
    asks: bool,
    lineage: Vec<u64>,
    /// Term and index of the last entry in the node's log.
    pub last: (u64, u64),
}

/// The relation of another node's group to this node's own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kinship {
    /// The same group.
    Same,
    /// The other group is the one from which this group was reinitialized.
    Earlier,
    /// The other group was reinitialized from this one.
    Later,
    /// Both groups were reinitialized, independently of each other.
    Apart,
}

impl Kinship {
    fn of(ours: &[u64], theirs: &[u64]) -> Kinship {
        match (ours.starts_with(theirs), theirs.starts_with(ours)) {
            (true, true) => Kinship::Same,
            (true, false) => Kinship::Earlier,
            (false, true) => Kinship::Later,
            (false, false) => Kinship::Apart,
        }
    }
}

impl Word {
    /// The relation of the sender's group to `ours`.
    pub(crate) fn kinship(&self, ours: &Group) -> Kinship {
        Kinship::of(ours.lineage(), &self.lineage)
    }

    fn encode(&self, instance: u64) -> Bytes {
        let mut out = vec![Tag::Group as u8];
        out.extend_from_slice(&instance.to_le_bytes());
        out.push(u8::from(self.asks));
        put_varint(&mut out, self.lineage.len() as u64);
        self.lineage.iter().for_each(|id| out.extend_from_slice(&id.to_le_bytes()));
        put_varint(&mut out, self.last.0);
        put_varint(&mut out, self.last.1);
        out.into()
    }

    /// Decodes the content that follows the sender's stamp.
    fn decode(bytes: Bytes) -> Result<Word, Malformed> {
        let mut reader = Reader::new(bytes);
        let asks = reader.byte("word")? != 0;
        let count = reader.bounded(BEGINNINGS_MAX, "beginnings")?;
        let lineage = (0..count).map(|_| reader.fixed_u64("beginning")).collect::<Result<_, Malformed>>()?;
        Ok(Word { asks, lineage, last: (reader.varint("term")?, reader.varint("index")?) })
    }
}

impl Kin {
    /// Keeps other tasks from changing this node's group.
    pub(super) async fn lock(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Limits descriptions to one per second for each peer, however many frames come from it.
    fn is_time_for(&self, peer: u16, now: Duration) -> bool {
        let mut told = self.told.lock();
        let soon = told.get(&peer).is_some_and(|at| now.saturating_sub(*at) < TOLD_EVERY);
        if !soon {
            told.insert(peer, now);
        }
        !soon
    }
}

/// Called for a frame of a group that began differently: sends the peer a description of this node's group.
pub(super) fn on_other_group(node: &Node, from: u16) {
    if node.control_plane.kin.is_time_for(from, node.now()) {
        tell(node, from, true);
    }
}

/// The content of a frame about a group, unless the data directory at either end may be a copy.
fn content(node: &Node, from: u16, frame: &Bytes) -> Option<Bytes> {
    let is_anothers = bootstrap::is_anothers(&node.control_plane.catalogue(), from, directory_in(frame)?);
    // A clone may know an older group than this node's own.
    (!is_anothers && !node.control_plane.is_doubtful()).then(|| frame.slice(STAMP_BYTES..))
}

/// Takes a peer's description of its group.
pub(crate) fn on_description(node: &Node, from: u16, frame: &Bytes) {
    let Some(Ok(word)) = content(node, from, frame).map(Word::decode) else { return };
    let control_plane = &node.control_plane;
    if word.asks {
        tell(node, from, false);
    }
    match word.kinship(&control_plane.group()) {
        Kinship::Same | Kinship::Later => {}
        Kinship::Earlier => send_beginning(node, from),
        Kinship::Apart => removal::part(node, from),
    }
    control_plane.kin.words.lock().insert(from, word);
}

/// Sends the frame only to releases that know it.
fn send(node: &Node, to: u16, frame: Bytes) {
    let links = node.links.stats();
    if links.iter().any(|peer| peer.node_id == to && peer.version >= LINK_VERSION) || relay::is_used_for(node, to) {
        relay::send(node, to, frame);
    }
}

fn tell(node: &Node, to: u16, asks: bool) {
    let Some(node) = node.control_plane.links.node.get().and_then(std::sync::Weak::upgrade) else { return };
    task::spawn(async move {
        let group = node.control_plane.group();
        let last = group.last_entry().await.unwrap_or_default();
        let word = Word { asks, lineage: group.lineage().to_vec(), last };
        send(&node, to, word.encode(node.control_plane.instance()));
    });
}

fn send_beginning(node: &Node, to: u16) {
    let Some(node) = node.control_plane.links.node.get().and_then(std::sync::Weak::upgrade) else { return };
    task::spawn(async move {
        match node.control_plane.group().beginning().await {
            Ok(Some(beginning)) => {
                let instance = node.control_plane.instance().to_le_bytes();
                send(&node, to, [&[Tag::GroupSnapshot as u8][..], &instance, &beginning].concat().into());
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "a peer cannot follow this control plane"),
        }
    });
}

/// Takes the first snapshot of a reinitialized group.
pub(crate) fn on_beginning(node: &Arc<Node>, from: u16, frame: &Bytes) {
    let Some(beginning) = content(node, from, frame) else { return };
    let node = node.clone();
    task::spawn(async move {
        let control_plane = &node.control_plane;
        // One beginning at a time. If this one leads to nothing, the peer sends another one.
        let Ok(_turn) = control_plane.kin.turn.try_lock() else { return };
        if Group::lineage_of(&beginning).is_some_and(|theirs| super::split::is_from_running_split(&node, &theirs)) {
            return;
        }
        let kinship = |theirs: Vec<u64>| Kinship::of(control_plane.group().lineage(), &theirs);
        if Group::lineage_of(&beginning).map(kinship) != Some(Kinship::Later) {
            return;
        }
        if has_majority(&node).await {
            return removal::part(&node, from);
        }
        let region = node.region_of(from);
        let settings = control_plane.settings();
        let is_new = control_plane.catalogue().cluster().is_none();
        let follow = Group::follow(&settings, control_plane.disk.clone(), beginning);
        match control_plane.change_group(follow).await {
            // The group began again before this node existed, as after a split.
            Ok(()) if is_new => tracing::info!(region, "this new node follows the control plane of its peer"),
            Ok(()) => tracing::warn!(
                region,
                "a peer reinitialized the control plane after a majority of nodes failed; this node follows it"
            ),
            Err(error) => {
                tracing::error!(%error, region, "a peer reinitialized the control plane, and this node cannot follow it")
            }
        }
    });
}

impl ControlPlane {
    /// The peers' descriptions of their groups; `None`: the peer did not answer in time.
    pub(crate) async fn ask_kin(&self, node: &Node, peers: &[u16]) -> BTreeMap<u16, Option<Word>> {
        peers.iter().for_each(|peer| drop(self.kin.words.lock().remove(peer)));
        let until = node.now() + ANSWER_MAX;
        loop {
            let words = self.kin.words.lock().clone();
            if node.now() >= until || peers.iter().all(|peer| words.contains_key(peer)) {
                return peers.iter().map(|peer| (*peer, words.get(peer).cloned())).collect();
            }
            peers.iter().filter(|peer| !words.contains_key(peer)).for_each(|peer| tell(node, *peer, true));
            tokio::time::sleep(ANSWER_LOOK).await;
        }
    }

    /// Reinitializes the group with this node alone, from everything that it knows. If the future is dropped half-way, the node has to be restarted.
    pub(crate) async fn reinitialize(&self) -> Result<(), lc_raft::Error> {
        let _turn = self.kin.turn.lock().await;
        let machine = Box::new(LastCopy(Catalogue::default()));
        let begin = Group::reinitialize(self.settings(), self.disk.clone(), machine, RealRandom.u64().max(1));
        self.change_group(begin).await
    }

    /// Stops this node's member of the group, changes its files, and starts it again in the group that the files then describe.
    pub(super) async fn change_group(
        &self,
        change: impl Future<Output = Result<(), lc_raft::Error>>,
    ) -> Result<(), lc_raft::Error> {
        self.group().stop().await;
        let changed = change.await;
        let machine = CatalogueMachine::empty(&self.publish, &self.audit);
        let group = Group::start(self.settings(), self.disk.clone(), machine, self.links.clone()).await?;
        *self.group.write() = group;
        changed
    }
}

/// The catalogue as this node knows it, from which the new group continues.
struct LastCopy(Catalogue);

impl Machine for LastCopy {
    fn apply(&mut self, _index: u64, command: &[u8]) -> Vec<u8> {
        self.0.apply_bytes(command)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.clone().reinitialized().snapshot()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.0 = Catalogue::restore(snapshot).map_err(|error| error.to_string())?;
        Ok(())
    }

    fn applied(&mut self, _index: u64) {}
}

/// The first link version whose releases know groups that were reinitialized.
pub(crate) const LINK_VERSION: u32 = 5;
/// The same bound as in `lc-raft`.
const BEGINNINGS_MAX: u64 = 1000;
const TOLD_EVERY: Duration = Duration::from_secs(1);
const ANSWER_MAX: Duration = Duration::from_secs(3);
const ANSWER_LOOK: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::{Kinship, STAMP_BYTES, Word};

    #[test]
    fn the_beginnings_of_two_groups_tell_which_follows_which() {
        let pairs: [(&[u64], &[u64]); 5] = [(&[], &[]), (&[], &[7]), (&[7], &[]), (&[7], &[8]), (&[7], &[7, 8])];
        let kinships = pairs.map(|(ours, theirs)| Kinship::of(ours, theirs));
        assert_eq!(kinships, [Kinship::Same, Kinship::Later, Kinship::Earlier, Kinship::Apart, Kinship::Later]);
    }

    #[test]
    fn a_word_comes_back_as_it_went() {
        let word = Word { asks: true, lineage: vec![3, u64::MAX], last: (7, 300) };
        let frame = word.encode(9);
        assert_eq!(Word::decode(frame.slice(STAMP_BYTES..)), Ok(word));
        assert!(Word::decode(frame.slice(..2)).is_err());
    }
}
