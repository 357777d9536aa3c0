//! `/v1/proxies`: the gateways and edges that use the cluster, and how they introduce themselves to a node.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/proxies`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Proxies {
    /// The gateways that have polled a node of their region in the last ten minutes.
    pub gateways: Vec<Gateway>,
    /// The connected edges.
    pub edges: Vec<Edge>,
    /// The nodes that did not respond. Their gateways and edges may be missing.
    pub silent_nodes: Vec<SilentNode>,
}

/// A `lightcone gateway` process.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Gateway {
    /// Its service.
    pub service: String,
    /// Its region.
    pub region: String,
    /// The IP address from which it connects to the node.
    pub host: String,
    /// The address on which it listens.
    pub listen: String,
    /// The time since its last poll. A running gateway polls twice a second.
    pub seen_ms_ago: u64,
    /// Its release.
    pub version: String,
}

/// A `lightcone edge` process.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Edge {
    /// The IP address from which it connects to the node.
    pub host: String,
    /// The address on which it listens.
    pub listen: String,
    /// When it connected to the node, Unix ms.
    pub since_ms: u64,
    /// The node's id.
    pub node: u16,
    /// The node's region.
    pub region: String,
    /// Its release.
    pub version: String,
}

/// A node that did not respond.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SilentNode {
    /// The node's id.
    pub node: u16,
    /// The node's region.
    pub region: String,
}

/// What a gateway says about itself in the `User-Agent` header of its requests to nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Introduction {
    /// Its release.
    pub version: String,
    /// The address on which it listens.
    pub listen: SocketAddr,
    /// Its service.
    pub service: String,
    /// Its region.
    pub region: String,
}

impl Introduction {
    /// The header's value, such as `lightcone-gateway/0.1.0 0.0.0.0:443 shop eu-west`.
    pub fn to_user_agent(&self) -> String {
        format!("{GATEWAY}{} {} {} {}", self.version, self.listen, self.service, self.region)
    }

    /// `None` if the client is not a gateway. Further words are ignored, because a later release may add some.
    pub fn from_user_agent(text: &str) -> Option<Introduction> {
        let mut words = text.strip_prefix(GATEWAY).filter(|_| text.len() <= TEXT_BYTES_MAX)?.split(' ');
        let (version, listen) = (words.next()?.to_owned(), words.next()?.parse().ok()?);
        Some(Introduction { version, listen, service: words.next()?.to_owned(), region: words.next()?.to_owned() })
    }
}

/// The release and the listener in an edge's client name, `lightcone-edge/VERSION@LISTEN`. `None` for other clients.
pub fn parse_edge_name(name: &str) -> Option<(&str, SocketAddr)> {
    let (version, listen) = name.strip_prefix(EDGE).filter(|_| name.len() <= TEXT_BYTES_MAX)?.split_once('@')?;
    Some((version, listen.parse().ok()?))
}

const GATEWAY: &str = "lightcone-gateway/";
const EDGE: &str = "lightcone-edge/";
const TEXT_BYTES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::{Introduction, parse_edge_name};

    #[test]
    fn only_a_complete_and_short_introduction_is_read() {
        let text = "lightcone-gateway/0.1.0 [::]:443 shop eu-west";
        let read = |text: &str| Introduction::from_user_agent(text).map(|it| it.to_user_agent());
        assert_eq!(read(text).as_deref(), Some(text));
        assert_eq!(read(&format!("{text} later")).as_deref(), Some(text));
        let long = format!("{text}{}", "x".repeat(256));
        for wrong in ["curl/8.5", "lightcone-gateway/0.1.0 [::]:443 shop", "lightcone-gateway/1 a b c", long.as_str()] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn an_edge_is_recognised_by_its_client_name() {
        assert_eq!(parse_edge_name("lightcone-edge/0.1.0@[::1]:6380"), Some(("0.1.0", "[::1]:6380".parse().unwrap())));
        assert_eq!([parse_edge_name("worker"), parse_edge_name("lightcone-edge/0.1.0@here")], [None, None]);
    }
}
