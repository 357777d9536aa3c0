//! The addresses of a node, tried one after the other.

use std::collections::HashMap;
use std::net::SocketAddr;

use tokio::time::timeout;

use crate::address::Address;
use crate::certificate::NodeName;
use crate::error::Error;
use crate::names::Found;
use crate::node::Node;
use crate::session;

/// State that earlier attempts to reach a node have left.
#[derive(Default)]
pub(crate) struct Places {
    /// The address of the last success; tried first.
    good: Option<Address>,
    /// Lookups that did not finish in time: a resolver that hangs is asked once, not at each attempt.
    awaited: HashMap<Address, Found>,
}

impl Places {
    /// Connects to the first address at which the node answers. Host names are looked up for each attempt. Safe to drop.
    ///
    /// # Errors
    /// The failures at all addresses, combined.
    pub(crate) async fn connect(
        &mut self,
        node: &Node,
        name: &NodeName,
        addresses: &[Address],
    ) -> Result<quinn::Connection, Error> {
        let mut failures = Vec::new();
        for address in in_order(addresses, self.good.as_ref()) {
            let found = match self.look_up(node, address).await {
                Ok(found) => found,
                Err(error) => {
                    failures.push(error);
                    continue;
                }
            };
            for at in found {
                match dial_at(node, name, at).await {
                    Ok(connection) => {
                        self.good = Some(address.clone());
                        return Ok(connection);
                    }
                    Err(error) => failures.push(error),
                }
            }
        }
        Err(Error::all(failures))
    }

    async fn look_up(&mut self, node: &Node, address: &Address) -> Result<Vec<SocketAddr>, Error> {
        let (host, port) = match address {
            Address::Ip(address) => return Ok(vec![*address]),
            Address::Name { host, port } => (host, *port),
        };
        let failed = |reason: String| Error::Name { name: host.clone(), reason };
        let mut answer = self.awaited.remove(address).unwrap_or_else(|| node.names.look_up(host, port));
        let Ok(found) = timeout(node.limits.dial_timeout, &mut answer).await else {
            self.awaited.insert(address.clone(), answer);
            return Err(failed("the DNS lookup has not finished yet".to_owned()));
        };
        let found = found.map_err(|error| failed(error.to_string()))?;
        let fitting = fitting(&found, node.is_ipv6());
        if fitting.is_empty() {
            let family = if found.is_empty() {
                "the name has no address"
            } else {
                "the name has only IPv6 addresses, and this node's links listen on IPv4"
            };
            return Err(failed(family.to_owned()));
        }
        Ok(fitting)
    }
}

/// The addresses without duplicates: the last successful one first, the others in their order.
fn in_order<'a>(addresses: &'a [Address], good: Option<&Address>) -> Vec<&'a Address> {
    let mut order: Vec<&Address> = Vec::new();
    let first = addresses.iter().filter(|address| Some(*address) == good);
    for address in first.chain(addresses) {
        if !order.contains(&address) {
            order.push(address);
        }
    }
    order
}

/// The addresses that a socket of this kind can reach, without duplicates. Only a few, because each may cost a time-out.
fn fitting(found: &[SocketAddr], ipv6: bool) -> Vec<SocketAddr> {
    let mut fitting: Vec<SocketAddr> = Vec::new();
    for at in found.iter().filter(|at| ipv6 || at.is_ipv4()) {
        if !fitting.contains(at) && fitting.len() < TRIED_MAX {
            fitting.push(*at);
        }
    }
    fitting
}

async fn dial_at(node: &Node, name: &NodeName, address: SocketAddr) -> Result<quinn::Connection, Error> {
    let (mut config, delay) = (node.own.dialling(), node.delays.of(name.node_id()));
    let limits = node.limits.delayed(delay);
    if !delay.is_zero() {
        config.transport_config(crate::transport::transport_config(&limits, delay)?);
    }
    let connecting = node
        .endpoint
        .connect_with(config, address, &name.dns_name())
        .map_err(|e| Error::Lost { reason: e.to_string() })?;
    match timeout(limits.dial_timeout, connecting).await {
        Ok(connected) => Ok(connected?),
        Err(_) => Err(session::no_answer(node, address)),
    }
}

const TRIED_MAX: usize = 8;

#[cfg(test)]
mod tests {
    use super::{Address, fitting, in_order};

    fn address(text: &str) -> Address {
        text.parse().unwrap()
    }

    #[test]
    fn the_address_that_was_right_last_is_tried_first_and_none_twice() {
        let all = [address("oslo:1"), address("10.0.0.1:1"), address("oslo:1")];
        assert_eq!(in_order(&all, None), [&all[0], &all[1]]);
        assert_eq!(in_order(&all, Some(&all[1])), [&all[1], &all[0]]);
        assert_eq!(in_order(&all, Some(&address("gone:1"))), [&all[0], &all[1]]);
    }

    #[test]
    fn a_socket_of_ipv4_is_not_sent_to_addresses_of_ipv6() {
        let found = ["[::1]:7", "127.0.0.1:7", "127.0.0.1:7"].map(|text| text.parse().unwrap());
        assert_eq!(fitting(&found, false), [found[1]]);
        assert_eq!(fitting(&found, true), [found[0], found[1]]);
    }
}
