//! Mutual TLS over TCP between the nodes of different shards. Both ends present their link certificates.

use std::io;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::{Error, Identity, NodeName};

/// An encrypted connection between two shards.
pub type ShardStream = tokio_rustls::TlsStream<TcpStream>;

/// The TLS settings for both ends. Cheap to clone.
#[derive(Clone)]
pub struct ShardTls {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

impl ShardTls {
    /// # Errors
    /// `Certificate` if key and certificate do not belong together, or the authority is unusable.
    pub fn new(identity: &Identity) -> Result<ShardTls, Error> {
        let unusable = |error: &dyn std::fmt::Display| Error::Certificate {
            what: "set up TLS between shards",
            reason: error.to_string(),
        };
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let mut roots = RootCertStore::empty();
        for authority in &identity.authorities {
            roots.add(authority.clone()).map_err(|error| unusable(&error))?;
        }
        let roots = Arc::new(roots);
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| unusable(&error))?
            .with_client_cert_verifier(clients.map_err(|error| unusable(&error))?)
            .with_single_cert(identity.chain.clone(), identity.key.clone_key())
            .map_err(|error| unusable(&error))?;
        let servers = Arc::new(AnyNode { roots, algorithms: provider.signature_verification_algorithms });
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| unusable(&error))?
            .dangerous()
            .with_custom_certificate_verifier(servers)
            .with_client_auth_cert(identity.chain.clone(), identity.key.clone_key())
            .map_err(|error| unusable(&error))?;
        server.send_tls13_tickets = 0;
        (server.alpn_protocols, client.alpn_protocols) = (vec![ALPN.to_vec()], vec![ALPN.to_vec()]);
        Ok(ShardTls { acceptor: Arc::new(server).into(), connector: Arc::new(client).into() })
    }

    /// Performs the handshake with a node that has connected. The caller sets the timeout.
    ///
    /// # Errors
    /// The handshake failed, or the certificate names no node.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<(ShardStream, NodeName)> {
        with_name(self.acceptor.accept(stream).await?.into())
    }

    /// Performs the handshake with a listening node. The caller sets the timeout, and checks the node's name.
    ///
    /// # Errors
    /// The handshake failed, or the certificate names no node.
    pub async fn connect(&self, stream: TcpStream) -> io::Result<(ShardStream, NodeName)> {
        let name = ServerName::from(stream.peer_addr()?.ip());
        with_name(self.connector.connect(name, stream).await?.into())
    }
}

fn with_name(stream: ShardStream) -> io::Result<(ShardStream, NodeName)> {
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let certificate = certificate.ok_or_else(|| io::Error::other("the peer presented no certificate"))?;
    let name = NodeName::of_certificate(certificate).map_err(|error| io::Error::other(error.to_string()))?;
    Ok((stream, name))
}

/// Accepts any certificate of the cluster's authority, because a seed address does not tell which node listens there.
#[derive(Debug)]
struct AnyNode {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyNode {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

const ALPN: &[u8] = b"lightcone-shard/1";
