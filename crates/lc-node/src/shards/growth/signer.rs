//! Signs certificates with the CA key of this node, or at a node of any shard that has the key.

use std::path::Path;
use std::sync::Arc;

use lc_net::{Authority, Fingerprint, NodeName};
use serde::{Deserialize, Serialize};

use super::orders::{self, Order};
use super::probes;
use crate::Node;
use crate::admin::{Refusal, RefusalKind};

/// A node with the CA key.
pub(crate) struct Signer<'a> {
    node: &'a Arc<Node>,
    /// `None`: this node.
    address: Option<String>,
    pub certificates: Certificates,
}

/// PEM.
#[derive(Serialize, Deserialize)]
pub(crate) struct Certificates {
    /// The CA that signs.
    pub authority: String,
    /// All CAs that nodes trust.
    pub trusted: String,
}

/// The content of a certificate.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Subject {
    pub csr: String,
    pub region: String,
    pub node_id: u16,
    pub host: Option<String>,
}

impl<'a> Signer<'a> {
    pub(crate) async fn find(node: &'a Arc<Node>) -> Result<Signer<'a>, Refusal> {
        if node.config.authority_key_file.is_some() || !super::needs_links(node) {
            return Ok(Signer { node, address: None, certificates: certificates(node)? });
        }
        for number in probes::shard_numbers(node) {
            for (other, probe) in probes::of_shard(node, number).await {
                if probe.is_ok_and(|probe| probe.has_authority)
                    && let Ok(certificates) = orders::send(node, &other.address, Order::Authority).await
                {
                    return Ok(Signer { node, address: Some(other.address), certificates });
                }
            }
        }
        Err(Refusal::new(RefusalKind::NotOffered, "no reachable node has the CA key ([link] authority_key_file)"))
    }

    pub(crate) fn fingerprint(&self) -> Result<Fingerprint, Refusal> {
        Fingerprint::of_certificate(&self.certificates.authority).map_err(Refusal::unavailable)
    }

    /// Returns the certificate as PEM.
    pub(crate) async fn sign(&self, subject: Subject) -> Result<String, Refusal> {
        let signed = match &self.address {
            Some(address) => orders::send(self.node, address, Order::Sign(subject)).await?,
            None => sign(self.node, &subject)?,
        };
        signed.map_err(|why| Refusal::invalid(format!("csr: {why}")))
    }
}

pub(super) fn certificates(node: &Node) -> Result<Certificates, Refusal> {
    Ok(Certificates { authority: authority(node)?.certificate_pem(), trusted: read(&node.config.link.authority_file)? })
}

/// The inner error is a defect of the subject.
pub(super) fn sign(node: &Node, subject: &Subject) -> Result<Result<String, String>, Refusal> {
    let (authority, name) = (authority(node)?, NodeName::new(&subject.region, subject.node_id));
    Ok(name.and_then(|name| authority.sign(&subject.csr, &name, subject.host.as_deref())).map_err(|it| it.to_string()))
}

fn authority(node: &Node) -> Result<Authority, Refusal> {
    let Some(key_file) = &node.config.authority_key_file else {
        let text =
            "this node does not have the CA key ([link] authority_key_file); send the request to a node that has it";
        return Err(Refusal::new(RefusalKind::NotOffered, text));
    };
    Authority::load(&read(&node.config.link.authority_file)?, &read(key_file)?).map_err(Refusal::unavailable)
}

fn read(file: &Path) -> Result<String, Refusal> {
    lc_env::read_text(file).map_err(|error| Refusal::unavailable(format!("read {}: {error}", file.display())))
}
