//! TLS for the listeners: encrypts clients' connections when a node listens beyond loopback.
//!
//! Nodes' listeners accept only TLS 1.3, as links do, except for SQL clients. It is implemented here so that no listener depends on the TLS library.

use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, InvalidMessage, RootCertStore, ServerConfig};
use sha2::{Digest, Sha256, Sha384, Sha512};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::certificate::{self, Validity, read_pem};
use crate::error::Error;

mod any_name;
mod invited;
mod public;

pub use self::public::PublicTls;

/// A listener's TLS stream at the node's end.
pub type ListenerStream = tokio_rustls::server::TlsStream<TcpStream>;
/// The same over a blocking socket.
pub type BlockingStream<S> = rustls::StreamOwned<rustls::ServerConnection, S>;
/// A listener's TLS stream at the end of an operator's command.
pub type VisitorStream = tokio_rustls::client::TlsStream<TcpStream>;

/// The node's end of TLS at a listener. Cheap to clone; all clones present the same certificate, also after a renewal.
#[derive(Clone)]
pub struct ListenerTls {
    shown: Arc<RwLock<Shown>>,
}

/// The certificate for new connections.
#[derive(Clone)]
struct Shown {
    acceptor: TlsAcceptor,
    /// With TLS 1.2, because some drivers have nothing newer, and with the hash for channel binding.
    for_sql: Option<(Arc<ServerConfig>, Option<Vec<u8>>)>,
    validity: Validity,
}

impl Shown {
    /// Refuses to replace a valid certificate with one that is not valid at this time.
    fn check_successor(&self, newer: &Shown, now_ms: u64) -> Result<(), Error> {
        match newer.validity.trouble(now_ms) {
            Some(trouble) if self.validity.trouble(now_ms).is_none() => Err(Error::Certificate {
                what: "renew the certificate",
                reason: format!("the new certificate {trouble}"),
            }),
            _ => Ok(()),
        }
    }
}

impl ListenerTls {
    /// Reads the certificate (with any intermediate ones) and its key, PEM. With `client_authority`, clients must present a certificate of that authority.
    ///
    /// # Errors
    /// `File` or `Certificate`, saying which file and what is wrong with it.
    pub fn load(certificate: &Path, key: &Path, client_authority: Option<&Path>) -> Result<ListenerTls, Error> {
        let chain = certificates(certificate)?;
        let validity = Validity::of_chain(&chain)?;
        let key = private_key(key)?;
        let verifier = match client_authority {
            None => WebPkiClientVerifier::no_client_auth(),
            Some(authority) => WebPkiClientVerifier::builder_with_provider(Arc::new(roots(authority)?), provider())
                .build()
                .map_err(|e| unusable("verify clients", &e))?,
        };
        let config = |versions: &[_]| {
            ServerConfig::builder_with_provider(provider())
                .with_protocol_versions(versions)
                .map_err(|e| unusable("enable TLS", &e))?
                .with_client_cert_verifier(verifier.clone())
                .with_single_cert(chain.clone(), key.clone_key())
                .map_err(|e| unusable("use certificate and key together", &e))
        };
        let (acceptor, mut for_sql) = (TlsAcceptor::from(Arc::new(config(&[&TLS13])?)), config(&[&TLS13, &TLS12])?);
        for_sql.alpn_protocols = vec![b"postgresql".to_vec()];
        let shown = Shown { acceptor, for_sql: Some((Arc::new(for_sql), chain.first().and_then(end_point))), validity };
        Ok(ListenerTls { shown: Arc::new(RwLock::new(shown)) })
    }

    /// Uses the certificate of `newer` for new connections. Open connections continue.
    ///
    /// # Errors
    /// `Certificate` if the newer certificate is not valid at this time (Unix ms) and the present one is; the present one then stays.
    pub fn renew(&self, newer: &ListenerTls, now_ms: u64) -> Result<(), Error> {
        let newer = newer.shown.read().clone();
        let mut shown = self.shown.write();
        shown.check_successor(&newer, now_ms)?;
        *shown = newer;
        Ok(())
    }

    /// The period in which the certificate is valid.
    pub fn validity(&self) -> Validity {
        self.shown.read().validity
    }

    /// Performs the handshake with a client. Dropping the future closes the connection. Set a time limit, because a client may stay silent.
    ///
    /// # Errors
    /// The error that ended the handshake.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<ListenerStream> {
        let acceptor = self.shown.read().acceptor.clone();
        acceptor.accept(stream).await
    }

    /// Encrypts a SQL client's blocking socket. The first reads perform the handshake. Also returns the certificate's
    /// hash for channel binding, if it has one.
    ///
    /// # Errors
    /// The TLS library refuses its configuration.
    pub fn accept_sql<S: io::Read + io::Write>(&self, socket: S) -> io::Result<(BlockingStream<S>, Option<Vec<u8>>)> {
        let (for_sql, end_point) = self.shown.read().for_sql.clone().ok_or(io::ErrorKind::Unsupported)?;
        Ok((BlockingStream::new(rustls::ServerConnection::new(for_sql).map_err(io::Error::other)?, socket), end_point))
    }
}

/// The operator's end of TLS: trusts certificates of one authority.
#[derive(Clone)]
pub struct VisitorTls {
    connector: TlsConnector,
}

impl VisitorTls {
    /// Trusts `authority`, PEM. Also offers TLS 1.2, which some webhook receivers and load balancers require.
    ///
    /// # Errors
    /// `File` or `Certificate`, saying what is wrong with it.
    pub fn load(authority: &Path) -> Result<VisitorTls, Error> {
        let config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13, &TLS12])
            .map_err(|e| unusable("set up TLS", &e))?
            .with_root_certificates(roots(authority)?)
            .with_no_client_auth();
        Ok(VisitorTls { connector: TlsConnector::from(Arc::new(config)) })
    }

    /// Like [`VisitorTls::load`], but accepts a certificate for any host. Without an authority, it only encrypts.
    /// These are PostgreSQL's modes `verify-ca` and `require`.
    ///
    /// # Errors
    /// Those of [`VisitorTls::load`].
    pub fn for_any_name(authority: Option<&Path>) -> Result<VisitorTls, Error> {
        let verifier = any_name::AnyName { roots: authority.map(roots).transpose()?, provider: provider() };
        let config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13, &TLS12])
            .map_err(|e| unusable("set up TLS", &e))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth();
        Ok(VisitorTls { connector: TlsConnector::from(Arc::new(config)) })
    }

    /// Trusts the authority whose fingerprint begins with these bytes, if the node presents the authority's certificate along with its own. For an invited
    /// machine, which knows nothing else of the cluster. Fewer than 16 bytes would be no proof.
    ///
    /// # Errors
    /// `Certificate` if TLS 1.3 cannot be set up.
    pub fn invited(fingerprint_beginning: [u8; 16]) -> Result<VisitorTls, Error> {
        let provider = provider();
        let config = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(|e| unusable("enable TLS 1.3", &e))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(invited::ByFingerprint::new(fingerprint_beginning, provider)))
            .with_no_client_auth();
        Ok(VisitorTls { connector: TlsConnector::from(Arc::new(config)) })
    }

    /// Performs the handshake with the node, whose certificate must be valid for `host`.
    ///
    /// # Errors
    /// The error that ended the handshake, such as a certificate for another host.
    pub async fn connect(&self, host: &str, stream: TcpStream) -> io::Result<VisitorStream> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        self.connector.connect(name, stream).await
    }
}

/// The failures of a TLS handshake for which a client can name a remedy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TlsFailure {
    /// The server does not speak TLS.
    NotTls,
    /// No trusted CA has signed the server's certificate.
    UnknownIssuer,
}

impl TlsFailure {
    /// Searches an error and its causes.
    pub fn of(error: &(dyn std::error::Error + 'static)) -> Option<TlsFailure> {
        // The `source` of an I/O error skips the error that it wraps.
        if let Some(error) = error.downcast_ref::<io::Error>() {
            return TlsFailure::of(error.get_ref()?);
        }
        match error.downcast_ref::<rustls::Error>() {
            Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => Some(TlsFailure::NotTls),
            Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => Some(TlsFailure::UnknownIssuer),
            _ => TlsFailure::of(error.source()?),
        }
    }
}

/// `tls-server-end-point` of RFC 5929: the certificate, hashed as in its own signature. Ed25519 names no hash.
fn end_point(certificate: &CertificateDer) -> Option<Vec<u8>> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    // The signatures with RSA, then those with ECDSA.
    match &*parsed.signature_algorithm.algorithm.to_id_string() {
        "1.2.840.113549.1.1.5" | "1.2.840.113549.1.1.11" | "1.2.840.10045.4.3.2" => {
            Some(Sha256::digest(certificate).to_vec())
        }
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" => Some(Sha384::digest(certificate).to_vec()),
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" => Some(Sha512::digest(certificate).to_vec()),
        _ => None,
    }
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

fn roots(authority: &Path) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(authority)? {
        roots.add(certificate).map_err(|e| unusable("trust the CA", &e))?;
    }
    Ok(roots)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let what = "read certificate";
    certificate::certificates(what, &read_pem(what, path)?).map_err(|error| match error {
        Error::Certificate { what, reason } => {
            Error::Certificate { what, reason: format!("{}: {reason}", path.display()) }
        }
        other => other,
    })
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    let text = read_pem("read key", path)?;
    PrivateKeyDer::from_pem_slice(text.as_bytes())
        .map_err(|error| Error::Certificate { what: "read key", reason: format!("{}: {error}", path.display()) })
}

fn unusable(what: &'static str, error: &dyn std::fmt::Display) -> Error {
    Error::Certificate { what, reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::{ListenerStream, ListenerTls, TcpStream, VisitorStream, VisitorTls, io};
    use crate::{Authority, Fingerprint, NodeName};

    fn files() -> (tempfile::TempDir, [std::path::PathBuf; 3]) {
        let dir = tempfile::tempdir().unwrap();
        let paths = ["ca.pem", "listener.pem", "listener.key"].map(|name| dir.path().join(name));
        let authority = Authority::generate("test").unwrap();
        fs::write(&paths[0], authority.certificate_pem()).unwrap();
        let name = NodeName::new("oslo", 1).unwrap();
        authority.issue(&name).unwrap().write(&paths[1], &paths[2]).unwrap();
        (dir, paths)
    }

    async fn shake(
        tls: ListenerTls,
        visitor: VisitorTls,
        host: &str,
    ) -> (io::Result<ListenerStream>, io::Result<VisitorStream>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let accepting = async { tls.accept(listener.accept().await.unwrap().0).await };
        let connecting = async { visitor.connect(host, TcpStream::connect(address).await.unwrap()).await };
        tokio::join!(accepting, connecting)
    }

    #[tokio::test]
    async fn a_visitor_who_trusts_the_authority_gets_in() {
        let (_dir, [authority, certificate, key]) = files();
        let tls = ListenerTls::load(&certificate, &key, None).unwrap();
        let (inside, outside) = shake(tls, VisitorTls::load(&authority).unwrap(), "oslo").await;
        let (mut inside, mut outside) = (inside.unwrap(), outside.unwrap());
        outside.write_all(b"PING").await.unwrap();
        let mut read = [0; 4];
        inside.read_exact(&mut read).await.unwrap();
        assert_eq!(&read, b"PING");
    }

    #[tokio::test]
    async fn an_endpoint_of_another_name_or_authority_is_not_trusted() {
        let (_dir, [authority, certificate, key]) = files();
        let (_other_dir, [other, ..]) = files();
        let tls = ListenerTls::load(&certificate, &key, None).unwrap();
        assert!(shake(tls.clone(), VisitorTls::load(&authority).unwrap(), "tokyo").await.1.is_err());
        assert!(shake(tls, VisitorTls::load(&other).unwrap(), "oslo").await.1.is_err());
    }

    #[tokio::test]
    async fn an_invited_visitor_knows_the_authority_by_its_fingerprint() {
        let (_dir, [authority, certificate, key]) = files();
        let (_other_dir, [other, other_certificate, other_key]) = files();
        let beginning = |path: &std::path::Path| {
            let fingerprint = Fingerprint::of_certificate(&fs::read_to_string(path).unwrap()).unwrap();
            <[u8; 16]>::try_from(&fingerprint.bytes()[..16]).unwrap()
        };
        let ours = || VisitorTls::invited(beginning(&authority)).unwrap();
        let alone = ListenerTls::load(&certificate, &key, None).unwrap();
        let error = shake(alone, ours(), "oslo").await.1.unwrap_err();
        assert!(error.to_string().contains("UnknownIssuer"), "the authority's certificate was not shown: {error}");
        assert_eq!(super::TlsFailure::of(&std::io::Error::other(error)), Some(super::TlsFailure::UnknownIssuer));
        let add = |to: &std::path::Path, from: &std::path::Path| {
            fs::write(to, fs::read_to_string(to).unwrap() + &fs::read_to_string(from).unwrap()).unwrap();
        };
        add(&certificate, &authority);
        let both = ListenerTls::load(&certificate, &key, None).unwrap();
        assert!(shake(both.clone(), ours(), "oslo").await.1.is_ok());
        assert!(shake(both.clone(), ours(), "tokyo").await.1.is_err());
        assert!(shake(both, VisitorTls::invited(beginning(&other)).unwrap(), "oslo").await.1.is_err());
        // Anybody can present the authority's public certificate, but it did not sign theirs.
        add(&other_certificate, &authority);
        let pretender = ListenerTls::load(&other_certificate, &other_key, None).unwrap();
        assert!(shake(pretender, ours(), "oslo").await.1.is_err());
    }

    #[tokio::test]
    async fn a_visitor_without_a_certificate_is_refused_where_one_is_asked_for() {
        let (_dir, [authority, certificate, key]) = files();
        let tls = ListenerTls::load(&certificate, &key, Some(&authority)).unwrap();
        assert!(shake(tls, VisitorTls::load(&authority).unwrap(), "oslo").await.0.is_err());
    }
}
