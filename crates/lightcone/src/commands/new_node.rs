//! Creates the directory of a new node, which founds a cluster or joins one. Either completely or not at all.

mod directory;
pub mod listeners;
pub mod operator;
pub(crate) mod options;
mod service;
mod settings;
mod stopped;

use std::path::PathBuf;

pub use self::directory::NewDirectory;
pub use self::listeners::{HTTP_TOKEN, METRICS_TOKEN, RESP_PASSWORD};
pub use self::settings::{AUTHORITY_KEY, CONFIG, DATA, Member, ROLE, Settings};
pub use self::stopped::{StoppedNode, check_owner};
use crate::Error;

/// The node's credentials, PEM.
pub struct Credentials {
    /// The node's certificate.
    pub certificate: String,
    /// The certificate's key.
    pub key: String,
    /// The authority that signed the certificate.
    pub authority: String,
}

/// Writes all files of the node and moves the directory to its path; `more` are files that only this node needs.
pub fn fill(
    directory: NewDirectory,
    settings: &Settings,
    member: &Member<'_>,
    credentials: &Credentials,
    more: &[(&str, &str)],
) -> Result<PathBuf, Error> {
    let (path, document) = (directory.path(), settings.node_toml(member)?);
    let node_toml = document.text()? + &settings.more_toml;
    let service = service::unit(path, member)?;
    let mut secrets = listeners::generate_secrets(&document);
    if let Some(password) = &settings.password {
        secrets.retain(|(name, _)| *name != RESP_PASSWORD);
        secrets.push((RESP_PASSWORD, format!("{password}\n")));
    }
    let authority = settings.listeners.http_is_open().then(|| path.join("authority.pem"));
    let token = document.has("http", "token_file", HTTP_TOKEN).then(|| path.join(HTTP_TOKEN));
    let operator = operator::script(&settings.url(), authority.as_deref(), token.as_deref(), &path.join(DATA));
    // Invited machines know only the authority's fingerprint, so the listeners present the authority's certificate along with the node's own.
    let shown = format!("{}{}", credentials.certificate, credentials.authority);
    let mut files = vec![
        ("node.pem", shown.as_str()),
        ("node.key", &credentials.key),
        ("authority.pem", &credentials.authority),
        (service::NAME, &service),
        (operator::NAME, &operator),
    ];
    files.extend(secrets.iter().map(|(name, secret)| (*name, secret.as_str())));
    // The configuration comes last, so that a directory that has it is complete.
    directory.fill(&[files.as_slice(), more, &[(CONFIG, node_toml.as_str())]].concat())
}

/// `node 3`, or `spare`.
pub fn title(node_id: u16) -> String {
    if node_id == lc_catalogue::growth::Spare::NODE_ID { "spare".to_owned() } else { format!("node {node_id}") }
}
