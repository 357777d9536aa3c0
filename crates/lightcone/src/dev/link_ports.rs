//! Reserves the ports on which a dev world's nodes listen for links.
//!
//! A node's port is unbound until the node starts, and again after each kill. No other socket may take it then.
//! The ports therefore lie above the range from which Linux assigns ports. To exclude other dev worlds, this process
//! binds the following UDP port as a lock, and keeps it until it exits.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::path::Path;

use super::spares;
use crate::Error;

/// Linux assigns ports up to 60999 by default. The even ports are for links, and the odd ones are their locks.
const PORTS: Range<u16> = 61_000..65_534;

/// Reserves a port that is free for UDP, and for the TCP connections between shards.
pub(super) fn reserve() -> Result<u16, Error> {
    let ports = PORTS.step_by(2);
    // Each world begins at another port, so that it rarely gets packets that were meant for an earlier one.
    let first = std::process::id() as usize % ports.len();
    let is_free = |port| {
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() && UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
    };
    let mut candidates = ports.clone().skip(first).chain(ports.take(first));
    candidates.find(|port| lock(*port) && is_free(*port)).ok_or_else(|| {
        Error::Usage(format!("no port from {} to {} is free for a node's links", PORTS.start, PORTS.end - 1))
    })
}

/// Reserves the ports of the nodes that have joined this world in an earlier run, because they keep their addresses.
pub(super) fn reserve_joined(world: &Path) {
    let nodes = std::fs::read_dir(world).into_iter().flatten().flatten();
    for (_, port) in nodes.filter_map(|node| spares::joined(&node.path())).filter(|(_, port)| PORTS.contains(port)) {
        // If another world has the port, the node reports that when it starts.
        lock(port);
    }
}

/// Returns false if the port is locked already.
fn lock(port: u16) -> bool {
    UdpSocket::bind((Ipv4Addr::LOCALHOST, port + 1)).map(std::mem::forget).is_ok()
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener, UdpSocket};

    use super::{lock, reserve};

    #[test]
    fn a_port_stays_reserved_while_no_node_listens_on_it() {
        let port = reserve().expect("a port");
        assert!(port > 60_999, "Linux can assign {port} to any socket");
        assert_ne!(reserve().expect("a port"), port);
        assert!(!lock(port), "another world can reserve {port}");
        UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).expect("the node can listen for UDP");
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).expect("the node can listen for TCP");
    }
}
