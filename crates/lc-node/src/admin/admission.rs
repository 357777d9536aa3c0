//! The cluster's side of joining: creating invitations, and admitting the nodes that present them.

use std::sync::Arc;

use lc_api::invitations::{
    self as api, Join, Joined, JoinedRemote, NewInvitation, NodeCertificate, Peer, SigningRequest,
};
use lc_catalogue::growth::{GrowthChange, Spare};
use lc_catalogue::{Change, Outcome, TokenHash};
use lc_env::{Random, RealRandom};
use lc_net::Address;
use serde_json::Value;

use super::invitation::Invitation;
use super::regions::Newcomer;
use super::{Refusal, RefusalKind};
use crate::Node;
use crate::growth::signer::{Signer, Subject, check_csr};

impl Node {
    /// Creates a one-time token for a node of a region. `body` is a `NewInvitation`, and the result an `Invitation`.
    pub async fn invite(self: &Arc<Node>, body: &Value) -> Result<Value, Refusal> {
        let NewInvitation { region, expires_s, remote } = body.try_into().map_err(Refusal::invalid)?;
        let fingerprint = Signer::find(self).await?.fingerprint()?;
        let mut secret = [0; 32];
        RealRandom.fill(&mut secret);
        let invitation = Invitation::new(&fingerprint, secret);
        let (lasts_ms, is_remote) = (expires_s.saturating_mul(1000), remote.is_some());
        if is_remote && !self.reaches_level(lc_core::Level::CONSENSUS).await {
            return Err(Refusal::unavailable("a remote region needs every node to run a release that supports it"));
        }
        let remote = remote.map(crate::remote::with_new_key);
        let invited = self.add_invitation(invitation.hash(), region.clone(), lasts_ms, remote).await?;
        let overlap_lost = if is_remote { Vec::new() } else { self.overlap_lost(&region, invited.node_id) };
        Ok(Value::from(api::Invitation {
            token: invitation.text(),
            id: invited.id,
            region,
            node_id: invited.node_id,
            cluster: self.config.cluster.clone(),
            expires_s,
            expires_ms: invited.expires_ms,
            overlap_lost,
        }))
    }

    /// Admits a newcomer. After a failure it may repeat its request, with the same `instance`.
    pub async fn join(self: &Arc<Node>, body: &Value) -> Result<Joined, Refusal> {
        let join: Join = body.try_into().map_err(Refusal::invalid)?;
        let signer = Signer::find(self).await?;
        let invitation = Invitation::parse(&join.token)?;
        if !invitation.is_of(&signer.fingerprint()?) {
            let text = "this token is for another cluster: it names a different CA";
            return Err(Refusal::new(RefusalKind::Token, text));
        }
        let address: Address =
            join.link_address.parse().map_err(|error| Refusal::invalid(format!("link_address: {error}")))?;
        if join.spare {
            return join_spare(self, &signer, TokenHash(invitation.hash()), &join, address.to_string()).await;
        }
        let link_address = self.address_for_all(&address).await.map_err(|error| {
            Refusal::invalid(format!(
                "link_address: nodes of an earlier release need an IP address, and {address} cannot be \
                 resolved here: {error}"
            ))
        })?;
        let (place, instance) = (join.latitude.zip(join.longitude), instance(&join.instance)?);
        let token_hash = invitation.hash();
        let newcomer = Newcomer { token_hash, instance, link_address, place, jurisdictions: join.jurisdictions };
        // A newcomer without a valid invitation is refused by this node alone, without a proposal.
        self.may_join(&newcomer)?;
        // Find every defect of the request before the token is used up.
        check_csr(&join.csr)?;
        let admitted = self.admit(&newcomer).await?;
        let peers = Vec::from_iter(self.nodes().into_iter().filter(|other| other.node_id != admitted.node_id));
        let host = host_alone(&address, &peers);
        let subject = Subject { csr: join.csr, region: admitted.region.clone(), node_id: admitted.node_id, host };
        let signed = signer.sign(self.shard_number(), subject).await?;
        let catalogue = self.control_plane.catalogue();
        let remote = catalogue
            .remote_region(&admitted.region)
            .map(|(_, remote)| JoinedRemote { delay_ms: remote.delay_ms, key: crate::remote::key_text(remote) });
        let (tables_to_restore, overlap_lost) = match remote {
            Some(_) => (Vec::new(), Vec::new()),
            None => (
                catalogue.tables_to_restore_in(&admitted.region),
                self.overlap_lost(&admitted.region, admitted.node_id),
            ),
        };
        Ok(Joined {
            node_id: admitted.node_id,
            region: admitted.region,
            cluster: self.config.cluster.clone(),
            certificate: signed,
            authority: signer.certificates.authority.clone(),
            peers,
            tables_to_restore: Some(tables_to_restore),
            overlap_lost: Some(overlap_lost),
            remote,
        })
    }

    /// Signs a new certificate for an existing node of any shard. `body` is a `SigningRequest`.
    pub async fn certify(self: &Arc<Node>, node_id: u16, body: &Value) -> Result<NodeCertificate, Refusal> {
        let SigningRequest { csr, region, link_address } = body.try_into().map_err(Refusal::invalid)?;
        let signer = Signer::find(self).await?;
        let mut nodes = self.nodes_of_all_shards();
        let known = nodes.remove(position_of(&nodes, node_id, region.as_deref(), link_address.as_deref())?);
        let place = known.name.as_ref().unwrap_or(&known.address).parse::<Address>().ok();
        let host = place.and_then(|place| host_alone(&place, &nodes));
        let signed =
            signer.sign(self.shard_number(), Subject { csr, region: known.region.clone(), node_id, host }).await?;
        Ok(NodeCertificate {
            node_id,
            region: known.region,
            cluster: self.config.cluster.clone(),
            certificate: signed,
            authority: signer.certificates.authority.clone(),
            trusted: signer.certificates.trusted.clone(),
        })
    }

    /// Every node that may have a certificate, those of this shard first.
    fn nodes_of_all_shards(&self) -> Vec<Peer> {
        let (mut nodes, known, shards) = (self.nodes(), self.known(), self.list_shards());
        let node = |node_id, region, address| Peer { node_id, region, address, name: None };
        nodes.extend(known.distant.iter().map(|(peer, _)| node(peer.node_id, peer.region.clone(), peer.address(None))));
        let others = shards.shards.into_iter().filter(|shard| Some(shard.shard) != shards.own);
        nodes.extend(others.flat_map(|shard| shard.nodes).map(|other| node(other.node, other.region, other.address)));
        let spares = self.control_plane.catalogue().growth().spares.clone();
        nodes.extend(spares.into_iter().map(|spare| node(Spare::NODE_ID, spare.region, spare.address)));
        nodes
    }
}

/// Registers a spare. Its certificate names no node, and lets it do nothing but wait for a role.
async fn join_spare(
    node: &Node,
    signer: &Signer<'_>,
    token_hash: TokenHash,
    join: &Join,
    address: String,
) -> Result<Joined, Refusal> {
    let change = GrowthChange::AddSpare { token_hash, instance: instance(&join.instance)?, address: address.clone() };
    node.reaches_level(lc_core::Level::LIFECYCLE).await;
    let Outcome::Joined { region, .. } = node.preview(&Change::Growth(change.clone()))?.outcome else {
        return Err(Refusal::unavailable("unexpected catalogue response to a join"));
    };
    let (csr, host) = (join.csr.clone(), host_of_spare(node, &address));
    check_csr(&csr)?;
    crate::growth::propose(node, change).await?;
    let certificate = signer.sign(0, Subject { csr, region: region.clone(), node_id: Spare::NODE_ID, host }).await?;
    Ok(Joined {
        node_id: Spare::NODE_ID,
        region,
        cluster: node.config.cluster.clone(),
        certificate,
        authority: signer.certificates.authority.clone(),
        peers: Vec::new(),
        tables_to_restore: None,
        overlap_lost: None,
        remote: None,
    })
}

/// The host for the certificate of the spare at this link address.
pub(crate) fn host_of_spare(node: &Node, address: &str) -> Option<String> {
    let mut others = node.nodes_of_all_shards();
    others.retain(|other| other.address != address && other.name.as_deref() != Some(address));
    host_alone(&address.parse().ok()?, &others)
}

/// Finds the node that a certificate is for. Ids repeat between shards; without further details the first node counts.
fn position_of(nodes: &[Peer], id: u16, region: Option<&str>, address: Option<&str>) -> Result<usize, Refusal> {
    let mut found: Vec<usize> = (0..nodes.len()).filter(|at| nodes[*at].node_id == id).collect();
    if found.is_empty() {
        return Err(Refusal::not_found(format!("no node has the id {id}: see GET /v1/regions")));
    }
    if found.len() > 1 {
        found.retain(|at| region.is_none_or(|region| nodes[*at].region == region));
    }
    if found.len() > 1 {
        let has = |node: &Peer, address: &str| node.address == address || node.name.as_deref() == Some(address);
        found.retain(|at| address.is_none_or(|address| has(&nodes[*at], address)));
    }
    found.first().copied().ok_or_else(|| {
        let text = format!(
            "several shards have a node {id}, and none of them has this region and link address; if the address has \
             changed, start the node so that it registers the new one"
        );
        Refusal::conflict(text)
    })
}

/// The host name or IP address of a node's machine, for its certificate. `None` if another node has the same host: a listener must not pass for another node's.
fn host_alone(address: &Address, others: &[Peer]) -> Option<String> {
    let host = |address: &Address| match address {
        Address::Ip(address) => address.ip().to_string(),
        Address::Name { host, .. } => host.clone(),
    };
    let own = host(address);
    let mut places = others.iter().flat_map(|other| [Some(&other.address), other.name.as_ref()]).flatten();
    (!places.any(|place| place.parse().is_ok_and(|place| host(&place) == own))).then_some(own)
}

fn instance(text: &str) -> Result<u64, Refusal> {
    let digits = text.get(..16).unwrap_or(text);
    u64::from_str_radix(digits, 16).map_err(|_| Refusal::invalid("instance: must be 1 to 32 hexadecimal digits"))
}

#[cfg(test)]
mod tests {
    use super::{Peer, RefusalKind, position_of};

    #[test]
    fn region_and_address_tell_the_nodes_of_one_id_apart() {
        let nodes = [(1, "oslo", "a:7"), (3, "oslo", "b:7"), (3, "oslo", "c:7"), (3, "kyiv", "d:7")].map(
            |(node_id, region, address)| Peer {
                node_id,
                region: region.to_owned(),
                address: address.to_owned(),
                name: None,
            },
        );
        let find = |id, region, address| position_of(&nodes, id, region, address).map_err(|refusal| refusal.kind);
        assert_eq!(find(1, Some("oslo"), Some("moved:7")), Ok(0));
        assert_eq!(find(3, None, None), Ok(1));
        assert_eq!(find(3, Some("oslo"), Some("c:7")), Ok(2));
        assert_eq!(find(3, Some("kyiv"), Some("moved:7")), Ok(3));
        assert_eq!(find(3, Some("oslo"), Some("moved:7")), Err(RefusalKind::Conflict));
        assert_eq!(find(2, None, None), Err(RefusalKind::NotFound));
    }
}
