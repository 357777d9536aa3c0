//! Why a name server cannot start.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// An error of this crate.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A zone or a name server has an invalid name.
    #[error("'{0}' is not a valid host name; use letters, digits and '-', as in geo.example.org")]
    Name(String),
    /// The geo database is missing or damaged.
    #[error("cannot load the geo database {}: {reason}; it must be a file in the MaxMind DB format", path.display())]
    GeoDatabase {
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// A socket cannot be opened.
    #[error("cannot listen for DNS queries on {address}: {source}; free this address, or change dns.listen")]
    Listen {
        /// The configured address.
        address: SocketAddr,
        /// The cause.
        source: io::Error,
    },
}
