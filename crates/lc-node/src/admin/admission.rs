//! The cluster's side of joining: creating invitations, and admitting the nodes that present them.

use std::collections::BTreeSet;
use std::path::Path;

use lc_env::{Random, RealRandom};
use lc_net::{Address, Authority, Fingerprint, NodeName};
use serde::Deserialize;
use serde_json::{Value, json};

use super::invitation::Invitation;
use super::regions::{Neighbour, Newcomer};
use super::{Refusal, RefusalKind};
use crate::Node;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Invite {
    region: String,
    #[serde(default = "a_day")]
    expires_s: u64,
    remote: Option<lc_api::bundles::NewRemote>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Join {
    token: String,
    csr: String,
    link_address: String,
    instance: String,
    latitude: Option<f64>,
    longitude: Option<f64>,
    #[serde(default)]
    jurisdictions: BTreeSet<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Certify {
    csr: String,
    /// The node's region and link address tell it from nodes of other shards that have the same id.
    region: Option<String>,
    link_address: Option<String>,
}

impl Node {
    /// Creates a one-time token for a node of a region: `{"region", "expires_s"?}`.
    pub async fn invite(&self, body: &Value) -> Result<Value, Refusal> {
        let Invite { region, expires_s, remote } = read_body(body)?;
        let (_, fingerprint) = self.authority()?;
        let mut secret = [0; 32];
        RealRandom.fill(&mut secret);
        let invitation = Invitation::new(&fingerprint, secret);
        let (lasts_ms, is_remote) = (expires_s.saturating_mul(1000), remote.is_some());
        if is_remote && !self.reaches_level(lc_core::Level::CONSENSUS).await {
            return Err(Refusal::unavailable("a remote region needs every node to run a release that supports it"));
        }
        let remote = remote.map(crate::remote::with_new_key);
        let invited = self.add_invitation(invitation.hash(), region.clone(), lasts_ms, remote).await?;
        let overlap_lost = if is_remote { json!([]) } else { json!(self.overlap_lost(&region, invited.node_id)) };
        Ok(json!({
            "token": invitation.text(),
            "id": invited.id,
            "region": region,
            "node_id": invited.node_id,
            "cluster": self.config.cluster,
            "expires_s": expires_s,
            "expires_ms": invited.expires_ms,
            "overlap_lost": overlap_lost,
        }))
    }

    /// Admits a newcomer. Its certificate is made before its invitation is used up, so that a failure leaves nothing half-done.
    pub async fn join(&self, body: &Value) -> Result<Value, Refusal> {
        let join: Join = read_body(body)?;
        let (authority, fingerprint) = self.authority()?;
        let invitation = Invitation::parse(&join.token)?;
        if !invitation.is_of(&fingerprint) {
            let text = "this token is for another cluster: it names a different CA";
            return Err(Refusal::new(RefusalKind::Token, text));
        }
        let address: Address =
            join.link_address.parse().map_err(|error| Refusal::invalid(format!("link_address: {error}")))?;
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
        let host = host_alone(&address, &self.nodes());
        let sign = |name: NodeName| authority.sign(&join.csr, &name, host.as_deref());
        let trial = NodeName::new("trial", 1).and_then(sign);
        trial.map_err(|error| Refusal::invalid(format!("csr: {error}")))?;
        let admitted = self.admit(&newcomer).await?;
        let signed = NodeName::new(&admitted.region, admitted.node_id).and_then(sign);
        let signed = signed.map_err(Refusal::unavailable)?;
        let peers = self.nodes().into_iter().filter(|other| other.node_id != admitted.node_id);
        let peers: Vec<Value> = peers.map(neighbour).collect();
        let mut joined = json!({
            "node_id": admitted.node_id,
            "region": admitted.region,
            "cluster": self.config.cluster,
            "certificate": signed,
            "authority": authority.certificate_pem(),
            "peers": peers,
            "tables_to_restore": self.control_plane.catalogue().tables_to_restore_in(&admitted.region),
            "overlap_lost": self.overlap_lost(&admitted.region, admitted.node_id),
        });
        let catalogue = self.control_plane.catalogue();
        if let Some((_, remote)) = catalogue.remote_region(&admitted.region) {
            joined["remote"] = json!({ "delay_ms": remote.delay_ms, "key": crate::remote::key_text(remote) });
            (joined["overlap_lost"], joined["tables_to_restore"]) = (json!([]), json!([]));
        }
        Ok(joined)
    }

    /// Signs a new certificate for an existing node of any shard: `{"csr", "region"?, "link_address"?}`.
    pub fn certify(&self, node_id: u16, body: &Value) -> Result<Value, Refusal> {
        let Certify { csr, region, link_address } = read_body(body)?;
        let (authority, _) = self.authority()?;
        let mut nodes = self.nodes_of_all_shards();
        let known = nodes.remove(position_of(&nodes, node_id, region.as_deref(), link_address.as_deref())?);
        let place = known.name.as_ref().unwrap_or(&known.address).parse::<Address>().ok();
        let host = place.and_then(|place| host_alone(&place, &nodes));
        let signed =
            NodeName::new(&known.region, node_id).and_then(|name| authority.sign(&csr, &name, host.as_deref()));
        Ok(json!({
            "node_id": node_id,
            "region": known.region,
            "cluster": self.config.cluster,
            "certificate": signed.map_err(|error| Refusal::invalid(format!("csr: {error}")))?,
            "authority": authority.certificate_pem(),
            "trusted": read_file(&self.config.link.authority_file)?,
        }))
    }

    /// Every node that may have a certificate, those of this shard first.
    fn nodes_of_all_shards(&self) -> Vec<Neighbour> {
        let (mut nodes, known, shards) = (self.nodes(), self.known(), self.list_shards());
        let node = |node_id, region, address| Neighbour { node_id, region, address, name: None };
        nodes.extend(known.distant.iter().map(|(peer, _)| node(peer.node_id, peer.region.clone(), peer.address(None))));
        let others = shards.shards.into_iter().filter(|shard| Some(shard.shard) != shards.own);
        nodes.extend(others.flat_map(|shard| shard.nodes).map(|other| node(other.node, other.region, other.address)));
        nodes
    }

    /// The authority and its certificate's fingerprint, on nodes that have the authority's key.
    fn authority(&self) -> Result<(Authority, Fingerprint), Refusal> {
        let Some(key_file) = &self.config.authority_key_file else {
            let text = "this node does not have the CA key ([link] authority_key_file); send the request to a node that \
                has it";
            return Err(Refusal::new(RefusalKind::NotOffered, text));
        };
        let (certificate, key) = (read_file(&self.config.link.authority_file)?, read_file(key_file)?);
        let authority = Authority::load(&certificate, &key).map_err(Refusal::unavailable)?;
        let fingerprint = Fingerprint::of_certificate(&authority.certificate_pem()).map_err(Refusal::unavailable)?;
        Ok((authority, fingerprint))
    }
}

/// Finds the node that a certificate is for. Ids repeat between shards; without further details the first node counts.
fn position_of(nodes: &[Neighbour], id: u16, region: Option<&str>, address: Option<&str>) -> Result<usize, Refusal> {
    let mut found: Vec<usize> = (0..nodes.len()).filter(|at| nodes[*at].node_id == id).collect();
    if found.is_empty() {
        return Err(Refusal::not_found(format!("no node has the id {id}: see GET /v1/regions")));
    }
    if found.len() > 1 {
        found.retain(|at| region.is_none_or(|region| nodes[*at].region == region));
    }
    if found.len() > 1 {
        let has = |node: &Neighbour, address: &str| node.address == address || node.name.as_deref() == Some(address);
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

fn read_body<'a, T: Deserialize<'a>>(body: &'a Value) -> Result<T, Refusal> {
    T::deserialize(body).map_err(Refusal::invalid)
}

fn neighbour(other: Neighbour) -> Value {
    let mut shown = json!({ "node_id": other.node_id, "region": other.region, "address": other.address });
    if let Some(name) = other.name {
        shown["name"] = name.into();
    }
    shown
}

/// The host name or IP address of a node's machine, for its certificate. `None` if another node has the same host: a listener must not pass for another node's.
fn host_alone(address: &Address, others: &[Neighbour]) -> Option<String> {
    let host = |address: &Address| match address {
        Address::Ip(address) => address.ip().to_string(),
        Address::Name { host, .. } => host.clone(),
    };
    let own = host(address);
    let mut places = others.iter().flat_map(|other| [Some(&other.address), other.name.as_ref()]).flatten();
    (!places.any(|place| place.parse().is_ok_and(|place| host(&place) == own))).then_some(own)
}

fn read_file(file: &Path) -> Result<String, Refusal> {
    lc_env::read_text(file).map_err(|error| Refusal::unavailable(format!("read {}: {error}", file.display())))
}

fn instance(text: &str) -> Result<u64, Refusal> {
    let digits = text.get(..16).unwrap_or(text);
    u64::from_str_radix(digits, 16).map_err(|_| Refusal::invalid("instance: must be 1 to 32 hexadecimal digits"))
}

fn a_day() -> u64 {
    24 * 60 * 60
}

#[cfg(test)]
mod tests {
    use super::{Neighbour, RefusalKind, position_of};

    #[test]
    fn region_and_address_tell_the_nodes_of_one_id_apart() {
        let nodes = [(1, "oslo", "a:7"), (3, "oslo", "b:7"), (3, "oslo", "c:7"), (3, "kyiv", "d:7")].map(
            |(node_id, region, address)| Neighbour {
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
