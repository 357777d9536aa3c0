//! `inet` and `cidr`.

use std::net::{Ipv4Addr, Ipv6Addr};

use crate::text::invalid_input;
use crate::{Result, Type};

/// An IP address with the length of its network prefix.
#[derive(Clone, Copy, Debug)]
pub struct Inet {
    /// An IPv4 address is in the first four.
    octets: [u8; 16],
    pub(crate) prefix: u8,
    /// 32 or 128.
    pub(crate) width: u8,
}

impl Inet {
    /// `None` unless there are 4 or 16 octets and the prefix fits them.
    pub fn new(address: &[u8], prefix: u8) -> Option<Inet> {
        let mut octets = [0; 16];
        octets.get_mut(..address.len())?.copy_from_slice(address);
        let width = address.len() as u8 * 8;
        (matches!(width, 32 | 128) && prefix <= width).then_some(Inet { octets, prefix, width })
    }

    pub(crate) fn parse(text: &str, ty: Type) -> Result<Inet> {
        let inet = Inet::read(text, ty == Type::CIDR).ok_or_else(|| invalid_input(ty, text))?;
        if ty == Type::CIDR && !inet.is_network() {
            let error = error!(INVALID_TEXT_REPRESENTATION, "invalid cidr value: \"{text}\"");
            return Err(error.with_detail("Value has bits set to right of mask."));
        }
        Ok(inet)
    }

    fn read(text: &str, cidr: bool) -> Option<Inet> {
        let number = |digits: &str| digits.parse::<u8>().ok().filter(|_| !digits.starts_with('+'));
        let (address, prefix) = match text.split_once('/') {
            Some((address, prefix)) => (address, Some(number(prefix)?)),
            None => (text, None),
        };
        if address.contains(':') {
            return Inet::new(&address.parse::<Ipv6Addr>().ok()?.octets(), prefix.unwrap_or(128));
        }
        let mut octets = address.splitn(4, '.').map(number).collect::<Option<Vec<u8>>>()?;
        let given = octets.len() as u8 * 8;
        // A network without a prefix length has at least that of its address class.
        let class = match octets[0] {
            128..192 => 16,
            192..224 => 24,
            240.. => 32,
            _ => 8,
        };
        let prefix = prefix.unwrap_or(if cidr { given.max(class) } else { 32 });
        octets.resize(4, 0);
        Inet::new(&octets, prefix).filter(|_| cidr || prefix / 8 <= given / 8)
    }

    pub(crate) fn octets(&self) -> &[u8] {
        &self.octets[..usize::from(self.width / 8)]
    }

    pub(crate) fn address(self) -> u128 {
        u128::from_be_bytes(self.octets) >> (128 - self.width)
    }

    /// Ignores the bits beyond the width.
    pub(crate) fn with(self, address: u128, prefix: u8) -> Inet {
        Inet { octets: (address << (128 - self.width)).to_be_bytes(), prefix, ..self }
    }

    pub(crate) fn host_mask(self) -> u128 {
        u128::MAX.checked_shr((128 - self.width + self.prefix).into()).unwrap_or(0)
    }

    pub(crate) fn network(self) -> Inet {
        self.with(self.address() & !self.host_mask(), self.prefix)
    }

    pub(crate) fn is_network(self) -> bool {
        self.address() & self.host_mask() == 0
    }

    pub(crate) fn contains(self, other: Inet) -> bool {
        self.width == other.width
            && self.prefix <= other.prefix
            && (self.address() ^ other.address()) <= self.host_mask()
    }

    pub(crate) fn sort_key(self) -> (u8, u128, u8, u128) {
        (self.width, self.network().address(), self.prefix, self.address())
    }

    pub(crate) fn host(self) -> String {
        match (self.width, self.address()) {
            (32, address) => Ipv4Addr::from(address as u32).to_string(),
            (_, address @ 0x1_0000..=0xffff_ffff) => format!("::{}", Ipv4Addr::from(address as u32)),
            (_, address) => Ipv6Addr::from(address).to_string(),
        }
    }

    pub(crate) fn to_text(self, always_prefix: bool) -> String {
        if always_prefix || self.prefix < self.width { format!("{}/{}", self.host(), self.prefix) } else { self.host() }
    }
}
