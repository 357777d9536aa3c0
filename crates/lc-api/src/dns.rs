//! The challenges with which gateways prove a name to a certificate authority. DNS records are a type of `lc-route`.

use serde::{Deserialize, Serialize};

/// The response of `/v1/dns/challenges/{name}/{value}`. The lists have the ids of the name's name servers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "DnsChallenge"))]
pub struct Challenge {
    /// Whether some name server serves the value, and no reachable one lacks it.
    pub served: bool,
    /// The nodes that serve the value.
    pub serving: Vec<u16>,
    /// The reachable nodes that are not known to serve it.
    pub pending: Vec<u16>,
    /// The nodes that are unreachable.
    pub unreachable: Vec<u16>,
}
