//! The sending side of a state transfer: queues requests until they can be answered, within a rate limit.

use std::collections::VecDeque;

use bytes::Bytes;
use lc_core::{NodeId, VersionVector};

use super::message::{RangeAnswer, RangeAsk, RangeMessage, Sums, SumsAsk};
use super::pace::Pace;
use super::tree::MerkleTree;
use crate::Time;

/// Times and sizes of a sender.
#[derive(Clone, Copy, Debug)]
pub struct ServingSettings {
    /// Bytes of records sent in a second, to all peers together; 0: no limit.
    pub bytes_per_second: u64,
    /// Most requests that wait; further ones are answered with "busy".
    pub questions_max: usize,
    /// How long a request waits until the entries that it demands are applied.
    pub timeout: Time,
}

impl Default for ServingSettings {
    fn default() -> ServingSettings {
        ServingSettings { bytes_per_second: 100 << 20, questions_max: 1024, timeout: Time::from_millis(2000) }
    }
}

/// A request to be answered now.
#[derive(Clone, PartialEq, Debug)]
pub struct Job {
    /// The asking peer.
    pub to: NodeId,
    /// The request.
    pub ask: RangeAsk,
}

/// The state of a sender: requests, and a tree of digest sums for each of a few peers. All of it may be forgotten, because
/// peers repeat their requests.
#[derive(Debug)]
pub struct Serving {
    settings: ServingSettings,
    waiting: VecDeque<(NodeId, RangeAsk, Time)>,
    pace: Pace,
    trees: Vec<Looked>,
    looking: Option<(NodeId, u64)>,
    placement: u64,
}

/// The digest sums of all records, from a scan for one peer.
#[derive(Debug)]
struct Looked {
    peer: NodeId,
    salt: u64,
    tree: MerkleTree,
    vector: VersionVector,
    asked_at: Time,
}

impl Serving {
    /// A sender without requests.
    pub fn new(settings: ServingSettings) -> Serving {
        let pace = Pace::new(settings.bytes_per_second);
        Serving { settings, waiting: VecDeque::new(), pace, trees: Vec::new(), looking: None, placement: 0 }
    }

    /// Sets the catalogue's version at which a placement changed last. Scans made under another version are discarded.
    pub fn set_placement(&mut self, placement: u64) {
        self.placement = placement;
        self.trees.clear();
        self.looking = None;
    }

    /// Takes a peer's request for records. Returns an answer if the request is not to wait.
    pub fn ask(&mut self, now: Time, from: NodeId, ask: RangeAsk) -> Option<RangeMessage> {
        if self.waiting.len() >= self.settings.questions_max {
            return Some(RangeMessage::Answer { id: ask.id, answer: RangeAnswer::Busy });
        }
        // The message may arrive twice.
        if !self.waiting.iter().any(|(peer, waiting, _)| *peer == from && waiting.id == ask.id) {
            self.waiting.push_back((from, ask, now));
        }
        None
    }

    /// Removes requests from peers that know another placement version, and returns answers for them. The peers ask again, once both
    /// sides know the same version.
    pub fn of_other_placements(&mut self) -> Vec<(NodeId, RangeMessage)> {
        let mut apart = Vec::new();
        self.waiting.retain(|(peer, ask, _)| {
            let same = ask.placement == self.placement;
            if !same {
                apart.push((*peer, RangeMessage::Answer { id: ask.id, answer: RangeAnswer::Busy }));
            }
            same
        });
        apart
    }

    /// The next request that can be answered: `covered` says whether all of its `at_least` is applied throughout its
    /// ranges. The caller reads the records and accounts for them with [`Serving::sent`]; call again until there is
    /// none.
    pub fn next(&mut self, now: Time, covered: &dyn Fn(&RangeAsk) -> bool) -> Option<Job> {
        if self.waiting.is_empty() || !self.pace.allows(now) {
            return None;
        }
        let at = self.waiting.iter().position(|(_, ask, _)| covered(ask))?;
        self.waiting.remove(at).map(|(to, ask, _)| Job { to, ask })
    }

    /// Accounts for records that were sent.
    pub fn sent(&mut self, bytes: usize) {
        self.pace.spend(bytes);
    }

    /// Drops trees that no peer uses any more, and requests that have waited too long for entries not applied here. Returns answers to these requests.
    pub fn behind(
        &mut self,
        now: Time,
        applied: &VersionVector,
        catching_up: bool,
        covered: &dyn Fn(&RangeAsk) -> bool,
    ) -> Vec<(NodeId, RangeMessage)> {
        self.trees.retain(|looked| now.saturating_sub(looked.asked_at) < TREE_KEPT);
        let timeout = self.settings.timeout;
        let mut late = Vec::new();
        self.waiting.retain(|(peer, ask, at)| {
            let keep = now.saturating_sub(*at) < timeout || covered(ask);
            if !keep {
                let answer = RangeAnswer::Behind { applied: applied.clone(), catching_up };
                late.push((*peer, RangeMessage::Answer { id: ask.id, answer }));
            }
            keep
        });
        late
    }

    /// Answers a peer's request for digest sums. The second value, a salt and a number of bits, asks the caller to scan
    /// all records. It is `None` while another scan runs or too many trees are kept, or if `covered` lacks entries that
    /// the request demands.
    pub fn sums(
        &mut self,
        now: Time,
        from: NodeId,
        ask: &SumsAsk,
        covered: &VersionVector,
    ) -> (RangeMessage, Option<(u64, u8)>) {
        let first = ask.prefixes.first().copied().unwrap_or(0);
        let mut answer =
            Sums { salt: ask.salt, depth: ask.depth, fan: ask.fan, first, vector: None, sums: Bytes::new() };
        let placement = self.placement;
        let fits = |looked: &&mut Looked| {
            let same = looked.peer == from && looked.salt == ask.salt && looked.tree.bits() == ask.bits;
            same && ask.placement == placement
        };
        if let Some(looked) = self.trees.iter_mut().find(fits) {
            looked.asked_at = now;
            let mut sums = Vec::new();
            for prefix in &ask.prefixes {
                let children = (0..1u32 << ask.fan).map(|child| (prefix << ask.fan) + child);
                children.for_each(|child| sums.extend_from_slice(&looked.tree.sum(ask.depth + ask.fan, child)));
            }
            answer.sums = sums.into();
            answer.vector = Some(looked.vector.clone());
            return (RangeMessage::Sums(answer), None);
        }
        // One scan at a time, and a few trees. Other peers ask again later, and so do peers that know another placement
        // version.
        let may = ask.placement == self.placement && covered.covers_all(&ask.at_least);
        let look = may && self.looking.is_none() && self.has_space_for_tree(now, from);
        if look {
            self.looking = Some((from, ask.salt));
        }
        (RangeMessage::Sums(answer), look.then_some((ask.salt, ask.bits)))
    }

    /// Drops the peer's last tree, and trees that have not been used for a while. Returns whether there is space for
    /// another one.
    fn has_space_for_tree(&mut self, now: Time, from: NodeId) -> bool {
        self.trees.retain(|looked| looked.peer != from && now.saturating_sub(looked.asked_at) < TREE_KEPT);
        self.trees.len() < TREES_MAX
    }

    /// Takes the result of a scan with this salt; `vector` holds the entries that were covered everywhere when the scan
    /// began.
    pub fn looked(&mut self, now: Time, salt: u64, tree: MerkleTree, vector: VersionVector) {
        if let Some((peer, of)) = self.looking.take()
            && of == salt
        {
            self.trees.push(Looked { peer, salt, tree, vector, asked_at: now });
        }
    }

    /// The scan was aborted: the peer that needs it asks again.
    pub fn look_ended(&mut self) {
        self.looking = None;
    }

    /// Whether there are no requests, no trees and no scan.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.trees.is_empty() && self.looking.is_none()
    }
}

/// Most peers that can compare at a time; each tree takes up to 8 MiB.
const TREES_MAX: usize = 4;
/// A peer that has not asked for this long is done, or gone.
const TREE_KEPT: Time = Time::from_secs(10);
