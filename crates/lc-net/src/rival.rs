//! Two processes with one node id: a copied directory, a second start elsewhere, or a restart whose old link is not found dead yet. The process whose link
//! is alive keeps it.

use std::time::Duration;

use tokio::time::sleep;

use crate::error::Error;
use crate::link::Limits;
use crate::moment;
use crate::node::Node;
use crate::peer::{Obstacle, Peer, Present};

/// Accepts the newcomer as the peer's connection: at once if there is no other, or once the present one was silent for long enough. If the future is dropped
/// half-way, nothing has changed.
///
/// # Errors
/// `ConnectedAlready` as soon as the other process sends anything; `Linked` if both ends dialled, and the other connection has precedence.
pub(crate) async fn settle(node: &Node, peer: &Peer, newcomer: &Present) -> Result<(), Error> {
    let mut silent = None;
    loop {
        match peer.take_over(newcomer, silent.as_ref()) {
            Ok(()) => return Ok(()),
            Err(Obstacle::Linked) => return Err(Error::Linked),
            Err(Obstacle::Greeting) => peer.greeted().await,
            Err(Obstacle::Rival(rival)) if lives(&rival, silence(&node.limits)).await => {
                let from = rival.connection.remote_address();
                return Err(Error::ConnectedAlready { node: peer.name.clone(), from });
            }
            Err(Obstacle::Rival(rival)) => silent = Some(rival),
        }
    }
}

/// Whether the rival sends anything within `timeout`. A live connection sends a packet in each keep-alive interval.
async fn lives(rival: &Present, timeout: Duration) -> bool {
    let heard = rival.connection.stats().udp_rx.datagrams;
    let until = moment::now() + timeout;
    loop {
        sleep(LOOK_EVERY.min(timeout)).await;
        // Checked before counting, because the packet that closed the connection counts as a datagram too.
        if rival.connection.close_reason().is_some() {
            return false;
        }
        if rival.connection.stats().udp_rx.datagrams > heard {
            return true;
        }
        if moment::now() >= until {
            return false;
        }
    }
}

/// Three keep-alive packets may be lost; after that a connection counts as dead.
pub(crate) fn silence(limits: &Limits) -> Duration {
    (limits.keep_alive * 3).min(limits.idle_timeout)
}

const LOOK_EVERY: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::{Duration, Limits, silence};

    #[test]
    fn a_restart_that_cannot_prove_itself_waits_less_than_a_second() {
        assert!(silence(&Limits::default()) <= Duration::from_millis(900));
    }
}
