//! A node's address: an IP address or a host name, and a port.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

/// `HOST:PORT`, as configurations and the catalogue write it. A name is looked up at each attempt to connect.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Address {
    /// An IP address and a port.
    Ip(SocketAddr),
    /// A host name that the system resolves, and a port.
    Name {
        /// The host name in lower case.
        host: String,
        /// Above 0.
        port: u16,
    },
}

/// The text is no address.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("must be an IP address or a hostname, and a port, such as 203.0.113.7:7379 or oslo.example.org:7379")]
pub struct NoAddress;

impl Address {
    /// The IP address and port; `None` for a host name.
    pub fn ip(&self) -> Option<SocketAddr> {
        match self {
            Address::Ip(address) => Some(*address),
            Address::Name { .. } => None,
        }
    }

    /// Whether other nodes could dial this address: not if it is "all addresses of this machine", or port 0.
    pub fn is_reachable(&self) -> bool {
        match self {
            Address::Ip(address) => !address.ip().is_unspecified() && address.port() > 0,
            Address::Name { .. } => true,
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Address {
        Address::Ip(address)
    }
}

impl FromStr for Address {
    type Err = NoAddress;

    fn from_str(text: &str) -> Result<Address, NoAddress> {
        if let Ok(address) = text.parse() {
            return Ok(Address::Ip(address));
        }
        let (host, port) = text.rsplit_once(':').ok_or(NoAddress)?;
        let port = port.parse().ok().filter(|port| *port > 0 && is_host(host)).ok_or(NoAddress)?;
        Ok(Address::Name { host: host.to_ascii_lowercase(), port })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Ip(address) => address.fmt(f),
            Address::Name { host, port } => write!(f, "{host}:{port}"),
        }
    }
}

/// Whether a text can be a host name (RFC 1123, and '_', which container networks use too). A mistyped IP address is no host name: the last label must
/// not consist of digits only.
fn is_host(text: &str) -> bool {
    let allowed = |c: u8| c.is_ascii_alphanumeric() || c == b'-' || c == b'_';
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(allowed)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let name = text.strip_suffix('.').unwrap_or(text);
    let last = name.rsplit('.').next().unwrap_or_default();
    text.len() <= NAME_BYTES_MAX
        && text.parse::<IpAddr>().is_err()
        && name.split('.').all(is_label)
        && !last.bytes().all(|c| c.is_ascii_digit())
}

/// RFC 1035, 2.3.4, without the length of the first label and the root.
const NAME_BYTES_MAX: usize = 253;

#[cfg(test)]
mod tests {
    use super::{Address, NoAddress};

    #[test]
    fn names_and_ip_addresses_are_read_and_written_alike() {
        for text in ["10.0.0.1:7379", "[2001:db8::1]:7379", "oslo:1", "node-1.eu_west.example.org:65535", "a.b.:7"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
        assert_eq!("Oslo.Example:7".parse::<Address>(), "oslo.example:7".parse());
    }

    #[test]
    fn a_slip_in_an_address_is_no_name() {
        let long = format!("{}:1", "a.".repeat(130));
        let wrong =
            ["", "oslo", ":7", "oslo:", "oslo:0", "oslo:65536", "10.0.0.300:7", "10.0.0:7", "1:7", "::1:7", "a b:7"];
        for text in wrong.into_iter().chain(["http://oslo:7", "-a:7", "a-:7", "a..b:7", "ä:7", &long]) {
            assert_eq!(text.parse::<Address>(), Err(NoAddress), "{text}");
        }
    }

    #[test]
    fn all_addresses_of_a_machine_are_no_place_to_reach_it() {
        let reachable = |text: &str| text.parse::<Address>().unwrap().is_reachable();
        assert!(reachable("10.0.0.1:7") && reachable("oslo:7"));
        assert!(!reachable("0.0.0.0:7") && !reachable("[::]:7") && !reachable("10.0.0.1:0"));
    }
}
