//! The options that `lightcone edge` and `lightcone documents` share.

use std::path::PathBuf;

use clap::Args;
use lc_net::ListenerTls;

use crate::Error;

/// How a server secures its listener, and when it stops.
#[derive(Args, Debug)]
pub struct ServingOptions {
    /// The server's TLS certificate chain (PEM).
    #[arg(long, value_name = "FILE", requires = "key_file")]
    pub certificate_file: Option<PathBuf>,
    /// The private key of that certificate (PEM).
    #[arg(long, value_name = "FILE", requires = "certificate_file")]
    pub key_file: Option<PathBuf>,
    /// Shut down when standard input is closed. For supervisors that hold the other end of the pipe.
    #[arg(long)]
    pub exit_with_stdin: bool,
}

impl ServingOptions {
    /// Reads the certificate and its key; `None` without TLS.
    pub(crate) fn tls(&self) -> Result<Option<ListenerTls>, Error> {
        let files = self.certificate_file.as_ref().zip(self.key_file.as_ref());
        Ok(files.map(|(certificate, key)| ListenerTls::load(certificate, key, None)).transpose()?)
    }
}
