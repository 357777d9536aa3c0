//! Log messages about the node itself: its addresses, and whether it takes writes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use lc_node::Node;

/// Logs the important facts about a started node. Later also logs when writes are refused for a while, and when they are accepted again.
pub fn tell_of_start(node: &Arc<Node>, resp: SocketAddr, http: SocketAddr) {
    let (config, status) = (node.config(), node.status());
    let (cluster, region, node_id) = (&config.cluster, &config.region, config.node_id);
    let takes = match (status.takes_writes, node.serves_reads()) {
        (true, _) => "accepts reads and writes",
        (false, Ok(())) => "accepts reads, but no writes yet",
        (false, Err(_)) => "listening, but does not serve reads or writes yet",
    };
    tracing::info!(target: OWN, cluster, region, node_id, "ready: {takes}");
    tracing::info!(target: OWN, redis = %resp, http = %http, links_udp = %config.link.listen, "listening");
    let dir = config.data_dir.display();
    tracing::info!(target: OWN, %dir, keys = status.keys, cache_bytes = config.cache_bytes, "data");
    if let Some(why) = &status.disk.refuses {
        tracing::warn!(target: OWN, why, "rejecting writes");
    }
    tokio::spawn(tell_of_writes(node.clone(), Writes::at_start(status.takes_writes, status.disk.refuses.is_some())));
}

/// Checks once a second, until the runtime ends.
async fn tell_of_writes(node: Arc<Node>, mut writes: Writes) {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let status = node.status();
        match writes.look(status.takes_writes) {
            Some(Word::Refused) => tracing::warn!(target: OWN, why = status.trouble, "rejecting writes"),
            Some(Word::Taken) => tracing::info!(target: OWN, "accepting writes"),
            None => {}
        }
    }
}

/// Whether the node takes writes, as far as it was logged.
struct Writes {
    /// Number of consecutive checks at which writes were refused.
    refused_s: u64,
    /// Whether the last message said that writes are refused.
    told: bool,
}

#[derive(PartialEq, Eq, Debug)]
enum Word {
    Refused,
    Taken,
}

impl Writes {
    /// `reason_told`: whether the log says already why writes are refused.
    fn at_start(takes_writes: bool, reason_told: bool) -> Writes {
        Writes { refused_s: if reason_told { DELAY_S } else { 0 }, told: !takes_writes }
    }

    /// The message after another check, if one is due. Short refusals are not logged: a new node waits a moment for the others.
    fn look(&mut self, takes_writes: bool) -> Option<Word> {
        if takes_writes {
            self.refused_s = 0;
            return std::mem::take(&mut self.told).then_some(Word::Taken);
        }
        self.refused_s += 1;
        self.told |= self.refused_s == DELAY_S;
        (self.refused_s == DELAY_S).then_some(Word::Refused)
    }
}

/// The log target of these messages.
const OWN: &str = "lightcone";
/// A majority of the nodes confirms a new one within a few round trips.
const DELAY_S: u64 = 5;

#[cfg(test)]
mod tests {
    use super::{DELAY_S, Word, Writes};

    #[test]
    fn a_refusal_is_told_once_it_lasts_and_its_end_once() {
        let mut writes = Writes::at_start(false, false);
        assert_eq!((writes.look(false), writes.look(true), writes.look(true)), (None, Some(Word::Taken), None));
        assert_eq!((writes.look(false), writes.look(true)), (None, None), "it passed");
        let told: Vec<Word> = (0..3 * DELAY_S).filter_map(|_| writes.look(false)).collect();
        assert_eq!((told, writes.look(true)), (vec![Word::Refused], Some(Word::Taken)));
        let mut on_a_full_disk = Writes::at_start(false, true);
        assert!((0..3 * DELAY_S).all(|_| on_a_full_disk.look(false).is_none()), "told at the start");
        assert_eq!(on_a_full_disk.look(true), Some(Word::Taken));
    }
}
