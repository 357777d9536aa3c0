//! A limit that one client cannot exhaust: a client gets a place only while it holds fewer than remain free.

use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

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
    waiting: VecDeque<(IpAddr, oneshot::Sender<Share>)>,
}

impl Places {
    /// Takes a place if the client holds fewer than remain free.
    fn take(&mut self, client: IpAddr) -> bool {
        let held = self.held.get(&client).copied().unwrap_or(0);
        let is_allowed = held < self.free;
        if is_allowed {
            self.held.insert(client, held + 1);
            self.free -= 1;
        }
        is_allowed
    }
}

impl Shares {
    pub(crate) fn new(capacity: u32) -> Shares {
        Shares(Arc::new(Mutex::new(Places { free: capacity, held: HashMap::new(), waiting: VecDeque::new() })))
    }

    /// `None` if the client has its share.
    pub(crate) fn take(&self, address: IpAddr) -> Option<Share> {
        let client = client_of(address);
        let is_taken = self.0.lock().take(client);
        is_taken.then(|| Share { places: self.0.clone(), client })
    }

    /// Gives a place as soon as the client's share allows it, earlier requests first. Dropping the receiver cancels.
    pub(crate) fn request(&self, address: IpAddr) -> oneshot::Receiver<Share> {
        let (client, (sender, receiver), mut places) = (client_of(address), oneshot::channel(), self.0.lock());
        if places.take(client) {
            drop(places);
            let _ = sender.send(Share { places: self.0.clone(), client });
        } else {
            // No place may be returned for a long time, and cancelled requests must not pile up.
            if places.waiting.len() == places.waiting.capacity() {
                places.waiting.retain(|(_, sender)| !sender.is_closed());
            }
            places.waiting.push_back((client, sender));
        }
        receiver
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
        let (mut granted, mut at) = (Vec::new(), 0);
        while places.free > 0
            && let Some((client, is_cancelled)) = places.waiting.get(at).map(|it| (it.0, it.1.is_closed()))
        {
            if is_cancelled {
                places.waiting.remove(at);
            } else if places.take(client) {
                granted.extend(places.waiting.remove(at));
            } else {
                at += 1;
            }
        }
        // A place that finds no receiver is dropped, which takes the lock.
        drop(places);
        for (client, sender) in granted {
            let _ = sender.send(Share { places: self.places.clone(), client });
        }
    }
}

/// An IPv6 client can choose any address of its /64 network.
fn client_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX))),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::{Share, Shares};

    fn take_all(shares: &Shares, address: &str) -> Vec<Share> {
        std::iter::from_fn(|| shares.take(address.parse().expect("an address"))).collect()
    }

    #[test]
    fn a_returned_place_goes_to_the_first_request_whose_client_may_have_it() {
        let (shares, [greedy, other]) = (Shares::new(2), [[192, 0, 2, 1], [192, 0, 2, 2]].map(std::net::IpAddr::from));
        let (of_greedy, of_other) = (shares.take(greedy), shares.take(other));
        let [mut first, cancelled, mut last] = [greedy, other, other].map(|client| shares.request(client));
        drop((cancelled, of_other));
        let granted = last.try_recv().expect("the greedy client has its share");
        assert!(first.try_recv().is_err());
        drop((of_greedy, granted));
        assert!(first.try_recv().is_ok());
        assert_eq!(shares.0.lock().free, 2);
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
