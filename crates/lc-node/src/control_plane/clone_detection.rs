//! Whether a node may take writes although its data directory may be a clone.
//!
//! After a reboot the files lie on another device number than before, and a clone of their volume looks just the same. If somebody wrote with a clone, its
//! peers know. So this node executes no write until every reachable peer has reported that it has no more of this node's writes than the directory.
//! If no peer can be asked, the operator can declare that there is no other copy. Consensus waits as well, since an older clone has forgotten votes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_core::NodeId;
use lc_env::{Random, RealRandom};

use super::instance;
use crate::Node;

/// The state of the inquiry.
#[derive(Debug)]
pub(super) struct Doubt {
    began: Duration,
    /// The operator said that there is no other copy.
    only_copy: bool,
    /// How many peers agreed at the last step, and since when the number has been the same.
    agreed: (usize, Duration),
}

/// The peers' reports about this node's writes at one moment.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Said {
    /// Reachable peers that have no more of this node's writes than the directory.
    pub agreeing: usize,
    /// Peers that are unreachable or have not reported yet.
    pub silent: usize,
    /// A peer that has more of this node's writes.
    pub more: Option<NodeId>,
    /// A peer is linked with another process of this node's id.
    pub turned_away: bool,
    /// This node is the only voter: the peers were invited and never took part.
    pub alone: bool,
}

/// The conclusion from the reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    /// No write yet: peers are being asked.
    Ask,
    /// No write yet: no peer can be asked.
    Nobody,
    /// No reachable peer knows of a newer copy, so writes may go on.
    GoOn,
    /// This peer has more writes, so somebody wrote with another copy.
    Older(NodeId),
}

impl Doubt {
    pub(super) fn new(now: Duration, only_copy: bool) -> Doubt {
        Doubt { began: now, only_copy, agreed: (0, now) }
    }

    /// Advances the inquiry by the current reports.
    pub(super) fn step(&mut self, now: Duration, said: Said) -> Verdict {
        if let Some(peer) = said.more {
            return Verdict::Older(peer);
        }
        // A peer that was linked with the other copy until a moment ago may not have made the last entries from it durable yet.
        if self.agreed.0 != said.agreeing || said.turned_away {
            self.agreed = (said.agreeing, now);
        }
        let settled = now.saturating_sub(self.agreed.1) >= SETTLED_AFTER;
        let patient = said.silent > 0 && now.saturating_sub(self.began) < TIMEOUT;
        match said.agreeing {
            _ if patient || said.turned_away => Verdict::Ask,
            0 if !self.only_copy && !said.alone => Verdict::Nobody,
            0 => Verdict::GoOn,
            _ if settled => Verdict::GoOn,
            _ => Verdict::Ask,
        }
    }
}

/// A node without peers has nobody to ask, so it takes writes at once. Call before clients are served.
pub(super) fn begin(node: &Node) {
    if node.control_plane.is_doubtful() && node.known().peers.is_empty() && node.config.remote.is_none() {
        go_on(node);
    }
}

/// Repeats the inquiry until it is settled whether the directory may be used.
pub(super) async fn settle(node: Arc<Node>) {
    let mut doubt = Doubt::new(node.now(), node.config.only_copy);
    let mut last = None;
    while node.control_plane.is_doubtful() && !node.is_stopping() {
        let verdict = doubt.step(node.now(), said(&node));
        match verdict {
            Verdict::GoOn => go_on(&node),
            Verdict::Older(peer) => set_apart(&node, peer),
            Verdict::Ask | Verdict::Nobody if last == Some(verdict) => {}
            Verdict::Ask => wait(&node, ASKING),
            Verdict::Nobody => wait(&node, NOBODY),
        }
        last = Some(verdict);
        tokio::time::sleep(PAUSE).await;
    }
}

fn said(node: &Node) -> Said {
    let told = node.member.read().own_writes_elsewhere();
    Said {
        agreeing: told.iter().filter(|(_, more)| !more).count(),
        silent: node.known().peers.len().saturating_sub(told.len()),
        more: told.iter().find(|(_, more)| *more).map(|(peer, _)| *peer),
        turned_away: node.control_plane.turned_away.load(Ordering::Relaxed),
        alone: node.control_plane.status().voters == BTreeSet::from([node.config.node_id]),
    }
}

fn wait(node: &Node, why: &'static str) {
    tracing::warn!(why, "this node does not accept writes yet");
    set_doubt(node, Some(why));
}

/// Confirms that this directory is the one with its number, and lets writes go on.
fn go_on(node: &Node) {
    let control_plane = &node.control_plane;
    if let Err(error) = instance::settle(control_plane.disk.as_ref(), &node.config.data_dir, control_plane.instance()) {
        tracing::warn!(%error, "cannot record the data directory's new location; the check will be repeated at the next start");
    }
    tracing::info!("no reachable node has writes from this node that its data directory lacks; accepting writes");
    set_doubt(node, None);
}

/// Gives this directory a new number, as every copy gets one: somebody wrote with another copy.
fn set_apart(node: &Node, peer: NodeId) {
    let control_plane = &node.control_plane;
    let number = RealRandom.u64();
    if let Err(error) = instance::settle(control_plane.disk.as_ref(), &node.config.data_dir, number) {
        // Tried again at the next step. If the number were used without being stored, the next start would draw yet another one.
        tracing::warn!(%error, "cannot mark the data directory as a copy yet");
        return;
    }
    let region = node.region_of(peer.0);
    tracing::error!(
        region,
        "a peer has writes from this node that its data directory lacks: another copy of the directory was \
         used, or this copy is outdated"
    );
    control_plane.links.instance.store(number, Ordering::Relaxed);
    set_doubt(node, None);
}

fn set_doubt(node: &Node, why: Option<&'static str>) {
    // Under the member's lock, because another thread may set another reason at the same moment: the last one to hold the lock sees all reasons.
    let mut member = node.member.write();
    *node.control_plane.links.doubt.lock() = why;
    let wait = super::why_wait_of(node, &member);
    member.wait_with_writes(wait);
}

/// The reason for refusing writes while peers are asked.
pub(super) const ASKING: &str = "its data directory's location has changed, as happens after a reboot or when a volume is cloned; checking \
    whether other regions have later writes from this node";
const NOBODY: &str = "its data directory's location has changed, as happens after a reboot or when a volume is cloned, and no other \
    region is reachable to confirm that no clone has written since. Writes resume when a region is reachable; or, \
    if the directory has no other copy, start the node once with `lightcone server --only-copy`";
const PAUSE: Duration = Duration::from_millis(50);
/// An unreachable peer is waited for this long: time for two attempts to link.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than a peer takes to make received entries durable and report them.
const SETTLED_AFTER: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use lc_core::NodeId;

    use super::{Doubt, Said, Verdict};

    /// The verdicts over time: each change, with the second at which it came.
    fn verdicts(only_copy: bool, said: impl Fn(u64) -> Said) -> Vec<(u64, Verdict)> {
        let mut doubt = Doubt::new(Duration::ZERO, only_copy);
        let mut verdicts: Vec<(u64, Verdict)> = Vec::new();
        for ms in (0..60_000).step_by(50) {
            let verdict = doubt.step(Duration::from_millis(ms), said(ms));
            if verdicts.last().is_none_or(|(_, last)| *last != verdict) {
                verdicts.push((ms, verdict));
            }
            if matches!(verdict, Verdict::GoOn | Verdict::Older(_)) {
                break;
            }
        }
        verdicts
    }

    fn agreeing(agreeing: usize, silent: usize) -> Said {
        Said { agreeing, silent, ..Said::default() }
    }

    #[test]
    fn it_goes_on_a_second_after_the_last_peer_has_agreed() {
        let said = |ms| match ms {
            0..200 => agreeing(0, 2),
            200..500 => agreeing(1, 1),
            _ => agreeing(2, 0),
        };
        assert_eq!(verdicts(false, said), [(0, Verdict::Ask), (1500, Verdict::GoOn)]);
    }

    #[test]
    fn a_peer_that_is_away_is_waited_for_ten_seconds_if_another_one_agrees() {
        assert_eq!(verdicts(false, |_| agreeing(1, 1)), [(0, Verdict::Ask), (10_000, Verdict::GoOn)]);
    }

    #[test]
    fn with_nobody_in_reach_it_waits_until_a_peer_comes() {
        let said = |ms| if ms < 30_000 { agreeing(0, 2) } else { agreeing(1, 1) };
        let right = [(0, Verdict::Ask), (10_000, Verdict::Nobody), (30_000, Verdict::Ask), (31_000, Verdict::GoOn)];
        assert_eq!(verdicts(false, said), right);
    }

    #[test]
    fn the_operators_word_stands_for_peers_that_are_away_and_not_against_one_that_has_more() {
        assert_eq!(verdicts(true, |_| agreeing(0, 2)), [(0, Verdict::Ask), (10_000, Verdict::GoOn)]);
        let said = |ms| if ms < 3000 { agreeing(0, 2) } else { Said { more: Some(NodeId(3)), ..agreeing(0, 1) } };
        assert_eq!(verdicts(true, said), [(0, Verdict::Ask), (3000, Verdict::Older(NodeId(3)))]);
    }

    #[test]
    fn while_another_process_has_the_id_it_never_goes_on() {
        let beside = |ms| Said { turned_away: ms < 40_000, ..agreeing(1, 1) };
        assert_eq!(verdicts(true, beside), [(0, Verdict::Ask), (40_950, Verdict::GoOn)]);
    }

    #[test]
    fn a_peer_that_makes_durable_what_it_got_last_is_believed_in_time() {
        let said = |ms| if ms < 900 { agreeing(2, 0) } else { Said { more: Some(NodeId(2)), ..agreeing(1, 0) } };
        assert_eq!(verdicts(false, said), [(0, Verdict::Ask), (900, Verdict::Older(NodeId(2)))]);
    }
}
