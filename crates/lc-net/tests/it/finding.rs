//! How two nodes find each other: by host names, at a second address, and when only one of them knows the other's address.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lc_env::{Clock, RealClock};
use lc_net::{
    Address, Authority, Config, Farewell, Found, Identity, Limits, LinkEvent, LinkShape, Links, Names, NodeName,
    PeerAddress, WanEmulation,
};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

/// A resolver with names that a test can change. An unknown name is not found, and the lookup of `hangs` never ends.
#[derive(Clone, Debug, Default)]
struct Book(Arc<Mutex<HashMap<String, Vec<SocketAddr>>>>);

impl Book {
    fn write(&self, name: &str, addresses: &[SocketAddr]) {
        self.0.lock().unwrap().insert(name.to_owned(), addresses.to_vec());
    }
}

impl Names for Book {
    fn look_up(&self, host: &str, _port: u16) -> Found {
        let found = self.0.lock().unwrap().get(host).cloned();
        let hangs = host == "hangs";
        Box::pin(async move {
            if hangs {
                std::future::pending::<()>().await;
            }
            found.ok_or_else(|| io::Error::other("no such name"))
        })
    }
}

struct TestNode {
    id: u16,
    region: &'static str,
    links: Links,
    events: mpsc::Receiver<LinkEvent>,
    wan: WanEmulation,
}

impl TestNode {
    fn start(authority: &Authority, (id, region): (u16, &'static str), names: &Book) -> TestNode {
        TestNode::start_with(identity(authority, id, region), (id, region), names)
    }

    fn start_with(identity: Identity, (id, region): (u16, &'static str), names: &Book) -> TestNode {
        let (sender, events) = mpsc::channel(64);
        let wan = WanEmulation::new(u64::from(id));
        let config = Config {
            cluster_id: "test".to_owned(),
            node_id: id,
            region: region.to_owned(),
            listen: ([127, 0, 0, 1], 0).into(),
            identity,
            peers: Vec::new(),
            limits: Limits::default(),
            wan: Some(wan.clone()),
            seed: u64::from(id),
        };
        let links = Links::start_with_names(config, sender, Arc::new(names.clone())).unwrap();
        TestNode { id, region, links, events, wan }
    }

    fn at(&self) -> SocketAddr {
        self.links.local_addr().unwrap()
    }

    /// Makes `peer` the only peer, with these addresses.
    fn seek(&self, peer: &TestNode, places: &[&str]) {
        let addresses = places.iter().map(|place| place.parse().unwrap()).collect();
        let address = PeerAddress { node_id: peer.id, region: peer.region.to_owned(), addresses };
        self.links.set_peers(vec![address]).unwrap();
    }

    async fn up(&mut self) -> u16 {
        match timeout(Duration::from_secs(20), self.events.recv()).await.expect("an event in time") {
            Some(LinkEvent::Up { peer, .. }) => peer,
            other => panic!("expected Up, got {other:?}"),
        }
    }

    async fn down(&mut self) {
        match timeout(Duration::from_secs(20), self.events.recv()).await.expect("an event in time") {
            Some(LinkEvent::Down { .. }) => {}
            other => panic!("expected Down, got {other:?}"),
        }
    }

    async fn says(&self, text: &str) {
        for _ in 0..500 {
            if self.links.stats()[0].last_error.as_ref().is_some_and(|error| error.contains(text)) {
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
        panic!("no {text:?} in {:?}", self.links.stats());
    }

    fn cut(&self, peer: &TestNode, cut: bool) {
        self.wan.set(peer.at(), LinkShape { cut, ..LinkShape::default() });
    }
}

fn identity(authority: &Authority, id: u16, region: &str) -> Identity {
    let issued = authority.issue(&NodeName::new(region, id).unwrap()).unwrap();
    Identity::from_pem(&issued.certificate_pem, &issued.key_pem, &authority.certificate_pem()).unwrap()
}

fn paris_and_oslo(names: &Book) -> (TestNode, TestNode) {
    let authority = Authority::generate("test").unwrap();
    (TestNode::start(&authority, (1, "paris"), names), TestNode::start(&authority, (2, "oslo"), names))
}

/// A socket that takes packets and never answers.
async fn nobody() -> (UdpSocket, String) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let at = socket.local_addr().unwrap().to_string();
    (socket, at)
}

/// Reports nodes that are no peers.
struct Met(mpsc::Sender<(u16, String, SocketAddr)>);

impl Farewell for Met {
    fn met(&self, node_id: u16, region: &str, from: SocketAddr) {
        let _ = self.0.try_send((node_id, region.to_owned(), from));
    }

    fn words(&self, _node_id: u16, _region: &str) -> Option<String> {
        None
    }
}

/// A node whose disk was replaced may have a configuration that names no other node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_knows_nobody_learns_who_dials_it_and_from_where() {
    let (mut paris, mut oslo) = paris_and_oslo(&Book::default());
    let (sender, mut met) = mpsc::channel(64);
    oslo.links.set_farewell(Arc::new(Met(sender)));
    paris.seek(&oslo, &[&oslo.at().to_string()]);
    let told = timeout(Duration::from_secs(20), met.recv()).await.expect("it is dialled");
    assert_eq!(told, Some((1, "paris".to_owned(), paris.at())));
    oslo.seek(&paris, &[&paris.at().to_string()]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_is_looked_up_at_each_attempt_and_all_its_addresses_are_tried() {
    let names = Book::default();
    let (mut paris, mut oslo) = paris_and_oslo(&names);
    paris.seek(&oslo, &["oslo.example:7379"]);
    oslo.seek(&paris, &[]);
    paris.says("cannot resolve oslo.example: no such name").await;
    names.write("oslo.example", &["[::1]:9".parse().unwrap()]);
    paris.says("cannot resolve oslo.example: the name has only IPv6 addresses").await;
    let (_socket, silent) = nobody().await;
    names.write("oslo.example", &["[::1]:9".parse().unwrap(), silent.parse().unwrap(), oslo.at()]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    assert_eq!(paris.links.stats()[0].linked_to, Some(oslo.at()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resolver_that_hangs_holds_up_neither_the_next_address_nor_other_peers() {
    let names = Book::default();
    let (mut paris, mut oslo) = paris_and_oslo(&names);
    oslo.seek(&paris, &[]);
    // The lookup never ends, and Oslo cannot dial.
    paris.seek(&oslo, &["hangs:7379", &oslo.at().to_string()]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
}

/// An invited region may come back at another address, while the node that has to dial it knows only the old one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_greater_id_dials_when_the_smaller_one_does_not_find_it() {
    let names = Book::default();
    let (mut paris, mut oslo) = paris_and_oslo(&names);
    let (_socket, old) = nobody().await;
    paris.seek(&oslo, &[&old]);
    oslo.seek(&paris, &[&paris.at().to_string()]);
    let began = RealClock::new();
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    assert!(began.monotonic() > Duration::from_secs(4), "the smaller one goes first: {:?}", began.monotonic());
    sleep(Duration::from_secs(7)).await;
    assert_eq!((paris.links.stats()[0].connects, oslo.links.stats()[0].connects), (1, 1), "and it stays");
}

/// After a cut that both ends noticed, both dial at the same time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_that_dial_each_other_at_once_end_with_one_link_and_do_not_flap() {
    let names = Book::default();
    let (mut paris, mut oslo) = paris_and_oslo(&names);
    let (at_paris, at_oslo) = (paris.at().to_string(), oslo.at().to_string());
    paris.cut(&oslo, true);
    oslo.cut(&paris, true);
    paris.seek(&oslo, &[&at_oslo]);
    oslo.seek(&paris, &[&at_paris]);
    // Longer than the timeout of the node with the greater id.
    sleep(Duration::from_millis(5700)).await;
    let far = LinkShape { one_way: Duration::from_millis(60), ..LinkShape::default() };
    paris.wan.set(oslo.at(), far);
    oslo.wan.set(paris.at(), far);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    sleep(Duration::from_secs(4)).await;
    assert_eq!((paris.links.stats()[0].connects, oslo.links.stats()[0].connects), (1, 1));
    assert!(paris.links.stats()[0].up && oslo.links.stats()[0].up);
}

/// No node dials a copy of the node with the greatest id, so the copy has to dial to be told.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_process_of_the_greatest_id_is_told_too() {
    let names = Book::default();
    let authority = Authority::generate("test").unwrap();
    let mut paris = TestNode::start(&authority, (1, "paris"), &names);
    let mut oslo = TestNode::start(&authority, (2, "oslo"), &names);
    let mut copy = TestNode::start(&authority, (2, "oslo"), &names);
    paris.seek(&oslo, &[&oslo.at().to_string()]);
    oslo.seek(&paris, &[&paris.at().to_string()]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    copy.seek(&paris, &[&paris.at().to_string()]);
    copy.says("two processes are using the same node id").await;
    let told = timeout(Duration::from_secs(5), copy.events.recv()).await.unwrap();
    assert!(matches!(told, Some(LinkEvent::TurnedAway { peer: 1, .. })), "{told:?}");
    assert_eq!((paris.links.stats()[0].connects, paris.links.stats()[0].up), (1, true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renewed_certificate_is_shown_to_the_next_link_and_the_present_one_goes_on() {
    let names = Book::default();
    let (old, new) = (Authority::generate("old").unwrap(), Authority::generate("new").unwrap());
    let both = format!("{}{}", old.certificate_pem(), new.certificate_pem());
    let of = |authority: &Authority, id, region, trusted: &str| {
        let issued = authority.issue(&NodeName::new(region, id).unwrap()).unwrap();
        Identity::from_pem(&issued.certificate_pem, &issued.key_pem, trusted).unwrap()
    };
    let mut paris = TestNode::start_with(of(&old, 1, "paris", &old.certificate_pem()), (1, "paris"), &names);
    let mut oslo = TestNode::start_with(of(&old, 2, "oslo", &old.certificate_pem()), (2, "oslo"), &names);
    paris.seek(&oslo, &[&oslo.at().to_string()]);
    oslo.seek(&paris, &[]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));

    let error = paris.links.renew(of(&old, 3, "rome", &both)).unwrap_err().to_string();
    assert!(error.contains("for node 3 in rome"), "{error}");
    let error = paris.links.renew(of(&new, 1, "paris", &old.certificate_pem())).unwrap_err().to_string();
    assert!(error.contains("verify the node's certificate against the CA"), "{error}");

    // Replace the authority without a break: first all nodes trust both, then all present certificates of the new one.
    paris.links.renew(of(&old, 1, "paris", &both)).unwrap();
    oslo.links.renew(of(&old, 2, "oslo", &both)).unwrap();
    paris.links.renew(of(&new, 1, "paris", &new.certificate_pem())).unwrap();
    sleep(Duration::from_millis(300)).await;
    assert_eq!((paris.links.stats()[0].connects, paris.links.stats()[0].up), (1, true));
    paris.cut(&oslo, true);
    oslo.cut(&paris, true);
    paris.down().await;
    oslo.down().await;
    paris.cut(&oslo, false);
    oslo.cut(&paris, false);
    paris.says("UnknownIssuer").await;
    oslo.links.renew(of(&new, 2, "oslo", &new.certificate_pem())).unwrap();
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
}

#[test]
fn addresses_are_read_as_they_are_written() {
    assert_eq!("127.0.0.1:7".parse::<Address>().unwrap(), SocketAddr::from(([127, 0, 0, 1], 7)).into());
}

/// An expired certificate, and the authority that signed it.
fn ended(id: u16, region: &str) -> (Identity, String, rcgen::Issuer<'static, rcgen::KeyPair>) {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Constrained(0));
    let authority = params.self_signed(&key).unwrap().pem();
    let issuer = rcgen::Issuer::new(params, key);
    let identity = signed(&issuer, &authority, id, region, 2001);
    (identity, authority, issuer)
}

fn signed(issuer: &rcgen::Issuer<'_, rcgen::KeyPair>, authority: &str, id: u16, region: &str, ends: i32) -> Identity {
    let key = rcgen::KeyPair::generate().unwrap();
    let name = NodeName::new(region, id).unwrap().dns_name();
    let mut params = rcgen::CertificateParams::new(vec![name]).unwrap();
    params.not_before = rcgen::date_time_ymd(2000, 1, 1);
    params.not_after = rcgen::date_time_ymd(ends, 1, 1);
    let certificate = params.signed_by(&key, issuer).unwrap().pem();
    Identity::from_pem(&certificate, &key.serialize_pem(), authority).unwrap()
}

/// If the message blamed only the peer's refusal, the operator would search at the wrong node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_own_certificate_has_ended_says_that_it_is_its_own() {
    let names = Book::default();
    let (old, authority, issuer) = ended(1, "paris");
    let mut paris = TestNode::start_with(old, (1, "paris"), &names);
    let good = signed(&issuer, &authority, 2, "oslo", 4000);
    let mut oslo = TestNode::start_with(good, (2, "oslo"), &names);
    paris.seek(&oslo, &[&oslo.at().to_string()]);
    oslo.seek(&paris, &[&paris.at().to_string()]);
    paris.says("this node's own certificate expired").await;
    assert!(oslo.links.refusals().last.is_some_and(|last| last.contains("certificate expired")));
    paris.links.renew(signed(&issuer, &authority, 1, "paris", 4000)).unwrap();
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    let error = paris.links.renew(signed(&issuer, &authority, 1, "paris", 2001)).unwrap_err().to_string();
    assert!(error.contains("verify the node's certificate against the CA"), "{error}");
}
