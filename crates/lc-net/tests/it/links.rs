//! Links over real loopback sockets: admission, delivery, cuts.

#![allow(clippy::disallowed_methods, reason = "uses links without a node, so there is no placement to check")]

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_env::{Clock, RealClock};
use lc_net::{
    Authority, Config, Farewell, Identity, Limits, LinkEvent, LinkShape, Links, NodeName, PeerAddress, SendError,
    SigningRequest, WanEmulation,
};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

struct TestNode {
    id: u16,
    region: &'static str,
    links: Links,
    events: mpsc::Receiver<LinkEvent>,
    wan: WanEmulation,
}

struct Setup {
    cluster: &'static str,
    limits: Limits,
    listen: SocketAddr,
}

impl Default for Setup {
    fn default() -> Setup {
        Setup { cluster: "test", limits: Limits::default(), listen: ([127, 0, 0, 1], 0).into() }
    }
}

impl Setup {
    /// Timeouts that are longer than a test waits for an event, so that no event can be the result of a timeout.
    fn without_timeouts() -> Setup {
        Setup { limits: Limits { idle_timeout: NEVER, dial_timeout: NEVER, ..Limits::default() }, ..Setup::default() }
    }
}

const NEVER: Duration = Duration::from_secs(120);

/// Waits until a dropped node has closed its socket.
async fn released(address: SocketAddr) {
    for _ in 0..2000 {
        if tokio::net::UdpSocket::bind(address).await.is_ok() {
            return;
        }
        sleep(Duration::from_millis(10)).await;
    }
    panic!("{address} is still in use");
}

fn identity(authority: &Authority, id: u16, region: &str) -> Identity {
    let issued = authority.issue(&NodeName::new(region, id).unwrap()).unwrap();
    Identity::from_pem(&issued.certificate_pem, &issued.key_pem, &authority.certificate_pem()).unwrap()
}

impl TestNode {
    fn start(authority: &Authority, id: u16, region: &'static str) -> TestNode {
        TestNode::start_with(identity(authority, id, region), id, region, Setup::default())
    }

    fn start_with(identity: Identity, id: u16, region: &'static str, setup: Setup) -> TestNode {
        let (sender, events) = mpsc::channel(64);
        let wan = WanEmulation::new(u64::from(id));
        let config = Config {
            cluster_id: setup.cluster.to_owned(),
            node_id: id,
            region: region.to_owned(),
            listen: setup.listen,
            identity,
            peers: Vec::new(),
            limits: setup.limits,
            wan: Some(wan.clone()),
            seed: u64::from(id),
        };
        let links = Links::start(config, sender).unwrap();
        TestNode { id, region, links, events, wan }
    }

    fn at(&self) -> SocketAddr {
        self.links.local_addr().unwrap()
    }

    fn address(&self) -> PeerAddress {
        PeerAddress { node_id: self.id, region: self.region.to_owned(), addresses: vec![self.at().into()] }
    }

    fn shape(&self, peer: &TestNode, shape: LinkShape) {
        self.wan.set(peer.at(), shape);
    }

    async fn next(&mut self) -> LinkEvent {
        timeout(Duration::from_secs(20), self.events.recv()).await.expect("an event in time").expect("links live")
    }

    async fn up(&mut self) -> u16 {
        match self.next().await {
            LinkEvent::Up { peer, .. } => peer,
            other => panic!("expected Up, got {other:?}"),
        }
    }

    /// Waits for `Up`, after any number of `TurnedAway`.
    async fn up_at_last(&mut self) -> u16 {
        loop {
            match self.next().await {
                LinkEvent::Up { peer, .. } => return peer,
                LinkEvent::TurnedAway { .. } => {}
                other => panic!("expected Up, got {other:?}"),
            }
        }
    }

    async fn hears_from(&mut self, node: u16, said: &str) {
        match self.next().await {
            LinkEvent::Removed { peer, words } => assert_eq!((peer, words.as_str()), (node, said)),
            other => panic!("expected Removed, got {other:?}"),
        }
    }

    async fn down(&mut self) -> String {
        match self.next().await {
            LinkEvent::Down { reason, .. } => reason,
            other => panic!("expected Down, got {other:?}"),
        }
    }

    async fn frame(&mut self) -> (u16, Bytes) {
        match self.next().await {
            LinkEvent::Frame { peer, frame, .. } => (peer, frame),
            other => panic!("expected Frame, got {other:?}"),
        }
    }

    /// Sends, waiting while the queue is full.
    async fn send(&self, peer: u16, frame: Bytes) {
        loop {
            match self.links.send(peer, frame.clone()) {
                Ok(()) => return,
                Err(SendError::Full { .. }) => sleep(Duration::from_millis(1)).await,
                Err(other) => panic!("{other}"),
            }
        }
    }

    /// Waits until the last error of the link to `peer` contains `text`.
    async fn fails_with(&self, peer: u16, text: &str) {
        for _ in 0..500 {
            let stats = self.links.stats().into_iter().find(|stats| stats.node_id == peer).unwrap();
            assert!(!stats.up, "the link must not come up");
            if stats.last_error.is_some_and(|error| error.contains(text)) {
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
        panic!("no failure with {text:?}; have {:?}", self.links.stats());
    }

    async fn refuses_with(&self, text: &str) {
        for _ in 0..500 {
            if self.links.refusals().last.is_some_and(|last| last.contains(text)) {
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
        panic!("no refusal with {text:?}; have {:?}", self.links.refusals());
    }
}

fn introduce(nodes: &[&TestNode]) {
    for node in nodes {
        let peers = nodes.iter().filter(|other| other.id != node.id).map(|other| other.address()).collect();
        node.links.set_peers(peers).unwrap();
    }
}

/// Two nodes with a link that is up at both ends.
async fn pair(setup: [Setup; 2]) -> (TestNode, TestNode) {
    let authority = Authority::generate("test").unwrap();
    let [first, second] = setup;
    let mut paris = TestNode::start_with(identity(&authority, 1, "paris"), 1, "paris", first);
    let mut oslo = TestNode::start_with(identity(&authority, 2, "oslo"), 2, "oslo", second);
    introduce(&[&paris, &oslo]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    (paris, oslo)
}

async fn default_pair() -> (TestNode, TestNode) {
    pair([Setup::default(), Setup::default()]).await
}

fn numbered(n: u32, length: usize) -> Bytes {
    let mut frame = vec![n as u8; length.max(4)];
    frame[..4].copy_from_slice(&n.to_le_bytes());
    frame.into()
}

fn number(frame: &Bytes) -> u32 {
    u32::from_le_bytes(frame[..4].try_into().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_exchange_frames_in_order_both_ways() {
    let (mut paris, mut oslo) = default_pair().await;
    for n in 0..2000 {
        paris.send(2, numbered(n, n as usize)).await;
        oslo.send(1, numbered(n, 40)).await;
        if n % 50 == 49 {
            for m in n - 49..=n {
                assert_eq!(oslo.frame().await, (1, numbered(m, m as usize)));
                assert_eq!(paris.frame().await, (2, numbered(m, 40)));
            }
        }
    }
    let stats = &paris.links.stats()[0];
    assert_eq!((stats.sent_frames, stats.received_frames, stats.up, stats.connects), (2000, 2000, true, 1));
    assert!(stats.sent_compressed_bytes < stats.sent_raw_bytes / 10, "{stats:?}");
    assert!(stats.wire_sent_bytes > stats.sent_compressed_bytes);
    assert_eq!(stats.queued_bytes, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_have_one_link_for_each_pair() {
    let authority = Authority::generate("test").unwrap();
    let mut nodes = [
        TestNode::start(&authority, 1, "paris"),
        TestNode::start(&authority, 2, "oslo"),
        TestNode::start(&authority, 3, "tokyo"),
    ];
    introduce(&[&nodes[0], &nodes[1], &nodes[2]]);
    for node in &mut nodes {
        let mut up = [node.up().await, node.up().await];
        up.sort_unstable();
        assert!(!up.contains(&node.id) && up[0] != up[1]);
    }
    for from in 0..3 {
        for to in (0..3).filter(|to| *to != from) {
            let peer = nodes[to].id;
            for n in 0..20 {
                nodes[from].send(peer, numbered(n, 100)).await;
            }
        }
    }
    for node in &mut nodes {
        let mut next: HashMap<u16, u32> = HashMap::new();
        for _ in 0..40 {
            let (peer, frame) = node.frame().await;
            let expected = next.entry(peer).or_default();
            assert_eq!(number(&frame), *expected);
            *expected += 1;
        }
        assert_eq!(next.len(), 2);
        assert!(node.links.stats().iter().all(|stats| stats.connects == 1));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_frames_pass_with_small_ones_behind_them() {
    let (paris, mut oslo) = default_pair().await;
    let mut seed = 1_u64;
    let noise: Vec<u8> = std::iter::repeat_with(|| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) as u8
    })
    .take(16 * 1024 * 1024)
    .collect();
    let noise = Bytes::from(noise);
    paris.send(2, noise.clone()).await;
    paris.send(2, Bytes::from_static(b"after")).await;
    assert!(oslo.frame().await.1 == noise);
    assert_eq!(&oslo.frame().await.1[..], b"after");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_another_authority_is_refused_at_both_ends() {
    let (ours, theirs) = (Authority::generate("test").unwrap(), Authority::generate("test").unwrap());
    let paris = TestNode::start(&ours, 1, "paris");
    let oslo = TestNode::start(&theirs, 2, "oslo");
    introduce(&[&paris, &oslo]);
    paris.fails_with(2, "invalid peer certificate").await;
    oslo.refuses_with("certificate").await;
    assert!(!oslo.links.stats()[0].up);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_signed_in_links_under_the_name_it_was_given_and_no_other() {
    let authority = Authority::generate("test").unwrap();
    let mut paris = TestNode::start(&authority, 1, "paris");
    let signed_in = || {
        let request = SigningRequest::generate().unwrap();
        let certificate = authority.sign(request.request_pem(), &NodeName::new("oslo", 2).unwrap(), None).unwrap();
        Identity::from_pem(&certificate, &request.key_pem(), &authority.certificate_pem()).unwrap()
    };
    let mut oslo = TestNode::start_with(signed_in(), 2, "oslo", Setup::default());
    introduce(&[&paris, &oslo]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    let (sender, _events) = mpsc::channel(1);
    let config = Config {
        cluster_id: "test".to_owned(),
        node_id: 3,
        region: "oslo".to_owned(),
        listen: ([127, 0, 0, 1], 0).into(),
        identity: signed_in(),
        peers: Vec::new(),
        limits: Limits::default(),
        wan: None,
        seed: 1,
    };
    let error = Links::start(config, sender).unwrap_err().to_string();
    assert!(error.contains("for node 2 in oslo, expected this node, node 3 in oslo"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_listener_with_the_certificate_of_another_node_is_refused() {
    let authority = Authority::generate("test").unwrap();
    let paris = TestNode::start(&authority, 1, "paris");
    let tokyo = TestNode::start(&authority, 3, "tokyo");
    introduce(&[&tokyo, &paris]);
    // Paris has a wrong entry: Tokyo's address for Oslo.
    let mistaken = PeerAddress { node_id: 2, region: "oslo".to_owned(), ..tokyo.address() };
    paris.links.set_peers(vec![mistaken]).unwrap();
    paris.fails_with(2, "node-2.oslo.lightcone").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dialler_with_the_certificate_of_another_node_or_region_is_refused_with_both_names() {
    let authority = Authority::generate("test").unwrap();
    let impostor = TestNode::start(&authority, 1, "berlin");
    let stranger = TestNode::start(&authority, 3, "rome");
    let oslo = TestNode::start(&authority, 9, "oslo");
    let paris = PeerAddress { region: "paris".to_owned(), ..impostor.address() };
    oslo.links.set_peers(vec![paris]).unwrap();
    impostor.links.set_peers(vec![oslo.address()]).unwrap();
    impostor.fails_with(9, "for node 1 in berlin, expected node 1 in paris").await;
    oslo.refuses_with("for node 1 in berlin, expected node 1 in paris").await;
    stranger.links.set_peers(vec![oslo.address()]).unwrap();
    stranger.fails_with(9, "expected one of this node's peers").await;
    oslo.refuses_with("for node 3 in rome").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_clusters_under_one_authority_do_not_mix() {
    let authority = Authority::generate("test").unwrap();
    let paris = TestNode::start(&authority, 1, "paris");
    let other = Setup { cluster: "moon", ..Setup::default() };
    let oslo = TestNode::start_with(identity(&authority, 2, "oslo"), 2, "oslo", other);
    introduce(&[&paris, &oslo]);
    paris.fails_with(2, "moon").await;
    oslo.fails_with(1, "test").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_speaks_only_older_protocols_loses_its_link_until_it_speaks_a_later_one() {
    let (mut paris, mut oslo) = default_pair().await;
    let newest = paris.links.stats()[0].version;
    paris.links.require(newest);
    paris.send(2, numbered(7, 9)).await;
    assert_eq!(oslo.frame().await, (1, numbered(7, 9)), "both speak it");
    paris.links.require(newest + 1);
    paris.down().await;
    let told = oslo.down().await;
    assert!(told.contains("not spoken in the cluster any more"), "{told}");
    paris.fails_with(2, "supports link protocol").await;
    oslo.refuses_with("supports link protocol").await;
    paris.links.require(newest);
    assert_eq!((paris.up_at_last().await, oslo.up_at_last().await), (2, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_configuration_that_contradicts_its_certificate_does_not_start() {
    let authority = Authority::generate("test").unwrap();
    let (sender, _events) = mpsc::channel(1);
    let config = |identity| Config {
        cluster_id: "test".to_owned(),
        node_id: 1,
        region: "paris".to_owned(),
        listen: ([127, 0, 0, 1], 0).into(),
        identity,
        peers: Vec::new(),
        limits: Limits::default(),
        wan: None,
        seed: 1,
    };
    let error = Links::start(config(identity(&authority, 2, "paris")), sender.clone()).unwrap_err().to_string();
    assert!(error.contains("node 2 in paris"), "{error}");
    let first = Links::start(config(identity(&authority, 1, "paris")), sender.clone()).unwrap();
    let mut taken = config(identity(&authority, 1, "paris"));
    taken.listen = first.local_addr().unwrap();
    let error = Links::start(taken, sender).unwrap_err().to_string();
    assert!(error.contains(&first.local_addr().unwrap().port().to_string()), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cut_takes_the_link_down_and_a_heal_brings_it_back() {
    let (mut paris, mut oslo) = default_pair().await;
    let cut = LinkShape { cut: true, ..LinkShape::default() };
    paris.shape(&oslo, cut);
    oslo.shape(&paris, cut);
    paris.down().await;
    oslo.down().await;
    assert_eq!(paris.links.send(2, Bytes::new()), Err(SendError::Down { peer: 2 }));
    // Long enough that the dialling pauses have grown.
    sleep(Duration::from_millis(4500)).await;
    paris.wan.clear();
    oslo.wan.clear();
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    for n in 0..10 {
        paris.send(2, numbered(n, 10)).await;
        oslo.send(1, numbered(n, 10)).await;
    }
    for n in 0..10 {
        assert_eq!(number(&oslo.frame().await.1), n);
        assert_eq!(number(&paris.frame().await.1), n);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_cut_only_delays() {
    let (mut paris, mut oslo) = default_pair().await;
    let cut = LinkShape { cut: true, ..LinkShape::default() };
    paris.shape(&oslo, cut);
    oslo.shape(&paris, cut);
    paris.send(2, numbered(7, 10)).await;
    sleep(Duration::from_secs(1)).await;
    paris.wan.clear();
    oslo.wan.clear();
    assert_eq!(number(&oslo.frame().await.1), 7);
    oslo.send(1, numbered(8, 10)).await;
    assert_eq!(number(&paris.frame().await.1), 8);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_listener_is_found_again_without_the_idle_timeout() {
    let authority = Authority::generate("test").unwrap();
    let limits = Limits { idle_timeout: NEVER, ..Limits::default() };
    let mut paris =
        TestNode::start_with(identity(&authority, 1, "paris"), 1, "paris", Setup { limits, ..Setup::default() });
    let issued = authority.issue(&NodeName::new("oslo", 2).unwrap()).unwrap();
    let ca = authority.certificate_pem();
    let read = || Identity::from_pem(&issued.certificate_pem, &issued.key_pem, &ca).unwrap();
    let mut oslo = TestNode::start_with(read(), 2, "oslo", Setup::without_timeouts());
    introduce(&[&paris, &oslo]);
    paris.up().await;
    oslo.up().await;
    // Like a killed process: Paris receives no packet about the end.
    oslo.shape(&paris, LinkShape { cut: true, ..LinkShape::default() });
    let listen = oslo.at();
    drop(oslo);
    released(listen).await;
    let again = Setup { listen, ..Setup::default() };
    let mut oslo = TestNode::start_with(read(), 2, "oslo", again);
    introduce(&[&paris, &oslo]);
    paris.down().await;
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_dialler_takes_the_place_of_its_old_connection_without_the_idle_timeout() {
    let authority = Authority::generate("test").unwrap();
    let mut paris = TestNode::start_with(identity(&authority, 1, "paris"), 1, "paris", Setup::without_timeouts());
    let mut oslo = TestNode::start_with(identity(&authority, 2, "oslo"), 2, "oslo", Setup::without_timeouts());
    introduce(&[&paris, &oslo]);
    paris.up().await;
    oslo.up().await;
    paris.shape(&oslo, LinkShape { cut: true, ..LinkShape::default() });
    drop(paris);
    let mut paris = TestNode::start(&authority, 1, "paris");
    paris.links.set_peers(vec![oslo.address()]).unwrap();
    paris.up().await;
    assert!(oslo.down().await.contains("newer connection"));
    oslo.up().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dialler_restarted_at_its_old_address_is_in_at_once() {
    let authority = Authority::generate("test").unwrap();
    // No other test takes the port of this address while nobody has it.
    let own = Setup { listen: ([127, 0, 0, 77], 0).into(), ..Setup::without_timeouts() };
    let mut paris = TestNode::start_with(identity(&authority, 1, "paris"), 1, "paris", own);
    // If Oslo waited for three keep-alive intervals of silence on the old connection, the test would time out.
    let limits = Limits { keep_alive: NEVER / 2, ..Setup::without_timeouts().limits };
    let mut oslo =
        TestNode::start_with(identity(&authority, 2, "oslo"), 2, "oslo", Setup { limits, ..Setup::default() });
    introduce(&[&paris, &oslo]);
    paris.up().await;
    oslo.up().await;
    paris.shape(&oslo, LinkShape { cut: true, ..LinkShape::default() });
    let listen = paris.at();
    drop(paris);
    released(listen).await;
    let mut paris =
        TestNode::start_with(identity(&authority, 1, "paris"), 1, "paris", Setup { listen, ..Setup::default() });
    paris.links.set_peers(vec![oslo.address()]).unwrap();
    paris.up().await;
    oslo.down().await;
    oslo.up().await;
}

/// If each new connection of one process replaced the other's, the link would hardly ever be up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_process_of_one_node_is_refused_while_the_first_one_lives_and_let_in_when_it_ends() {
    let authority = Authority::generate("test").unwrap();
    let mut paris = TestNode::start(&authority, 1, "paris");
    let mut oslo = TestNode::start(&authority, 2, "oslo");
    introduce(&[&paris, &oslo]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    let mut copy = TestNode::start(&authority, 1, "paris");
    copy.links.set_peers(vec![oslo.address()]).unwrap();
    let why = format!("node 1 in paris is already connected from {}", paris.at());
    let refusal = format!("{why}; two processes are using the same node id, so stop one of them");
    copy.fails_with(2, &why).await;
    oslo.refuses_with(&why).await;
    // The copy keeps dialling.
    for _ in 0..3 {
        let told = copy.next().await;
        assert!(matches!(&told, LinkEvent::TurnedAway { peer: 2, reason } if *reason == refusal), "{told:?}");
    }
    // Frames still go to and from the first process, whose link never went down.
    paris.send(2, numbered(1, 10)).await;
    oslo.send(1, numbered(2, 10)).await;
    assert_eq!(oslo.frame().await, (1, numbered(1, 10)));
    assert_eq!(paris.frame().await, (2, numbered(2, 10)));
    let at_oslo = &oslo.links.stats()[0];
    assert_eq!((at_oslo.up, at_oslo.connects, at_oslo.last_error.as_deref()), (true, 1, None));
    assert!(oslo.links.refusals().count >= 2, "it keeps asking: {:?}", oslo.links.refusals());
    let told = std::iter::from_fn(|| copy.events.try_recv().ok()).collect::<Vec<_>>();
    let is_turned_away =
        |event: &LinkEvent| matches!(event, LinkEvent::TurnedAway { peer: 2, reason } if *reason == refusal);
    assert!(told.iter().all(is_turned_away), "its link never was up: {told:?}");
    paris.links.close().await;
    oslo.down().await;
    assert_eq!((copy.up_at_last().await, oslo.up().await), (2, 1));
}

/// A copy connects while the first process is cut off. Without precedence, each process would then be refused by the peers that the other has reached first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_process_that_was_there_first_takes_its_place_back_after_a_cut() {
    let authority = Authority::generate("test").unwrap();
    let mut paris = TestNode::start(&authority, 1, "paris");
    let mut oslo = TestNode::start(&authority, 2, "oslo");
    introduce(&[&paris, &oslo]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    let cut = LinkShape { cut: true, ..LinkShape::default() };
    paris.shape(&oslo, cut);
    oslo.shape(&paris, cut);
    let mut copy = TestNode::start(&authority, 1, "paris");
    copy.links.set_peers(vec![oslo.address()]).unwrap();
    oslo.down().await;
    assert_eq!((copy.up_at_last().await, oslo.up().await), (2, 1));
    paris.wan.clear();
    oslo.wan.clear();
    assert!(oslo.down().await.contains("newer connection"));
    assert_eq!(oslo.up().await, 1);
    paris.down().await;
    assert_eq!(paris.up_at_last().await, 2);
    copy.down().await;
    copy.fails_with(2, &format!("already connected from {}", paris.at())).await;
    sleep(Duration::from_secs(2)).await;
    oslo.send(1, numbered(1, 10)).await;
    assert_eq!(paris.frame().await, (2, numbered(1, 10)));
    assert_eq!(oslo.links.stats()[0].connects, 3, "it does not go back and forth");
}

/// A copied directory may be started elsewhere and announce its address. Peers must not drop the working link to dial the copy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_with_a_new_address_keeps_its_link_and_is_dialled_there_once_it_is_lost() {
    let authority = Authority::generate("test").unwrap();
    let mut paris = TestNode::start(&authority, 1, "paris");
    let mut oslo = TestNode::start(&authority, 2, "oslo");
    let mut moved = TestNode::start(&authority, 2, "oslo");
    introduce(&[&paris, &oslo]);
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    moved.links.set_peers(vec![paris.address()]).unwrap();
    paris.links.set_peers(vec![moved.address()]).unwrap();
    paris.send(2, numbered(1, 10)).await;
    assert_eq!(oslo.frame().await, (1, numbered(1, 10)));
    assert_eq!(paris.links.stats()[0].connects, 1);
    oslo.links.close().await;
    paris.down().await;
    assert_eq!((paris.up().await, moved.up().await), (2, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_address_is_dialled_without_waiting_for_the_old_one() {
    let authority = Authority::generate("test").unwrap();
    let mut paris = TestNode::start_with(identity(&authority, 1, "paris"), 1, "paris", Setup::without_timeouts());
    let mut oslo = TestNode::start(&authority, 2, "oslo");
    // Oslo cannot dial, so only Paris can bring the link up.
    oslo.links.set_peers(vec![PeerAddress { addresses: Vec::new(), ..paris.address() }]).unwrap();
    // A socket that takes packets and never answers.
    let nobody = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let old = PeerAddress { addresses: vec![nobody.local_addr().unwrap().into()], ..oslo.address() };
    paris.links.set_peers(vec![old]).unwrap();
    nobody.recv_from(&mut [0; 2048]).await.unwrap();
    paris.links.set_peers(vec![oslo.address()]).unwrap();
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_percent_loss_delivers_everything_in_order() {
    let (paris, mut oslo) = default_pair().await;
    let lossy = LinkShape { one_way: Duration::from_millis(5), loss_percent: 5.0, ..LinkShape::default() };
    paris.shape(&oslo, lossy);
    oslo.shape(&paris, lossy);
    let writer = async {
        for n in 0..3000 {
            paris.send(2, numbered(n, 300)).await;
            if n % 3 == 0 {
                sleep(Duration::from_millis(1)).await;
            }
        }
    };
    let reader = async {
        for n in 0..3000 {
            assert_eq!(number(&oslo.frame().await.1), n);
        }
    };
    tokio::join!(writer, reader);
    assert!(paris.links.stats()[0].lost_packets > 10, "{:?}", paris.links.stats());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frame_takes_about_the_delay_that_was_asked() {
    let (mut paris, mut oslo) = default_pair().await;
    let one_way = Duration::from_millis(40);
    let far = LinkShape { one_way, ..LinkShape::default() };
    paris.shape(&oslo, far);
    oslo.shape(&paris, far);
    // A busy machine only adds time, so the fastest round trip shows the emulated delay.
    let (mut best, mut n) = (Duration::MAX, 0);
    while n < 20 || best >= one_way * 2 + Duration::from_millis(20) {
        assert!(n < 500, "the fastest round trip took {best:?}");
        n += 1;
        let started = RealClock::new();
        paris.send(2, numbered(n, 100)).await;
        oslo.frame().await;
        oslo.send(1, numbered(n, 100)).await;
        paris.frame().await;
        assert!(started.monotonic() >= one_way * 2);
        best = best.min(started.monotonic());
    }
    let rtt = paris.links.stats()[0].rtt.unwrap();
    assert!(rtt > Duration::from_millis(20), "{rtt:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_narrow_link_keeps_to_its_bandwidth() {
    let (paris, mut oslo) = default_pair().await;
    let narrow = LinkShape { bandwidth_bytes_per_s: Some(500_000), ..LinkShape::default() };
    paris.shape(&oslo, narrow);
    let started = RealClock::new();
    let mut seed = 7_u64;
    for _ in 0..100 {
        paris.send(2, incompressible(&mut seed, 5_000)).await;
    }
    for _ in 0..100 {
        oslo.frame().await;
    }
    assert!(started.monotonic() > Duration::from_millis(900), "{:?}", started.monotonic());
}

fn incompressible(seed: &mut u64, length: usize) -> Bytes {
    let next = |_| {
        *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (*seed >> 33) as u8
    };
    (0..length).map(next).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_urgent_frame_overtakes_the_backlog_of_a_narrow_link() {
    let (paris, mut oslo) = default_pair().await;
    paris.shape(&oslo, LinkShape { bandwidth_bytes_per_s: Some(1_000_000), ..LinkShape::default() });
    assert!(!paris.links.has_backlog(2));
    let mut seed = 7_u64;
    for _ in 0..30 {
        paris.send(2, incompressible(&mut seed, 100_000)).await;
    }
    oslo.frame().await;
    assert!(paris.links.has_backlog(2));
    assert!(paris.links.backlogs()[0].sending_for > Duration::ZERO);
    assert!(paris.links.send_urgent(2, Bytes::from_static(b"urgent")));
    let mut earlier = 1;
    while oslo.frame().await.1.len() == 100_000 {
        earlier += 1;
    }
    assert!(earlier < 30, "it came last");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frame_above_the_receivers_bound_closes_only_that_link() {
    let authority = Authority::generate("test").unwrap();
    let small = Limits { frame_bytes_max: 1000, ..Limits::default() };
    let mut paris = TestNode::start(&authority, 1, "paris");
    let mut tokyo = TestNode::start(&authority, 2, "tokyo");
    let setup = Setup { limits: small, ..Setup::default() };
    let mut oslo = TestNode::start_with(identity(&authority, 3, "oslo"), 3, "oslo", setup);
    introduce(&[&paris, &tokyo, &oslo]);
    for node in [&mut paris, &mut tokyo, &mut oslo] {
        node.up().await;
        node.up().await;
    }
    let too_large = SendError::TooLarge { frame_bytes: 1001, limit_bytes: 1000 };
    assert_eq!(oslo.links.send(1, vec![0; 1001].into()), Err(too_large));
    paris.send(3, numbered(1, 900)).await;
    assert_eq!(number(&oslo.frame().await.1), 1);
    paris.send(3, numbered(2, 5000)).await;
    let reason = oslo.down().await;
    assert!(reason.contains("5000 bytes; the limit is 1000"), "{reason}");
    let reason = paris.down().await;
    assert!(reason.contains("5000 bytes; the limit is 1000"), "{reason}");
    assert_eq!((oslo.up().await, paris.up().await), (1, 3));
    // Tokyo's links were not affected.
    tokyo.send(3, numbered(3, 10)).await;
    assert_eq!(oslo.frame().await, (2, numbered(3, 10)));
    assert!(tokyo.links.stats().iter().all(|stats| stats.connects == 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_datagrams_do_no_harm() {
    let (paris, mut oslo) = default_pair().await;
    let thrower = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let mut seed = 3_u64;
    for n in 0..2000_usize {
        let mut garbage: Vec<u8> = (0..n % 1400)
            .map(|_| {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (seed >> 33) as u8
            })
            .collect();
        // A third looks like the beginning of a QUIC handshake.
        if n % 3 == 0 && garbage.len() > 5 {
            garbage[..5].copy_from_slice(&[0xC3, 0, 0, 0, 1]);
        }
        let _ = thrower.send_to(&garbage, oslo.at()).await;
    }
    for n in 0..100 {
        paris.send(2, numbered(n, 100)).await;
    }
    for n in 0..100 {
        assert_eq!(number(&oslo.frame().await.1), n);
    }
    assert_eq!(oslo.links.stats()[0].connects, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sending_beyond_the_bound_is_full_until_the_peer_reads() {
    let small = || Setup {
        limits: Limits { frame_bytes_max: 64 * 1024, queue_bytes_max: 256 * 1024, ..Limits::default() },
        ..Setup::default()
    };
    let (paris, mut oslo) = pair([small(), small()]).await;
    let cut = LinkShape { cut: true, ..LinkShape::default() };
    paris.shape(&oslo, cut);
    let mut sent = 0;
    let full = loop {
        // Random bytes, so that compression does not free memory.
        let noise: Vec<u8> = (0..60_000_u32).map(|n| (n.wrapping_mul(2_654_435_761 + sent) >> 13) as u8).collect();
        match paris.links.send(2, noise.into()) {
            Ok(()) => sent += 1,
            Err(error) => break error,
        }
        sleep(Duration::from_millis(1)).await;
        assert!(sent < 1000, "bounded");
    };
    assert!(matches!(full, SendError::Full { peer: 2, limit_bytes: 262_144, .. }), "{full}");
    assert!(paris.links.queued_bytes(2) > 190_000);
    paris.wan.clear();
    for _ in 0..sent {
        assert_eq!(oslo.frame().await.1.len(), 60_000);
    }
    paris.send(2, Bytes::from_static(b"space again")).await;
    assert_eq!(&oslo.frame().await.1[..], b"space again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frames_that_nobody_deals_with_are_bounded_by_bytes_and_hold_the_peer_back() {
    let small = || Setup { limits: Limits { unread_bytes_max: 200_000, ..Limits::default() }, ..Setup::default() };
    let (paris, mut oslo) = pair([small(), small()]).await;
    let noise = |n: u32| (0..60_000_u32).map(|k| (k.wrapping_mul(2_654_435_761 + n) >> 13) as u8).collect::<Vec<u8>>();
    for n in 0..20 {
        paris.send(2, noise(n).into()).await;
    }
    // Three frames fit. They wait in the channel, which has capacity for 64 and is not read.
    let unread = || oslo.links.stats()[0].unread_bytes;
    for _ in 0..500 {
        if unread() > 150_000 {
            break;
        }
        sleep(Duration::from_millis(10)).await;
    }
    sleep(Duration::from_millis(300)).await;
    assert!((150_000..=200_000).contains(&unread()), "{}", unread());
    let mut held = Vec::new();
    for n in 0..20 {
        match oslo.next().await {
            LinkEvent::Frame { frame, unread, .. } => {
                assert_eq!(frame, noise(n));
                // Receiving a frame does not free its memory; dropping `unread` does.
                held.push(unread);
            }
            other => panic!("expected Frame, got {other:?}"),
        }
        if held.len() == 3 {
            assert!(timeout(Duration::from_millis(100), oslo.events.recv()).await.is_err());
            held.clear();
        }
    }
    assert_eq!(oslo.links.stats()[0].connects, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_can_be_removed_and_come_back() {
    let (mut paris, mut oslo) = default_pair().await;
    paris.links.set_peers(Vec::new()).unwrap();
    paris.down().await;
    let reason = oslo.down().await;
    assert!(reason.contains("link closed"), "{reason}");
    assert_eq!(paris.links.send(2, Bytes::new()), Err(SendError::UnknownPeer { peer: 2 }));
    paris.links.set_peers(vec![oslo.address()]).unwrap();
    assert_eq!((paris.up().await, oslo.up().await), (2, 1));
    let twice = vec![oslo.address(), oslo.address()];
    assert!(paris.links.set_peers(twice).is_err());
    assert!(paris.links.stats()[0].up);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closing_tells_the_peers_and_ends_the_events() {
    let (mut paris, mut oslo) = pair([Setup::without_timeouts(), Setup::without_timeouts()]).await;
    timeout(Duration::from_secs(20), paris.links.close()).await.expect("closing ends");
    oslo.down().await;
    drop(paris.links);
    loop {
        match timeout(Duration::from_secs(20), paris.events.recv()).await.expect("the channel ends") {
            Some(LinkEvent::Down { .. }) => {}
            Some(other) => panic!("{other:?}"),
            None => break,
        }
    }
}

/// Considers these nodes removed.
struct Gone(Vec<u16>);

impl Farewell for Gone {
    fn words(&self, node_id: u16, region: &str) -> Option<String> {
        self.0.contains(&node_id).then(|| format!("node {node_id} in {region} was removed"))
    }
}

/// A region that was removed while it was down would otherwise come back without links, and take writes that reach no other region.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_left_is_told_so_whether_it_dials_or_waits_to_be_dialled() {
    let authority = Authority::generate("test").unwrap();
    let mut paris = TestNode::start(&authority, 1, "paris");
    let mut kyiv = TestNode::start(&authority, 2, "kyiv");
    let mut oslo = TestNode::start(&authority, 3, "oslo");
    kyiv.links.set_farewell(Arc::new(Gone(vec![1, 3])));
    paris.links.set_peers(vec![kyiv.address()]).unwrap();
    oslo.links.set_peers(vec![kyiv.address()]).unwrap();
    paris.hears_from(2, "node 1 in paris was removed").await;
    kyiv.links.look_for_left(vec![paris.address(), oslo.address()]).unwrap();
    oslo.hears_from(2, "node 3 in oslo was removed").await;
    assert!(kyiv.events.try_recv().is_err(), "nobody removed it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_that_removed_each_other_both_hear_of_it() {
    let authority = Authority::generate("test").unwrap();
    let mut paris = TestNode::start(&authority, 1, "paris");
    let mut oslo = TestNode::start(&authority, 2, "oslo");
    paris.links.set_farewell(Arc::new(Gone(vec![2])));
    oslo.links.set_farewell(Arc::new(Gone(vec![1])));
    paris.links.look_for_left(vec![oslo.address()]).unwrap();
    oslo.links.look_for_left(vec![paris.address()]).unwrap();
    oslo.hears_from(1, "node 2 in oslo was removed").await;
    paris.hears_from(2, "node 1 in paris was removed").await;
}
