//! Regions and nodes: listing, inviting, admitting and removing them.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use lc_api::invitations::{Invitations, KnownInvitation, Peer};
use lc_api::regions::{Region, RegionNode, Regions, RemovedNode, RemovedRegion, Renewed};
use lc_api::sessions::SessionKey;
use lc_catalogue::{Catalogue, Change, Command, Coordinates, Invitation, Outcome, Refused, Secret, TokenHash};
use lc_core::{Level, NodeId};
use lc_env::{Random, RealRandom};
use lc_net::Address;
use lc_policy::Absence;

use super::{Refusal, RefusalKind};
use crate::Node;

/// A node that was admitted.
pub(super) struct Admitted {
    pub node_id: u16,
    pub region: String,
}

/// A node that presents an invitation's token.
pub(super) struct Newcomer {
    /// Hash of the token.
    pub token_hash: [u8; 32],
    /// A random number that identifies the newcomer, so that it may repeat its request.
    pub instance: u64,
    /// The address at which other nodes will reach it.
    pub link_address: String,
    /// Degrees north and east, if the newcomer gives them.
    pub place: Option<(f64, f64)>,
    /// Jurisdictions of the newcomer's region.
    pub jurisdictions: BTreeSet<String>,
}

/// A node that a newcomer will link to. `None`: no address is known.
fn neighbour(node_id: u16, region: &str, addresses: &[Address], now: Option<SocketAddr>) -> Option<Peer> {
    let name = addresses.iter().find(|address| address.ip().is_none()).map(Address::to_string);
    let ip = addresses.iter().find_map(Address::ip);
    // For a node without a name, the source address of its link may belong to a NAT gateway, which cannot be dialled.
    let at = if name.is_some() { now.or(ip) } else { ip };
    let address = at.map(|at| at.to_string()).or_else(|| name.clone())?;
    Some(Peer { node_id, region: region.to_owned(), address, name })
}

fn state_of(catalogue: &Catalogue, node: &lc_catalogue::Node) -> &'static str {
    match catalogue.uncounted(node.id) {
        _ if !node.is_active() => "left",
        None => "active",
        Some(it) if it.reason == Absence::Joining => "joining",
        Some(_) => "behind",
    }
}

/// Refuses a removal that would give a table a primary which may lack its commits.
fn check_heirs(catalogue: &Catalogue, removal: &Command) -> Result<(), Refusal> {
    let mut after = catalogue.clone();
    // The proposal reports any other refusal.
    let Some((table, heir)) = after.apply(removal).ok().and_then(|_| catalogue.incomplete_heir(&after)) else {
        return Ok(());
    };
    Err(Refusal::conflict(format!(
        "node {} in {} would become the primary of table {table}, but may lack its commits; nothing was removed. Wait \
         until `lightcone region list` shows it as active, or accept the loss with `lightcone home failover {table} \
         --to {} --accept-loss`",
        heir.id.0, heir.region, heir.region
    )))
}

/// An invitation that was made.
pub(super) struct Invited {
    /// The invitation's id; not its token.
    pub id: String,
    /// The id that the invited node will have.
    pub node_id: u16,
    /// When the invitation expires, Unix ms.
    pub expires_ms: u64,
}

impl Newcomer {
    fn change(&self) -> Change {
        Change::ConsumeInvitation {
            token_hash: TokenHash(self.token_hash),
            instance: self.instance,
            address: self.link_address.clone(),
            coordinates: self.place.and_then(|(latitude, longitude)| Coordinates::of_degrees(latitude, longitude)),
            jurisdictions: self.jurisdictions.clone(),
        }
    }
}

impl Node {
    /// Every region with its nodes.
    pub fn regions(&self) -> Regions {
        let catalogue = self.control_plane.catalogue();
        let regions = catalogue.regions().map(|region| {
            // A node that a split has put into another shard is listed there.
            let nodes = catalogue.nodes().filter(|node| catalogue.split_away(node.id).is_none());
            let nodes = nodes.filter(|node| node.region == region.name).map(|node| RegionNode {
                node_id: node.id.0,
                address: node.address.clone(),
                state: state_of(&catalogue, node).to_owned(),
                started: Some(node.has_started()),
                zone: node.zone_name(),
            });
            Region {
                name: region.name.clone(),
                latitude: region.coordinates.map(|place| place.latitude()),
                longitude: region.coordinates.map(|place| place.longitude()),
                jurisdictions: region.jurisdictions.iter().cloned().collect(),
                nodes: nodes.collect(),
            }
        });
        let remote_regions = catalogue.remote_nodes().map(|(node, _)| node.region.clone()).collect();
        Regions { regions: regions.collect(), remote_regions }
    }

    /// Creates an invitation: admits one node of a region, once, within `lasts_ms`.
    pub(super) async fn add_invitation(
        &self,
        token_hash: [u8; 32],
        region: String,
        lasts_ms: u64,
        remote: Option<lc_catalogue::Remote>,
    ) -> Result<Invited, Refusal> {
        let expires_ms = self.right_ms().saturating_add(lasts_ms);
        let token_hash = TokenHash(token_hash);
        let change = match remote {
            Some(remote) => Change::InviteRemote { token_hash, region, expires_ms, remote },
            None => Change::Invite { token_hash, region, node: None, expires_ms },
        };
        match self.propose(change).await?.outcome {
            Outcome::Invited { node, .. } => Ok(Invited { node_id: node.0, id: token_hash.id(), expires_ms }),
            other => Err(Refusal::unavailable(format!("unexpected catalogue response to an invitation: {other:?}"))),
        }
    }

    /// All remembered invitations, the newest first. The answer contains no secret that would admit a node.
    pub fn invitations(&self) -> Invitations {
        let catalogue = self.control_plane.catalogue();
        let mut invitations: Vec<&Invitation> = catalogue.invitations().collect();
        invitations.sort_by_key(|invitation| (Reverse(invitation.invited_ms), invitation.token_hash));
        let shown = invitations.into_iter().map(|invitation| known_invitation(invitation, self.right_ms()));
        Invitations { invitations: shown.collect() }
    }

    /// Withdraws an unused invitation.
    pub async fn uninvite(&self, id: &str) -> Result<KnownInvitation, Refusal> {
        let known = self.control_plane.catalogue().invitation_of_id(id).map(|invitation| invitation.token_hash);
        let unknown = || Refusal::not_found(format!("this node knows no invitation {id}"));
        let token_hash = known.ok_or_else(unknown)?;
        self.propose(Change::RevokeInvitation { token_hash }).await?;
        let catalogue = self.control_plane.catalogue();
        let invitation = catalogue.invitation(&token_hash).ok_or_else(unknown)?;
        Ok(known_invitation(invitation, self.right_ms()))
    }

    /// Whether a newcomer would be admitted, judged by this node's copy of the catalogue alone, so that strangers cost the cluster nothing.
    pub(super) fn may_join(&self, newcomer: &Newcomer) -> Result<(), Refusal> {
        self.preview(&newcomer.change()).map(drop)
    }

    /// Adds a newcomer to the catalogue, if its invitation is valid.
    pub(super) async fn admit(&self, newcomer: &Newcomer) -> Result<Admitted, Refusal> {
        match self.propose(newcomer.change()).await?.outcome {
            Outcome::Joined { node, region } => Ok(Admitted { node_id: node.0, region }),
            other => Err(Refusal::unavailable(format!("unexpected catalogue response to a join: {other:?}"))),
        }
    }

    /// Every node that a newcomer will link to.
    pub(super) fn nodes(&self) -> Vec<Peer> {
        let links = self.links.stats();
        let linked = |id: u16| links.iter().find(|link| link.node_id == id).and_then(|link| link.linked_to);
        let config = &self.config;
        let own = neighbour(config.node_id, &config.region, &[config.link.advertised()], self.own_address());
        let known = self.known();
        let other = |peer: &crate::Peer| neighbour(peer.node_id, &peer.region, &peer.addresses, linked(peer.node_id));
        own.into_iter().chain(known.peers.iter().filter_map(other)).collect()
    }

    /// Removes a region for good. With `anew_in` the region is lost, and tables that only it held begin there without records; without `anew_in` such
    /// tables prevent the removal.
    pub async fn remove_region(&self, region: &str, anew_in: Option<&str>) -> Result<RemovedRegion, Refusal> {
        let region = region.to_owned();
        let change = match anew_in {
            None => Change::RemoveRegion { region: region.clone() },
            Some(anew_in) => Change::LoseRegion { region: region.clone(), anew_in: anew_in.to_owned() },
        };
        let catalogue = self.control_plane.catalogue();
        let nodes = catalogue.storing_nodes().filter(|node| node.region == region).map(|node| node.id.0);
        let nodes: Vec<u16> = nodes.collect();
        check_heirs(&catalogue, &self.catalogue_command(change.clone()))?;
        let still_voting = self.remove(change, &nodes).await?;
        Ok(RemovedRegion { region, nodes, still_voting })
    }

    /// Removes these nodes, and waits until they can be stopped. Returns those whose vote is still needed.
    pub(super) async fn remove(&self, change: Change, nodes: &[u16]) -> Result<Vec<u16>, Refusal> {
        self.check_votes_can_end(nodes)?;
        let command = self.catalogue_command(change.clone());
        self.lower(self.lowerings(|catalogue| catalogue.preview(&command).is_ok()).0).await?;
        self.propose_removal(change, nodes).await?;
        Ok(self.wait_for_end_of_votes(nodes).await)
    }

    /// Earlier releases drop the links of a removed node at once, and so lose its vote before the voters have changed.
    fn check_votes_can_end(&self, nodes: &[u16]) -> Result<(), Refusal> {
        let voters = self.control_plane.status().voters;
        let has_majority = voters.iter().filter(|voter| !nodes.contains(voter)).count() > voters.len() / 2;
        let remaining = self.status().peers.into_iter().filter(|peer| !has_majority && !nodes.contains(&peer.node_id));
        remaining.filter(|peer| (1..Level::LIFECYCLE.0).contains(&peer.link_version)).try_for_each(|peer| {
            Err(Refusal::unavailable(format!(
                "node {} in {} runs an earlier release, which cannot remove half of the voting nodes at once; nothing \
                 was removed, upgrade that node first",
                peer.node_id, peer.region
            )))
        })
    }

    /// Proposes that these nodes leave. The control plane's leader may be one of them, and gone before it has answered: the catalogue tells, too.
    async fn propose_removal(&self, change: Change, nodes: &[u16]) -> Result<(), Refusal> {
        let is_there = |catalogue: &Catalogue, node: &u16| {
            catalogue.node(NodeId(*node)).is_some_and(lc_catalogue::Node::is_active)
        };
        match self.propose(change).await {
            Ok(answer) if matches!(answer.outcome, Outcome::Removed { .. }) => Ok(()),
            Ok(answer) => {
                Err(Refusal::unavailable(format!("unexpected catalogue response to a removal: {:?}", answer.outcome)))
            }
            Err(refusal) => {
                let are_gone = |catalogue: &Catalogue| !nodes.iter().any(|node| is_there(catalogue, node));
                let is_done = !nodes.is_empty()
                    && refusal.kind == RefusalKind::Unknown
                    && self.control_plane.wait_until(LATE_NEWS, are_gone).await;
                if is_done { Ok(()) } else { Err(refusal) }
            }
        }
    }

    /// Removes one node for good. A region is removed with its last node.
    pub async fn remove_node(&self, node_id: u16) -> Result<RemovedNode, Refusal> {
        let change = Change::RemoveNode { node: NodeId(node_id) };
        check_heirs(&self.control_plane.catalogue(), &self.catalogue_command(change.clone()))?;
        let still_voting = self.remove(change, &[node_id]).await?;
        let catalogue = self.control_plane.catalogue();
        let region = catalogue.node(NodeId(node_id)).map(|node| node.region.as_str());
        Ok(RemovedNode { node_id, region: region.unwrap_or_default().to_owned(), still_voting })
    }

    /// Allows a node's data to be reinitialized, as a new incarnation.
    pub async fn renew_node(&self, node_id: u16) -> Result<Renewed, Refusal> {
        let catalogue = self.control_plane.catalogue();
        // During an upgrade the catalogue itself allows a 512th incarnation, which would rule out node ids above 63.
        catalogue.check_renewal(NodeId(node_id), catalogue.numbering()).map_err(Refusal::of_catalogue)?;
        let known = catalogue.node(NodeId(node_id)).map(|node| (node.incarnation, node.region.clone()));
        let (replaces, region) = known.ok_or_else(|| Refusal::of_catalogue(Refused::NoSuchNode { node: node_id }))?;
        match self.propose(Change::RenewNode { node: NodeId(node_id), replaces }).await?.outcome {
            Outcome::Renewed { incarnation, .. } => Ok(Renewed { node_id, region, incarnation }),
            other => {
                Err(Refusal::unavailable(format!("unexpected catalogue response to a reinitialization: {other:?}")))
            }
        }
    }

    /// Creates a new key for signing session tokens. Tokens of the previous key stay valid until the next rotation.
    pub async fn rotate_session_key(&self) -> Result<SessionKey, Refusal> {
        let current = self.control_plane.catalogue().session_keys().first().map(|key| key.id);
        let replaces = current.ok_or_else(|| Refusal::of_catalogue(Refused::NotFounded))?;
        let mut secret = [0; 32];
        RealRandom.fill(&mut secret);
        match self.propose(Change::RotateSessionKey { secret: Secret::new(secret), replaces }).await?.outcome {
            Outcome::Rotated { key_id } => Ok(SessionKey { key_id }),
            other => Err(Refusal::unavailable(format!("unexpected catalogue response to a key rotation: {other:?}"))),
        }
    }
}

/// An election, and the news that the next leader spreads.
const LATE_NEWS: Duration = Duration::from_secs(4);

fn known_invitation(invitation: &Invitation, now_ms: u64) -> KnownInvitation {
    let used_ms = invitation.used.as_ref().map(|used| used.at_ms);
    let state = match (used_ms, invitation.revoked_ms) {
        (Some(_), _) => "used",
        (None, Some(_)) => "taken_back",
        (None, None) if invitation.is_open(now_ms) => "open",
        (None, None) => "expired",
    };
    KnownInvitation {
        id: invitation.id(),
        region: invitation.region.clone(),
        node_id: invitation.node.0,
        state: state.to_owned(),
        invited_ms: invitation.invited_ms,
        expires_ms: invitation.expires_ms,
        closed_ms: used_ms.or(invitation.revoked_ms),
    }
}

#[cfg(test)]
mod tests {
    use super::neighbour;

    #[test]
    fn a_newcomer_is_told_names_beside_addresses_that_every_release_can_read() {
        let of = |addresses: &[&str], now: Option<&str>| {
            let addresses: Vec<_> = addresses.iter().map(|text| text.parse().unwrap()).collect();
            let known = neighbour(2, "oslo", &addresses, now.map(|text| text.parse().unwrap()))?;
            Some((known.address, known.name))
        };
        let (oslo, ip) = ("oslo.example:7".to_owned(), "10.0.0.2:7".to_owned());
        assert_eq!(of(&["10.0.0.2:7"], Some("10.9.9.9:1")), Some((ip.clone(), None)));
        assert_eq!(of(&["oslo.example:7"], Some("10.0.0.2:7")), Some((ip.clone(), Some(oslo.clone()))));
        assert_eq!(of(&["oslo.example:7", "10.0.0.2:7"], None), Some((ip, Some(oslo.clone()))));
        assert_eq!(of(&["oslo.example:7"], None), Some((oslo.clone(), Some(oslo))));
        assert_eq!(of(&[], None), None);
    }
}
