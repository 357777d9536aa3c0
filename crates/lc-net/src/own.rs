//! This node's own certificate, which can be renewed while links are up.

use std::sync::Arc;

use parking_lot::RwLock;
use quinn::{ClientConfig, Endpoint, ServerConfig, TransportConfig};

use crate::certificate::{Identity, Validity};
use crate::error::Error;
use crate::moment;
use crate::tls::Tls;
use crate::transport;

/// The identity in use, and the TLS settings made from it.
pub(crate) struct Own {
    transport: Arc<TransportConfig>,
    shown: RwLock<Shown>,
}

struct Shown {
    identity: Identity,
    dialling: ClientConfig,
    accepting: ServerConfig,
}

impl Own {
    pub(crate) fn new(identity: Identity, tls: &Tls, transport: Arc<TransportConfig>) -> Own {
        let dialling = transport::client_config(tls, &transport);
        let accepting = transport::server_config(tls, &transport);
        Own { transport, shown: RwLock::new(Shown { identity, dialling, accepting }) }
    }

    /// Uses `newer` for new links. Existing links continue.
    ///
    /// # Errors
    /// `Certificate` or `Identity` if the newer identity is another node's or cannot be used, or if it is expired or not signed by the authority while the
    /// present one is fine. The present one then stays.
    pub(crate) fn renew(&self, newer: Identity, endpoint: &Endpoint) -> Result<(), Error> {
        let tls = Tls::new(&newer)?;
        let now_ms = moment::wall_ms();
        let mut shown = self.shown.write();
        newer.check_name(shown.identity.name())?;
        if let Err(unfit) = newer.check(now_ms)
            && shown.identity.check(now_ms).is_ok()
        {
            return Err(unfit);
        }
        let server: ServerConfig = transport::server_config(&tls, &self.transport);
        endpoint.set_server_config(Some(server.clone()));
        *shown =
            Shown { dialling: transport::client_config(&tls, &self.transport), accepting: server, identity: newer };
        Ok(())
    }

    pub(crate) fn dialling(&self) -> ClientConfig {
        self.shown.read().dialling.clone()
    }

    pub(crate) fn accepting(&self) -> ServerConfig {
        self.shown.read().accepting.clone()
    }

    pub(crate) fn validity(&self) -> Validity {
        self.shown.read().identity.validity()
    }

    /// Names this node's own certificate as the cause if a peer rejected it and it is not valid at this time.
    pub(crate) fn explain(&self, error: Error) -> Error {
        match (&error, self.validity().trouble(moment::wall_ms())) {
            (Error::CertificateRefused { .. }, Some(trouble)) => Error::OwnCertificate { trouble },
            _ => error,
        }
    }
}
