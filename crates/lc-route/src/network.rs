//! IP networks in CIDR notation.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::Error;

/// An IP network, such as `203.0.113.0/24`. The host bits are zero.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Network {
    address: IpAddr,
    prefix: u8,
}

impl Network {
    /// The network with the first `prefix` bits of `address`. A prefix longer than the address is shortened.
    pub fn new(address: IpAddr, prefix: u8) -> Network {
        match address.to_canonical() {
            IpAddr::V4(address) => {
                let prefix = prefix.min(32);
                let mask = u32::MAX.checked_shl(u32::from(32 - prefix)).unwrap_or(0);
                Network { address: Ipv4Addr::from_bits(address.to_bits() & mask).into(), prefix }
            }
            IpAddr::V6(address) => {
                let prefix = prefix.min(128);
                let mask = u128::MAX.checked_shl(u32::from(128 - prefix)).unwrap_or(0);
                Network { address: Ipv6Addr::from_bits(address.to_bits() & mask).into(), prefix }
            }
        }
    }

    /// The network that stands for a client in weights and latencies: its /24, or its /48 in IPv6.
    pub fn of_client(address: IpAddr) -> Network {
        Network::new(address, if address.to_canonical().is_ipv4() { 24 } else { 48 })
    }

    /// The first address.
    pub fn address(self) -> IpAddr {
        self.address
    }

    /// The length of the prefix in bits.
    pub fn prefix(self) -> u8 {
        self.prefix
    }

    /// Whether `address` is in this network.
    pub fn contains(self, address: IpAddr) -> bool {
        Network::new(address, self.prefix) == self
    }
}

impl FromStr for Network {
    type Err = Error;

    fn from_str(text: &str) -> Result<Network, Error> {
        let invalid = || Error::Invalid(format!("invalid network {text:?}; write it as in 203.0.113.0/24"));
        let (address, prefix) = text.split_once('/').ok_or_else(invalid)?;
        let (address, prefix) = (address.parse().map_err(|_| invalid())?, prefix.parse().map_err(|_| invalid())?);
        Some(Network::new(address, prefix)).filter(|network| network.prefix == prefix).ok_or_else(invalid)
    }
}

impl TryFrom<String> for Network {
    type Error = Error;

    fn try_from(text: String) -> Result<Network, Error> {
        text.parse()
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

impl From<Network> for String {
    fn from(network: Network) -> String {
        network.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::Network;

    #[test]
    fn a_network_contains_its_addresses_in_both_notations() {
        let network: Network = "203.0.113.77/24".parse().expect("valid");
        assert_eq!(network.to_string(), "203.0.113.0/24");
        let contains = |address: &str| network.contains(address.parse().expect("valid"));
        assert_eq!(
            ["203.0.113.9", "::ffff:203.0.113.9", "203.0.114.9", "::1"].map(contains),
            [true, true, false, false]
        );
        for text in ["203.0.113.0", "203.0.113.0/33", "::/129", "x/8", "/"] {
            assert!(text.parse::<Network>().is_err(), "{text}");
        }
    }
}
