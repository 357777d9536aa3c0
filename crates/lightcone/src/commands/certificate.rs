//! `lightcone certificate`: renews and explains the certificates of a node on this machine, and replaces the cluster's authority.

mod authority;
pub(crate) mod files;
pub(crate) mod options;
mod page;
mod recovery;

use std::path::{Path, PathBuf};

use lc_env::{Clock, RealClock};
use lc_net::{Authority, Identity, NodeName, SigningRequest};
use lc_node::LinkConfig;
use serde::Deserialize;
use serde_json::json;

use self::files::{read, replace, replace_key};
use crate::Error;
use crate::cli::{CertificateAction, CertificateOptions};
use crate::client::endpoint::{NextSteps, NodeEndpoint};
use crate::output::terminal;
use crate::server::config;
use crate::server::config::Config;

/// Shows or changes the files. A running node reads changed files by itself.
pub async fn run(options: CertificateOptions) -> Result<(), Error> {
    terminal::print(&said(&options).await?)
}

async fn said(options: &CertificateOptions) -> Result<String, Error> {
    let config = config::load(&options.config)?;
    let (link, json) = (&config.node.link, options.endpoint.json);
    match options.action {
        CertificateAction::Show => page::certificates(&config, json),
        CertificateAction::Renew { new_key } => renew(options, &config, new_key).await,
        CertificateAction::RecoverAuthority => recovery::recover(&options.config, &config, json),
        CertificateAction::AddAuthority => authority::add(&config.node.cluster, link, key_file(&config)?, json),
        CertificateAction::SwitchAuthority => authority::switch(link, key_file(&config)?, json),
        CertificateAction::DropAuthority => authority::drop_old(link, key_file(&config)?, json),
    }
}

/// The authority's answer to a certificate request.
#[derive(Deserialize)]
struct Signed {
    /// The node's certificate, PEM.
    certificate: String,
    /// The authority that signed it, PEM.
    authority: String,
    /// All authorities that nodes currently trust, PEM.
    trusted: String,
}

async fn renew(options: &CertificateOptions, config: &Config, new_key: bool) -> Result<String, Error> {
    let (node, link) = (&config.node, &config.node.link);
    let request = if new_key { SigningRequest::generate()? } else { with_present_key(link)? };
    let signed = match &node.authority_key_file {
        Some(key_file) => sign(config, key_file, &request)?,
        None => ask(options, node, &request).await?,
    };
    let identity = Identity::from_pem(&signed.certificate, &request.key_pem(), &signed.trusted)?;
    let own = NodeName::new(&node.region, node.node_id)?;
    if *identity.name() != own {
        return Err(Error::Asked(format!(
            "the signed certificate is for {}, but this is {own}; check that --at names a node of cluster {}. \
             Nothing was changed",
            identity.name(),
            node.cluster
        )));
    }
    identity.check(RealClock::default().wall_ms())?;
    // The signing authority must be trusted here before the new certificate is used. A new key is written before its certificate: if the command is
    // interrupted in between, the next renewal makes a certificate for that key.
    replace(&link.authority_file, &signed.trusted)?;
    if new_key {
        replace_key(&link.key_file, &link.certificate_file, &request.key_pem())?;
    }
    replace(&link.certificate_file, &format!("{}{}", signed.certificate, signed.authority))?;
    let file = link.certificate_file.display();
    Ok(match options.endpoint.json {
        true => format!(
            "{}\n",
            json!({ "node_id": node.node_id, "region": node.region, "cluster": node.cluster, "certificate_file": link.certificate_file, "new_key": new_key })
        ),
        false => format!(
            "cluster {}: {own} has a new certificate{}, in {file}; a running node loads it within seconds\n",
            node.cluster,
            if new_key { " and a new key" } else { "" }
        ),
    })
}

fn with_present_key(link: &LinkConfig) -> Result<SigningRequest, Error> {
    let file = link.key_file.display();
    let key =
        read(&link.key_file).map_err(|error| Error::Usage(format!("{error}; pass --new-key to generate a key")))?;
    SigningRequest::with_key(&key)
        .map_err(|error| Error::Usage(format!("{file}: {error}; pass --new-key to generate a key")))
}

/// Signs at a node that has the authority's key.
fn sign(config: &Config, key_file: &Path, request: &SigningRequest) -> Result<Signed, Error> {
    let trusted = read(&config.node.link.authority_file)?;
    let authority = Authority::load(&trusted, &read(key_file)?)?;
    let name = NodeName::new(&config.node.region, config.node.node_id)?;
    let host = match config.node.link.advertised() {
        lc_net::Address::Ip(address) => address.ip().to_string(),
        lc_net::Address::Name { host, .. } => host,
    };
    let certificate = authority.sign(request.request_pem(), &name, Some(&host))?;
    Ok(Signed { certificate, authority: authority.certificate_pem(), trusted })
}

async fn ask(options: &CertificateOptions, node: &lc_node::Config, request: &SigningRequest) -> Result<Signed, Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let (path, csr) = (format!("/v1/nodes/{}/certificates", node.node_id), request.request_pem());
    let detailed = json!({ "csr": csr, "region": node.region, "link_address": node.link.advertised().to_string() });
    let body = match endpoint.ask("POST", &path, Some(&detailed), NEXT_STEPS).await {
        // Earlier releases take only `csr`.
        Err(error) if error.has_code("invalid_request") => {
            endpoint.ask("POST", &path, Some(&json!({ "csr": csr })), NEXT_STEPS).await?
        }
        answer => answer?,
    };
    Signed::deserialize(body.json()?)
        .map_err(|error| Error::Asked(format!("the response from {} has no certificate: {error}", endpoint.shown())))
}

fn key_file(config: &Config) -> Result<&PathBuf, Error> {
    config.node.authority_key_file.as_ref().ok_or_else(|| {
        Error::Usage(
            "this node does not have the CA key ([link] authority_key_file); run this command on a node that has it, \
             or run `lightcone certificate recover-authority` if the key is lost"
                .to_owned(),
        )
    })
}

const NEXT_STEPS: NextSteps<'static> = &[
    ("not_offered", "use --at to select a node that has the CA key ([link] authority_key_file)"),
    ("not_found", "use --at to select a node of the same cluster that runs this release or a later one"),
];

#[cfg(test)]
mod tests;
