//! Dials a peer repeatedly, whenever there is no link with it.
//!
//! The node with the smaller id dials at once, the other one after a while: the first may not know the second one's current address. If both dial, the
//! connection of the first counts (peer.rs).

use std::sync::Arc;
use std::time::Duration;

use lc_env::SeededRandom;
use tokio::time::sleep;

use crate::addresses::Places;
use crate::error::Error;
use crate::farewell;
use crate::link::LinkEvent;
use crate::moment;
use crate::node::Node;
use crate::peer::{Opened, Peer};
use crate::random::fraction;
use crate::session::{self, GOOD_LIFE};

/// Dials the peer, carries frames, and dials again, until the peer is stopped.
pub(crate) async fn keep_dialling(node: Arc<Node>, peer: Arc<Peer>) {
    let mut backoff = Backoff::new(node.seed ^ u64::from(peer.node_id));
    let mut places = Places::default();
    loop {
        let timeout = if node.dials(&peer.name) { Duration::ZERO } else { TIMEOUT + node.delays.of(peer.node_id) * 6 };
        tokio::select! {
            biased;
            () = peer.stopped() => return,
            () = peer.without_link(timeout) => {}
        }
        let started = moment::now();
        let error = tokio::select! {
            biased;
            () = peer.stopped() => return,
            dialled = dial(&node, &peer, &mut places) => match dialled {
                Ok(opened) => session::run(&node, &peer, opened).await,
                Err(error) => error,
            },
        };
        let error = node.own.explain(error).of_earlier_release(&peer.name);
        if peer.note_failure(&error) {
            tracing::warn!(peer = %peer.name, reason = %error, "no link");
        }
        if let Error::TurnedAway { reason } = &error {
            let event = LinkEvent::TurnedAway { peer: peer.node_id, reason: reason.clone() };
            // Sending fails only while the node is shutting down.
            let _ = node.events.send(event).await;
        }
        farewell::tell(&node, peer.node_id, &error).await;
        // After a long silence the pause is short: the attempt has taken its time already, and the first packet after the network heals should not be late.
        if matches!(error, Error::NoAnswer { .. } | Error::Moved) || started.elapsed() > GOOD_LIFE {
            backoff.reset();
        }
        let pause = pause_after(&error, backoff.next_pause());
        tokio::select! {
            biased;
            () = peer.stopped() => return,
            () = sleep(pause) => {}
        }
    }
}

/// The pause before the next attempt. If the peer has a link with another process of this node's id, this process may be the successor, so it tries again
/// soon, to notice when the other one is found dead. A node of an earlier release refuses until it is upgraded, so the pause is long.
fn pause_after(error: &Error, pause: Duration) -> Duration {
    match error {
        Error::TurnedAway { .. } => pause.min(PAUSE_TURNED_AWAY_MAX),
        Error::EarlierRelease { .. } => PAUSE_EARLIER_RELEASE,
        _ => pause,
    }
}

async fn dial(node: &Node, peer: &Peer, places: &mut Places) -> Result<Opened, Error> {
    let (moved, let_in) = (peer.moved(), peer.let_in());
    let begun = moment::now();
    let addresses = peer.addresses();
    tokio::select! {
        biased;
        // The peer's connection was accepted first.
        () = let_in => Err(Error::Linked),
        // The old address may be dead, so dial the new ones.
        () = moved => Err(Error::Moved),
        dialled = places.connect(node, &peer.name, &addresses) => Ok(Opened { connection: dialled?, begun, dialled: true }),
    }
}

/// Pauses between attempts: 50 ms, doubling to 2 s, each drawn from its upper half.
pub(crate) struct Backoff {
    pause: Duration,
    random: SeededRandom,
}

impl Backoff {
    pub(crate) fn new(seed: u64) -> Backoff {
        Backoff { pause: PAUSE_MIN, random: SeededRandom::new(seed) }
    }

    pub(crate) fn next_pause(&mut self) -> Duration {
        let pause = self.pause.mul_f64(0.5 + fraction(&self.random) / 2.0);
        self.pause = (self.pause * 2).min(PAUSE_MAX);
        pause
    }

    pub(crate) fn reset(&mut self) {
        self.pause = PAUSE_MIN;
    }
}

/// How long the node with the greater id waits to be dialled: longer than the other node needs after a restart or a cut.
const TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);
const PAUSE_TURNED_AWAY_MAX: Duration = Duration::from_millis(250);
const PAUSE_EARLIER_RELEASE: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::{Backoff, Duration, Error, PAUSE_MAX, PAUSE_MIN, pause_after};

    #[test]
    fn pauses_grow_to_two_seconds_and_start_over_after_a_good_link() {
        let mut backoff = Backoff::new(1);
        let pauses: Vec<Duration> = (0..10).map(|_| backoff.next_pause()).collect();
        assert!((PAUSE_MIN / 2..=PAUSE_MIN).contains(&pauses[0]));
        assert!(pauses.iter().all(|pause| *pause <= PAUSE_MAX));
        assert!(pauses[9] >= PAUSE_MAX / 2);
        backoff.reset();
        assert!(backoff.next_pause() <= PAUSE_MIN);
    }

    #[test]
    fn who_is_turned_away_asks_again_at_least_four_times_a_second() {
        let turned_away = Error::TurnedAway { reason: String::new() };
        assert_eq!(pause_after(&turned_away, PAUSE_MAX), Duration::from_millis(250));
        assert_eq!(pause_after(&turned_away, PAUSE_MIN), PAUSE_MIN);
        assert_eq!(pause_after(&Error::Stopped, PAUSE_MAX), PAUSE_MAX);
    }

    #[test]
    fn two_nodes_with_different_seeds_do_not_dial_in_step() {
        let (mut one, mut other) = (Backoff::new(1), Backoff::new(2));
        assert_ne!(one.next_pause(), other.next_pause());
    }
}
