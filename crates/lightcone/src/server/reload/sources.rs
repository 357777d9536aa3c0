//! The credentials that a running node reloads.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use lc_db::Credential;
use lc_env::{Clock, RealClock};
use lc_net::ListenerTls;
use lc_node::Node;

use super::Source;
use crate::Error;
use crate::server::config::{TlsFiles, read_secret};

/// The links' certificate, and the authorities that they trust.
pub struct LinkCertificate(pub Arc<Node>);

impl Source for LinkCertificate {
    fn name(&self) -> &'static str {
        "link certificate"
    }

    fn files(&self) -> Vec<&Path> {
        let link = &self.0.config().link;
        vec![&link.certificate_file, &link.key_file, &link.authority_file]
    }

    fn renew(&self) -> Result<(), Error> {
        Ok(self.0.renew_certificate()?)
    }

    fn ends_ms(&self) -> Option<u64> {
        self.0.certificate_ends_ms()
    }
}

/// A listener's certificate, and the authority for its clients' certificates.
pub struct ListenerCertificate {
    pub name: &'static str,
    pub files: TlsFiles,
    pub tls: ListenerTls,
}

impl Source for ListenerCertificate {
    fn name(&self) -> &'static str {
        self.name
    }

    fn files(&self) -> Vec<&Path> {
        self.files.all()
    }

    fn renew(&self) -> Result<(), Error> {
        Ok(self.tls.renew(&self.files.load()?, RealClock::default().wall_ms())?)
    }

    fn ends_ms(&self) -> Option<u64> {
        Some(self.tls.validity().ends_ms)
    }
}

/// A password or a token.
pub struct Secret {
    pub name: &'static str,
    pub file: PathBuf,
    pub in_use: Credential,
}

impl Source for Secret {
    fn name(&self) -> &'static str {
        self.name
    }

    fn files(&self) -> Vec<&Path> {
        vec![&self.file]
    }

    fn renew(&self) -> Result<(), Error> {
        let secret =
            read_secret(&self.file).map_err(|error| Error::Usage(format!("{}: {error}", self.file.display())))?;
        self.in_use.replace(secret);
        Ok(())
    }

    fn ends_ms(&self) -> Option<u64> {
        None
    }
}
