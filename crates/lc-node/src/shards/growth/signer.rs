//! Signs certificates with the CA key of this node, or at a node of any shard that has the key.
//!
//! That node signs for another only what a catalogue records; see [`is_recorded`].

use std::path::Path;
use std::sync::Arc;

use lc_catalogue::Catalogue;
use lc_catalogue::growth::Spare;
use lc_net::{Authority, Fingerprint, NodeName, SigningRequest};
use serde::{Deserialize, Serialize};

use super::orders::{self, Order};
use super::probes;
use crate::Node;
use crate::admin::{Refusal, RefusalKind};
use crate::shards::requests::Request;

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

    /// Returns the certificate as PEM. The catalogue of `shard` must have the subject by now.
    pub(crate) async fn sign(&self, shard: u16, subject: Subject) -> Result<String, Refusal> {
        check_csr(&subject.csr)?;
        match &self.address {
            Some(address) => {
                self.node.request_shard(address, &Request::Sign { shard, subject }, orders::ORDER_MAX).await
            }
            None => sign(self.node, &subject),
        }
    }
}

pub(crate) fn check_csr(csr: &str) -> Result<(), Refusal> {
    SigningRequest::check(csr).map_err(|why| Refusal::invalid(format!("csr: {why}")))
}

/// Signs at the request of another node, once `shard` has confirmed the subject. Safe to cancel.
pub(crate) async fn sign_for(
    node: &Arc<Node>,
    sender: &NodeName,
    shard: u16,
    subject: Subject,
) -> Result<String, Refusal> {
    let is_sender = sender.node_id() == subject.node_id && sender.region() == subject.region;
    orders::to_shard::<()>(node, shard, Order::Confirm { subject: subject.clone(), is_sender }).await?;
    sign(node, &subject)
}

pub(super) fn confirm(node: &Node, subject: &Subject, is_sender: bool) -> Result<(), Refusal> {
    if is_recorded(&node.control_plane.catalogue(), subject, is_sender) {
        return Ok(());
    }
    Err(Refusal::conflict(format!(
        "node {} in {} is not joining; request its certificate at that node, or at one with the CA key",
        subject.node_id, subject.region
    )))
}

/// Whether the subject is the sender itself, a node that has never started, a spare, or the first node of a shard that
/// is being restored. Its host must be that of its link address.
fn is_recorded(catalogue: &Catalogue, subject: &Subject, is_sender: bool) -> bool {
    let is_at = |region: &str, address: &str| {
        let host = address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']));
        region == subject.region && (subject.host.is_none() || subject.host.as_deref() == host)
    };
    let growth = catalogue.growth();
    let may_found = subject.node_id == 1 && growth.running().is_some_and(|it| it.plan.is_restore());
    let mut spares = growth.spares.iter().filter(|it| is_at(&it.region, &it.address));
    let mut nodes = catalogue.active_nodes().filter(|it| is_at(&it.region, &it.address));
    nodes.any(|it| it.id.0 == subject.node_id && (is_sender || it.instance.is_none()))
        || spares.any(|it| subject.node_id == Spare::NODE_ID || may_found && growth.is_assigned(&it.address))
}

pub(super) fn certificates(node: &Node) -> Result<Certificates, Refusal> {
    Ok(Certificates { authority: authority(node)?.certificate_pem(), trusted: read(&node.config.link.authority_file)? })
}

fn sign(node: &Node, subject: &Subject) -> Result<String, Refusal> {
    let (authority, name) = (authority(node)?, NodeName::new(&subject.region, subject.node_id));
    name.and_then(|name| authority.sign(&subject.csr, &name, subject.host.as_deref())).map_err(Refusal::invalid)
}

fn authority(node: &Node) -> Result<Authority, Refusal> {
    let Some(key_file) = &node.config.authority_key_file else {
        let text = if node.control_plane.catalogue().active_nodes().count() == 1 && !super::needs_links(node) {
            "a single server cannot add nodes: stop it, and run `lightcone cluster init` with its data directory. If \
             that was done, set [link] authority_key_file"
        } else {
            "this node does not have the CA key ([link] authority_key_file); send the request to a node that has it"
        };
        return Err(Refusal::new(RefusalKind::NotOffered, text));
    };
    Authority::load(&read(&node.config.link.authority_file)?, &read(key_file)?).map_err(Refusal::unavailable)
}

fn read(file: &Path) -> Result<String, Refusal> {
    lc_env::read_text(file).map_err(|error| Refusal::unavailable(format!("read {}: {error}", file.display())))
}
