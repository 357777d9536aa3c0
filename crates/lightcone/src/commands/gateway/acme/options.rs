//! The options of `lightcone gateway` for certificates by ACME.

use std::path::PathBuf;

use clap::Args;
use lc_acme::{DirectoryUrl, certificate_name};

/// Without `--acme-directory`, the gateway contacts no certificate authority.
#[derive(Args, Debug)]
pub struct AcmeOptions {
    /// Serve HTTPS with a certificate that the gateway obtains and renews from this ACME directory. This accepts the
    /// certificate authority's terms of service. The cluster must serve DNS for the service's name.
    #[arg(long, value_name = "URL", requires = "acme_state", conflicts_with = "tls_certificate")]
    pub acme_directory: Option<DirectoryUrl>,
    /// The directory for this gateway's ACME account, key and certificate. It is created if it is missing.
    #[arg(long, value_name = "DIR", requires = "acme_directory")]
    pub acme_state: Option<PathBuf>,
    /// A further name for the certificate, such as www.example.org. May be repeated.
    #[arg(long, value_name = "NAME", value_parser = certificate_name, requires = "acme_directory")]
    pub acme_name: Vec<String>,
    /// The contact address of a new ACME account. May be repeated.
    #[arg(long, value_name = "ADDRESS", value_parser = email, requires = "acme_directory")]
    pub acme_email: Vec<String>,
    /// The CA certificates (PEM) to trust for the ACME directory's HTTPS server. Default: the system's.
    #[arg(long, value_name = "FILE", requires = "acme_directory")]
    pub acme_authority: Option<PathBuf>,
}

fn email(text: &str) -> Result<String, &'static str> {
    let is_plain =
        |user: &str| !user.is_empty() && user.bytes().all(|it| it.is_ascii_graphic() && !b":,?".contains(&it));
    match text.split_once('@').is_some_and(|(user, domain)| is_plain(user) && certificate_name(domain).is_ok()) {
        true => Ok(text.to_owned()),
        false => Err("must be an email address, such as ops@example.org"),
    }
}
