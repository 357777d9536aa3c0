//! Creates the directory of a new node, which founds a cluster or joins one. Either completely or not at all.

mod directory;
mod operator;
pub(crate) mod options;
mod service;
mod settings;

use std::path::PathBuf;

use lc_env::{Random, RealRandom};

pub use self::directory::NewDirectory;
pub use self::settings::{AUTHORITY_KEY, DATA, HTTP_TOKEN, METRICS_TOKEN, Member, RESP_PASSWORD, ROLE, Settings};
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
    let node_toml = settings.node_toml(member)? + &settings.more_toml;
    let service = service::unit(directory.path(), member)?;
    let operator = operator::script(directory.path(), settings);
    // Invited machines know only the authority's fingerprint, so the listeners present the authority's certificate along with the node's own.
    let shown = format!("{}{}", credentials.certificate, credentials.authority);
    let (password, token, metrics_token) = (secret(), secret(), secret());
    let mut files = vec![
        ("node.toml", node_toml.as_str()),
        ("node.pem", &shown),
        ("node.key", &credentials.key),
        ("authority.pem", &credentials.authority),
        ("lightcone.service", &service),
        ("operator.sh", &operator),
    ];
    if settings.resp_is_open() {
        files.push((RESP_PASSWORD, &password));
    }
    if settings.http_is_open() {
        files.extend([(HTTP_TOKEN, token.as_str()), (METRICS_TOKEN, &metrics_token)]);
    }
    directory.fill(&[files.as_slice(), more].concat())
}

/// `node 3`, or `spare`.
pub fn title(node_id: u16) -> String {
    if node_id == lc_catalogue::growth::Spare::NODE_ID { "spare".to_owned() } else { format!("node {node_id}") }
}

/// 256 random bits as a line of text.
fn secret() -> String {
    let mut bytes = [0; 32];
    RealRandom.fill(&mut bytes);
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n"
}
