//! The options of the node that `lightcone cluster init` and `lightcone join` make.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use lc_net::Address;

/// Where a new node lies, listens and stands.
#[derive(Args, Clone, Debug)]
pub struct NewNodeOptions {
    /// Where the node's configuration, certificate, key and data will lie; must not hold anything yet.
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Where the other nodes reach this one (UDP): an IP address, or a name that they look up whenever they connect.
    #[arg(long, value_name = "HOST:PORT")]
    pub link_address: Address,
    /// Where to listen for them, if that differs (behind address translation); with a name, all IPv4 addresses without it.
    #[arg(long, value_name = "IP:PORT")]
    pub link_listen: Option<SocketAddr>,
    /// Where the node takes Redis clients; 127.0.0.1:6379 without it. Beyond this machine, such as 0.0.0.0:6379, clients need TLS and the
    /// password that is made for them.
    #[arg(long, value_name = "IP:PORT")]
    pub resp: Option<SocketAddr>,
    /// Where the node answers HTTP; without it 0.0.0.0:8379 if it is a cluster's first node, where others join, else 127.0.0.1:8379. Beyond this
    /// machine operators need TLS and the token that is made for them.
    #[arg(long, value_name = "IP:PORT")]
    pub http: Option<SocketAddr>,
    /// Where the region stands, degrees north; with --longitude.
    #[arg(long, value_name = "DEGREES", requires = "longitude", allow_negative_numbers = true)]
    pub latitude: Option<f64>,
    /// Where the region stands, degrees east; with --latitude.
    #[arg(long, value_name = "DEGREES", requires = "latitude", allow_negative_numbers = true)]
    pub longitude: Option<f64>,
    /// Whose law the region stands under, names between commas.
    #[arg(long, value_name = "NAMES")]
    pub jurisdictions: Option<String>,
    /// The part of the region that can fail by itself, such as a provider's availability zone; without it the node counts as a zone of its own.
    #[arg(long, value_name = "NAME")]
    pub zone: Option<String>,
}
