//! A limit that one client cannot exhaust: a client gets a place only while it holds fewer than remain free.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use parking_lot::Mutex;

/// The places of one limit. One client gets at most half of them, a second one half of the rest, and so on.
pub(crate) struct Shares(Arc<Mutex<Places>>);

/// One place, which is free again when this is dropped.
pub(crate) struct Share {
    places: Arc<Mutex<Places>>,
    client: IpAddr,
}

struct Places {
    free: u32,
    held: HashMap<IpAddr, u32>,
}

impl Shares {
    pub(crate) fn new(capacity: u32) -> Shares {
        Shares(Arc::new(Mutex::new(Places { free: capacity, held: HashMap::new() })))
    }

    pub(crate) fn take(&self, address: IpAddr) -> Option<Share> {
        // An IPv6 client can choose any address of its /64 network.
        let client = match address.to_canonical() {
            IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX))),
            address => address,
        };
        let mut places = self.0.lock();
        let held = places.held.get(&client).copied().unwrap_or(0);
        if held >= places.free {
            return None;
        }
        places.held.insert(client, held + 1);
        places.free -= 1;
        Some(Share { places: self.0.clone(), client })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut places = self.places.lock();
        places.free += 1;
        match places.held.get_mut(&self.client) {
            Some(held) if *held > 1 => *held -= 1,
            _ => _ = places.held.remove(&self.client),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Share, Shares};

    fn take_all(shares: &Shares, address: &str) -> Vec<Share> {
        std::iter::from_fn(|| shares.take(address.parse().expect("an address"))).collect()
    }

    #[test]
    fn each_client_leaves_half_of_the_free_places() {
        let shares = Shares::new(8);
        let held = ["2001:db8::1", "2001:db8::2", "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"]
            .map(|address| take_all(&shares, address));
        assert_eq!(held.each_ref().map(Vec::len), [4, 0, 2, 1, 1, 0]);
        drop(held);
        assert!(shares.0.lock().held.is_empty());
        assert_eq!(take_all(&shares, "192.0.2.4").len(), 4);
    }
}
