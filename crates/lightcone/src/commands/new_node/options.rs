//! The options of the node that `lightcone cluster init` and `lightcone join` make.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use lc_net::Address;

/// A new node's directory, addresses and location.
#[derive(Args, Clone, Debug)]
pub struct NewNodeOptions {
    /// Directory for the node's configuration, certificate, key and data. Must be empty or absent, except that
    /// `cluster init` converts the directory of a single server.
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// UDP address at which other nodes reach this node: an IP address, or a hostname that they resolve on each
    /// connection.
    #[arg(long, value_name = "HOST:PORT")]
    pub link_address: Address,
    /// Address to listen on for other nodes, if it differs from --link-address (behind NAT). If --link-address is a
    /// hostname, the default is all IPv4 addresses.
    #[arg(long, value_name = "IP:PORT")]
    pub link_listen: Option<SocketAddr>,
    /// Address to listen on for Redis clients. Default: 127.0.0.1:6379. On a non-loopback address such as 0.0.0.0:6379,
    /// clients need TLS and the generated password.
    #[arg(long, value_name = "IP:PORT")]
    pub resp: Option<SocketAddr>,
    /// Address of the HTTP API. Default: 0.0.0.0:8379 on a cluster's first node, through which other nodes join, and
    /// otherwise 127.0.0.1:8379. On a non-loopback address, requests need TLS and the generated token.
    #[arg(long, value_name = "IP:PORT")]
    pub http: Option<SocketAddr>,
    /// Address to listen on for PostgreSQL clients, such as 127.0.0.1:5432. Default: none. On a non-loopback address,
    /// SQL and Redis clients need TLS and the generated password.
    #[arg(long, value_name = "IP:PORT")]
    pub sql: Option<SocketAddr>,
    /// The region's latitude, in degrees north. Requires --longitude.
    #[arg(long, value_name = "DEGREES", requires = "longitude", allow_negative_numbers = true)]
    pub latitude: Option<f64>,
    /// The region's longitude, in degrees east. Requires --latitude.
    #[arg(long, value_name = "DEGREES", requires = "latitude", allow_negative_numbers = true)]
    pub longitude: Option<f64>,
    /// Comma-separated legal jurisdictions that apply to the region.
    #[arg(long, value_name = "NAMES")]
    pub jurisdictions: Option<String>,
    /// The node's failure domain within its region, such as an availability zone. By default the node is its own zone.
    #[arg(long, value_name = "NAME")]
    pub zone: Option<String>,
}
