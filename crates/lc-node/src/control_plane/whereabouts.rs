//! The address that this node publishes in the catalogue, for others to dial.
//!
//! Earlier releases ignore a peer whose address they cannot parse, and they cannot parse host names. So while a node of such a release may exist, a node with
//! a host name publishes the name's current address instead.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use lc_core::NodeId;
use lc_net::{Address, Names, SystemNames};
use tokio::sync::watch;

use crate::{Node, Peer};

/// The address of this node's host name, from the last lookup.
#[derive(Default)]
pub(crate) struct Whereabouts {
    found: watch::Sender<Option<SocketAddr>>,
}

/// Looks up this node's own host name periodically, if it has one. A resolver that hangs delays only this task.
pub(super) async fn look(node: Arc<Node>) {
    let Address::Name { host, port } = node.config.link.advertised() else { return };
    while !node.is_stopping() {
        match SystemNames.look_up(&host, port).await {
            Ok(found) => {
                let fits = |at: &&SocketAddr| at.is_ipv4() || node.config.link.listen.is_ipv6();
                node.control_plane.whereabouts.found.send_replace(found.iter().find(fits).copied());
            }
            Err(error) => tracing::warn!(name = host, %error, "cannot resolve this node's own hostname"),
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The addresses at which to dial a peer: first those from the configuration, then the one that the peer published in the catalogue.
pub(super) fn of_peer(configured: Option<&Peer>, said: &str) -> Vec<Address> {
    let mut addresses = configured.map(|peer| peer.addresses.clone()).unwrap_or_default();
    let said = said.parse().ok().filter(Address::is_reachable);
    addresses.extend(said.filter(|said| !addresses.contains(said)));
    addresses
}

/// The address to publish.
pub(super) fn own(node: &Node) -> String {
    let advertised = node.config.link.advertised();
    let found = *node.control_plane.whereabouts.found.borrow();
    match (&advertised, found) {
        (Address::Name { .. }, Some(found)) if !names_are_read(node, &advertised) => found.to_string(),
        _ => advertised.to_string(),
    }
}

/// Waits until the own host name was looked up, but only for a few seconds.
pub(super) async fn settled(node: &Node) {
    if node.config.link.advertised().ip().is_none() {
        let mut found = node.control_plane.whereabouts.found.subscribe();
        let _ = tokio::time::timeout(SETTLED_MAX, found.wait_for(Option::is_some)).await;
    }
}

/// Whether every node reads host names. For a node that was not heard yet, a published name is proof: it was published because all nodes read names.
fn names_are_read(node: &Node, advertised: &Address) -> bool {
    let said = node.control_plane.catalogue().node(NodeId(node.config.node_id)).map(|own| own.address.clone());
    let stands = said.is_some_and(|said| said == advertised.to_string());
    all_read(node.links.stats().iter().map(|link| link.version), stands)
}

/// `versions` holds the link version of every peer, 0 for a peer that was not heard.
fn all_read(mut versions: impl Iterator<Item = u32>, stands: bool) -> bool {
    versions.all(|version| version >= VERSION_WITH_NAMES || version == 0 && stands)
}

impl Node {
    /// The IP address that this node advertises, or the last known address of its host name.
    pub(crate) fn own_address(&self) -> Option<SocketAddr> {
        self.config.link.advertised().ip().or(*self.control_plane.whereabouts.found.borrow())
    }

    /// Another node's address in a form that all nodes can read.
    ///
    /// # Errors
    /// Why the host name has no address here, while some nodes may not read host names.
    pub(crate) async fn address_for_all(&self, address: &Address) -> Result<String, String> {
        let Address::Name { host, port } = address else { return Ok(address.to_string()) };
        if all_read(self.links.stats().iter().map(|link| link.version), false) {
            return Ok(address.to_string());
        }
        let found = tokio::time::timeout(SETTLED_MAX, SystemNames.look_up(host, *port)).await;
        let found = found.map_err(|_| "the DNS lookup timed out".to_owned())?.map_err(|error| error.to_string())?;
        let at = found.iter().find(|at| at.is_ipv4()).or(found.first());
        at.map(SocketAddr::to_string).ok_or_else(|| "the name has no address".to_owned())
    }
}

/// The first link version whose releases read host names in the catalogue.
const VERSION_WITH_NAMES: u32 = 5;
const LOOK_EVERY: Duration = Duration::from_secs(30);
const SETTLED_MAX: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::{Address, Peer, all_read, of_peer};

    #[test]
    fn a_peer_is_sought_where_the_configuration_says_and_then_where_it_said_last_itself() {
        let address = |text: &str| text.parse::<Address>().unwrap();
        let configured =
            Peer { node_id: 2, region: "oslo".to_owned(), zone: None, addresses: vec![address("oslo.example:7")] };
        let both = [address("oslo.example:7"), address("10.0.0.2:7")];
        assert_eq!(of_peer(Some(&configured), "10.0.0.2:7"), both);
        assert_eq!(of_peer(Some(&configured), "oslo.example:7"), both[..1]);
        assert_eq!(of_peer(None, "10.0.0.2:7"), both[1..]);
        // A node that listens on all addresses and advertises none cannot be dialled: it has to dial.
        assert_eq!(of_peer(None, "0.0.0.0:7"), []);
    }

    #[test]
    fn a_name_is_said_once_all_are_known_to_read_it_and_taken_back_when_one_is_known_not_to() {
        assert!(all_read([5, 6].into_iter(), false));
        assert!(!all_read([5, 0].into_iter(), false), "one was not heard");
        assert!(all_read([5, 0].into_iter(), true), "one is away; it had read the name before");
        assert!(!all_read([5, 4].into_iter(), true), "an earlier release came back");
    }
}
