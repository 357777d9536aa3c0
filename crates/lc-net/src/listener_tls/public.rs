//! TLS for a public web site: TLS 1.2 and 1.3, with HTTP/2 and HTTP/1.1.

use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::version::{TLS12, TLS13};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::{Shown, certificates, private_key, provider, unusable};
use crate::certificate::Validity;
use crate::error::Error;

/// The server's end of TLS at a public listener. It starts without a certificate, and handshakes fail until it has
/// one. All clones present the same certificate, also after a renewal.
#[derive(Clone, Default)]
pub struct PublicTls {
    shown: Arc<RwLock<Option<Shown>>>,
}

impl PublicTls {
    /// Uses the certificate chain and the key in these PEM files for new connections. Open connections continue.
    ///
    /// # Errors
    /// `File` or `Certificate` if they are unusable, or if the chain is not valid at this time (Unix ms) and the present
    /// one is. The present certificate then stays.
    pub fn set_files(&self, chain: &Path, key: &Path, now_ms: u64) -> Result<(), Error> {
        let (chain, key) = (certificates(chain)?, private_key(key)?);
        let validity = Validity::of_chain(&chain)?;
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13, &TLS12])
            .map_err(|e| unusable("set up TLS", &e))?
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .map_err(|e| unusable("use certificate and key together", &e))?;
        config.alpn_protocols = [HTTP2, b"http/1.1", b"http/1.0"].map(<[u8]>::to_vec).into();
        let newer = Shown { acceptor: TlsAcceptor::from(Arc::new(config)), for_sql: None, validity };
        let mut shown = self.shown.write();
        if let Some(present) = shown.as_ref() {
            present.check_successor(&newer, now_ms)?;
        }
        *shown = Some(newer);
        Ok(())
    }

    /// The period in which the certificate is valid, if there is one.
    pub fn validity(&self) -> Option<Validity> {
        self.shown.read().as_ref().map(|shown| shown.validity)
    }

    /// Performs the handshake, and also returns whether the client has chosen HTTP/2. Dropping the future closes the
    /// connection. Set a time limit, because a client may stay silent.
    ///
    /// # Errors
    /// There is no certificate yet, or the handshake failed.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<(TlsStream<S>, bool)> {
        let acceptor = self.shown.read().as_ref().map(|shown| shown.acceptor.clone());
        let acceptor = acceptor.ok_or_else(|| io::Error::other("there is no certificate yet"))?;
        let stream = acceptor.accept(stream).await?;
        let is_http2 = stream.get_ref().1.alpn_protocol() == Some(HTTP2);
        Ok((stream, is_http2))
    }
}

const HTTP2: &[u8] = b"h2";
