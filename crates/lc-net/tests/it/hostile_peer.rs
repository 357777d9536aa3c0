//! A peer with a valid certificate that misbehaves harms its own connection only.

use std::sync::Arc;
use std::time::Duration;

use lc_net::{Authority, Config, Identity, Limits, LinkEvent, Links, NodeCertificate, NodeName, PeerAddress};
use prost::Message;
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{ClientConfig, Connection, Endpoint, RecvStream, SendStream, TransportConfig};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// A second definition of the hello, because its bytes are a promise to other releases.
#[derive(Clone, PartialEq, Message)]
struct Hello {
    #[prost(uint32, tag = "1")]
    version_min: u32,
    #[prost(uint32, tag = "2")]
    version_max: u32,
    #[prost(string, tag = "3")]
    cluster_id: String,
    #[prost(uint32, tag = "4")]
    node_id: u32,
    #[prost(string, tag = "5")]
    region: String,
}

fn hello() -> Hello {
    Hello { version_min: 1, version_max: 1, cluster_id: "test".to_owned(), node_id: 1, region: "paris".to_owned() }
}

fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_le_bytes(), body].concat()
}

struct World {
    authority: Authority,
    oslo: Links,
    events: mpsc::Receiver<LinkEvent>,
}

/// Oslo (node 2), which expects Paris (node 1) to dial. The test itself plays Paris.
fn world() -> World {
    let authority = Authority::generate("test").unwrap();
    let issued = issue(&authority, 2, "oslo");
    let (sender, events) = mpsc::channel(16);
    let paris = PeerAddress { node_id: 1, region: "paris".to_owned(), addresses: Vec::new() };
    let config = Config {
        cluster_id: "test".to_owned(),
        node_id: 2,
        region: "oslo".to_owned(),
        listen: ([127, 0, 0, 1], 0).into(),
        identity: Identity::from_pem(&issued.certificate_pem, &issued.key_pem, &authority.certificate_pem()).unwrap(),
        peers: vec![paris],
        limits: Limits { dial_timeout: Duration::from_secs(1), ..Limits::default() },
        wan: None,
        seed: 2,
    };
    let oslo = Links::start(config, sender).unwrap();
    World { authority, oslo, events }
}

fn issue(authority: &Authority, id: u16, region: &str) -> NodeCertificate {
    authority.issue(&NodeName::new(region, id).unwrap()).unwrap()
}

impl World {
    async fn dial(&self, client: Option<NodeCertificate>) -> Result<Connection, quinn::ConnectionError> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.authority.certificate_pem().as_bytes()).unwrap()).unwrap();
        let builder =
            rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
                .with_protocol_versions(&[&rustls::version::TLS13])
                .unwrap()
                .with_root_certificates(roots);
        let mut tls = match client {
            None => builder.with_no_client_auth(),
            Some(issued) => {
                let certificate = CertificateDer::from_pem_slice(issued.certificate_pem.as_bytes()).unwrap();
                let key = PrivateKeyDer::from_pem_slice(issued.key_pem.as_bytes()).unwrap();
                builder.with_client_auth_cert(vec![certificate], key).unwrap()
            }
        };
        tls.alpn_protocols = vec![b"lightcone/1".to_vec()];
        let mut config = ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls).unwrap()));
        let mut transport = TransportConfig::default();
        transport.max_concurrent_uni_streams(1_u32.into());
        config.transport_config(Arc::new(transport));
        let endpoint = Endpoint::client(([127, 0, 0, 1], 0).into()).unwrap();
        let address = self.oslo.local_addr().unwrap();
        endpoint.connect_with(config, address, "node-2.oslo.lightcone").unwrap().await
    }

    /// Dials as Paris and sends `first` before anything else.
    async fn dial_and_say(&self, first: &[u8]) -> (Connection, SendStream) {
        let connection = self.dial(Some(issue(&self.authority, 1, "paris"))).await.unwrap();
        let mut out = connection.open_uni().await.unwrap();
        out.write_all(first).await.unwrap();
        (connection, out)
    }

    async fn linked(&mut self) -> (Connection, SendStream, RecvStream) {
        let (connection, out) = self.dial_and_say(&framed(&hello().encode_to_vec())).await;
        let input = connection.accept_uni().await.unwrap();
        assert!(matches!(self.event().await, LinkEvent::Up { peer: 1, .. }));
        (connection, out, input)
    }

    async fn event(&mut self) -> LinkEvent {
        timeout(Duration::from_secs(10), self.events.recv()).await.unwrap().unwrap()
    }

    async fn down(&mut self) -> String {
        match self.event().await {
            LinkEvent::Down { peer: 1, reason } => reason,
            other => panic!("expected Down, got {other:?}"),
        }
    }
}

async fn closing_words(connection: &Connection) -> String {
    timeout(Duration::from_secs(10), connection.closed()).await.unwrap().to_string()
}

#[tokio::test]
async fn no_certificate_means_no_handshake() {
    let world = world();
    // In TLS 1.3 the dialler may consider the handshake done before the listener has checked its certificate.
    let reason = match world.dial(None).await {
        Err(error) => error.to_string(),
        Ok(connection) => closing_words(&connection).await,
    };
    assert!(reason.contains("certificate"), "{reason}");
    assert!(!world.oslo.stats()[0].up);
}

#[tokio::test]
async fn another_protocol_version_is_refused_with_both_ranges() {
    let world = world();
    let newer = Hello { version_min: 100, version_max: 109, ..hello() };
    let (connection, _out) = world.dial_and_say(&framed(&newer.encode_to_vec())).await;
    let reason = closing_words(&connection).await;
    assert!(reason.contains("100 to 109") && reason.contains("this node 1 to "), "{reason}");
    assert!(world.oslo.refusals().last.unwrap().contains("100 to 109"));
}

#[tokio::test]
async fn a_hello_of_another_node_than_the_certificate_is_refused() {
    let world = world();
    let posing = Hello { node_id: 3, ..hello() };
    let (connection, _out) = world.dial_and_say(&framed(&posing.encode_to_vec())).await;
    let reason = closing_words(&connection).await;
    assert!(reason.contains("certificate is for node 1 in paris"), "{reason}");
}

#[tokio::test]
async fn a_hello_that_is_none_ends_the_connection() {
    let world = world();
    for (first, told) in
        [(framed(&[0xFF; 40]), "malformed handshake message"), (u32::MAX.to_le_bytes().to_vec(), "the limit is 4096")]
    {
        let (connection, _out) = world.dial_and_say(&first).await;
        let reason = closing_words(&connection).await;
        assert!(reason.contains(told), "{reason}");
    }
}

#[tokio::test]
async fn a_peer_that_says_nothing_is_let_go() {
    let world = world();
    let (connection, _out) = world.dial_and_say(&[]).await;
    let reason = closing_words(&connection).await;
    assert!(reason.contains("no response"), "{reason}");
}

#[tokio::test]
async fn garbage_after_a_good_hello_takes_only_that_connection_down() {
    let mut world = world();
    for garbage in [&[0xA5; 3000][..], &0xFD2F_B528_u32.to_le_bytes(), &[0x28, 0xB5, 0x2F, 0xFD, 0, 0, 0xFF, 0xFF]] {
        let (connection, mut out, _input) = world.linked().await;
        out.write_all(garbage).await.unwrap();
        // The end of the stream also ends a case that is only the beginning of a valid stream.
        out.finish().unwrap();
        let reason = world.down().await;
        assert!(reason.contains("cannot decode") || reason.contains("closed its stream"), "{reason}");
        closing_words(&connection).await;
    }
    let (_connection, _out, _input) = world.linked().await;
    assert_eq!(world.oslo.stats()[0].connects, 4);
}

#[tokio::test]
async fn an_urgent_frame_above_the_limit_ends_the_connection() {
    let mut world = world();
    let (connection, _out, _input) = world.linked().await;
    let mut urgent = connection.open_uni().await.unwrap();
    urgent.write_all(&u32::MAX.to_le_bytes()).await.unwrap();
    let reason = world.down().await;
    assert!(reason.contains("the limit is 65536"), "{reason}");
}

#[tokio::test]
async fn a_third_stream_is_never_granted() {
    let mut world = world();
    let (connection, _out, _input) = world.linked().await;
    let _urgent = connection.open_uni().await.unwrap();
    assert!(timeout(Duration::from_millis(300), connection.open_uni()).await.is_err());
    assert!(timeout(Duration::from_millis(300), connection.open_bi()).await.is_err());
    assert!(world.oslo.stats()[0].up);
}
